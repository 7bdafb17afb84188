//! Clients that work until their broker is gone, and then compare it with the responses that they got.

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::messages::{DeleteTopicsRequest, GroupId, OffsetFetchRequest, TransactionalId};

use crate::support::batch::{Batch, TRANSACTIONAL};
use crate::support::built_in_registry::BuiltIn;
use crate::support::random::Random;
use crate::support::raw::Client;
use crate::support::requests::{
    Topic, batches, commit_request, committed_values, create_request, fetch_request, metadata_request, new_group,
    new_name, new_producer, produce_request, the_partition,
};
use crate::support::transactions::{END_BUMPS, PRODUCE_ADDS, Transactor, find_coordinator, init};
use crate::support::wait_until;

const PARTITIONS: i32 = 3;
const KEYS: usize = 10;
const UNKNOWN_TOPIC: i16 = 3;
const CONCURRENT_TRANSACTIONS: i16 = 51;

pub trait Workload: Send {
    /// Makes one change; `None` if the broker is gone.
    fn step(&mut self, client: &mut Client, random: &mut Random) -> Option<()>;
    /// Checks the broker after its restart.
    fn check(&mut self, client: &mut Client);
}

pub fn all(client: &mut Client, registry: BuiltIn) -> Vec<Box<dyn Workload>> {
    let compacted = [("cleanup.policy", "compact"), ("segment.ms", "100"), ("min.cleanable.dirty.ratio", "0")];
    let name = TransactionalId(new_name().0);
    vec![
        Box::new(Orders {
            topic: Topic::create(client, 1, &[("segment.bytes", "1048576")]),
            producer: new_producer(client),
            group: new_group(client),
            acknowledged: 0,
            committed: 0,
        }),
        Box::new(Transfers {
            topic: Topic::create(client, PARTITIONS, &[]),
            writer: fence(client, name),
            next: 0,
            outcomes: BTreeMap::new(),
        }),
        Box::new(Table { topic: Topic::create(client, 1, &compacted), acknowledged: 0 }),
        Box::new(Recreated { topic: Topic::unknown(), exists: Some(false), records: 0..0 }),
        Box::new(Schemas { registry, acknowledged: BTreeMap::new() }),
    ]
}

/// An idempotent producer of small and large records, and a group that commits their offsets.
struct Orders {
    topic: Topic,
    producer: i64,
    group: GroupId,
    acknowledged: usize,
    committed: i64,
}

impl Workload for Orders {
    fn step(&mut self, client: &mut Client, random: &mut Random) -> Option<()> {
        let padding = if random.one_in(50) { 140_000 } else { random.below(3_000) };
        let batch = record(self.acknowledged, padding).by(self.producer, 0, self.acknowledged as i32);
        assert_eq!(append(client, &self.topic, &batch)?, self.acknowledged as i64);
        self.acknowledged += 1;
        let response =
            client.call_unless_killed(&commit_request(&self.group, &self.topic, self.acknowledged as i64), 8)?;
        assert_eq!(response.topics[0].partitions[0].error_code, 0);
        self.committed = self.acknowledged as i64;
        Some(())
    }

    fn check(&mut self, client: &mut Client) {
        let found = read(client, &self.topic, 0);
        assert!(found.len() >= self.acknowledged, "{} of {} records", found.len(), self.acknowledged);
        assert!(found.iter().copied().eq(0..found.len()), "{found:?}");
        let response =
            client.call(&OffsetFetchRequest::default().with_group_id(self.group.clone()).with_topics(None), 7);
        let offset = response.topics.first().map_or(0, |topic| topic.partitions[0].committed_offset);
        assert!(
            (self.committed..=found.len() as i64).contains(&offset),
            "{} was committed: {response:?}",
            self.committed
        );
    }
}

/// Transactions with one record in each partition.
struct Transfers {
    topic: Topic,
    writer: Transactor,
    next: usize,
    /// Whether each transaction is committed, if that is known.
    outcomes: BTreeMap<usize, bool>,
}

impl Workload for Transfers {
    fn step(&mut self, client: &mut Client, random: &mut Random) -> Option<()> {
        self.next += 1;
        self.outcomes.insert(self.next, false);
        let batch =
            record(self.next, 0).with_attributes(TRANSACTIONAL).by(self.writer.id.0, self.writer.epoch, 0).build();
        for partition in 0..PARTITIONS {
            let request = produce_request(PRODUCE_ADDS, &self.topic, &[(partition, batch.clone())])
                .with_transactional_id(Some(self.writer.name.clone()));
            let mut code = None;
            wait_until("the previous transaction has ended", || {
                code = client
                    .call_unless_killed(&request, PRODUCE_ADDS)
                    .map(|response| response.responses[0].partition_responses[0].error_code);
                code != Some(CONCURRENT_TRANSACTIONS)
            });
            assert_eq!(code?, 0);
        }
        let commits = !random.one_in(4);
        if commits {
            self.outcomes.remove(&self.next);
        }
        let ended = client.call_unless_killed(&self.writer.end(commits), END_BUMPS)?;
        assert_eq!(ended.error_code, 0);
        self.outcomes.insert(self.next, commits);
        self.writer.epoch = ended.producer_epoch;
        Some(())
    }

    fn check(&mut self, client: &mut Client) {
        self.writer = fence(client, self.writer.name.clone());
        let found = read(client, &self.topic, 0);
        (1..PARTITIONS)
            .for_each(|partition| assert_eq!(read(client, &self.topic, partition), found, "half a transaction"));
        let found = BTreeSet::from_iter(found);
        for number in 1..=self.next {
            let is_visible = found.contains(&number);
            assert_eq!(*self.outcomes.entry(number).or_insert(is_visible), is_visible, "transaction {number}");
        }
    }
}

/// New versions of one subject.
struct Schemas {
    registry: BuiltIn,
    /// By id.
    acknowledged: BTreeMap<i64, serde_json::Value>,
}

impl Workload for Schemas {
    fn step(&mut self, _: &mut Client, random: &mut Random) -> Option<()> {
        let response =
            self.registry.register("orders-value", format!(r#"{{"type":"int","label":"{}"}}"#, random.next()));
        let response = Some(response).filter(|response| !response.is_null())?;
        let id = response["id"].as_i64().unwrap_or_else(|| panic!("{response}"));
        assert_eq!(self.acknowledged.insert(id, response["schema"].clone()), None);
        Some(())
    }

    fn check(&mut self, _: &mut Client) {
        for (id, schema) in &self.acknowledged {
            assert_eq!(self.registry.get(&format!("/schemas/ids/{id}"))["schema"], *schema);
        }
    }
}

/// Rising values for a few keys, in a compacted topic.
struct Table {
    topic: Topic,
    acknowledged: usize,
}

impl Workload for Table {
    fn step(&mut self, client: &mut Client, _: &mut Random) -> Option<()> {
        append(client, &self.topic, &record(self.acknowledged, 100).with_key(&(self.acknowledged % KEYS).to_string()))?;
        self.acknowledged += 1;
        Some(())
    }

    fn check(&mut self, client: &mut Client) {
        let last: BTreeMap<_, _> =
            read(client, &self.topic, 0).into_iter().map(|number| (number % KEYS, number)).collect();
        for number in self.acknowledged.saturating_sub(KEYS)..self.acknowledged {
            assert!(last.get(&(number % KEYS)) >= Some(&number), "{number} is missing in {last:?}");
        }
    }
}

/// A topic that is deleted, and created again with the same name.
struct Recreated {
    topic: Topic,
    /// `None` while a request changes that.
    exists: Option<bool>,
    records: std::ops::Range<usize>,
}

impl Workload for Recreated {
    fn step(&mut self, client: &mut Client, random: &mut Random) -> Option<()> {
        if self.exists == Some(true) && !random.one_in(15) {
            append(client, &self.topic, &record(self.records.end, 10))?;
            self.records.end += 1;
        } else if self.exists.take() == Some(true) {
            let request =
                DeleteTopicsRequest::default().with_topic_names(vec![self.topic.name.clone()]).with_timeout_ms(15_000);
            assert_eq!(client.call_unless_killed(&request, 5)?.responses[0].error_code, 0);
            self.exists = Some(false);
        } else {
            self.records.start = self.records.end;
            assert_eq!(
                client.call_unless_killed(&create_request(&self.topic.name, 1, &[]), 7)?.topics[0].error_code,
                0
            );
            self.exists = Some(true);
        }
        Some(())
    }

    fn check(&mut self, client: &mut Client) {
        let exists = client.call(&metadata_request(&[&self.topic.name]), 12).topics[0].error_code != UNKNOWN_TOPIC;
        assert_eq!(*self.exists.get_or_insert(exists), exists);
        if exists {
            let found = read(client, &self.topic, 0);
            self.records.end += usize::from(found.len() > self.records.len());
            assert_eq!(found, Vec::from_iter(self.records.clone()));
        }
    }
}

fn record(number: usize, padding_bytes: usize) -> Batch {
    Batch::of(&[&format!("{number} {}", "x".repeat(padding_bytes))])
}

/// Produces with `acks=all`, and returns the offset.
fn append(client: &mut Client, topic: &Topic, batch: &Batch) -> Option<i64> {
    let response = client.call_unless_killed(&produce_request(9, topic, &[(0, batch.build())]).with_acks(-1), 9)?;
    let partition = &response.responses[0].partition_responses[0];
    assert_eq!(partition.error_code, 0);
    Some(partition.base_offset)
}

/// The numbers of the committed records. No transaction may be open.
fn read(client: &mut Client, topic: &Topic, partition: i32) -> Vec<usize> {
    let mut numbers = Vec::new();
    let mut next = 0;
    loop {
        let request = fetch_request(12, topic, &[(partition, next)]).with_isolation_level(1).with_max_wait_ms(0);
        let found = the_partition(client.call(&request, 12), 12, topic);
        assert_eq!((found.error_code, found.last_stable_offset), (0, found.high_watermark));
        let Some(last) = batches(&found).pop() else { return numbers };
        next = last.base_offset + i64::from(last.last_offset_delta) + 1;
        numbers.extend(
            committed_values(&found).iter().map(|value| value.split(' ').next().unwrap().parse::<usize>().unwrap()),
        );
    }
}

/// Starts a new instance of a transactional producer, which ends the transaction of the previous one.
fn fence(client: &mut Client, name: TransactionalId) -> Transactor {
    wait_until("the coordinator is available", || client.call(&find_coordinator(&name), 3).error_code == 0);
    let mut response = None;
    wait_until("the producer is initialized", || response.insert(client.call(&init(&name, 60_000), 4)).error_code == 0);
    let response = response.unwrap();
    Transactor { name, id: response.producer_id, epoch: response.producer_epoch }
}
