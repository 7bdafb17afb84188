//! A topic with random records, and the fault beside which it is read.

use super::values::{SCHEMA, SCHEMA_ID, Value};
use crate::support::batch::{Batch, Record, TRANSACTIONAL};
use crate::support::broker::Broker;
use crate::support::cluster::{Cluster, Node, concurrently};
use crate::support::nodes::{COMBINED_SETTINGS, partitions};
use crate::support::random::Random;
use crate::support::raw::Client;
use crate::support::registry::FakeRegistry;
use crate::support::requests::{
    Topic, batches, create_request_on, fetch, metadata_request, produce_request, set, text, topic_name,
};
use crate::support::transactions::{self, Transactor};
use crate::support::wait_until;
use kafka_protocol::messages::TransactionalId;
use std::collections::HashSet;
use std::os::unix::fs::FileExt;

pub const TOPIC: &str = "orders";
pub const KEYS: usize = 12;
const BATCHES: usize = 40;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    None,
    RegistryFails,
    /// A bit of a batch has flipped on the disk.
    Damage,
    OpenTransaction,
    /// The only replica of the last partition is down.
    NoLeader,
}

#[derive(Clone, Debug)]
pub struct Written {
    /// The place in [`Scene::written`]. The header `n` has it too, so that a copy of the record can be recognized.
    pub number: usize,
    pub partition: i32,
    pub offset: i64,
    pub timestamp: i64,
    pub key: usize,
    pub value: Value,
    is_committed: bool,
}

pub struct Scene {
    pub nodes: Vec<Broker>,
    pub registry: FakeRegistry,
    pub partitions: i32,
    pub written: Vec<Written>,
    pub fault: Fault,
    topic: Topic,
    is_compacted: bool,
    has_avro: bool,
    /// The first timestamp. It lies in the future, so that timestamps rise also past the markers of transactions.
    start: i64,
}

impl Scene {
    pub fn new(random: &mut Random, fault: Fault) -> Scene {
        let registry = FakeRegistry::start();
        registry.add(SCHEMA_ID, "order", "AVRO", SCHEMA);
        let nodes = start_nodes(&registry, fault);
        let is_compacted = !matches!(fault, Fault::Damage | Fault::NoLeader) && random.one_in(3);
        let partitions = if fault == Fault::NoLeader { 3 } else { 1 + random.below(4) };
        let replicas = Vec::from_iter((0..partitions).map(|index| [1 + index % nodes.len() as i32]));
        let policy = if is_compacted { "compact" } else { "delete" };
        let segment_ms = if is_compacted || random.one_in(2) { "20000" } else { "3600000" };
        let settings = [("cleanup.policy", policy), ("segment.ms", segment_ms), ("min.cleanable.dirty.ratio", "0.01")];
        let topic = create(&nodes[0], TOPIC, &replicas, &settings);
        let start = Batch::of(&[""]).records[0].timestamp / 1000 * 1000 + 600_000;
        let has_avro = fault == Fault::RegistryFails || random.one_in(3);
        let mut scene =
            Scene { nodes, registry, partitions, written: Vec::new(), fault, topic, is_compacted, has_avro, start };
        scene.write_all(random);
        scene.cause_fault(random);
        scene
    }

    /// Creates an empty topic with as many partitions, on a node that stays up.
    pub fn create_target(&self, name: &str) {
        create(&self.nodes[0], name, &vec![[1]; self.partitions as usize], &[]);
    }

    /// The committed records that compaction has left.
    pub fn stored(&self) -> Vec<&Written> {
        let left = self.is_compacted.then(|| self.fetch_places());
        let is_left = |one: &Written| left.as_ref().is_none_or(|left| left.contains(&(one.partition, one.offset)));
        self.written.iter().filter(|one| one.is_committed && is_left(one)).collect()
    }

    fn fetch_places(&self) -> HashSet<(i32, i64)> {
        let mut places = HashSet::new();
        for partition in 0..self.partitions {
            let (client, mut next) = (&mut self.leader(partition), 0);
            loop {
                let found = batches(&fetch(client, 12, &self.topic, partition, next));
                let Some(last) = found.last() else { break };
                next = last.base_offset + i64::from(last.last_offset_delta) + 1;
                places.extend(found.iter().flat_map(|batch| &batch.values).map(|(offset, _)| (partition, *offset)));
            }
        }
        places
    }

    fn leader(&self, partition: i32) -> Client {
        Client::connect(self.nodes[partition as usize % self.nodes.len()].address())
    }

    fn write_all(&mut self, random: &mut Random) {
        for _ in 0..BATCHES {
            let partition = random.below(self.partitions);
            if !random.one_in(5) {
                self.write(random, partition, None);
                continue;
            }
            let (producer, is_committed) = (self.begin_transaction(partition), random.one_in(2));
            let first = self.written.len();
            self.write(random, partition, Some(&producer));
            self.written[first..].iter_mut().for_each(|record| record.is_committed = is_committed);
            if random.one_in(2) {
                self.write(random, partition, None);
            }
            assert_eq!(self.coordinator(&producer.name).call(&producer.end(is_committed), 3).error_code, 0);
            wait_until("the marker is written", || {
                let found = fetch(&mut self.leader(partition), 12, &self.topic, partition, 0);
                found.last_stable_offset == found.high_watermark
            });
        }
        if self.is_compacted {
            wait_until("compaction has removed records", || {
                self.write(random, 0, None);
                self.stored().len() < self.written.iter().filter(|one| one.is_committed).count()
            });
            set(&mut self.leader(0), &self.topic, "cleanup.policy", Some("delete"));
        }
    }

    fn write(&mut self, random: &mut Random, partition: i32, by: Option<&Transactor>) {
        let new = |number: usize| Written {
            number,
            partition,
            offset: 0,
            timestamp: self.start + number as i64 * 1000,
            key: random.below(KEYS),
            value: Value::new(random, self.has_avro),
            is_committed: by.is_none(),
        };
        let records = Vec::from_iter((self.written.len()..).take(1 + self.written.len() * 7 % 9).map(new));
        let batch = Batch { records: records.iter().map(Written::to_record).collect(), ..Batch::of(&[""]) };
        let codec = random.below(5_i16);
        let batch = match by {
            Some(producer) => batch.by(producer.id.0, producer.epoch, 0).with_attributes(codec | TRANSACTIONAL),
            None => batch.with_attributes(codec),
        };
        let mut request = produce_request(9, &self.topic, &[(partition, batch.build())]);
        request.transactional_id = by.map(|producer| producer.name.clone());
        let mut base_offset = -1;
        wait_until("the batch is written", || {
            base_offset = self.leader(partition).call(&request, 9).responses[0].partition_responses[0].base_offset;
            base_offset >= 0
        });
        self.written.extend(records.into_iter().zip(base_offset..).map(|(one, offset)| Written { offset, ..one }));
    }

    fn coordinator(&self, name: &TransactionalId) -> Client {
        let mut id = 0;
        wait_until("the coordinator is known", || {
            let found = self.leader(0).call(&transactions::find_coordinator(name), 3);
            id = found.node_id.0;
            found.error_code == 0
        });
        Client::connect(self.nodes[id as usize - 1].address())
    }

    fn begin_transaction(&self, partition: i32) -> Transactor {
        let name = TransactionalId(text("pay"));
        let client = &mut self.coordinator(&name);
        let mut found = None;
        wait_until("the producer is initialized", || {
            found.insert(client.call(&transactions::init(&name, 600_000), 4)).error_code == 0
        });
        let found = found.unwrap();
        let producer = Transactor { name, id: found.producer_id, epoch: found.producer_epoch };
        let request = producer.add(3, vec![transactions::partitions(&self.topic, &[partition])]);
        wait_until("the transaction has begun", || {
            client.call(&request, 3).results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code == 0
        });
        producer
    }

    fn cause_fault(&mut self, random: &mut Random) {
        match self.fault {
            Fault::None => {}
            Fault::RegistryFails => {
                self.registry.respond(&format!("/schemas/ids/{SCHEMA_ID}"), 500, &serde_json::json!({}));
            }
            Fault::Damage => self.flip_bit(random),
            Fault::OpenTransaction => {
                let partition = random.below(self.partitions);
                let producer = self.begin_transaction(partition);
                self.write(random, partition, Some(&producer));
                (0..random.below(4)).for_each(|_| self.write(random, partition, None));
            }
            Fault::NoLeader => {
                self.nodes[2].stop();
                wait_until("the leader is gone", || partitions(&mut self.leader(0), &self.topic)[2].leader_id.0 < 0);
            }
        }
    }

    /// Damages the last byte of a batch in the first segment of a partition.
    fn flip_bit(&self, random: &mut Random) {
        let partition = random.pick(&self.written).partition;
        let path = self.nodes[0].data().join(format!("{TOPIC}-{partition}/{:020}.log", 0));
        let segment = std::fs::read(&path).unwrap();
        let found = batches(&fetch(&mut self.leader(partition), 12, &self.topic, partition, 0));
        let end_of = |bytes: &[u8]| Some(memchr::memmem::find(&segment, bytes)? + bytes.len() - 1);
        let at = *random.pick(&Vec::from_iter(found.iter().filter_map(|batch| end_of(&batch.bytes))));
        let file = std::fs::File::options().write(true).open(path).unwrap();
        file.write_all_at(&[segment[at] ^ 1], at as u64).unwrap();
    }
}

impl Written {
    fn to_record(&self) -> Record {
        Record {
            timestamp: self.timestamp,
            key: Some(format!("k{}", self.key).into()),
            value: self.value.bytes.clone(),
            headers: vec![("n".into(), Some(self.number.to_string().into()))],
        }
    }
}

fn start_nodes(registry: &FakeRegistry, fault: Fault) -> Vec<Broker> {
    let start = |node: Node| {
        let node = node.with_console().env("KLAMM_ADMIN_WRITE", "true");
        let node = node.env("KLAMM_ADMIN_SCHEMA_REGISTRY", registry.url());
        let settings =
            ["log.cleaner.backoff.ms=20", "offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"];
        node.set(settings).start()
    };
    if fault != Fault::NoLeader {
        return vec![start(Node::new(1))];
    }
    let cluster = Cluster::combined().on_all(COMBINED_SETTINGS);
    let nodes = concurrently([1, 2, 3].map(|id| cluster.node(id)), start);
    let client = &mut Client::connect(nodes[0].address());
    wait_until("all nodes are registered", || client.call(&metadata_request(&[]), 12).brokers.len() == nodes.len());
    nodes.into()
}

fn create(node: &Broker, name: &str, replicas: &[[i32; 1]], settings: &[(&str, &str)]) -> Topic {
    let (client, name) = (&mut Client::connect(node.address()), topic_name(name));
    let request = create_request_on(&name, &Vec::from_iter(replicas.iter().map(|one| &one[..])), settings);
    let created = client.call(&request, 7).topics.remove(0);
    assert_eq!(created.error_code, 0, "{:?}", created.error_message);
    wait_until("the topic is known", || client.call(&metadata_request(&[&name]), 12).topics[0].error_code == 0);
    Topic { name, id: created.topic_id }
}
