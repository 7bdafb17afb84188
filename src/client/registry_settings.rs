//! The settings of a schema registry, by their names in Confluent's clients.

use crate::config::{Password, RegistryConfig, Store};

/// For suggestions in error messages about unknown names.
pub(super) const NAMES: &[&str] = &[
    "basic.auth.user.info",
    "bearer.auth.token",
    "schema.registry.ssl.ca.location",
    "schema.registry.ssl.truststore.location",
    "schema.registry.ssl.truststore.password",
    "schema.registry.url",
];

/// Sets a setting. Returns whether `name` is one of the registry's.
pub(super) fn set(config: &mut RegistryConfig, name: &str, value: &str) -> bool {
    let secret = (!value.is_empty()).then_some(Password(value.to_owned()));
    match name.strip_prefix("schema.registry.").unwrap_or(name) {
        "basic.auth.user.info" => config.user_info = secret,
        "bearer.auth.token" => config.token = secret,
        // The client uses the credentials that are set.
        "basic.auth.credentials.source" | "bearer.auth.credentials.source" => {}
        _ if !name.starts_with("schema.registry.") => return false,
        "url" => config.url = value.to_owned(),
        "ssl.truststore.type" => {}
        field @ ("ssl.ca.location" | "ssl.truststore.location" | "ssl.truststore.password") => {
            let (mut path, mut password) = match config.trusted.take() {
                Some(Store::File { path, password, .. }) => (path, password),
                Some(Store::Text { .. }) | None => Default::default(),
            };
            if field.ends_with("password") {
                password = secret
            } else {
                path = value.into()
            }
            config.trusted = Some(Store::File { path, key_path: None, password, key_password: None });
        }
        _ => return false,
    }
    true
}
