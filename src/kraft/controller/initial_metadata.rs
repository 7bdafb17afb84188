//! What the metadata of a new cluster begins with.
//!
//! Invariant: the records are written in one batch, and only into metadata without features. A user that was deleted never returns.
//!
//! Source: `BootstrapMetadata`, `ActivationRecordsGenerator`.

use super::MIN_INSYNC_REPLICAS;
use crate::metadata::records::{
    ConfigRecord, FeatureLevelRecord, MetadataRecord, UserScramCredentialRecord, resource_type,
};
use crate::metadata::{
    ELR_VERSION, METADATA_VERSION, METADATA_VERSION_4_3, SHARE_VERSION, SUPPORTED_FEATURES, ScramCredential,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The features of a new cluster, with their levels in Kafka 4.3.
const CLUSTER_LEVELS: [(&str, i16); 5] = [
    (METADATA_VERSION, METADATA_VERSION_4_3),
    (ELR_VERSION, 1),
    ("group.version", 1),
    (SHARE_VERSION, 1),
    ("transaction.version", 2),
];

/// The choices for a new cluster. The default is what a cluster of Kafka 4.3 begins with.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct InitialMetadata {
    /// Levels of features that replace the default ones.
    pub features: BTreeMap<String, i16>,
    /// SCRAM credentials.
    pub users: Vec<InitialUser>,
    /// `min.insync.replicas`, if it differs from the controller's setting.
    #[serde(skip)]
    pub min_insync_replicas: Option<usize>,
}

/// The credential of a user for one mechanism.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InitialUser {
    /// The user's name.
    pub name: String,
    /// The number of the mechanism in Kafka's records.
    pub mechanism: i8,
    /// The credential.
    pub credential: ScramCredential,
}

impl InitialMetadata {
    /// The first records of a cluster whose controller has this `min.insync.replicas`.
    pub(super) fn of_cluster(&self, min_insync_replicas: usize) -> Vec<MetadataRecord> {
        let levels = CLUSTER_LEVELS.map(|(name, level)| (name, self.features.get(name).copied().unwrap_or(level)));
        let levels = levels.into_iter().filter(|(_, level)| *level != 0).map(|(name, level)| feature(name, level));
        // With eligible leader replicas, elections depend on this setting, so that it must be the same for all nodes.
        let in_sync = ConfigRecord {
            resource_type: resource_type::BROKER,
            resource_name: String::new(),
            name: MIN_INSYNC_REPLICAS.into(),
            value: Some(self.min_insync_replicas.unwrap_or(min_insync_replicas).to_string()),
        };
        levels.chain([in_sync.into()]).chain(self.credentials()).collect()
    }

    /// The first records of a single broker. It supports fewer features and levels than a cluster.
    pub(super) fn of_single_broker(&self) -> Vec<MetadataRecord> {
        let levels = SUPPORTED_FEATURES.iter().map(|supported| {
            let level = self.features.get(supported.name).copied().unwrap_or(supported.initial);
            feature(supported.name, level.min(*supported.levels.end()))
        });
        levels.chain(self.credentials()).collect()
    }

    fn credentials(&self) -> impl Iterator<Item = MetadataRecord> {
        let users = self.users.iter().cloned();
        users.map(|InitialUser { name, mechanism, credential }| {
            UserScramCredentialRecord { name, mechanism, credential }.into()
        })
    }
}

fn feature(name: &str, feature_level: i16) -> MetadataRecord {
    FeatureLevelRecord { name: name.into(), feature_level }.into()
}
