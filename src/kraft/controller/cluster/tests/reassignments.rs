//! Reassignments, from the request to the last new replica.

use super::*;
use messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;

/// The request for a reassignment of a topic's first partition, or for its cancellation.
pub(super) fn request(
    topic: &str,
    target: Option<&[i32]>,
    may_change_factor: bool,
) -> AlterPartitionReassignmentsRequest {
    let target = target.map(|target| target.iter().copied().map(messages::BrokerId).collect());
    let partitions = vec![ReassignablePartition::default().with_replicas(target)];
    let topic = ReassignableTopic::default().with_name(messages::TopicName(text(topic))).with_partitions(partitions);
    AlterPartitionReassignmentsRequest::default()
        .with_allow_replication_factor_change(may_change_factor)
        .with_topics(vec![topic])
}

/// Returns the error code.
pub(super) fn alter(cluster: &mut Cluster, target: Option<&[i32]>, may_change_factor: bool) -> i16 {
    let request = request("a", target, may_change_factor);
    let decision = reassignment::decide(&cluster.image, &cluster.settings, &request);
    cluster.apply(decision)[0].partitions[0].error_code
}

fn replicas(cluster: &Cluster) -> (Vec<i32>, Vec<i32>, Vec<i32>) {
    let partition = cluster.partition("a");
    let placement = &partition.placement;
    (numbers(&partition.replicas), numbers(&placement.adding), numbers(&placement.removing))
}

fn ongoing(cluster: &Cluster, partitions: Option<Vec<i32>>) -> usize {
    let topics = partitions.map(|partitions| {
        let topic = ListPartitionReassignmentsTopics::default().with_name(messages::TopicName(text("a")));
        vec![topic.with_partition_indexes(partitions)]
    });
    let request = ListPartitionReassignmentsRequest::default().with_topics(topics);
    reassignment::list(&cluster.image, &request).len()
}

#[test]
fn a_reassignment_ends_when_the_last_new_replica_is_in_sync() {
    let mut cluster = Cluster::new(4);
    cluster.create("a", &[&[1, 2]]);
    assert_eq!(alter(&mut cluster, Some(&[3, 4]), true), 0);
    assert_eq!(replicas(&cluster), (vec![3, 4, 1, 2], vec![3, 4], vec![1, 2]));
    assert_eq!(cluster.partition("a").directory(BrokerId(3)), Some(directory(3)));
    assert_eq!(
        [ongoing(&cluster, None), ongoing(&cluster, Some(vec![0])), ongoing(&cluster, Some(vec![1]))],
        [1, 1, 0]
    );
    assert_eq!(cluster.alter_isr("a", &[1, 2, 3]), 0);
    assert_eq!(replicas(&cluster).0.len(), 4);
    let epoch = cluster.partition("a").leader_epoch.0;
    assert_eq!(cluster.alter_isr("a", &[1, 2, 3, 4]), 108, "the sender no longer leads");
    assert_eq!(replicas(&cluster), (vec![3, 4], vec![], vec![]));
    assert_eq!(cluster.state("a"), (3, vec![3, 4], vec![]));
    assert_eq!((cluster.partition("a").leader_epoch.0, ongoing(&cluster, None)), (epoch + 1, 0));
}

#[test]
fn fewer_replicas_must_all_be_in_sync_first() {
    let mut cluster = Cluster::new(3);
    cluster.create("a", &[&[1, 2, 3]]);
    assert_eq!(cluster.alter_isr("a", &[1, 2]), 0);
    let epoch = cluster.partition("a").leader_epoch.0;
    assert_eq!(alter(&mut cluster, Some(&[1, 3]), true), 0);
    assert_eq!(replicas(&cluster), (vec![1, 3, 2], vec![], vec![2]));
    assert_eq!(cluster.alter_isr("a", &[1, 2, 3]), 0);
    assert_eq!(replicas(&cluster), (vec![1, 3], vec![], vec![]));
    assert_eq!(cluster.partition("a").leader_epoch.0, epoch + 1, "the epoch fences the removed replica");
    assert_eq!(cluster.state("a"), (1, vec![1, 3], vec![]));
}

#[test]
fn a_new_order_of_replicas_applies_at_once() {
    let mut cluster = Cluster::new(2);
    cluster.create("a", &[&[1, 2]]);
    assert_eq!(alter(&mut cluster, Some(&[2, 1]), true), 0);
    assert_eq!(replicas(&cluster), (vec![2, 1], vec![], vec![]));
    assert_eq!(cluster.state("a").0, 1);
}

#[test]
fn a_cancelled_reassignment_returns_to_the_old_replicas() {
    let mut cluster = Cluster::new(4);
    cluster.create("a", &[&[1, 2]]);
    assert_eq!(alter(&mut cluster, None, true), 85);
    alter(&mut cluster, Some(&[2, 3, 4]), true);
    assert_eq!(cluster.alter_isr("a", &[1, 2, 3]), 0);
    assert_eq!(alter(&mut cluster, Some(&[2, 3, 4]), true), 0, "the same again");
    assert_eq!(replicas(&cluster), (vec![2, 3, 4, 1], vec![3, 4], vec![1]));
    assert_eq!(alter(&mut cluster, None, true), 0);
    assert_eq!(replicas(&cluster), (vec![2, 1], vec![], vec![]));
    assert_eq!(cluster.state("a"), (1, vec![1, 2], vec![]));
}

#[test]
fn a_later_reassignment_replaces_the_one_in_progress() {
    for next in [Some(&[2, 3][..]), Some(&[1, 2]), None] {
        let mut cluster = Cluster::new(4);
        cluster.create("a", &[&[1, 2]]);
        alter(&mut cluster, Some(&[3, 4]), true);
        assert_eq!(cluster.alter_isr("a", &[1, 2, 3]), 0);
        assert_eq!(alter(&mut cluster, Some(&[2, 4]), true), 0);
        assert_eq!(alter(&mut cluster, next, true), 0);
        let expected = next.unwrap_or(&[2, 1]);
        assert_eq!(replicas(&cluster), (expected.to_vec(), vec![], vec![]));
        assert_eq!(cluster.partition("a").isr.len(), 2);
    }
}

#[test]
fn a_cancellation_that_would_lose_records_needs_unclean_elections() {
    let mut cluster = Cluster::new(3);
    cluster.create("a", &[&[1]]);
    alter(&mut cluster, Some(&[2, 3]), true);
    assert_eq!(cluster.alter_isr("a", &[1, 2]), 0);
    cluster.fence(1);
    assert_eq!(cluster.state("a"), (2, vec![2], vec![]));
    assert_eq!(alter(&mut cluster, None, true), 39);
    cluster.beat(1, |request| request);
    cluster.allow_unclean_elections("a");
    assert_eq!(alter(&mut cluster, None, true), 0);
    assert_eq!(cluster.state("a"), (1, vec![1], vec![]));
    assert!(cluster.partition("a").placement.is_recovering, "the election is unclean");
}

/// A move from brokers 1 and 2 to 3 and 4, in which 1 and 3 have acknowledged records without 2.
fn relying_on_a_new_replica() -> Cluster {
    let mut cluster = Cluster::with_elr(4, 2);
    cluster.create("a", &[&[1, 2]]);
    alter(&mut cluster, Some(&[3, 4]), true);
    assert_eq!(cluster.alter_isr("a", &[1, 3]), 0);
    cluster
}

#[test]
fn a_cancellation_that_leaves_too_few_copies_is_refused() {
    let mut cluster = relying_on_a_new_replica();
    assert_eq!(alter(&mut cluster, None, true), 39);
    cluster.fence(3);
    assert_eq!(alter(&mut cluster, None, true), 39, "the eligible replica still has the records");
    cluster.allow_unclean_elections("a");
    assert_eq!(alter(&mut cluster, None, true), 39, "no election is needed");
}

fn unregister(cluster: &mut Cluster, id: i32) {
    let decision = registration::decide_removal(&cluster.image, &cluster.settings, BrokerId(id));
    cluster.apply(decision.unwrap());
}

#[test]
fn a_copy_on_an_unregistered_broker_blocks_no_cancellation() {
    let mut cluster = relying_on_a_new_replica();
    cluster.fence(3);
    unregister(&mut cluster, 3);
    assert_eq!(alter(&mut cluster, None, true), 0);
    assert_eq!(replicas(&cluster), (vec![1, 2], vec![], vec![]));
}

#[test]
fn a_reassignment_in_progress_may_keep_an_unregistered_replica() {
    let mut cluster = Cluster::with_elr(5, 2);
    cluster.create("a", &[&[1, 2, 5]]);
    alter(&mut cluster, Some(&[1, 3, 4]), true);
    assert_eq!(cluster.alter_isr("a", &[1, 3]), 0);
    unregister(&mut cluster, 4);
    unregister(&mut cluster, 5);
    for target in [&[5][..], &[1, 5, 5], &[1, 3, 4]] {
        assert_eq!(alter(&mut cluster, Some(target), true), 39, "{target:?}");
    }
    assert_eq!(alter(&mut cluster, Some(&[1, 3, 5]), true), 0);
    assert_eq!(replicas(&cluster), (vec![1, 3, 5], vec![], vec![]));
}

#[test]
fn a_reassignment_that_leaves_too_few_copies_waits_for_another_replica() {
    for target in [[1, 2], [3, 2]] {
        let mut cluster = relying_on_a_new_replica();
        assert_eq!(alter(&mut cluster, Some(&target), true), 0);
        assert_eq!(ongoing(&cluster, None), 1);
        assert_eq!(cluster.partition("a").isr.len(), 2);
        cluster.alter_isr("a", &[1, 2, 3]);
        assert_eq!(replicas(&cluster), (target.to_vec(), vec![], vec![]));
    }
}

#[test]
fn a_reassignment_ends_below_the_minimum_if_it_reduces_no_copies() {
    for mut cluster in [Cluster::with_elr(3, 2), Cluster::new(3)] {
        cluster.settings.min_insync_replicas = 2;
        cluster.create("a", &[&[1, 2]]);
        cluster.fence(2);
        alter(&mut cluster, Some(&[3, 2]), true);
        cluster.alter_isr("a", &[1, 3]);
        assert_eq!(replicas(&cluster), (vec![3, 2], vec![], vec![]));
    }
}

#[test]
fn invalid_targets_are_rejected_with_kafkas_errors() {
    let mut cluster = Cluster::new(3);
    cluster.create("a", &[&[1, 2]]);
    for target in [&[][..], &[1, 1], &[1, 9]] {
        assert_eq!(alter(&mut cluster, Some(target), true), 39, "{target:?}");
    }
    assert_eq!(alter(&mut cluster, Some(&[1]), false), 38);
    assert_eq!(alter(&mut cluster, Some(&[1, 3]), false), 0);
    assert_eq!(alter(&mut cluster, Some(&[3, 2]), false), 0, "the factor is that of the target");
}

#[test]
fn a_reassignment_ends_when_its_only_new_replica_is_elected_uncleanly() {
    let mut cluster = Cluster::new(2);
    cluster.create("a", &[&[1]]);
    cluster.allow_unclean_elections("a");
    assert_eq!(alter(&mut cluster, Some(&[2]), true), 0);
    cluster.fence(1);
    assert_eq!((cluster.state("a").0, replicas(&cluster)), (2, (vec![2], vec![], vec![])));
    assert!(cluster.partition("a").placement.is_recovering, "the old broker must not delete its records");
}

#[test]
fn fewer_replicas_of_the_first_partition_cost_the_others_no_eligible_replica() {
    let mut cluster = Cluster::with_elr(3, 2);
    cluster.create("a", &[&[1, 2, 3], &[1, 2, 3]]);
    assert_eq!(alter(&mut cluster, Some(&[2]), true), 0);
    assert_eq!(replicas(&cluster), (vec![2], vec![], vec![]));
    for id in [3, 2, 1] {
        cluster.fence(id);
    }
    cluster.beat(2, |request| request);
    let second = &cluster.image.topic("a").unwrap().partitions[1];
    assert_eq!(second.leader, Some(BrokerId(2)));
    assert_eq!(numbers(&second.placement.eligible), [1]);
}

/// A cluster whose brokers have these boot ids, with a partition on `replicas`.
fn on_machines(boot_ids: &[Option<&str>], replicas: &[i32]) -> Cluster {
    let mut cluster = Cluster::with_elr(boot_ids.len() as i32, 1);
    for (broker, boot_id) in cluster.image.brokers.values_mut().zip(boot_ids) {
        broker.features.extend(boot_id.map(crate::metadata::SupportedFeature::for_boot_id));
    }
    cluster.create("a", &[replicas]);
    cluster
}

/// A broker reports that it has synced its replica this many partition epochs ago.
fn report_synced(cluster: &mut Cluster, id: i32, age: i32) {
    let epoch = crate::types::PartitionEpoch(cluster.partition("a").partition_epoch.0 - age);
    let synced = [(cluster.image.topic("a").unwrap().id, PartitionIndex(0), epoch)];
    let decision = reassignment::decide_synced(&cluster.image, &cluster.settings, BrokerId(id), &synced);
    cluster.apply(decision);
}

#[test]
fn only_a_move_that_leaves_the_isr_on_one_known_machine_waits_for_a_disk() {
    for (target, waits) in
        [(&[1, 2][..], true), (&[3], true), (&[1, 3], false), (&[4], false), (&[1, 4], false), (&[4, 5], false)]
    {
        let mut cluster = on_machines(&[Some("a"), Some("a"), Some("b"), None, None], &[1, 2, 3, 4, 5]);
        assert_eq!(alter(&mut cluster, Some(target), true), 0);
        assert_eq!(ongoing(&cluster, None), usize::from(waits), "{target:?}");
    }
    let mut cluster = on_machines(&[Some("a"); 2], &[1]);
    alter(&mut cluster, Some(&[1, 2]), true);
    cluster.alter_isr("a", &[1, 2]);
    assert_eq!(ongoing(&cluster, None), 0, "no replica is removed");
}

#[test]
fn a_move_to_one_machine_ends_with_a_current_report_of_a_replica_that_stays_in_sync() {
    let mut cluster = on_machines(&[Some("a"), Some("b"), Some("c")], &[1, 2]);
    cluster.fence(2);
    alter(&mut cluster, Some(&[3, 2]), true);
    report_synced(&mut cluster, 3, 0);
    assert_eq!(cluster.alter_isr("a", &[1, 3]), 0);
    for (id, age) in [(1, 0), (2, 0), (3, 1)] {
        report_synced(&mut cluster, id, age);
        assert_eq!(ongoing(&cluster, None), 1, "broker {id}");
    }
    report_synced(&mut cluster, 3, 0);
    assert_eq!((replicas(&cluster), cluster.state("a")), ((vec![3, 2], vec![], vec![]), (3, vec![3], vec![])));
}

#[test]
fn a_move_to_one_machine_ends_below_the_minimum_while_a_replica_that_stays_is_down() {
    let mut cluster = on_machines(&[Some("a"); 3], &[1, 2]);
    cluster.settings.min_insync_replicas = 2;
    cluster.fence(2);
    alter(&mut cluster, Some(&[3, 2]), true);
    cluster.alter_isr("a", &[1, 3]);
    assert_eq!(replicas(&cluster), (vec![3, 2], vec![], vec![]));
}

#[test]
fn a_cancellation_that_leaves_the_isr_on_one_machine_waits_for_a_disk() {
    let mut cluster = on_machines(&[Some("a"), Some("b"), Some("c")], &[1]);
    alter(&mut cluster, Some(&[2, 3]), true);
    assert_eq!(cluster.alter_isr("a", &[1, 2]), 0);
    for _ in 0..2 {
        assert_eq!(alter(&mut cluster, None, true), 0);
        assert_eq!(replicas(&cluster), (vec![1, 2, 3], vec![2, 3], vec![2, 3]));
    }
    report_synced(&mut cluster, 1, 0);
    assert_eq!((replicas(&cluster), cluster.state("a")), ((vec![1], vec![], vec![]), (1, vec![1], vec![])));

    let mut cluster = on_machines(&[Some("a"); 2], &[1, 2]);
    alter(&mut cluster, Some(&[2]), true);
    assert_eq!(alter(&mut cluster, None, true), 0);
    assert_eq!(replicas(&cluster), (vec![2, 1], vec![], vec![]), "no replica is removed");
}
