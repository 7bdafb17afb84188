//! Listeners and outgoing connections, with their settings for TLS and SASL.

pub(in crate::config) mod listener;
pub(in crate::config) mod node_listeners;
pub(in crate::config) mod outgoing;
pub(in crate::config) mod password;
pub(in crate::config) mod sasl_config;
pub(in crate::config) mod security;
pub(in crate::config) mod tls_config;
pub(in crate::config) mod token_source;
