//! Tells a task which topics have changed, so that its work after new metadata does not grow with the other partitions.
//!
//! Invariant: a cursor holds no topic, so a task that waits keeps no file open.

use super::chores::Key;
use super::hosted_topics::{HostedTopic, HostedTopics};
use crate::types::{TimestampMs, TopicId};
use arc_swap::ArcSwap;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// Counts the changes of the hosted topics.
#[derive(Debug, Default)]
pub(super) struct TopicVersions {
    latest: AtomicU64,
    resets: AtomicU64,
}

/// What a task has seen of the hosted topics. A new cursor has seen nothing.
#[derive(Clone, Debug, Default)]
pub struct TopicCursor {
    version: u64,
    resets: Option<u64>,
    kept: HashSet<TopicId>,
}

/// The topics that a task must look at.
#[derive(Debug)]
pub struct ChangedTopics {
    /// The topics, with their current partitions.
    pub topics: Vec<Arc<HostedTopic>>,
    /// Whether these are all topics. Only then can others have been deleted.
    pub are_all: bool,
}

/// The topics that a chore has seen, and the visits that it has postponed.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) topics: TopicCursor,
    pub(super) later: HashMap<Key, TimestampMs>,
}

impl TopicVersions {
    /// The version of a new [`HostedTopic`]. Only for the holder of the directory's lock, who publishes the topic under it.
    pub(super) fn next(&self) -> u64 {
        self.latest.fetch_add(1, Ordering::SeqCst) + 1
    }

    /// Makes all cursors return all topics once.
    pub(super) fn reset(&self) {
        self.resets.fetch_add(1, Ordering::SeqCst);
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
        // Before the topics: a reset follows the change that it announces.
        let resets = versions.resets.load(Ordering::SeqCst);
        let are_all = needs_all || self.resets != Some(resets);
        let is_due =
            |topic: &&Arc<HostedTopic>| are_all || topic.version > self.version || self.kept.contains(&topic.id);
        let topics: Vec<_> = hosted.load().topics().filter(is_due).cloned().collect();
        let version = topics.iter().map(|topic| topic.version).fold(self.version, u64::max);
        *self = TopicCursor { version, resets: Some(resets), kept: HashSet::new() };
        ChangedTopics { topics, are_all }
    }
}
