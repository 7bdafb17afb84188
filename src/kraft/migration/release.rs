//! Converts a data directory of Klamm for Apache Kafka. All topics keep their ids.
//!
//! Invariants:
//! * nothing changes before all checks have passed;
//! * each partition of a single broker must have its directory, because Kafka would silently create an empty one;
//! * the only controller of a cluster keeps its metadata log, which its brokers follow. One of several is rejected.

use super::{Error, encode};
use crate::metadata::ClusterImage;
use crate::quorum::{Found, Quorum, QuorumConfig};
use crate::runtime::{Clock, Disk};
use crate::storage::StoppedDirectory;
use crate::types::{BrokerId, ClusterId, PartitionIndex, TopicPartition};
use std::collections::HashSet;
use std::path::Path;

/// The result of releasing a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Released {
    /// The cluster ID.
    pub cluster_id: ClusterId,
    /// The node ID, which `node.id` must match.
    pub node_id: BrokerId,
    /// The number of topics.
    pub topics: usize,
    /// The number of partitions.
    pub partitions: usize,
    /// Whether the node is only a broker.
    pub is_broker_only: bool,
}

/// Checks whether a directory can be released. Changes nothing.
///
/// # Errors
/// It cannot be released.
pub fn plan_release(path: &Path) -> Result<Released, Error> {
    let directory = StoppedDirectory::open(path)?;
    Ok(inspect(&directory)?.1)
}

/// Converts a directory for Kafka.
///
/// # Errors
/// It cannot be released. After a failed write, the call can be repeated.
pub fn release(path: &Path, clock: &Clock) -> Result<Released, Error> {
    let directory = StoppedDirectory::open(path)?;
    let (image, released) = inspect(&directory)?;
    match image {
        Some(image) => {
            for topic in image.topics() {
                for partition in (0..).map(PartitionIndex).take(topic.partitions.len()) {
                    directory.create_partition(&TopicPartition { topic: topic.name.clone(), partition }, topic.id)?;
                }
            }
            let bootstrap = encode::bootstrap(&image, directory.node_id(), directory.directory_id(), clock.now());
            directory.release(&bootstrap)?;
        }
        None => directory.release_as_it_is()?,
    }
    Ok(released)
}

/// Checks a directory. Returns the metadata only for a single broker.
pub(super) fn inspect(directory: &StoppedDirectory) -> Result<(Option<ClusterImage>, Released), Error> {
    let (node_id, cluster_id) = (directory.node_id(), directory.cluster_id().clone());
    let metadata = directory.metadata_log_directory();
    let found = directory.partitions()?;
    if let Some(tiered) =
        found.iter().find(|found| found.is_tiered()).filter(|_| !matches!(Quorum::find(&metadata), Ok(Found::Log(_))))
    {
        let reason = format!(
            "the old records of {} are only in a bucket, which Apache Kafka cannot read",
            tiered.topic_partition
        );
        return Err(Error::Unservable(vec![reason]));
    }
    let as_it_is = |is_broker_only| {
        let topics = found.iter().map(|found| &found.topic_partition.topic).collect::<HashSet<_>>().len();
        Ok((
            None,
            Released { cluster_id: cluster_id.clone(), node_id, topics, partitions: found.len(), is_broker_only },
        ))
    };
    match Quorum::find(&metadata)? {
        Found::Log(_) => {}
        Found::Nothing | Found::ClusterLog if directory.was_cluster_member() => return as_it_is(true),
        Found::Nothing | Found::ClusterLog | Found::Remains => {
            return Err(Error::Quorum(format!("{} has no log", metadata.display())));
        }
    }
    let (directory_id, disk) = (directory.directory_id().0, Disk::system());
    let config = QuorumConfig { node_id, cluster_id: cluster_id.clone(), directory_id, disk };
    if Quorum::read_voters(&metadata, &config)?.iter().any(|voter| *voter != node_id) {
        let reason = format!(
            "node {node_id} is one of several controllers. Start it again, and replace the controllers while they run (`klamm cluster \
             hand-over`, docs/operations/migration.md)"
        );
        return Err(Error::Unservable(vec![reason]));
    }
    let image = Quorum::read(&metadata, &config)?;
    image
        .check_no_mirrors()
        .and_then(|()| image.check_no_contracts())
        .and_then(|()| image.check_no_tiering())
        .map_err(|reason| Error::Unservable(vec![reason]))?;
    if image.controllers.contains_key(&node_id) && !image.brokers.keys().eq([&node_id]) {
        return as_it_is(false);
    }
    let found: HashSet<_> = found.into_iter().map(|found| (found.topic_id, found.topic_partition)).collect();
    let had_directory = directory.had_directory()?;
    let mut missing = Vec::new();
    let mut partitions = 0;
    for topic in image.topics() {
        for index in 0..topic.partitions.len() {
            let index = PartitionIndex(i32::try_from(index).expect("a topic has fewer than 2^31 partitions"));
            let name = topic.name.clone();
            let partition = TopicPartition { topic: name, partition: index };
            partitions += 1;
            if !found.contains(&(Some(topic.id), partition.clone())) && had_directory(&partition) {
                missing.push(format!("{partition} has no directory here, or one of another topic"));
            }
        }
    }
    if !missing.is_empty() {
        return Err(Error::Unservable(missing));
    }
    let topics = image.topics().len();
    Ok((Some(image), Released { cluster_id, node_id, topics, partitions, is_broker_only: false }))
}
