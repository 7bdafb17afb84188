//! Three nodes with a contract whose schema changes, and with writers of both protocols. `KLAMM_TEST_ROUNDS` is the number of faults.
//!
//! Version N of the schema takes the records whose `version` is N or N + 1. So each change is both stricter and looser.

use super::{Doors, INVALID_RECORD};
use crate::support::batch::Batch;
use crate::support::cluster::{Cluster, concurrently};
use crate::support::nodes::{COMBINED_SETTINGS, wait_until_in_sync};
use crate::support::programs::shell::Shell;
use crate::support::random::Random;
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request_on, produce, produce_request, topic_name, wait_until_led};
use crate::support::{rounds, wait_until};
use parking_lot::Mutex;
use rustix::process::Signal;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::thread;
use std::time::Duration;

const PARTITIONS: i32 = 3;
const NOT_ENOUGH_REPLICAS: i16 = 19;

enum Outcome {
    /// The partition and the offset of the first record.
    Stored(i64, i64),
    Refused,
    Unknown,
}

#[derive(Default)]
struct Ledger {
    /// The latest version that the registry has confirmed, and that anybody has tried to register.
    confirmed: AtomicUsize,
    tried: AtomicUsize,
    stored: Mutex<BTreeMap<(i64, i64), String>>,
    /// The values that must never be stored.
    forbidden: Mutex<BTreeSet<String>>,
    has_ended: AtomicBool,
}

fn schema(version: usize) -> String {
    json!({"required": ["version"], "properties": {"version": {"enum": [version, version + 1]}}}).to_string()
}

fn over_kafka(address: &str, random: &mut Random, values: &[String]) -> Outcome {
    let (topic, partition) = (Topic { name: topic_name("t"), id: Default::default() }, random.below(PARTITIONS));
    let batch = Batch::of(&Vec::from_iter(values.iter().map(String::as_str))).with_attributes(random.below(5));
    let request = produce_request(9, &topic, &[(partition, batch.build())]).with_timeout_ms(3000);
    let response = Client::connect_unless_killed(address).and_then(|mut client| client.call_unless_killed(&request, 9));
    match response.as_ref().map(|response| &response.responses[0].partition_responses[0]) {
        Some(answer) if answer.error_code == 0 => Outcome::Stored(partition.into(), answer.base_offset),
        Some(answer) if answer.error_code == INVALID_RECORD => Outcome::Refused,
        Some(_) | None => Outcome::Unknown,
    }
}

fn over_http(doors: &Doors, values: &[String]) -> Outcome {
    let response = doors.post("/topics/t?split=lines", &values.join("\n"));
    let first = &response["offsets"][0];
    match first["partition"].as_i64().zip(first["offset"].as_i64()) {
        Some((partition, offset)) => Outcome::Stored(partition, offset),
        None if response["error_code"] == 42201 => Outcome::Refused,
        None => {
            assert!(response.is_null() || response["error_code"] == 50301, "{response}");
            Outcome::Unknown
        }
    }
}

impl Ledger {
    fn write(&self, writer: u64, mut send: impl FnMut(&mut Random, &[String]) -> Outcome) {
        let mut random = Random::new(crate::support::random::seed(), writer);
        for number in (0..100_000).take_while(|_| !self.has_ended.load(SeqCst)) {
            let (version, is_bad) = (self.confirmed.load(SeqCst) + 1, random.one_in(4));
            let value = |at| json!({"id": format!("{writer}-{number}-{at}"), "version": if is_bad && at == 1 { 0 } else { version }});
            let values = Vec::from_iter((0..3).map(|at| value(at).to_string()));
            let outcome = send(&mut random, &values);
            if is_bad || matches!(outcome, Outcome::Refused) {
                self.forbidden.lock().extend(values.clone());
            }
            match outcome {
                Outcome::Stored(partition, first) => {
                    for (offset, value) in (first..).zip(values) {
                        assert_eq!(self.stored.lock().insert((partition, offset), value), None);
                    }
                }
                Outcome::Refused => {
                    assert!(is_bad || self.tried.load(SeqCst) > version, "good records were refused: {values:?}")
                }
                Outcome::Unknown => thread::sleep(Duration::from_millis(10)),
            }
        }
    }

    fn wait_for_more(&self) {
        let count = self.stored.lock().len();
        wait_until("records are stored", || self.stored.lock().len() > count + 30);
    }

    fn change_schema(&self, doors: &[Doors; 3], random: &mut Random) {
        let version = self.tried.fetch_add(1, SeqCst) + 1;
        wait_until("the schema is registered", || {
            random.pick(doors).register("t-value", "JSON", &schema(version)).is_some()
        });
        self.confirmed.store(version, SeqCst);
    }
}

#[test]
fn no_bad_record_is_stored_and_no_good_one_refused_or_lost_under_kills_and_changing_schemas() {
    let cluster = Cluster::combined().on_all(COMBINED_SETTINGS);
    let doors = [(); 3].map(|()| Doors::reserve());
    let mut nodes = concurrently([0, 1, 2], |at: usize| doors[at].on(cluster.node(at as i32 + 1)).start());
    let addresses = nodes.each_ref().map(|node| node.address().to_owned());
    let (shell, ledger, mut random) = (Shell::new(&addresses.join(",")), Ledger::default(), Random::seeded());
    ledger.change_schema(&doors, &mut random);
    shell.output(&format!(
        "klamm topic create t -p {PARTITIONS} -r 3 value.validation=content validation.action=reject --yes"
    ));
    let topics = ["t", "_schemas"].map(|name| Topic { name: topic_name(name), id: Default::default() });
    nodes.iter().for_each(|node| wait_until_in_sync(node, &topics[0], 3));
    let mut disturb = || {
        topics.iter().for_each(|topic| wait_until_in_sync(&nodes[0], topic, 3));
        let (node, is_paused) = (&mut nodes[random.below(3)], random.one_in(4));
        if is_paused {
            node.signal(Signal::STOP)
        } else {
            node.kill()
        }
        if is_paused {
            let address = node.address().to_owned();
            let others =
                Shell::new(&Vec::from_iter(addresses.iter().filter(|one| **one != address).cloned()).join(","));
            wait_until("the node is fenced", || !others.run("klamm cluster health").succeeded);
            node.signal(Signal::CONT);
        }
        ledger.change_schema(&doors, &mut random);
        ledger.wait_for_more();
        if !is_paused {
            node.restart();
        }
        ledger.change_schema(&doors, &mut random);
        ledger.wait_for_more();
    };
    thread::scope(|scope| {
        let (ledger, doors, addresses) = (&ledger, &doors, &addresses);
        for writer in 0..2 {
            scope.spawn(move || ledger.write(writer, |random, values| over_http(random.pick(doors), values)));
            scope.spawn(move || {
                ledger.write(2 + writer, |random, values| over_kafka(random.pick(addresses), random, values))
            });
        }
        let result = catch_unwind(AssertUnwindSafe(|| (0..rounds(3)).for_each(|_| disturb())));
        ledger.has_ended.store(true, SeqCst);
        result.unwrap_or_else(|panic| resume_unwind(panic));
    });

    wait_until_in_sync(&nodes[0], &topics[0], 3);
    let read = shell.output("klamm consume t --exit -f '%p %o %s\\n'");
    let (mut missing, mut seen) = (ledger.stored.lock().clone(), BTreeSet::new());
    for line in read.lines() {
        let [partition, offset, value] = Vec::from_iter(line.splitn(3, ' ')).try_into().unwrap();
        assert!(
            !ledger.forbidden.lock().contains(value) && seen.insert(value),
            "{line} is bad, was refused, or is there twice"
        );
        let acknowledged = missing.remove(&(partition.parse().unwrap(), offset.parse().unwrap()));
        assert!(acknowledged.is_none_or(|acknowledged| acknowledged == value), "{line}");
    }
    assert_eq!(missing, BTreeMap::new());
    assert!(!ledger.forbidden.lock().is_empty());
    let outdated = [json!({"version": ledger.confirmed.load(SeqCst) - 1}).to_string()];
    for door in &doors {
        wait_until("the stricter schema counts", || matches!(over_http(door, &outdated), Outcome::Refused));
    }
}

#[test]
fn while_the_schemas_are_unavailable_good_records_pass_and_others_can_be_retried() {
    // The registry then accepts a topic with one replica.
    let cluster = Cluster::combined().on_all(COMBINED_SETTINGS).on_all(["offsets.topic.replication.factor=1"]);
    let doors = [(); 3].map(|()| Doors::reserve());
    let mut nodes = concurrently([0, 1, 2], |at: usize| doors[at].on(cluster.node(at as i32 + 1)).start());
    let mut client = nodes[0].client();
    let create = |name: &str, node: i32, settings: &[(&str, &str)]| {
        let created = nodes[0].client().call(&create_request_on(&topic_name(name), &[&[node]], settings), 7);
        assert_eq!(created.topics[0].error_code, 0);
        Topic {
            id: wait_until_led(&mut nodes[node as usize - 1].client(), &topic_name(name)).topic_id,
            name: topic_name(name),
        }
    };
    create("_schemas", 3, &[("cleanup.policy", "compact")]);
    doors[0].register("t-value", "JSON", &schema(1)).unwrap();
    let settings = [("value.validation", "content"), ("validation.action", "reject")];
    let topic = create("t", 1, &settings);
    let mut code = |version: usize| {
        let batch = Batch::of(&[&json!({"version": version}).to_string()]).build();
        produce(&mut client, 9, &topic, 0, batch).error_code
    };
    assert_eq!([code(1), code(3)], [0, INVALID_RECORD]);
    doors[1].register("t-value", "JSON", &schema(2)).unwrap();
    assert_eq!(code(3), 0, "a looser schema counts at once");
    nodes[2].kill();
    assert_eq!([code(9), code(2)], [NOT_ENOUGH_REPLICAS, 0]);
    assert_eq!(doors[0].post("/topics/t", "{}")["error_code"], 50301);
    nodes[2].restart();
    wait_until("the record is refused", || code(9) == INVALID_RECORD);
}
