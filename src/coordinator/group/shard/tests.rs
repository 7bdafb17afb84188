//! Shards: operations, expiry, and replay of the log.

use super::*;
use crate::config::BrokerConfig;
use crate::group::classic::{Claim, ClassicGroup, StoredGroup, StoredMember};
use crate::group::consumer::HeartbeatRequest;
use crate::group::modern::HeartbeatAction;
use crate::metadata::PartitionRegistration;
use crate::metadata::records::TopicRecord;
use crate::runtime::partition_for;
use crate::runtime::shard::LogRecord;
use crate::types::{BrokerId, ClusterId, Generation, MemberEpoch, MemberId, ProducerEpoch, TimestampMs, TopicId};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

const MINUTE: Duration = Duration::from_secs(60);

/// A consumer that assigns its partitions itself, or an administrator.
fn nobody() -> Claim {
    Claim { member_id: MemberId::default(), instance_id: None, generation: Generation::NONE }
}

fn context(config: &GroupsConfig, now: Now) -> ShardContext<'_> {
    static IMAGE: LazyLock<ClusterImage> = LazyLock::new(|| ClusterImage::new(ClusterId::random()));
    ShardContext { config, image: &IMAGE, now }
}

fn new_commit(topic: &str, offset: i64, now: Now) -> Commit {
    let committed = CommittedOffset {
        offset: Offset(offset),
        leader_epoch: None,
        metadata: "".into(),
        committed_at: now.time,
        expires_at: None,
        was_beyond_end: false,
        committed_in: None,
        topic_id: None,
    };
    Commit { topic: TopicName::new(topic).unwrap(), partition: PartitionIndex(0), committed }
}

struct World {
    shard: Groups,
    log: Vec<Record>,
    now: Now,
    config: GroupsConfig,
}

impl World {
    fn new() -> World {
        let now = Now { instant: Instant::now(), time: TimestampMs(0) };
        World { shard: Groups::default(), log: Vec::new(), now, config: BrokerConfig::default().groups }
    }

    /// Runs an operation like the runtime, with a log that accepts all records.
    fn change<T>(
        &mut self,
        decide: impl FnOnce(&mut Groups, &GroupsConfig, Now) -> Result<CoordinatorResult<Record, T>, GroupError>,
    ) -> Result<T, GroupError> {
        let CoordinatorResult { records, reply, completion: () } = decide(&mut self.shard, &self.config, self.now)?;
        for record in records {
            self.log.push(record.clone());
            self.shard.apply(record, None, self.now);
        }
        Ok(reply)
    }

    fn commit(&mut self, group: &str, topic: &str, offset: i64) {
        assert_eq!(self.commit_all(group, vec![new_commit(topic, offset, self.now)]), [Ok(())]);
    }

    fn commit_all(&mut self, group: &str, commits: Vec<Commit>) -> Outcomes {
        self.change(|shard, config, now| shard.commit(&group.into(), &nobody(), commits, &context(config, now)))
            .unwrap()
    }

    fn offset(&self, group: &str, topic: &str) -> Option<i64> {
        let wanted = [TopicPartition { topic: TopicName::new(topic).unwrap(), partition: PartitionIndex(0) }];
        let known = self.shard.offsets(&group.into(), &wanted).remove(0);
        known.map(|committed| committed.offset.0)
    }

    fn pass(&mut self, time: Duration) {
        self.now.time.0 += time.as_millis() as i64;
        self.now.instant += time;
    }

    fn expire(&mut self, group: &str) -> usize {
        self.change(|shard, config, now| shard.expire_offsets(&group.into(), now.time, config.offset_retention))
            .unwrap()
    }

    /// Replays the log, as after a restart. Each record is written and read again.
    fn reload(&mut self) {
        self.shard = Groups::default();
        for record in &self.log {
            let read = Record::read(&record.key(), record.value().as_deref()).unwrap().unwrap();
            assert_eq!(&read, record);
            self.shard.apply(read, None, self.now);
        }
    }
}

#[test]
fn an_offset_in_an_open_transaction_is_deleted_with_its_topic() {
    let mut world = World::new();
    let producer = crate::types::ProducerId(1);
    for name in ["t", "u"] {
        let Commit { topic, partition, committed } = new_commit(name, 5, world.now);
        let record = Record::Offset { group: "g".into(), topic, partition, committed: Some(committed) };
        world.shard.apply(record, Some(producer), world.now);
    }
    let deleted = HashMap::from([(TopicName::new("t").unwrap(), TopicId::random())]);
    world.change(|shard, _, _| Ok(CoordinatorResult::new(shard.delete_topics(&deleted), ()))).unwrap();
    let committed = world.shard.pending.commit(producer);
    assert_eq!(committed.iter().map(|(_, key, _)| key.topic.as_str()).collect::<Vec<_>>(), ["u"]);
}

#[test]
fn a_late_removal_takes_only_the_offsets_of_the_deleted_topic() {
    let name = TopicName::new("t").unwrap();
    let [deleted, successor] = [TopicId::random(), TopicId::random()];
    let mut image = ClusterImage::new(ClusterId::random());
    image.apply(TimestampMs(0), &[TopicRecord { name: name.clone(), topic_id: successor }.into()]).unwrap();
    let mut world = World::new();
    let record = |group: &str, topic_id, now| {
        let Commit { topic, partition, committed } = new_commit("t", 5, now);
        Record::Offset {
            group: group.into(),
            topic,
            partition,
            committed: Some(CommittedOffset { topic_id, ..committed }),
        }
    };
    for (group, id) in [("old", deleted), ("new", successor), ("pending", deleted)] {
        world.shard.apply(record(group, Some(id), world.now), None, world.now);
    }
    world.shard.apply(record("pending", Some(successor), world.now), Some(ProducerId(1)), world.now);
    let removal = [tombstone(&"old".into(), &name, PartitionIndex(0))];
    assert_eq!(world.shard.delete_topics(&HashMap::from([(name, deleted)])), removal);

    world.commit("without id", "t", 5);
    let reconcile = |group: &str| world.shard.reconcile_topics(&group.into(), &image);
    assert_eq!(reconcile("old"), removal);
    assert_eq!((reconcile("new"), reconcile("pending")), (vec![], vec![]));
    assert_eq!(reconcile("without id"), [record("without id", Some(successor), world.now)]);
}

#[test]
fn offsets_survive_a_restart_until_their_topic_or_group_is_deleted() {
    let mut world = World::new();
    world.commit("g", "t", 5);
    world.commit("g", "t", 7);
    world.commit("g", "u", 9);
    world.commit("h", "t", 1);
    world.reload();
    assert_eq!((world.offset("g", "t"), world.offset("g", "u"), world.offset("h", "t")), (Some(7), Some(9), Some(1)));
    assert_eq!(world.shard.list().len(), 2);

    let deleted = HashMap::from([(TopicName::new("t").unwrap(), TopicId::random())]);
    world.change(|shard, _, _| Ok(CoordinatorResult::new(shard.delete_topics(&deleted), ()))).unwrap();
    world.change(|shard, _, _| shard.delete_group(&"h".into())).unwrap();
    for _ in 0..2 {
        assert_eq!((world.offset("g", "t"), world.offset("g", "u"), world.offset("h", "t")), (None, Some(9), None));
        assert_eq!(world.shard.list().len(), 1);
        world.reload();
    }
    assert_eq!(world.change(|shard, _, _| shard.delete_group(&"h".into())), Err(GroupError::UnknownGroup));
}

/// KIP-211.
#[test]
fn offsets_expire_after_their_retention() {
    let mut world = World::new();
    world.config.offset_retention = 10 * MINUTE;
    world.commit("g", "t", 5);
    world.pass(6 * MINUTE);
    world.commit("g", "u", 5);
    world.pass(5 * MINUTE);
    assert_eq!(world.expire("g"), 1);
    assert_eq!((world.offset("g", "t"), world.offset("g", "u")), (None, Some(5)));
    world.pass(5 * MINUTE);
    assert_eq!(world.expire("g"), 1);
    assert_eq!(world.shard.list(), [], "the group is deleted with its last offset");
    world.reload();
    assert_eq!(world.shard.list(), []);
}

#[test]
fn the_progress_of_redrives_does_not_expire() {
    let mut world = World::new();
    world.config.offset_retention = 10 * MINUTE;
    world.commit("klamm-redrive", "t", 5);
    world.pass(11 * MINUTE);
    assert_eq!((world.expire("klamm-redrive"), world.offset("klamm-redrive", "t")), (0, Some(5)));
}

#[test]
fn retention_begins_when_the_group_becomes_empty() {
    let mut world = World::new();
    world.config.offset_retention = 10 * MINUTE;
    let stored = StoredGroup {
        protocol_type: Some("consumer".into()),
        generation: Generation(3),
        protocol: None,
        leader: None,
        state_since: TimestampMs((9 * MINUTE).as_millis() as i64),
        members: Vec::new(),
    };
    let record = Record::Group { group: "g".into(), stored: Some(stored) };
    let now = world.now;
    world.shard.apply(record, None, now);
    world.commit("g", "t", 5);
    world.pass(18 * MINUTE);
    assert_eq!(world.expire("g"), 0);
    world.pass(2 * MINUTE);
    assert_eq!(world.expire("g"), 1);
}

#[test]
fn an_expiry_time_set_by_the_client_replaces_the_retention() {
    let mut world = World::new();
    let mut commit = new_commit("t", 5, world.now);
    commit.committed.expires_at = Some(TimestampMs(60_000));
    world.commit_all("g", vec![commit]);
    assert_eq!(world.expire("g"), 0);
    world.reload();
    world.pass(MINUTE);
    assert_eq!(world.expire("g"), 1);
}

#[test]
fn metadata_that_is_too_long_fails_only_its_own_offset() {
    let mut world = World::new();
    world.config.offset_metadata_length_max = 3;
    let mut commits = vec![new_commit("t", 1, world.now), new_commit("u", 1, world.now)];
    commits[0].committed.metadata = "four".into();
    commits[1].committed.metadata = "öäü".into();
    let outcomes = world.commit_all("g", commits);
    assert_eq!(outcomes, [Err(GroupError::MetadataTooLarge), Ok(())]);
    assert_eq!((world.offset("g", "t"), world.offset("g", "u")), (None, Some(1)));
}

#[test]
fn groups_are_stored_in_the_same_partition_as_in_kafka() {
    // `Utils.abs("…".hashCode()) % 50`. The absolute value of the smallest integer is 0.
    assert_eq!(partition_for(&GroupId::from("my-group"), 50), 1_906_497_762 % 50);
    assert_eq!(partition_for(&GroupId::from("polygenelubricants"), 50), 0);
}

#[test]
fn a_new_group_has_the_same_record_as_in_kafka() {
    let stored = ClassicGroup::new("g".into(), TimestampMs(7)).empty_record();
    assert_eq!((stored.protocol_type, stored.generation, stored.members), (None, Generation(0), Vec::new()));
}

#[test]
fn reads_without_waiting_return_replicated_offsets() {
    let mut world = World::new();
    let group = GroupId::from("g");
    let key = TopicPartition { topic: TopicName::new("t").unwrap(), partition: PartitionIndex(0) };
    let mut end = 0;
    let mut done = |world: &mut World, safe: i64| {
        end += 1;
        world.shard.update_offsets(Offset(end), Offset(safe));
    };
    world.commit("g", "t", 5);
    done(&mut world, 1);
    world.commit("g", "t", 6);
    done(&mut world, 1);
    world.commit("h", "t", 70);
    done(&mut world, 1);
    world.commit("g", "t", 7);
    done(&mut world, 1);
    world.change(|shard, _, _| shard.delete_group(&group)).unwrap();
    done(&mut world, 1);
    let seen = |world: &World, safe: i64| {
        let one = world.shard.replicated_offsets(&group, std::slice::from_ref(&key), Offset(safe)).remove(0);
        let all = world.shard.all_replicated_offsets(&group, Offset(safe));
        let among_all = all.get("t").and_then(|partitions| partitions.get(&key.partition)).cloned();
        assert_eq!(one, among_all, "both ways to read an offset return the same");
        one.map(|committed| committed.offset.0)
    };
    assert_eq!([1, 2, 3, 4, 5].map(|safe| seen(&world, safe)), [Some(5), Some(6), Some(6), Some(7), None]);
    world.commit("h", "t", 71);
    done(&mut world, 6);
    assert_eq!(seen(&world, 6), None);
}

#[test]
fn offsets_in_open_transactions_do_not_expire_and_do_not_restore_a_deleted_group() {
    let mut world = World::new();
    world.config.offset_retention = 10 * MINUTE;
    world.commit("g", "t", 5);
    let in_transaction = |world: &mut World, producer: i64, topic: &str, offset: i64| {
        let Commit { topic, partition, committed } = new_commit(topic, offset, world.now);
        let record = Record::Offset { group: "g".into(), topic, partition, committed: Some(committed) };
        world.shard.apply(record, Some(ProducerId(producer)), world.now);
    };
    let commit = |world: &mut World, producer: i64| {
        let producer_id = ProducerId(producer);
        let producer_epoch = ProducerEpoch(0);
        let marker = EndMarker {
            producer_id,
            producer_epoch,
            end: TransactionEnd::Commit,
            coordinator_epoch: 0,
            needs_new_epoch: false,
        };
        world.shard.end_transaction(&marker, world.now);
    };
    world.pass(11 * MINUTE);
    in_transaction(&mut world, 1, "t", 6);
    assert_eq!(world.expire("g"), 0);
    commit(&mut world, 1);
    assert_eq!(world.offset("g", "t"), Some(6));
    in_transaction(&mut world, 1, "t", 7);
    in_transaction(&mut world, 1, "u", 7);
    world.change(|shard, _, _| shard.delete_group(&"g".into())).unwrap();
    commit(&mut world, 1);
    assert_eq!(world.shard.list(), []);
}

/// A consumer group with two members that read different topics.
fn with_two_consumers() -> (World, ClusterImage) {
    let mut image = ClusterImage::new(ClusterId::random());
    let mut records = Vec::new();
    for name in ["t", "u"] {
        let name = TopicName::new(name).unwrap();
        let id = TopicId::random();
        records.push(TopicRecord { name, topic_id: id }.into());
        records.push(PartitionRegistration::on(BrokerId(1)).to_record(id, PartitionIndex(0)).into());
    }
    image.apply(TimestampMs(0), &records).unwrap();
    let mut world = World::new();
    let joining = |member: &str, topic: &str| HeartbeatRequest {
        member_id: member.into(),
        action: HeartbeatAction::Join,
        instance: None,
        rack: None,
        rebalance_timeout: Some(MINUTE),
        topics: Some([Arc::from(topic)].into()),
        expression: None,
        assignor: None,
        owned: Some(Default::default()),
        client_id: "c".into(),
        client_host: "/127.0.0.1".into(),
    };
    let first = joining("a", "t");
    let second = joining("b", "u");
    let id = GroupId::from("g");
    let broker = BrokerConfig::default();
    let mut epoch = MemberEpoch::FIRST;
    for request in [first.clone(), second.clone(), second, first] {
        let config = world.config.clone();
        let now = world.now;
        let cx = GroupContext { now, image: &image, config: &config, broker: &broker };
        let mut classic_cx =
            ClassicGroupContext { now, config: &config, replies: &mut Vec::new(), append: None, removed: Vec::new() };
        let decided = world.shard.consumer_group_heartbeat(&id, &request, &cx.consumer(&id), &mut classic_cx);
        let CoordinatorResult { records, reply, completion } = decided.unwrap();
        records.into_iter().for_each(|record| world.shard.apply(record, None, now));
        world.shard.complete(&id, completion, Ok(()), &cx, &mut classic_cx).unwrap();
        epoch = reply.epoch;
        world.pass(Duration::from_secs(2));
    }
    assert_eq!(epoch, MemberEpoch(3));
    (world, image)
}

#[test]
fn a_late_commit_does_not_move_the_offset_of_another_member_backwards() {
    let (mut world, image) = with_two_consumers();
    let commit = |world: &mut World, member: &str, offset| {
        let claim = Claim { member_id: member.into(), instance_id: None, generation: Generation(3) };
        let commits = vec![new_commit("u", offset, world.now)];
        let decide = |shard: &mut Groups, config: &GroupsConfig, now| {
            shard.commit(&"g".into(), &claim, commits, &ShardContext { config, image: &image, now })
        };
        world.change(decide).unwrap().remove(0)
    };
    assert_eq!(commit(&mut world, "a", 5), Ok(()), "there is no committed offset yet");
    assert_eq!(commit(&mut world, "b", 8), Ok(()));
    assert_eq!(commit(&mut world, "a", 7), Err(GroupError::StaleMemberEpoch));
    assert_eq!(commit(&mut world, "a", 9), Ok(()));
    assert_eq!(commit(&mut world, "b", 6), Ok(()), "the reader of the partition may move backwards");

    let Commit { topic, partition, committed } = new_commit("u", 20, world.now);
    let record = Record::Offset { group: "g".into(), topic, partition, committed: Some(committed) };
    world.shard.apply(record, Some(ProducerId(1)), world.now);
    assert_eq!(
        commit(&mut world, "a", 19),
        Err(GroupError::StaleMemberEpoch),
        "an open transaction contains offset 20"
    );
}

#[test]
fn producers_commit_offsets_of_consumer_groups_without_naming_a_member() {
    let (mut world, image) = with_two_consumers();
    let mut commit = |member: &str, instance: Option<&str>, epoch| {
        let member_id = member.into();
        let instance_id = instance.map(Arc::from);
        let claim = Claim { member_id, instance_id, generation: Generation(epoch) };
        let cx = ShardContext { config: &world.config, image: &image, now: world.now };
        let change = world.shard.commit_in_transaction(&"g".into(), &claim, vec![new_commit("t", 5, cx.now)], &cx);
        change.and_then(|change| change.reply[0])
    };
    assert_eq!(commit("", None, -1), Ok(()));
    assert_eq!(commit("a", None, 3), Ok(()));
    assert_eq!(commit("", None, 3), Err(GroupError::UnknownMember));
    assert_eq!(commit("", Some("i"), -1), Err(GroupError::UnknownMember));
    assert_eq!(commit("a", None, -1), Err(GroupError::StaleMemberEpoch));
}

#[test]
fn sessions_that_a_follower_loaded_long_ago_begin_when_it_takes_over() {
    let mut world = World::new();
    let member = StoredMember {
        id: "a".into(),
        instance_id: None,
        client_id: "c".into(),
        client_host: "/127.0.0.1".into(),
        rebalance_timeout: MINUTE,
        session_timeout: 2 * MINUTE,
        subscription: Default::default(),
        assignment: Default::default(),
    };
    let stored = StoredGroup {
        protocol_type: Some("connect".into()),
        generation: Generation(1),
        protocol: Some("p".into()),
        leader: Some("a".into()),
        state_since: world.now.time,
        members: vec![member],
    };
    let id = GroupId::from("g");
    world.shard.apply(Record::Group { group: id.clone(), stored: Some(stored) }, None, world.now);
    world.pass(60 * MINUTE);
    world.shard.take_over(world.now);
    let image = ClusterImage::new(ClusterId::random());
    let broker = BrokerConfig::default();
    for members in [1, 0] {
        world.pass(MINUTE);
        let cx = GroupContext { now: world.now, image: &image, config: &world.config, broker: &broker };
        let mut classic_cx = ClassicGroupContext {
            now: world.now,
            config: &world.config,
            replies: &mut Vec::new(),
            append: None,
            removed: Vec::new(),
        };
        let _ = world.shard.expire(&id, None, &cx, &mut classic_cx);
        assert_eq!(world.shard.member_count(&id), members);
    }
}
