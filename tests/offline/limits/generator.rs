//! `max_size` beside retention, compaction, transactions, a bucket, kills and failovers. No spared record goes, and each partition keeps an
//! unbroken end of what was acknowledged.
//!
//! `KLAMM_TEST_SEED` repeats a run, and `KLAMM_TEST_ROUNDS` sets the number of seeds. Even ones use three nodes.

use super::{EARLIEST, MAX_BYTES, RECORD_BYTES, limited, used_bytes};
use crate::support::batch::{Batch, CONTROL, TRANSACTIONAL};
use crate::support::broker::Broker;
use crate::support::cluster::{Cluster, Node, concurrently};
use crate::support::nodes::{COMBINED_SETTINGS, id_of, partitions};
use crate::support::random::{Random, seed};
use crate::support::raw::Client;
use crate::support::requests::{Topic, batches, create_request_on, fetch, new_name, produce_request, text};
use crate::support::tiered::{list_offset, with_backup};
use crate::support::transactions::{self, Transactor};
use crate::support::{rounds, wait_until_within};
use kafka_protocol::messages::TransactionalId;
use std::collections::{BTreeMap, HashSet};
use std::path::Path;
use std::time::Duration;

const STEPS: usize = 40;
/// The bytes that may be written behind an open transaction. More could fill the disk for good.
const UNSTABLE_BYTES_MAX: usize = 6 << 20;
const FLOOD: usize = 0;
const SHORT: usize = 1;
const KEPT: usize = 2;
const COMPACTED: usize = 3;
const TIERED: usize = 4;
const TOPICS: [&[(&str, &str)]; 5] = [
    &[],
    &[("retention.bytes", "1000000")],
    &[("retention.ms", "-1"), ("retention.bytes", "-1")],
    &[("cleanup.policy", "compact,delete"), ("min.cleanable.dirty.ratio", "0.01")],
    &[("remote.storage.enable", "true")],
];
const KEYS: usize = 4;
const TAG_BYTES: usize = 12;

struct World {
    nodes: Vec<Broker>,
    down: Option<usize>,
    topics: Vec<Topic>,
    /// The number of each acknowledged record, by topic, partition and offset.
    written: BTreeMap<(usize, i32), BTreeMap<i64, usize>>,
    count: usize,
    /// The open transaction in partition 0 of the flood: its producer, its first offset, and the bytes behind it.
    open: Option<(Transactor, i64, usize)>,
}

#[track_caller]
fn until<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let mut found = None;
    wait_until_within(Duration::from_secs(60), what, || {
        found = attempt();
        found.is_some()
    });
    found.unwrap()
}

fn tag(number: usize) -> String {
    format!("<<{number:08}>>")
}

impl World {
    fn start(has_three_nodes: bool, has_short_pauses: bool, bucket: &Path) -> World {
        let prepare = |node: Node| {
            // The bucket keeps its deleted parts, so that it shows all that it has had.
            let node = with_backup(node, &format!("file://{}", bucket.display())).env("KLAMM_TIER_DELETE_DELAY", "1h");
            // With long pauses, only the shortage starts uploads and compaction.
            let (interval, backoff_ms) = if has_short_pauses { ("500ms", 200) } else { ("1h", 3_600_000) };
            limited(node).env("KLAMM_TIER_INTERVAL", interval).set([format!("log.cleaner.backoff.ms={backoff_ms}")])
        };
        let nodes = if has_three_nodes {
            let cluster = Cluster::combined().on_all(COMBINED_SETTINGS);
            concurrently([1, 2, 3].map(|id| prepare(cluster.node(id))), Node::start).into()
        } else {
            vec![prepare(Node::new(1)).start()]
        };
        let replicas: [&[i32]; 2] = if has_three_nodes { [&[1, 2, 3], &[2, 3, 1]] } else { [&[1], &[1]] };
        let client = &mut Client::connect(nodes[0].address());
        until("all nodes are registered", || {
            let brokers = client.call(&crate::support::requests::metadata_request(&[]), 12).brokers;
            (brokers.len() == nodes.len()).then_some(())
        });
        let create = |settings| {
            let name = new_name();
            let created = client.call(&create_request_on(&name, &replicas, settings), 7).topics.remove(0);
            assert_eq!(created.error_code, 0, "{:?}", created.error_message);
            Topic { name, id: created.topic_id }
        };
        let topics = TOPICS.map(create).into();
        World { nodes, down: None, topics, written: BTreeMap::new(), count: 0, open: None }
    }

    fn running(&self) -> impl Iterator<Item = &Broker> {
        self.nodes.iter().enumerate().filter(|(at, _)| Some(*at) != self.down).map(|(_, node)| node)
    }

    fn client_of(&self, id: i32) -> Option<Client> {
        self.running().find(|node| id_of(node) == id).map(|node| Client::connect(node.address()))
    }

    fn leader(&self, topic: usize, partition: i32) -> Option<Client> {
        let found = partitions(&mut Client::connect(self.running().next()?.address()), &self.topics[topic]);
        self.client_of(found.get(partition as usize)?.leader_id.0)
    }

    fn coordinator(&self, name: &TransactionalId) -> Option<Client> {
        let found = Client::connect(self.running().next()?.address()).call(&transactions::find_coordinator(name), 3);
        self.client_of(found.node_id.0).filter(|_| found.error_code == 0)
    }

    /// Returns the offset of the record.
    fn write(&mut self, (topic, partition): (usize, i32), bytes: usize, by: Option<&Transactor>) -> i64 {
        self.count += 1;
        let mut batch =
            Batch::of(&[&(tag(self.count) + &".".repeat(bytes))]).with_key(&(self.count % KEYS).to_string());
        if let Some(producer) = by {
            batch = batch.by(producer.id.0, producer.epoch, 0).with_attributes(TRANSACTIONAL);
        }
        let mut request = produce_request(9, &self.topics[topic], &[(partition, batch.build())]);
        request.transactional_id = by.map(|producer| producer.name.clone());
        let offset = until("a record is acknowledged", || {
            let answer =
                self.leader(topic, partition)?.call(&request, 9).responses.remove(0).partition_responses.remove(0);
            (answer.error_code == 0).then_some(answer.base_offset)
        });
        self.written.entry((topic, partition)).or_default().insert(offset, self.count);
        if let Some((_, _, behind)) = self.open.as_mut().filter(|_| (topic, partition) == (FLOOD, 0)) {
            *behind += bytes;
        }
        offset
    }

    fn begin_transaction(&mut self) {
        let name = TransactionalId(text("pay"));
        let found = until("the producer is initialized", || {
            Some(self.coordinator(&name)?.call(&transactions::init(&name, 600_000), 4))
                .filter(|one| one.error_code == 0)
        });
        let producer = Transactor { name, id: found.producer_id, epoch: found.producer_epoch };
        let request = producer.add(3, vec![transactions::partitions(&self.topics[FLOOD], &[0])]);
        until("the transaction has begun", || {
            let added = self.coordinator(&producer.name)?.call(&request, 3).results_by_topic_v3_and_below;
            (added[0].results_by_partition[0].partition_error_code == 0).then_some(())
        });
        let first = self.write((FLOOD, 0), 10, Some(&producer));
        self.open = Some((producer, first, 0));
    }

    fn end_transaction(&mut self, is_committed: bool) {
        let Some((producer, first, _)) = self.open.take() else { return };
        assert!(self.log_start(FLOOD, 0) <= first, "records above the last stable offset are gone");
        until("the transaction has ended", || {
            (self.coordinator(&producer.name)?.call(&producer.end(is_committed), 3).error_code == 0).then_some(())
        });
    }

    fn log_start(&self, topic: usize, partition: i32) -> i64 {
        until("the log start is known", || {
            list_offset(&mut self.leader(topic, partition)?, &self.topics[topic], partition, EARLIEST).ok()
        })
    }

    fn step(&mut self, random: &mut Random) {
        match random.below(10_usize) {
            0 if self.down.is_none() => {
                let at = random.below(self.nodes.len());
                self.nodes[at].kill();
                self.down = Some(at);
                if self.nodes.len() == 1 {
                    self.restart();
                }
            }
            0 | 1 => self.restart(),
            2 if self.open.is_none() => self.begin_transaction(),
            _ => {}
        }
        for topic in [FLOOD, *random.pick(&[FLOOD, SHORT, KEPT, COMPACTED, TIERED, TIERED])] {
            let bytes = if [KEPT, COMPACTED].contains(&topic) { RECORD_BYTES / 8 } else { RECORD_BYTES };
            let partition = random.below(2_usize) as i32;
            (0..4 + random.below(12_usize)).for_each(|_| _ = self.write((topic, partition), bytes, None));
        }
        if self.open.as_ref().is_some_and(|(.., behind)| *behind > UNSTABLE_BYTES_MAX) {
            self.end_transaction(random.one_in(2));
        }
    }

    fn restart(&mut self) {
        self.down.take().into_iter().for_each(|at| self.nodes[at].restart());
    }

    /// The tags of the records from the log start on; `None` if that has moved meanwhile, or the leader.
    fn read(&self, topic: usize, partition: i32) -> Option<(i64, BTreeMap<i64, String>)> {
        let (start, client) = (self.log_start(topic, partition), &mut self.leader(topic, partition)?);
        let (mut tags, mut next) = (BTreeMap::new(), start);
        let (last, _) = self.written[&(topic, partition)].last_key_value()?;
        while next <= *last {
            let fetched = fetch(client, 12, &self.topics[topic], partition, next);
            if fetched.error_code != 0 {
                return None;
            }
            for batch in batches(&fetched) {
                assert!(batch.base_offset <= next || topic == COMPACTED, "offsets are missing at {next}");
                next = batch.base_offset + i64::from(batch.last_offset_delta) + 1;
                let values = batch.values.iter().filter(|_| batch.attributes & CONTROL == 0);
                tags.extend(values.map(|(offset, value)| (*offset, value[..TAG_BYTES].to_owned())));
            }
        }
        Some((start, tags))
    }

    fn check(&self, bucket: &Path) {
        let mut in_bucket = HashSet::new();
        for (&(topic, partition), written) in &self.written {
            let (start, tags) = until("the partition can be read", || self.read(topic, partition));
            assert!(start == 0 || [FLOOD, SHORT].contains(&topic), "spared topic {topic} begins at {start}");
            let newest = BTreeMap::from_iter(written.values().map(|number| (number % KEYS, *number)));
            for (offset, number) in written.range(start..) {
                let is_replaced = topic == COMPACTED && newest[&(number % KEYS)] != *number;
                assert!(is_replaced || tags.get(offset) == Some(&tag(*number)), "{topic}-{partition} lacks {offset}");
            }
            if topic == FLOOD {
                add_tags(bucket, &mut in_bucket);
                let lost = written.range(..start).find(|(_, number)| !in_bucket.contains(tag(**number).as_bytes()));
                assert_eq!(lost, None, "a record went before the bucket had it");
            }
        }
        assert!((0..2).any(|partition| self.log_start(FLOOD, partition) > 0), "the flood was not shortened");
    }
}

fn add_tags(path: &Path, tags: &mut HashSet<Vec<u8>>) {
    std::fs::read_dir(path).into_iter().flatten().flatten().for_each(|entry| add_tags(&entry.path(), tags));
    let bytes = std::fs::read(path).unwrap_or_default();
    tags.extend(
        memchr::memmem::find_iter(&bytes, "<<0").filter_map(|at| Some(bytes.get(at..at + TAG_BYTES)?.to_vec())),
    );
}

#[test]
fn no_spared_record_goes_and_each_partition_keeps_an_unbroken_end() {
    for seed in (seed()..).take(rounds(2)) {
        println!("KLAMM_TEST_SEED={seed}");
        let (random, bucket) = (&mut Random::new(seed, 0), tempfile::tempdir().unwrap());
        let mut world = World::start(seed % 2 == 0, seed % 4 < 2, bucket.path());
        (0..STEPS).for_each(|_| world.step(random));
        world.end_transaction(true);
        world.restart();
        until("all directories fit", || {
            world.running().all(|node| used_bytes(&node.data()) <= MAX_BYTES).then_some(())
        });
        world.check(bucket.path());
    }
}
