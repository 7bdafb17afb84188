//! The broker's configuration: reading, merging, validating and describing it.
//!
//! Invariants:
//! * every setting is one row of a table ([`broker_settings`], [`TOPIC_SETTINGS`], [`GROUP_SETTINGS`]), which parsing, DescribeConfigs and
//!   `docs/reference/configuration.md` follow;
//! * the tables contain all of Kafka's settings. Those without effect are accepted with a note if that is harmless, and otherwise
//!   rejected unless the value is the default;
//! * an unknown name in a TOML file or on the command line is an error that suggests the most similar one;
//! * the command line takes precedence over the environment, the file and the defaults. Within one source, nothing is set to two
//!   different values.
//!
//! To add a setting that takes effect, add a row to `tables/served.txt` and read it in `resolve.rs`. The path of a configuration is
//! `sources/load.rs` (sources) → `sources/settings.rs` (merged) → `resolve.rs` (typed, as a [`BrokerConfig`]).

#![forbid(unsafe_code)]

mod dynamic;
mod error;
mod model;
mod resolve;
mod sources;
mod tables;
#[cfg(test)]
mod tests;
mod warnings;

use klamm_base::{system, types};

pub use dynamic::client_metrics::check as check_client_metrics;
pub use dynamic::describe::{
    ConfigEntry, ConfigSource, all_topic_entries, broker_entries, client_metrics_entries, default_broker_entries,
    group_entries, listener_entries, topic_entries, wanted_topic_entries,
};
pub use dynamic::listener_stores::listener_of_store;
pub use dynamic::origins::{NativeEntry, Origin, native_entries, origin};
pub use dynamic::stored::{DynamicLevel, DynamicSettings};
pub use dynamic::{DynamicConfigError, broker_list_default, is_fixed_at_start};
pub use error::{Error, Warning};
pub use model::admin::{ADMIN, AdminConfig, PartitionMetrics};
pub use model::authorizer::AuthorizerConfig;
pub use model::broker::{BrokerConfig, CleanerLimits, QuotasConfig, SyncMode, TransactionsConfig};
pub use model::cluster::ClusterConfig;
pub use model::compression::CompressedBatches;
pub use model::contract::{Action, Checks, Contract};
pub use model::groups::{
    ConsumerGroupsConfig, ConsumerTimes, GroupsConfig, MigrationPolicy, ShareGroupsConfig, StreamsGroupSettings,
};
pub use model::ingest::{IngestConfig, SignatureScheme, Webhook};
pub use model::limits::{MaxMemory, MaxSize};
pub use model::listeners::listener::{HostPort, Listener, Protocol};
pub use model::listeners::outgoing::OutgoingConfig;
pub use model::listeners::password::Password;
pub use model::listeners::sasl_config::{KeySource, SaslConfig, SaslMechanism, TokensConfig};
pub use model::listeners::tls_config::{ClientAuth, Store, TlsConfig, TlsVersion};
pub use model::listeners::token_source::TokenSource;
pub use model::log::{Compaction, LogConfig};
pub use model::mask::MaskedField;
pub use model::mirror::{MirrorConfig, Patterns};
pub use model::mirrored::{MirrorState, Mirrored};
pub use model::roles::ControllerConfig;
pub use model::schema_registry::RegistryConfig;
pub use model::share_settings::{
    DEAD_LETTER_TOPIC, DeadLetterFailure, DeadLetterSettings, RecordSelection, ShareGroupSettings,
};
pub use model::single_bootstrap::SingleBootstrap;
pub use model::start_topics::StartTopic;
pub use model::tier::{Threshold, TierConfig, Tiering};
pub use model::topic::{check_topic_configs, topic_list_default};
pub use model::voters::parse_voters;
pub use sources::environment::Environment;
pub use sources::flags::Flags;
pub use sources::import::import_file;
pub use sources::initial_controllers::parse as parse_initial_controllers;
pub use sources::jaas::parse as parse_login_module;
pub use sources::properties::{Property, read as read_properties};
pub use sources::references::Providers;
pub use sources::text::{read as read_text, read_standard_input};
pub use tables::broker_table::all as broker_settings;
pub use tables::check::Check;
pub use tables::example_keys::{ExampleKey, example_keys};
pub use tables::first_offset::FirstOffset;
pub use tables::group_table::{
    SETTINGS as GROUP_SETTINGS, check as check_group_configs, check_anywhere as check_group_config_anywhere,
};
pub use tables::names::{is_known_name, refusal_of_broker_setting, unknown_name};
pub use tables::native_table::KEYS as NATIVE_KEYS;
pub use tables::setting::{Disposition, Setting, Update, Visibility};
pub use tables::topic_table::SETTINGS as TOPIC_SETTINGS;
pub use tables::units::{Unit, to_number, unit_hint, with_unit, without_unit};
pub use tables::value::Kind;
