//! The errors of the observer.

use crate::client::Error;
use crate::metadata::ReplayError;
use crate::types::{BrokerId, ClusterId, OffsetAndEpoch};

/// Why the broker can no longer follow the metadata log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ObserverError {
    /// A record or batch could not be applied.
    #[error(transparent)]
    Record(#[from] ReplayError),
    /// The controllers belong to another cluster.
    #[error(
        "the controllers at {controllers} belong to another cluster; the data directory belongs to cluster {cluster_id}. Check \
         controller.quorum.bootstrap.servers. If the only controller has lost its disk, stop it, give it an empty data directory, and run \
         `klamm cluster recover` there, with this broker's data directory as --from"
    )]
    OtherCluster {
        /// The addresses of the controllers.
        controllers: String,
        /// The cluster of the data directory.
        cluster_id: ClusterId,
    },
    /// All configured addresses belong to brokers.
    #[error("{0}")]
    NoController(String),
    /// A controller has the broker's node id.
    #[error("node.id {0} belongs to a controller of the cluster: choose a node.id that no other node has")]
    ControllerId(BrokerId),
    /// The controllers have lost metadata, or started with an old copy.
    #[error(
        "the controllers at {controllers} have an older metadata log than this broker. The broker has applied offset {} of epoch {}, but \
         {found}. It stopped because it would otherwise delete the topics that the older log lacks. Start the controllers with their \
         newest log, then the broker. If that log is lost, a stopped controller needs `klamm cluster recover`. After that, run \
         `klamm cluster rejoin`",
        applied.offset, applied.epoch
    )]
    OlderLog {
        /// The addresses of the controllers.
        controllers: String,
        /// The position up to which this broker has applied the log.
        applied: OffsetAndEpoch,
        /// The position that the controllers reported.
        found: String,
    },
}

/// Why a fetch from one node failed.
pub(super) enum FetchFailure {
    /// The controller is unavailable; another one may respond.
    Unavailable(Error),
    /// The node is a broker, not a controller.
    NotController,
    /// The controller belongs to another cluster with the same ID.
    OtherFounding,
    /// The metadata log cannot be followed at all.
    Fatal(ObserverError),
}

impl From<Error> for FetchFailure {
    fn from(error: Error) -> FetchFailure {
        FetchFailure::Unavailable(error)
    }
}

impl From<ReplayError> for FetchFailure {
    fn from(error: ReplayError) -> FetchFailure {
        FetchFailure::Fatal(error.into())
    }
}
