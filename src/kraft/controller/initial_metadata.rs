//! What the metadata of a new cluster begins with.
//!
//! Invariant: the records are written in one batch, and only into metadata without features. A user that was deleted never returns.
//!
//! Source: `BootstrapMetadata`, `ActivationRecordsGenerator`.

use super::MIN_INSYNC_REPLICAS;
use crate::metadata::records::{
    ConfigRecord, FeatureLevelRecord, MetadataRecord, UserScramCredentialRecord, resource_type,
};
use crate::metadata::{ELR_VERSION, Feature, METADATA_VERSION, ScramCredential};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The choices for a new cluster. The default is what a cluster of Kafka 4.4 begins with.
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
    /// The first records in the form that Kafka writes: only the features that are enabled, and `min.insync.replicas`.
    pub(super) fn bootstrap_records(&self, features: &[Feature], min_insync_replicas: usize) -> Vec<MetadataRecord> {
        let mut levels: Vec<_> =
            features.iter().filter(|feature| feature.initial != 0).map(|feature| self.level(feature)).collect();
        levels.retain(|record| record.feature_level != 0);
        // The version of the metadata determines how the records after it are read.
        levels.sort_by_key(|record| record.name != METADATA_VERSION);
        let in_sync = self.min_insync_record(min_insync_replicas);
        levels.into_iter().map(MetadataRecord::from).chain([in_sync]).chain(self.credentials()).collect()
    }

    /// Returns the initial records, including those of disabled features. Without a record, a later start would treat a feature as new.
    pub(super) fn records_for_all(&self, features: &[Feature], min_insync_replicas: usize) -> Vec<MetadataRecord> {
        let has_elr = self.features.get(ELR_VERSION).is_some_and(|level| *level > 0);
        features
            .iter()
            .filter(|feature| feature.initial != 0 || (has_elr && feature.name == ELR_VERSION))
            .map(|feature| self.level(feature).into())
            .chain(has_elr.then(|| self.min_insync_record(min_insync_replicas)))
            .chain(self.credentials())
            .collect()
    }

    /// With eligible leader replicas, elections depend on this setting, so that it must be the same for all nodes.
    fn min_insync_record(&self, configured: usize) -> MetadataRecord {
        MetadataRecord::from(ConfigRecord {
            resource_type: resource_type::BROKER,
            resource_name: String::new(),
            name: MIN_INSYNC_REPLICAS.into(),
            value: Some(self.min_insync_replicas.unwrap_or(configured).to_string()),
        })
    }

    fn level(&self, feature: &Feature) -> FeatureLevelRecord {
        let chosen = self.features.get(feature.name).copied().unwrap_or(feature.initial);
        FeatureLevelRecord { name: feature.name.into(), feature_level: chosen.min(*feature.levels.end()) }
    }

    fn credentials(&self) -> impl Iterator<Item = MetadataRecord> {
        let users = self.users.iter().cloned();
        users.map(|InitialUser { name, mechanism, credential }| {
            UserScramCredentialRecord { name, mechanism, credential }.into()
        })
    }
}
