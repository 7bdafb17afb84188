//! Commands and checks for one side of a mirror: its source or its target.

use std::fmt::Debug;
use std::time::{Duration, Instant};

use kafka_protocol::messages::fetch_response::PartitionData;
use kafka_protocol::messages::metadata_response::MetadataResponsePartition;
use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use serde_json::Value;
use uuid::Uuid;

use crate::support::batch::Stored;
use crate::support::programs::shell::Shell;
use crate::support::raw::Client;
use crate::support::requests::{Topic, batches, fetch, topic_name};

/// For each wait. It is long enough for an overloaded machine.
pub const TIMEOUT: Duration = Duration::from_secs(120);
pub const SMALL: [&str; 4] = [
    "offsets.topic.num.partitions=2",
    "transaction.state.log.num.partitions=2",
    "group.initial.rebalance.delay.ms=0",
    "auto.create.topics.enable=false",
];

/// A cluster, of whose brokers at least one runs.
pub struct Side {
    /// The addresses of the brokers 1, 2 and so on, separated by commas.
    pub servers: String,
    pub shell: Shell,
}

impl Side {
    pub fn new(addresses: &[&str]) -> Side {
        let servers = addresses.join(",");
        Side { shell: Shell::new(&servers), servers }
    }

    /// Writes each of these numbers as a record.
    pub fn write(&self, topic: &str, numbers: std::ops::Range<i64>) {
        self.shell.output(&format!("seq {} {} | klamm produce {topic}", numbers.start, numbers.end - 1));
    }

    /// Waits until the committed records of a topic are exactly these numbers.
    #[track_caller]
    pub fn wait_for_values(&self, topic: &str, numbers: impl IntoIterator<Item = i64>) {
        let expected: String = numbers.into_iter().map(|number| format!("{number}\n")).collect();
        wait_for(|| self.shell.run(&format!("klamm consume {topic} --exit")).output, |found| *found == expected);
    }

    /// Waits until the mirror's status shows a topic in this state, with a cause that contains this text.
    #[track_caller]
    pub fn wait_for_topic(&self, topic: &str, state: &str, cause: &str) {
        self.wait_for_row("topics", |row| {
            row["topic"] == topic && row["state"] == state && row["cause"].as_str().unwrap_or_default().contains(cause)
        });
    }

    #[track_caller]
    pub fn wait_for_group(&self, group: &str, state: &str) {
        self.wait_for_row("groups", |row| row["group"] == group && row["state"] == state);
    }

    #[track_caller]
    fn wait_for_row(&self, table: &str, is_expected: impl Fn(&Value) -> bool) {
        let has_row = |status: &String| {
            let status: Value = serde_json::from_str(status).unwrap_or_default();
            status[table].as_array().is_some_and(|rows| rows.iter().any(&is_expected))
        };
        wait_for(|| self.shell.run("klamm mirror status prod -o json").output, has_row);
    }

    /// Waits until the only committed offset of a group is at least this one, and returns it.
    #[track_caller]
    pub fn wait_for_commit(&self, group: &str, offset_min: i64) -> i64 {
        let committed = || {
            let exported = self.shell.run(&format!("klamm group export {group}")).output;
            exported.lines().last()?.split(',').nth(2)?.parse::<i64>().ok()
        };
        wait_for(committed, |offset| *offset >= Some(offset_min)).unwrap()
    }

    /// Waits until this many brokers are alive, and all replicas on them are in sync.
    #[track_caller]
    pub fn wait_for_brokers(&self, count: usize) {
        let is_settled = |metadata: &MetadataResponse| {
            let alive: Vec<_> = metadata.brokers.iter().map(|broker| broker.node_id).collect();
            let is_in_sync = |partition: &MetadataResponsePartition| {
                alive.contains(&partition.leader_id)
                    && partition.replica_nodes.iter().all(|id| alive.contains(id) == partition.isr_nodes.contains(id))
            };
            alive.len() == count && metadata.topics.iter().flat_map(|topic| &topic.partitions).all(is_in_sync)
        };
        wait_for(|| self.metadata().collect::<Vec<_>>(), |all| all.iter().all(is_settled));
    }

    /// Waits until a running broker leads partition 0 of a topic. Returns its index in `servers`.
    #[track_caller]
    pub fn leader(&self, topic: &str) -> usize {
        let leader = || {
            let found = self.metadata().next()?.topics.into_iter().find(|one| one.name == Some(topic_name(topic)))?;
            let id = found.partitions.iter().find(|partition| partition.partition_index == 0)?.leader_id.0;
            let index = usize::try_from(id - 1).ok()?;
            Client::connect_unless_killed(self.servers.split(',').nth(index)?).map(|_| index)
        };
        wait_for(leader, Option::is_some).unwrap()
    }

    /// The responses of all running brokers.
    fn metadata(&self) -> impl Iterator<Item = MetadataResponse> {
        let clients = self.servers.split(',').filter_map(|address| Client::connect_within(address, TIMEOUT));
        clients.map(|mut client| client.call(&MetadataRequest::default().with_topics(None), 9))
    }
}

/// The section of the mirror `prod`.
pub fn section(source: &str) -> String {
    format!("[mirror.prod]\nbrokers = '{source}'\ninterval = '500ms'\n")
}

pub fn named(topic: &str) -> Topic {
    Topic { name: topic_name(topic), id: Uuid::nil() }
}

/// The log start and the batches of a replica, from this offset up to the high watermark; or an error code.
pub fn read_log(address: &str, topic: &str, partition: i32, mut from: i64) -> Result<(i64, Vec<Stored>), i16> {
    let mut client = Client::connect_within(address, TIMEOUT).expect("the broker runs");
    let mut all = Vec::new();
    loop {
        let found: PartitionData = fetch(&mut client, 12, &named(topic), partition, from);
        if found.error_code != 0 {
            return Err(found.error_code);
        }
        let more = batches(&found);
        let Some(last) = more.last() else { return Ok((found.log_start_offset, all)) };
        from = last.base_offset + i64::from(last.last_offset_delta) + 1;
        all.extend(more);
    }
}

/// Repeats `look` until its result is the expected one, and returns that. A failure shows the last result.
#[track_caller]
pub fn wait_for<T: Debug>(mut look: impl FnMut() -> T, is_expected: impl Fn(&T) -> bool) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        let found = look();
        if is_expected(&found) {
            return found;
        }
        assert!(Instant::now() < deadline, "still unexpected: {:.5000}", format!("{found:?}"));
        std::thread::sleep(Duration::from_millis(200));
    }
}
