//! The work for the records of a share group, measured in the bytes that the broker allocates.

use crate::allocations::Counted;
use crate::support::batch::{Batch, SNAPPY};
use crate::support::queues::queue::{SELECTING, create_group};
use crate::support::queues::share_session::{ACCEPT, Acquired, ShareSession, VERSION, acquired};
use crate::support::raw::Client;
use crate::support::requests::{Topic, produce_at};

const DELIVERIES: i64 = 21;

/// The median for a delivery from a compressed batch whose records have one key. Unpacking the batch allocates large buffers.
fn bytes_per_delivery(broker: &Counted, group: &str, batch_records: usize) -> u64 {
    let mut client = Client::connect(&broker.target.address);
    let topic = Topic::create(&mut client, 1, &[]);
    create_group(std::slice::from_ref(&broker.target.address), group, &topic, &SELECTING);
    let value = "job".repeat(30);
    let batch = Batch::of(&vec![value.as_str(); batch_records]).with_key("hot").with_attributes(SNAPPY);
    produce_at(&mut client, &topic, 0, batch.build(), 0);
    let mut session = ShareSession::new(group, topic.id, [0]);
    let deliver = |offset| {
        let before = broker.allocated_bytes();
        let record = Acquired { partition: 0, first: offset, last: offset, deliveries: 1 };
        assert_eq!(acquired(&client.call(&session.fetch(9, 60_000), VERSION)), Ok(vec![record]));
        session.acknowledge(record, ACCEPT);
        broker.allocated_bytes() - before
    };
    let mut costs: Vec<u64> = (0..DELIVERIES).map(deliver).collect();
    costs.sort_unstable();
    costs[costs.len() / 2]
}

#[test]
fn a_record_of_a_hot_key_costs_about_the_same_from_a_large_batch_as_from_a_small_one() {
    let _alone = crate::lock();
    let broker = Counted::start(crate::SETTINGS);
    let small = bytes_per_delivery(&broker, "small", 25);
    let large = bytes_per_delivery(&broker, "large", 20_000);
    println!("bytes per delivery: {small} from a small batch, {large} from a large one");
    assert!(large < small * 3 / 2);
}
