//! One topic's settings: validation, and resolution against the broker's.

use super::broker::BrokerConfig;
use super::log::{Layers, LogConfig};
use super::throttles::Throttled;
use crate::dynamic::stored::DynamicSettings;
use crate::tables::setting::InvalidConfig;
use crate::tables::topic_table;
use crate::tables::value::Kind;
use std::collections::BTreeMap;

impl LogConfig {
    /// The configuration of a topic with these overrides on this broker.
    ///
    /// # Errors
    /// The first unknown name or invalid value.
    pub fn resolve(overrides: &BTreeMap<String, String>, broker: &BrokerConfig) -> Result<LogConfig, InvalidConfig> {
        check(overrides)?;
        let throttled = |name| Throttled::for_broker(overrides, name, broker.node_id);
        Ok(LogConfig {
            throttled_as_leader: throttled("leader.replication.throttled.replicas"),
            throttled_as_follower: throttled("follower.replication.throttled.replicas"),
            ..LogConfig::from_layers(&Layers { overrides, broker: &broker.effective })?
        })
    }
}

/// Checks the overrides of a topic: every name first, then every value.
///
/// # Errors
/// Kafka's message for the first invalid one (`LogConfig.validate`), or our own for a value that Klamm does not support.
pub fn check_topic_configs(overrides: &BTreeMap<String, String>) -> Result<(), String> {
    check(overrides).map_err(|error| error.to_string())?;
    let number =
        |name: &str, default: i64| overrides.get(name).and_then(|text| text.trim().parse().ok()).unwrap_or(default);
    let lag_min = number("min.compaction.lag.ms", 0);
    let lag_max = number("max.compaction.lag.ms", i64::MAX);
    if lag_min > lag_max {
        return Err(format!(
            "conflict topic config setting min.compaction.lag.ms ({lag_min}) > max.compaction.lag.ms ({lag_max})"
        ));
    }
    Ok(())
}

/// A list setting's value without an override, on a broker with these dynamic settings: the start for APPEND and SUBTRACT.
/// `None`: not a list.
pub fn topic_list_default(name: &str, dynamic: &DynamicSettings, broker: &BrokerConfig) -> Option<String> {
    let setting = topic_table::find(name).filter(|setting| setting.kind == Kind::List)?;
    match setting.broker_name {
        Some(broker_name) => match dynamic.string(broker_name) {
            Some(text) => Some(text.to_owned()),
            None => broker.settings.effective_string(broker_name),
        },
        None => setting.default.map(str::to_owned),
    }
}

fn check(overrides: &BTreeMap<String, String>) -> Result<(), InvalidConfig> {
    if let Some(name) = overrides.keys().find(|name| topic_table::find(name).is_none()) {
        return Err(InvalidConfig::Unknown(name.clone()));
    }
    overrides.iter().try_for_each(|(name, value)| {
        let setting = topic_table::find(name).expect("names were checked");
        setting.parse(value).map(|_| ())
    })
}
