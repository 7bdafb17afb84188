//! The first decision of a controller that has become active.
//!
//! Invariant: a new metadata log begins with the records that a cluster of Kafka 4.3 begins with, in one batch. Without the levels of the
//! features, brokers do not start.
//!
//! Source: `BootstrapMetadata`, `ActivationRecordsGenerator`.

use crate::controller::{Controller, Error, check_finalized};
use crate::metadata::records::NoOpRecord;

impl Controller {
    /// Writes the first records of a new cluster.
    ///
    /// # Errors
    /// The quorum could not commit the change; [`Error::UnsupportedFeature`] if a newer version has upgraded the cluster.
    pub async fn activate(&self) -> Result<(), Error> {
        let decided = self.decide(|image| {
            let settings = &self.cluster.settings;
            check_finalized(image, settings.features)?;
            if image.features.is_empty() {
                return Ok((self.initial.bootstrap_records(settings.features, settings.min_insync_replicas), ()));
            }
            // The batch of an election has no timestamp. This one gives the timeline the time of a change of controllers.
            let has_peers = self.quorum.members().len() > 1;
            Ok((Vec::from_iter(has_peers.then(|| NoOpRecord::EMPTY.into())), ()))
        });
        decided.await.map(drop)
    }
}
