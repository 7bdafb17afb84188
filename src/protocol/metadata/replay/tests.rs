//! Replays a recorded metadata log: one controller and two brokers of Apache Kafka 4.3.
//!
//! The log contains two topics, one of them deleted; three ACLs, one of them removed; a SCRAM user, a quota and a default for all brokers.
//! Partition 0 of `orders` was reassigned to broker 2 alone, which then shut down cleanly.

use super::*;
use crate::metadata::{Change, EntityName, Event, QuotaEntity, ScramMechanism, SnapshotWriter};
use crate::record::BatchBuilder;

const LOG: &[u8] = include_bytes!("../../../../tests/data/kafka-4.3-cluster-metadata.log");

fn replay() -> Replay {
    Replay::new(ClusterId("recorded".into()))
}

fn recorded() -> ClusterImage {
    let mut replay = replay();
    replay.batches(LOG).unwrap();
    replay.changed_image().unwrap()
}

#[test]
fn the_log_of_a_real_cluster_is_replayed_into_an_image() {
    let image = recorded();
    let (one, two) = (BrokerId(1), BrokerId(2));
    assert_eq!(image.topics().map(|topic| topic.name.as_str()).collect::<Vec<_>>(), ["orders"]);
    let orders = image.topic("orders").unwrap();
    assert_eq!(orders.configs["min.insync.replicas"], "2");
    let partition = |index: usize| &orders.partitions[index];
    assert_eq!((partition(0).leader, &*partition(0).replicas, &*partition(0).isr), (None, &[two][..], &[][..]));
    assert_eq!((partition(1).leader, partition(1).replicas.len(), &*partition(1).isr), (Some(one), 2, &[one][..]));
    let placement = &partition(0).placement;
    assert_eq!((placement.eligible.contains(&two), placement.directories.len()), (true, 1));
    let (alive, gone) = (&image.brokers[&one], &image.brokers[&two]);
    assert_eq!((alive.fenced, alive.in_controlled_shutdown, alive.endpoints[0].port), (false, false, 9001));
    assert!(gone.fenced);
    assert!(alive.epoch.0 > 0 && alive.epoch != gone.epoch);
    let principals: Vec<&str> = image.acls.iter().map(|acl| acl.principal.as_str()).collect();
    assert_eq!(principals, ["User:bob"]);
    assert!(image.scram_users["carol"].contains_key(&ScramMechanism::Sha256));
    let carol =
        QuotaEntity { user: Some(EntityName::Named("carol".into())), client_id: Some(EntityName::Default), ip: None };
    assert_eq!(image.client_quotas[&carol]["producer_byte_rate"].0, 1024.0);
    assert_eq!(image.default_broker_configs["log.cleaner.threads"], "2");
    assert_eq!((image.features["metadata.version"], image.features["transaction.version"]), (30, 2));
}

#[test]
fn partition_epochs_count_the_changes() {
    let orders = recorded().topic("orders").unwrap().clone();
    let epochs = |index: usize| (orders.partitions[index].leader_epoch.0, orders.partitions[index].partition_epoch.0);
    // DescribeTopicPartitions of an Apache Kafka broker returned the first pair.
    assert_eq!([epochs(0), epochs(1), epochs(2)], [(2, 2), (0, 1), (0, 1)]);
}

#[test]
fn the_image_does_not_depend_on_how_the_log_is_split() {
    let (mut replay, mut rest) = (replay(), LOG);
    while !rest.is_empty() {
        let (batch, behind) = rest.split_at(BatchView::parse(rest).unwrap().bytes().len());
        replay.batches(batch).unwrap();
        rest = behind;
    }
    assert_eq!(replay.changed_image().unwrap(), recorded());
    assert!(replay.changed_image().is_none(), "nothing has changed since");
}

#[test]
fn a_snapshot_restores_the_image_of_a_real_cluster() {
    let mut replay = replay();
    replay.batches(LOG).unwrap();
    let image = replay.image().clone();
    let mut snapshot = SnapshotWriter::new(image.position.epoch, replay.last_time(), &replay.quorum_records());
    snapshot.add(image.metadata_version(), image.records());
    let mut restored = self::replay();
    restored.snapshot(image.position, &snapshot.finish()).unwrap();
    assert_eq!(*restored.image(), image);
    assert_eq!(restored.voters(), replay.voters());
}

/// A batch with these record values.
fn batch(values: &[&[u8]]) -> Vec<u8> {
    let mut batch = BatchBuilder::new(Offset(7));
    for value in values {
        batch.append(TimestampMs(5), None, Some(value), &[]);
    }
    batch.build().to_vec()
}

/// A `TopicRecord` for topic `t`.
const TOPIC: &[u8] = &[1, 2, 0, 2, b't', 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 9, 0];
/// A `RemoveTopicRecord` for it.
const REMOVE_TOPIC: &[u8] = &[1, 9, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 9, 0];
const BEGIN: &[u8] = &[1, 23, 0, 0];
const END: &[u8] = &[1, 24, 0, 0];
const ABORT: &[u8] = &[1, 25, 0, 0];

#[test]
fn snapshots_keep_a_deletion_until_the_topic_is_restored() {
    let through_snapshot = |from: &Replay| {
        let (end, mut restored) = (from.image().position, replay());
        restored.snapshot(end, &SnapshotWriter::write_replay(from, end.epoch, &from.quorum_records())).unwrap();
        restored
    };
    let mut deleted = replay();
    deleted.batches(&batch(&[TOPIC])).unwrap();
    let id = deleted.image().topic("t").unwrap().id;
    deleted.batches(&batch(&[REMOVE_TOPIC])).unwrap();
    let mut later = through_snapshot(&through_snapshot(&deleted));
    assert!(later.timeline().has_deleted(id));
    assert_eq!((later.image(), later.timeline().events().count()), (deleted.image(), 0));
    later.batches(&batch(&[TOPIC])).unwrap();
    assert!(!through_snapshot(&later).timeline().has_deleted(id));
}

#[test]
fn a_metadata_transaction_takes_effect_when_it_ends_kip_868() {
    let mut aborted = replay();
    aborted.batches(&batch(&[BEGIN, TOPIC, ABORT])).unwrap();
    assert!(aborted.changed_image().is_none());
    let mut open = replay();
    open.batches(&batch(&[BEGIN, TOPIC])).unwrap();
    assert!(open.changed_image().is_none());
    open.batches(&batch(&[END])).unwrap();
    assert_eq!(open.changed_image().unwrap().topics().len(), 1);
}

/// A `PartitionRecord` for [`TOPIC`], with broker 1 as the only replica.
fn partition(index: i32) -> Vec<u8> {
    let (replicas, none, leader, epochs) = ([2, 0, 0, 0, 1], [1], [0, 0, 0, 1], [0; 8]);
    let (index, topic) = (index.to_be_bytes(), &TOPIC[5..21]);
    let fields: [&[u8]; 10] = [&[1, 3, 0], &index, topic, &replicas, &replicas, &none, &none, &leader, &epochs, &[0]];
    fields.concat()
}

#[test]
fn many_partitions_may_arrive_in_descending_order() {
    let mut replay = replay();
    replay.batches(&batch(&[TOPIC])).unwrap();
    for index in (1..10_000).rev() {
        replay.batches(&batch(&[&partition(index)])).unwrap();
    }
    let election = [&[1, 5, 0, 0, 0, 0, 7][..], &TOPIC[5..21], &[1, 1, 4, 0, 0, 0, 1][..]].concat();
    replay.batches(&batch(&[&election, &partition(0)])).unwrap();
    let partitions = &replay.image().topic("t").unwrap().partitions;
    assert_eq!(partitions.len(), 10_000);
    assert_eq!(partitions[7].leader_epoch.0, 1, "a change follows the record of its partition");
}

#[test]
fn an_unknown_record_ends_the_replay_with_a_hint() {
    let error = replay().batches(&batch(&[TOPIC, &[1, 99, 0, 0]])).unwrap_err();
    assert!(matches!(error, ReplayError::Unreadable { offset: Offset(8), .. }));
    assert!(error.to_string().contains("record type 99 is unknown. If the cluster was upgraded"), "{error}");
    let twice = replay().batches(&batch(&[TOPIC, TOPIC])).unwrap_err();
    assert!(matches!(twice, ReplayError::Inconsistent { offset: Offset(8), .. }), "{twice}");
    let mut damaged = batch(&[TOPIC]);
    *damaged.last_mut().unwrap() ^= 1;
    assert!(matches!(replay().batches(&damaged).unwrap_err(), ReplayError::Damaged { .. }));
}

#[test]
fn the_log_of_a_real_cluster_has_a_timeline_and_a_snapshot_has_none() {
    let mut replayed = replay();
    replayed.batches(LOG).unwrap();
    let of_nodes = replayed.timeline().events().filter(|event| event.change != Change::Partitions);
    let latest: Vec<&Event> = of_nodes.take(2).collect();
    assert_eq!(latest[0].change, Change::Fenced(BrokerId(2)));
    assert_eq!((&latest[1].change, latest[1].partitions.no_leader), (&Change::ShuttingDown(BrokerId(2)), 1));

    let image = replayed.image();
    let mut restored = replay();
    let snapshot = SnapshotWriter::write(image, image.position.epoch, replayed.last_time(), &replayed.quorum_records());
    restored.snapshot(image.position, &snapshot).unwrap();
    assert_eq!(restored.timeline().events().count(), 0);
}
