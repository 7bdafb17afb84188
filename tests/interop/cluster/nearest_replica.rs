//! Consumers fetch from the nearest replica (KIP-392).

use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::{FetchRequest, TransactionalId};

use super::{ALONE, Endpoint, join, produce, replicate_both_ways};
use crate::external::apache_kafka::ApacheKafka;
use crate::external::java::Tools;
use crate::support::batch::{Batch, TRANSACTIONAL};
use crate::support::process::run;
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, committed_values, fetch, fetch_request, new_name, produce_request, text, the_partition, values,
};
use crate::support::transactions::{END_BUMPS, PRODUCE_ADDS, Transactor, find_coordinator, init};
use crate::support::wait_until;

const SELECTOR: &str = "replica.selector.class=org.apache.kafka.common.replica.RackAwareReplicaSelector";
const VERSION: i16 = 12;
/// Larger than all other traffic between a consumer and a broker.
const VALUE_BYTES: usize = 200_000;

/// Fetches as a consumer in this rack.
fn fetch_from(client: &mut Client, topic: &Topic, rack: &str, offset: i64) -> PartitionData {
    let request = fetch_request(VERSION, topic, &[(0, offset)]).with_rack_id(text(rack));
    the_partition(client.call(&request, VERSION), VERSION, topic)
}

#[test]
fn kip_392_consumers_read_from_the_follower_in_their_rack() {
    let theirs = [&[SELECTOR, "broker.rack=a"], ALONE].concat();
    let kafka = ApacheKafka::start(&theirs, &[]);
    let tools = Tools::gather();
    let (klamm, second) =
        (join(&kafka, 2, &[SELECTOR, "broker.rack=b"]), join(&kafka, 3, &[SELECTOR, "broker.rack=c"]));
    let (one, two, three) = (Endpoint::theirs(&kafka), Endpoint::ours(2, &klamm), Endpoint::ours(3, &second));
    let large = "x".repeat(VALUE_BYTES);
    for (leader, follower, racks) in [(&one, &two, ["a", "b"]), (&two, &three, ["b", "c"])] {
        let [first, other] = replicate_both_ways([leader, follower], &[&large, &large, &large]);
        read_from_nearest_replica(&tools, &first, [leader, follower], racks);
        read_from_nearest_replica(&tools, &other, [follower, leader], [racks[1], racks[0]]);
        read_committed(&first, [leader, follower]);
    }
}

/// Checks that a follower withholds records of an open transaction and reports aborted ones.
fn read_committed(topic: &Topic, [leader, follower]: [&Endpoint; 2]) {
    let name = TransactionalId(new_name().0);
    let mut coordinator = None;
    wait_until("the transaction has a coordinator", || {
        let found = leader.client().call(&find_coordinator(&name), 3);
        coordinator = (found.error_code == 0).then(|| Client::connect(&format!("{}:{}", found.host, found.port)));
        coordinator.is_some()
    });
    let mut coordinator = coordinator.expect("the loop ends with a coordinator");
    let mut producer = coordinator.call(&init(&name, 60_000), 4);
    wait_until("the producer is initialized", || {
        if producer.error_code != 0 {
            producer = coordinator.call(&init(&name, 60_000), 4);
        }
        producer.error_code == 0
    });
    let transactor = Transactor { name: name.clone(), id: producer.producer_id, epoch: producer.producer_epoch };
    let batch = Batch::of(&["uncommitted"]).with_attributes(TRANSACTIONAL).by(transactor.id.0, transactor.epoch, 0);
    let request = produce_request(PRODUCE_ADDS, topic, &[(0, batch.build())]).with_transactional_id(Some(name.clone()));
    let mut leading = leader.client();
    wait_until("the record is written", || {
        leading.call(&request, PRODUCE_ADDS).responses[0].partition_responses[0].error_code == 0
    });
    produce(&mut leading, topic, "six");

    let mut following = follower.client();
    let mut read = |isolation_level| {
        let request = fetch_request(VERSION, topic, &[(0, 4)]).with_isolation_level(isolation_level);
        the_partition(following.call(&request, VERSION), VERSION, topic)
    };
    wait_until("the follower has both records", || values(&read(0)) == ["uncommitted", "six"]);
    let withheld = read(1);
    assert_eq!((withheld.last_stable_offset, committed_values(&withheld).len()), (4, 0));
    assert_eq!(coordinator.call(&transactor.end(false), END_BUMPS).error_code, 0);
    wait_until("the follower reports the aborted transaction", || committed_values(&read(1)) == ["six"]);
}

/// Reads a topic from its leader and its follower, in these racks.
fn read_from_nearest_replica(tools: &Tools, topic: &Topic, [leader, follower]: [&Endpoint; 2], [far, near]: [&str; 2]) {
    let (mut leading, mut following) = (leader.client(), follower.client());
    wait_until("the follower has the high watermark", || {
        fetch(&mut following, VERSION, topic, 0, 3).high_watermark == 3
    });
    // The leader serves consumers without a rack, in its own rack, or in a rack without a replica.
    for rack in ["", far, "other"] {
        let found = fetch_from(&mut leading, topic, rack, 0);
        assert_eq!((found.preferred_read_replica.0, values(&found).len()), (-1, 3), "{rack}");
    }
    let found = fetch_from(&mut leading, topic, near, 0);
    assert_eq!((found.error_code, found.preferred_read_replica.0, values(&found).len()), (0, follower.id, 0));
    assert_eq!(values(&fetch_from(&mut following, topic, near, 0)).len(), 3);
    let beyond = fetch_from(&mut following, topic, near, 4);
    assert_eq!(beyond.error_code, ResponseError::OffsetOutOfRange.code());

    // A waiting fetch at a follower returns when the leader gets a record.
    let waiting = fetch_request(VERSION, topic, &[(0, 3)]).with_min_bytes(1).with_max_wait_ms(15_000);
    following.send(&waiting, VERSION);
    produce(&mut leading, topic, "four");
    let found = the_partition(following.receive::<FetchRequest>(VERSION), VERSION, topic);
    assert_eq!(values(&found), ["four"]);

    let mut consumer = tools.program("NearbyConsumer");
    consumer.args([&leader.address, topic.name.as_str(), near, "4"]);
    let output = run(&mut consumer, b"", Duration::from_secs(60)).expect_success("NearbyConsumer");
    let from = |broker: &Endpoint| {
        let line = output.lines().find_map(|line| line.strip_prefix(&format!("node-{} ", broker.id))).unwrap_or("0");
        line.parse::<f64>().unwrap_or_else(|_| panic!("{output}"))
    };
    assert!(from(follower) > 3.0 * VALUE_BYTES as f64 && from(leader) < VALUE_BYTES as f64, "{output}");
}
