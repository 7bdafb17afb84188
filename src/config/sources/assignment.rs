//! A value that a configuration assigns to one of Kafka's settings, before the sources are merged.

use crate::error::{Error, Place};
use crate::model::listeners::sasl_config::SaslMechanism;
use crate::tables::setting::{InvalidConfig, Setting};
use crate::tables::units::to_number;
use crate::tables::value::{Kind, Value};
use std::fmt;

/// A value for one setting of the broker.
#[derive(Clone, PartialEq, Eq)]
pub(crate) struct Assignment {
    pub(crate) setting: &'static Setting,
    /// The part of the name before the setting's own: empty, or the prefix of a listener, mechanism or provider.
    pub(crate) scope: String,
    pub(crate) text: String,
    pub(crate) place: Place,
}

/// Hides passwords.
impl fmt::Debug for Assignment {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}={}", self.name(), self.setting.shown(&self.text))
    }
}

impl Assignment {
    /// The full name.
    pub(crate) fn name(&self) -> String {
        format!("{}{}", self.scope, self.setting.name)
    }

    /// Whether it applies to one mechanism of one listener.
    pub(crate) fn is_for_mechanism(&self) -> bool {
        SaslMechanism::ALL
            .iter()
            .any(|mechanism| self.scope.ends_with(&format!(".{}.", mechanism.name().to_lowercase())))
    }

    /// The parsed value.
    ///
    /// # Errors
    /// The setting does not accept the text.
    pub(crate) fn value(&self) -> Result<Value, Error> {
        let refused = |error: InvalidConfig| {
            let hint = if self.is_quoted() { ": leave the quotes out" } else { "" };
            Error::At { place: self.place.clone(), message: format!("{error}{hint}") }
        };
        self.setting.parse(self.number().as_deref().unwrap_or(&self.text)).map_err(refused)
    }

    /// The same with a plain number instead of a time or size with a unit, such as `7d`.
    pub(super) fn without_unit(self) -> Assignment {
        match self.number() {
            Some(text) => Assignment { text, ..self },
            None => self,
        }
    }

    /// `None` unless the text has a unit. Requests take only what Kafka takes.
    fn number(&self) -> Option<String> {
        let is_number = matches!(self.setting.kind, Kind::Short | Kind::Int | Kind::Long | Kind::Double);
        to_number(self.setting.name, &self.text).filter(|_| is_number && self.place != Place::RunTime)
    }

    /// Whether the text has quotes around it. In properties files and environment variables they are part of the value.
    pub(super) fn is_quoted(&self) -> bool {
        let text = self.text.trim();
        text.len() > 1 && ['"', '\''].iter().any(|quote| text.starts_with(*quote) && text.ends_with(*quote))
    }
}

/// The values from one source, such as the file or the command line.
#[derive(Clone, Debug, Default)]
pub(crate) struct Layer {
    /// Values from Klamm's own keys and flags.
    pub(crate) typed: Vec<Assignment>,
    /// Values under Kafka's names.
    pub(crate) verbatim: Vec<Assignment>,
}
