//! Finds settings by name, and explains unknown and misplaced names.
//!
//! Invariants: a message says what the name is or where it belongs, or else suggests the most similar known name, if there is one.

use super::native_table::{KEYS, LISTENER_KEYS};
use super::setting::{Disposition, Setting};
use super::{broker_table, topic_table};
use crate::sources::references;

/// The prefix of settings for a single listener.
pub(crate) const LISTENER_PREFIX: &str = "listener.name.";

/// The prefix of Confluent's own settings.
const CONFLUENT_PREFIX: &str = "confluent.";

const ZOOKEEPER_PREFIX: &str = "zookeeper.";

/// Setting names derived from Bitnami's user variables. Suggesting `super.users` for these would be dangerous.
const BITNAMI_USERS: &[&str] = &["client.users", "client.passwords", "controller.user", "inter.broker.user"];

/// Settings that Kafka has removed, and their replacements.
const OLD_ADDRESSES: &[(&str, &str)] = &[
    ("advertised.host.name", "advertised.listeners=PLAINTEXT://HOST:PORT"),
    ("advertised.port", "advertised.listeners=PLAINTEXT://HOST:PORT"),
    ("host.name", "listeners=PLAINTEXT://HOST:PORT"),
    ("port", "listeners=PLAINTEXT://:PORT"),
];

/// Client settings that often appear in a broker's file.
const CLIENT_SETTINGS: &[&str] = &[
    "acks",
    "auto.offset.reset",
    "batch.size",
    "bootstrap.servers",
    "client.id",
    "enable.auto.commit",
    "enable.idempotence",
    "group.id",
    "key.deserializer",
    "key.serializer",
    "linger.ms",
    "max.poll.records",
    "sasl.mechanism",
    "security.protocol",
    "value.deserializer",
    "value.serializer",
];

/// Names that users try for the address to listen on.
const ADDRESSES: &[&str] = &["address", "host", "listen", "port"];

/// The setting with this full name, and its prefix: empty, `listener.name.NAME.` or `listener.name.NAME.MECHANISM.` in lower case, or
/// `config.providers.NAME.`.
pub(crate) fn find(name: &str) -> Option<(String, &'static Setting)> {
    if let Some(setting) = broker_table::find(name) {
        return Some((String::new(), setting));
    }
    if let Some(found) = references::find_setting(name) {
        return Some(found);
    }
    let rest = name.strip_prefix(LISTENER_PREFIX)?;
    // A listener's name can contain dots.
    let mut settings = rest.match_indices('.').filter_map(|(at, _)| broker_table::find(&rest[at + 1..]));
    let setting = settings.find(|setting| can_be_set_per_listener(setting.name))?;
    Some((name[..name.len() - setting.name.len()].to_lowercase(), setting))
}

/// Why Klamm does not start with this value of a broker setting, if it refuses the setting. A secret has no value.
pub fn refusal_of_broker_setting(name: &str, value: Option<&str>) -> Option<&'static str> {
    let (_, setting) = find(name).filter(|(_, setting)| setting.disposition == Disposition::Refused)?;
    value.is_none_or(|value| !setting.changes_nothing(value)).then_some(setting.documentation)
}

/// Whether this is a setting of brokers or topics, or a key of the configuration file as `SECTION.KEY`.
pub fn is_known_name(name: &str) -> bool {
    let (section, key) = name.split_once('.').unwrap_or_default();
    let name = if section == "kafka" { key } else { name };
    find(name).is_some()
        || topic_table::find(name).is_some()
        || KEYS.iter().any(|known| (known.section, known.key) == (section, key))
        || section == "listener" && LISTENER_KEYS.contains(&key)
}

/// Whether single listeners can have their own value. A principal builder decides who a client is, so it must not pass as an unknown name.
fn can_be_set_per_listener(name: &str) -> bool {
    name.starts_with("ssl.")
        || name.starts_with("sasl.")
        || ["connections.max.reauth.ms", "principal.builder.class"].contains(&name)
}

/// The message for an unknown name that begins with [`LISTENER_PREFIX`].
fn unknown_listener_name(name: &str) -> String {
    let known = || broker_table::all().iter().map(|setting| setting.name).filter(|name| can_be_set_per_listener(name));
    let splits = name.match_indices('.').map(|(at, _)| name.split_at(at + 1));
    let candidates = splits.filter(|(scope, _)| scope.len() > LISTENER_PREFIX.len()).flat_map(|(scope, rest)| {
        known().map(move |candidate| (strsim::damerau_levenshtein(rest, candidate), scope, candidate))
    });
    match candidates.min().filter(|(distance, ..)| *distance < 3) {
        Some((_, scope, candidate)) => format!("unknown setting '{name}': did you mean '{scope}{candidate}'?"),
        None => format!("'{name}' is unknown: only Kafka's settings of TLS and SASL can be set for a single listener"),
    }
}

/// The message for a name that is not a broker setting of Kafka's.
pub(crate) fn unknown_kafka_name(name: &str) -> String {
    if has_listener_prefix(name) {
        return unknown_listener_name(name);
    }
    if let Some((_, instead)) = OLD_ADDRESSES.iter().find(|(old, _)| *old == name) {
        return format!("'{name}' was removed from Kafka: use {instead}");
    }
    if name.starts_with(CONFLUENT_PREFIX) {
        return format!("'{name}' is a setting of Confluent's, not of Kafka's: leave it out");
    }
    if name.starts_with(ZOOKEEPER_PREFIX) {
        return format!("'{name}' was removed from Kafka with ZooKeeper: leave it out");
    }
    if BITNAMI_USERS.contains(&name) {
        return format!("'{name}' belongs to Bitnami's image: docs/operations/security.md shows how to add users");
    }
    if CLIENT_SETTINGS.contains(&name) {
        return format!("'{name}' is a client setting: leave it out");
    }
    if let Some(broker_name) = topic_table::find(name).and_then(|setting| setting.broker_name) {
        return format!("'{name}' is a topic setting: use '{broker_name}' for the broker");
    }
    if let Some(setting) = KEYS.iter().find(|key| key.key == name).and_then(|key| key.setting()) {
        return format!("'{name}' is one of Klamm's own keys: use Kafka's name '{}'", setting.name);
    }
    unknown_name("setting", name, broker_table::all().iter().map(|setting| setting.name))
}

/// Whether the name has the prefix of settings for a single listener.
pub(crate) fn has_listener_prefix(name: &str) -> bool {
    name.starts_with(LISTENER_PREFIX)
}

/// The message for a known name outside its section. `None`: the name is unknown.
pub(crate) fn misplaced_name(name: &str) -> Option<String> {
    if ADDRESSES.contains(&name) {
        return Some(format!("'{name}' is unknown: set the address as bind = \"HOST:PORT\" in [[listener]]"));
    }
    if LISTENER_KEYS.contains(&name) {
        return Some(format!("'{name}' belongs in [[listener]]"));
    }
    if broker_table::find(name).is_some() {
        return Some(format!("'{name}' is one of Kafka's settings: write \"{name}\" = … in [kafka]"));
    }
    let key = KEYS.iter().find(|key| key.key == name)?;
    Some(format!("'{name}' belongs in [{}]", key.section))
}

/// The message for a name that is not in `known`, with the most similar one.
pub fn unknown_name<'a>(what: &str, name: &str, known: impl Iterator<Item = &'a str>) -> String {
    let lower = name.to_lowercase();
    let nearest = known.map(|candidate| (strsim::damerau_levenshtein(&lower, candidate), candidate)).min();
    match nearest.filter(|(distance, _)| *distance <= name.chars().count() / 2) {
        Some((_, candidate)) => format!("unknown {what} '{name}': did you mean '{candidate}'?"),
        None => format!("unknown {what} '{name}'"),
    }
}
