//! The first decision of a controller that has become active.
//!
//! Invariant: a new metadata log begins with the records that a cluster of Kafka 4.3 begins with, in one batch. Without the levels of the
//! features, brokers do not start.
//!
//! Source: `BootstrapMetadata`, `ActivationRecordsGenerator`.

use crate::controller::{Controller, Error, MIN_INSYNC_REPLICAS, check_finalized};
use crate::metadata::records::{ConfigRecord, FeatureLevelRecord, MetadataRecord, resource_type};
use crate::metadata::{CLUSTER_FEATURES, ELR_VERSION, METADATA_VERSION, METADATA_VERSION_4_3, SHARE_VERSION};

/// The features of a new cluster, with their levels in Kafka 4.3.
const INITIAL_LEVELS: [(&str, i16); 5] = [
    (METADATA_VERSION, METADATA_VERSION_4_3),
    (ELR_VERSION, 1),
    ("group.version", 1),
    (SHARE_VERSION, 1),
    ("transaction.version", 2),
];

impl Controller {
    /// Writes the first records of a new cluster.
    ///
    /// # Errors
    /// The quorum could not commit the change; [`Error::UnsupportedFeature`] if a newer version has upgraded the cluster.
    pub async fn activate(&self) -> Result<(), Error> {
        let decided = self.decide(|image| {
            check_finalized(image, CLUSTER_FEATURES)?;
            let records = image.features.is_empty().then(|| initial_records(self.cluster.min_insync_replicas()));
            Ok((records.unwrap_or_default(), ()))
        });
        decided.await.map(drop)
    }
}

fn initial_records(min_insync_replicas: usize) -> Vec<MetadataRecord> {
    let levels =
        INITIAL_LEVELS.map(|(name, level)| FeatureLevelRecord { name: name.into(), feature_level: level }.into());
    // With eligible leader replicas, elections depend on this setting, so that it must be the same for all nodes.
    let in_sync = ConfigRecord {
        resource_type: resource_type::BROKER,
        resource_name: String::new(),
        name: MIN_INSYNC_REPLICAS.into(),
        value: Some(min_insync_replicas.to_string()),
    };
    levels.into_iter().chain([in_sync.into()]).collect()
}
