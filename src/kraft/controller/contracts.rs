//! The rules for topics with a contract.
//!
//! Invariant: while a topic has a setting of a contract, all registered brokers check contracts.

use crate::config::Contract;
use crate::metadata::{Broker, CONTRACTS, ClusterImage};
use crate::types::is_internal;
use crate::wire::extensions::schemas::SCHEMAS_TOPIC;
use std::collections::BTreeMap;

/// Checks the settings that a topic is to have.
pub(super) fn check(image: &ClusterImage, topic: &str, configs: &BTreeMap<String, String>) -> Result<(), String> {
    if !configs.keys().any(|name| Contract::is_setting(name)) {
        return Ok(());
    }
    Contract::check(configs)?;
    if Contract::from_configs(configs).is_some() && (is_internal(topic) || topic == SCHEMAS_TOPIC) {
        return Err(format!("The broker writes {topic} itself, so it can have no contract."));
    }
    match image.brokers.values().find(|broker| !broker.supports(CONTRACTS.name, 1)) {
        Some(Broker { id, .. }) => Err(format!(
            "Broker {id} cannot check contracts: it is Apache Kafka, an older Klamm, or one without the feature `console`. Replace or \
             unregister the broker first."
        )),
        None => Ok(()),
    }
}

/// Checks whether a broker may register. One without contracts would store any record.
pub(super) fn check_broker(image: &ClusterImage, broker: &Broker) -> Result<(), String> {
    if broker.supports(CONTRACTS.name, 1) {
        return Ok(());
    }
    image.check_no_contracts().map_err(|reason| format!("Unable to register a broker without contracts: {reason}."))
}
