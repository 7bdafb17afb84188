//! Finalized features: changes of their levels, and the levels of a new cluster.
//!
//! Invariants: either all changes of a request apply or none. If a request names a feature more than once, the last level counts.
//!
//! The checks and their messages are those of Kafka's `FeatureControlManager` and `QuorumFeatures` (KIP-584). Kafka checks the features in
//! the order of a hash table, Klamm in that of the request.

use super::{Decision, Error, MIN_INSYNC_REPLICAS};
use crate::metadata::records::{
    ConfigRecord, FeatureLevelRecord, MetadataRecord, RegisterControllerRecord, resource_type,
};
use crate::metadata::{
    ClusterImage, ELR_VERSION, Feature, KRAFT_VERSION, METADATA_VERSION, METADATA_VERSION_4_3, METADATA_VERSION_4_4,
    METADATA_VERSION_ADDRESS_RANGES, SupportedFeature,
};
use crate::types::BrokerId;
use std::collections::{BTreeSet, HashMap};
use uuid::Uuid;

/// The features of Kafka 4.4. Their level is 0 unless they are finalized.
const KNOWN: [&str; 7] = [
    "eligible.leader.replicas.version",
    "group.version",
    "kraft.version",
    "metadata.version",
    "share.version",
    "streams.version",
    "transaction.version",
];

/// A change of a feature's level.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureUpdate {
    /// Its name.
    pub name: String,
    /// The new level; 0 if the feature is no longer finalized.
    pub level: i16,
    /// The requested direction; `None` if the request has an unknown value.
    pub direction: Option<Direction>,
}

/// Which way a level may move (`FeatureUpdate.UpgradeType`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Only to a higher level.
    Upgrade,
    /// Also to a lower level. Safe and unsafe downgrades are the same: one that would lose metadata is refused.
    Downgrade,
}

/// `INVALID_UPDATE_VERSION`, with Kafka's message for the client.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "The update failed for all features since the following feature had an error: \
     Invalid update version {level} for feature {name}. {reason}"
)]
pub struct InvalidUpdate {
    name: String,
    level: i16,
    reason: String,
}

/// The id of the controller, for messages, the supported features, and `min.insync.replicas` of the configuration.
pub(super) struct FeatureRules<'a> {
    pub(super) controller: BrokerId,
    /// The members of the quorum. Registrations of former controllers stay in the metadata, and must not block upgrades.
    pub(super) controllers: &'a [BrokerId],
    pub(super) supported: &'a [Feature],
    pub(super) min_insync_replicas: usize,
}

pub(super) fn decide_updates(
    image: &ClusterImage,
    updates: &[FeatureUpdate],
    rules: &FeatureRules<'_>,
) -> Decision<Result<(), InvalidUpdate>> {
    let last: HashMap<&str, usize> =
        updates.iter().enumerate().map(|(place, update)| (update.name.as_str(), place)).collect();
    let mut records = Vec::new();
    for (_, update) in updates.iter().enumerate().filter(|(place, update)| last[update.name.as_str()] == *place) {
        let (name, level) = (update.name.clone(), update.level);
        let finalized = image.features.get(&name).copied().unwrap_or(0);
        if let Err(reason) = check(image, update, finalized, rules) {
            return (Vec::new(), Err(InvalidUpdate { name, level, reason }));
        }
        // Klamm's quorum always has the highest level of `kraft.version`, which is not in the metadata.
        if level != finalized && name != KRAFT_VERSION.0 {
            if name == ELR_VERSION && finalized == 0 {
                records.extend(one_min_insync_replicas(image, rules.min_insync_replicas));
            }
            records.push(FeatureLevelRecord { name, feature_level: level }.into());
        }
    }
    (records, Ok(()))
}

/// With eligible leader replicas, elections depend on `min.insync.replicas`, which must therefore be the same for all brokers.
fn one_min_insync_replicas(image: &ClusterImage, configured: usize) -> Vec<MetadataRecord> {
    let record = |broker: String, value: Option<String>| {
        let (resource_type, name) = (resource_type::BROKER, MIN_INSYNC_REPLICAS.into());
        ConfigRecord { resource_type, resource_name: broker, name, value }.into()
    };
    let is_set = image.default_broker_configs.contains_key(MIN_INSYNC_REPLICAS);
    let of_all = (!is_set).then(|| record(String::new(), Some(configured.to_string())));
    let others = image.broker_configs.iter().filter(|(_, configs)| configs.contains_key(MIN_INSYNC_REPLICAS));
    of_all.into_iter().chain(others.map(|(broker, _)| record(broker.to_string(), None))).collect()
}

fn check(image: &ClusterImage, update: &FeatureUpdate, finalized: i16, rules: &FeatureRules<'_>) -> Result<(), String> {
    let FeatureUpdate { name, level, direction } = update;
    let Some(direction) = direction else {
        return Err("The controller does not support the given upgrade type.".into());
    };
    if *level < 0 {
        return Err("A feature version cannot be less than 0.".into());
    }
    let controller = rules.controller.0;
    match rules.supported.iter().find(|feature| feature.name == name) {
        Some(feature) if !feature.levels.contains(level) => {
            let (min, max) = (feature.levels.start(), feature.levels.end());
            return Err(format!("Local controller {controller} only supports versions {min}-{max}"));
        }
        Some(_) => {}
        None if *level != 0 => return Err(format!("Local controller {controller} does not support this feature.")),
        None if !KNOWN.contains(&name.as_str()) => return Err(format!("Feature {name} not found.")),
        None => {}
    }
    for broker in image.brokers.values() {
        check_node(&format!("Broker {}", broker.id), &broker.features, update)?;
    }
    for id in rules.controllers.iter().filter(|id| **id != rules.controller) {
        let Some(registration) = image.controllers.get(id) else {
            return Err(format!("controller {id} has not registered, and may not support this feature"));
        };
        check_node(&format!("Controller {id}"), &registration.features, update)?;
    }
    if *level < finalized && *direction == Direction::Upgrade {
        let reason = "Can't downgrade the version of this feature without setting the upgrade type to either safe or \
                      unsafe downgrade.";
        return Err(reason.into());
    }
    let adds_metadata = [METADATA_VERSION_4_3, METADATA_VERSION_ADDRESS_RANGES, METADATA_VERSION_4_4];
    if name == METADATA_VERSION && adds_metadata.iter().any(|adding| (*level + 1..=finalized).contains(adding)) {
        return Err("Refusing to perform the requested downgrade because it might delete metadata information.".into());
    }
    Ok(())
}

/// Checks that a node with these features supports the new level. A feature that it does not name counts as level 0.
fn check_node(node: &str, features: &[SupportedFeature], update: &FeatureUpdate) -> Result<(), String> {
    let supported = features.iter().find(|feature| feature.name == update.name);
    match supported.map_or((0, 0), |feature| (feature.min_level, feature.max_level)) {
        (min, max) if (min..=max).contains(&update.level) => Ok(()),
        (_, 0) => Err(format!("{node} does not support this feature.")),
        (min, max) => Err(format!("{node} only supports versions {min}-{max}")),
    }
}

/// Registers all controllers but `successors` with every level of every feature. Apache Kafka keeps the registrations of former controllers,
/// and refuses a level that one of them lacks. A controller that still runs finds another incarnation, and registers again.
pub(super) fn decide_retirements(image: &ClusterImage, successors: &[BrokerId]) -> Decision<()> {
    let registered = image.controllers.values().flat_map(|controller| &controller.features);
    let names: BTreeSet<&str> = registered.map(|feature| feature.name.as_str()).chain(KNOWN).collect();
    let any_level = |name: &&str| SupportedFeature { name: (*name).into(), min_level: 0, max_level: i16::MAX };
    let former = image.controllers.values().filter(|controller| !successors.contains(&controller.controller_id));
    let records = former.filter_map(|controller| {
        let features = names.iter().map(any_level).collect();
        let retired = RegisterControllerRecord { incarnation_id: Uuid::max(), features, ..controller.clone() };
        (retired != *controller).then(|| retired.into())
    });
    (records.collect(), ())
}

/// Checks that this version supports the finalized levels.
///
/// # Errors
/// [`Error::UnsupportedFeature`]: a newer version has finalized the level.
pub fn check_finalized(image: &ClusterImage, supported: &[Feature]) -> Result<(), Error> {
    for (name, level) in image.features.iter().filter(|(_, level)| **level != 0) {
        if !supported.iter().any(|feature| feature.name == name && feature.levels.contains(level)) {
            return Err(Error::UnsupportedFeature { name: name.clone(), level: *level });
        }
    }
    Ok(())
}

/// Finalizes features that the metadata does not mention, as Kafka's controller does with an empty log.
///
/// # Errors
/// [`Error::UnsupportedFeature`] if a newer version has finalized a level that this one does not support.
pub(super) fn decide_initial_levels(image: &ClusterImage, supported: &[Feature]) -> Result<Decision<()>, Error> {
    check_finalized(image, supported)?;
    let is_said =
        |feature: &Feature| image.features.get(feature.name).is_some_and(|level| feature.levels.contains(level));
    let unsaid = supported.iter().filter(|feature| feature.initial != 0 && !is_said(feature));
    let records =
        unsaid.map(|feature| FeatureLevelRecord { name: feature.name.into(), feature_level: feature.initial }.into());
    Ok((records.collect(), ()))
}
