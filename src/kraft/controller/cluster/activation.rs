//! The first decision of a controller that has become active.
//!
//! Invariant: a new metadata log begins with the records that a cluster of Kafka 4.3 begins with, in one batch. Without the levels of the
//! features, brokers do not start.
//!
//! Source: `BootstrapMetadata`, `ActivationRecordsGenerator`.

use crate::kraft::controller::{Controller, Error, check_finalized};

impl Controller {
    /// Writes the first records of a new cluster.
    ///
    /// # Errors
    /// The quorum could not commit the change; [`Error::UnsupportedFeature`] if a newer version has upgraded the cluster.
    pub async fn activate(&self) -> Result<(), Error> {
        let decided = self.decide(|image| {
            let settings = &self.cluster.settings;
            check_finalized(image, settings.features)?;
            let records = image
                .features
                .is_empty()
                .then(|| self.initial.bootstrap_records(settings.features, settings.min_insync_replicas));
            Ok((records.unwrap_or_default(), ()))
        });
        decided.await.map(drop)
    }
}
