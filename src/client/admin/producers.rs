//! Transactions as the leader of a partition has them. One that no coordinator will complete is *hanging* (KIP-664).

use super::{Admin, by_topic};
use crate::record::TransactionEnd;
use crate::{Destination, Error, Partition, check, topic_name};
use kafka_protocol::messages::describe_producers_request::TopicRequest;
use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use kafka_protocol::messages::{DescribeProducersRequest, ProducerId, WriteTxnMarkersRequest};

/// A response lists all producers of each, also the idle ones.
const PARTITIONS_PER_REQUEST: usize = 1000;

/// A transaction that is open in a partition.
#[derive(Clone, Copy)]
pub struct OpenTransaction {
    pub producer_id: i64,
    pub producer_epoch: i32,
    pub first_offset: i64,
    /// The timestamp of the producer's last record.
    pub last_timestamp_ms: i64,
    coordinator_epoch: i32,
}

impl OpenTransaction {
    /// The time since the last record; 0 if the producer's clock is ahead.
    pub fn idle_ms(&self, now_ms: i64) -> i64 {
        now_ms.saturating_sub(self.last_timestamp_ms).max(0)
    }

    /// Whether this transaction is one of these. A producer can use one epoch for many transactions.
    fn is_among(&self, all: &[OpenTransaction]) -> bool {
        all.iter().any(|other| other.producer_id == self.producer_id && other.first_offset == self.first_offset)
    }
}

/// Transactions that were open in a partition, and may be hanging.
pub struct Suspects {
    pub leader: i32,
    pub partition: Partition,
    pub open: Vec<OpenTransaction>,
}

impl Admin {
    /// The transactions that are open in a partition.
    pub async fn open_transactions(&self, leader: i32, partition: &Partition) -> Result<Vec<OpenTransaction>, Error> {
        Ok(self
            .suspects(leader, std::slice::from_ref(partition))
            .await?
            .into_iter()
            .flat_map(|found| found.open)
            .collect())
    }

    /// Those among the partitions of a leader that have open transactions.
    pub async fn suspects(&self, leader: i32, partitions: &[Partition]) -> Result<Vec<Suspects>, Error> {
        let mut all = Vec::new();
        for some in partitions.chunks(PARTITIONS_PER_REQUEST) {
            let topic = |name, indexes| TopicRequest::default().with_name(name).with_partition_indexes(indexes);
            let topics = by_topic(some.iter().map(|partition| (partition, ())), |index, ()| index, topic);
            let request = DescribeProducersRequest::default().with_topics(topics);
            for topic in self.ask(Destination::Broker(leader), |_| request).await?.topics {
                for found in topic.partitions {
                    let (name, index) = (topic.name.as_str(), found.partition_index);
                    check(found.error_code, found.error_message.as_deref(), format!("{name}-{index}"))?;
                    let open = found.active_producers.iter().filter(|producer| producer.current_txn_start_offset >= 0);
                    let open = Vec::from_iter(open.map(|producer| OpenTransaction {
                        producer_id: producer.producer_id.0,
                        producer_epoch: producer.producer_epoch,
                        first_offset: producer.current_txn_start_offset,
                        last_timestamp_ms: producer.last_timestamp,
                        coordinator_epoch: producer.coordinator_epoch,
                    }));
                    all.extend((!open.is_empty()).then(|| Suspects {
                        leader,
                        partition: (name.to_owned(), index),
                        open,
                    }));
                }
            }
        }
        Ok(all)
    }

    /// Keeps the transactions that are unknown to the coordinators that respond, and are still open afterwards. In another order,
    /// one that begins or ends between the requests would look hanging. Asks each coordinator and each partition at most once.
    pub async fn retain_hanging(&self, all: &mut [Suspects]) -> Result<(), Error> {
        if all.is_empty() {
            return Ok(());
        }
        let coordinated = self.coordinated_transactions().await.found;
        for Suspects { leader, partition, open } in all {
            open.retain(|one| {
                !coordinated.iter().any(|known| known.covers(one.producer_id, one.producer_epoch, partition))
            });
            if !open.is_empty() {
                let still_open = self.open_transactions(*leader, partition).await?;
                open.retain(|one| one.is_among(&still_open));
            }
        }
        Ok(())
    }

    /// Like [`retain_hanging`](Admin::retain_hanging), for one transaction.
    pub async fn is_hanging(&self, leader: i32, partition: &Partition, open: &OpenTransaction) -> Result<bool, Error> {
        let mut suspects = [Suspects { leader, partition: partition.clone(), open: vec![*open] }];
        self.retain_hanging(&mut suspects).await?;
        Ok(!suspects[0].open.is_empty())
    }

    /// Aborts a transaction in one partition, without its coordinator.
    pub async fn abort_hanging(&self, leader: i32, partition: &Partition, open: &OpenTransaction) -> Result<(), Error> {
        self.end_hanging(leader, partition, open, TransactionEnd::Abort).await
    }

    /// Writes the marker that a partition has lost.
    pub async fn end_hanging(
        &self,
        leader: i32,
        partition: &Partition,
        open: &OpenTransaction,
        end: TransactionEnd,
    ) -> Result<(), Error> {
        let (topic, index) = partition;
        let wanted =
            WritableTxnMarkerTopic::default().with_name(topic_name(topic)).with_partition_indexes(vec![*index]);
        let marker = WritableTxnMarker::default()
            .with_producer_id(ProducerId(open.producer_id))
            .with_producer_epoch(open.producer_epoch as i16)
            .with_coordinator_epoch(open.coordinator_epoch)
            .with_transaction_result(end == TransactionEnd::Commit)
            .with_topics(vec![wanted]);
        let request = WriteTxnMarkersRequest::default().with_markers(vec![marker]);
        let markers = self.ask(Destination::Broker(leader), |_| request).await?.markers;
        let mut results = markers.iter().flat_map(|marker| &marker.topics).flat_map(|topic| &topic.partitions);
        results.try_for_each(|result| check(result.error_code, None, format!("{topic}-{index}")))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_from_the_future_counts_as_new() {
        let open = OpenTransaction {
            producer_id: 7,
            producer_epoch: 0,
            first_offset: 0,
            last_timestamp_ms: 50,
            coordinator_epoch: 0,
        };
        assert_eq!([open.idle_ms(80), open.idle_ms(20)], [30, 0]);
    }

    #[test]
    fn the_next_transaction_of_a_producer_is_another_one() {
        let open = |producer_id, first_offset| OpenTransaction {
            producer_id,
            producer_epoch: 0,
            first_offset,
            last_timestamp_ms: 0,
            coordinator_epoch: 0,
        };
        assert!(open(7, 10).is_among(&[open(8, 3), open(7, 10)]));
        assert!(!open(7, 10).is_among(&[open(8, 10), open(7, 12)]));
    }
}
