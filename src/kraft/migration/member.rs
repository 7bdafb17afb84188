//! A node of a cluster. Its partitions stay as they are, so the only obstacle is something that Klamm cannot serve.
//!
//! Invariant: the log of one of several voters is never taken over in place. The others could later elect a leader with an older log, and
//! brokers would lose the newer topics.

use super::{Error, Plan};
use crate::membership::unsupported_features_error;
use crate::metadata::{ClusterImage, Replay};
use crate::storage::KafkaDirectory;
use crate::types::{PartitionIndex, TopicId};
use std::collections::BTreeSet;
use uuid::Uuid;

/// Lower ids stand for no directory, a lost one, or a migration (`DirectoryId`).
const RESERVED: u128 = 100;

/// The place of a node in its cluster.
pub(super) enum NodeKind {
    /// It is the whole cluster.
    Standalone,
    Broker,
    /// It is the only voter, and there are other brokers. It may also be a broker itself.
    OnlyController,
}

/// # Errors
/// The node is one of several voters.
pub(super) fn kind(directory: &KafkaDirectory, replay: &Replay) -> Result<NodeKind, Error> {
    let (node_id, stored) = (directory.node_id(), directory.last_controllers()?);
    let controllers = if replay.voters().is_empty() { &stored[..] } else { replay.voters() };
    if !controllers.is_empty() && !controllers.contains(&node_id) {
        return Ok(NodeKind::Broker);
    }
    let mut replicas = replay.image().topics().flat_map(|topic| &topic.partitions).flat_map(|one| &*one.replicas);
    if controllers.iter().all(|id| *id == node_id) {
        let is_alone = replay.image().brokers.contains_key(&node_id) && replicas.all(|replica| *replica == node_id);
        match (is_alone, controllers) {
            (true, _) => return Ok(NodeKind::Standalone),
            (false, [_, ..]) => return Ok(NodeKind::OnlyController),
            (false, []) => {}
        }
    }
    let reason = format!(
        "node {node_id} is one of several controllers. Taking over its log in place could lose metadata. Start it again, and replace \
         the controllers while they run (`klamm cluster take-over`, docs/operations/migration.md)"
    );
    Err(Error::Unservable(vec![reason]))
}

/// Checks the partitions and the features.
///
/// # Errors
/// Klamm cannot serve one of them.
pub(super) fn plan(directory: &KafkaDirectory, image: &ClusterImage) -> Result<Plan, Error> {
    let (node_id, ours) = (directory.node_id(), directory.directory_id());
    let mut refused: Vec<String> = unsupported_features_error(image).into_iter().collect();
    let (mut topics, mut partitions, mut elsewhere) = (BTreeSet::new(), 0, Vec::new());
    for topic in image.topics() {
        for (index, partition) in (0..).map(PartitionIndex).zip(&topic.partitions) {
            let Some(place) = partition.replicas.iter().position(|replica| *replica == node_id) else { continue };
            topics.insert(topic.id);
            partitions += 1;
            if partition.placement.directories.get(place).is_some_and(|found| is_other(*found, ours)) {
                elsewhere.push(format!("{}-{index}", topic.name));
            }
        }
    }
    if let Some(first) = elsewhere.first() {
        refused.push(format!(
            "{} partitions, such as {first}, are in other directories of log.dirs, and Klamm has one: move them here \
             (kafka-reassign-partitions.sh, with log_dirs), and start and stop Apache Kafka with this directory alone",
            elsewhere.len()
        ));
    }
    for found in directory.partitions()? {
        if let Some(why) = directory.unreadable(&found)? {
            refused.push(format!(
                "{} has records that cannot be read, {why}. Delete them (kafka-delete-records.sh), or give the partition to another \
                 broker (kafka-reassign-partitions.sh)",
                found.topic_partition
            ));
        }
    }
    if !refused.is_empty() {
        return Err(Error::Unservable(refused));
    }
    let cluster_id = directory.cluster_id().clone();
    Ok(Plan { cluster_id, node_id, topics: topics.len(), partitions, notes: Vec::new(), metadata: None })
}

fn is_other(found: Uuid, ours: Option<TopicId>) -> bool {
    found.as_u128() >= RESERVED && ours.is_some_and(|ours| ours.0 != found)
}
