//! Reads and commits the offsets of a group, whichever broker coordinates it. Both functions block the calling thread.

use super::description::Position;
use crate::admin::console::remote;
use crate::admin::console::visit::Visit;
use crate::admin::problem::Problem;
use crate::coordinator::{Claim, Commit, CommittedOffset, OFFSETS_TOPIC};
use crate::types::{Generation, GroupId, MemberId, TopicPartition};

/// The committed offsets of a group.
pub(in crate::admin::console) fn committed(visit: &Visit, id: &GroupId) -> Result<Vec<Position>, Problem> {
    if visit.services().image().topic(OFFSETS_TOPIC).is_none() {
        return Ok(Vec::new());
    }
    remote::groups::check_coordinator(visit, id)?;
    if let Some(broker) = remote::groups::coordinator(visit, id) {
        return remote::groups::committed(visit, broker, id);
    }
    let (_, topics) = visit.services().groups.summary(id).map_err(Problem::refused)?;
    let positions = topics.into_iter().flat_map(|(topic, partitions)| {
        partitions.into_iter().map(move |(partition, committed)| Position {
            metadata: committed.metadata.into(),
            ..Position::new(TopicPartition { topic: topic.clone(), partition }, Some(committed.offset))
        })
    });
    Ok(positions.collect())
}

/// Commits offsets for a group without members. The error continues a sentence.
pub(in crate::admin::console) fn commit(visit: &Visit, id: &GroupId, positions: Vec<Position>) -> Result<(), String> {
    let commits = positions.into_iter().filter_map(|Position { partition, offset, metadata, .. }| {
        let (metadata, committed_at) = (metadata.into(), visit.now());
        let committed =
            CommittedOffset { offset: offset?, leader_epoch: None, metadata, committed_at, expires_at: None };
        Some(Commit { topic: partition.topic, partition: partition.partition, committed })
    });
    let commits: Vec<Commit> = commits.collect();
    if let Some(broker) = remote::groups::coordinator(visit, id) {
        return remote::groups::commit(visit, broker, id, &commits).map_err(|problem| problem.cause());
    }
    let claim = Claim { member_id: MemberId::default(), instance_id: None, generation: Generation::NONE };
    let outcomes = visit.wait(visit.services().groups.commit(id, &claim, commits));
    outcomes.and_then(|outcomes| outcomes.into_iter().collect()).map_err(|error| error.to_string())
}
