//! Settings of the console, metrics and health checks.

use super::ingest::IngestConfig;
use super::listeners::listener::HostPort;
use super::listeners::password::Password;
use super::listeners::tls_config::TlsConfig;
use super::mask::Mask;

/// The name of its listener in TLS settings, as in `listener.name.admin.ssl.keystore.location`.
pub const ADMIN: &str = "ADMIN";

/// Settings of the console, metrics and health checks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminConfig {
    /// The address to listen on. `None`: disabled.
    pub listen: Option<HostPort>,
    /// Whether the broker fails to start if the address is in use. With the default address it starts, as another broker may use it.
    pub is_required: bool,
    /// Whether there are metrics for single partitions.
    pub partition_metrics: PartitionMetrics,
    /// Whether the console shows keys, values and headers of records.
    pub shows_records: bool,
    /// Whether users of the console can make changes.
    pub may_write: bool,
    /// The console's own password.
    pub password: Option<Password>,
    /// The SCRAM users who can log in to the console.
    pub users: Vec<String>,
    /// Whether all other Kafka users can log in too, with the permissions of their ACLs.
    pub applies_acls: bool,
    /// Whether a console without logins of its own admits everybody, on any address.
    pub is_open: bool,
    /// The parts of records that the console does not show.
    pub masks: Vec<Mask>,
    /// The URL of a schema registry. It may contain a password.
    pub schema_registry: Option<Password>,
    /// `[registry] listen`: the address of the built-in schema registry, which also has these logins, and this TLS. `None`: disabled.
    pub registry_listen: Option<HostPort>,
    /// The listener for writing over HTTP, which has only the TLS in common with the console.
    pub ingest: IngestConfig,
    /// The TLS configuration. `None`: unencrypted.
    pub tls: Option<TlsConfig>,
}

impl AdminConfig {
    /// Whether `password`, `users` or `acls` is set.
    pub fn has_logins(&self) -> bool {
        self.password.is_some() || self.admits_kafka_users()
    }

    /// Whether the console takes the passwords of Kafka users on any address.
    pub(crate) fn admits_kafka_users(&self) -> bool {
        self.applies_acls || !self.users.is_empty()
    }

    /// A key that is set and only affects the pages of the console.
    pub fn key_only_for_console(&self) -> Option<&'static str> {
        let keys = [("mask", !self.masks.is_empty()), ("schema_registry", self.schema_registry.is_some())];
        keys.into_iter().find_map(|(key, is_set)| is_set.then_some(key))
    }
}

/// Whether there are metrics for single partitions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum PartitionMetrics {
    /// If there are not too many partitions.
    #[default]
    Auto,
    /// Yes.
    Always,
    /// No.
    Never,
}

impl Default for AdminConfig {
    fn default() -> Self {
        AdminConfig {
            listen: Some(HostPort { host: "127.0.0.1".into(), port: 9644 }),
            is_required: false,
            partition_metrics: PartitionMetrics::default(),
            shows_records: true,
            may_write: false,
            password: None,
            users: Vec::new(),
            applies_acls: false,
            is_open: false,
            masks: Vec::new(),
            schema_registry: None,
            registry_listen: None,
            ingest: IngestConfig::default(),
            tls: None,
        }
    }
}
