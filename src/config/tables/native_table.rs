//! Klamm's own keys in a configuration file, as data. `config/klamm.toml` shows each with its default.
//!
//! Invariants: a key with a `name` sets Kafka's setting with that name. The others have no equivalent in Kafka.

use super::broker_table::setting;
use super::setting::Setting;
use super::units;
use crate::config::model::admin::{AdminConfig, PartitionMetrics};
use crate::config::model::compression::CompressedBatches;
use crate::config::model::listeners::listener::HostPort;
use crate::config::model::listeners::password::Password;
use crate::config::model::mask::Mask;
use std::path::PathBuf;
use std::time::Duration;
use toml::de::{DeInteger, DeValue};

/// The values of keys without an equivalent in Kafka.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::config) struct Native {
    pub(in crate::config) admin: AdminConfig,
    pub(in crate::config) compressed_batches: CompressedBatches,
    pub(in crate::config) reserve_bytes: u64,
    pub(in crate::config) flush_delay: Option<Duration>,
    pub(in crate::config) first_users: Option<PathBuf>,
    pub(in crate::config) admin_speaks_tls: bool,
}

impl Default for Native {
    fn default() -> Self {
        Native {
            admin: AdminConfig::default(),
            compressed_batches: CompressedBatches::default(),
            reserve_bytes: 64 << 20,
            flush_delay: Some(Duration::from_millis(100)),
            first_users: None,
            admin_speaks_tls: false,
        }
    }
}

impl Native {
    /// Sets a key from the text of an environment variable.
    ///
    /// # Errors
    /// What to write instead.
    pub(in crate::config) fn set_string(&mut self, key: &NativeKey, text: &str) -> Result<(), String> {
        let value = match text.parse() {
            Ok(truth) if key.form == Form::Truth => DeValue::Boolean(truth),
            // An empty variable only means something for text keys. Others keep their defaults.
            _ if text.is_empty() && key.form != Form::String => return Ok(()),
            _ => DeValue::String(text.into()),
        };
        match key.string(&value)? {
            Some(text) => self.set(key.section, key.key, &text),
            None => Ok(()),
        }
    }

    /// Sets a key from a text that [`NativeKey::string`] returned.
    ///
    /// # Errors
    /// What to write instead.
    pub(in crate::config) fn set(&mut self, section: &str, key: &str, text: &str) -> Result<(), String> {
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
            ("admin", "acls") => self.admin.applies_acls = text == "true",
            ("admin", "mask") => self.admin.masks = Mask::parse_all(text)?,
            ("admin", "schema_registry") => {
                if !text.is_empty() && !["http://", "https://"].iter().any(|scheme| text.starts_with(scheme)) {
                    return Err("write a URL that starts with http:// or https://".into());
                }
                self.admin.schema_registry = Some(text.to_owned()).filter(|text| !text.is_empty()).map(Password);
            }
            ("admin", "tls") => self.admin_speaks_tls = text == "true",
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
            ("storage", "flush_delay") => {
                let milliseconds: u64 =
                    text.parse().map_err(|_| "write a duration, or 0 to disable background flushes")?;
                self.flush_delay = (milliseconds > 0).then(|| Duration::from_millis(milliseconds));
            }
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
pub(in crate::config) enum Form {
    /// A whole number.
    Number,
    /// A string. If it is empty, one of Kafka's settings counts as not set.
    String,
    /// A number with a unit of time, or −1 for no limit.
    Duration,
    /// A number with a unit of size, a number of bytes, or −1 for no limit.
    Size,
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
    pub(in crate::config) form: Form,
    name: Option<&'static str>,
    /// The default, as `config/klamm.toml` shows it.
    pub default: &'static str,
    pub sentence: &'static str,
}

impl NativeKey {
    /// The equivalent setting of Kafka's, if there is one.
    pub fn setting(&self) -> Option<&'static Setting> {
        self.name.map(setting)
    }

    /// Whether the value is a secret.
    pub(in crate::config) fn is_sensitive(&self) -> bool {
        self.key == "password"
    }

    /// The key's value in the format of Kafka's settings. `None`: not set.
    ///
    /// # Errors
    /// What to write instead.
    pub(in crate::config) fn string(&self, value: &DeValue<'_>) -> Result<Option<String>, String> {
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

pub(in crate::config) fn whole_number(integer: &DeInteger<'_>) -> Result<i64, String> {
    i64::from_str_radix(integer.as_str(), integer.radix()).map_err(|_| format!("{integer} is too large"))
}

/// One key of `[[listener]]`. All values are texts.
#[derive(Clone, Copy, Debug)]
pub struct ListenerKey {
    pub key: &'static str,
    pub default: &'static str,
    pub name: &'static str,
    pub sentence: &'static str,
}

/// The keys outside `[[listener]]` and `[kafka]`.
pub static KEYS: &[NativeKey] = &[
    NativeKey {
        section: "node",
        key: "id",
        form: Form::Number,
        name: Some("node.id"),
        default: "1",
        sentence: "The ID of this node in its cluster.",
    },
    NativeKey {
        section: "node",
        key: "data_dir",
        form: Form::String,
        name: Some("log.dirs"),
        default: "./klamm-data",
        sentence: "The data directory. A relative path starts at the working directory.",
    },
    NativeKey {
        section: "node",
        key: "rack",
        form: Form::String,
        name: Some("broker.rack"),
        default: "",
        sentence: "The rack or availability zone of this node.",
    },
    NativeKey {
        section: "topics",
        key: "partitions",
        form: Form::Number,
        name: Some("num.partitions"),
        default: "1",
        sentence: "The number of partitions of new topics, unless the client sets one.",
    },
    NativeKey {
        section: "topics",
        key: "replication",
        form: Form::Number,
        name: Some("default.replication.factor"),
        default: "1",
        sentence: "The replication factor of new topics, unless the client sets one.",
    },
    NativeKey {
        section: "topics",
        key: "retention",
        form: Form::Duration,
        name: Some("log.retention.ms"),
        default: "7d",
        sentence: "How long records are kept, with a unit (ms, s, m, h, d). -1 means no limit.",
    },
    NativeKey {
        section: "topics",
        key: "retention_bytes",
        form: Form::Size,
        name: Some("log.retention.bytes"),
        default: "-1",
        sentence: "The size of a partition above which its oldest segments are deleted, with a unit (KiB, MiB, GiB). -1 means no limit.",
    },
    NativeKey {
        section: "topics",
        key: "segment",
        form: Form::Size,
        name: Some("log.segment.bytes"),
        default: "1GiB",
        sentence: "The size at which a segment is rolled, with a unit.",
    },
    NativeKey {
        section: "storage",
        key: "reserve",
        form: Form::Size,
        name: None,
        default: "64MiB",
        sentence: "The disk space that clients' records leave free for the broker's own files, at most an eighth of the file system. \
                   0 means none.",
    },
    NativeKey {
        section: "storage",
        key: "flush_delay",
        form: Form::Duration,
        name: None,
        default: "100ms",
        sentence: "The delay between an append, or the previous flush, and a flush in the background. With 0, only flush.messages, \
                   flush.ms and the operating system flush.",
    },
    NativeKey {
        section: "admin",
        key: "listen",
        form: Form::String,
        name: None,
        default: "127.0.0.1:9644",
        sentence: "The HTTP address of the console, metrics and health checks, as HOST:PORT. Empty disables them.",
    },
    NativeKey {
        section: "admin",
        key: "password",
        form: Form::String,
        name: None,
        default: "",
        sentence: "The password of the console, with any user name. Without one, only this machine can use the console.",
    },
    NativeKey {
        section: "admin",
        key: "users",
        form: Form::String,
        name: None,
        default: "",
        sentence: "The SCRAM users who can log in to the console with their own passwords, separated by commas.",
    },
    NativeKey {
        section: "admin",
        key: "acls",
        form: Form::Truth,
        name: None,
        default: "false",
        sentence: "Whether all SCRAM users can log in to the console, with the permissions of their ACLs.",
    },
    NativeKey {
        section: "admin",
        key: "tls",
        form: Form::Truth,
        name: None,
        default: "false",
        sentence: "Whether the address uses HTTPS, with the certificate in ssl.keystore.location or \
                   listener.name.admin.ssl.keystore.location.",
    },
    NativeKey {
        section: "admin",
        key: "write",
        form: Form::Truth,
        name: None,
        default: "false",
        sentence: "Whether users of the console can send records and make changes.",
    },
    NativeKey {
        section: "admin",
        key: "records",
        form: Form::Truth,
        name: None,
        default: "true",
        sentence: "Whether the console shows keys, values and headers of records.",
    },
    NativeKey {
        section: "admin",
        key: "mask",
        form: Form::String,
        name: None,
        default: "",
        sentence: "Fields that the console masks, as [TOPIC:]FIELD, separated by semicolons, such as orders:$.card; header.token.",
    },
    NativeKey {
        section: "admin",
        key: "schema_registry",
        form: Form::String,
        name: None,
        default: "",
        sentence: "The URL of a schema registry, with which the console decodes Avro, Protobuf and JSON Schema.",
    },
    NativeKey {
        section: "admin",
        key: "partition_metrics",
        form: Form::Word(&["auto", "always", "never"]),
        name: None,
        default: "auto",
        sentence: "Whether there are metrics for single partitions. auto means up to 2,000 partitions.",
    },
    NativeKey {
        section: "security",
        key: "first_users",
        form: Form::String,
        name: None,
        default: "",
        sentence: "A file with SCRAM users to create, one NAME:PASSWORD per line. Existing users keep their passwords.",
    },
    NativeKey {
        section: "validation",
        key: "compressed_batches",
        form: Form::Word(&["header", "strict"]),
        name: None,
        default: "header",
        sentence: "How the broker validates compressed batches: header checks length, checksum, counts and timestamps; strict also \
                   decompresses them and checks every record, which costs CPU.",
    },
];

/// The keys of `[[listener]]`.
pub static LISTENER_KEYS: &[ListenerKey] = &[
    ListenerKey { key: "name", default: "PLAINTEXT", name: "listeners", sentence: "The name of the listener." },
    ListenerKey {
        key: "protocol",
        default: "",
        name: "listener.security.protocol.map",
        sentence: "PLAINTEXT, SSL (encrypted), SASL_PLAINTEXT (with authentication) or SASL_SSL (both). If it is empty, the name \
                   determines the protocol, or else it is PLAINTEXT.",
    },
    ListenerKey {
        key: "bind",
        default: "127.0.0.1:9092",
        name: "listeners",
        sentence: "The address to listen on, as HOST:PORT. :9092 means all addresses of the machine, port 0 any free port.",
    },
    ListenerKey {
        key: "advertised",
        default: "",
        name: "advertised.listeners",
        sentence: "The address that clients connect to, as HOST or HOST:PORT. If it is empty, the address in bind.",
    },
];

/// All sections of a file.
pub(in crate::config) static SECTIONS: &[&str] =
    &["node", "listener", "topics", "storage", "admin", "security", "validation", "kafka"];
