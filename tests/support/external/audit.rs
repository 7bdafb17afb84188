//! Checks what a real client has left in a broker: searches each partition by time, then stops the broker and verifies its files.
//!
//! A client's own cases read records by offset, so they pass with headers that would break retention or a backup.

use std::ops::{Deref, DerefMut};

use kafka_protocol::messages::MetadataRequest;

use crate::support::broker::Broker;
use crate::support::files::directory::{EARLIEST, LATEST};
use crate::support::nodes::klamm;
use crate::support::raw::Client;
use crate::support::requests::{Topic, batches, fetch};
use crate::support::tiered::{MAX_TIMESTAMP, list_offset};

/// Only so many records at the start of a partition are searched for.
const RECORDS_MAX: usize = 20_000;
const SEARCHES_PER_PARTITION: usize = 8;
/// The cleaner or retention may remove records between a read and a search.
const ATTEMPTS: usize = 3;

/// A broker that is audited when its test has passed. Only a single broker that the test has started is.
pub struct Audited(pub Broker);

impl Audited {
    /// As [`Broker::start`].
    pub fn start() -> Audited {
        Audited(Broker::start())
    }
}

impl Deref for Audited {
    type Target = Broker;

    fn deref(&self) -> &Broker {
        &self.0
    }
}

impl DerefMut for Audited {
    fn deref_mut(&mut self) -> &mut Broker {
        &mut self.0
    }
}

impl Drop for Audited {
    fn drop(&mut self) {
        if std::thread::panicking() || !self.is_klamm() || self.node_count() > 1 {
            return;
        }
        if self.is_running() {
            search_all(&mut self.client());
            assert!(self.stop().0.success(), "the broker stops cleanly");
        }
        let verified = klamm(&["log", "verify", self.data().to_str().expect("the path is text")]);
        assert!(verified.succeeded, "klamm log verify has failed:\n{}{}", verified.output, verified.errors);
        assert!(!verified.output.contains("the producer caused"), "a faulty batch was stored:\n{}", verified.output);
    }
}

fn search_all(client: &mut Client) {
    let listed = client.call(&MetadataRequest::default().with_topics(None), 12).topics;
    for listed in listed.into_iter().filter(|topic| !topic.is_internal) {
        let topic = Topic { name: listed.name.expect("a listed topic has a name"), id: listed.topic_id };
        for partition in listed.partitions.iter().map(|partition| partition.partition_index) {
            let errors: Vec<String> = (0..ATTEMPTS).map_while(|_| search(client, &topic, partition).err()).collect();
            assert!(errors.len() < ATTEMPTS, "{}-{partition}: {errors:?}", topic.name.as_str());
        }
    }
}

/// Compares searches by time with the records of a partition.
fn search(client: &mut Client, topic: &Topic, partition: i32) -> Result<(), String> {
    let offset_at = |client: &mut Client, time| {
        list_offset(client, topic, partition, time).map_err(|code| format!("error {code} for time {time}"))
    };
    let (mut next, end) = (offset_at(client, EARLIEST)?, offset_at(client, LATEST)?);
    let mut records: Vec<(i64, i64)> = Vec::new();
    while next < end && records.len() < RECORDS_MAX {
        let fetched = batches(&fetch(client, 13, topic, partition, next));
        let last = fetched.last().ok_or_else(|| format!("no batch at offset {next}"))?;
        let timestamps = fetched.iter().flat_map(|batch| &batch.timestamps);
        records.extend(timestamps.filter(|(offset, time)| *offset >= next && *time >= 0));
        next = last.base_offset + i64::from(last.last_offset_delta) + 1;
    }
    let first_since = |time| records.iter().find(|record| record.1 >= time).map_or(-1, |record| record.0);
    let Some(newest) = records.iter().map(|record| record.1).max() else { return Ok(()) };
    let samples = records.iter().step_by(records.len().div_ceil(SEARCHES_PER_PARTITION)).map(|record| record.1);
    let mut expected: Vec<_> = samples.chain([newest]).map(|time| (time, first_since(time))).collect();
    if next >= end {
        expected.push((newest + 1, -1));
        // Kafka's search for the newest record also sees those below the log start.
        if offset_at(client, EARLIEST)? == 0 {
            expected.push((MAX_TIMESTAMP, first_since(newest)));
        }
    }
    for (time, offset) in expected {
        let found = offset_at(client, time)?;
        if found != offset {
            return Err(format!("the search for time {time} returns offset {found} instead of {offset}"));
        }
    }
    Ok(())
}
