//! Tests of the members of share groups.

use super::*;
use crate::config::BrokerConfig;
use crate::group::error::GroupError;
use crate::group::modern::HeartbeatReply;
use crate::group::schema::Record;
use crate::metadata::{PartitionRegistration, Topic, topic_records};
use crate::runtime::shard::LogRecord;
use crate::types::{BrokerId, ClusterId, PartitionIndex, TimestampMs, TopicId, TopicName};
use std::collections::BTreeMap;
use std::time::Duration;

const JOIN: MemberEpoch = MemberEpoch::FIRST;

struct World {
    group: ShareGroup,
    image: ClusterImage,
    settings: ShareGroupSettings,
    now: Now,
}

impl World {
    /// A group and the topic `jobs` with four partitions.
    fn new() -> World {
        let mut image = ClusterImage::new(ClusterId("c".into()));
        let name = TopicName::new("jobs").unwrap();
        let partitions = vec![PartitionRegistration::on(BrokerId(1)); 4];
        let topic =
            Topic { name, id: TopicId::random(), created_at: TimestampMs(0), partitions, configs: BTreeMap::new() };
        image.apply(TimestampMs(0), &topic_records(&topic).collect::<Vec<_>>()).unwrap();
        let settings = BrokerConfig::default().share_group(None);
        let now = Now { instant: Instant::now(), time: TimestampMs(1) };
        World { group: ShareGroup::new("g".into()), image, settings, now }
    }

    /// Applies records as they are read from the log.
    fn apply(&mut self, records: Vec<ShareGroupRecord>) {
        for record in records {
            let stored = Record::Share { group: "g".into(), record: record.clone() };
            assert_eq!(Record::read(&stored.key(), stored.value().as_deref()), Ok(Some(stored)));
            self.group.apply(record, self.now.instant);
        }
    }

    fn heartbeat(&mut self, member: &str, epoch: MemberEpoch) -> Result<HeartbeatReply, GroupError> {
        let topics = (epoch == JOIN).then(|| ["jobs".into(), "missing".into()].into());
        let request = ShareHeartbeat {
            member_id: member.into(),
            epoch,
            rack: None,
            topics,
            client_id: "c".into(),
            client_host: "/h".into(),
        };
        let cx = ShareGroupContext { now: self.now, image: &self.image, settings: &self.settings, size_max: 2 };
        let (records, reply) = self.group.heartbeat(&request, &cx).map_err(|detailed| detailed.error)?;
        self.apply(records);
        let cx = ShareGroupContext { now: self.now, image: &self.image, settings: &self.settings, size_max: 2 };
        self.group.renew_session(&request.member_id, &cx);
        Ok(reply)
    }

    /// Lets the first member join, and initializes its partitions.
    fn with_member() -> (World, HeartbeatReply) {
        let mut world = World::new();
        let joined = world.heartbeat("a", JOIN).unwrap();
        assert_eq!((joined.epoch, count(&joined)), (MemberEpoch(2), Some(0)), "no partition has a state");
        let missing = world.group.uninitialized(&"a".into(), &world.image);
        world.apply(world.group.begin_initialization(&missing, &world.image).0);
        world.apply(vec![world.group.complete_initialization(&missing, &world.image)]);
        let assigned = world.heartbeat("a", joined.epoch).unwrap();
        (world, assigned)
    }

    fn pass(&mut self, seconds: u64, grace_ends_at: Option<Instant>) {
        self.now.instant += Duration::from_secs(seconds);
        let cx = ShareGroupContext { now: self.now, image: &self.image, settings: &self.settings, size_max: 2 };
        let records = self.group.expire(grace_ends_at, &cx);
        self.apply(records);
    }
}

/// The number of partitions in a reply.
fn count(reply: &HeartbeatReply) -> Option<usize> {
    Some(reply.assignment.as_ref()?.values().map(|indexes| indexes.len()).sum())
}

#[test]
fn members_get_their_partitions_once_unless_they_miss_the_response() {
    let (mut world, first) = World::with_member();
    assert_eq!((count(&first), count(&world.heartbeat("a", first.epoch).unwrap())), (Some(4), None));
    assert_eq!(count(&world.heartbeat("b", JOIN).unwrap()), Some(2));
    let shared = world.heartbeat("a", first.epoch).unwrap();
    assert_eq!((count(&shared), world.heartbeat("a", first.epoch)), (Some(2), Ok(shared.clone())));
    assert_eq!(world.heartbeat("a", shared.epoch.next()), Err(GroupError::FencedMemberEpoch));
    assert_eq!(world.heartbeat("c", shared.epoch), Err(GroupError::UnknownMember));
    assert_eq!(world.heartbeat("c", JOIN), Err(GroupError::MaxSizeReached));
    world.heartbeat("b", MemberEpoch::LEFT).unwrap();
    assert_eq!(count(&world.heartbeat("a", shared.epoch).unwrap()), Some(4));
}

#[test]
fn a_silent_member_is_removed_but_not_during_a_grace_period() {
    let (mut world, _) = World::with_member();
    world.pass(44, None);
    assert_eq!(world.group.due(), Some(world.now.instant + Duration::from_secs(1)));
    world.pass(1, Some(world.now.instant + Duration::from_secs(4)));
    assert_eq!((world.group.state(), world.group.due()), ("Stable", Some(world.now.instant + Duration::from_secs(3))));
    world.pass(3, None);
    assert_eq!(world.group.state(), "Empty");
}

#[test]
fn an_interrupted_deletion_finds_its_partitions_again() {
    let (mut world, _) = World::with_member();
    let (record, partitions) = world.group.begin_deletion(|_| true, &world.image);
    world.apply(vec![record]);
    assert_eq!(world.group.describe(&world.image).partitions, Partitions::new());
    assert_eq!(world.group.begin_deletion(|_| true, &world.image).1, partitions);
    world.apply(vec![world.group.complete_deletion(&partitions.into_keys().collect())]);
    assert_eq!(world.group.begin_deletion(|_| true, &world.image).1, Partitions::new());
}

#[test]
fn only_partitions_that_are_newer_than_the_groups_first_use_count_as_added() {
    let mut world = World::new();
    let id = world.image.topic("jobs").unwrap().id;
    let partitions = |indexes: std::ops::Range<i32>| Partitions::from([(id, indexes.map(PartitionIndex).collect())]);
    assert_eq!(world.group.added(&partitions(0..4), &world.image), Partitions::new());
    world.apply(world.group.begin_reset(&partitions(0..1), &world.image).0);
    world.apply(vec![world.group.complete_initialization(&partitions(0..1), &world.image)]);
    assert_eq!(world.group.added(&partitions(1..6), &world.image), partitions(4..6));
    world.apply(world.group.begin_initialization(&partitions(1..6), &world.image).0);
    assert_eq!(
        world.group.added(&partitions(1..6), &world.image),
        partitions(4..6),
        "also after an attempt that failed"
    );
}

#[test]
fn a_topic_that_is_created_while_a_member_subscribes_to_it_counts_as_added() {
    let mut world = World::new();
    let joined = world.heartbeat("a", JOIN).unwrap();
    let jobs = world.image.topic("jobs").unwrap();
    let topic = Topic { name: TopicName::new("missing").unwrap(), id: TopicId::random(), ..Topic::clone(jobs) };
    world.image.apply(TimestampMs(0), &topic_records(&topic).collect::<Vec<_>>()).unwrap();
    world.heartbeat("b", JOIN).unwrap();
    world.heartbeat("a", joined.epoch).unwrap();
    let missing = world.group.uninitialized(&"b".into(), &world.image);
    assert_eq!(missing.len(), 2);
    assert_eq!(world.group.added(&missing, &world.image), Partitions::from([(topic.id, missing[&topic.id].clone())]));
}
