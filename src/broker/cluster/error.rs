//! The errors of a cluster for tests.

use crate::{BuildError, Error};

/// Why a cluster could not be started or changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClusterError {
    /// The settings or topics are invalid, or the system has refused a resource.
    #[error(transparent)]
    Build(#[from] BuildError),
    /// A node could not start or stop.
    #[error("node {id}: {source}")]
    Node {
        /// The node.
        id: i32,
        /// The cause.
        source: Error,
    },
    /// The call does not fit the cluster or the state of the node.
    #[error("{0}")]
    Refused(String),
    /// The nodes did not reach this state in time.
    #[error("gave up waiting until {0}; see the log of the nodes")]
    TimedOut(&'static str),
}
