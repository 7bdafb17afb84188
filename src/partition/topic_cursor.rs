//! Tells a task which topics have changed, so that its work after new metadata does not grow with the other partitions.
//!
//! Invariant: a cursor holds no topic, so a task that waits keeps no file open.

use super::chores::Key;
use super::hosted_topics::{HostedTopic, HostedTopics};
use crate::types::{PartitionIndex, TimestampMs, TopicId};
use arc_swap::ArcSwap;
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::watch;

/// After this many deletions, all cursors are reset, which bounds the list.
const DELETED_MAX: usize = 4096;

/// Counts the changes of the hosted topics.
#[derive(Debug, Default)]
pub(super) struct TopicVersions {
    latest: AtomicU64,
    deletions: Mutex<Deletions>,
}

#[derive(Debug, Default)]
struct Deletions {
    resets: u64,
    /// The topics that were deleted since the last reset.
    topics: Vec<DeletedTopic>,
}

/// A topic that no longer exists.
#[derive(Clone, Copy, Debug)]
pub struct DeletedTopic {
    /// Its id.
    pub id: TopicId,
    partition_count: usize,
}

/// What a task has seen of the hosted topics. A new cursor has seen nothing.
#[derive(Clone, Debug, Default)]
pub struct TopicCursor {
    version: u64,
    resets: Option<u64>,
    deletions: usize,
    kept: HashSet<TopicId>,
}

/// The topics that a task must look at.
#[derive(Debug)]
pub struct ChangedTopics {
    /// The topics, with their current partitions.
    pub topics: Vec<Arc<HostedTopic>>,
    /// The topics that were deleted. Empty if `are_all`.
    pub deleted: Vec<DeletedTopic>,
    /// Whether these are all topics, so that any others were deleted.
    pub are_all: bool,
}

/// The topics that a chore has seen, and the visits that it has postponed.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) topics: TopicCursor,
    /// `None` before the first visit.
    pub(super) log_health: Option<watch::Receiver<()>>,
    pub(super) later: HashMap<Key, TimestampMs>,
}

impl TopicVersions {
    /// The version of a new [`HostedTopic`]. Only for the holder of the directory's lock, who publishes the topic under it.
    pub(super) fn next(&self) -> u64 {
        self.latest.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// Makes all cursors return all topics once.
    pub(super) fn reset(&self) {
        self.deletions.lock().reset();
    }

    /// Makes all cursors return a topic as deleted. It must have left the hosted topics.
    pub(super) fn record_deletion(&self, topic: &HostedTopic) {
        let mut deletions = self.deletions.lock();
        deletions.topics.push(DeletedTopic { id: topic.id, partition_count: topic.partition_count() });
        if deletions.topics.len() > DELETED_MAX {
            deletions.reset();
        }
    }
}

impl Deletions {
    fn reset(&mut self) {
        self.resets += 1;
        self.topics.clear();
    }
}

impl ChangedTopics {
    /// The partitions of the deleted topics.
    pub fn deleted_partitions(&self) -> impl Iterator<Item = (TopicId, PartitionIndex)> {
        self.deleted
            .iter()
            .flat_map(|topic| (0..).take(topic.partition_count).map(|index| (topic.id, PartitionIndex(index))))
    }
}

impl TopicCursor {
    /// Includes a topic in the next result, even if it has not changed.
    pub fn keep(&mut self, topic: TopicId) {
        self.kept.insert(topic);
    }

    /// Returns the topics that have changed since the last call, or all of them if `needs_all`.
    pub(super) fn advance(
        &mut self,
        versions: &TopicVersions,
        hosted: &ArcSwap<HostedTopics>,
        needs_all: bool,
    ) -> ChangedTopics {
        // Before the topics: a reset or a deletion follows the change that it announces.
        let deletions = versions.deletions.lock();
        let are_all = needs_all || self.resets != Some(deletions.resets);
        let mut deleted = if are_all { Vec::new() } else { deletions.topics[self.deletions..].to_vec() };
        self.resets = Some(deletions.resets);
        self.deletions = deletions.topics.len();
        drop(deletions);
        let hosted = hosted.load();
        // Restored metadata can bring a topic back.
        deleted.retain(|topic| hosted.topic_by_id(topic.id).is_none());
        let known = if are_all { 0 } else { self.version };
        let kept = self.kept.iter().filter_map(|id| hosted.topic_by_id(*id)).filter(|topic| topic.version <= known);
        let topics: Vec<_> = kept.chain(hosted.newer_than(known)).cloned().collect();
        self.version = topics.iter().map(|topic| topic.version).fold(self.version, u64::max);
        self.kept = HashSet::new();
        ChangedTopics { topics, deleted, are_all }
    }
}
