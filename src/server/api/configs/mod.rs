//! The APIs for settings, client quotas and log levels.

pub(super) mod alter_configs;
pub(super) mod client_quotas;
pub(super) mod describe_configs;
pub(super) mod list_config_resources;
mod listener_stores;
mod loggers;
