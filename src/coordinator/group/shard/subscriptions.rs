//! The topics that a group reads, for its lag.
//!
//! Commits and assignments do not always name them. A service that crashes before its first commit has no assignment during a rebalance,
//! and no member between two starts, although records wait for it. So the topics of a group's last members count for a while.
//!
//! Invariants:
//! * the last topics are not in the log. After a change of the coordinator, those of a group without members are the
//!   topics of its commits, and unknown without a commit;
//! * a group keeps at most [`TOPICS_MAX`] of them, and does not expire before they do.

use super::{Entry, Groups};
use crate::group::Group;
use crate::group::classic::CONSUMERS;
use crate::metadata::ClusterImage;
use crate::runtime::shard::Now;
use crate::types::{GroupId, TopicName};
use crate::wire::extensions::GroupTopics;
use std::collections::BTreeSet;
use std::time::Duration;

const TOPICS_MAX: usize = 256;
/// Kubernetes waits up to five minutes between two starts. The shipped alert needs ten, so a brief job that has ended does not raise it.
const KEPT: Duration = Duration::from_secs(7 * 60);

/// The topics that a group's members subscribed to when it last had any.
#[derive(Debug, Default)]
pub(super) struct LastTopics {
    /// `None` if they are unknown or too many.
    names: Option<Vec<TopicName>>,
    /// Whether the group has had no record since `names` was set.
    is_current: bool,
}

impl LastTopics {
    pub(super) fn invalidate(&mut self) {
        self.is_current = false;
    }

    pub(super) fn remove(&mut self, topic: &TopicName) {
        self.names.iter_mut().for_each(|names| names.retain(|name| name != topic));
    }

    pub(super) fn is_empty(&self) -> bool {
        self.names.as_ref().is_none_or(Vec::is_empty)
    }
}

impl Groups {
    /// Stores the topics of a group's members. Call it before each operation that may remove the last one.
    pub(crate) fn update_last_topics(&mut self, id: &GroupId, image: &ClusterImage) {
        let Some(Entry { group, last_topics, .. }) = self.groups.get_mut(id) else { return };
        if last_topics.is_current || group.member_count() == 0 {
            return;
        }
        let existing = |names: BTreeSet<String>| {
            Vec::from_iter(names.iter().filter_map(|name| Some(image.topic(name)?.name.clone())))
        };
        let names = subscribed_topics(group, image).map(existing).filter(|names| names.len() <= TOPICS_MAX);
        *last_topics = LastTopics { names, is_current: true };
    }

    /// Drops the last topics of a group if they no longer count, so that the group can expire.
    pub(crate) fn expire_last_topics(&mut self, id: &GroupId, now: Now, has_failed: impl FnOnce() -> bool) {
        if let Some(entry) = self.groups.get_mut(id).filter(|entry| entry.has_ended(now, has_failed)) {
            entry.last_topics.names = Some(Vec::new());
        }
    }

    /// The topics that a group reads; `None` if they are unknown. `has_failed` says whether it has lately lost its last member by a fault.
    pub(crate) fn topics(
        &self,
        id: &GroupId,
        image: &ClusterImage,
        now: Now,
        has_failed: impl FnOnce() -> bool,
    ) -> Option<GroupTopics> {
        let entry = self.groups.get(id)?;
        let names = if entry.group.member_count() > 0 {
            subscribed_topics(&entry.group, image)?
        } else if entry.has_ended(now, has_failed) {
            BTreeSet::new()
        } else if let Some(names) = &entry.last_topics.names {
            names.iter().map(ToString::to_string).collect()
        } else if entry.offsets.is_empty() {
            // Its members were those of another coordinator, or the first one is about to join.
            return None;
        } else if matches!(&entry.group, Group::Classic(group) if group.protocol_type() != Some(CONSUMERS)) {
            // Consumers that choose their partitions may read only some of a topic.
            BTreeSet::new()
        } else {
            entry.offsets.all().keys().map(ToString::to_string).collect()
        };
        let with_count = |name: String| {
            let count = image.topic(&name).map_or(0, |topic| topic.partitions.len());
            (name, count)
        };
        Some(names.into_iter().map(with_count).collect())
    }
}

impl Entry {
    /// Whether the group has had no members for longer than a service takes to start again.
    fn has_ended(&self, now: Now, has_failed: impl FnOnce() -> bool) -> bool {
        self.group.member_count() == 0
            && now.has_passed(KEPT, self.changed_at)
            && (self.last_topics.is_empty() || !has_failed())
    }
}

/// The topics that the members subscribe to, also during a rebalance; `None` if they cannot be determined.
fn subscribed_topics(group: &Group, image: &ClusterImage) -> Option<BTreeSet<String>> {
    match group {
        Group::Classic(group) if group.protocol_type() == Some(CONSUMERS) => group.topics_of_members(),
        Group::Consumer(group) => Some(group.topics_of_members().map(str::to_owned).collect()),
        Group::Streams(group) => group.input_topics(image),
        // The members of Kafka Connect read no topic through their group, and a share group has its own positions.
        Group::Classic(_) | Group::Share(_) => Some(BTreeSet::new()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::group::classic::{ClassicGroup, StoredGroup};
    use crate::group::schema::Record;
    use crate::runtime::shard::Shard as _;
    use crate::types::{ClusterId, TimestampMs};
    use tokio::time::Instant;

    fn at(minute: i64) -> Now {
        Now { instant: Instant::now(), time: TimestampMs(minute * 60_000) }
    }

    /// A shard whose group `g` has lost its last consumer in minute 0, without a commit.
    fn shard(names: Option<Vec<TopicName>>) -> Groups {
        let empty = ClassicGroup::new("g".into(), at(0).time).empty_record();
        let stored = Some(StoredGroup { protocol_type: Some(CONSUMERS.into()), ..empty });
        let mut shard = Groups::default();
        shard.apply(Record::Group { group: "g".into(), stored }, None, at(0));
        shard.entry(&"g".into(), at(0)).last_topics.names = names;
        shard
    }

    #[test]
    fn the_last_topics_and_their_group_outlast_a_restart_of_the_service_but_not_its_end() {
        let (id, image) = (GroupId::from("g"), ClusterImage::new(ClusterId::random()));
        for (minute, has_failed, is_kept) in [(6, false, true), (7, false, false), (7, true, true)] {
            let mut shard = shard(Some(vec![TopicName::new("t").unwrap()]));
            let topics = shard.topics(&id, &image, at(minute), || has_failed).unwrap();
            assert_eq!(topics.contains_key("t"), is_kept, "{minute}");
            shard.expire_last_topics(&id, at(minute), || has_failed);
            let tombstones = shard.expire_offsets(&id, at(minute).time, Duration::ZERO).unwrap().records;
            assert_eq!(tombstones.is_empty(), is_kept, "{minute}");
        }
    }

    #[test]
    fn a_new_coordinator_does_not_claim_that_an_empty_group_reads_nothing() {
        let image = ClusterImage::new(ClusterId::random());
        let topics = |minute| shard(None).topics(&"g".into(), &image, at(minute), || false);
        assert_eq!([6, 7].map(topics), [None, Some(GroupTopics::new())]);
    }
}
