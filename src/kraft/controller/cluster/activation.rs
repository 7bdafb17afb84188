//! The first decision of a controller that has become active.
//!
//! Invariant: a new metadata log begins with the records that a cluster of Kafka 4.3 begins with, in one batch. Without the levels of the
//! features, brokers do not start.
//!
//! Source: `BootstrapMetadata`, `ActivationRecordsGenerator`.

use crate::kraft::controller::{Controller, Error, check_finalized};
use crate::metadata::CLUSTER_FEATURES;

impl Controller {
    /// Writes the first records of a new cluster.
    ///
    /// # Errors
    /// The quorum could not commit the change; [`Error::UnsupportedFeature`] if a newer version has upgraded the cluster.
    pub async fn activate(&self) -> Result<(), Error> {
        let decided = self.decide(|image| {
            check_finalized(image, CLUSTER_FEATURES)?;
            let records =
                image.features.is_empty().then(|| self.initial.of_cluster(self.cluster.min_insync_replicas()));
            Ok((records.unwrap_or_default(), ()))
        });
        decided.await.map(drop)
    }
}
