//! File descriptor exhaustion: the broker waits without using the CPU, and accepts connections again once descriptors are free.

use std::net::TcpStream;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crate::connections::{call, connect, raise_descriptor_limit};
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, create_request, fetch, fetch_request, new_name, produce, produce_at, set, values,
};
use crate::support::vitals::{descriptors, observe, processor_time};
use crate::support::wait_until;

const DESCRIPTORS: u32 = 128;

#[test]
fn a_broker_without_descriptors_serves_its_clients_and_accepts_new_ones_later() {
    raise_descriptor_limit();
    let mut broker = Broker::start_with_descriptors(DESCRIPTORS, &[]);
    let mut client = Client::connect(broker.address());
    // Two of these batches fill a segment, so that the broker needs new files while it has no descriptors.
    let topic = Topic::create(&mut client, 1, &[("segment.bytes", "1048576")]);
    let value = "v".repeat(600 << 10);
    let batch = Batch::of(&[&value]).build();
    let mut offset = 0;
    produce_at(&mut client, &topic, 0, batch.clone(), offset);

    let silent: Vec<TcpStream> = (0..2 * DESCRIPTORS).map(|_| connect(broker.address())).collect();
    let process_id = broker.process_id();
    let warning = "out of file descriptors";
    assert!(observe(|| broker.log().contains(warning), |is_logged| *is_logged), "the broker runs out of descriptors");

    let began = (Instant::now(), processor_time(process_id));
    std::thread::sleep(Duration::from_millis(1000));
    let used = processor_time(process_id) - began.1;
    println!("{} descriptors open; {used:?} of processor time in {:?}", descriptors(process_id), began.0.elapsed());
    assert!(used < Duration::from_millis(200), "the broker is busy while it waits: {used:?}");
    assert!(broker.is_running());

    // Connected clients are served, and the descriptors for their files are available.
    call(&mut client);
    for _ in 0..10 {
        offset += 1;
        let answer = produce(&mut client, 9, &topic, 0, batch.clone());
        assert_eq!((answer.error_code, answer.base_offset), (0, offset), "{:?}", answer.error_message);
    }
    let created = client.call(&create_request(&new_name(), 1, &[]), 7);
    assert_eq!(created.topics[0].error_code, 0, "{:?}", created.topics[0].error_message);

    drop(silent);
    let mut late = Client::connect(broker.address());
    call(&mut late);
    offset += 1;
    produce_at(&mut late, &topic, 0, batch, offset);
    call(&mut client);
    assert!(broker.is_running());
    let log = broker.log();
    assert!(log.matches(warning).count() < 5, "the warning is not repeated");
    assert!(!log.contains("panicked"));
}

#[test]
fn a_broker_serves_more_partitions_than_it_has_descriptors() {
    const PARTITIONS: i32 = 600;
    let mut broker = Broker::start_with_descriptors(400, &[]);
    // Each record but the first closes a segment.
    let topic = Topic::create(&mut broker.client(), PARTITIONS, &[("segment.ms", "1")]);
    for offset in 0..4 {
        let mut client = broker.client();
        let value = |index: i32| format!("{offset} of {index}");
        for index in 0..PARTITIONS {
            produce_at(&mut client, &topic, index, Batch::of(&[&value(index)]).build(), offset);
        }
        match offset {
            0 => {}
            2 => assert!(broker.stop().0.success()),
            _ => broker.kill(),
        }
        if offset > 0 {
            assert!(!broker.log().contains("ERROR"), "{}", broker.log());
            broker.restart();
        }
        let mut client = broker.client();
        for index in 0..PARTITIONS {
            assert_eq!(values(&fetch(&mut client, 12, &topic, index, offset)), [value(index)]);
        }
    }
}

#[test]
fn one_fetch_returns_large_batches_of_more_partitions_than_there_are_descriptors() {
    const PARTITIONS: i32 = 600;
    let broker = Broker::start_with_descriptors(400, &[]);
    let mut client = broker.client();
    let topic = Topic::create(&mut client, PARTITIONS, &[]);
    let value = |index: i32| format!("{index:20000}");
    for index in 0..PARTITIONS {
        produce_at(&mut client, &topic, index, Batch::of(&[&value(index)]).build(), 0);
    }
    let all: Vec<_> = (0..PARTITIONS).map(|index| (index, 0)).collect();
    let fetched = client.call(&fetch_request(12, &topic, &all).with_max_bytes(50 << 20), 12).responses.remove(0);
    assert_eq!(fetched.partitions.len(), all.len());
    for partition in &fetched.partitions {
        assert_eq!(values(partition), [value(partition.partition_index)]);
    }
    assert!(!broker.log().contains("ERROR"), "{}", broker.log());
}

#[test]
fn a_partition_with_more_segments_than_there_are_descriptors_is_compacted() {
    const SEGMENTS: i64 = 500;
    let broker = Broker::start_with_descriptors(400, &["log.cleaner.backoff.ms=10"]);
    let mut client = broker.client();
    // The cleaner begins when all records are old enough, and each of them closes a segment.
    let settings = [("cleanup.policy", "compact"), ("segment.ms", "1"), ("min.compaction.lag.ms", "3600000")];
    let topic = Topic::create(&mut client, 1, &settings);
    let start = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis() as i64 - 10_000;
    for offset in 0..SEGMENTS {
        produce_at(&mut client, &topic, 0, Batch::at(&["v"], start + 2 * offset).with_key("k").build(), offset);
    }
    set(&mut client, &topic, "min.compaction.lag.ms", Some("0"));
    let segments = || std::fs::read_dir(broker.data().join(format!("{}-0", topic.name.as_str()))).unwrap();
    let logs = || segments().filter(|file| file.as_ref().unwrap().path().extension().is_some_and(|end| end == "log"));
    wait_until("the segments are merged", || logs().count() < 100);
    assert!(!broker.log().contains("ERROR"), "{}", broker.log());
}

#[test]
fn readers_and_writers_leave_the_reserve_alone_while_connections_have_all_other_descriptors() {
    const SEGMENTS: i64 = 100;
    raise_descriptor_limit();
    let broker = Broker::start_with_descriptors(400, &[]);
    let mut client = broker.client();
    let topic = Topic::create(&mut client, 1, &[("segment.ms", "1"), ("retention.ms", "-1"), ("flush.messages", "1")]);
    let write =
        |client: &mut Client, offset| produce_at(client, &topic, 0, Batch::at(&["v"], 2 * offset).build(), offset);
    (0..SEGMENTS).for_each(|offset| write(&mut client, offset));
    let _crowd: Vec<_> = (0..400).map(|_| TcpStream::connect(broker.address()).unwrap()).collect();
    wait_until("the broker accepts no more", || broker.log().contains("out of file descriptors"));
    for offset in 0..SEGMENTS {
        assert_eq!(values(&fetch(&mut client, 12, &topic, 0, offset))[0], "v");
        write(&mut client, SEGMENTS + offset);
    }
    assert!(!broker.log().contains("ERROR"), "{}", broker.log());
}
