//! Klamm's own keys in a configuration file, as data. `config/klamm.toml` has their defaults and descriptions, which the manual repeats.
//!
//! Invariants: a key with a `name` sets Kafka's setting with that name. The others have no equivalent in Kafka.

use super::broker_table::setting;
use super::setting::Setting;
use super::units;
use crate::error::Place;
use crate::model::admin::{AdminConfig, PartitionMetrics};
use crate::model::broker::SyncMode;
use crate::model::compression::CompressedBatches;
use crate::model::limits::{MaxMemory, MaxSize};
use crate::model::listeners::listener::HostPort;
use crate::model::listeners::password::Password;
use crate::model::mask::Mask;
use crate::model::mirror::MirrorConfig;
use crate::model::start_topics::StartTopic;
use crate::model::tier::TierConfig;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::Duration;
use toml::de::{DeInteger, DeValue};

/// The values of keys without an equivalent in Kafka.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Native {
    pub(crate) admin: AdminConfig,
    pub(crate) compressed_batches: CompressedBatches,
    pub(crate) reserve_bytes: u64,
    pub(crate) max_size: Option<MaxSize>,
    pub(crate) max_memory: MaxMemory,
    pub(crate) flush_delay: Option<Duration>,
    pub(crate) check_interval: Option<Duration>,
    pub(crate) check_rate: u64,
    pub(crate) sync: SyncMode,
    pub(crate) fast_failover: bool,
    pub(crate) first_users: Option<PathBuf>,
    /// `None`: nobody has chosen.
    pub(crate) admin_speaks_tls: Option<bool>,
    pub(crate) start_topics: Vec<StartTopic>,
    pub(crate) mirrors: Vec<MirrorConfig>,
    pub(crate) tier: TierConfig,
    pub(crate) texts: NativeTexts,
}

/// The texts that were set, with their places, by `section.key`. A reload names the keys that have changed. Some are secrets.
#[derive(Clone, Debug, Default, Eq)]
pub(crate) struct NativeTexts(BTreeMap<String, (Password, Place)>);

/// Two spellings of a configuration are the same configuration.
impl PartialEq for NativeTexts {
    fn eq(&self, _: &NativeTexts) -> bool {
        true
    }
}

impl NativeTexts {
    /// The keys whose texts differ.
    pub(crate) fn changed(&self, other: &NativeTexts) -> Vec<&'static str> {
        static NAMES: LazyLock<Vec<String>> =
            LazyLock::new(|| KEYS.iter().map(|key| format!("{}.{}", key.section, key.key)).collect());
        let differs = |name: &&str| self.get(name).map(|(text, _)| text) != other.get(name).map(|(text, _)| text);
        NAMES.iter().map(String::as_str).filter(differs).collect()
    }

    /// The text of `section.key`, and where it was set.
    pub(crate) fn get(&self, name: &str) -> Option<(&str, &Place)> {
        self.0.get(name).map(|(Password(text), place)| (text.as_str(), place))
    }
}

impl Default for Native {
    fn default() -> Self {
        Native {
            admin: AdminConfig::default(),
            compressed_batches: CompressedBatches::default(),
            reserve_bytes: 64 << 20,
            max_size: None,
            max_memory: MaxMemory::default(),
            flush_delay: Some(Duration::from_millis(100)),
            check_interval: Some(Duration::from_secs(7 * 24 * 60 * 60)),
            check_rate: 16 << 20,
            sync: SyncMode::default(),
            fast_failover: true,
            first_users: None,
            admin_speaks_tls: None,
            start_topics: Vec::new(),
            mirrors: Vec::new(),
            tier: TierConfig::default(),
            texts: NativeTexts::default(),
        }
    }
}

impl Native {
    /// Sets a key from the text of an environment variable.
    ///
    /// # Errors
    /// What to write instead.
    pub(crate) fn set_string(&mut self, key: &NativeKey, text: &str, place: &Place) -> Result<(), String> {
        let value = match text.parse() {
            Ok(truth) if key.form == Form::Truth => DeValue::Boolean(truth),
            // An empty variable only means something for text keys. Others keep their defaults.
            _ if text.is_empty() && key.form != Form::String => return Ok(()),
            _ => DeValue::String(text.into()),
        };
        match key.string(&value)? {
            Some(text) => self.set(key.section, key.key, &text, place),
            None => Ok(()),
        }
    }

    /// Sets a key from a text that [`NativeKey::string`] returned.
    ///
    /// # Errors
    /// What to write instead.
    pub(crate) fn set(&mut self, section: &str, key: &str, text: &str, place: &Place) -> Result<(), String> {
        self.texts.0.insert(format!("{section}.{key}"), (Password(text.into()), place.clone()));
        match (section, key) {
            ("admin", "listen") => {
                self.admin.listen = if text.is_empty() { None } else { Some(HostPort::parse(text)?) };
                self.admin.is_required = self.admin.listen != AdminConfig::default().listen;
            }
            ("admin", "write") => self.admin.may_write = text == "true",
            ("admin", "records") => self.admin.shows_records = text == "true",
            ("admin", "password") => {
                self.admin.password = Some(text.to_owned()).filter(|text| !text.is_empty()).map(Password)
            }
            ("admin", "users") => {
                let names = text.split(',').map(str::trim).filter(|name| !name.is_empty());
                self.admin.users = names.map(str::to_owned).collect();
            }
            ("admin", "open") => self.admin.is_open = text == "true",
            ("admin", "acls") => self.admin.applies_acls = text == "true",
            ("admin", "mask") => self.admin.masks = Mask::parse_all(text)?,
            ("admin", "schema_registry") => {
                if !text.is_empty() && !["http://", "https://"].iter().any(|scheme| text.starts_with(scheme)) {
                    return Err("write a URL that starts with http:// or https://".into());
                }
                self.admin.schema_registry = Some(text.to_owned()).filter(|text| !text.is_empty()).map(Password);
            }
            ("registry", "listen") => {
                self.admin.registry_listen = if text.is_empty() { None } else { Some(HostPort::parse(text)?) };
            }
            ("ingest", "listen") => {
                self.admin.ingest.listen = if text.is_empty() { None } else { Some(HostPort::parse(text)?) };
            }
            ("ingest", "open") => self.admin.ingest.is_open = text == "true",
            ("admin", "tls") => self.admin_speaks_tls = Some(text == "true"),
            ("admin", "partition_metrics") => {
                self.admin.partition_metrics = match text {
                    "always" => PartitionMetrics::Always,
                    "never" => PartitionMetrics::Never,
                    _ => PartitionMetrics::Auto,
                };
            }
            ("storage", "reserve") => {
                self.reserve_bytes = text.parse().map_err(|_| "write a size, or 0 for no reserve".to_owned())?;
            }
            ("storage", "max_size") => self.max_size = MaxSize::parse(text)?,
            ("node", "max_memory") => self.max_memory = MaxMemory::parse(text)?,
            ("storage", "flush_delay") => {
                let milliseconds: u64 =
                    text.parse().map_err(|_| "write a duration, or 0 to disable background flushes")?;
                self.flush_delay = (milliseconds > 0).then(|| Duration::from_millis(milliseconds));
            }
            ("storage", "check_interval") => {
                let milliseconds: u64 = text.parse().map_err(|_| "write a duration, or 0 to disable the check")?;
                self.check_interval = (milliseconds > 0).then(|| Duration::from_millis(milliseconds));
            }
            ("storage", "check_rate") => {
                self.check_rate = text.parse().ok().filter(|bytes| *bytes > 0).ok_or("write a size above 0")?;
            }
            ("storage", "sync") => self.sync = if text == "acks" { SyncMode::Acks } else { SyncMode::Background },
            ("tier", key) => self.tier.set(key, text)?,
            ("cluster", "fast_failover") => self.fast_failover = text == "true",
            ("security", "first_users") => {
                self.first_users = Some(text).filter(|path| !path.is_empty()).map(PathBuf::from);
            }
            ("validation", "compressed_batches") => {
                self.compressed_batches = match text {
                    "strict" => CompressedBatches::Strict,
                    _ => CompressedBatches::Header,
                };
            }
            _ => unreachable!("all keys without a name in Kafka are above"),
        }
        Ok(())
    }
}

/// How a key's value is written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Form {
    /// A whole number.
    Number,
    /// A string. If it is empty, one of Kafka's settings counts as not set.
    String,
    /// A number with a unit of time, or −1 for no limit.
    Duration,
    /// A number with a unit of size, a number of bytes, or −1 for no limit.
    Size,
    /// A size, or a text that the key itself checks, such as a percentage.
    Limit,
    /// `true` or `false`.
    Truth,
    /// One of these words.
    Word(&'static [&'static str]),
}

/// One key.
#[derive(Clone, Copy, Debug)]
pub struct NativeKey {
    pub section: &'static str,
    pub key: &'static str,
    pub(crate) form: Form,
    name: Option<&'static str>,
}

pub(crate) const fn key(section: &'static str, key: &'static str, form: Form) -> NativeKey {
    NativeKey { section, key, form, name: None }
}

impl NativeKey {
    /// This key as another name for a setting of Kafka's.
    const fn sets(self, name: &'static str) -> NativeKey {
        NativeKey { name: Some(name), ..self }
    }

    /// The equivalent setting of Kafka's, if there is one.
    pub fn setting(&self) -> Option<&'static Setting> {
        self.name.map(setting)
    }

    /// Whether the value is a secret.
    pub(crate) fn is_sensitive(&self) -> bool {
        // A URL can have a login.
        matches!(self.key, "password" | "url" | "schema_registry")
    }

    /// The key's value in the format of Kafka's settings. `None`: not set.
    ///
    /// # Errors
    /// What to write instead.
    pub(crate) fn string(&self, value: &DeValue<'_>) -> Result<Option<String>, String> {
        let unlimited = "-1";
        match (self.form, value) {
            (Form::Number, DeValue::Integer(integer)) => whole_number(integer).map(|number| Some(number.to_string())),
            (Form::Number, DeValue::String(text)) if text.trim().parse::<i64>().is_ok() => Ok(Some(text.trim().into())),
            (Form::Number, _) => Err("write a whole number".into()),
            // `Native::set` handles empty texts of keys without a name in Kafka. Others keep their defaults.
            (Form::String, DeValue::String(text)) if text.is_empty() && self.setting().is_some() => Ok(None),
            (Form::String, DeValue::String(text)) => Ok(Some(text.to_string())),
            (Form::String, _) => Err("write a text in quotes".into()),
            (Form::Duration | Form::Size, DeValue::String(text)) if text.trim() == unlimited => {
                Ok(Some(unlimited.into()))
            }
            (Form::Duration, DeValue::String(text)) => units::milliseconds(text).map(|number| Some(number.to_string())),
            (Form::Duration | Form::Size, DeValue::Integer(integer)) if integer.to_string() == unlimited => {
                Ok(Some(unlimited.into()))
            }
            (Form::Duration, DeValue::Integer(integer)) if integer.to_string() == "0" => Ok(Some("0".into())),
            (Form::Duration, DeValue::Integer(integer)) => Err(format!(
                "the unit is missing: write \"{integer}ms\" for milliseconds, or use s, m, h or d; -1 means no limit"
            )),
            (Form::Duration, _) => {
                Err("write a number with its unit, such as \"7d\" or \"250ms\", or -1 for no limit".into())
            }
            (Form::Size, DeValue::String(text)) => units::bytes(text).map(|number| Some(number.to_string())),
            (Form::Size, DeValue::Integer(integer)) => whole_number(integer).map(|number| Some(number.to_string())),
            (Form::Size, _) => Err("write a size, such as \"1GiB\", or a number of bytes".into()),
            (Form::Limit, DeValue::Integer(integer)) => whole_number(integer).map(|number| Some(number.to_string())),
            (Form::Limit, value) => Ok(Some(value.as_str().unwrap_or_default().to_owned())),
            (Form::Truth, DeValue::Boolean(truth)) => Ok(Some(truth.to_string())),
            (Form::Truth, _) => Err("write true or false".into()),
            (Form::Word(words), value) => {
                let text = value.as_str().unwrap_or_default();
                let word = words.iter().find(|word| word.eq_ignore_ascii_case(text));
                word.map(|word| Some((*word).to_owned()))
                    .ok_or_else(|| format!("write one of \"{}\"", words.join("\", \"")))
            }
        }
    }
}

pub(crate) fn whole_number(integer: &DeInteger<'_>) -> Result<i64, String> {
    i64::from_str_radix(integer.as_str(), integer.radix()).map_err(|_| format!("{integer} is too large"))
}

/// The keys outside `[[listener]]`, `[topic.NAME]`, `[mirror.NAME]`, `[ingest.webhook.NAME]` and `[kafka]`.
pub static KEYS: &[NativeKey] = &[
    key("node", "id", Form::Number).sets("node.id"),
    key("node", "data_dir", Form::String).sets("log.dirs"),
    key("node", "rack", Form::String).sets("broker.rack"),
    key("node", "max_memory", Form::Limit),
    key("topics", "partitions", Form::Number).sets("num.partitions"),
    key("topics", "replication", Form::Number).sets("default.replication.factor"),
    key("topics", "retention", Form::Duration).sets("log.retention.ms"),
    key("topics", "retention_bytes", Form::Size).sets("log.retention.bytes"),
    key("topics", "segment", Form::Size).sets("log.segment.bytes"),
    key("storage", "max_size", Form::Limit),
    key("storage", "reserve", Form::Size),
    key("storage", "sync", Form::Word(&["acks", "background"])),
    key("storage", "flush_delay", Form::Duration),
    key("storage", "check_interval", Form::Duration),
    key("storage", "check_rate", Form::Size),
    key("tier", "url", Form::String),
    key("tier", "backup", Form::Truth),
    key("tier", "interval", Form::Duration),
    key("tier", "cache", Form::Size),
    key("tier", "delete_delay", Form::Duration),
    key("cluster", "fast_failover", Form::Truth),
    key("admin", "listen", Form::String),
    key("admin", "password", Form::String),
    key("admin", "users", Form::String),
    key("admin", "acls", Form::Truth),
    key("admin", "open", Form::Truth),
    key("admin", "tls", Form::Truth),
    key("admin", "write", Form::Truth),
    key("admin", "records", Form::Truth),
    key("admin", "mask", Form::String),
    key("admin", "schema_registry", Form::String),
    key("admin", "partition_metrics", Form::Word(&["auto", "always", "never"])),
    key("registry", "listen", Form::String),
    key("ingest", "listen", Form::String),
    key("ingest", "open", Form::Truth),
    key("security", "first_users", Form::String),
    key("validation", "compressed_batches", Form::Word(&["header", "strict"])),
];

/// The keys of `[[listener]]`. All values are strings.
pub const LISTENER_KEYS: [&str; 4] = ["name", "protocol", "bind", "advertised"];

/// All sections of a file.
pub(crate) static SECTIONS: &[&str] = &[
    "node",
    "listener",
    "topics",
    "storage",
    "tier",
    "cluster",
    "admin",
    "registry",
    "ingest",
    "security",
    "validation",
    "mirror",
    "topic",
    "kafka",
];
