//! Klamm's tagged fields with which controllers find the best replica of a partition that has no leader.
//!
//! Apache Kafka and earlier versions of Klamm ignore these fields. A reader ignores a field that is malformed. Numbers are big-endian.
//!
//! | request | contents of the field |
//! |---|---|
//! | BrokerRegistration | [`RetainedRecords`] |
//! | AlterPartition without topics | a [`ReplicaLog`] for each replica that the sender has examined |
//! | ElectLeaders | a [`ReplicaLog`] for each replica that the operator accepts as the leader |
//!
//! The responses to the last two have the field if the controller has read that of the request. For ElectLeaders it is empty. For
//! AlterPartition it has the logs that start after the sender's own, which its next report returns under `COMPARED_TAG`.

use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicId};
use bytes::{Buf, BufMut, Bytes};
use std::cmp::Reverse;
use std::collections::BTreeSet;
use uuid::Uuid;

/// The end of a log. The better of two logs is the greater: it has the higher epoch, or the same one and more records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogEnd {
    /// The leader epoch of the last record, or a later one that began at this end; `NONE` if there was no record, or it was deleted and its
    /// epoch is unknown.
    pub epoch: LeaderEpoch,
    /// The log end offset.
    pub offset: Offset,
}

impl LogEnd {
    /// The end of a log without records.
    pub const EMPTY: LogEnd = LogEnd { epoch: LeaderEpoch::NONE, offset: Offset::ZERO };
}

/// The log of one replica. Its end cannot change while the partition has no leader and the broker keeps running.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReplicaLog {
    /// The topic.
    pub topic: TopicId,
    /// The partition.
    pub index: PartitionIndex,
    /// The leader epoch in which the partition has no leader.
    pub leader_epoch: LeaderEpoch,
    /// The broker that has the replica.
    pub broker: BrokerId,
    /// The registration of its process; −1 in ElectLeaders.
    pub broker_epoch: BrokerEpoch,
    /// The log start offset.
    pub start: Offset,
    /// The end of the log.
    pub end: LogEnd,
    /// The last high watermark that the replica has stored.
    pub high_watermark: Offset,
    /// The highest start that a client or a leader has requested; `None` if it is unknown. The replica's own retention has removed the rest.
    pub requested_start: Option<Offset>,
}

impl ReplicaLog {
    const BYTES: usize = 72;

    /// The end by which this log is compared with `all` logs of its partition.
    ///
    /// A log whose records were all deleted may know no epoch. It is still better than those that end before it, because they have only
    /// deleted records.
    pub fn end_among<'a>(&self, all: impl IntoIterator<Item = &'a ReplicaLog>) -> LogEnd {
        if self.end.epoch != LeaderEpoch::NONE || self.end == LogEnd::EMPTY {
            return self.end;
        }
        let earlier = all.into_iter().filter(|log| log.end.offset <= self.end.offset);
        LogEnd { epoch: earlier.map(|log| log.end.epoch).max().unwrap_or(LeaderEpoch::NONE), ..self.end }
    }

    /// Whether the `other` replica has deleted records that this one must delete too.
    pub fn misses_deletion(&self, other: &ReplicaLog) -> bool {
        other.requested_start.is_some_and(|requested| requested > self.start)
    }

    /// The offset below which no log should have records. If the cause of a start is unknown, it may be an acknowledged deletion.
    pub fn deleted_below(&self) -> Offset {
        self.requested_start.unwrap_or(self.start)
    }

    /// How good the start is among `all` logs of its partition. The better of two has more of the records that nobody has deleted, or as
    /// many and fewer deleted ones.
    pub fn start_among<'a>(&self, all: impl IntoIterator<Item = &'a ReplicaLog>) -> (Reverse<Offset>, Offset) {
        let deleted_below = all.into_iter().map(ReplicaLog::deleted_below).fold(Offset::ZERO, Offset::max);
        (Reverse(self.start.max(deleted_below)), self.start)
    }

    /// The field with these logs.
    pub fn encode(logs: &[ReplicaLog]) -> Bytes {
        let mut field = Vec::with_capacity(logs.len() * ReplicaLog::BYTES);
        for log in logs {
            field.put_u128(log.topic.0.as_u128());
            field.put_i32(log.index.0);
            field.put_i32(log.leader_epoch.0);
            field.put_i32(log.broker.0);
            field.put_i64(log.broker_epoch.0);
            field.put_i64(log.start.0);
            field.put_i32(log.end.epoch.0);
            field.put_i64(log.end.offset.0);
            field.put_i64(log.high_watermark.0);
            field.put_i64(log.requested_start.map_or(-1, |start| start.0));
        }
        field.into()
    }

    /// The logs in a field; `None` if it is malformed.
    pub fn decode(field: &[u8]) -> Option<Vec<ReplicaLog>> {
        let read = |mut entry: &[u8]| ReplicaLog {
            topic: TopicId(Uuid::from_u128(entry.get_u128())),
            index: PartitionIndex(entry.get_i32()),
            leader_epoch: LeaderEpoch(entry.get_i32()),
            broker: BrokerId(entry.get_i32()),
            broker_epoch: BrokerEpoch(entry.get_i64()),
            start: Offset(entry.get_i64()),
            end: LogEnd { epoch: LeaderEpoch(entry.get_i32()), offset: Offset(entry.get_i64()) },
            high_watermark: Offset(entry.get_i64()),
            requested_start: Some(Offset(entry.get_i64())).filter(|start| *start >= Offset::ZERO),
        };
        let (entries, rest) = field.as_chunks::<{ ReplicaLog::BYTES }>();
        rest.is_empty().then(|| entries.iter().map(|entry| read(entry)).collect())
    }
}

/// The acknowledged records of a broker's previous process that its data directory certainly still has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RetainedRecords {
    /// The incarnation id of that process. A broker names itself when it corrects its registration.
    pub incarnation: Uuid,
    /// The topics that have lost nothing.
    pub topics: RetainedTopics,
}

/// The topics that have lost no acknowledged record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RetainedTopics {
    /// All of them: the process has ended, but the machine kept running.
    All,
    /// Those whose records were synced before they were acknowledged.
    Synced(BTreeSet<TopicId>),
}

impl RetainedRecords {
    /// Whether the topic has lost nothing.
    pub fn includes(&self, topic: TopicId) -> bool {
        match &self.topics {
            RetainedTopics::All => true,
            RetainedTopics::Synced(topics) => topics.contains(&topic),
        }
    }

    /// The field: the incarnation id, then 0 for all topics, or 1 and the topic ids.
    pub fn encode(&self) -> Bytes {
        let mut field = self.incarnation.as_bytes().to_vec();
        match &self.topics {
            RetainedTopics::All => field.push(0),
            RetainedTopics::Synced(topics) => {
                field.push(1);
                field.extend(topics.iter().flat_map(|topic| topic.0.into_bytes()));
            }
        }
        field.into()
    }

    /// Reads the field; `None` if it is malformed.
    pub fn decode(field: &[u8]) -> Option<RetainedRecords> {
        let (incarnation, rest) = field.split_first_chunk::<16>()?;
        let (kind, ids) = rest.split_first()?;
        let topics = match (kind, ids.as_chunks::<16>()) {
            (0, ([], [])) => RetainedTopics::All,
            (1, (ids, [])) => RetainedTopics::Synced(ids.iter().map(|id| TopicId(Uuid::from_bytes(*id))).collect()),
            _ => return None,
        };
        Some(RetainedRecords { incarnation: Uuid::from_bytes(*incarnation), topics })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fields_are_read_back_and_cut_ones_are_ignored() {
        let log = ReplicaLog {
            topic: TopicId::random(),
            index: PartitionIndex(1),
            leader_epoch: LeaderEpoch(2),
            broker: BrokerId(3),
            broker_epoch: BrokerEpoch(4),
            start: Offset(1),
            end: LogEnd { epoch: LeaderEpoch::NONE, offset: Offset(6) },
            high_watermark: Offset(5),
            requested_start: Some(Offset(0)),
        };
        let field = ReplicaLog::encode(&[log, log]);
        assert_eq!(ReplicaLog::decode(&field), Some(vec![log, log]));
        assert_eq!(ReplicaLog::decode(&field[1..]), None);
        for topics in
            [RetainedTopics::All, RetainedTopics::Synced([].into()), RetainedTopics::Synced([log.topic].into())]
        {
            let retained = RetainedRecords { incarnation: Uuid::new_v4(), topics };
            let field = retained.encode();
            assert_eq!(RetainedRecords::decode(&field), Some(retained));
            assert_eq!(RetainedRecords::decode(&field[..field.len() - 1]), None);
        }
    }
}
