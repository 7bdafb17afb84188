//! The broker's settings from all sources, by Kafka's names.
//!
//! Invariants:
//! * every value is valid for its setting;
//! * later sources (file, environment, command line) take precedence, for all names of a value: `log.retention.hours` on the command
//!   line also replaces `log.retention.ms` in the file;
//! * within a source, Klamm's own keys and flags never contradict Kafka's names.

use super::assignment::{Assignment, Layer};
use super::login_file::LoginFile;
use crate::error::{Error, Given, Warning};
use crate::model::listeners::listener;
use crate::model::listeners::sasl_config::SaslMechanism;
use crate::tables::broker_table::setting;
use crate::tables::names::LISTENER_PREFIX;
use crate::tables::setting::{Family, Setting};
use crate::tables::value::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The values that were set, by name.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Settings {
    common: BTreeMap<&'static str, Assignment>,
    /// Settings for single listeners, by their full names.
    for_listeners: BTreeMap<String, Assignment>,
    /// The names in `common` whose values follow from other settings.
    implied: BTreeSet<&'static str>,
    /// Whether the node is known not to be an initial controller, so that even a single bootstrap server is another node.
    pub(crate) only_joins: bool,
    /// Whether a variable for the first start makes this node the only initial controller. It is still set after the loss of a disk.
    pub(crate) is_only_founder: bool,
    /// The login modules of listeners without a `sasl.jaas.config` of their own.
    pub(crate) login_file: LoginFile,
}

impl Settings {
    /// Adds the login modules of a file.
    pub(super) fn with_login_file(self, login_file: LoginFile) -> Settings {
        Settings { login_file, ..self }
    }

    /// These settings with a layer that takes precedence.
    ///
    /// # Errors
    /// An invalid value, or two different values for the same thing within the layer.
    pub(crate) fn merged_with(mut self, layer: Layer) -> Result<Settings, Error> {
        let upper = Settings::from_layer(layer)?;
        let is_silenced =
            |name: &&str| upper.common.values().any(|set| set.setting.family.names(set.setting.name).contains(name));
        self.common.retain(|name, _| !is_silenced(name));
        self.common.extend(upper.common);
        self.for_listeners.extend(upper.for_listeners);
        Ok(self)
    }

    fn from_layer(layer: Layer) -> Result<Settings, Error> {
        let mut settings = Settings::default();
        for assignment in layer.verbatim.into_iter().map(Assignment::without_unit) {
            assignment.value()?;
            if assignment.scope.is_empty() {
                settings.common.insert(assignment.setting.name, assignment);
            } else {
                settings.for_listeners.insert(assignment.name(), assignment);
            }
        }
        for assignment in layer.typed {
            let value = assignment.value()?;
            let own = assignment.setting;
            // If the family is also set by Kafka's names, the first of them applies.
            let names = own.family.names(own.name);
            let verbatim = names.iter().find_map(|name| settings.common.get(name));
            if let Some(other) = verbatim
                && scaled(own, value) != scaled(other.setting, other.value()?)
            {
                return Err(conflict(&assignment, other));
            }
            if verbatim.is_none() {
                settings.common.insert(own.name, assignment);
            }
        }
        Ok(settings)
    }

    /// Sets `node.id` and `broker.id` to the same value if one is missing, as `KafkaConfig.populateSynonyms` does.
    ///
    /// # Errors
    /// The two are set to different values.
    pub(crate) fn with_both_node_ids(mut self) -> Result<Settings, Error> {
        let node = self.common.get("node.id");
        let broker = self.common.get("broker.id");
        if let (Some(node), Some(broker)) = (node, broker)
            && node.text.trim() != broker.text.trim()
        {
            return Err(conflict(node, broker));
        }
        if let Some(given) = node.or(broker).cloned() {
            for name in ["node.id", "broker.id"] {
                let filled = Assignment { setting: setting(name), ..given.clone() };
                self.common.entry(filled.setting.name).or_insert(filled);
            }
        }
        Ok(self)
    }

    /// Adds the listeners' ports to advertised addresses without one.
    pub(crate) fn with_advertised_ports(mut self) -> Settings {
        let listeners = self.string("listeners").unwrap_or_default().to_owned();
        if let Some(given) = self.common.get_mut("advertised.listeners") {
            given.text = listener::with_known_ports(&given.text, &listeners);
        }
        self
    }

    /// A warning for each value without effect, sorted by name, unless the value describes what happens anyway.
    pub(crate) fn ignored(&self, is_ignored: impl Fn(&Setting) -> bool) -> Vec<Warning> {
        let ignored = self.all().filter(|given| is_ignored(given.setting));
        let changed = ignored.filter(|given| !given.setting.changes_nothing(&given.text));
        changed
            .map(|given| Warning {
                place: given.place.clone(),
                message: format!("no effect: {}", given.setting.why_ignored()),
            })
            .collect()
    }

    /// A warning for each value in quotes, which are part of the value.
    pub(crate) fn quoted(&self) -> impl Iterator<Item = Warning> {
        let quoted = self.all().filter(|given| given.is_quoted());
        quoted.map(|given| Warning {
            place: given.place.clone(),
            message: "the quotes are part of the value, as in Kafka: leave them out".into(),
        })
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &Assignment> {
        self.common.values().chain(self.for_listeners.values())
    }

    /// The settings for single listeners.
    pub(crate) fn for_listeners(&self) -> &BTreeMap<String, Assignment> {
        &self.for_listeners
    }

    /// The settings that apply to one listener, or to one mechanism on it.
    pub(crate) fn for_listener(&self, listener: &str, mechanism: Option<SaslMechanism>) -> Settings {
        let mut settings = self.clone();
        let listener_scope = format!("{LISTENER_PREFIX}{}.", listener.to_lowercase());
        let mechanism_scope = mechanism.map(|mechanism| {
            let scope = format!("{listener_scope}{}.", mechanism.name().to_lowercase());
            let module = self.login_file.module(listener, &scope, mechanism);
            settings.common.extend(module.map(|given| (given.setting.name, given)));
            scope
        });
        for scope in std::iter::once(listener_scope).chain(mechanism_scope) {
            let own = self.for_listeners.values().filter(|given| given.scope == scope);
            settings.common.extend(own.map(|given| (given.setting.name, given.clone())));
        }
        settings
    }

    /// Sets or removes the value of `name`.
    pub(crate) fn set(&mut self, name: &'static str, given: Option<Assignment>) {
        match given {
            Some(given) => self.common.insert(name, given),
            None => self.common.remove(name),
        };
    }

    /// Gives `name` a value that follows from `cause`, unless it has one.
    pub(crate) fn imply(&mut self, name: &'static str, text: &str, cause: &Assignment) {
        if self.assigned(name).is_none() {
            self.set(name, Some(Assignment { setting: setting(name), text: text.into(), ..cause.clone() }));
            self.implied.insert(name);
        }
    }

    /// Whether the author of the configuration has set `name`, so that its value is neither a default nor implied.
    pub(crate) fn is_explicit(&self, name: &str) -> bool {
        self.common.contains_key(name) && !self.implied.contains(name)
    }

    /// The value that was set for `name`.
    pub(crate) fn assigned(&self, name: &str) -> Option<&Assignment> {
        self.common.get(name)
    }

    /// The value of `name`, or else its default; `None` for Kafka's `null`.
    pub(crate) fn string(&self, name: &str) -> Option<&str> {
        let assigned = self.common.get(name).map(|assignment| assignment.text.as_str());
        assigned.or(setting(name).default)
    }

    /// The value that applies to `name` after considering its family, in the unit of the family's first setting.
    pub(crate) fn effective_string(&self, name: &str) -> Option<String> {
        let members = match setting(name).family {
            Family::Scaled(members) => members,
            Family::OrElse(other) => return self.string(name).or_else(|| self.string(other)).map(str::to_owned),
            Family::Alone | Family::Aliases(_) => return self.string(name).map(str::to_owned),
        };
        // An empty value, which some settings accept, is not a number.
        let number_of = |member: &str| match self.string(member).map(|_| self.value(member)) {
            Some(Value::Number(number)) => Some(number),
            Some(Value::Boolean(_) | Value::Fraction(_) | Value::String(_) | Value::List(_)) | None => None,
        };
        let (number, factor) = members.iter().find_map(|(member, factor)| Some((number_of(member)?, factor)))?;
        // In Kafka, every negative retention means no limit.
        Some(if number < 0 { -1 } else { number.saturating_mul(*factor) }.to_string())
    }

    fn value(&self, name: &str) -> Value {
        let text = self.string(name).unwrap_or_default();
        setting(name).parse(text).expect("texts are checked when they are merged, and defaults by a test")
    }

    pub(crate) fn number(&self, name: &str) -> i64 {
        match self.value(name) {
            Value::Number(number) => number,
            other => panic!("{name} is not a number but {other:?}"),
        }
    }

    /// A number that the table bounds to 0 … `i32::MAX`.
    pub(crate) fn count(&self, name: &str) -> u32 {
        u32::try_from(self.number(name)).expect("bounded by the table")
    }

    /// A number of type SHORT.
    pub(crate) fn short(&self, name: &str) -> i16 {
        i16::try_from(self.number(name)).expect("a SHORT")
    }

    /// Milliseconds that the table bounds to at least 0.
    pub(crate) fn duration(&self, name: &str) -> Duration {
        Duration::from_millis(u64::try_from(self.number(name)).expect("bounded by the table"))
    }

    /// Milliseconds without a bound in the table; negative ones count as 0.
    pub(crate) fn duration_or_zero(&self, name: &str) -> Duration {
        Duration::from_millis(u64::try_from(self.number(name)).unwrap_or(0))
    }

    /// Seconds that the table bounds to at least 0.
    pub(crate) fn seconds(&self, name: &str) -> Duration {
        Duration::from_secs(u64::from(self.count(name)))
    }

    pub(crate) fn fraction(&self, name: &str) -> f64 {
        match self.value(name) {
            Value::Fraction(number) => number,
            other => panic!("{name} is not a fraction but {other:?}"),
        }
    }

    pub(crate) fn list(&self, name: &str) -> Vec<String> {
        match self.value(name) {
            Value::List(items) => items,
            other => panic!("{name} is not a list but {other:?}"),
        }
    }

    pub(crate) fn boolean(&self, name: &str) -> bool {
        match self.value(name) {
            Value::Boolean(boolean) => boolean,
            other => panic!("{name} is not a Boolean but {other:?}"),
        }
    }

    /// An error about `name`, with the location of its value.
    pub(crate) fn invalid(&self, name: &'static str, message: impl Into<String>) -> Error {
        let message = message.into();
        match self.common.get(name) {
            Some(assignment) => Error::At { place: assignment.place.clone(), message },
            None => Error::Together(message),
        }
    }
}

fn scaled(setting: &Setting, value: Value) -> Value {
    match value {
        Value::Number(number) if number < 0 => Value::Number(-1),
        Value::Number(number) => Value::Number(number.saturating_mul(setting.family.factor(setting.name))),
        Value::Boolean(_) | Value::Fraction(_) | Value::String(_) | Value::List(_) => value,
    }
}

fn conflict(first: &Assignment, second: &Assignment) -> Error {
    let given = |assignment: &Assignment| {
        Box::new(Given {
            place: assignment.place.clone(),
            name: assignment.setting.name,
            value: assignment.text.clone(),
        })
    };
    Error::Conflict { first: given(first), second: given(second) }
}
