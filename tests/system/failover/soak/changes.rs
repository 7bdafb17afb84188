//! Finds fences, changes of partitions and elections of controllers in the metadata log, which has even those that last a millisecond.

use std::path::Path;
use std::time::{Duration, SystemTime};

use bytes::Bytes;
use kafka_protocol::records::{Record, RecordBatchDecoder};

use crate::failover::ledger::{METADATA_LOG, batches};

// The types of Kafka's metadata records.
const REGISTER_BROKER: u8 = 0;
const PARTITION_CHANGE: u8 = 5;
const FENCE_BROKER: u8 = 7;
const BROKER_REGISTRATION_CHANGE: u8 = 17;

pub struct Change {
    pub time: SystemTime,
    pub description: String,
}

/// A position in a metadata log.
#[derive(Default)]
pub struct Changes {
    next_offset: i64,
    leader_epoch: i32,
}

impl Changes {
    /// The changes in the log of this data directory since the last call, one for each batch.
    pub fn read(&mut self, data: &Path) -> Vec<Change> {
        let mut changes = Vec::new();
        for (offset, batch) in batches(&data.join(METADATA_LOG)).split_off(&self.next_offset) {
            let whole = [&offset.to_be_bytes()[..], &(batch.len() as u32).to_be_bytes(), &batch].concat();
            // The last batch may be incomplete.
            let Ok(decoded) = RecordBatchDecoder::decode(&mut Bytes::from(whole)) else { break };
            self.next_offset = offset + 1;
            let Some(first) = decoded.records.first() else { continue };
            let mut parts: Vec<_> = decoded.records.iter().filter_map(describe_broker_change).collect();
            let partitions = decoded.records.iter().filter(|record| kind(record) == Some(PARTITION_CHANGE)).count();
            if partitions > 0 {
                parts.push(format!("the leader or the ISR of {partitions} partitions changed"));
            }
            if std::mem::replace(&mut self.leader_epoch, first.partition_leader_epoch) != self.leader_epoch {
                parts.push(format!("a controller was elected in epoch {}", self.leader_epoch));
            }
            if !parts.is_empty() {
                let time = SystemTime::UNIX_EPOCH + Duration::from_millis(first.timestamp.unsigned_abs());
                changes.push(Change { time, description: parts.join(", ") });
            }
        }
        changes
    }
}

/// A value begins with the version of its frame, its type and its version, one byte each.
fn kind(record: &Record) -> Option<u8> {
    record.value.as_ref().filter(|_| !record.control)?.get(1).copied()
}

fn describe_broker_change(record: &Record) -> Option<String> {
    let what = match kind(record)? {
        REGISTER_BROKER => "registered",
        FENCE_BROKER | BROKER_REGISTRATION_CHANGE => "was fenced or unfenced",
        _ => return None,
    };
    let id = i32::from_be_bytes(*record.value.as_ref()?.get(3..)?.first_chunk()?);
    Some(format!("broker {id} {what}"))
}
