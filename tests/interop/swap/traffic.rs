//! Clients produce, consume and commit while one broker after the other switches to Klamm and back.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tempfile::TempDir;

use crate::external::apache_kafka::ApacheKafka;
use crate::external::python::program_in;
use crate::external::worker::Worker;
use crate::support::cluster::Node;
use crate::support::files::memory_directory;
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request, new_name};
use crate::support::wait_until_within;
use crate::swap::{are_in_sync, are_led, assert_done};

const PROGRAM: &str = "confluent_kafka_swap";
const PARTITIONS: i32 = 3;
/// Generous, because three Java processes run on two busy cores.
const TIMEOUT: Duration = Duration::from_secs(90);
const SETTINGS: &[&str] = &[
    "min.insync.replicas=2",
    "offsets.topic.replication.factor=3",
    "offsets.topic.num.partitions=3",
    "transaction.state.log.replication.factor=3",
    "transaction.state.log.num.partitions=3",
    "transaction.state.log.min.isr=2",
    "group.initial.rebalance.delay.ms=0",
];

/// Inactive segments with their inode, modification time (seconds and nanoseconds) and length.
type InactiveSegments = BTreeMap<PathBuf, (u64, i64, i64, u64)>;

fn inactive_segments(data: &Path, topic: &Topic) -> InactiveSegments {
    let mut inactive = InactiveSegments::new();
    for partition in 0..PARTITIONS {
        let folder = data.join(format!("{}-{partition}", topic.name.as_str()));
        let entries = std::fs::read_dir(folder).expect("the folder can be listed");
        let mut logs: Vec<_> = entries.map(|entry| entry.expect("the folder can be listed").path()).collect();
        logs.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
        logs.sort_unstable();
        logs.pop();
        inactive.extend(logs.into_iter().map(|path| {
            let found = std::fs::metadata(&path).expect("the segment exists");
            (path, (found.ino(), found.mtime(), found.mtime_nsec(), found.len()))
        }));
    }
    inactive
}

/// Checks that the segments are still the same, unmodified files.
#[track_caller]
fn assert_unchanged(before: &InactiveSegments, data: &Path, topic: &Topic) {
    let after = inactive_segments(data, topic);
    for (path, found) in before {
        assert_eq!(after.get(path), Some(found), "{} was rewritten", path.display());
    }
}

#[test]
fn clients_keep_working_while_brokers_switch_to_klamm_and_back() {
    let kafka = ApacheKafka::start(SETTINGS, &[]);
    let [second, third] = [2, 3].map(|id| kafka.join(id, memory_directory::make(), SETTINGS));
    let mut client = Client::connect(kafka.address());
    let name = new_name();
    let mut request = create_request(&name, PARTITIONS, &[("segment.ms", "5000")]);
    request.topics[0].replication_factor = 3;
    let created = client.call(&request, 7);
    assert_eq!(created.topics[0].error_code, 0, "{:?}", created.topics[0].error_message);
    let topic = Topic { name, id: created.topics[0].topic_id };
    wait_until_within(TIMEOUT, "the topic has leaders", || are_led(&mut client, &topic));
    let mut program = program_in("confluent-kafka", PROGRAM);
    let clients = Worker::start(program.args([kafka.address(), topic.name.as_str(), &PARTITIONS.to_string()]));
    let mut wait_until_in_sync = || {
        wait_until_within(TIMEOUT, "all replicas are in sync", || are_in_sync(&mut client, &[&topic], &[1, 2, 3]));
    };
    wait_until_within(TIMEOUT, "there are inactive segments", || inactive_segments(&second.data(), &topic).len() > 3);

    let mut swap = |id: i32, theirs: ApacheKafka| {
        let (data, directory): (PathBuf, TempDir) = (theirs.data(), theirs.stop());
        let inactive = inactive_segments(&data, &topic);
        assert_done("adopt", &data, &[], &format!("was taken over: broker {id} of cluster"));
        clients.expect_progress(200, TIMEOUT);
        let ours = Node::broker(id, kafka.controller()).set(SETTINGS).in_directory(directory).start();
        wait_until_in_sync();
        assert_unchanged(&inactive, &data, &topic);
        clients.expect_progress(200, TIMEOUT);
        ours
    };
    let ours = [(2, second), (3, third)].map(|(id, theirs)| swap(id, theirs));
    let returned = [2, 3].into_iter().zip(ours).map(|(id, mut ours)| {
        let data = ours.data();
        assert!(ours.stop().0.success());
        assert!(!ours.log().contains("ERROR"), "{}", ours.log());
        let inactive = inactive_segments(&data, &topic);
        assert_done("release", &data, &[], &format!("was released to Apache Kafka: broker {id} of cluster"));
        clients.expect_progress(200, TIMEOUT);
        let theirs = kafka.join(id, ours.into_directory(), SETTINGS);
        wait_until_in_sync();
        assert_unchanged(&inactive, &data, &topic);
        clients.expect_progress(200, TIMEOUT);
        theirs
    });
    let _returned: Vec<_> = returned.collect();
    println!("{}", clients.finish());
}
