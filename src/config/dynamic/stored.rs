//! The settings that were changed at run time, as the cluster's metadata stores them.

use std::collections::BTreeMap;

/// Settings that were changed at run time: values by Kafka's names.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DynamicSettings {
    /// For all brokers.
    pub defaults: BTreeMap<String, String>,
    /// For this broker.
    pub own: BTreeMap<String, String>,
}

impl DynamicSettings {
    /// The value for `name`: this broker's own, or else the one for all brokers.
    pub(crate) fn string(&self, name: &str) -> Option<&str> {
        self.own.get(name).or_else(|| self.defaults.get(name)).map(String::as_str)
    }

    /// A copy with one more setting.
    pub fn with(&self, level: DynamicLevel, name: &str, text: &str) -> DynamicSettings {
        let mut more = self.clone();
        let texts = match level {
            DynamicLevel::Defaults => &mut more.defaults,
            DynamicLevel::Own => &mut more.own,
        };
        texts.insert(name.to_owned(), text.to_owned());
        more
    }
}

/// The brokers that a change at run time applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DynamicLevel {
    /// All brokers.
    Defaults,
    /// This broker only.
    Own,
}
