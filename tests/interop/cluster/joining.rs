//! A broker joins a cluster, replicates, leads, stops and returns.

use super::{ALONE, Endpoint, create, join, log, partition_state, produce, replicate_both_ways};
use crate::external::apache_kafka::ApacheKafka;
use crate::support::raw::Client;
use crate::support::requests::{fetch, values};
use crate::support::wait_until;

#[test]
fn a_broker_joins_a_cluster_replicates_leads_and_stops_without_a_failed_produce() {
    let kafka = ApacheKafka::start(ALONE, &[]);
    let mut klamm = join(&kafka, 2, &[]);
    let [_, led] =
        replicate_both_ways([&Endpoint::theirs(&kafka), &Endpoint::ours(2, &klamm)], &["one", "two", "three"]);
    let mut theirs = Client::connect(kafka.address());

    // A clean stop moves leadership to other brokers first.
    assert_eq!(partition_state(&mut theirs, &led), (2, vec![1, 2]));
    assert!(klamm.stop().0.success());
    assert_eq!(partition_state(&mut theirs, &led), (1, vec![1]));

    // The broker returns under the same ID and catches up.
    klamm.restart();
    wait_until("the replica is in sync again", || partition_state(&mut theirs, &led).1 == [1, 2]);
    produce(&mut theirs, &led, "four");
    let theirs = log(&kafka.data(), &led, 0);
    wait_until("the replica has the new record", || log(&klamm.data(), &led, 0) == theirs);
    let log = klamm.log();
    assert!(!log.contains("ERROR"), "{log}");
}

#[test]
fn a_broker_starts_from_a_snapshot_and_serves_while_the_controllers_are_down() {
    let settings = [&["metadata.log.max.record.bytes.between.snapshots=1"], ALONE].concat();
    let kafka = ApacheKafka::start(&settings, &[]);
    let mut client = Client::connect(kafka.address());
    let old = create(&mut client, &[1]);
    produce(&mut client, &old, "old");
    drop(client);

    // A cluster eventually deletes the log segments that a snapshot covers.
    let directory = kafka.stop();
    let metadata = directory.path().join("data/__cluster_metadata-0");
    for file in std::fs::read_dir(&metadata).expect("the directory can be listed") {
        let path = file.expect("the directory can be listed").path();
        if path.extension().is_some_and(|extension| extension != "checkpoint") {
            std::fs::remove_file(path).expect("the file can be deleted");
        }
    }
    let kafka = ApacheKafka::serve(directory, &settings);
    let klamm = join(&kafka, 2, &[]);
    let mut ours = Client::connect(klamm.address());
    let log = klamm.log();
    assert!(log.contains("loaded a metadata snapshot"), "{log}");
    wait_until("the broker has the cluster's metadata", || partition_state(&mut ours, &old) == (1, vec![1]));
    let new = create(&mut ours, &[2]);
    produce(&mut ours, &new, "with controllers");

    drop(kafka);
    wait_until("the broker logs that the controllers are unreachable", || klamm.log().contains("WARN"));
    produce(&mut ours, &new, "without");
    assert_eq!(values(&fetch(&mut ours, 12, &new, 0, 0)), ["with controllers", "without"]);
}
