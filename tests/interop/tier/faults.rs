//! A store that fails, is down, or cannot be trusted.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use super::bucket::{Bucket, folder_name};
use super::proxy::Operation::{InspectPart, ReadManifest, ReadPart, WriteManifest, WritePart};
use super::proxy::{Fault, Moment};
use super::server::Server;
use super::steps::{self, EARLIEST, Expected};
use super::waits::wait_until;
use crate::support::broker::Broker;
use crate::support::certificates::Authority;
use crate::support::cluster::Node;
use crate::support::requests::{Topic, batches, fetch_request, the_partition};
use crate::support::tiered::{EARLIEST_LOCAL, assert_reads, flush, list_offset, tier};

const MAX_WAIT: Duration = Duration::from_millis(400);

#[test]
fn each_request_of_an_upload_and_of_a_read_survives_each_fault() {
    let bucket = Bucket::create();
    let proxy = bucket.proxy();
    let broker = bucket.connect_with_sweeps(Node::new(1), &proxy).env("AWS_TIMEOUT", "1s").start();
    let mut client = broker.client();
    let mut expected = offloaded_topic(&broker, &bucket);
    let faults =
        [Fault::Error, Fault::Throttling, Fault::Timeout, Fault::LostResponse, Fault::DamagedBody, Fault::ShortBody];
    for fault in faults {
        println!("{fault:?}");
        let mut seen = HashSet::new();
        // The faults begin with the part, so that the affected manifest is the one that adds it.
        proxy.inject(move |operation| {
            ((operation == WritePart || !seen.is_empty()) && seen.insert(operation)).then_some(fault)
        });
        expected.append(&mut client, 1);
        expected.check(&mut client, &bucket);
        for operation in [WritePart, WriteManifest, ReadManifest, InspectPart, ReadPart] {
            assert_eq!(proxy.affected(operation), 1, "{operation:?}");
        }
    }
    bucket.verify();
}

#[test]
fn while_the_store_is_down_old_records_wait_and_new_ones_flow() {
    outage(Fault::Disconnect, "Check the store");
}

#[test]
fn a_web_page_in_place_of_the_store_confirms_no_upload() {
    outage(Fault::WebPage, "the response is a web page");
}

fn outage(fault: Fault, cause: &str) {
    let bucket = Bucket::create();
    let proxy = bucket.proxy();
    let mut broker = bucket.connect_with_sweeps(Node::new(1), &proxy).start();
    let mut expected = offloaded_topic(&broker, &bucket);
    let local_start = expected.offsets.end;
    proxy.inject(move |_| Some(fault));
    let mut check = |broker: &Broker| {
        let mut client = broker.client();
        expected.append(&mut client, 2);
        assert_fetches_wait(broker, &expected.topic);
        wait_for_cause(broker, cause);
        assert_reads(&mut client, &expected.topic, 0, local_start..expected.offsets.end);
        assert_eq!(list_offset(&mut client, &expected.topic, 0, EARLIEST), Ok(0));
        assert_eq!(list_offset(&mut client, &expected.topic, 0, EARLIEST_LOCAL), Ok(local_start));
    };
    check(&broker);
    broker.kill();
    broker.restart();
    check(&broker);
    proxy.repair();
    expected.check(&mut broker.client(), &bucket);
    bucket.verify();
}

#[test]
fn while_an_upload_and_a_download_hang_new_records_flow() {
    let bucket = Bucket::create();
    let proxy = bucket.proxy();
    let broker = bucket.connect(Node::new(1), &proxy).start();
    let mut client = broker.client();
    let mut expected = offloaded_topic(&broker, &bucket);
    let local_start = expected.offsets.end;
    let folder = folder_name(&expected.topic);
    let upload = proxy.hold(&folder, &[WritePart], Moment::BeforeStore);
    let download = proxy.hold(&folder, &[ReadPart], Moment::BeforeStore);
    expected.append(&mut client, 1);
    upload.wait();
    client.call(&fetch_request(13, &expected.topic, &[(0, 0)]), 13);
    download.wait();

    expected.append(&mut client, 2);
    assert_reads(&mut client, &expected.topic, 0, local_start..expected.offsets.end);
    assert_eq!(list_offset(&mut client, &expected.topic, 0, EARLIEST_LOCAL), Ok(local_start));
    upload.release();
    download.release();
    expected.check(&mut client, &bucket);
}

#[test]
fn a_damaged_download_is_reported_and_never_served() {
    let bucket = Bucket::create();
    let proxy = bucket.proxy();
    let broker = bucket.connect(Node::new(1), &proxy).start();
    let expected = offloaded_topic(&broker, &bucket);
    proxy.inject(|operation| (operation == ReadPart).then_some(Fault::DamagedBody));
    assert_fetches_wait(&broker, &expected.topic);
    wait_for_cause(&broker, "its checksum is wrong");
    proxy.repair();
    expected.check(&mut broker.client(), &bucket);
}

#[test]
fn a_store_that_ignores_conditions_is_refused() {
    let bucket = Bucket::create();
    let proxy = bucket.proxy();
    proxy.inject(|_| Some(Fault::IgnoredCondition));
    let broker = bucket.connect(Node::new(1), &proxy).start();
    let mut client = broker.client();
    let mut expected = Expected { topic: steps::create(&mut client, "events", &[1]), offsets: 0..0 };
    expected.append(&mut client, 3);
    wait_for_cause(&broker, "ignores conditional writes");
    assert!(!tier(&broker, &["flush", "--wait", "1s"]).succeeded);
    assert_eq!(list_offset(&mut client, &expected.topic, 0, EARLIEST_LOCAL), Ok(0));
    assert_reads(&mut client, &expected.topic, 0, expected.offsets);
    wait_until("the bucket is empty between two probes", || bucket.objects("").is_empty());
}

#[test]
fn a_bucket_with_object_lock_gets_checksums() {
    let bucket = Bucket::create();
    let proxy = bucket.proxy();
    proxy.inject(|_| Some(Fault::ObjectLock));
    let broker = bucket.connect(Node::new(1), &proxy).start();
    offloaded_topic(&broker, &bucket).check(&mut broker.client(), &bucket);
}

#[test]
fn a_private_authority_is_trusted_once_a_variable_names_it() {
    let authority = Authority::new("private");
    let server = Server::minio(Some(&authority));
    let endpoint = format!("https://{}", server.address);
    let server = std::sync::Arc::new(server);
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, authority.pem()).unwrap();
    let node = || {
        let bucket = Bucket::on(server.clone());
        bucket.connect(Node::new(1), &bucket.proxy()).env("AWS_ENDPOINT_URL", &endpoint)
    };
    wait_for_cause(&node().start(), "set SSL_CERT_FILE");
    for name in ["SSL_CERT_FILE", "AWS_CA_BUNDLE"] {
        flush(&node().env(name, file.path().to_str().unwrap()).start());
    }
}

/// A topic whose records are neither on the disk nor in the cache.
fn offloaded_topic(broker: &Broker, bucket: &Bucket) -> Expected {
    let mut client = broker.client();
    let mut expected = Expected { topic: steps::create(&mut client, "events", &[1]), offsets: 0..0 };
    expected.append(&mut client, 2);
    expected.wait_until_tiered(&mut client, bucket);
    expected
}

/// An early response would let a consumer spin, and an error could reset it. The fetches outlast the pause between two downloads.
fn assert_fetches_wait(broker: &Broker, topic: &Topic) {
    let request = fetch_request(13, topic, &[(0, 0)]).with_min_bytes(1).with_max_wait_ms(MAX_WAIT.as_millis() as i32);
    for _ in 0..4 {
        let since = Instant::now();
        let fetched = the_partition(broker.client().call(&request, 13), 13, topic);
        assert_eq!((fetched.error_code, fetched.log_start_offset, batches(&fetched).len()), (0, 0, 0));
        assert!((MAX_WAIT * 9 / 10..MAX_WAIT * 10).contains(&since.elapsed()), "after {:?}", since.elapsed());
    }
}

fn wait_for_cause(broker: &Broker, cause: &str) {
    wait_until(&format!("the status has \"{cause}\""), || {
        let status = tier(broker, &["status", "-o", "json"]);
        status.code == Some(1) && status.output.contains(cause)
    });
}
