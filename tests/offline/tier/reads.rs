//! Readers of records that only the bucket has.

use serde_json::json;

use super::bucket::Bucket;
use super::{assert_log, create, create_offloaded, hours_ago, metric, offset, shell, write_and_offload, write_at};
use crate::support::batch::Batch;
use crate::support::console::{Console, each};
use crate::support::files::cleaner::segments;
use crate::support::files::directory::{EARLIEST, LATEST};
use crate::support::queues::share_session::{ACCEPT, ShareSession, VERSION, acquired, start_request};
use crate::support::requests::{Topic, batches, fetch_request, new_group, produce_at, set, values};
use crate::support::tiered::{
    EARLIEST_LOCAL, EARLIEST_PENDING_UPLOAD, LATEST_TIERED, MAX_TIMESTAMP, SMALL_SEGMENTS, TIERED, assert_reads,
    fetch_some, value, wait_until_offloaded, write,
};
use crate::support::{batch, wait_until};

/// Three records stay on the disk.
const PARTLY_LOCAL: [(&str, &str); 3] = [TIERED[0], SMALL_SEGMENTS, ("local.retention.bytes", "1500")];

#[test]
fn kip_405_offloaded_records_stay_readable_after_a_restart_and_a_kill() {
    let bucket = Bucket::new();
    let mut broker = bucket.node().start();
    let plain = create(&broker, "plain", &[SMALL_SEGMENTS]);
    write(&mut broker.client(), &plain, 0, 0..3);
    let topic = create_offloaded(&broker, "events", 6);
    wait_until("the segments are deleted", || segments(&broker.data(), &topic) == [6]);
    assert_log(&broker, &topic, 0..6);

    assert!(broker.stop().0.success());
    broker.restart();
    assert_log(&broker, &topic, 0..6);

    write_and_offload(&broker, &topic, 6..9);
    write(&mut broker.client(), &topic, 0, 9..12);
    broker.kill();
    broker.restart();
    assert_log(&broker, &topic, 0..12);
    // The upload continues without a further record.
    wait_until_offloaded(&mut broker.client(), &topic, 0, 12);
    bucket.wait_until_swept(&topic, 0);
    assert_log(&broker, &topic, 0..12);
    bucket.assert_intact();
    assert!(!bucket.folder(&plain).exists());
}

#[test]
fn kip_1005_list_offsets_finds_positions_and_times_in_both_tiers() {
    let bucket = Bucket::new();
    let mut broker = bucket.node().start();
    let time = hours_ago(2);
    let topic = create(&broker, "ordered", &PARTLY_LOCAL);
    assert_eq!(offset(&broker, &topic, LATEST_TIERED), -1);
    write_at(&broker, &topic, 0..10, time);
    let late = create(&broker, "late", &PARTLY_LOCAL);
    write_at(&broker, &late, 0..4, time);
    write_at(&broker, &late, 4..10, hours_ago(3));
    for topic in [&topic, &late] {
        // ListOffsets shows the local log start before the files are gone, and a kill in between brings them back.
        wait_until("the segments are deleted", || segments(&broker.data(), topic) == [7, 8, 9]);
        bucket.wait_for_upload(topic, 9);
    }
    broker.kill();
    broker.restart();

    let points = [LATEST, EARLIEST, MAX_TIMESTAMP, EARLIEST_LOCAL, LATEST_TIERED, EARLIEST_PENDING_UPLOAD];
    assert_eq!(points.map(|point| offset(&broker, &topic, point)), [10, 0, 9, 7, 8, 9]);
    assert_eq!([-5, 0, 3, 6, 7, 9, 10].map(|ms| offset(&broker, &topic, time + ms)), [0, 0, 3, 6, 7, 9, -1]);
    assert_eq!(offset(&broker, &late, MAX_TIMESTAMP), 3);

    shell(&broker).output("klamm topic trim ordered --before 5 -y; klamm topic trim late --before 5 -y");
    assert_eq!(points.map(|point| offset(&broker, &topic, point)), [10, 5, 9, 7, 8, 9]);
    assert_eq!(offset(&broker, &topic, time), 5);
    assert_eq!(offset(&broker, &late, MAX_TIMESTAMP), 9);
}

#[test]
fn parts_in_an_index_are_read_searched_and_deleted() {
    let bucket = Bucket::new();
    let mut broker = bucket.node().start();
    let topic = create(&broker, "events", &TIERED);
    let time = hours_ago(1);
    write_at(&broker, &topic, 0..170, time);
    wait_until_offloaded(&mut broker.client(), &topic, 0, 170);
    assert_eq!(each(&bucket.manifest(&topic)["runs"], "end"), json!([128]));
    broker.kill();
    broker.restart();
    for wanted in [64, 127, 128, 169] {
        assert_eq!(offset(&broker, &topic, time + wanted), wanted);
    }
    assert_log(&broker, &topic, 0..170);

    for (start, indexes) in [(100, 1), (150, 0)] {
        shell(&broker).output(&format!("klamm topic trim events --before {start} -y"));
        bucket.wait_until_swept(&topic, start);
        assert_eq!(bucket.objects(&topic).len() as i64, 170 - start + indexes);
        assert_log(&broker, &topic, start..170);
        bucket.assert_intact();
    }
}

#[test]
fn small_parts_are_merged_under_a_reader() {
    let bucket = Bucket::new();
    let broker = bucket.node().start();
    let topic = create_offloaded(&broker, "events", 20);
    let mut client = broker.client();
    assert_reads(&mut client, &topic, 0, 0..3);
    assert_eq!(bucket.objects(&topic).len(), 20, "a part is no larger than a segment");

    set(&mut client, &topic, SMALL_SEGMENTS.0, None);
    write_and_offload(&broker, &topic, 20..21);
    bucket.wait_until_swept(&topic, 0);
    assert_eq!(bucket.objects(&topic).len(), 1);
    assert_reads(&mut client, &topic, 0, 3..21);

    shell(&broker).output("klamm topic trim events --before 7 -y");
    bucket.wait_for_sweeps(&topic);
    assert_log(&broker, &topic, 7..21);
    assert_eq!(offset(&broker, &topic, 0), 7);
    bucket.assert_intact();
}

#[test]
fn a_share_group_gets_each_offloaded_record_once() {
    let bucket = Bucket::new();
    let broker = bucket.node().start();
    let topic = create_offloaded(&broker, "jobs", 6);
    let mut client = broker.client();
    new_group(&mut client);
    wait_until("the group starts at offset 0", || {
        let response = client.call(&start_request("queue", "jobs", 1), 0);
        response.error_code == 0 && response.responses[0].partitions[0].error_code == 0
    });
    let mut session = ShareSession::new("queue", topic.id, [0]);
    let mut records = Vec::new();
    wait_until("all records are delivered", || {
        let response = client.call(&session.fetch(10, 500), VERSION);
        for range in acquired(&response).unwrap() {
            assert_eq!(range.deliveries, 1);
            let batches = batch::read(response.responses[0].partitions[0].records.as_ref().unwrap());
            let values = batches.into_iter().flat_map(|batch| batch.values);
            records.extend(values.filter(|(offset, _)| (range.first..=range.last).contains(offset)));
            session.acknowledge(range, ACCEPT);
        }
        records.len() >= 6
    });
    assert_eq!(records, Vec::from_iter((0..6).map(|offset| (offset, value(offset)))));
}

#[test]
fn the_console_and_the_commands_read_offloaded_records() {
    let bucket = Bucket::new();
    let broker = bucket.node().with_console().start();
    // Each reader has its own topic, so that none finds its records in the cache.
    let topics = ["list", "record", "last", "lag", "page"].map(|name| create(&broker, name, &TIERED));
    topics.iter().for_each(|topic| write_at(&broker, topic, 0..4, hours_ago(2) - 1000));
    topics.iter().for_each(|topic| wait_until_offloaded(&mut broker.client(), topic, 0, 4));

    let console = Console::of(&broker);
    assert_eq!(console.json("/topics/list")["partitions"][0]["first_offset"], 0);
    assert_eq!(each(&console.json("/topics/list/messages?from=oldest")["records"], "offset"), json!([0, 1, 2, 3]));
    assert_eq!(console.json("/topics/record/0/2")["payload"], value(2));

    let shell = shell(&broker);
    assert_eq!(shell.output("klamm consume last --last 2 -f '%o '"), "2 3 ");
    shell.output("for name in lag page; do klamm group seek $name -t $name --to 1 -y; done");
    let is_two_hours = |seconds: Option<f64>| seconds.is_some_and(|seconds| (7200.0..7300.0).contains(&seconds));
    let lag = &shell.json("klamm lag lag --seconds")[0];
    assert!(lag["lag"] == 3 && is_two_hours(lag["lag_seconds"].as_f64()), "{lag}");
    wait_until("the console shows the lag", || {
        let lag = &console.json("/group?id=page")["partitions"][0];
        lag["lag"] == 3 && is_two_hours(lag["lag_seconds"].as_f64())
    });
}

#[test]
fn fifty_cold_partitions_advance_beside_a_hot_one_within_the_size_limit() {
    const RESPONSE_BYTES_MAX: usize = 10_000;
    let bucket = Bucket::new();
    let broker = bucket.node().env("KLAMM_TIER_DELETE_DELAY", "1d").start();
    let mut client = broker.client();
    let hot = create(&broker, "hot", &[]);
    let cold = Topic::create(&mut client, 50, &TIERED);
    (0..50).for_each(|partition| write(&mut client, &cold, partition, 0..3));
    (0..50).for_each(|partition| wait_until_offloaded(&mut client, &cold, partition, 3));

    let mut positions = Vec::from_iter((0..50).map(|partition| (partition, 0)));
    let mut hot_position = 0;
    let mut most_partitions = 0;
    wait_until("all cold partitions are read", || {
        write(&mut client, &hot, 0, hot_position..hot_position + 1);
        let mut request = fetch_request(13, &hot, &[(0, hot_position)]).with_max_bytes(RESPONSE_BYTES_MAX as i32);
        request.topics.extend(fetch_request(13, &cold, &positions).topics);
        let responses = client.call(&request.with_min_bytes(1).with_max_wait_ms(500), 13).responses;
        assert_eq!(batches(&responses[0].partitions[0])[0].base_offset, hot_position);
        hot_position += 1;

        let partitions = responses.iter().flat_map(|topic| &topic.partitions);
        let sizes: Vec<_> = partitions.map(|fetched| fetched.records.as_deref().unwrap_or_default().len()).collect();
        assert!(sizes.iter().sum::<usize>() <= RESPONSE_BYTES_MAX, "{sizes:?}");
        most_partitions = most_partitions.max(sizes[1..].iter().filter(|size| **size > 0).count());
        for fetched in &responses[1].partitions {
            assert_eq!(fetched.error_code, 0);
            let position = &mut positions[fetched.partition_index as usize].1;
            for batch in batches(fetched) {
                assert_eq!(batch.values, [(*position, value(*position))]);
                *position += 1;
            }
        }
        positions.iter().all(|(_, position)| *position == 3)
    });
    assert!(most_partitions > 1, "a response has several cold partitions");
}

#[test]
fn the_cache_reads_ahead_and_stays_within_its_limit() {
    const CACHE_BYTES: usize = 16 << 20;
    const RECORD_BYTES: usize = 1_000_000;
    const RECORDS: i64 = 18;
    let bucket = Bucket::new();
    let broker = bucket.node().env("KLAMM_TIER_CACHE", "16MiB").with_console().start();
    let mut client = broker.client();
    let topic = create(&broker, "events", &[TIERED[0], TIERED[1], ("segment.bytes", "1048576")]);
    let large = "x".repeat(RECORD_BYTES);
    let batch = Batch::of(&[&large]).build();
    (0..RECORDS).for_each(|offset| produce_at(&mut client, &topic, 0, batch.clone(), offset));
    wait_until_offloaded(&mut client, &topic, 0, RECORDS);
    let bytes = |name| metric(&broker, name) as usize;
    assert_eq!(bytes("cache_bytes"), 0);

    assert_eq!(batches(&fetch_some(&mut client, &topic, 0, 0)).len(), 1);
    wait_until("four further parts are downloaded", || bytes("downloaded_bytes_total") > 5 * RECORD_BYTES);
    // The first part has been evicted when it is read again.
    for offset in (1..RECORDS).chain([0]) {
        assert!(values(&fetch_some(&mut client, &topic, 0, offset)) == [large.as_str()]);
        let cached = bytes("cache_bytes");
        assert!((RECORD_BYTES..=CACHE_BYTES).contains(&cached), "{cached} bytes at offset {offset}");
    }
}
