//! Settings from environment variables:
//!
//! * `KAFKA_*` as in Apache Kafka's image: a name of server.properties in capitals, with `_` for `.`, `__` for `_` and `___` for `-`;
//! * `KLAMM_*` for Klamm's own keys without a name in Kafka: `KLAMM_ADMIN_LISTEN` is `listen` in `[admin]`;
//! * `KAFKA_CREATE_TOPICS` lists topics to create, as in wurstmeister's image;
//! * `KAFKA_OPTS` may name a login configuration file;
//! * `KAFKA_INITIAL_CONTROLLERS` lists the first controllers of a dynamic quorum, as in Bitnami's image;
//! * `STORAGE_FORMAT_ARGS` has options of `kafka-storage.sh format` for such a quorum;
//! * `CLUSTER_ID` is the cluster ID of a new data directory, and Bitnami's `KAFKA_CLUSTER_ID` that of a new cluster.
//!
//! Invariant: an unknown `KAFKA_*` variable causes a warning, unless Kafka's scripts use it.
//!
//! Source: `kafka.docker.KafkaDockerWrapper`.

use super::assignment::{Assignment, Layer};
use super::login_file::LoginFile;
use super::{initial_controllers, text};
use crate::error::{Error, Place, Warning};
use crate::model::start_topics::StartTopic;
use crate::tables::names::{self, unknown_kafka_name};
use crate::tables::native_table::{KEYS, Native, NativeKey};
use crate::types::ClusterId;

const PREFIX: &str = "KAFKA_";
const NATIVE_PREFIX: &str = "KLAMM_";
const CLUSTER_ID: &str = "CLUSTER_ID";
/// Bitnami's variables for the cluster ID, the newer one first.
const PROPOSED_CLUSTER_IDS: [&str; 2] = ["KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"];
/// With the value 1, a node of a test or benchmark stands for one on a machine of its own.
const OWN_MACHINE: &str = "KLAMM_TEST_OWN_MACHINE";
const JVM_OPTIONS: &str = "KAFKA_OPTS";
const TOPICS: &str = "KAFKA_CREATE_TOPICS";
const TOPICS_SEPARATOR: &str = "KAFKA_CREATE_TOPICS_SEPARATOR";

/// Variables that Kafka's scripts and images use for a JVM or a shell.
const SCRIPT_VARIABLES: &[&str] = &[
    "KAFKA_DEBUG",
    "KAFKA_ENABLE_KRAFT",
    "KAFKA_GC_LOG_OPTS",
    "KAFKA_HEAP_OPTS",
    "KAFKA_HOME",
    "KAFKA_JMX_HOSTNAME",
    "KAFKA_JMX_OPTS",
    "KAFKA_JMX_PORT",
    "KAFKA_JVM_PERFORMANCE_OPTS",
    "KAFKA_KRAFT_MODE",
    "KAFKA_LOG4J_LOGGERS",
    "KAFKA_LOG4J_OPTS",
    "KAFKA_LOG4J_ROOT_LOGLEVEL",
    "KAFKA_MODE",
    "KAFKA_TOOLS_LOG4J_LOGLEVEL",
    "KAFKA_VERSION",
];

/// The environment variables that configure a broker.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Environment {
    /// The `KAFKA_*` variables, sorted by name.
    settings: Vec<(String, String)>,
    /// The `KLAMM_*` variables, sorted by name.
    native: Vec<(String, String)>,
    cluster_id: Option<String>,
    /// The values of [`PROPOSED_CLUSTER_IDS`].
    proposed_cluster_ids: [String; 2],
    /// The value of `KAFKA_INITIAL_CONTROLLERS`.
    pub(crate) initial_controllers: String,
    /// The value of `STORAGE_FORMAT_ARGS`.
    pub(super) format_arguments: String,
    /// The JVM options in `KAFKA_OPTS`.
    jvm_options: String,
    /// The values of [`TOPICS`] and [`TOPICS_SEPARATOR`].
    topics: String,
    topics_separator: Option<String>,
    /// The `KAFKA_*` and `KLAMM_*` variables whose values are not UTF-8.
    unreadable: Vec<String>,
}

impl Environment {
    /// The environment of this process.
    pub fn from_process() -> Environment {
        let mut texts = Vec::new();
        let mut unreadable = Vec::new();
        for (name, value) in std::env::vars_os() {
            match (name.into_string(), value.into_string()) {
                (Ok(name), Ok(value)) => texts.push((name, value)),
                (Ok(name), Err(_)) if [PREFIX, NATIVE_PREFIX].iter().any(|prefix| name.starts_with(prefix)) => {
                    unreadable.push(name);
                }
                (Ok(_) | Err(_), _) => {}
            }
        }
        Environment { unreadable, ..texts.into_iter().collect() }
    }

    /// Sets a `KLAMM_*` variable.
    pub fn override_native(&mut self, name: &str, value: &str) {
        self.native.retain(|(other, _)| other != name);
        self.native.push((name.to_owned(), value.to_owned()));
        self.native.sort_unstable();
    }

    /// Whether [`OWN_MACHINE`] is set.
    pub(super) fn hides_boot_id(&self) -> bool {
        self.native.iter().any(|(name, value)| name == OWN_MACHINE && value == "1")
    }

    /// The `KAFKA_*` variables as settings, and warnings about unknown ones.
    pub(crate) fn layer(&self) -> (Layer, Vec<Warning>) {
        let unreadable = self.unreadable.iter().map(|variable| Warning {
            place: Place::Variable(variable.clone()),
            message: "ignored, because its value is not UTF-8".into(),
        });
        let mut layer = Layer::default();
        let mut warnings = unreadable.collect::<Vec<_>>();
        for (variable, value) in &self.settings {
            let name = setting_name(&variable[PREFIX.len()..]);
            match names::find(&name) {
                Some((scope, setting)) => {
                    let place = Place::Variable(format!("{variable}={}", setting.shown(value)));
                    layer.verbatim.push(Assignment { setting, scope, text: text::trimmed(value).to_owned(), place });
                }
                None => {
                    let message = format!("ignored: {}", unknown_kafka_name(&name));
                    warnings.push(Warning { place: Place::Variable(variable.clone()), message });
                }
            }
        }
        (layer, warnings)
    }

    /// Applies the `KLAMM_*` variables. Returns warnings about misspelled ones.
    ///
    /// # Errors
    /// An invalid value.
    pub(super) fn set_native(&self, native: &mut Native) -> Result<Vec<Warning>, Error> {
        let keys: Vec<(String, &NativeKey)> =
            KEYS.iter().filter(|key| key.setting().is_none()).map(|key| (variable(key), key)).collect();
        let mut warnings = Vec::new();
        for (name, value) in &self.native {
            if let Some((_, key)) = keys.iter().find(|(known, _)| known == name) {
                let shown = if key.is_sensitive() { "[hidden]" } else { value };
                let place = Place::Variable(format!("{name}={shown}"));
                native.set_string(key, value, &place).map_err(|message| Error::At { place, message })?;
            } else if let Some((known, _)) = keys.iter().find(|(known, _)| strsim::damerau_levenshtein(name, known) < 3)
            {
                let message = format!("ignored: did you mean {known}?");
                warnings.push(Warning { place: Place::Variable(name.clone()), message });
            }
        }
        Ok(warnings)
    }

    /// Adds the topics of `KAFKA_CREATE_TOPICS`. They replace those with the same names.
    ///
    /// # Errors
    /// An invalid topic.
    pub(super) fn add_topics(&self, topics: &mut Vec<StartTopic>) -> Result<(), Error> {
        let invalid = |message| Error::At { place: Place::Variable(TOPICS.into()), message };
        let text = self.topics.replace(self.topics_separator.as_deref().unwrap_or(","), ",");
        // In Compose's list of variables, quotes become part of the value.
        for topic in StartTopic::parse_list(text.trim().trim_matches(['"', '\''])).map_err(invalid)? {
            topic.check().map_err(invalid)?;
            topics.retain(|other| other.name != topic.name);
            topics.push(topic);
        }
        Ok(())
    }

    /// The login configuration file, or an empty one with the reason why it could not be read.
    pub(crate) fn login_file(&self) -> (LoginFile, Option<Warning>) {
        match LoginFile::from_options(&self.jvm_options) {
            Ok(file) => (file, None),
            Err(warning) => (LoginFile::default(), Some(warning)),
        }
    }

    /// The ID for a cluster that this node founds, if one is set.
    pub(crate) fn proposed_cluster_id(&self) -> Option<ClusterId> {
        let texts = self.proposed_cluster_ids.iter().map(|text| text.trim());
        texts.filter(|text| !text.is_empty()).find_map(ClusterId::parse)
    }

    /// The cluster ID for a new data directory, if one is set.
    ///
    /// # Errors
    /// The text cannot be stored in `meta.properties`.
    pub(crate) fn cluster_id(&self) -> Result<Option<ClusterId>, Error> {
        let Some(text) = self.cluster_id.as_deref().map(str::trim).filter(|text| !text.is_empty()) else {
            return Ok(None);
        };
        match ClusterId::parse(text) {
            Some(cluster_id) => Ok(Some(cluster_id)),
            None => {
                let message = "write 22 characters of URL-safe base64, or another text without spaces".into();
                Err(Error::At { place: Place::Variable(CLUSTER_ID.into()), message })
            }
        }
    }
}

impl FromIterator<(String, String)> for Environment {
    fn from_iter<I: IntoIterator<Item = (String, String)>>(variables: I) -> Environment {
        let ours = |name: &str| name.starts_with(PREFIX) && !SCRIPT_VARIABLES.contains(&name);
        let mut environment = Environment::default();
        for (name, value) in variables {
            if name == CLUSTER_ID {
                environment.cluster_id = Some(value);
            } else if name == initial_controllers::VARIABLE {
                environment.initial_controllers = value;
            } else if name == initial_controllers::FORMAT_VARIABLE {
                environment.format_arguments = value;
            } else if let Some(index) = PROPOSED_CLUSTER_IDS.iter().position(|known| *known == name) {
                environment.proposed_cluster_ids[index] = value;
            } else if name == JVM_OPTIONS {
                environment.jvm_options = value;
            } else if name == TOPICS {
                environment.topics = value;
            } else if name == TOPICS_SEPARATOR {
                environment.topics_separator = Some(value).filter(|text| !text.is_empty());
            } else if ours(&name) {
                environment.settings.push((name, value));
            } else if name.starts_with(NATIVE_PREFIX) {
                environment.native.push((name, value));
            }
        }
        environment.settings.sort_unstable();
        environment.native.sort_unstable();
        environment
    }
}

/// Whether a warning is about a variable for ZooKeeper or for Confluent's additions. Many Compose files have these.
pub(super) fn is_about_other_software(warning: &Warning) -> bool {
    let prefixes = ["KAFKA_CONFLUENT_", "KAFKA_ZOOKEEPER_"];
    matches!(&warning.place, Place::Variable(name) if prefixes.iter().any(|prefix| name.starts_with(prefix)))
}

/// The variable for one of Klamm's own keys.
fn variable(key: &NativeKey) -> String {
    format!("{NATIVE_PREFIX}{}_{}", key.section, key.key).to_uppercase()
}

/// The setting's name for a variable's name without its prefix.
fn setting_name(rest: &str) -> String {
    let lower = rest.to_ascii_lowercase();
    let mut name = String::with_capacity(lower.len());
    let mut underscores = 0;
    for character in lower.chars().chain(['\0']) {
        if character == '_' {
            underscores += 1;
            continue;
        }
        match underscores {
            0 => {}
            1 => name.push('.'),
            2 => name.push('_'),
            3 => name.push('-'),
            more => name.extend(std::iter::repeat_n('_', more)),
        }
        underscores = 0;
        if character != '\0' {
            name.push(character);
        }
    }
    name
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::environment;
    use crate::{BrokerConfig, Flags};

    #[test]
    fn underscores_become_dots_underscores_and_hyphens() {
        assert_eq!(setting_name("LOG_DIRS"), "log.dirs");
        assert_eq!(setting_name("A__B___C_D"), "a_b-c.d");
        assert_eq!(setting_name(""), "");
        assert_eq!(setting_name("A____B_"), "a____b.");
    }

    #[test]
    fn keys_without_a_name_in_kafka_have_klamm_variables() {
        let load = |pairs: &[(&str, &str)], flags: &Flags| BrokerConfig::load_in(&environment(pairs), None, flags);
        let config = load(
            &[
                ("KLAMM_ADMIN_LISTEN", ":9644"),
                ("KLAMM_ADMIN_PASSWORD", "sesame"),
                ("KLAMM_ADMIN_RECORDS", "false"),
                ("KLAMM_ADMIN_WRITE", ""),
                ("KLAMM_STORAGE_RESERVE", "1MiB"),
                ("KLAMM_ADMIN_LISTNE", ":1"),
                ("KLAMM_ADMIN_SERVICE_HOST", "10.0.0.1"),
            ],
            &Flags::default(),
        )
        .unwrap();
        let admin = &config.admin;
        assert_eq!(admin.listen.as_ref().unwrap().to_string(), ":9644");
        assert!(admin.is_required && !admin.shows_records && !admin.may_write);
        assert_eq!((admin.password.as_ref().unwrap().0.as_str(), config.storage.reserve_bytes), ("sesame", 1 << 20));
        let warnings: Vec<String> = config.warnings.iter().map(Warning::to_string).collect();
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        assert!(warnings[0].starts_with("KLAMM_ADMIN_LISTNE: ignored: did you mean KLAMM_ADMIN_LISTEN?"));

        let flags = Flags { admin_listen: Some("127.0.0.1:1".into()), ..Flags::default() };
        let config = load(&[("KLAMM_ADMIN_LISTEN", "")], &flags).unwrap();
        assert_eq!(config.admin.listen.unwrap().port, 1, "flags take precedence");
        assert_eq!(load(&[("KLAMM_ADMIN_LISTEN", "")], &Flags::default()).unwrap().admin.listen, None);
        let refused = load(&[("KLAMM_ADMIN_LISTEN", "9644")], &Flags::default()).unwrap_err().to_string();
        assert!(refused.starts_with("KLAMM_ADMIN_LISTEN=9644: '9644' has no port"), "{refused}");
    }

    #[test]
    fn the_admin_address_is_found_despite_other_errors() {
        let environment =
            environment(&[("KLAMM_ADMIN_LISTEN", ":1"), ("KLAMM_ADMIN_TLS", "true"), ("KAFKA_LISTENERS", "?")]);
        let (address, speaks_tls) = BrokerConfig::admin_address(&environment, None).unwrap();
        assert_eq!((address.unwrap().port, speaks_tls), (1, true));
    }
}
