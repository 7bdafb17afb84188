//! The records of `__transaction_state`, byte by byte as Kafka writes them.
//!
//! | part | fields |
//! |---|---|
//! | key | version 0 (2), transactional id |
//! | value | version 1 (2), producer id (8), epoch (2), timeout in milliseconds (4), state (1), topics with their partitions or null, time of the last change (8), start time (8) |
//! | tagged fields | 0: previous producer id (8), 1: next producer id (8), 2: the client's protocol (2) |
//!
//! Lengths are compact. Value version 0 lacks the tagged fields and has lengths of two and four bytes; it is only read. A record without a
//! value is a tombstone.
//!
//! Source: `TransactionLogKey.json`, `TransactionLogValue.json`, `TransactionLog`.

use super::state::{ProducerIdAndEpoch, Transaction, TransactionProtocol, TransactionState};
use crate::coordinator::fields::{Fields, MalformedRecord, put_text};
use crate::coordinator::shard::LogRecord;
use crate::types::{
    PartitionIndex, ProducerEpoch, ProducerId, TimestampMs, TopicName, TopicPartition, TransactionalId,
};
use bytes::{Buf, BufMut};
use std::collections::BTreeSet;

const KEY: i16 = 0;
const VALUE: i16 = 1;
const TAG_PREVIOUS_ID: i64 = 0;
const TAG_NEXT_ID: i64 = 1;
const TAG_PROTOCOL: i64 = 2;

/// A record of `__transaction_state`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::coordinator) struct TransactionRecord {
    pub id: TransactionalId,
    /// `None` for a tombstone.
    pub transaction: Option<Transaction>,
}

impl LogRecord for TransactionRecord {
    fn key(&self) -> Vec<u8> {
        let mut key = Vec::with_capacity(4 + self.id.as_str().len());
        key.put_i16(KEY);
        put_text(&mut key, self.id.as_str());
        key
    }

    fn value(&self) -> Option<Vec<u8>> {
        self.transaction.as_ref().map(value)
    }
}

impl TransactionRecord {
    /// Reads a record. Returns `None` if its key has an unknown version.
    pub(super) fn read(mut key: &[u8], value: Option<&[u8]>) -> Result<Option<TransactionRecord>, MalformedRecord> {
        if key.try_get_i16()? != KEY {
            return Ok(None);
        }
        let id = TransactionalId::from(Fields { bytes: key, is_flexible: false }.text()?);
        Ok(Some(TransactionRecord { id, transaction: value.map(read_value).transpose()? }))
    }
}

fn value(transaction: &Transaction) -> Vec<u8> {
    let mut value = Vec::with_capacity(64);
    value.put_i16(VALUE);
    value.put_i64(transaction.producer.id.0);
    value.put_i16(transaction.producer.epoch.0);
    value.put_i32(transaction.timeout_ms);
    value.put_i8(transaction.state as i8);
    let sorted: Vec<&TopicPartition> = transaction.partitions.iter().collect();
    let topics: Vec<_> = sorted.chunk_by(|one, two| one.topic == two.topic).collect();
    // Like Kafka, write null in the state that has no partitions.
    match transaction.state {
        TransactionState::Empty => value.put_u8(0),
        _ => put_varint(&mut value, topics.len() + 1),
    }
    for partitions in topics {
        let topic = &partitions[0].topic;
        put_varint(&mut value, topic.as_str().len() + 1);
        value.put_slice(topic.as_str().as_bytes());
        put_varint(&mut value, partitions.len() + 1);
        partitions.iter().for_each(|partition| value.put_i32(partition.partition.0));
        value.put_u8(0);
    }
    value.put_i64(transaction.updated_at.0);
    value.put_i64(transaction.started_at.0);
    let ids = [(TAG_PREVIOUS_ID, transaction.previous_id), (TAG_NEXT_ID, transaction.next_id)];
    let ids: Vec<_> = ids.into_iter().filter(|(_, id)| *id != ProducerId::NONE).collect();
    let protocol = transaction.protocol.level();
    put_varint(&mut value, ids.len() + usize::from(protocol != 0));
    for (tag, id) in ids {
        value.put_slice(&[tag as u8, 8]);
        value.put_i64(id.0);
    }
    if protocol != 0 {
        value.put_slice(&[TAG_PROTOCOL as u8, 2]);
        value.put_i16(protocol);
    }
    value
}

fn put_varint(out: &mut Vec<u8>, mut number: usize) {
    while number >= 0x80 {
        out.put_u8(number as u8 | 0x80);
        number >>= 7;
    }
    out.put_u8(number as u8);
}

fn read_value(mut value: &[u8]) -> Result<Transaction, MalformedRecord> {
    let version = value.try_get_i16()?;
    let mut fields = Fields::of(value, version, VALUE, VALUE)?;
    let producer = ProducerIdAndEpoch {
        id: ProducerId(fields.bytes.try_get_i64()?),
        epoch: ProducerEpoch(fields.bytes.try_get_i16()?),
    };
    let timeout_ms = fields.bytes.try_get_i32()?;
    let state =
        TransactionState::from_code(fields.bytes.try_get_i8()?).ok_or(MalformedRecord("the state is unknown"))?;
    let mut partitions = BTreeSet::new();
    for _ in 0..fields.count()? {
        let topic = TopicName::new(fields.text()?).map_err(|_| MalformedRecord("a topic name is not valid"))?;
        for _ in 0..fields.count()? {
            let partition = PartitionIndex(fields.bytes.try_get_i32()?);
            partitions.insert(TopicPartition { topic: topic.clone(), partition });
        }
        fields.skip_tagged_fields()?;
    }
    let updated_at = TimestampMs(fields.bytes.try_get_i64()?);
    let started_at = TimestampMs(fields.bytes.try_get_i64()?);
    let (mut previous_id, mut next_id, mut protocol) = (ProducerId::NONE, ProducerId::NONE, TransactionProtocol::V1);
    fields.tagged_fields(|tag, mut content| {
        match tag {
            TAG_PREVIOUS_ID => previous_id = ProducerId(content.try_get_i64()?),
            TAG_NEXT_ID => next_id = ProducerId(content.try_get_i64()?),
            TAG_PROTOCOL => protocol = TransactionProtocol::from_level(content.try_get_i16()?),
            _ => {}
        }
        Ok(())
    })?;
    let last_epoch = ProducerEpoch::NONE;
    Ok(Transaction {
        producer,
        last_epoch,
        previous_id,
        next_id,
        timeout_ms,
        state,
        partitions,
        started_at,
        updated_at,
        protocol,
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::coordinator::golden::Golden;
    use crate::runtime::thread_time;

    #[test]
    fn transactions_have_their_golden_bytes() {
        // No coordinator writes an empty transaction with partitions, but damage can produce one.
        let mut golden = Golden::new(|key, value| {
            let mut read = TransactionRecord::read(key, value);
            if let Ok(Some(TransactionRecord { transaction: Some(transaction), .. })) = &mut read
                && transaction.state == TransactionState::Empty
            {
                transaction.partitions.clear();
            }
            read
        });
        let key = "0000 000178";
        let record = |transaction| TransactionRecord { id: "x".into(), transaction };
        let partition =
            |topic, index| TopicPartition { topic: TopicName::new(topic).unwrap(), partition: PartitionIndex(index) };
        let empty = Transaction {
            producer: ProducerIdAndEpoch { id: ProducerId(1), epoch: ProducerEpoch(2) },
            last_epoch: ProducerEpoch::NONE,
            previous_id: ProducerId::NONE,
            next_id: ProducerId::NONE,
            timeout_ms: 3,
            state: TransactionState::Empty,
            partitions: BTreeSet::new(),
            started_at: TimestampMs(5),
            updated_at: TimestampMs(6),
            protocol: TransactionProtocol::V1,
        };
        let head = "0000000000000001 0002 00000003";
        let times = "0000000000000006 0000000000000005";
        golden.assert_written(record(None), key, "");
        golden.assert_written(record(Some(empty.clone())), key, &format!("0001 {head} 00 00 {times} 00"));
        let complete = Transaction { state: TransactionState::CompleteCommit, ..empty.clone() };
        golden.assert_written(record(Some(complete)), key, &format!("0001 {head} 04 01 {times} 00"));
        let partitions = [partition("t", 0), partition("t", 5), partition("u", 1)].into();
        let ongoing = Transaction { state: TransactionState::Ongoing, partitions, ..empty };
        let topics = "00000002 000174 00000002 00000000 00000005 000175 00000001 00000001";
        golden.assert_read(record(Some(ongoing.clone())), key, &format!("0000 {head} 01 {topics} {times}"));
        let tagged = Transaction {
            previous_id: ProducerId(7),
            next_id: ProducerId(8),
            protocol: TransactionProtocol::V2,
            ..ongoing
        };
        let topics = "03 0274 03 00000000 00000005 00 0275 02 00000001 00";
        let tags = "03 00 08 0000000000000007 01 08 0000000000000008 02 02 0002";
        golden.assert_written(record(Some(tagged)), key, &format!("0001 {head} 01 {topics} {times} {tags}"));
        assert_eq!(golden.checksum, 3_052_342_295);
    }

    #[test]
    fn transactions_survive_a_round_trip_and_truncated_ones_are_refused() {
        let of = |topic: &str, index| TopicPartition {
            topic: TopicName::new(topic).unwrap(),
            partition: PartitionIndex(index),
        };
        let transaction = Transaction {
            producer: ProducerIdAndEpoch { id: ProducerId(1 << 40), epoch: ProducerEpoch(7) },
            last_epoch: ProducerEpoch::NONE,
            previous_id: ProducerId(3),
            next_id: ProducerId::NONE,
            timeout_ms: 60_000,
            state: TransactionState::PrepareCommit,
            partitions: [of("t", 0), of("t", 5), of("u", 1)].into(),
            started_at: TimestampMs(5),
            updated_at: TimestampMs(6),
            protocol: TransactionProtocol::V2,
        };
        let record = TransactionRecord { id: "mover".into(), transaction: Some(transaction.clone()) };
        let (key, value) = (record.key(), record.value().unwrap());
        assert_eq!(TransactionRecord::read(&key, Some(&value)), Ok(Some(record.clone())));
        for length in 0..value.len() {
            assert!(TransactionRecord::read(&key, Some(&value[..length])).is_err(), "cut to {length}");
        }
        assert_eq!(TransactionRecord::read(&key, None), Ok(Some(TransactionRecord { transaction: None, ..record })));
        assert_eq!(TransactionRecord::read(&[0, 9], None), Ok(None));

        let many = (0..5000).map(|number| of(&format!("t{number}"), 0));
        let transaction = Transaction { partitions: many.collect(), ..transaction };
        let start = thread_time();
        let written = super::value(&transaction);
        let writing = thread_time() - start;
        assert_eq!(read_value(&written), Ok(transaction));
        assert!(writing < 3 * (thread_time() - start - writing), "many topics are not slower to write than to read");
    }
}
