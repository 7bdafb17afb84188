//! The broker's configuration: reading, merging, validating and describing it.
//!
//! Invariants:
//! * every setting is one row of a table ([`broker_settings`], [`TOPIC_SETTINGS`], [`GROUP_SETTINGS`]), which parsing, DescribeConfigs and
//!   `docs/reference/configuration.md` follow;
//! * the tables contain all of Kafka's settings. Those without effect are accepted with a warning if that is harmless, and otherwise
//!   rejected unless the value is the default;
//! * an unknown name in a TOML file or on the command line is an error that suggests the most similar one;
//! * the command line takes precedence over the environment, the file and the defaults. Within one source, nothing is set to two
//!   different values.
//!
//! To add a setting that takes effect, add a row to a file in `broker_table/` and read it in `resolve.rs`. The path of a configuration is
//! `load.rs` (sources) → `settings.rs` (merged) → `resolve.rs` (typed, as a [`BrokerConfig`]).

mod admin;
mod assignment;
mod authorizer;
mod broker;
mod broker_table;
mod check;
mod client_metrics;
mod cluster;
mod compression;
mod describe;
mod document;
mod dynamic;
mod dynamic_settings;
mod environment;
mod error;
mod file;
mod first_offset;
mod flags;
mod group_table;
mod groups;
mod import;
mod initial_controllers;
mod jaas;
mod java_pattern;
mod listener;
mod load;
mod log;
mod login_file;
mod mask;
mod names;
mod native_table;
mod node_listeners;
mod outgoing;
mod own_controller;
mod password;
mod properties;
mod properties_file;
mod references;
mod reload;
mod resolve;
mod roles;
mod sasl_config;
mod schema_registry;
mod security;
mod setting;
mod settings;
mod share_settings;
mod single_bootstrap;
#[cfg(test)]
mod tests;
mod text;
mod throttles;
mod tls_config;
mod topic;
mod topic_defaults;
mod topic_table;
mod units;
mod value;
mod voters;
mod warnings;
mod without_effect;

pub use admin::{ADMIN, AdminConfig, PartitionMetrics};
pub use authorizer::AuthorizerConfig;
pub use broker::{
    AnswersConfig, BrokerConfig, CleanerLimits, NetworkConfig, QuotasConfig, StorageConfig, TopicsConfig,
    TransactionsConfig,
};
pub use broker_table::all as broker_settings;
pub use check::Check;
pub use client_metrics::check as check_client_metrics;
pub use cluster::{ClusterConfig, ReplicasConfig};
pub use compression::CompressedBatches;
pub use crate::types::{TargetCompression, TimestampType};
pub use describe::{
    ConfigEntry, ConfigSource, ConfigSynonym, broker_entries, client_metrics_entries, default_broker_entries,
    group_entries, topic_entries,
};
pub use document::configuration_document;
pub use dynamic::{DynamicRefusal, broker_list_default};
pub use dynamic_settings::{DynamicLevel, DynamicSettings};
pub use environment::Environment;
pub use error::{Error, Given, Place, Warning};
pub use first_offset::FirstOffset;
pub use flags::Flags;
pub use group_table::{
    SETTINGS as GROUP_SETTINGS, check as check_group_configs, check_anywhere as check_group_config_anywhere,
};
pub use groups::{ConsumerGroupsConfig, ConsumerTimes, GroupsConfig, MigrationPolicy, ShareGroupsConfig};
pub use import::{Imported, import_file, import_properties};
pub use initial_controllers::parse as parse_initial_controllers;
pub use jaas::{LoginModule, parse as parse_login_module};
pub use listener::{HostPort, Listener, Protocol};
pub use log::{Compaction, LogConfig};
pub use mask::{Mask, MaskedField};
pub use names::{is_known_name, unknown_name};
pub use outgoing::{LoginConfig, OutgoingConfig};
pub use password::Password;
pub use properties::{Property, read as read_properties};
pub use references::Providers;
pub use roles::ControllerConfig;
pub use sasl_config::{KeySource, SaslConfig, SaslMechanism, TokensConfig};
pub use schema_registry::RegistryConfig;
pub use setting::{Disposition, InvalidConfig, Setting, Update, Visibility};
pub use share_settings::{
    Backoff, DEAD_LETTER_TOPIC, DeadLetterFailure, DeadLetterSettings, RecordSelection, ShareGroupSettings,
};
pub(crate) use single_bootstrap::SingleBootstrap;
pub use text::read as read_text;
pub use throttles::Throttled;
pub use tls_config::{ClientAuth, Store, TlsConfig, TlsVersion};
pub use topic::{check_topic_configs, topic_list_default};
pub use topic_table::SETTINGS as TOPIC_SETTINGS;
pub use units::{Unit, can_be_unlimited, to_number, unit_hint, without_unit};
pub use value::Kind;
pub use voters::parse_voters;
