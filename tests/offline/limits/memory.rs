//! `[node] max_memory`.

use crate::support::batch::Batch;
use crate::support::cluster::Node;
use crate::support::raw::Client;
use crate::support::requests::{Topic, fetch_request, produce, produce_request};

#[test]
fn a_memory_limit_sizes_the_buffers_that_the_user_has_not_set_and_refuses_no_request() {
    let settings = ["log.cleaner.dedupe.buffer.size=20000000", "message.max.bytes=20000000"];
    let broker = Node::new(1).env("KLAMM_NODE_MAX_MEMORY", "32MiB").set(settings).start();
    for expected in ["8 MiB for requests, 19 for the cleaner", "set socket.request.max.bytes=16777216"] {
        assert!(broker.log().contains(expected), "{expected}: {}", broker.log());
    }
    let topic = Topic::create(&mut broker.client(), 1, &[]);
    let (batch, address) = (Batch::of(&[&"x".repeat(10 << 20)]).build(), broker.address());
    std::thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                assert_eq!(produce(&mut Client::connect(address), 9, &topic, 0, batch.clone()).error_code, 0)
            });
        }
    });
}

/// Consumers have an eighth of the limit, and a response may take half of what is left of it.
#[test]
fn a_fetch_copies_only_what_the_budget_allows_and_the_next_ones_get_the_rest() {
    const PARTITIONS: i32 = 300;
    let broker = Node::new(1).env("KLAMM_NODE_MAX_MEMORY", "32MiB").start();
    let client = &mut broker.client();
    let topic = Topic::create(client, PARTITIONS, &[]);
    let batch = Batch::of(&[&"x".repeat(15_000)]).build();
    let all = Vec::from_iter((0..PARTITIONS).map(|partition| (partition, batch.clone())));
    let written = client.call(&produce_request(9, &topic, &all), 9).responses.remove(0).partition_responses;
    assert!(written.iter().all(|partition| partition.error_code == 0));
    let mut next = Vec::from_iter((0..PARTITIONS).map(|partition| (partition, 0)));
    // A response that is cut does not wait for more.
    let counts = [10 << 20, 10 << 20, 1].map(|min_bytes| {
        let request = fetch_request(12, &topic, &next)
            .with_max_bytes(50 << 20)
            .with_min_bytes(min_bytes)
            .with_max_wait_ms(600_000);
        let found = client.call(&request, 12).responses.remove(0).partitions;
        let read =
            Vec::from_iter(found.iter().filter(|one| one.records.as_ref().is_some_and(|bytes| !bytes.is_empty())));
        read.iter().for_each(|one| next[one.partition_index as usize].1 = 1);
        read.len()
    });
    let most = (2 << 20) / batch.len();
    assert_eq!(counts, [most, most, PARTITIONS as usize - 2 * most]);
}
