//! The work of a cluster's broker follows what has changed, however many idle partitions it leads and follows.

use std::time::{Duration, Instant};

use crate::allocations::Counted;
use crate::support::cluster::{CONTROLLER, Cluster};
use crate::support::nodes::batch;
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request_on, new_name, produce, set};
use crate::support::wait_until;
use crate::{PATIENCE, lock};

const LED_AND_FOLLOWED: [&[i32]; 2] = [&[1, 2], &[2, 1]];
/// Enough for the number of partitions that a fetch session reads each second.
const FEW: usize = 200;
const MANY: usize = 2000;
const CHANGES: u32 = 20;

#[test]
fn new_metadata_and_records_allocate_no_more_beside_ten_times_the_idle_partitions() {
    let _alone = lock();
    let few = bytes_beside(FEW, 0);
    let many = bytes_beside(MANY, few * 6 / 5);
    println!("a change of a setting and a record: {few} bytes beside {FEW} partitions, {many} beside {MANY}");
    assert!(many <= few * 6 / 5);
}

#[test]
fn periodic_work_allocates_no_more_beside_ten_times_the_idle_partitions() {
    let _alone = lock();
    let few = idle_bytes_beside(FEW, u64::MAX);
    let many = idle_bytes_beside(MANY, few * 6 / 5);
    println!("two idle seconds: {few} bytes with {FEW} partitions, {many} with {MANY}");
    assert!(many <= few * 6 / 5);
}

/// The bytes that a broker allocates in two seconds, with many checks of ISRs, retention and checkpoints. Repeats the count once, and
/// then while it is above `enough`.
fn idle_bytes_beside(idle: usize, enough: u64) -> u64 {
    let cluster = Cluster::separate();
    let [_controller, _other] = cluster.start([CONTROLLER, 2]);
    let often = [
        "replica.lag.time.max.ms=1000",
        "log.retention.check.interval.ms=100",
        "log.flush.offset.checkpoint.interval.ms=100",
    ];
    let broker = Counted::start_with("", cluster.node(1).set(often).settings());
    let mut client = Client::connect(&broker.target.address);
    let topic = create(&mut client, idle);
    wait_until("the broker leads", || produce(&mut client, 9, &topic, 0, batch("kept")).error_code == 0);
    let count = || {
        let before = broker.allocated_bytes();
        std::thread::sleep(Duration::from_secs(2));
        broker.allocated_bytes() - before
    };
    let (deadline, mut best) = (Instant::now() + PATIENCE, count().min(count()));
    while best > enough && Instant::now() < deadline {
        best = best.min(count());
    }
    best
}

/// The bytes that a broker allocates for a change of a setting and a record. Repeats the count while it is above `enough`.
fn bytes_beside(idle: usize, enough: u64) -> u64 {
    let cluster = Cluster::separate();
    let [_controller, other] = cluster.start([CONTROLLER, 2]);
    let broker = Counted::start_with("", cluster.node(1).settings());
    let mut client = Client::connect(&broker.target.address);
    create(&mut client, idle);
    let busy = create(&mut client, 2);
    let mut other_client = other.client();
    wait_until("the other broker leads", || produce(&mut other_client, 9, &busy, 1, batch("first")).error_code == 0);
    let mut count = || {
        let before = broker.allocated_bytes();
        for change in 0..CHANGES {
            set(&mut client, &busy, "retention.ms", Some(&(1_000_000 + change).to_string()));
            assert_eq!(produce(&mut client, 9, &busy, 0, batch("led")).error_code, 0);
            assert_eq!(produce(&mut other_client, 9, &busy, 1, batch("followed")).error_code, 0);
        }
        (broker.allocated_bytes() - before) / u64::from(CHANGES)
    };
    let (deadline, mut best) = (Instant::now() + PATIENCE, count());
    while best > enough && Instant::now() < deadline {
        best = best.min(count());
    }
    best
}

fn create(client: &mut Client, partitions: usize) -> Topic {
    let name = new_name();
    let created =
        client.call(&create_request_on(&name, &LED_AND_FOLLOWED.repeat(partitions / 2), &[]), 7).topics.remove(0);
    assert_eq!(created.error_code, 0, "{:?}", created.error_message);
    Topic { name, id: created.topic_id }
}
