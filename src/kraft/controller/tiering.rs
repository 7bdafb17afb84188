//! The rules for tiered topics.
//!
//! Invariants:
//! * while a topic is tiered, all registered brokers have a bucket;
//! * tiering ends only with `remote.log.delete.on.disable`, because that deletes records (KIP-950).

use super::ConfigRules;
use crate::config::{DynamicSettings, Tiering};
use crate::metadata::{Broker, ClusterImage};
use std::collections::BTreeMap;

type Configs = BTreeMap<String, String>;

const COPY_STAYS_TIERED: &str =
    "Turning tiering off would leave the copy without records that its source has. Run `klamm mirror reset`.";
const NEEDS_CONFIRMATION: &str = "Turning tiering off deletes the records that only the bucket has. To confirm that, also set \
    remote.log.delete.on.disable=true. To keep them, set remote.log.copy.disable=true instead.";

/// Checks the settings of a topic. A new one had none `before`.
pub(super) fn check(
    image: &ClusterImage,
    before: &Configs,
    after: &Configs,
    rules: &ConfigRules,
) -> Result<(), String> {
    let was_enabled = Tiering::from_configs(before).is_enabled();
    let is_copy = crate::config::Mirrored::from_configs(after).is_some_and(|mirrored| mirrored.is_read_only());
    match Tiering::from_configs(after) {
        Tiering::Off | Tiering::Ended if was_enabled && is_copy => Err(COPY_STAYS_TIERED.into()),
        Tiering::Off if was_enabled => Err(NEEDS_CONFIRMATION.into()),
        Tiering::Off | Tiering::Ended => Ok(()),
        Tiering::On | Tiering::Paused => {
            if !was_enabled {
                image.check_all_have_buckets().map_err(|reason| format!("Cannot enable tiered storage: {reason}."))?;
            }
            let dynamic = DynamicSettings { defaults: image.default_broker_configs.clone(), own: Configs::new() };
            (rules.tiering)(after, &dynamic)
        }
    }
}

/// A coordinator must not wait for the bucket.
pub(super) fn check_name(topic: &str, configs: &Configs) -> Result<(), String> {
    let is_refused = crate::types::is_internal(topic) && Tiering::from_configs(configs).is_enabled();
    if is_refused { Err("An internal topic cannot have remote.storage.enable=true.".into()) } else { Ok(()) }
}

/// Checks whether a broker may register. One without the bucket would take its local start for the log start.
pub(super) fn check_broker(image: &ClusterImage, broker: &Broker) -> Result<(), String> {
    if broker.has_bucket() {
        return Ok(());
    }
    let refusal = |reason| format!("Unable to register a broker without url in [tier]: {reason}.");
    image.check_no_tiering().map_err(refusal)?;
    // It would end all backups, and apply the retention that a restored cluster suspends. Known brokers may give up the bucket.
    if !image.brokers.contains_key(&broker.id) && !image.brokers.is_empty() && image.check_all_have_buckets().is_ok() {
        return Err(refusal("all other brokers have one. Give it the same [tier], or remove theirs first".into()));
    }
    Ok(())
}
