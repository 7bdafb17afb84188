//! The key store and the trust store of a single listener, which can change at run time: `listener.name.NAME.ssl.keystore.location` and
//! the like.
//!
//! Invariant: they affect only the listener, not the connections that the broker opens. So they are not part of the effective settings.

use crate::BrokerConfig;
use crate::error::{Error, Place};
use crate::model::listeners::security;
use crate::model::listeners::tls_config::TlsConfig;
use crate::sources::assignment::{Assignment, Layer};
use crate::tables::names::{self, LISTENER_PREFIX};
use crate::tables::setting::Setting;
use std::collections::BTreeMap;

/// Settings that Kafka changes at run time only for single listeners (`DynamicSecurityConfigs`).
pub(super) const PER_LISTENER_ONLY: &[&str] = &[
    "ssl.key.password",
    "ssl.keystore.certificate.chain",
    "ssl.keystore.key",
    "ssl.keystore.location",
    "ssl.keystore.password",
    "ssl.keystore.type",
    "ssl.truststore.certificates",
    "ssl.truststore.location",
    "ssl.truststore.password",
    "ssl.truststore.type",
];

/// The prefix and the setting, if the name is one of these settings for a single listener. As in Kafka, it must be in lower case.
pub(super) fn find(name: &str) -> Option<(String, &'static Setting)> {
    names::find(name).filter(|(scope, setting)| {
        scope.starts_with(LISTENER_PREFIX) && name.starts_with(scope) && PER_LISTENER_ONLY.contains(&setting.name)
    })
}

/// The listener to which a setting of a store applies, in upper case; `None` for other settings.
pub fn listener_of_store(name: &str) -> Option<String> {
    let (scope, _) = find(name)?;
    Some(scope.strip_prefix(LISTENER_PREFIX)?.strip_suffix('.')?.to_uppercase())
}

impl BrokerConfig {
    /// The TLS configuration of a listener if this broker has the dynamic settings `own`.
    ///
    /// # Errors
    /// There is no such listener with TLS, or the settings contradict each other.
    pub fn tls_with(&self, listener: &str, own: &BTreeMap<String, String>) -> Result<TlsConfig, String> {
        let configured = self.listeners.iter().find(|one| one.name == listener).and_then(|one| one.tls.as_ref());
        let configured = configured.ok_or_else(|| format!("this broker has no listener {listener} with TLS"))?;
        let of_listener = own.iter().filter(|(name, _)| listener_of_store(name).is_some_and(|other| other == listener));
        let verbatim: Vec<Assignment> = of_listener
            .filter_map(|(name, text)| {
                let (scope, setting) = find(name)?;
                Some(Assignment { setting, scope, text: text.clone(), place: Place::RunTime })
            })
            .collect();
        if verbatim.is_empty() {
            return Ok(configured.clone());
        }
        let settings = self.settings.clone().merged_with(Layer { typed: Vec::new(), verbatim });
        settings.and_then(|settings| security::tls(&settings, listener)).map_err(Error::into_message)
    }

    /// Whether this node uses the stores of a listener to connect to other nodes. They cannot change at run time.
    pub fn connects_with(&self, listener: &str) -> bool {
        let as_broker = self.cluster.iter().flat_map(|cluster| [&cluster.to_brokers, &cluster.to_controllers]);
        let as_controller = self.controller.iter().map(|controller| &controller.to_controllers);
        as_broker.chain(as_controller).any(|outgoing| outgoing.listener == listener)
    }
}
