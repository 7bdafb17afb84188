//! A new leader epoch after an unclean stop, which lets consumers detect lost records (KIP-101, KIP-320).

use std::fs::File;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{BrokerId, DescribeQuorumRequest, OffsetForLeaderEpochRequest};

use crate::disk::commits::{commit_request, committed};
use crate::support::batch::Batch;
use crate::support::broker::{Broker, DATA};
use crate::support::files::damage::{before_power_failure, simulate_machine_crash};
use crate::support::files::directory::copy;
use crate::support::nodes::back_up;
use crate::support::programs::shell::Shell;
use crate::support::random::{Random, seed};
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, batches, fetch_request, metadata_request, new_group, new_producer, produce_at, the_partition, topic_name,
    values, wait_until_led,
};
use crate::support::wait_until;

/// The leader epoch and end offset of a successful response.
fn end_of(client: &mut Client, topic: &Topic, epoch: i32) -> (i32, i64) {
    let wanted = OffsetForLeaderPartition::default().with_current_leader_epoch(-1).with_leader_epoch(epoch);
    let of_topic = OffsetForLeaderTopic::default().with_topic(topic.name.clone()).with_partitions(vec![wanted]);
    let request = OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1)).with_topics(vec![of_topic]);
    let answer = client.call(&request, 4).topics[0].partitions.remove(0);
    assert_eq!(answer.error_code, 0);
    (answer.leader_epoch, answer.end_offset)
}

fn fetch_at(
    client: &mut Client,
    topic: &Topic,
    offset: i64,
    current: i32,
    last_fetched: i32,
) -> kafka_protocol::messages::fetch_response::PartitionData {
    let mut request = fetch_request(12, topic, &[(0, offset)]);
    request.topics[0].partitions[0].current_leader_epoch = current;
    request.topics[0].partitions[0].last_fetched_epoch = last_fetched;
    let response = client.call(&request, 12);
    the_partition(response, 12, topic)
}

fn epoch_now(client: &mut Client, topic: &Topic) -> i32 {
    wait_until_led(client, &topic.name).partitions[0].leader_epoch
}

#[test]
fn kip_320_a_kill_raises_the_leader_epoch_and_a_clean_stop_does_not() {
    let mut broker = Broker::start();
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    produce_at(&mut client, &topic, 0, Batch::of(&["a", "b", "c"]).build(), 0);
    assert_eq!(epoch_now(&mut client, &topic), 0);

    broker.kill_and_restart(&[]);
    let mut client = Client::connect(broker.address());
    assert_eq!(epoch_now(&mut client, &topic), 1);
    let fenced = fetch_at(&mut client, &topic, 0, 0, -1);
    assert_eq!(fenced.error_code, ResponseError::FencedLeaderEpoch.code());
    assert_eq!(values(&fetch_at(&mut client, &topic, 0, 1, -1)), ["a", "b", "c"]);
    let early = fetch_at(&mut client, &topic, 0, 2, -1);
    assert_eq!(early.error_code, ResponseError::UnknownLeaderEpoch.code());
    produce_at(&mut client, &topic, 0, Batch::of(&["d", "e"]).build(), 3);

    broker.kill_and_restart(&[]);
    let mut client = Client::connect(broker.address());
    assert_eq!(epoch_now(&mut client, &topic), 2);
    assert_eq!([0, 1, 2, 3].map(|epoch| end_of(&mut client, &topic, epoch)), [(0, 3), (1, 5), (2, 5), (-1, -1)]);

    broker.stop();
    broker.start_again(&[]);
    let mut client = Client::connect(broker.address());
    assert_eq!(epoch_now(&mut client, &topic), 2, "nothing was lost");
    let stored = batches(&fetch_at(&mut client, &topic, 0, 2, -1));
    assert_eq!(stored.iter().map(|batch| batch.leader_epoch).collect::<Vec<_>>(), [0, 1]);
}

/// The high watermark of the metadata log.
fn metadata_end(client: &mut Client) -> i64 {
    let partition = PartitionData::default().with_partition_index(0);
    let topic = TopicData::default().with_topic_name(topic_name("__cluster_metadata")).with_partitions(vec![partition]);
    let response = client.call(&DescribeQuorumRequest::default().with_topics(vec![topic]), 2);
    response.topics[0].partitions[0].high_watermark
}

#[test]
fn kip_320_a_kill_raises_the_epoch_of_every_partition_before_any_is_served() {
    let mut broker = Broker::start();
    let mut client = Client::connect(broker.address());
    let topics = [1, 7, 40].map(|partitions| Topic::create(&mut client, partitions, &[]));
    let mut end = metadata_end(&mut client);
    let mut grown_by = |client: &mut Client| metadata_end(client) - std::mem::replace(&mut end, metadata_end(client));
    broker.stop();
    broker.start_again(&[]);
    let after_a_stop = grown_by(&mut Client::connect(broker.address()));
    for raised_to in 1..3 {
        broker.kill_and_restart(&[]);
        // With the first request: no client can see the old epoch.
        let mut client = Client::connect(broker.address());
        let request = metadata_request(&topics.each_ref().map(|topic| &topic.name));
        let partitions = client.call(&request, 12).topics.into_iter().flat_map(|topic| topic.partitions);
        let led: Vec<_> = partitions.map(|partition| (partition.error_code, partition.leader_epoch)).collect();
        assert_eq!(led, [(0, raised_to); 48]);
        assert_eq!(grown_by(&mut client), after_a_stop + 48, "a record for each partition");
    }
}

#[test]
fn kip_320_a_consumer_of_lost_records_gets_the_offset_of_the_divergence() {
    let (mut broker, topic, log, kept_bytes) = before_power_failure();
    broker.kill();
    let file = File::options().write(true).open(&log).expect("the segment can be opened");
    file.set_len(kept_bytes).expect("the segment can be cut");
    crate::support::remove_journal(&broker.data());
    simulate_machine_crash(&broker.data());

    broker.start_again(&[]);
    let mut client = Client::connect(broker.address());
    produce_at(&mut client, &topic, 0, Batch::of(&["new", "new", "new"]).build(), 1);
    let diverged = fetch_at(&mut client, &topic, 3, 1, 0);
    assert_eq!(diverged.error_code, 0);
    assert_eq!((diverged.diverging_epoch.epoch, diverged.diverging_epoch.end_offset), (0, 1), "{diverged:?}");
    assert_eq!(end_of(&mut client, &topic, 0), (0, 1));
    assert_eq!(values(&fetch_at(&mut client, &topic, 1, 1, 0)), ["new", "new", "new"]);
}

#[test]
fn a_share_group_that_was_reset_to_lost_records_lacks_the_new_ones() {
    let (mut broker, topic, log, kept_bytes) = before_power_failure();
    Shell::new(broker.address()).output(&format!("klamm group seek g --share --to end -t {} -y", *topic.name));
    broker.kill();
    let file = File::options().write(true).open(&log).expect("the segment can be opened");
    file.set_len(kept_bytes).expect("the segment can be cut");
    crate::support::remove_journal(&broker.data());
    simulate_machine_crash(&broker.data());

    broker.start_again(&[]);
    produce_at(&mut Client::connect(broker.address()), &topic, 0, Batch::of(&["new"]).build(), 1);
    let shell = Shell::new(broker.address());
    wait_until("the new record is unfinished", || shell.run("klamm lag g --max 0").errors.contains("1 record behind"));
}

/// Commits an offset that was read in an epoch. Returns the offset that the group then has.
pub(super) fn commit_in(client: &mut Client, group: &str, topic: &Topic, epoch: i32, offset: i64) -> i64 {
    let mut request = commit_request(group, topic, offset);
    request.topics[0].partitions[0].committed_leader_epoch = epoch;
    committed(client, group, topic);
    assert_eq!(client.call(&request, 7).topics[0].partitions[0].error_code, 0);
    committed(client, group, topic)
}

#[test]
fn a_commit_within_the_log_is_stored_as_it_was_sent_after_any_start() {
    let random = &mut Random::new(seed(), 0);
    let mut broker = Broker::start_ours(&["offsets.topic.num.partitions=1"]);
    let (mut topics, mut producers) = (Vec::new(), Vec::new());
    new_group(&mut broker.client());
    for round in 0..8 {
        topics.push((Topic::create(&mut broker.client(), 1, &[]), 0));
        for (topic, end) in &mut topics {
            produce_at(&mut broker.client(), topic, 0, Batch::of(&["a"; 10]).build(), *end);
            *end += 10;
            for group in ["old", &format!("new-{round}")] {
                let (epoch, offset) = (*random.pick(&[-1, 0, 0, 1, 999, 9999]), *end - random.below(10_usize) as i64);
                assert_eq!(commit_in(&mut broker.client(), group, topic, epoch, offset), offset, "{round}, {epoch}");
            }
        }
        let producer = new_producer(&mut broker.client());
        assert!(!producers.contains(&producer));
        producers.push(producer);
        broker = match round % 4 {
            0 => start_copy(&mut broker),
            1 => Broker::start_in(back_up(&broker, &[]).0, &[]),
            failure => {
                broker.kill();
                (failure == 3).then(|| simulate_machine_crash(&broker.data()));
                Broker::start_in(broker.into_directory(), &[])
            }
        };
    }
}

#[test]
fn a_commit_beyond_the_log_end_is_lowered_after_a_restore_and_not_after_a_move() {
    let mut original = Broker::start_ours(&["offsets.topic.num.partitions=1"]);
    let old = Topic::create(&mut original.client(), 1, &[]);
    produce_at(&mut original.client(), &old, 0, Batch::of(&["a"; 2]).build(), 0);
    new_group(&mut original.client());
    let restored = Broker::start_in(back_up(&original, &[]).0, &[]);
    for (broker, expected) in [(restored, 2), (start_copy(&mut original), 42)] {
        let client = &mut broker.client();
        let new = Topic::create(client, 1, &[]);
        assert_eq!([&old, &new].map(|topic| commit_in(client, "g", topic, 0, 42)), [expected, 42]);
        assert_eq!(broker.log().contains("lowered it"), expected == 2);
    }
}

/// Stops a broker, and starts another one from a copy of its directory.
pub(super) fn start_copy(original: &mut Broker) -> Broker {
    assert!(original.stop().0.success());
    let directory = tempfile::tempdir().unwrap();
    copy(&original.data(), &directory.path().join(DATA));
    Broker::start_in(directory, &[])
}
