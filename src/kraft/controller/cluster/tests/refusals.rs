//! The requests that Apache Kafka 4.3's controller rejects, each with the same error code. The list was found out with a real one.

use super::running::{controller, live, register};
use super::*;
use crate::controller::{Mode, NewTopic};
use crate::metadata::directory_id;
use crate::quota::MutationQuota;
use alter_partition_request::{BrokerState, PartitionData, TopicData};

const SESSION: Duration = Duration::from_secs(9);

#[tokio::test]
async fn registrations_are_rejected_with_kafkas_errors() {
    let folder = tempfile::tempdir().unwrap();
    let (controller, clock) = controller(folder.path()).await;
    live(&controller, 7).await;
    let without = |missing: &str| {
        let ranges = FEATURES.iter().filter(|(name, _, _)| *name != missing).copied();
        registration(9, 1).with_features(features(&ranges.collect::<Vec<_>>()))
    };
    let mut too_old = FEATURES;
    too_old[3] = ("metadata.version", 7, 20);
    let reserved = Uuid::from_u128(7);
    for (rule, request, code) in [
        ("another cluster's id", registration(9, 1).with_cluster_id(text("another")), 104),
        ("no log directory", registration(9, 1).with_log_dirs(vec![]), 119),
        ("a reserved directory id", registration(9, 1).with_log_dirs(vec![reserved]), 119),
        ("the same directory id twice", registration(9, 1).with_log_dirs(vec![directory(9); 2]), 119),
        ("the directory id of another broker", registration(9, 1).with_log_dirs(vec![directory(7)]), 119),
        ("a finalized feature is missing", without("group.version"), 35),
        ("a range below the finalized level", registration(9, 1).with_features(features(&too_old)), 35),
        ("no metadata.version", without("metadata.version"), 119),
        ("no kraft.version", without("kraft.version"), 35),
        ("another process is live", registration(7, 2), 101),
    ] {
        assert_eq!(controller.broker_registration(request).await.error_code, code, "{rule}");
    }
    let again = controller.broker_registration(registration(7, 1)).await;
    assert_eq!((again.error_code, again.broker_epoch), (0, controller.image().brokers[&BrokerId(7)].epoch.0));

    clock.advance(SESSION + Duration::from_millis(1));
    assert_eq!(controller.broker_registration(registration(7, 2)).await.error_code, 0, "the session has ended");
}

#[tokio::test]
async fn registrations_beyond_klamms_own_limits_are_invalid() {
    let folder = tempfile::tempdir().unwrap();
    let (controller, _) = controller(folder.path()).await;
    let with_directories = |count| registration(9, 1).with_log_dirs((0..count).map(directory).collect());
    let with_listeners = |count: usize, host_bytes: usize| {
        let host = text(&"h".repeat(host_bytes));
        let listener = |number| Listener::default().with_name(text(&format!("L{number}"))).with_host(host.clone());
        registration(9, 1).with_listeners((0..count).map(listener).collect())
    };
    let before = controller.image().position;
    for (rule, request) in [
        ("a negative id", registration(9, 1).with_broker_id(messages::BrokerId(-1))),
        ("1,001 directories", with_directories(1001)),
        ("1,001 listeners", with_listeners(1001, 1)),
        ("more than 1 MiB", with_listeners(33, 32_000)),
    ] {
        assert_eq!(controller.broker_registration(request).await.error_code, 119, "{rule}");
    }
    let long = messages::controller_registration_request::Listener::default().with_host(text(&"h".repeat(32_000)));
    let of_controller = messages::ControllerRegistrationRequest::default();
    for request in [of_controller.clone().with_controller_id(-1), of_controller.with_listeners(vec![long; 33])] {
        assert_eq!(controller.controller_registration(request).await.error_code, 119);
    }
    assert_eq!(controller.image().position, before);
    assert_eq!(controller.broker_registration(with_directories(1000)).await.error_code, 0);
}

#[tokio::test]
async fn heartbeats_and_producer_ids_need_the_current_broker_epoch() {
    let folder = tempfile::tempdir().unwrap();
    let (controller, _) = controller(folder.path()).await;
    assert_eq!(controller.broker_heartbeat(heartbeat(9, 0)).await.error_code, 77);
    let epoch = register(&controller, 9).await;
    assert_eq!(controller.broker_heartbeat(heartbeat(9, epoch - 1)).await.error_code, 77);
    let behind = controller.broker_heartbeat(heartbeat(9, epoch).with_current_metadata_offset(epoch - 1)).await;
    assert_eq!((behind.error_code, behind.is_caught_up, behind.is_fenced), (0, false, true));

    let request =
        |epoch| AllocateProducerIdsRequest::default().with_broker_id(messages::BrokerId(9)).with_broker_epoch(epoch);
    assert_eq!(controller.allocate_producer_ids_for(request(epoch - 1)).await.error_code, 77);
    for start in [0, 1000] {
        let block = controller.allocate_producer_ids_for(request(epoch)).await;
        assert_eq!((block.error_code, block.producer_id_start.0, block.producer_id_len), (0, start, 1000));
    }
}

#[tokio::test]
async fn changes_of_isrs_are_rejected_with_kafkas_errors() {
    let folder = tempfile::tempdir().unwrap();
    let (controller, _) = controller(folder.path()).await;
    let (one, two) = (live(&controller, 7).await, live(&controller, 8).await);
    let fenced = register(&controller, 9).await;
    let topic = NewTopic { name: "a".into(), assignments: vec![(0, vec![7, 8, 9])], ..NewTopic::default() };
    controller.create_topics(vec![topic], Mode::Apply, &mut MutationQuota::unlimited()).await.unwrap();
    let topic = controller.image().topic("a").unwrap().id.0;

    let member = |(id, epoch): &(i32, i64)| {
        BrokerState::default().with_broker_id(messages::BrokerId(*id)).with_broker_epoch(*epoch)
    };
    let isr = |members: &[(i32, i64)]| {
        PartitionData::default().with_new_isr_with_epochs(members.iter().map(member).collect())
    };
    let alter = async |(sender, epoch): (i32, i64), topic: Uuid, wanted: PartitionData| {
        let topics = vec![TopicData::default().with_topic_id(topic).with_partitions(vec![wanted])];
        let sender = AlterPartitionRequest::default().with_broker_id(messages::BrokerId(sender));
        let response = controller.alter_partition(sender.with_broker_epoch(epoch).with_topics(topics)).await;
        response.topics.first().map_or(response.error_code, |topic| topic.partitions[0].error_code)
    };
    let both = isr(&[(7, one), (8, two)]);
    let leader = (7, one);
    for (rule, sender, topic, wanted, code) in [
        ("an old broker epoch of the sender", (7, one - 1), topic, both.clone(), 77),
        ("an unknown topic id", leader, Uuid::from_u128(5), both.clone(), 100),
        ("an unknown partition", leader, topic, both.clone().with_partition_index(5), 3),
        ("sent by a follower", (8, two), topic, both.clone(), 42),
        ("the leader is missing", leader, topic, isr(&[(8, two)]), 42),
        ("a member that is no replica", leader, topic, isr(&[leader, (10, -1)]), 42),
        ("a fenced member", leader, topic, isr(&[leader, (9, fenced)]), 107),
        ("a member with an old broker epoch", leader, topic, isr(&[leader, (8, two - 1)]), 107),
        ("a newer partition epoch", leader, topic, both.clone().with_partition_epoch(9), 41),
        ("a newer leader epoch", leader, topic, both.clone().with_leader_epoch(9), 41),
        ("a recovery that nothing began", leader, topic, isr(&[leader]).with_leader_recovery_state(1), 42),
        ("a valid change", leader, topic, isr(&[leader]), 0),
        ("an old partition epoch", leader, topic, both, 95),
    ] {
        assert_eq!(alter(sender, topic, wanted).await, code, "{rule}");
    }
}

#[tokio::test]
async fn directories_of_unknown_replicas_are_rejected() {
    use messages::assign_replicas_to_dirs_request as request;
    let folder = tempfile::tempdir().unwrap();
    let (controller, _) = controller(folder.path()).await;
    let epoch = live(&controller, 7).await;
    let partitions = vec![request::PartitionData::default()];
    let topic = request::TopicData::default().with_topic_id(Uuid::from_u128(5)).with_partitions(partitions);
    let lost = request::DirectoryData::default().with_id(directory_id::LOST).with_topics(vec![topic]);
    let request =
        AssignReplicasToDirsRequest::default().with_broker_id(messages::BrokerId(7)).with_directories(vec![lost]);
    assert_eq!(controller.assign_replicas_to_dirs(request.clone()).await.error_code, 77);
    let response = controller.assign_replicas_to_dirs(request.with_broker_epoch(epoch)).await;
    assert_eq!(response.directories[0].topics[0].partitions[0].error_code, 100);
}
