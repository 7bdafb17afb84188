//! A controller with a metadata log: sessions, and what happens without requests.

use super::*;
use crate::controller::{ConfigRules, Defaults, Mode, NewTopic};
use crate::metadata::Feature;
use crate::quorum::{Quorum, QuorumConfig};
use crate::quota::MutationQuota;
use crate::runtime::{Clock, Disk};
use std::path::Path;
use std::sync::Arc;

const SESSION: Duration = Duration::from_secs(9);
/// The finalized features of these tests: those of a cluster without eligible leader replicas.
const LEVELS: &[Feature] = &[
    Feature { name: "group.version", levels: 0..=1, initial: 1 },
    Feature { name: "metadata.version", levels: 27..=29, initial: 29 },
    Feature { name: "share.version", levels: 0..=2, initial: 2 },
    Feature { name: "transaction.version", levels: 0..=2, initial: 2 },
];

async fn open(path: &Path, clock: Clock, settings: ClusterSettings) -> Controller {
    let (node_id, cluster_id) = (BrokerId(100), ClusterId("cluster".into()));
    let config = QuorumConfig { node_id, cluster_id, directory_id: Uuid::from_u128(100), disk: Disk::system() };
    let rules = ConfigRules {
        tiering: Arc::new(|_, _| Ok(())),
        local: node_id,
        topic: Arc::new(|_| Ok(())),
        group: Arc::new(|_| Ok(())),
        dead_letter_topic: Arc::new(|_, _, _| Ok(())),
        list_default: Arc::new(|_, _| None),
        broker: Arc::new(|_, _, _| Ok(())),
    };
    let defaults = Defaults { partitions: 1, replication_factor: 1, ignores_case: false };
    let quorum = Quorum::open(path, config).await.unwrap();
    let settings = ClusterSettings { features: LEVELS, ..settings };
    let controller = Controller::new(quorum, clock, defaults, rules).with_cluster_settings(settings);
    controller.finalize_initial_features().await.unwrap();
    controller
}

/// A controller without a broker, whose clock stands still.
pub(super) async fn controller(path: &Path) -> (Controller, Clock) {
    let clock = Clock::manual(TimestampMs(7));
    (open(path, clock.clone(), ClusterSettings::default()).await, clock)
}

pub(super) async fn register(controller: &Controller, id: i32) -> i64 {
    let response = controller.broker_registration(registration(id, 1)).await;
    assert_eq!(response.error_code, 0);
    response.broker_epoch
}

/// Registers a broker and unfences it.
pub(super) async fn live(controller: &Controller, id: i32) -> i64 {
    let epoch = register(controller, id).await;
    let response = controller.broker_heartbeat(heartbeat(id, epoch)).await;
    assert_eq!((response.error_code, response.is_fenced), (0, false));
    epoch
}

/// Creates the topic `a` with one partition.
async fn create(controller: &Controller, replicas: &[i32]) {
    let assignments = vec![(0, replicas.to_vec())];
    let topic = NewTopic { name: "a".into(), assignments, ..NewTopic::default() };
    controller.create_topics(vec![topic], Mode::Apply, &mut MutationQuota::unlimited()).await.unwrap();
}

fn is_fenced(controller: &Controller, id: i32) -> bool {
    controller.image().brokers[&BrokerId(id)].fenced
}

#[tokio::test]
async fn silent_brokers_are_fenced_one_at_a_time() {
    let folder = tempfile::tempdir().unwrap();
    let (controller, clock) = controller(folder.path()).await;
    let one = live(&controller, 1).await;
    clock.advance(SESSION / 2);
    live(&controller, 2).await;
    live(&controller, 3).await;
    clock.advance(SESSION / 2 + Duration::from_millis(1));
    assert_eq!(controller.fence_one_silent_broker().await.unwrap(), Some(BrokerId(1)));
    assert_eq!(controller.fence_one_silent_broker().await.unwrap(), None);
    clock.advance(SESSION / 2);
    let unfenced = controller.broker_heartbeat(heartbeat(1, one)).await;
    assert!(!unfenced.is_fenced);
    for fenced in [Some(BrokerId(2)), Some(BrokerId(3)), None] {
        assert_eq!(controller.fence_one_silent_broker().await.unwrap(), fenced);
    }
    assert_eq!([1, 2, 3].map(|id| is_fenced(&controller, id)), [false, true, true]);
}

#[tokio::test]
async fn a_new_controller_gives_every_broker_a_whole_session() {
    let folder = tempfile::tempdir().unwrap();
    let (controller, clock) = controller(folder.path()).await;
    let epoch = live(&controller, 1).await;
    controller.quorum().shutdown().await;
    drop(controller);
    clock.advance(SESSION * 2);

    let controller = open(folder.path(), clock.clone(), ClusterSettings::default()).await;
    assert_eq!(controller.fence_one_silent_broker().await.unwrap(), None);
    assert_eq!(controller.broker_registration(registration(1, 2)).await.error_code, 101);
    assert!(!controller.broker_heartbeat(heartbeat(1, epoch)).await.is_fenced);
    clock.advance(SESSION + Duration::from_millis(1));
    assert_eq!(controller.fence_one_silent_broker().await.unwrap(), Some(BrokerId(1)));
}

#[tokio::test]
async fn a_broker_stops_when_the_others_know_and_its_next_process_registers_at_once() {
    let folder = tempfile::tempdir().unwrap();
    let (controller, _) = controller(folder.path()).await;
    let (one, two) = (live(&controller, 1).await, live(&controller, 2).await);
    create(&controller, &[1, 2]).await;

    let stop = heartbeat(1, one).with_want_shut_down(true);
    let answer = controller.broker_heartbeat(stop.clone()).await;
    assert!(!answer.should_shut_down && !answer.is_fenced);
    let end = controller.image().position.offset.0;
    let other = heartbeat(2, two).with_current_metadata_offset(end - 2);
    controller.broker_heartbeat(other.clone()).await;
    assert!(!controller.broker_heartbeat(stop.clone()).await.should_shut_down, "2 does not know yet that it leads");
    controller.broker_heartbeat(other.with_current_metadata_offset(end - 1)).await;
    let answer = controller.broker_heartbeat(stop).await;
    assert!(answer.should_shut_down && answer.is_fenced);
    assert_eq!(controller.broker_registration(registration(1, 2)).await.error_code, 0);
}

#[tokio::test]
async fn other_requests_are_answered_with_kafkas_codes() {
    let folder = tempfile::tempdir().unwrap();
    let (controller, _) = controller(folder.path()).await;
    for _ in 0..2 {
        let request = ControllerRegistrationRequest::default().with_controller_id(100);
        assert_eq!(controller.controller_registration(request).await.error_code, 0);
    }
    let end = controller.image().position.offset;
    assert!(controller.image().controllers.contains_key(&BrokerId(100)));

    let unregister = UnregisterBrokerRequest::default().with_broker_id(messages::BrokerId(9));
    let response = controller.unregister_broker(unregister).await;
    let message = response.error_message.unwrap();
    assert_eq!((response.error_code, message.as_str()), (102, "Broker ID 9 is not currently registered"));
    let response = controller.elect_leaders(leaders::request(2, "a")).await;
    assert_eq!((response.error_code, response.replica_election_results[0].partition_result[0].error_code), (42, 42));
    let ongoing = controller.list_partition_reassignments(ListPartitionReassignmentsRequest::default()).await;
    assert_eq!((ongoing.error_code, ongoing.topics.len()), (0, 0));
    assert_eq!(controller.image().position.offset, end);
}

#[tokio::test(start_paused = true)]
async fn the_task_restores_preferred_leaders_and_fences_silent_brokers_but_not_after_a_pause() {
    let folder = tempfile::tempdir().unwrap();
    let clock = Clock::manual(TimestampMs(7));
    let settings = ClusterSettings { leader_balance_interval: Some(Duration::ZERO), ..ClusterSettings::default() };
    let controller = Arc::new(open(folder.path(), clock.clone(), settings).await);
    let duties = tokio::spawn(controller.clone().run_cluster_duties());
    live(&controller, 1).await;
    live(&controller, 2).await;
    create(&controller, &[1, 2]).await;
    controller.alter_partition_reassignments(reassignments::request("a", Some(&[2, 1]), true)).await;
    let mut images = controller.quorum().subscribe();
    images.wait_for(|image| image.topic("a").unwrap().partitions[0].leader == Some(BrokerId(2))).await.unwrap();

    clock.advance(SESSION * 3);
    tokio::time::sleep(SESSION).await;
    assert_eq!([1, 2].map(|id| is_fenced(&controller, id)), [false, false], "heartbeats may have waited");
    while !(is_fenced(&controller, 1) && is_fenced(&controller, 2)) {
        clock.advance(SESSION / 9);
        tokio::time::sleep(SESSION / 4).await;
    }
    assert!(!duties.is_finished());
    duties.abort();
}

#[tokio::test]
async fn the_limit_on_records_applies_to_elections_that_users_request_but_not_to_fencing() {
    let folder = tempfile::tempdir().unwrap();
    let (controller, clock) = controller(folder.path()).await;
    let one = live(&controller, 1).await;
    clock.advance(SESSION / 2);
    live(&controller, 2).await;
    for name in ["a", "b"] {
        let assignments = (0..5_001).map(|index| (index, vec![1, 2])).collect();
        let topic = NewTopic { name: name.into(), assignments, ..NewTopic::default() };
        controller.create_topics(vec![topic], Mode::Apply, &mut MutationQuota::unlimited()).await.unwrap();
    }
    clock.advance(SESSION / 2 + Duration::from_millis(1));
    assert_eq!(controller.fence_one_silent_broker().await.unwrap(), Some(BrokerId(1)));
    assert!(!controller.broker_heartbeat(heartbeat(1, one)).await.is_fenced);

    let image = controller.image();
    let in_sync = image.topics().map(|topic| {
        let partitions = (0..).zip(&topic.partitions).map(|(index, partition)| {
            alter_partition_request::PartitionData::default()
                .with_partition_index(index)
                .with_leader_epoch(partition.leader_epoch.0)
                .with_partition_epoch(partition.partition_epoch.0)
                .with_new_isr(vec![messages::BrokerId(2), messages::BrokerId(1)])
        });
        alter_partition_request::TopicData::default().with_topic_id(topic.id.0).with_partitions(partitions.collect())
    });
    let request = AlterPartitionRequest::default()
        .with_broker_id(messages::BrokerId(2))
        .with_broker_epoch(image.brokers[&BrokerId(2)].epoch.0)
        .with_topics(in_sync.collect());
    assert_eq!(controller.alter_partition(request).await.error_code, 0);

    let before = controller.image().position;
    let all = ElectLeadersRequest::default().with_topic_partitions(None);
    assert_eq!(controller.elect_leaders(all).await.error_code, ErrorCode::PolicyViolation.code());
    assert_eq!(controller.image().position, before);
}

#[tokio::test]
async fn a_broker_with_a_new_address_waits_until_the_others_have_confirmed_theirs_or_are_fenced() {
    use kafka_protocol::messages::broker_registration_request::Listener;
    let at_port = |incarnation, port| {
        let listener = Listener::default().with_name("PLAINTEXT".into()).with_host("host".into()).with_port(port);
        registration(1, incarnation).with_listeners(vec![listener])
    };
    let folder = tempfile::tempdir().unwrap();
    let (controller, clock) = controller(folder.path()).await;
    assert_eq!(controller.broker_registration(at_port(1, 1)).await.error_code, 0);
    let two = live(&controller, 2).await;
    live(&controller, 3).await;
    controller.quorum().shutdown().await;
    drop(controller);

    let controller = open(folder.path(), clock.clone(), ClusterSettings::default()).await;
    assert_eq!(controller.broker_registration(at_port(2, 1)).await.error_code, 0, "the same address");
    clock.advance(SESSION + Duration::from_millis(1));
    controller.broker_heartbeat(heartbeat(2, two)).await;
    assert_eq!(controller.broker_registration(at_port(3, 2)).await.error_code, 101, "broker 3 may be elsewhere");
    assert_eq!(controller.fence_one_silent_broker().await.unwrap(), Some(BrokerId(3)));
    assert_eq!(controller.broker_registration(at_port(3, 2)).await.error_code, 0);
}
