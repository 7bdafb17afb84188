//! SIGKILL during a request to the store. No record follows, so the next process must finish the work by itself.

use kafka_protocol::messages::DeleteTopicsRequest;

use super::bucket::{Bucket, folder_name};
use super::proxy::Operation::{Delete, WriteCluster, WriteIndex, WriteMetadata};
use super::proxy::{Held, Moment, Operation};
use super::steps::{self, Expected};
use super::waits::{wait_until, wait_until_offloaded};
use crate::support::cluster::Node;
use crate::support::tiered::{flush, write};

#[test]
fn a_kill_before_any_step_loses_nothing_even_if_its_request_arrives_after_the_restart() {
    kill_at_each_step(Moment::BeforeStore);
}

#[test]
fn a_kill_after_any_step_loses_nothing_and_leaves_nothing_behind() {
    kill_at_each_step(Moment::AfterStore);
}

fn kill_at_each_step(moment: Moment) {
    let bucket = Bucket::create();
    let proxy = bucket.proxy();
    let mut broker = bucket.connect_with_sweeps(Node::new(1), &proxy).start();
    let (topics, held) = steps::hold_each(&mut broker.client(), &[1], &proxy, moment);
    broker.kill();
    bucket.verify();
    broker.restart();
    let mut client = broker.client();
    topics.iter().for_each(|topic| topic.wait_until_tiered(&mut client, &bucket));
    held.into_iter().for_each(Held::release);
    topics.iter().for_each(|topic| topic.check(&mut client, &bucket));
    broker.kill();
    bucket.verify();
}

#[test]
fn a_kill_between_an_index_and_its_manifest_loses_nothing() {
    let bucket = Bucket::create();
    let proxy = bucket.proxy();
    let mut broker = bucket.connect_with_sweeps(Node::new(1), &proxy).start();
    let held = proxy.hold("", &[WriteIndex], Moment::AfterStore);
    let mut expected = Expected { topic: steps::create(&mut broker.client(), "long", &[1]), offsets: 0..0 };
    expected.append(&mut broker.client(), 160);
    held.wait();
    broker.kill();
    broker.restart();
    expected.check(&mut broker.client(), &bucket);
    wait_until("only one index is left", || {
        bucket.objects("topics").iter().filter(|name| name.ends_with(".index.json")).count() == 1
    });
}

#[test]
fn a_deleted_topic_leaves_the_bucket_after_a_kill_at_any_step() {
    const STEPS: [(&str, &[Operation], Moment); 3] = [
        ("", &[WriteMetadata], Moment::AfterStore),
        ("", &[WriteMetadata, WriteCluster], Moment::AfterStore),
        // The other objects are deleted meanwhile, including the manifest.
        (".log", &[Delete], Moment::BeforeStore),
    ];
    let bucket = Bucket::create();
    let proxy = bucket.proxy();
    let mut broker = bucket.connect_with_sweeps(Node::new(1), &proxy).start();
    for (key, sequence, moment) in STEPS {
        let mut client = broker.client();
        let topic = steps::create(&mut client, "deleted", &[1]);
        write(&mut client, &topic, 0, 0..3);
        wait_until_offloaded(&mut client, &topic, 3);
        flush(&broker);
        let held = proxy.hold(key, sequence, moment);
        let request = DeleteTopicsRequest::default().with_topic_names(vec![topic.name.clone()]);
        assert_eq!(client.call(&request.with_timeout_ms(15_000), 5).responses[0].error_code, 0);
        held.wait();
        broker.kill();
        bucket.verify();
        broker.restart();
        let folder = format!("topics/{}", folder_name(&topic));
        wait_until(&format!("the topic is removed after {sequence:?}"), || bucket.objects(&folder).is_empty());
    }
}
