//! `max_size` beside retention, compaction, long transactions, a bucket, kills, failovers, unequal limits and a deletion during a stop.
//!
//! No spared record goes, nor one that is worth more than the flood. No more goes than the limit demands, and each partition keeps an
//! unbroken end of what was acknowledged.
//!
//! `KLAMM_TEST_SEED` repeats a run, and `KLAMM_TEST_ROUNDS` sets the number of seeds. Even ones use three nodes.

use super::{EARLIEST, MIB, RECORD_BYTES, YEAR_MS, limited, used_bytes};
use crate::support::batch::{Batch, CONTROL, TRANSACTIONAL};
use crate::support::broker::Broker;
use crate::support::cluster::{Cluster, Node, concurrently};
use crate::support::nodes::{COMBINED_SETTINGS, id_of, klamm, partitions};
use crate::support::random::{Random, seed};
use crate::support::raw::Client;
use crate::support::requests::{Topic, batches, create_request_on, fetch, new_name, produce_request, text};
use crate::support::tiered::{list_offset, with_backup};
use crate::support::transactions::{self, Transactor};
use crate::support::{rounds, wait_until_within};
use kafka_protocol::messages::{DeleteTopicsRequest, TransactionalId};
use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

const STEPS: usize = 40;
/// The smallest limit. The topic with a long retention just fits into it beside a tenth for each ordinary one.
const MAX_BYTES: u64 = 48 * MIB;
const LONG_RECORDS: usize = 14 * MIB as usize / RECORD_BYTES;
/// What a follower that catches up can copy during a round.
const BURST_BYTES: u64 = 12 * MIB;
/// An ordinary transaction ends after so many bytes were written behind it.
const UNSTABLE_BYTES_MAX: usize = 6 << 20;
/// A leader that takes no record for this long counts as refusing.
const PATIENCE: Duration = Duration::from_secs(3);
const FLOOD: usize = 0;
const SHORT: usize = 1;
const KEPT: usize = 2;
const COMPACTED: usize = 3;
const TIERED: usize = 4;
const LONG: usize = 5;
const SMALL: usize = 6;
const WIDE: usize = 7;
const DELETED: usize = 8;
const TOPICS: [&[(&str, &str)]; 9] = [
    &[],
    &[("retention.bytes", "1000000")],
    &[("retention.ms", "-1"), ("retention.bytes", "-1")],
    &[("cleanup.policy", "compact,delete"), ("min.cleanable.dirty.ratio", "0.01")],
    &[("remote.storage.enable", "true")],
    &[("retention.ms", YEAR_MS)],
    &[],
    &[],
    &[],
];
const WIDE_PARTITIONS: i32 = 32;
const UNKNOWN_TOPIC_OR_PARTITION: i16 = 3;
const KEYS: usize = 4;
const TAG_BYTES: usize = 12;

struct World {
    nodes: Vec<Broker>,
    limits: Vec<u64>,
    down: Option<usize>,
    topics: Vec<Topic>,
    /// The number of each acknowledged record, by topic, partition and offset.
    written: BTreeMap<(usize, i32), BTreeMap<i64, usize>>,
    count: usize,
    /// The highest first offset that each partition of the topic with a long retention has had on any node.
    long_starts: [i64; 2],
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
    fn start(limits: Vec<u64>, has_short_pauses: bool, bucket: &Path) -> World {
        let has_three_nodes = limits.len() == 3;
        let prepare = |node: Node, limit: u64| {
            // The bucket keeps its deleted parts, so that it shows all that it has had.
            let node = with_backup(node, &format!("file://{}", bucket.display())).env("KLAMM_TIER_DELETE_DELAY", "1h");
            // With long pauses, only the shortage starts uploads and compaction.
            let (interval, backoff_ms) = if has_short_pauses { ("500ms", 200) } else { ("1h", 3_600_000) };
            let node = limited(node).env("KLAMM_STORAGE_MAX_SIZE", limit.to_string());
            node.env("KLAMM_TIER_INTERVAL", interval).set([format!("log.cleaner.backoff.ms={backoff_ms}")])
        };
        let nodes = if has_three_nodes {
            let cluster = Cluster::combined().on_all(COMBINED_SETTINGS);
            concurrently([1, 2, 3].map(|id| prepare(cluster.node(id), limits[id as usize - 1])), Node::start).into()
        } else {
            vec![prepare(Node::new(1), limits[0]).start()]
        };
        let replicas: [&[i32]; 2] = if has_three_nodes { [&[1, 2, 3], &[2, 3, 1]] } else { [&[1], &[1]] };
        let client = &mut Client::connect(nodes[0].address());
        until("all nodes are registered", || {
            let brokers = client.call(&crate::support::requests::metadata_request(&[]), 12).brokers;
            (brokers.len() == nodes.len()).then_some(())
        });
        let create = |(topic, settings)| {
            let (name, count) = (new_name(), if topic == WIDE { WIDE_PARTITIONS as usize } else { 2 });
            let replicas = Vec::from_iter(replicas.into_iter().cycle().take(count));
            let created = client.call(&create_request_on(&name, &replicas, settings), 7).topics.remove(0);
            assert_eq!(created.error_code, 0, "{:?}", created.error_message);
            Topic { name, id: created.topic_id }
        };
        let topics = TOPICS.into_iter().enumerate().map(create).collect();
        let mut world = World {
            nodes,
            limits,
            down: None,
            topics,
            written: BTreeMap::new(),
            count: 0,
            long_starts: [0; 2],
            open: None,
        };
        for (topic, count, bytes) in [(SMALL, 10, 100), (DELETED, 48, RECORD_BYTES), (LONG, LONG_RECORDS, RECORD_BYTES)]
        {
            (0..count).for_each(|number| _ = world.write((topic, number as i32 % 2), bytes, None));
        }
        world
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
    fn write(&mut self, to: (usize, i32), bytes: usize, by: Option<&Transactor>) -> i64 {
        until("a record is acknowledged", || self.try_write(to, bytes, by))
    }

    fn try_write(&mut self, (topic, partition): (usize, i32), bytes: usize, by: Option<&Transactor>) -> Option<i64> {
        self.count += 1;
        let mut batch =
            Batch::of(&[&(tag(self.count) + &".".repeat(bytes))]).with_key(&(self.count % KEYS).to_string());
        if let Some(producer) = by {
            batch = batch.by(producer.id.0, producer.epoch, 0).with_attributes(TRANSACTIONAL);
        }
        let mut request = produce_request(9, &self.topics[topic], &[(partition, batch.build())]);
        request.transactional_id = by.map(|producer| producer.name.clone());
        let answer = self.leader(topic, partition)?.call(&request, 9).responses.remove(0).partition_responses.remove(0);
        let offset = (answer.error_code == 0).then_some(answer.base_offset)?;
        self.written.entry((topic, partition)).or_default().insert(offset, self.count);
        if let Some((_, _, behind)) = self.open.as_mut().filter(|_| (topic, partition) == (FLOOD, 0)) {
            *behind += bytes;
        }
        self.check_order();
        Some(offset)
    }

    /// When the topic with a long retention gives way on a node, no ordinary topic has much more than a tenth of the limit there.
    fn check_order(&mut self) {
        let folder = |node: &Broker, topic: usize, index| {
            node.data().join(format!("{}-{index}", self.topics[topic].name.as_str()))
        };
        let start = |folder: PathBuf| {
            let names = std::fs::read_dir(folder).ok()?.filter_map(|entry| entry.ok()?.file_name().into_string().ok());
            names.filter_map(|name| name.strip_suffix(".log")?.parse::<i64>().ok()).min()
        };
        let starts = [0, 1].map(|index| self.nodes.iter().filter_map(|node| start(folder(node, LONG, index))).max());
        if starts.iter().zip(self.long_starts).all(|(start, before)| *start <= Some(before)) {
            return;
        }
        // The round may still be running, and a topic can grow by a twentieth before the next one.
        until("a long retention gives way only when no ordinary topic is large", || {
            let has_none = |(node, limit): (&Broker, &u64)| {
                let bytes =
                    |topic| (0..WIDE_PARTITIONS).map(|index| used_bytes(&folder(node, topic, index))).sum::<u64>();
                [FLOOD, WIDE, DELETED].into_iter().all(|topic| bytes(topic) <= limit * 15 / 100 + MIB)
            };
            self.nodes.iter().zip(&self.limits).any(has_none).then_some(())
        });
        let starts = [0, 1].map(|index| self.nodes.iter().filter_map(|node| start(folder(node, LONG, index))).max());
        self.long_starts = [0, 1].map(|index| starts[index].unwrap_or(0).max(self.long_starts[index]));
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

    /// Writes behind an open transaction until records are refused. No node may pass its limit meanwhile.
    fn outlast_limit(&mut self) {
        self.restart();
        self.wait_for_replicas();
        if self.open.is_none() {
            self.begin_transaction();
        }
        let mut written_at = Instant::now();
        until("records are refused", || {
            while self.try_write((FLOOD, 0), RECORD_BYTES, None).is_some() {
                written_at = Instant::now();
                let behind = self.open.as_ref().unwrap().2 as u64;
                assert!(Some(&behind) < self.limits.iter().max(), "{behind} bytes were taken behind a transaction");
            }
            (written_at.elapsed() > PATIENCE).then_some(())
        });
        for (node, limit) in self.nodes.iter().zip(&self.limits) {
            let used = used_bytes(&node.data());
            assert!(used <= limit + BURST_BYTES, "node {} takes {used} bytes of {limit}", id_of(node));
        }
        self.end_transaction(true);
    }

    fn wait_for_replicas(&self) {
        until("all replicas are in sync", || {
            let client = &mut Client::connect(self.nodes[0].address());
            let mut all = self.topics[..DELETED].iter().flat_map(|topic| partitions(client, topic));
            all.all(|partition| partition.isr_nodes.len() == self.nodes.len()).then_some(())
        });
    }

    /// Does nothing the second time.
    fn delete_topic(&mut self) {
        let names = vec![self.topics[DELETED].name.clone()];
        let request = DeleteTopicsRequest::default().with_topic_names(names).with_timeout_ms(10_000);
        until("the topic is deleted", || {
            let code = Client::connect(self.running().next()?.address()).call(&request, 5).responses[0].error_code;
            [0, UNKNOWN_TOPIC_OR_PARTITION].contains(&code).then_some(())
        });
        self.written.retain(|(topic, _), _| *topic != DELETED);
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
                self.delete_topic();
            }
            0 | 1 => self.restart(),
            2 if self.open.is_none() => self.begin_transaction(),
            _ => {}
        }
        if random.one_in(5) {
            self.write_widely();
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

    fn write_widely(&mut self) {
        (0..WIDE_PARTITIONS).for_each(|partition| _ = self.write((WIDE, partition), RECORD_BYTES / 4, None));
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

    fn check_sizes(&self) {
        let deleted = format!("{}-", self.topics[DELETED].name.as_str());
        for (node, limit) in self.nodes.iter().zip(&self.limits) {
            until("the directory fits", || (used_bytes(&node.data()) <= *limit).then_some(()));
            let names =
                std::fs::read_dir(node.data()).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
            let kept = Vec::from_iter(names.filter(|name| name.starts_with(&deleted) && !name.ends_with("-delete")));
            // A failover may have left uncommitted records.
            assert!(kept.iter().all(|name| name.ends_with("-uncommitted-stray")), "a deleted topic has left {kept:?}");
        }
        let most = self.nodes.iter().map(|node| used_bytes(&node.data())).max();
        assert!(most > Some(MAX_BYTES * 6 / 10), "more went than was necessary: {most:?} bytes are left");
        let health = klamm(&["cluster", "health", "--brokers", self.nodes[0].address()]).errors;
        let smallest = self.limits.iter().position(|limit| *limit == MAX_BYTES).unwrap() + 1;
        let is_named = health.contains(&format!("Broker {smallest} has room for 48 MiB"));
        assert_eq!(is_named, self.limits.iter().any(|limit| *limit > MAX_BYTES), "{health}");
    }

    fn check(&self, bucket: &Path) {
        let mut in_bucket = HashSet::new();
        for (&(topic, partition), written) in &self.written {
            let (start, tags) = until("the partition can be read", || self.read(topic, partition));
            assert!(start == 0 || [FLOOD, SHORT, WIDE, LONG].contains(&topic), "topic {topic} begins at {start}");
            assert!(topic != WIDE || !tags.is_empty(), "an active segment went beside closed ones");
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
fn only_the_records_of_least_worth_go_and_each_partition_keeps_an_unbroken_end() {
    for seed in (seed()..).take(rounds(2)) {
        println!("KLAMM_TEST_SEED={seed}");
        let (random, bucket) = (&mut Random::new(seed, 0), tempfile::tempdir().unwrap());
        let mut limits = vec![MAX_BYTES; if seed % 2 == 0 { 3 } else { 1 }];
        if seed % 2 == 0 && random.one_in(2) {
            let smallest = random.below(3_usize);
            limits = (0..3).map(|at| if at == smallest { MAX_BYTES } else { MAX_BYTES * 2 }).collect();
        }
        let mut world = World::start(limits, seed % 4 < 2, bucket.path());
        let long_transaction_at = random.below(STEPS - 10);
        for step in 0..STEPS {
            if step == long_transaction_at {
                world.outlast_limit();
            }
            world.step(random);
        }
        world.end_transaction(true);
        world.delete_topic();
        world.restart();
        world.wait_for_replicas();
        world.write_widely();
        (0..64).for_each(|number| _ = world.write((FLOOD, number % 2), RECORD_BYTES, None));
        world.check_sizes();
        world.check(bucket.path());
    }
}
