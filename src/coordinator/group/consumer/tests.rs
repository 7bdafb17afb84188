//! Tests of a group with a manual clock and a log that accepts all records.

mod model;

use super::*;
use crate::config::{BrokerConfig, ConsumerGroupsConfig};
use crate::group::classic::{Claim, JoinReply, JoinRequest, Protocol};
use crate::group::error::{DetailedGroupError, GroupError};
use crate::group::expressions::resolve;
use crate::group::modern::{HeartbeatAction, HeartbeatReply, Partitions};
use crate::group::schema::Record;
use crate::metadata::records::{MetadataRecord, RemoveTopicRecord, TopicRecord};
use crate::metadata::{ClusterImage, PartitionRegistration};
use crate::runtime::result::CoordinatorResult;
use crate::runtime::shard::{LogRecord, Now};
use crate::types::TopicName;
use crate::types::{BrokerId, ClusterId, Generation, TimestampMs};
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

struct World {
    group: ConsumerGroup,
    image: ClusterImage,
    now: Now,
    config: ConsumerGroupsConfig,
    log: Vec<ConsumerGroupRecord>,
}

impl World {
    /// Creates topics with these numbers of partitions.
    fn new(topics: &[(&str, i32)]) -> World {
        let now = Now { instant: Instant::now(), time: TimestampMs(1_000_000) };
        let config = BrokerConfig::default().groups.consumer;
        let image = ClusterImage::new(ClusterId::random());
        let mut world = World { group: ConsumerGroup::new("g".into()), image, now, config, log: Vec::new() };
        topics.iter().for_each(|(name, partitions)| world.put_topic(name, *partitions));
        world
    }

    /// Creates a topic, or adds partitions to it.
    fn put_topic(&mut self, name: &str, partitions: i32) {
        let name = TopicName::new(name).unwrap();
        let known = self.image.topic(name.as_str()).cloned();
        // The ids decide the order of topics, which a seed must repeat.
        let new_id = TopicId(uuid::Uuid::from_u64_pair(1, self.image.position.offset.0 as u64));
        let id = known.as_ref().map_or(new_id, |topic| topic.id);
        let mut records = Vec::new();
        if known.is_none() {
            records.push(TopicRecord { name, topic_id: id }.into());
        }
        let first = known.map_or(0, |topic| topic.partitions.len() as i32);
        records.extend((first..partitions).map(|index| {
            let partition = PartitionRegistration::on(BrokerId(1));
            MetadataRecord::from(partition.to_record(id, PartitionIndex(index)))
        }));
        self.apply_metadata(&records);
    }

    fn remove_topic(&mut self, name: &str) {
        let id = self.image.topic(name).unwrap().id;
        self.apply_metadata(&[RemoveTopicRecord { topic_id: id }.into()]);
    }

    fn apply_metadata(&mut self, records: &[MetadataRecord]) {
        self.image.apply(TimestampMs(0), records).unwrap();
        self.image.position.offset = self.image.position.offset.plus(1);
    }

    fn partitions(&self, all: &[(&str, &[i32])]) -> Partitions {
        let with_id = |(name, partitions): &(&str, &[i32])| {
            (self.image.topic(name).unwrap().id, partitions.iter().copied().map(PartitionIndex).collect())
        };
        all.iter().map(with_id).collect()
    }

    fn apply(&mut self, records: impl IntoIterator<Item = ConsumerGroupRecord>) {
        for record in records {
            self.log.push(record.clone());
            self.group.apply(record, self.now.instant);
        }
    }

    fn heartbeat(&mut self, request: &HeartbeatRequest) -> Result<HeartbeatReply, DetailedGroupError> {
        let unresolved = self.group.unresolved(request.expression.as_ref(), &self.image);
        let resolved = resolve(unresolved, &self.image, |topic| !topic.starts_with("secret"), self.now.time)?;
        let World { group, image, now, config, .. } = self;
        let image = image.clone();
        let config = config.clone();
        let cx = ConsumerGroupContext {
            now: *now,
            config: &config,
            times: config.times,
            image: &image,
            resolved: &resolved,
        };
        let result = group.heartbeat(request, &cx)?;
        // The coordinator completes an operation with a context of its own.
        Ok(self.finish(result, &ConsumerGroupContext { resolved: &[], ..cx }))
    }

    /// A member joins with the classic protocol.
    fn join_classic(&mut self, member: &str, topic: &str) -> Result<JoinReply, DetailedGroupError> {
        let mut metadata = vec![0, 0, 0, 0, 0, 1, 0, topic.len() as u8];
        metadata.extend_from_slice(topic.as_bytes());
        metadata.extend_from_slice(&(-1_i32).to_be_bytes());
        let request = JoinRequest {
            member_id: member.into(),
            instance_id: None,
            client_id: "client".into(),
            client_host: "/127.0.0.1".into(),
            rebalance_timeout: 60 * SECOND,
            session_timeout: 45 * SECOND,
            protocol_type: "consumer".into(),
            protocols: vec![Protocol { name: "range".into(), metadata: metadata.into() }],
            takes_id_first: false,
            may_skip_assignment: false,
            reason: None,
        };
        let image = self.image.clone();
        let config = self.config.clone();
        let now = self.now;
        let cx = ConsumerGroupContext { now, config: &config, times: config.times, image: &image, resolved: &[] };
        let result = self.group.join_classic(&request, &cx)?;
        Ok(self.finish(result, &cx))
    }

    fn finish<T>(&mut self, result: ConsumerGroupResult<T>, cx: &ConsumerGroupContext<'_>) -> T {
        let CoordinatorResult { records, reply, completion } = result;
        self.apply(records);
        match completion {
            ConsumerGroupCompletion::None => {}
            ConsumerGroupCompletion::Renewal(renewal) => self.group.complete(renewal, cx),
            ConsumerGroupCompletion::Downgrade(classic) => panic!("{classic:?}"),
        }
        reply
    }

    /// Advances the clock and removes expired members when they are due.
    fn pass(&mut self, time: Duration) {
        let ends_at = self.now.instant + time;
        while let Some(due) = self.group.due().filter(|due| *due <= ends_at) {
            self.move_to(due.max(self.now.instant));
            let image = self.image.clone();
            let config = self.config.clone();
            let cx = ConsumerGroupContext {
                now: self.now,
                config: &config,
                times: config.times,
                image: &image,
                resolved: &[],
            };
            let removed = self.group.expire(&cx, None);
            if !removed.is_empty() {
                let records = self.group.removal(&removed, &cx);
                self.apply(records);
            }
        }
        self.move_to(ends_at);
    }

    fn move_to(&mut self, instant: Instant) {
        self.now.time.0 += (instant - self.now.instant).as_millis() as i64;
        self.now.instant = instant;
    }

    /// Replays the log, as after a restart. Each record is written and read again.
    fn reload(&mut self) {
        self.group = ConsumerGroup::new("g".into());
        for record in &self.log {
            let stored = Record::Consumer { group: "g".into(), record: record.clone() };
            assert_eq!(Record::read(&stored.key(), stored.value().as_deref()), Ok(Some(stored)));
            self.group.apply(record.clone(), self.now.instant);
        }
    }
}

/// A heartbeat without changes.
fn beat(member: &str, epoch: i32) -> HeartbeatRequest {
    HeartbeatRequest {
        member_id: member.into(),
        action: HeartbeatAction::Stay(MemberEpoch(epoch)),
        instance: None,
        rack: None,
        rebalance_timeout: None,
        topics: None,
        expression: None,
        assignor: None,
        owned: None,
        client_id: "client".into(),
        client_host: "/127.0.0.1".into(),
    }
}

fn join(member: &str, topics: &[&str]) -> HeartbeatRequest {
    HeartbeatRequest {
        action: HeartbeatAction::Join,
        rebalance_timeout: Some(60 * SECOND),
        topics: Some(topics.iter().map(|topic| Arc::from(*topic)).collect()),
        owned: Some(Partitions::new()),
        ..beat(member, 0)
    }
}

fn reads(member: &str, epoch: i32, owned: &Partitions) -> HeartbeatRequest {
    HeartbeatRequest { owned: Some(owned.clone()), ..beat(member, epoch) }
}

/// The heartbeat of a member whose last one has failed.
fn full(member: &str, epoch: i32, topics: &[&str], owned: &Partitions) -> HeartbeatRequest {
    HeartbeatRequest {
        action: HeartbeatAction::Stay(MemberEpoch(epoch)),
        owned: Some(owned.clone()),
        ..join(member, topics)
    }
}

fn count(partitions: &Partitions) -> usize {
    partitions.values().map(std::collections::BTreeSet::len).sum()
}

/// Two members that read two partitions each of the same topic.
fn with_two_members() -> (World, Partitions, Partitions) {
    let mut world = World::new(&[("t", 4)]);
    let all = world.heartbeat(&join("a", &["t"])).unwrap().assignment.unwrap();
    assert_eq!(count(&all), 4);
    world.heartbeat(&reads("a", 2, &all)).unwrap();
    world.pass(2 * SECOND);
    let first = world.heartbeat(&join("b", &["t"])).unwrap();
    assert_eq!(
        (first.epoch, first.assignment),
        (MemberEpoch(3), Some(Partitions::new())),
        "a must revoke partitions first"
    );
    let kept = world.heartbeat(&beat("a", 2)).unwrap();
    assert_eq!(kept.epoch, MemberEpoch(2));
    let kept = kept.assignment.unwrap();
    assert_eq!(world.heartbeat(&beat("b", 3)).unwrap().assignment, None, "a still reads them");
    assert_eq!(world.heartbeat(&reads("a", 2, &all)).unwrap().assignment, Some(kept.clone()), "it has not heard of it");
    assert_eq!(world.heartbeat(&beat("b", 3)).unwrap().assignment, None, "a may still read them");
    assert_eq!(world.group.state(), "Reconciling");
    assert_eq!(world.heartbeat(&reads("a", 2, &kept)).unwrap().epoch, MemberEpoch(3));
    let given = world.heartbeat(&beat("b", 3)).unwrap().assignment.unwrap();
    assert_eq!((count(&kept), count(&given)), (2, 2));
    world.heartbeat(&reads("b", 3, &given)).unwrap();
    assert_eq!(world.group.state(), "Stable");
    (world, kept, given)
}

#[test]
fn a_partition_is_revoked_before_another_member_gets_it() {
    let (mut world, kept, given) = with_two_members();
    let written = world.log.len();
    assert_eq!(world.heartbeat(&beat("a", 3)).unwrap().assignment, None, "a has acknowledged its assignment");
    assert_eq!(world.log.len(), written, "heartbeats write no records");
    world.reload();
    assert_eq!(world.heartbeat(&reads("a", 3, &kept)).unwrap().epoch, MemberEpoch(3));
    assert_eq!(world.heartbeat(&reads("b", 3, &given)).unwrap().epoch, MemberEpoch(3));
    assert_eq!(world.log.len(), written);
}

#[test]
fn a_member_that_has_not_reported_its_partitions_revokes_them_in_a_new_epoch() {
    let mut world = World::new(&[("t", 4)]);
    world.heartbeat(&join("a", &["t"])).unwrap();
    world.pass(2 * SECOND);
    world.heartbeat(&join("b", &["t"])).unwrap();
    let nothing = Partitions::new();
    for _ in 0..2 {
        assert_eq!(world.heartbeat(&reads("a", 2, &nothing)).unwrap().epoch, MemberEpoch(3));
        assert_eq!(world.heartbeat(&beat("b", 3)).unwrap().assignment, None, "a may be about to read them");
    }
    world.heartbeat(&reads("a", 3, &nothing)).unwrap();
    assert_eq!(count(&world.heartbeat(&beat("b", 3)).unwrap().assignment.unwrap()), 2);
}

#[test]
fn a_member_receives_a_partition_before_it_must_revoke_it() {
    for is_loaded in [false, true] {
        let (mut world, kept, _) = with_two_members();
        world.pass(2 * SECOND);
        world.put_topic("t", 6);
        let lost = world.heartbeat(&beat("a", 3)).unwrap().assignment.unwrap();
        assert_eq!(count(&lost), 3);
        world.pass(2 * SECOND);
        world.heartbeat(&join("c", &["t"])).unwrap();
        if is_loaded {
            world.reload();
        }
        for again in [beat("a", 3), full("a", 3, &["t"], &kept)] {
            assert_eq!(world.heartbeat(&again).unwrap().assignment.as_ref(), Some(&lost), "a would see no change");
        }
        let rest = world.heartbeat(&reads("a", 4, &lost)).unwrap().assignment.unwrap();
        assert_eq!(count(&rest), 2);
    }
}

#[test]
fn a_partition_that_returns_to_a_member_arrives_before_its_next_revocation() {
    let (mut world, kept, _) = with_two_members();
    world.pass(2 * SECOND);
    world.heartbeat(&join("c", &["t"])).unwrap();
    world.heartbeat(&join("d", &["t"])).unwrap();
    world.pass(2 * SECOND);
    let rest = world.heartbeat(&beat("a", 3)).unwrap().assignment.unwrap();
    assert_eq!(count(&rest), 1);
    for id in ["c", "d"] {
        world.heartbeat(&HeartbeatRequest { action: HeartbeatAction::Leave, ..beat(id, 0) }).unwrap();
    }
    world.pass(2 * SECOND);
    let lost = world.heartbeat(&reads("a", 3, &rest)).unwrap();
    assert_eq!(lost.assignment.as_ref(), Some(&kept));

    world.heartbeat(&join("e", &["t"])).unwrap();
    world.heartbeat(&join("f", &["t"])).unwrap();
    world.pass(2 * SECOND);
    assert_eq!(
        world.heartbeat(&reads("a", 3, &rest)).unwrap().assignment.as_ref(),
        Some(&kept),
        "a would see no change"
    );
    assert_eq!(world.heartbeat(&reads("a", lost.epoch.0, &kept)).unwrap().assignment, Some(rest));
}

#[test]
fn a_member_that_drops_a_topic_adopts_its_partitions_before_it_must_revoke_them() {
    let mut world = World::new(&[("t", 1)]);
    let first = world.heartbeat(&join("a", &["t", "u"])).unwrap();
    world.put_topic("u", 1);
    let queued = world.heartbeat(&beat("a", first.epoch.0)).unwrap();
    let (epoch, kept, all) = (queued.epoch.0, first.assignment.unwrap(), queued.assignment.unwrap());
    let dropped = world.heartbeat(&full("a", epoch, &["t"], &kept)).unwrap();
    assert_eq!(dropped.assignment.as_ref(), Some(&all), "a would see no change");
    assert_eq!(world.heartbeat(&reads("a", epoch, &all)).unwrap().assignment, Some(kept));
}

#[test]
fn a_revocation_does_not_wait_for_ever_for_a_member_that_cannot_adopt_a_partition() {
    let mut world = World::new(&[("t", 1)]);
    let mut epoch = world.heartbeat(&join("a", &["t"])).unwrap().epoch.0;
    world.remove_topic("t");
    for _ in 0..20 {
        epoch = world.heartbeat(&reads("a", epoch, &Partitions::new())).unwrap().epoch.0;
    }
    assert_eq!((world.group.state(), world.group.variant.readers.len()), ("Stable", 0));
}

/// KAFKA-19222, KAFKA-19233, KAFKA-19235.
#[test]
fn a_member_may_repeat_a_request_whose_response_was_lost() {
    let mut world = World::new(&[("t", 4)]);
    let joined = world.heartbeat(&join("a", &["t"])).unwrap();
    assert_eq!(world.heartbeat(&join("a", &["t"])).unwrap(), joined, "the response was lost");
    assert_eq!(world.heartbeat(&beat("a", 2)).unwrap().assignment, None, "the epoch acknowledges the assignment");

    let (mut world, kept, _) = with_two_members();
    world.pass(2 * SECOND);
    world.put_topic("t", 6);
    let moved = world.heartbeat(&beat("a", 3)).unwrap();
    assert_eq!((moved.epoch, count(moved.assignment.as_ref().unwrap())), (MemberEpoch(4), 3));
    for again in [beat("a", 3), reads("a", 3, &kept)] {
        assert_eq!(world.heartbeat(&again).unwrap(), moved);
    }
    world.pass(2 * SECOND);
    world.put_topic("t", 8);
    assert_eq!(world.heartbeat(&beat("a", 3)).unwrap().epoch, MemberEpoch(5), "the group has changed again");
    assert_eq!(world.heartbeat(&beat("a", 3)).unwrap().epoch, MemberEpoch(5));
    assert_eq!(world.heartbeat(&beat("a", 2)).unwrap_err().error, GroupError::FencedMemberEpoch);
    assert_eq!(world.heartbeat(&beat("a", 6)).unwrap_err().error, GroupError::FencedMemberEpoch);
    let fenced = world.heartbeat(&join("a", &["t"])).unwrap();
    assert_eq!(fenced.epoch, MemberEpoch(5), "a fenced member joins again with its id");
}

#[test]
fn a_static_member_returns_to_its_partitions_without_a_rebalance() {
    let named = |request: HeartbeatRequest| HeartbeatRequest { instance: Some("one".into()), ..request };
    let mut world = World::new(&[("t", 4)]);
    let all = world.heartbeat(&named(join("a", &["t"]))).unwrap().assignment.unwrap();
    assert_eq!(world.heartbeat(&named(join("b", &["t"]))).unwrap_err().error, GroupError::UnreleasedInstanceId);
    let away = HeartbeatRequest { action: HeartbeatAction::LeaveForNow, ..named(beat("a", 2)) };
    for _ in 0..2 {
        assert_eq!(world.heartbeat(&away).unwrap().epoch, MemberEpoch::AWAY);
    }
    assert_eq!(world.heartbeat(&beat("a", 2)).unwrap_err().error, GroupError::FencedMemberEpoch);
    world.reload();
    for _ in 0..2 {
        let back = world.heartbeat(&named(join("b", &["t"]))).unwrap();
        assert_eq!((back.epoch, back.assignment), (MemberEpoch(2), Some(all.clone())));
    }
    assert_eq!(world.heartbeat(&named(beat("a", 2))).unwrap_err().error, GroupError::FencedInstanceId);
    assert_eq!(world.heartbeat(&beat("a", 2)).unwrap_err().error, GroupError::UnknownMember);
    world.heartbeat(&HeartbeatRequest { action: HeartbeatAction::LeaveForNow, ..named(beat("b", 2)) }).unwrap();
    world.pass(46 * SECOND);
    assert!(world.group.is_empty(), "the session of the static member has ended");
}

#[test]
fn members_are_removed_without_heartbeats_or_revocations() {
    let (mut world, kept, given) = with_two_members();
    for _ in 0..5 {
        world.pass(10 * SECOND);
        world.heartbeat(&reads("a", 3, &kept)).unwrap();
    }
    assert_eq!(world.group.member_count(), 1, "b has sent no heartbeat");
    let all = world.heartbeat(&beat("a", 3)).unwrap();
    assert_eq!((all.epoch, count(&all.assignment.unwrap())), (MemberEpoch(4), 4));
    assert!(!given.is_empty());

    world.pass(2 * SECOND);
    world.heartbeat(&join("c", &["t"])).unwrap();
    world.heartbeat(&beat("a", 4)).unwrap();
    for _ in 0..7 {
        world.pass(10 * SECOND);
        let _ = world.heartbeat(&beat("a", 4));
        world.heartbeat(&beat("c", 5)).unwrap();
    }
    assert_eq!(world.heartbeat(&beat("a", 4)).unwrap_err().error, GroupError::UnknownMember);
    world.reload();
    world.pass(40 * SECOND);
    assert_eq!(world.group.member_count(), 1, "sessions begin again after a restart");
    world.pass(10 * SECOND);
    assert_eq!(world.group.member_count(), 0);
}

#[test]
fn the_time_to_revoke_partitions_begins_again_when_a_follower_takes_over() {
    let (mut world, kept, _) = with_two_members();
    world.pass(2 * SECOND);
    world.heartbeat(&join("c", &["t"])).unwrap();
    world.heartbeat(&join("d", &["t"])).unwrap();
    world.pass(2 * SECOND);
    world.heartbeat(&reads("a", 3, &kept)).unwrap();
    world.reload();
    world.now.instant += 3600 * SECOND;
    world.group.restart_revocations(world.now.instant);
    let revokes_by = world.group.members[&MemberId::from("a")].revokes_by.expect("a must revoke a partition");
    assert!(revokes_by > world.now.instant);
}

#[test]
fn members_follow_their_topics_and_regular_expressions() {
    let mut world = World::new(&[("logs-a", 1), ("secret-logs", 1), ("other", 1)]);
    let by = |expression: &str| HeartbeatRequest { expression: Some(expression.into()), ..join("a", &[]) };
    assert_eq!(world.heartbeat(&by("(")).unwrap_err().error, GroupError::InvalidExpression);
    let found = world.heartbeat(&by(".*logs.*")).unwrap().assignment.unwrap();
    assert_eq!(found, world.partitions(&[("logs-a", &[0])]), "topics that the client may not describe do not match");
    assert!(world.group.subscribes_to("logs-a") && !world.group.subscribes_to("other"));
    world.pass(2 * SECOND);
    world.put_topic("logs-b", 2);
    let more = world.heartbeat(&reads("a", 2, &found)).unwrap();
    assert_eq!(more.assignment, Some(world.partitions(&[("logs-a", &[0]), ("logs-b", &[0, 1])])));
    world.pass(2 * SECOND);
    world.remove_topic("logs-a");
    let less = world.heartbeat(&reads("a", 3, &more.assignment.unwrap())).unwrap();
    assert_eq!(less.assignment, Some(world.partitions(&[("logs-b", &[0, 1])])));
    world.pass(2 * SECOND);
    let other = HeartbeatRequest {
        expression: Some("".into()),
        topics: Some(["other".into()].into()),
        ..reads("a", 3, &less.assignment.unwrap())
    };
    world.heartbeat(&other).unwrap();
    assert!(!world.group.subscribes_to("logs-b"));
    world.reload();
    assert!(world.group.variant.expressions.is_empty());
}

/// KIP-1251.
#[test]
fn members_commit_offsets_of_partitions_that_they_have_had_since_their_epoch() {
    let (mut world, kept, _) = with_two_members();
    let topic = world.image.topic("t").unwrap().id;
    let claim =
        |member: &str, epoch| Claim { member_id: member.into(), instance_id: None, generation: Generation(epoch) };
    world.pass(2 * SECOND);
    world.put_topic("t", 6);
    world.heartbeat(&beat("a", 3)).unwrap();
    let commit = |world: &World, member, epoch, index| {
        let claim = claim(member, epoch);
        world.group.admit_commit(&claim)?.map_or(Ok(()), |member| member.check(Some(topic), index, || true))
    };
    let old = *kept[&topic].first().unwrap();
    let new = *world.group.members["a"].current.assigned[&topic].iter().find(|(_, since)| since.0 == 4).unwrap().0;
    assert_eq!(commit(&world, "a", 4, new), Ok(()));
    let assigned_to_b = *world.group.members["b"].current.assigned[&topic].first_key_value().unwrap().0;
    assert_eq!(commit(&world, "a", 4, assigned_to_b), Err(GroupError::StaleMemberEpoch), "another member reads it");
    assert_eq!(commit(&world, "a", 3, old), Ok(()), "the response with epoch 4 may have been lost");
    assert_eq!(commit(&world, "a", 3, new), Err(GroupError::StaleMemberEpoch));
    assert_eq!(commit(&world, "a", 5, old), Err(GroupError::StaleMemberEpoch));
    assert_eq!(commit(&world, "nobody", 4, old), Err(GroupError::UnknownMember));
    assert_eq!(
        commit(&world, "", -1, old),
        Err(GroupError::UnknownMember),
        "administrators cannot commit while the group has members"
    );
}

#[test]
fn a_group_has_a_maximum_size_and_can_be_deleted() {
    let mut world = World::new(&[("t", 1)]);
    world.config.size_max = 1;
    world.heartbeat(&join("a", &["t"])).unwrap();
    assert_eq!(world.heartbeat(&join("b", &["t"])).unwrap_err().error, GroupError::MaxSizeReached);
    world.heartbeat(&HeartbeatRequest { action: HeartbeatAction::Leave, ..beat("a", 2) }).unwrap();
    world.heartbeat(&join("b", &["t"])).unwrap();
    world.heartbeat(&HeartbeatRequest { action: HeartbeatAction::Leave, ..beat("b", 4) }).unwrap();
    assert_eq!(
        (world.group.state(), world.group.variant.readers.len(), world.group.variant.subscribed.len()),
        ("Empty", 0, 0)
    );
    let ends = world.group.tombstones();
    world.apply(ends);
    assert_eq!(world.group.epoch, MemberEpoch::FIRST);
}

#[test]
fn new_partitions_are_assigned_after_a_static_member_left_temporarily() {
    let (mut world, _, _) = with_two_members();
    let named = |request| HeartbeatRequest { instance: Some("i".into()), ..request };
    world.heartbeat(&named(join("c", &["t"]))).unwrap();
    let epoch = world.group.epoch;
    world.put_topic("t", 6);
    let current = world.group.members["c"].current.epoch.0;
    world.heartbeat(&HeartbeatRequest { action: HeartbeatAction::LeaveForNow, ..named(beat("c", current)) }).unwrap();
    assert_eq!(world.group.epoch, epoch);
    world.heartbeat(&beat("a", 3)).unwrap();
    assert_eq!(world.group.epoch, epoch.next());
}

#[test]
fn expressions_are_resolved_again_only_after_a_change_of_topics_or_acls() {
    let mut world = World::new(&[("logs", 1)]);
    let unresolved = |world: &World| world.group.unresolved(None, &world.image).len();
    for (member, expression) in [("a", "l.*"), ("b", ".*s")] {
        world.heartbeat(&HeartbeatRequest { expression: Some(expression.into()), ..join(member, &[]) }).unwrap();
        assert_eq!(unresolved(&world), 0);
    }
    let changes: [fn(&mut World); 2] = [|world| world.put_topic("more", 1), |world| world.image.acls = Arc::default()];
    for change in changes {
        change(&mut world);
        assert_eq!(unresolved(&world), 2);
        let epoch = world.group.members["a"].current.epoch;
        world.heartbeat(&beat("a", epoch.0)).unwrap();
        assert_eq!(unresolved(&world), 0);
    }
}

#[test]
fn a_new_topic_matches_expressions_after_a_member_joined_with_the_classic_protocol() {
    let mut world = World::new(&[("t", 1), ("logs", 1)]);
    let joins = HeartbeatRequest { expression: Some(".*logs".into()), ..join("a", &[]) };
    world.heartbeat(&joins).unwrap();
    world.put_topic("more-logs", 1);
    world.join_classic("b", "t").unwrap();
    let epoch = world.group.members["a"].current.epoch;
    world.heartbeat(&beat("a", epoch.0)).unwrap();
    assert!(world.group.subscribes_to("more-logs"));
}
