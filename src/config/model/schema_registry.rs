//! The settings of a client of a schema registry.

use super::listeners::password::Password;
use super::listeners::tls_config::Store;
use std::time::Duration;

/// How to reach a schema registry.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct RegistryConfig {
    /// One URL, or several of the same registry separated by commas. They can contain `USER:PASSWORD@`.
    pub url: String,
    /// `USER:PASSWORD` for basic authentication.
    pub user_info: Option<Password>,
    /// A bearer token.
    pub token: Option<Password>,
    /// The trusted certificates. Without any, the client trusts the CAs of the system.
    pub trusted: Option<Store>,
    /// The timeout of each request; 5 seconds by default.
    pub timeout: Option<Duration>,
}

impl std::fmt::Debug for RegistryConfig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RegistryConfig").field("timeout", &self.timeout).finish_non_exhaustive()
    }
}
