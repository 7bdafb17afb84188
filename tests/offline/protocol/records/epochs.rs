//! OffsetForLeaderEpoch (key 23), versions 2–4, and leader epochs after a restart (KIP-101, KIP-279, KIP-320).

use kafka_protocol::ResponseError;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::offset_for_leader_epoch_response::EpochEndOffset;
use kafka_protocol::messages::{BrokerId, DeleteRecordsRequest, OffsetForLeaderEpochRequest};

use crate::protocol::connect;
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::requests::{Topic, batches, fetch, fetch_request, produce_at, the_partition, wait_until_led};

fn end_of_epoch(
    client: &mut Client,
    version: i16,
    topic: &Topic,
    partition: i32,
    current_leader_epoch: i32,
    leader_epoch: i32,
) -> EpochEndOffset {
    let entry = OffsetForLeaderPartition::default()
        .with_partition(partition)
        .with_current_leader_epoch(current_leader_epoch)
        .with_leader_epoch(leader_epoch);
    let of_topic = OffsetForLeaderTopic::default().with_topic(topic.name.clone()).with_partitions(vec![entry]);
    let request = OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![of_topic]);
    let mut response = client.call(&request, version);
    assert_eq!(response.topics[0].topic, topic.name);
    response.topics[0].partitions.remove(0)
}

#[test]
fn kip_320_the_current_epoch_ends_at_the_log_end_offset_at_every_version() {
    let (_broker, mut client) = connect();
    let topic = Topic::create(&mut client, 1, &[]);
    produce_at(&mut client, &topic, 0, Batch::of(&["a", "b", "c"]).build(), 0);
    for version in 2..=4 {
        for current in [-1, 0] {
            let answer = end_of_epoch(&mut client, version, &topic, 0, current, 0);
            assert_eq!(
                (answer.error_code, answer.partition, answer.leader_epoch, answer.end_offset),
                (0, 0, 0, 3),
                "version {version}"
            );
        }
    }
}

#[test]
fn kip_279_an_epoch_that_never_existed_has_no_end_offset() {
    let (_broker, mut client) = connect();
    let topic = Topic::create(&mut client, 1, &[]);
    produce_at(&mut client, &topic, 0, Batch::of(&["a"]).build(), 0);
    for version in 2..=4 {
        let answer = end_of_epoch(&mut client, version, &topic, 0, -1, 7);
        assert_eq!((answer.error_code, answer.leader_epoch, answer.end_offset), (0, -1, -1), "version {version}");
    }
}

#[test]
fn offset_for_leader_epoch_rejects_unknown_partitions_and_epochs() {
    let (_broker, mut client) = connect();
    let topic = Topic::create(&mut client, 1, &[]);
    for version in 2..=4 {
        let unknown = ResponseError::UnknownTopicOrPartition.code();
        assert_eq!(end_of_epoch(&mut client, version, &topic, 1, -1, 0).error_code, unknown, "version {version}");
        assert_eq!(
            end_of_epoch(&mut client, version, &Topic::unknown(), 0, -1, 0).error_code,
            unknown,
            "version {version}"
        );
        let ahead = end_of_epoch(&mut client, version, &topic, 0, 3, 0);
        assert_eq!(ahead.error_code, ResponseError::UnknownLeaderEpoch.code(), "version {version}");
    }
}

#[test]
fn kip_101_a_kill_increases_the_epoch_and_the_old_one_is_fenced_with_a_known_end() {
    let mut broker = Broker::start_ours(&[]);
    let mut client = broker.client();
    let topic = Topic::create(&mut client, 1, &[]);
    produce_at(&mut client, &topic, 0, Batch::of(&["a", "b"]).build(), 0);
    broker.kill_and_restart(&[]);
    let mut client = Client::connect(broker.address());
    let epoch = wait_until_led(&mut client, &topic.name).partitions[0].leader_epoch;
    assert!(epoch > 0, "a leader that may have lost records needs a new epoch");
    produce_at(&mut client, &topic, 0, Batch::of(&["c"]).build(), 2);
    let stored = batches(&fetch(&mut client, 12, &topic, 0, 0));
    assert_eq!(
        stored.iter().map(|batch| batch.leader_epoch).collect::<Vec<_>>(),
        [0, epoch],
        "no acknowledged record was lost"
    );
    for version in 2..=4 {
        let old = end_of_epoch(&mut client, version, &topic, 0, epoch, 0);
        assert_eq!((old.error_code, old.leader_epoch, old.end_offset), (0, 0, 2), "version {version}");
        let fenced = end_of_epoch(&mut client, version, &topic, 0, 0, 0);
        assert_eq!(fenced.error_code, ResponseError::FencedLeaderEpoch.code(), "version {version}");
    }
    for version in 9..=18 {
        let mut request = fetch_request(version, &topic, &[(0, 0)]);
        request.topics[0].partitions[0].current_leader_epoch = 0;
        let fenced = the_partition(client.call(&request, version), version, &topic);
        assert_eq!(fenced.error_code, ResponseError::FencedLeaderEpoch.code(), "version {version}");
    }
}

#[test]
fn kip_595_a_deleted_offset_is_out_of_range_and_not_a_diverging_epoch() {
    let mut broker = Broker::start_ours(&[]);
    let mut client = broker.client();
    let topic = Topic::create(&mut client, 1, &[]);
    produce_at(&mut client, &topic, 0, Batch::of(&["a", "b", "c"]).build(), 0);
    // The log has no records of the epoch between the two kills.
    broker.kill_and_restart(&[]);
    let mut client = Client::connect(broker.address());
    let between = wait_until_led(&mut client, &topic.name).partitions[0].leader_epoch;
    broker.kill_and_restart(&[]);
    let mut client = Client::connect(broker.address());
    wait_until_led(&mut client, &topic.name);
    produce_at(&mut client, &topic, 0, Batch::of(&["d"]).build(), 3);
    let partition = DeleteRecordsPartition::default().with_partition_index(0).with_offset(2);
    let of_topic = DeleteRecordsTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition]);
    let request = DeleteRecordsRequest::default().with_topics(vec![of_topic]).with_timeout_ms(15000);
    assert_eq!(client.call(&request, 2).topics[0].partitions[0].error_code, 0);
    for version in 12..=18 {
        let mut from = |offset| {
            let mut request = fetch_request(version, &topic, &[(0, offset)]);
            request.topics[0].partitions[0].last_fetched_epoch = between;
            the_partition(client.call(&request, version), version, &topic)
        };
        let (deleted, there) = (from(1), from(2));
        assert_eq!(deleted.error_code, ResponseError::OffsetOutOfRange.code(), "version {version}");
        assert_eq!(deleted.diverging_epoch.end_offset, -1, "version {version}");
        assert_eq!((there.error_code, there.diverging_epoch.epoch), (0, 0), "version {version}");
        assert_eq!(there.diverging_epoch.end_offset, 3, "version {version}");
    }
}
