//! Checks the settings of share groups that depend on the cluster: on its topics, and on what its brokers support.
//!
//! Invariants:
//! * only settings that change are checked, so that a topic that was deleted later does not block other changes;
//! * while a group has delays or order per key, every registered broker supports them.

use crate::config::{DEAD_LETTER_TOPIC, RecordSelection};
use crate::metadata::{Broker, ClusterImage, RECORD_SELECTION, SHARE_VERSION, SHARE_VERSION_DEAD_LETTERS};
use std::collections::BTreeMap;

type Configs = BTreeMap<String, String>;

/// Checks a change of a group's settings. `check_topic` checks a dead-letter topic.
pub(super) fn check(
    image: &ClusterImage,
    before: &Configs,
    after: &Configs,
    check_topic: impl Fn(&str) -> Result<(), String>,
) -> Result<(), String> {
    let without = |feature, level| image.brokers.values().find(|broker| !broker.supports(feature, level));
    let topic = after.get(DEAD_LETTER_TOPIC).filter(|topic| before.get(DEAD_LETTER_TOPIC) != Some(topic));
    if let Some(topic) = topic.map(|topic| topic.trim()).filter(|topic| !topic.is_empty()) {
        check_topic(topic)?;
        if let Some(Broker { id, .. }) = without(SHARE_VERSION, SHARE_VERSION_DEAD_LETTERS) {
            return Err(format!("Cannot set {DEAD_LETTER_TOPIC}: broker {id} has no dead letters. Upgrade it first."));
        }
    }
    let selection = RecordSelection::from_configs(after);
    match (
        selection.setting().filter(|_| selection != RecordSelection::from_configs(before)),
        without(RECORD_SELECTION.name, 1),
    ) {
        (Some(setting), Some(Broker { id, .. })) => Err(format!(
            "Cannot set {setting}: broker {id} is Apache Kafka or an older Klamm, and would ignore it. Replace or unregister the \
             broker first."
        )),
        _ => Ok(()),
    }
}

/// Checks that a broker that registers supports the settings of all groups.
pub(super) fn check_broker(image: &ClusterImage, broker: &Broker) -> Result<(), String> {
    if broker.supports(RECORD_SELECTION.name, 1) {
        return Ok(());
    }
    let mut groups = image.group_configs.iter();
    match groups.find_map(|(group, configs)| Some((group, RecordSelection::from_configs(configs).setting()?))) {
        Some((group, setting)) => Err(format!(
            "Unable to register because the broker would ignore {setting} of group {group}. Remove the setting first."
        )),
        None => Ok(()),
    }
}
