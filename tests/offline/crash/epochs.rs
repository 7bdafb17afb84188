//! A new leader epoch after an unclean stop, which lets consumers detect lost records (KIP-101, KIP-320).

use std::fs::File;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::{BrokerId, DescribeQuorumRequest, OffsetForLeaderEpochRequest};

use crate::disk::commits::{commit_request, committed};
use crate::support::batch::Batch;
use crate::support::broker::{Broker, DATA};
use crate::support::files::damage::{backdate_last_use, before_power_failure, simulate_machine_crash};
use crate::support::files::directory::copy;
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
    Shell::new(broker.address()).output(&format!("klamm group seek g --share --to end -t {} -y", &*topic.name));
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
    let code = client.call(&request, 7).topics[0].partitions[0].error_code;
    let is_ahead = epoch > crate::support::nodes::partitions(client, topic)[0].leader_epoch;
    assert_eq!(code, if is_ahead { ResponseError::CoordinatorLoadInProgress.code() } else { 0 });
    committed(client, group, topic)
}

#[test]
fn consumers_of_earlier_restores_skip_no_record_whatever_restarts_follow() {
    let random = &mut Random::new(seed(), 0);
    let mut original = Broker::start_ours(&["offsets.topic.num.partitions=1"]);
    let (topic, kept) = (Topic::create(&mut original.client(), 1, &[]), random.below(3_usize) as i64);
    let append = |broker: &Broker, at| produce_at(&mut broker.client(), &topic, 0, Batch::of(&["a"]).build(), at);
    (0..kept).for_each(|at| append(&original, at));
    new_group(&mut original.client());
    commit_in(&mut original.client(), "in-0", &topic, 0, kept);
    original.stop();
    // The second is ahead of all restores.
    let (mut read_in, mut producers) = (vec![0, 9999], Vec::new());
    for _ in 0..4 {
        let directory = tempfile::tempdir().unwrap();
        copy(&original.data(), &directory.path().join(DATA));
        let mut broker = Broker::start_in(directory, &[]);
        let (first, end) = (epoch_now(&mut broker.client(), &topic), kept + 1 + random.below(3_usize) as i64);
        for at in kept..end {
            append(&broker, at);
            if random.one_in(2) {
                broker.kill()
            } else {
                broker.stop();
            }
            broker.start_again(&[]);
        }
        let client = &mut broker.client();
        let (used, producer) = (first..=epoch_now(client, &topic), new_producer(client));
        for epoch in read_in.iter().filter(|epoch| !used.contains(epoch)) {
            let offset = kept + 1 + random.below(4_usize) as i64;
            let (position, commit) = if epoch > used.end() { (0, -1) } else { (kept, kept) };
            assert_eq!(end_of(client, &topic, *epoch).1, position);
            assert_eq!(fetch_at(client, &topic, offset, -1, *epoch).diverging_epoch.end_offset, position);
            assert_eq!(commit_in(client, &format!("in-{epoch}"), &topic, *epoch, offset), commit);
        }
        assert_eq!(end_of(client, &topic, 1_000_000), (-1, -1), "the epoch of a mirror");
        assert_eq!(commit_in(client, "new", &topic, first, kept + 1), kept + 1);
        assert!(!producers.contains(&producer));
        producers.push(producer);
        read_in.extend((!read_in.contains(&first)).then_some(first));
        // A client that always sends 0 is doubted only once.
        (end..kept + 5).for_each(|at| append(&broker, at));
        broker.stop();
        broker.start_again(&[]);
        assert_eq!(commit_in(&mut broker.client(), "in-0", &topic, 0, kept + 5), kept + 5);
    }
}

#[test]
fn a_partition_that_is_created_again_after_a_restore_does_not_repeat_its_epoch() {
    for (before, after) in
        [("true", "klamm topic create t -p 2"), ("klamm topic create t -p 1", "klamm topic add-partitions t -p 2")]
    {
        let original = Broker::start_ours(&[]);
        Shell::new(original.address()).output(before);
        let restored = Broker::start_in(crate::support::nodes::back_up(&original, &[]).0, &[]);
        let epochs = [original, restored].map(|broker| {
            Shell::new(broker.address()).output(after);
            wait_until_led(&mut broker.client(), &topic_name("t")).partitions[1].leader_epoch
        });
        assert_eq!(epochs, [0, 500], "{after}");
    }
}

#[test]
fn a_broker_that_crashes_repeatedly_counts_the_age_of_its_files_once() {
    let mut broker = Broker::start();
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    produce_at(&mut client, &topic, 0, Batch::of(&["a"]).build(), 0);
    // The time before a clean stop is no pause, although these files were last replaced then.
    broker.stop();
    backdate_last_use(&broker.data(), 60);
    broker.start_again(&[]);
    broker.kill_and_restart(&[]);
    assert_eq!(epoch_now(&mut Client::connect(broker.address()), &topic), 1);

    broker.kill();
    backdate_last_use(&broker.data(), 60);
    for epoch in [62, 63] {
        broker.start_again(&[]);
        assert_eq!(epoch_now(&mut Client::connect(broker.address()), &topic), epoch);
        broker.kill();
    }
}

#[test]
fn a_restore_passes_the_epochs_of_all_pauses_since_its_copy() {
    let random = &mut Random::new(seed(), 0);
    for (is_backup, is_recovered) in [(false, false), (true, false), (random.one_in(2), true)] {
        let mut original = Broker::start_ours(&[]);
        let topic = Topic::create(&mut original.client(), 1, &[]);
        // Each is longer than the epochs that every restore skips.
        let mut pause = || 7000 + random.below(10_000_usize) as u32;
        original.kill();
        backdate_last_use(&original.data(), pause());
        let directory = tempfile::tempdir().unwrap();
        let data = directory.path().join(DATA);
        if is_backup {
            Shell::new(original.address()).output(&format!(
                "klamm backup {} {}",
                original.data().display(),
                data.display()
            ));
        } else {
            copy(&original.data(), &data);
        }
        let mut used = 0;
        for minutes in [0, pause(), 0, pause()] {
            [&original.data(), &data].into_iter().for_each(|data| backdate_last_use(data, minutes));
            original.start_again(&[]);
            used = epoch_now(&mut original.client(), &topic);
            original.kill();
        }
        if is_recovered {
            Shell::new(original.address())
                .output(&format!("klamm cluster recover --yes --data-dir {}", data.display()));
        }
        let first = epoch_now(&mut Broker::start_in(directory, &[]).client(), &topic);
        assert!((used + 1..used + if is_recovered { 21_100 } else { 6100 }).contains(&first), "{first} after {used}");
    }
}
