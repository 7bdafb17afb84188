//! Real consumers with their default settings for fetches. One that loses its position starts at the first record.

use std::ops::Range;
use std::time::Duration;

use super::bucket::Bucket;
use super::proxy::{Fault, Operation};
use super::server::Server;
use super::steps;
use super::waits::wait_until_offloaded;
use crate::mirror::clients::{Clients, Library};
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::cluster::Node;
use crate::support::requests::{Topic, produce_at};
use crate::support::tiered::{flush, tier};

const TOPIC: &str = "events";
/// A segment has one or two such batches.
const BATCH_RECORDS: usize = 50;

#[test]
fn groups_read_from_a_slow_store_and_continue_after_a_restore() {
    read_and_restore(&Bucket::create());
}

#[test]
fn groups_do_the_same_with_azure() {
    read_and_restore(&Bucket::on(Server::azurite().into()));
}

fn read_and_restore(bucket: &Bucket) {
    let libraries = [("java", Library::Java), ("librdkafka", Library::Librdkafka), ("python", Library::KafkaPython)];
    let groups = libraries.map(|(name, library)| (name, library.launch()));
    let proxy = bucket.proxy();
    let broker = bucket.connect(Node::new(1), &proxy).start();
    let topic = steps::create(&mut broker.client(), TOPIC, &[1]);
    proxy.inject(|_| Some(Fault::Latency(Duration::ZERO)));
    offload(&broker, &topic, 0..300);

    let parts = proxy.affected(Operation::WritePart);
    // Each download outlasts four fetches.
    proxy.inject(|_| Some(Fault::Latency(Duration::from_secs(2))));
    consume(&groups, &broker, 0..300);
    assert_eq!(proxy.affected(Operation::ReadPart), parts, "each part is downloaded once");
    proxy.repair();
    offload(&broker, &topic, 300..400);
    flush(&broker);
    drop(broker);

    let restored = bucket.restore(&proxy);
    tier(&restored, &["claim", "--force", "--yes"]).expect_success("klamm tier claim");
    offload(&restored, &topic, 400..500);
    consume(&groups, &restored, 300..500);

    offload(&restored, &topic, 500..600);
    flush(&restored);
    bucket.run(&["topic", "delete", TOPIC, "--yes", "-b", restored.address()]);
    bucket.run(&["restore", "--topic", TOPIC, "-b", restored.address()]);
    consume(&groups, &restored, 500..600);
    bucket.verify();
}

/// Writes records whose values are their offsets, and waits until only the bucket has them.
fn offload(broker: &Broker, topic: &Topic, offsets: Range<i64>) {
    let mut client = broker.client();
    for first in offsets.clone().step_by(BATCH_RECORDS) {
        let values: Vec<_> = (first..).take(BATCH_RECORDS).map(|number| number.to_string()).collect();
        let values: Vec<_> = values.iter().map(String::as_str).collect();
        produce_at(&mut client, topic, 0, Batch::of(&values).build(), first);
    }
    wait_until_offloaded(&mut client, topic, offsets.end);
}

fn consume(groups: &[(&str, Clients)], broker: &Broker, offsets: Range<i64>) {
    groups.iter().for_each(|(name, clients)| clients.start("classic", name, broker.address(), TOPIC));
    for (name, clients) in groups {
        clients.wait_for_event(name, "read", offsets.end - 1);
        assert_eq!(clients.finish(name), Ok(()));
        assert_eq!(clients.numbers(name, "read"), Vec::from_iter(offsets.clone()), "{name}");
        clients.clear_events();
    }
}
