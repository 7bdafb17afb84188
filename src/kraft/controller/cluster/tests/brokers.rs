//! Changes of partitions when brokers register, stop, crash or lose a disk.

use super::*;
use crate::membership::IsrExit;
use crate::metadata::directory_id;

#[test]
fn a_fenced_broker_leaves_all_isrs_and_its_leaderships_move() {
    let mut cluster = Cluster::new(3);
    cluster.create("a", &[&[1, 2, 3]]);
    cluster.fence(1);
    assert_eq!(cluster.state("a"), (2, vec![2, 3], vec![]));
    assert_eq!(cluster.partition("a").leader_epoch.0, 1);
    cluster.fence(3);
    assert_eq!(cluster.state("a"), (2, vec![2], vec![]));
    assert_eq!(cluster.partition("a").leader_epoch.0, 1, "a smaller ISR is no election");
}

#[test]
fn a_broker_leaves_an_isr_at_its_request_and_stays_eligible_but_the_last_one_stays() {
    let mut cluster = Cluster::with_elr(3, 2);
    let topic = cluster.create("a", &[&[1, 2, 3]]);
    let leave = |cluster: &mut Cluster, id: i32, partition_epoch| {
        let fields = IsrExit::to_fields(&[IsrExit { topic, index: PartitionIndex(0), partition_epoch }]);
        let state = cluster.beat(id, |request| request.with_unknown_tagged_fields(fields.clone()));
        assert_eq!(state, BrokerState::Unfenced);
        cluster.partition("a").partition_epoch
    };
    let first = cluster.partition("a").partition_epoch;
    let second = leave(&mut cluster, 1, first);
    assert_eq!(cluster.state("a"), (2, vec![2, 3], vec![]));
    assert_eq!(leave(&mut cluster, 2, first), second, "the request is based on an earlier ISR");
    let third = leave(&mut cluster, 2, second);
    assert_eq!(cluster.state("a"), (3, vec![3], vec![2]));
    assert_eq!(leave(&mut cluster, 3, third), third);
}

#[test]
fn without_elr_the_last_member_of_an_isr_stays_listed_and_leads_again() {
    let mut cluster = Cluster::new(2);
    cluster.create("a", &[&[1, 2]]);
    cluster.fence(2);
    cluster.fence(1);
    assert_eq!(cluster.state("a"), (-1, vec![1], vec![]));
    assert_eq!(cluster.beat(2, |request| request), BrokerState::Unfenced);
    assert_eq!(cluster.state("a"), (-1, vec![1], vec![]), "2 lacks records");
    cluster.beat(1, |request| request);
    assert_eq!(cluster.state("a"), (1, vec![1], vec![]));
}

#[test]
fn a_new_process_is_fenced_and_its_epoch_precedes_the_clean_up() {
    let mut cluster = Cluster::new(2);
    cluster.create("a", &[&[1, 2]]);
    let end = cluster.image.position.offset.0;
    let epoch = cluster.register(1, 2, -1);
    assert_eq!((epoch.0, cluster.image.position.offset.0), (end, end + 2));
    assert!(cluster.broker(1).fenced);
    assert_eq!(cluster.state("a"), (2, vec![2], vec![]));
    cluster.beat(1, |request| request);

    let end = cluster.image.position.offset.0;
    assert_eq!(cluster.register(1, 2, -1), epoch, "the same process");
    assert!(!cluster.broker(1).fenced);
    assert_eq!(cluster.image.position.offset.0, end);
}

#[test]
fn a_crashed_broker_is_no_eligible_leader_replica() {
    let elr = |previous_epoch: fn(i64) -> i64| {
        let mut cluster = Cluster::with_elr(3, 2);
        cluster.create("a", &[&[1, 2, 3]]);
        cluster.fence(3);
        cluster.fence(2);
        assert_eq!(cluster.state("a"), (1, vec![1], vec![2]), "3 left while there were enough replicas");
        let epoch = cluster.broker(2).epoch.0;
        cluster.register(2, 2, previous_epoch(epoch));
        cluster.state("a").2
    };
    assert_eq!(elr(|epoch| epoch), [2], "a clean stop");
    assert_eq!(elr(|_| -1), Vec::<i32>::new(), "a crash");
}

#[test]
fn a_controlled_shutdown_moves_leaderships_before_the_broker_may_stop() {
    let mut cluster = Cluster::new(2);
    cluster.create("a", &[&[1, 2]]);
    let stop = |request: BrokerHeartbeatRequest| request.with_want_shut_down(true);
    assert_eq!(cluster.beat(1, stop), BrokerState::InControlledShutdown);
    assert_eq!(cluster.state("a"), (2, vec![2], vec![]));
    assert!(cluster.broker(1).in_controlled_shutdown && !cluster.broker(1).fenced);
    assert_eq!(cluster.alter_isr("a", &[2, 1]), 107, "it cannot return to the ISR");
    assert_eq!(cluster.beat(1, stop), BrokerState::ShutdownNow);
    assert!(cluster.broker(1).fenced);

    let end = cluster.image.position.offset;
    assert_eq!(cluster.beat(1, stop), BrokerState::ShutdownNow);
    assert_eq!(cluster.image.position.offset, end, "a fenced broker needs no record");
    cluster.create("b", &[&[2]]);
    assert_eq!(cluster.beat(2, stop), BrokerState::InControlledShutdown);
    assert_eq!(cluster.state("b"), (-1, vec![2], vec![]));
}

#[test]
fn a_broker_that_leads_nothing_may_stop_at_once() {
    let mut cluster = Cluster::new(2);
    cluster.create("a", &[&[1, 2]]);
    assert_eq!(cluster.beat(2, |request| request.with_want_shut_down(true)), BrokerState::ShutdownNow);
    assert_eq!(cluster.state("a"), (1, vec![1], vec![]));
}

#[test]
fn replicas_in_an_offline_directory_leave_the_isr_and_the_others_stay() {
    let mut cluster = Cluster::new(2);
    let dirs = vec![directory(1), directory(77)];
    let request = registration(1, 2).with_log_dirs(dirs);
    let decision = decide_broker(&cluster.image, &cluster.settings, &request, |_| false);
    cluster.apply(decision.unwrap());
    cluster.beat(1, |request| request);
    for topic in ["a", "b"] {
        cluster.create(topic, &[&[1, 2]]);
        assert_eq!(cluster.partition(topic).directory(BrokerId(1)), Some(directory_id::UNASSIGNED));
    }
    assign(&mut cluster, "a", directory(1));
    assign(&mut cluster, "b", directory(77));
    cluster.beat(1, |request| request.with_offline_log_dirs(vec![directory(77)]));
    assert_eq!((cluster.state("a").0, cluster.state("b")), (1, (2, vec![2], vec![])));
    assert_eq!(cluster.broker(1).log_dirs, [directory(1)]);
    assign(&mut cluster, "a", directory(77));
    assert_eq!(cluster.state("a"), (2, vec![2], vec![]), "the broker chose the directory before it went offline");
}

fn assign(cluster: &mut Cluster, topic: &str, directory: Uuid) {
    use messages::assign_replicas_to_dirs_request::{DirectoryData, PartitionData, TopicData};
    let topic = TopicData::default()
        .with_topic_id(cluster.image.topic(topic).unwrap().id.0)
        .with_partitions(vec![PartitionData::default(), PartitionData::default().with_partition_index(9)]);
    let request = AssignReplicasToDirsRequest::default()
        .with_broker_id(messages::BrokerId(1))
        .with_broker_epoch(cluster.broker(1).epoch.0)
        .with_directories(vec![DirectoryData::default().with_id(directory).with_topics(vec![topic])]);
    let decision = directories::decide(&cluster.image, &cluster.settings, &request);
    let answer = cluster.apply(decision.unwrap());
    let codes: Vec<i16> = answer[0].topics[0].partitions.iter().map(|partition| partition.error_code).collect();
    assert_eq!(codes, [0, 3]);
}

#[test]
fn cordoned_directories_are_stored_and_get_no_replicas() {
    let mut cluster = Cluster::new(2);
    cluster.apply((vec![FeatureLevelRecord { name: "metadata.version".into(), feature_level: 30 }.into()], ()));
    cluster.beat(1, |request| request.with_cordoned_log_dirs(Some(vec![directory(1)])));
    assert_eq!(cluster.broker(1).cordoned_log_dirs, Some(vec![directory(1)]));
    let placed = crate::controller::placement::place(&cluster.image, 4, 1, 7).unwrap();
    assert!(placed.iter().all(|partition| *partition.replicas == [BrokerId(2)]));
}

#[test]
fn an_unregistered_broker_leaves_its_isrs() {
    let mut cluster = Cluster::new(2);
    cluster.create("a", &[&[1, 2]]);
    let decision = registration::decide_removal(&cluster.image, &cluster.settings, BrokerId(1));
    cluster.apply(decision.unwrap());
    assert_eq!(cluster.state("a"), (2, vec![2], vec![]));
    assert!(!cluster.image.brokers.contains_key(&BrokerId(1)));
}

#[test]
fn a_second_copy_is_needed_where_one_of_three_replicas_could_commit_alone() {
    let is_needed = |cluster: &Cluster, id: i32| {
        Changes::new(&cluster.image, &cluster.settings).is_needed_as_second_copy(BrokerId(id))
    };
    let mut cluster = Cluster::with_elr(4, 1);
    cluster.create("a", &[&[1, 2, 3]]);
    cluster.create("b", &[&[4, 3]]);
    assert_eq!([1, 2, 3, 4].map(|id| is_needed(&cluster, id)), [false; 4]);
    cluster.fence(1);
    assert_eq!([1, 2, 3, 4].map(|id| is_needed(&cluster, id)), [false, true, true, false]);
    cluster.settings.min_insync_replicas = 2;
    assert!(!is_needed(&cluster, 2));
}
