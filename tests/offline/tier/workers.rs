//! Two applications that number their outputs and commit their positions, and what a restore of them must show.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicI64, Ordering};
use std::thread::sleep;

use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::{DeleteRecordsRequest, FindCoordinatorRequest, GroupId, TransactionalId};

use super::cluster::create_on;
use super::shell;
use super::transactions::read_committed;
use crate::support::batch::{Batch, TRANSACTIONAL};
use crate::support::broker::Broker;
use crate::support::files::directory::{EARLIEST, topic};
use crate::support::random::Random;
use crate::support::raw::Client;
use crate::support::requests::{Topic, commit_request, produce_at, produce_request, text};
use crate::support::tiered::{SMALL_SEGMENTS, TIERED};
use crate::support::transactions::{Transactor, find_coordinator, init, partitions};
use crate::support::wait_until;

const INPUTS: usize = 5000;
const KEYS: i64 = 7;
const COMPACTED: [(&str, &str); 4] =
    [SMALL_SEGMENTS, ("cleanup.policy", "compact"), ("delete.retention.ms", "0"), ("min.cleanable.dirty.ratio", "0")];

pub struct Workers<'a> {
    brokers: &'a [Broker],
    input: Topic,
    /// Each with its leader. A transaction writes to all but the first.
    pub outputs: Vec<(Topic, &'a Broker)>,
    /// How many outputs each application has completed.
    done: [AtomicI64; 2],
    pub stop: AtomicBool,
}

impl<'a> Workers<'a> {
    /// The brokers have the ids 1 and up.
    pub fn new(brokers: &'a [Broker]) -> Workers<'a> {
        let create = |at: usize, name, settings: &[(&str, &str)]| {
            let leader = &brokers[at % brokers.len()];
            (create_on(leader, name, &[(at % brokers.len()) as i32 + 1], settings), leader)
        };
        let (input, leader) = create(0, "input", &[]);
        produce_at(&mut leader.client(), &input, 0, Batch::of(&[""; INPUTS]).build(), 0);
        let outputs = vec![
            create(1, "plain", &[]),
            create(0, "ledger", &[]),
            create(1, "tiered", &TIERED),
            create(2, "table", &COMPACTED),
        ];
        Workers { brokers, input, outputs, done: Default::default(), stop: AtomicBool::new(false) }
    }

    pub fn done(&self) -> [i64; 2] {
        self.done.each_ref().map(|count| count.load(Ordering::SeqCst))
    }

    pub fn write_plainly(&self, random: Random) {
        let (topic, leader) = &self.outputs[0];
        let mut client = leader.client();
        self.work(0, random, |number, _| {
            produce_at(&mut client, topic, 0, Batch::of(&[&number.to_string()]).build(), number)
        });
    }

    pub fn write_transactions(&self, random: Random) {
        let name = TransactionalId(text("worker"));
        let mut coordinator = self.coordinator(&find_coordinator(&name));
        let mut response = None;
        wait_until("the producer has an id", || {
            response.insert(coordinator.call(&init(&name, 60_000), 4)).error_code == 0
        });
        let producer =
            response.map(|found| Transactor { name, id: found.producer_id, epoch: found.producer_epoch }).unwrap();
        let mut outputs = Vec::from_iter(self.outputs[1..].iter().map(|(topic, leader)| (topic, leader.client())));
        let mut sequences = 0..;
        self.work(1, random, |number, random| {
            for is_committed in random.one_in(4).then_some(false).into_iter().chain([true]) {
                let value = if is_committed { number } else { -1 };
                let batch = Batch::of(&[&value.to_string()]).with_key(&(number % KEYS).to_string());
                let batch = batch
                    .by(producer.id.0, producer.epoch, sequences.next().unwrap())
                    .with_attributes(TRANSACTIONAL)
                    .build();
                for (topic, client) in &mut outputs {
                    wait_until("the partition is added", || {
                        let added = coordinator.call(&producer.add(3, vec![partitions(topic, &[0])]), 3);
                        added.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code == 0
                    });
                    let request = produce_request(9, topic, &[(0, batch.clone())])
                        .with_transactional_id(Some(producer.name.clone()));
                    wait_until("the record is written", || {
                        client.call(&request, 9).responses[0].partition_responses[0].error_code == 0
                    });
                }
                wait_until("the transaction ends", || coordinator.call(&producer.end(is_committed), 3).error_code == 0);
            }
        });
    }

    fn work(&self, index: usize, mut random: Random, mut write: impl FnMut(i64, &mut Random)) {
        let group = GroupId(text(&format!("worker-{index}")));
        let mut coordinator = self.coordinator(&FindCoordinatorRequest::default().with_key(group.0.clone()));
        let mut leader = self.brokers[0].client();
        for number in (0..INPUTS as i64).take_while(|_| !self.stop.load(Ordering::SeqCst)) {
            write(number, &mut random);
            let commit = commit_request(&group, &self.input, number + 1);
            wait_until("the offset is committed", || {
                coordinator.call(&commit, 8).topics[0].partitions[0].error_code == 0
            });
            // As Kafka Streams does with the records that it has processed.
            if index == 0 {
                let partition = DeleteRecordsPartition::default().with_offset(number + 1);
                let topic =
                    DeleteRecordsTopic::default().with_name(self.input.name.clone()).with_partitions(vec![partition]);
                leader.call(&DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(10_000), 2);
            }
            self.done[index].store(number + 1, Ordering::SeqCst);
            sleep(random.milliseconds(30));
        }
    }

    fn coordinator(&self, request: &FindCoordinatorRequest) -> Client {
        let (mut client, mut found) = (self.brokers[0].client(), None);
        wait_until("there is a coordinator", || found.insert(client.call(request, 3)).error_code == 0);
        self.brokers[found.unwrap().node_id.0 as usize - 1].client()
    }
}

/// Checks that transactions are whole, and that each position lies between the `flushed` one and the end of its output.
pub fn assert_consistent(restored: &Broker, flushed: [i64; 2]) {
    let [plain, ledger, tiered, table] = ["plain", "ledger", "tiered", "table"].map(|name| {
        let values = read_committed(restored, &topic(&mut restored.client(), name), 0);
        Vec::from_iter(values.iter().map(|value| value.parse::<i64>().unwrap()))
    });
    assert_eq!(tiered, ledger, "a transaction is half there");
    let by_key = |numbers: &[i64]| BTreeMap::from_iter(numbers.iter().map(|number| (number % KEYS, *number)));
    assert_eq!(by_key(&table), by_key(&ledger), "the compacted topic has another state");
    for (index, output) in [plain, ledger].into_iter().enumerate() {
        let count = output.len() as i64;
        assert_eq!(output, Vec::from_iter(0..count));
        let exported = shell(restored).output(&format!("klamm group export worker-{index}"));
        let position = exported.trim().rsplit(',').next().unwrap().parse().unwrap();
        let start = super::offset(restored, &topic(&mut restored.client(), "input"), EARLIEST);
        assert!(index > 0 || start <= position, "the input begins at {start}, after the position {position}");
        assert!(
            (flushed[index]..=count).contains(&position),
            "worker {index} is at {position} of {count}, after {flushed:?}"
        );
    }
}
