//! The records of `__transaction_state`, byte by byte as Kafka writes them.
//!
//! Source: `TransactionLogKey.json`, `TransactionLogValue.json`, `TransactionLog`.

use super::state::{Transaction, TransactionProtocol, TransactionState};
use crate::runtime::record_table::{Versions, record_table};
use crate::runtime::shard::LogRecord;
use crate::types::{PartitionIndex, ProducerEpoch, ProducerId, TopicName, TopicPartition, TransactionalId};
use crate::wire::codec::{DecodeError, Field, Reader, Writer, conversions, layouts};
use bytes::BufMut;
use std::collections::BTreeSet;

const VERSIONS: Versions = Versions { newest: 1, flexible_since: 1 };

/// A record of `__transaction_state`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TransactionRecord {
    pub id: TransactionalId,
    /// `None` for a tombstone.
    pub transaction: Option<Transaction>,
}

record_table! {
    impl LogRecord for TransactionRecord {
        0: key(id), value(transaction, VERSIONS, written in 1) => TransactionRecord { id, transaction };
    }
}

layouts! {
    struct Transaction {
        producer;
        last_epoch as NotStored;
        timeout_ms;
        state;
        partitions as ByTopic, null if is_empty_state;
        updated_at;
        started_at;
    } tagged {
        0 => previous_id = ProducerId::NONE;
        1 => next_id = ProducerId::NONE;
        2 => protocol = TransactionProtocol::V1;
    }
}

conversions! {
    TransactionState => i8 {
        read(code) => TransactionState::from_code(code)
            .ok_or(DecodeError::UnknownCode { name: "transaction state", code: code.into() })?;
        write(state) => *state as i8;
    }
    TransactionProtocol => i16 {
        read(level) => TransactionProtocol::from_level(level);
        write(protocol) => protocol.level();
    }
}

/// Kafka writes null for the partitions in the state that has none.
fn is_empty_state(transaction: &Transaction) -> bool {
    transaction.state == TransactionState::Empty
}

/// An epoch that exists only in memory.
enum NotStored {}

impl Field<NotStored> for ProducerEpoch {
    fn read(_: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(ProducerEpoch::NONE)
    }

    fn write(&self, _: &mut Writer<'_, impl BufMut>) {}
}

/// An array of topics, each with its name and partitions.
enum ByTopic {}

impl Field<ByTopic> for BTreeSet<TopicPartition> {
    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut partitions = BTreeSet::new();
        for _ in 0..reader.length("the topics")? {
            let topic: TopicName = reader.read()?;
            for _ in 0..reader.length("the partitions")? {
                let partition: PartitionIndex = reader.read()?;
                partitions.insert(TopicPartition { topic: topic.clone(), partition });
            }
            reader.skip_tagged_fields("a topic")?;
        }
        Ok(partitions)
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        let sorted: Vec<&TopicPartition> = self.iter().collect();
        let topics = || sorted.chunk_by(|one, two| one.topic == two.topic);
        writer.length(topics().count());
        for partitions in topics() {
            writer.write(&partitions[0].topic);
            writer.array(partitions.iter().map(|partition| &partition.partition));
            writer.no_tagged_fields();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::golden::Golden;
    use crate::system::thread_time;
    use crate::types::ProducerIdAndEpoch;
    use crate::types::TimestampMs;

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
        let partition = |topic: &str, index| TopicPartition {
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
            partitions: [partition("t", 0), partition("t", 5), partition("u", 1)].into(),
            started_at: TimestampMs(5),
            updated_at: TimestampMs(6),
            protocol: TransactionProtocol::V2,
        };
        let record = TransactionRecord { id: "mover".into(), transaction: Some(transaction.clone()) };
        let key = record.key();
        let value = record.value().unwrap();
        assert_eq!(TransactionRecord::read(&key, Some(&value)), Ok(Some(record.clone())));
        for length in 0..value.len() {
            assert!(TransactionRecord::read(&key, Some(&value[..length])).is_err(), "cut to {length}");
        }
        assert_eq!(TransactionRecord::read(&key, None), Ok(Some(TransactionRecord { transaction: None, ..record })));
        assert_eq!(TransactionRecord::read(&[0, 9], None), Ok(None));

        let many = (0..5000).map(|number| partition(&format!("t{number}"), 0));
        let transaction = Transaction { partitions: many.collect(), ..transaction };
        let record = TransactionRecord { id: "mover".into(), transaction: Some(transaction) };
        let start = thread_time();
        let written = record.value();
        let writing = thread_time() - start;
        assert_eq!(TransactionRecord::read(&key, written.as_deref()), Ok(Some(record)));
        assert!(writing < 3 * (thread_time() - start - writing), "many topics are not slower to write than to read");
    }
}
