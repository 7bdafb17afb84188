//! Tests of a group with a manual clock and a log that accepts all records.

mod model;
mod topologies;

use super::*;
use crate::config::{BrokerConfig, StreamsGroupSettings};
use crate::group::classic::Claim;
use crate::group::error::{DetailedGroupError, GroupError};
use crate::group::modern::HeartbeatAction;
use crate::group::schema::Record;
use crate::metadata::PartitionRegistration;
use crate::metadata::records::{MetadataRecord, RemoveTopicRecord, TopicRecord};
use crate::runtime::shard::{LogRecord, Now};
use crate::types::{BrokerId, ClusterId, Generation, PartitionIndex, TimestampMs, TopicId, TopicName};
use std::collections::BTreeMap;
use std::time::Duration;

const SECOND: Duration = Duration::from_secs(1);

/// Tasks from lists such as `0_1 1_0`.
pub(super) fn tasks(active: &str, standby: &str) -> Tasks {
    let task = |name: &str| {
        let (subtopology, partition) = name.split_once('_').unwrap();
        TaskId { subtopology: subtopology.into(), partition: PartitionIndex(partition.parse().unwrap()) }
    };
    Tasks {
        active: active.split_whitespace().map(task).collect(),
        standby: standby.split_whitespace().map(task).collect(),
    }
}

fn internal(name: &str) -> InternalTopic {
    InternalTopic { name: name.into(), ..InternalTopic::default() }
}

/// A subtopology that reads a topic and has the changelog `log`.
fn counting(source: &str) -> Arc<Topology> {
    let subtopology = Subtopology {
        id: "0".into(),
        sources: vec![source.into()],
        changelogs: vec![internal("log")],
        ..Default::default()
    };
    Arc::new(Topology { epoch: 0, subtopologies: vec![subtopology] })
}

fn beat(member: &str, epoch: i32) -> StreamsHeartbeat {
    StreamsHeartbeat {
        member_id: member.into(),
        action: HeartbeatAction::for_epoch(MemberEpoch(epoch)),
        instance: None,
        rack: None,
        rebalance_timeout: None,
        topology: None,
        owned: None,
        process: None,
        endpoint: None,
        tags: None,
        offsets: None,
        end_offsets: None,
        shuts_down: false,
        endpoints_epoch: 0,
        client_id: "client".into(),
        client_host: "/127.0.0.1".into(),
    }
}

/// The first letter of the member is its process.
fn join(member: &str) -> StreamsHeartbeat {
    StreamsHeartbeat {
        rebalance_timeout: Some(20 * SECOND),
        topology: Some(counting("in")),
        process: Some(member[..1].into()),
        ..report(member, 0, Tasks::default())
    }
}

fn report(member: &str, epoch: i32, owned: Tasks) -> StreamsHeartbeat {
    StreamsHeartbeat { owned: Some(owned), ..beat(member, epoch) }
}

fn codes(reply: &StreamsReply) -> Vec<StatusCode> {
    reply.statuses.iter().map(|status| status.code).collect()
}

struct World {
    group: StreamsGroup,
    image: ClusterImage,
    now: Now,
    settings: StreamsGroupSettings,
    /// The last value of each key, as after compaction, with its place in the log.
    log: BTreeMap<Vec<u8>, (usize, Option<Vec<u8>>)>,
    appended: usize,
}

impl World {
    /// Creates topics with these numbers of partitions. Assignments are not delayed.
    fn new(topics: &[(&str, i32)]) -> World {
        let defaults = BrokerConfig::default().groups.streams;
        let mut world = World {
            group: StreamsGroup::new("g".into()),
            image: ClusterImage::new(ClusterId::random()),
            now: Now { instant: Instant::now(), time: TimestampMs(1_000_000) },
            settings: StreamsGroupSettings {
                initial_delay: Duration::ZERO,
                assignment_interval: Duration::ZERO,
                ..defaults
            },
            log: BTreeMap::new(),
            appended: 0,
        };
        topics.iter().for_each(|(name, partitions)| world.create_topic(name, *partitions));
        world
    }

    fn create_topic(&mut self, name: &str, partitions: i32) {
        let id = TopicId::random();
        let partition = |index| PartitionRegistration::on(BrokerId(1)).to_record(id, PartitionIndex(index)).into();
        let mut records = vec![TopicRecord { name: TopicName::new(name).unwrap(), topic_id: id }.into()];
        records.extend((0..partitions).map(partition));
        self.apply_metadata(&records);
    }

    fn delete_topic(&mut self, name: &str) {
        let id = self.image.topic(name).unwrap().id;
        self.apply_metadata(&[RemoveTopicRecord { topic_id: id }.into()]);
    }

    fn apply_metadata(&mut self, records: &[MetadataRecord]) {
        self.image.apply(TimestampMs(0), records).unwrap();
        self.image.position.offset = self.image.position.offset.plus(1);
    }

    fn apply(&mut self, records: Vec<StreamsGroupRecord>) {
        for record in records {
            let stored = Record::Streams { group: "g".into(), record: record.clone() };
            self.appended += 1;
            self.log.insert(stored.key(), (self.appended, stored.value()));
            self.group.apply(record, self.now.instant);
        }
    }

    fn heartbeat(&mut self, request: &StreamsHeartbeat) -> Result<StreamsReply, DetailedGroupError> {
        let image = self.image.clone();
        let cx = StreamsGroupContext { now: self.now, image: &image, settings: self.settings.clone() };
        let result = self.group.heartbeat(request, &cx)?;
        self.apply(result.records);
        self.group.complete(result.completion, &cx);
        Ok(result.reply)
    }

    /// The epoch and the tasks in the reply.
    fn step(&mut self, request: &StreamsHeartbeat) -> (i32, Option<Tasks>) {
        let reply = self.heartbeat(request).unwrap();
        (reply.epoch.0, reply.tasks)
    }

    fn pass(&mut self, time: Duration) {
        self.now =
            Now { instant: self.now.instant + time, time: TimestampMs(self.now.time.0 + time.as_millis() as i64) };
        let cx = StreamsGroupContext { now: self.now, image: &self.image, settings: self.settings.clone() };
        let (members, mut removed) = (self.group.members.len(), Vec::new());
        let records = self.group.expire(None, &cx, &mut removed);
        self.apply(records);
        assert_eq!(self.group.members.len() + removed.len(), members);
    }

    /// Replaces the group by the one that another coordinator loads from the compacted log.
    fn fail_over(&mut self) {
        let mut entries: Vec<_> = self.log.iter().collect();
        entries.sort_by_key(|(_, (place, _))| *place);
        let mut loaded = StreamsGroup::new("g".into());
        for (key, (_, value)) in entries {
            let Ok(Some(Record::Streams { record, .. })) = Record::read(key, value.as_deref()) else {
                panic!("{key:?}")
            };
            loaded.apply(record, self.now.instant);
        }
        assert_eq!(loaded.describe(&self.image), self.group.describe(&self.image));
        assert_eq!(loaded.variant.endpoints_hash, self.group.variant.endpoints_hash);
        self.group = loaded;
    }

    fn commit(&self, member: &str, epoch: i32, partition: i32) -> Result<(), GroupError> {
        let claim = Claim { member_id: member.into(), instance_id: None, generation: Generation(epoch) };
        self.group.admit_commit(&claim)?.map_or(Ok(()), |member| member.check("in", PartitionIndex(partition)))
    }
}

/// A world in which `a` runs both tasks in epoch 2.
fn with_one_member() -> World {
    let mut world = World::new(&[("in", 2), ("log", 2)]);
    assert_eq!(world.step(&join("a")), (2, Some(tasks("0_0 0_1", ""))));
    assert_eq!(world.step(&report("a", 2, tasks("0_0 0_1", ""))), (2, None));
    world
}

#[test]
fn the_threads_of_a_new_application_get_their_tasks_after_the_initial_delay() {
    let mut world = World::new(&[("in", 2)]);
    world.settings = BrokerConfig::default().groups.streams;
    let first = world.heartbeat(&join("a1")).unwrap();
    assert_eq!(codes(&first), [StatusCode::AssignmentDelayed, StatusCode::MissingInternalTopics]);
    assert_eq!(first.missing_topics, [InternalTopic { partitions: 2, ..internal("log") }]);
    assert_eq!((first.interval.as_millis(), world.group.state()), (201, "NotReady"));
    world.create_topic("log", 2);
    world.step(&join("a2"));
    world.pass(first.interval);
    assert_eq!(world.step(&beat("a1", 1)), (3, Some(tasks("0_1", ""))));
    assert_eq!(world.step(&beat("a2", 1)), (3, Some(tasks("0_0", ""))));
    assert_eq!(world.group.state(), "Stable");
    assert_eq!(world.heartbeat(&beat("a1", 3)).unwrap().interval, SECOND / 2, "other instances may be starting");
    world.pass(5 * SECOND);
    assert_eq!(world.heartbeat(&beat("a1", 3)).unwrap().interval, 5 * SECOND);
}

#[test]
fn a_member_waits_the_usual_interval_for_a_source_topic_and_loses_its_tasks_with_it() {
    let mut world = with_one_member();
    world.delete_topic("in");
    let reply = world.heartbeat(&beat("a", 2)).unwrap();
    assert_eq!((codes(&reply), reply.interval), (vec![StatusCode::MissingSourceTopics], 5 * SECOND));
    assert_eq!(reply.tasks, Some(Tasks::default()));
    assert_eq!(world.group.describe(&world.image).obstacle.unwrap(), "Source topics in are missing.");
}

#[test]
fn a_task_moves_when_it_is_revoked_and_its_state_stays_as_a_standby() {
    let mut world = with_one_member();
    world.settings.standby_replicas = 1;
    assert_eq!(world.step(&join("b")), (3, Some(tasks("", "0_0"))));
    assert_eq!(world.step(&beat("a", 2)), (2, Some(tasks("0_0", "0_1"))));
    assert_eq!(world.step(&beat("b", 3)), (3, None));
    assert_eq!(world.commit("a", 2, 1), Ok(()), "the last commit before the revocation");
    assert_eq!(world.step(&report("a", 2, tasks("0_0", "0_1"))), (3, None));
    assert_eq!(world.step(&beat("b", 3)), (3, Some(tasks("0_1", "0_0"))));
    assert_eq!([world.commit("a", 2, 0), world.commit("a", 3, 0), world.commit("b", 3, 1)], [Ok(()); 3]);
    for (member, epoch, partition) in [("a", 3, 1), ("a", 2, 1), ("b", 2, 1), ("b", 4, 1), ("b", 3, 0)] {
        assert_eq!(world.commit(member, epoch, partition), Err(GroupError::StaleMemberEpoch), "{member} {epoch}");
    }
    assert_eq!(world.commit("", -1, 0), Err(GroupError::UnknownMember));
}

#[test]
fn a_member_that_does_not_revoke_in_time_is_removed() {
    let mut world = with_one_member();
    world.step(&join("b"));
    world.step(&beat("a", 2));
    world.pass(19 * SECOND);
    assert_eq!(world.step(&beat("a", 2)), (2, None));
    world.pass(SECOND);
    assert_eq!(world.heartbeat(&beat("a", 2)).unwrap_err().error, GroupError::UnknownMember);
    assert_eq!(world.step(&beat("b", 3)), (4, Some(tasks("0_0 0_1", ""))));
}

#[test]
fn a_new_topology_is_accepted_only_without_other_members() {
    let mut world = with_one_member();
    world.create_topic("other", 2);
    let other = StreamsHeartbeat { topology: Some(counting("other")), ..join("b") };
    assert_eq!(world.heartbeat(&other).unwrap_err().error, GroupError::InvalidRequest);
    world.pass(45 * SECOND);
    assert_eq!(world.step(&other), (4, Some(tasks("0_0 0_1", ""))));
    world.fail_over();
    assert!(world.group.subscribes_to("other") && !world.group.subscribes_to("in"));
}

#[test]
fn only_members_without_tasks_are_told_that_the_assignment_is_delayed() {
    let mut world = with_one_member();
    world.settings.assignment_interval = SECOND;
    assert_eq!(codes(&world.heartbeat(&join("b")).unwrap()), [StatusCode::AssignmentDelayed]);
    assert_eq!(codes(&world.heartbeat(&beat("a", 2)).unwrap()), []);
    assert_eq!(world.group.state(), "Assigning");
}

#[test]
fn a_request_to_shut_down_reaches_all_members_and_ends_with_the_last_one() {
    let mut world = with_one_member();
    world.step(&join("b"));
    world.step(&StreamsHeartbeat { shuts_down: true, ..beat("b", -1) });
    assert_eq!(codes(&world.heartbeat(&beat("a", 2)).unwrap()), [StatusCode::ShutdownApplication]);
    world.step(&StreamsHeartbeat { shuts_down: true, ..beat("a", -1) });
    assert_eq!(codes(&world.heartbeat(&join("c")).unwrap()), []);
}

#[test]
fn the_list_of_endpoints_is_sent_when_it_changes_but_not_after_a_failover() {
    let mut world = with_one_member();
    let endpoint = UserEndpoint { host: "host".into(), port: 1 };
    let reply = world.heartbeat(&StreamsHeartbeat { endpoint: Some(endpoint.clone()), ..beat("a", 2) }).unwrap();
    let active = [("in".into(), vec![PartitionIndex(0), PartitionIndex(1)])].into();
    assert_eq!(reply.endpoints.unwrap(), [EndpointPartitions { endpoint, active, standby: BTreeMap::new() }]);
    world.fail_over();
    let informed = StreamsHeartbeat { endpoints_epoch: reply.endpoints_epoch, ..beat("a", 3) };
    assert_eq!(world.heartbeat(&informed).unwrap().endpoints, None);
    world.step(&join("b"));
    assert_eq!(world.heartbeat(&informed).unwrap().endpoints.unwrap()[0].active["in"], [PartitionIndex(0)]);
}
