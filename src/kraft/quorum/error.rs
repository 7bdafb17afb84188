//! Errors of the metadata quorum.

use crate::metadata::{Inconsistent, ReplayError};
use crate::storage;
use crate::types::{BrokerId, ClusterId, Offset};
use std::path::PathBuf;

/// Why the metadata log could not be opened.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The log is damaged, has a newer format, or cannot be read or written.
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// A record of the log cannot be applied.
    #[error(transparent)]
    Replay(#[from] ReplayError),
    /// The log has a batch that no quorum of Klamm has written.
    #[error(
        "the record batch at offset {offset} of the metadata log was not written by Klamm. Run `klamm cluster recover`"
    )]
    NoEntry {
        /// The offset of the batch.
        offset: Offset,
    },
    /// The log belongs to another cluster.
    #[error("{}: this metadata log belongs to cluster {found}, not to cluster {expected}", path.display())]
    OtherCluster {
        /// The file that names the cluster.
        path: PathBuf,
        /// The cluster in the file.
        found: ClusterId,
        /// The cluster of this node.
        expected: ClusterId,
    },
    /// The log belongs to another node.
    #[error("{}: this metadata log belongs to node {found}, not to node {expected}", path.display())]
    OtherNode {
        /// The file that names the node.
        path: PathBuf,
        /// The node in the file.
        found: BrokerId,
        /// This node.
        expected: BrokerId,
    },
    /// A node id that openraft does not support.
    #[error("node id {0} is negative")]
    NodeId(BrokerId),
    /// The log has several voters, but this node cannot take part in their quorum.
    #[error(
        "this node is one of the controllers {0}, but has no listener for them. Start it with its earlier settings: --controllers, or \
         controller.listener.names and listeners"
    )]
    NoListener(String),
    /// A voter among others has lost its vote, so it could vote twice in one election.
    #[error(
        "{}: quorum-state is missing or damaged, so this voter needs the metadata log of the other controllers",
        path.display()
    )]
    VoteLost {
        /// The directory of the log.
        path: PathBuf,
    },
    /// There is no quorum to recover.
    #[error("{}: this node has never joined a quorum, or has handed its cluster over to Apache Kafka", path.display())]
    NoQuorum {
        /// The directory of the log.
        path: PathBuf,
    },
    /// openraft failed before this node could lead.
    #[error("the metadata quorum failed to start: {0}")]
    Engine(String),
}

impl Error {
    /// Whether the files of the log are damaged, so that only a copy from another controller helps.
    pub fn is_damage(&self) -> bool {
        matches!(
            self,
            Error::Storage(storage::Error::MetadataDamaged { .. })
                | Error::Replay(ReplayError::Damaged { .. })
                | Error::NoEntry { .. }
                | Error::VoteLost { .. }
        )
    }
}

/// Why a change was not made, or has an unknown result.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProposeError {
    /// Another change came first. Decide again with the current image.
    #[error("the metadata has changed since the decision")]
    Stale,
    /// The records contradict the image that they were decided on.
    #[error("the records contradict the metadata: {0}")]
    Inconsistent(#[from] Inconsistent),
    /// The metadata log cannot grow, usually because the disk is full. Nothing was changed.
    #[error("the metadata log cannot grow: {0}")]
    NoRoom(String),
    /// This node does not lead the quorum. If it has just ceased to, the change may have been made.
    #[error("this node does not lead the metadata quorum")]
    NotLeader,
    /// The quorum failed or stopped. The change may have been made.
    #[error("the metadata quorum failed: {0}")]
    Failed(String),
}

/// Why the voters were not changed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum VoterError {
    /// This node does not lead the quorum. If it has just ceased to, the change may have been made.
    #[error("this node is not the active controller")]
    NotLeader,
    /// An earlier change is not committed yet.
    #[error("another change of the voters is in progress; try again")]
    Busy,
    /// The node is a voter already.
    #[error("node {0} is a voter already")]
    Duplicate(BrokerId),
    /// No voter has this node id and directory id.
    #[error("node {0} is not a voter, or has another directory ID")]
    NotFound(BrokerId),
    /// The node does not follow the log.
    #[error(
        "no controller with node ID {0} and this directory ID has caught up with the metadata log; start it first, with the addresses of \
         the other controllers"
    )]
    NotCaughtUp(BrokerId),
    /// A quorum needs a voter.
    #[error("cannot remove node {0}, because it is the only voter")]
    OnlyVoter(BrokerId),
    /// The change would leave the cluster without an active controller.
    #[error("cannot remove node {0}: too few of the other voters respond; start or remove those first")]
    NoMajority(BrokerId),
    /// A running node has the id.
    #[error(
        "another node with node.id {0} is running, or has only just stopped. If this lasts, give each node its own node.id"
    )]
    IdInUse(BrokerId),
    /// The id belongs to a voter with another directory.
    #[error("voter {0} has another data directory; if that is lost, run `klamm cluster remove-controller {0}`")]
    OtherDirectory(BrokerId),
}
