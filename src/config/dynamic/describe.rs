//! What DescribeConfigs returns for the broker, its topics and its groups.
//!
//! Invariants:
//! * all settings of Kafka's that are not internal are included. The documentation of those without effect says so;
//! * values, sources and synonyms are those of `ConfigHelper` and `DynamicBrokerConfig.brokerConfigSynonyms`. Synonyms that were set
//!   come before defaults, and values for a single broker before those for all. The list is empty or begins with the requested name;
//! * a value is normalized; a broker's synonym is shown as it was set. Unlike in Kafka, neither has the login or the query of a URL.

use super::{client_metrics, listener_stores};
use crate::tables::broker_table::setting;
use crate::tables::setting::{Family, Setting, Update, Visibility};
use crate::tables::value::Kind;
use crate::tables::{broker_table, group_table, topic_table};
use crate::{BrokerConfig, dynamic};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The source of a value (`DescribeConfigsResponse.ConfigSource`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ConfigSource {
    /// The topic's configuration.
    DynamicTopic = 1,
    /// Set at run time for this broker.
    DynamicBroker = 2,
    /// Set at run time for all brokers.
    DynamicDefaultBroker = 3,
    /// The file, the environment or the command line.
    StaticBroker = 4,
    /// The default.
    Default = 5,
    /// A client metrics subscription.
    ClientMetrics = 7,
    /// The group's configuration.
    Group = 8,
}

impl ConfigSource {
    /// The source's number in the protocol.
    pub fn code(self) -> i8 {
        self as i8
    }
}

/// A value that may apply to a setting, with the name under which it was set.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigSynonym {
    /// The name.
    pub name: &'static str,
    /// The value.
    pub value: Option<String>,
    /// Its source.
    pub source: ConfigSource,
}

/// A setting as DescribeConfigs returns it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigEntry {
    /// The prefix of this name and of its synonyms if the setting is for a single listener; otherwise empty.
    pub scope: String,
    /// Kafka's name.
    pub name: &'static str,
    /// The value; `None` for Kafka's `null` and for secrets.
    pub value: Option<String>,
    /// Whether it can only change with a restart.
    pub read_only: bool,
    /// The source of the value.
    pub source: ConfigSource,
    /// Whether the value is secret.
    pub sensitive: bool,
    /// All values that may apply, in order of precedence.
    pub synonyms: Vec<ConfigSynonym>,
    /// The type.
    pub kind: Kind,
    /// What the setting does.
    pub documentation: &'static str,
}

impl ConfigEntry {
    /// The name, with the prefix of its listener.
    pub fn full_name(&self) -> Cow<'static, str> {
        if self.scope.is_empty() { self.name.into() } else { format!("{}{}", self.scope, self.name).into() }
    }
}

/// The broker's settings, sorted by name. Settings that exist only at run time are included if they are set.
pub fn broker_entries(broker: &BrokerConfig) -> Vec<ConfigEntry> {
    let shown = broker_table::all().iter().filter(|setting| match setting.visibility {
        Visibility::Shown => true,
        Visibility::WhenSet => broker.settings.assigned(setting.name).is_some(),
        Visibility::Internal => false,
    });
    let throttles = broker_table::THROTTLES.iter().filter(|setting| broker.dynamic.string(setting.name).is_some());
    // As in Kafka, a value that was set at run time replaces other units of the same setting in the file, which show their defaults.
    let value = |setting: &Setting| match broker_table::find(setting.name) {
        Some(_) => broker.effective.string(setting.name),
        None => broker.dynamic.string(setting.name),
    };
    let mut entries: Vec<ConfigEntry> = shown
        .chain(throttles)
        .map(|setting| entry(setting, value(setting), broker_synonyms(setting, broker)))
        .collect();
    entries.sort_by_key(|entry| entry.name);
    entries
}

/// The settings of single listeners that were set at run time.
pub fn listener_entries(broker: &BrokerConfig) -> Vec<ConfigEntry> {
    let entry = |(name, text): (&String, &String)| {
        let (_, setting) = listener_stores::find(name)?;
        let synonyms = vec![synonym(setting, text, ConfigSource::DynamicBroker)];
        Some(ConfigEntry { scope: name.strip_suffix(setting.name)?.into(), ..entry(setting, Some(text), synonyms) })
    };
    broker.dynamic.own.iter().filter_map(entry).collect()
}

/// The settings that were set at run time for all brokers, sorted by name.
pub fn default_broker_entries(broker: &BrokerConfig) -> Vec<ConfigEntry> {
    let set = broker.dynamic.defaults.iter().filter_map(|(name, text)| Some((dynamic::find(name)?, text)));
    set.map(|(setting, text)| {
        let synonym = synonym(setting, text, ConfigSource::DynamicDefaultBroker);
        entry(setting, Some(text), vec![synonym])
    })
    .collect()
}

/// A topic's settings with these overrides, sorted by name.
pub fn topic_entries(overrides: &BTreeMap<String, String>, broker: &BrokerConfig) -> Vec<ConfigEntry> {
    wanted_topic_entries(overrides, broker, |_| true)
}

/// Those among them whose names are wanted. The others cost nothing.
pub fn wanted_topic_entries(
    overrides: &BTreeMap<String, String>,
    broker: &BrokerConfig,
    is_wanted: impl Fn(&str) -> bool,
) -> Vec<ConfigEntry> {
    select_topic_entries(overrides, broker, |topic| {
        is_wanted(topic.name) && (topic.visibility == Visibility::Shown || overrides.contains_key(topic.name))
    })
}

/// All of them, with Klamm's own settings even if they are not set.
pub fn all_topic_entries(overrides: &BTreeMap<String, String>, broker: &BrokerConfig) -> Vec<ConfigEntry> {
    let is_of_others = |name: &str| name.starts_with("confluent.") || name.starts_with("redpanda.");
    select_topic_entries(overrides, broker, |topic| overrides.contains_key(topic.name) || !is_of_others(topic.name))
}

fn select_topic_entries(
    overrides: &BTreeMap<String, String>,
    broker: &BrokerConfig,
    is_selected: impl Fn(&Setting) -> bool,
) -> Vec<ConfigEntry> {
    let shown =
        topic_table::SETTINGS.iter().filter(|topic| topic.visibility != Visibility::Internal && is_selected(topic));
    shown.map(|topic| overridden(topic, Vec::new(), overrides, ConfigSource::DynamicTopic, broker)).collect()
}

/// A group's settings with these overrides, sorted by name. The group need not exist.
pub fn group_entries(overrides: &BTreeMap<String, String>, broker: &BrokerConfig) -> Vec<ConfigEntry> {
    let entry = |group: &'static Setting| {
        // Unlike for topics, Kafka returns a synonym for the default if there is no broker setting.
        let default = group.default.map(|default| synonym(group, default, ConfigSource::Default));
        overridden(group, default.into_iter().collect(), overrides, ConfigSource::Group, broker)
    };
    let is_shown = |group: &&Setting| group.visibility == Visibility::Shown || overrides.contains_key(group.name);
    group_table::SETTINGS.iter().filter(is_shown).map(entry).collect()
}

/// The settings of a client metrics subscription, sorted by name. The subscription need not exist.
pub fn client_metrics_entries(overrides: &BTreeMap<String, String>) -> Vec<ConfigEntry> {
    let entry = |setting| upon(setting, Vec::new(), None, overrides, ConfigSource::ClientMetrics);
    client_metrics::SETTINGS.iter().map(entry).collect()
}

/// A setting that `source` can override, with the broker's value as its default. `alone` are the synonyms if there is no broker
/// setting.
fn overridden(
    own: &'static Setting,
    alone: Vec<ConfigSynonym>,
    overrides: &BTreeMap<String, String>,
    source: ConfigSource,
    broker: &BrokerConfig,
) -> ConfigEntry {
    let synonyms = own.broker_name.map_or(alone, |name| broker_synonyms(setting(name), broker));
    let inherited = own.broker_name.and_then(|name| broker.effective.effective_string(name));
    upon(own, synonyms, inherited, overrides, source)
}

/// A setting that `source` can override, with the inherited value and its synonyms, or else its default.
fn upon(
    own: &'static Setting,
    mut synonyms: Vec<ConfigSynonym>,
    inherited: Option<String>,
    overrides: &BTreeMap<String, String>,
    source: ConfigSource,
) -> ConfigEntry {
    let value = overrides.get(own.name).map(|text| own.normalized(text));
    if let Some(value) = &value {
        synonyms.insert(0, synonym(own, value, source));
    }
    let counts = value.or(inherited).or_else(|| own.default.map(str::to_owned));
    entry(own, counts.as_deref(), synonyms)
}

fn entry(setting: &'static Setting, value: Option<&str>, synonyms: Vec<ConfigSynonym>) -> ConfigEntry {
    let sensitive = setting.is_sensitive();
    ConfigEntry {
        scope: String::new(),
        name: setting.name,
        value: value.filter(|_| !sensitive).map(|text| setting.shown(&setting.normalized(text))),
        read_only: setting.update == Update::ReadOnly,
        source: synonyms.first().map_or(ConfigSource::Default, |first| first.source),
        sensitive,
        synonyms,
        kind: setting.kind,
        documentation: setting.documentation,
    }
}

fn synonym(setting: &'static Setting, text: &str, source: ConfigSource) -> ConfigSynonym {
    let value = (!setting.is_sensitive()).then(|| setting.shown(text));
    ConfigSynonym { name: setting.name, value, source }
}

fn broker_synonyms(asked: &'static Setting, broker: &BrokerConfig) -> Vec<ConfigSynonym> {
    // In Kafka's responses, units of the same duration are synonyms, and aliases are not.
    let settings: Vec<&'static Setting> = match asked.family {
        Family::Scaled(_) => asked.family.names(asked.name).into_iter().map(setting).collect(),
        Family::OrElse(other) => vec![asked, setting(other)],
        Family::Alone | Family::Aliases(_) => vec![asked],
    };
    let mut synonyms = Vec::new();
    let dynamic = [
        (ConfigSource::DynamicBroker, &broker.dynamic.own),
        (ConfigSource::DynamicDefaultBroker, &broker.dynamic.defaults),
    ];
    for (source, texts) in dynamic {
        let set = settings.iter().filter_map(|setting| Some(synonym(setting, texts.get(setting.name)?, source)));
        synonyms.extend(set);
    }
    let assigned = |name: &str| broker.settings.assigned(name).map(|given| given.text.trim());
    let given = settings.iter().filter_map(|one| Some(synonym(one, assigned(one.name)?, ConfigSource::StaticBroker)));
    synonyms.extend(given);
    let defaults = settings.iter().filter_map(|one| Some(synonym(one, one.default?, ConfigSource::Default)));
    synonyms.extend(defaults);
    synonyms.into_iter().skip_while(|synonym| synonym.name != asked.name).collect()
}
