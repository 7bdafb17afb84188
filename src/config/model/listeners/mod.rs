//! Listeners and outgoing connections, with their settings for TLS and SASL.

pub(crate) mod listener;
pub(crate) mod node_listeners;
pub(crate) mod outgoing;
pub(crate) mod password;
pub(crate) mod sasl_config;
pub(crate) mod security;
pub(crate) mod tls_config;
pub(crate) mod token_source;
