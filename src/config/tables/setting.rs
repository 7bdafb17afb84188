//! A setting: its name, type, default and allowed values.
//!
//! Invariants:
//! * types, limits and messages are those of `org.apache.kafka.common.config.ConfigDef`;
//! * a value that Kafka knows and Klamm does not support is rejected with a message, or accepted with a note.

use super::check::Check;
use super::value::{Kind, Value};

/// When a setting can change (`DynamicBrokerConfig`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Update {
    /// Only with a restart.
    ReadOnly,
    /// At run time, for a single broker.
    PerBroker,
    /// At run time, for a single broker or for all.
    ClusterWide,
}

/// How other settings relate to the same value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Family {
    /// There are none.
    Alone,
    /// If this setting is not set, the value of the other one applies.
    OrElse(&'static str),
    /// The same value in several units, each with its factor to the unit of the first one. The first one that is set applies.
    Scaled(&'static [(&'static str, i64)]),
    /// Two names for the same value. The first one that is set applies.
    Aliases(&'static [&'static str]),
}

impl Family {
    /// The names of all settings in the family, including `own`.
    pub(crate) fn names(self, own: &'static str) -> Vec<&'static str> {
        match self {
            Family::Alone | Family::OrElse(_) => vec![own],
            Family::Scaled(members) => members.iter().map(|(name, _)| *name).collect(),
            Family::Aliases(names) => names.to_vec(),
        }
    }

    /// Whether the family has several settings, and this is one of them.
    pub(super) fn contains(self, name: &str) -> bool {
        match self {
            Family::Alone | Family::OrElse(_) => false,
            Family::Scaled(members) => members.iter().any(|(member, _)| *member == name),
            Family::Aliases(names) => names.contains(&name),
        }
    }

    /// The factor that converts a value of `own` to the unit of the family's first setting.
    pub(crate) fn factor(self, own: &str) -> i64 {
        match self {
            Family::Scaled(members) => members.iter().find(|(name, _)| *name == own).map_or(1, |(_, factor)| *factor),
            Family::Alone | Family::OrElse(_) | Family::Aliases(_) => 1,
        }
    }
}

/// A setting of the broker, a topic or a group.
#[derive(Clone, Debug)]
pub struct Setting {
    /// Kafka's name.
    pub name: &'static str,
    /// The type of its values.
    pub kind: Kind,
    /// The default; `None` for Kafka's `null`. Settings of topics and groups that take effect have the broker's value as their
    /// default.
    pub default: Option<&'static str>,
    /// The allowed values.
    pub check: Check,
    /// When it can change.
    pub update: Update,
    /// What Klamm does with its values.
    pub disposition: Disposition,
    /// What it does, or why it has no effect.
    pub documentation: &'static str,
    /// Whether DescribeConfigs shows it.
    pub visibility: Visibility,
    /// For a setting of a topic or a group: the broker setting with its default.
    pub broker_name: Option<&'static str>,
    pub(crate) family: Family,
    /// A value other than the default that describes what happens anyway, and needs no warning.
    pub(super) same_as: Option<&'static str>,
}

/// What Klamm does with a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Disposition {
    /// The value takes effect.
    Served,
    /// The value takes effect in a cluster. A single broker accepts it with a note.
    InCluster,
    /// The value is accepted with a note and has no effect. This is harmless; the documentation says why.
    Ignored,
    /// Only Kafka's default is accepted, because any other value asks for something that would not happen. The documentation
    /// says what to do.
    Refused,
}

/// Whether DescribeConfigs shows a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Visibility {
    /// Shown with its value.
    Shown,
    /// Shown only if it is set, because Kafka's own table lacks it.
    WhenSet,
    /// Never shown, because it is internal in Kafka.
    Internal,
}

impl Setting {
    pub(crate) const fn new(
        name: &'static str,
        kind: Kind,
        default: Option<&'static str>,
        documentation: &'static str,
    ) -> Setting {
        Setting {
            name,
            kind,
            default,
            check: Check::Any,
            update: Update::ReadOnly,
            disposition: Disposition::Served,
            documentation,
            visibility: Visibility::Shown,
            broker_name: None,
            family: Family::Alone,
            same_as: None,
        }
    }

    /// This setting with another lower limit.
    pub(super) fn at_least(self, least: i64) -> Setting {
        Setting { check: Check::AtLeast(least), ..self }
    }

    /// Whether its values have no effect on a broker that is standalone or in a cluster.
    pub(crate) fn is_ignored(&self, in_cluster: bool) -> bool {
        match self.disposition {
            Disposition::Served | Disposition::Refused => false,
            Disposition::InCluster => !in_cluster,
            Disposition::Ignored => true,
        }
    }

    /// Why a value has no effect.
    pub(crate) fn why_ignored(&self) -> &'static str {
        match self.disposition {
            Disposition::InCluster => "It applies in a cluster, and this is a single broker.",
            Disposition::Served | Disposition::Ignored | Disposition::Refused => self.documentation,
        }
    }

    /// Whether its values are secrets.
    pub fn is_sensitive(&self) -> bool {
        self.kind == Kind::Password
    }

    /// A value as messages show it: without a secret.
    pub(crate) fn shown(&self, text: &str) -> String {
        if self.is_sensitive() { "[hidden]".into() } else { crate::types::text::without_login(self.name, text) }
    }

    /// Whether `text` is the default. An empty text counts as Kafka's `null`.
    pub(crate) fn is_default(&self, text: &str) -> bool {
        match self.default {
            Some(default) => self.kind.parse(text).is_ok_and(|value| self.kind.parse(default) == Ok(value)),
            None => text.trim().is_empty(),
        }
    }

    /// Whether `text` describes what happens anyway, even if the setting has no effect.
    pub(crate) fn changes_nothing(&self, text: &str) -> bool {
        self.is_default(text)
            || self
                .same_as
                .is_some_and(|value| self.kind.parse(text).is_ok_and(|given| self.kind.parse(value) == Ok(given)))
    }

    /// The text as Kafka shows a parsed value: numbers without a plus sign, lists without blanks. An invalid text stays as it is.
    pub(crate) fn normalized(&self, text: &str) -> String {
        match self.kind.parse(text) {
            Ok(Value::Boolean(value)) => value.to_string(),
            Ok(Value::Number(number)) => number.to_string(),
            Ok(Value::List(items)) => items.join(","),
            // Java and Rust format large and small fractions differently.
            Ok(Value::Fraction(_) | Value::String(_)) | Err(_) => text.trim().to_owned(),
        }
    }

    /// Parses and validates a value.
    ///
    /// # Errors
    /// Kafka's message with the value, the name and what is allowed.
    pub(crate) fn parse(&self, text: &str) -> Result<Value, InvalidConfig> {
        let refuse = |value: &str, reason: &str| InvalidConfig::Value {
            name: self.name,
            value: value.into(),
            reason: reason.into(),
        };
        // A template can contain a line without a value. It stands for Kafka's `null`, which cannot be written.
        if self.disposition == Disposition::Refused && self.is_default(text) {
            return Ok(self.kind.parse(self.default.unwrap_or_default()).unwrap_or(Value::String(String::new())));
        }
        let value = self.kind.parse(text).map_err(|reason| refuse(text, &reason))?;
        self.check.test(self.name, &value).map_err(|(part, reason)| refuse(&part, &reason))?;
        if self.disposition == Disposition::Refused {
            let shown = if self.is_sensitive() { "[hidden]" } else { text.trim() };
            return Err(refuse(shown, self.documentation));
        }
        Ok(value)
    }
}

impl PartialEq for Setting {
    fn eq(&self, other: &Self) -> bool {
        std::ptr::eq(self, other)
    }
}

impl Eq for Setting {}

/// Why a setting is invalid. The message is that of Kafka's exception.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidConfig {
    /// Topics have no setting with this name.
    #[error("Unknown topic config name: {0}")]
    Unknown(String),
    /// The value is not allowed.
    #[error("Invalid value {value} for configuration {name}: {reason}")]
    Value {
        /// The setting.
        name: &'static str,
        /// The value.
        value: String,
        /// What is allowed.
        reason: String,
    },
}
