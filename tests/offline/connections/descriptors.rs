//! File descriptor exhaustion: the broker waits without using the CPU, and accepts connections again once descriptors are free.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::connections::{call, connect};
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request, fetch, new_name, produce, produce_at, values};
use crate::support::vitals::{descriptors, observe, processor_time};

const DESCRIPTORS: u32 = 128;

#[test]
fn a_broker_without_descriptors_serves_its_clients_and_accepts_new_ones_later() {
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
