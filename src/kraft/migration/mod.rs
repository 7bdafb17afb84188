//! Converts a data directory of Apache Kafka 4 for Klamm, and back. The node keeps its identity, and the logs stay where they are.
//!
//! Invariants:
//! * a plan changes nothing, and a conversion does exactly what its plan says;
//! * a directory is rejected if anything would be lost;
//! * a topic with an unsupported setting keeps all its records until its retention is set.
//!
//! `cli` calls this module. `docs/operations/migration.md` has the steps.

mod encode;
pub mod grow;
mod member;
pub mod plan;
pub mod readiness;
pub mod release;

pub use grow::{grow, plan_growth};
pub use release::{Released, plan_release, release};

use crate::metadata::{ClusterImage, Replay, ReplayError};
use crate::quorum::{self, Quorum, QuorumConfig};
use crate::runtime::Disk;
use crate::storage::{self, KafkaDirectory};
use crate::types::{BrokerId, ClusterId, TopicId};
use member::NodeKind;
use std::path::Path;

/// Why a directory was not converted.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The directory cannot be used.
    #[error(transparent)]
    Storage(#[from] storage::Error),
    /// Kafka's metadata cannot be read.
    #[error(transparent)]
    Metadata(#[from] ReplayError),
    /// Data or settings would be lost.
    #[error("cannot convert the directory:{}", listed(.0))]
    Unservable(Vec<String>),
    /// Klamm's metadata log cannot be used.
    #[error("could not create or read the metadata log: {0}")]
    Quorum(String),
}

fn listed(reasons: &[String]) -> String {
    reasons.iter().map(|reason| format!("\n  {reason}")).collect()
}

impl From<quorum::Error> for Error {
    fn from(error: quorum::Error) -> Error {
        Error::Quorum(error.to_string())
    }
}

/// The result of taking over a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The cluster ID.
    pub cluster_id: ClusterId,
    /// The node ID, which `node.id` must match.
    pub node_id: BrokerId,
    /// The number of topics.
    pub topics: usize,
    /// The number of partitions.
    pub partitions: usize,
    /// Changes and omissions.
    pub notes: Vec<String>,
    /// The metadata with which Klamm's log begins; `None` for a broker of a cluster, whose controllers have it.
    metadata: Option<ClusterImage>,
}

impl Plan {
    /// Whether the node is only a broker.
    pub fn is_broker_only(&self) -> bool {
        self.metadata.is_none()
    }
}

/// Checks whether a directory can be taken over. Changes nothing.
///
/// # Errors
/// It cannot be taken over.
pub fn plan(path: &Path) -> Result<Plan, Error> {
    plan_of(&KafkaDirectory::open(path)?)
}

fn plan_of(directory: &KafkaDirectory) -> Result<Plan, Error> {
    let (mut replay, metadata) = (Replay::new(directory.cluster_id().clone()), directory.metadata()?);
    if let Some((end, snapshot)) = &metadata.snapshot {
        replay.snapshot(*end, snapshot)?;
    }
    replay.batches(&metadata.batches)?;
    match member::kind(directory, &replay)? {
        NodeKind::Standalone => plan::build(directory, &replay),
        NodeKind::Broker => member::plan(directory, replay.image()),
        // The first start would set all partitions aside.
        NodeKind::OnlyController if replay.image().brokers.is_empty() && !directory.partitions()?.is_empty() => {
            let reason = "the directory has partitions, but its metadata log has no broker. If Apache Kafka failed to start after \
                          `klamm release`, correct the cause and start Kafka again, or restore your backup";
            Err(Error::Unservable(vec![reason.into()]))
        }
        NodeKind::OnlyController => {
            Ok(Plan { metadata: Some(replay.image().clone()), ..member::plan(directory, replay.image())? })
        }
    }
}

/// Takes a directory over: a controller gets a new metadata log, and Kafka's is set aside.
///
/// # Errors
/// It cannot be taken over, or is in use. After a failed write, the call can be repeated.
pub fn take_over(path: &Path) -> Result<Plan, Error> {
    let directory = KafkaDirectory::open_to_change(path)?;
    let plan = plan_of(&directory)?;
    let Some(image) = &plan.metadata else {
        directory.take_over_as_it_is()?;
        return Ok(plan);
    };
    let directory_id = directory.directory_id().unwrap_or_else(TopicId::random).0;
    let (node_id, cluster_id, disk) = (plan.node_id, plan.cluster_id.clone(), Disk::system());
    let config = QuorumConfig { node_id, cluster_id, directory_id, disk };
    Quorum::create(&directory.room_for_metadata()?, &config, image, directory.last_epoch()?)?;
    directory.take_over()?;
    Ok(plan)
}
