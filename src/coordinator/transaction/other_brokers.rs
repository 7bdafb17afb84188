//! Markers for partitions that other brokers lead.
//!
//! Invariant: a marker goes to the current leader of the partition. A broker that no longer leads the partition refuses the marker, and it
//! is sent again.
//!
//! Source: `TransactionMarkerChannelManager`.

use super::TransactionCoordinator;
use super::batches::Item;
use crate::client::{self, Destination, Router, topic_name};
use crate::metadata::MARKER_BATCHES;
use crate::record::{EndMarker, TransactionEnd};
use crate::runtime::retries::Retries;
use crate::types::{BrokerId, TopicName, TopicPartition};
use crate::wire::ErrorCode;
use futures_util::future::BoxFuture;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages;
use kafka_protocol::messages::WriteTxnMarkersRequest;
use kafka_protocol::messages::write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic};
use std::collections::{BTreeMap, BTreeSet};

/// The `transaction.version` that makes a leader refuse a marker in the epoch of an open transaction (KIP-1228).
const NEEDS_NEW_EPOCH: i8 = 2;

/// The partitions of a transaction, by the destination of their markers.
#[derive(Default)]
pub(super) struct Leaders {
    /// Those that this broker leads, or that have been deleted.
    pub(super) here: Vec<TopicPartition>,
    pub(super) others: BTreeMap<BrokerId, Vec<TopicPartition>>,
    pub(super) leaderless: Vec<TopicPartition>,
}

impl TransactionCoordinator {
    /// Sorts the partitions of a transaction by their leaders.
    pub(super) fn find_leaders(&self, partitions: &BTreeSet<TopicPartition>) -> Leaders {
        let mut leaders = Leaders::default();
        let image = self.groups.images.load();
        for partition in partitions {
            let known = image.topic(partition.topic.as_str()).and_then(|topic| topic.partition(partition.partition));
            let list = match known.map(|known| known.leader) {
                Some(None) => &mut leaders.leaderless,
                Some(Some(leader)) if self.router.is_remote(Destination::Broker(leader.0)) => {
                    leaders.others.entry(leader).or_default()
                }
                Some(Some(_)) | None => &mut leaders.here,
            };
            list.push(partition.clone());
        }
        leaders
    }

    /// Asks another broker to write a marker to partitions that it leads.
    pub(super) async fn send_marker(
        &self,
        broker: BrokerId,
        partitions: &[TopicPartition],
        marker: &EndMarker,
        retries: &Retries,
    ) -> Result<(), String> {
        let topics = by_topic(partitions).map(|(topic, indexes)| {
            WritableTxnMarkerTopic::default().with_name(topic_name(topic.as_str())).with_partition_indexes(indexes)
        });
        let marker = WritableTxnMarker::default()
            .with_producer_id(messages::ProducerId(marker.producer_id.0))
            .with_producer_epoch(marker.producer_epoch.0)
            .with_transaction_result(marker.end == TransactionEnd::Commit)
            .with_coordinator_epoch(marker.coordinator_epoch)
            .with_transaction_version(if marker.needs_new_epoch { NEEDS_NEW_EPOCH } else { 0 })
            .with_topics(topics.collect());
        let producer_id = marker.producer_id;
        // Earlier versions append a marker only when the previous one is replicated, which can be after this broker has sent it again.
        let takes_batches =
            self.groups.images.load().brokers.get(&broker).is_some_and(|known| known.supports(MARKER_BATCHES.name, 1));
        let mut submitted =
            if takes_batches { self.markers.submit(broker, marker) } else { self.markers.submit_alone(broker, marker) };
        // While the broker leads one of the partitions, a marker that it writes late could end the producer's next transaction.
        let has_moved =
            || partitions.iter().all(|one| self.runtime.leader(one.topic.as_str(), one.partition) != Some(broker));
        let Some(response) = retries.unless_moved(has_moved, submitted.response()).await else {
            submitted.withdraw().await;
            return Err(format!("broker {broker} is no longer the leader"));
        };
        let response = response.as_deref().ok_or("this broker is stopping")?.as_ref().map_err(ToString::to_string)?;
        let own = response.markers.iter().find(|marker| marker.producer_id == producer_id);
        let own = own.ok_or_else(|| format!("broker {broker} returned no result for the marker"))?;
        let results = own.topics.iter().flat_map(|topic| &topic.partitions);
        let refused = results.filter_map(|partition| partition.error_code.err()).find(|code| {
            // The partition knows a newer producer or coordinator, so the transaction has ended there.
            !matches!(code, ErrorCode::InvalidProducerEpoch | ErrorCode::TransactionCoordinatorFenced)
        });
        refused.map_or(Ok(()), |code| Err(format!("broker {broker}: {code:?}")))
    }
}

impl Item for WritableTxnMarker {
    type Key = i64;
    type Sender = Router;
    type Response = Result<messages::WriteTxnMarkersResponse, client::Error>;

    fn key(&self) -> i64 {
        self.producer_id.0
    }

    fn send(router: Router, broker: BrokerId, markers: Vec<Self>) -> BoxFuture<'static, Self::Response> {
        let request = WriteTxnMarkersRequest::default().with_markers(markers);
        Box::pin(async move { router.ask(Destination::Broker(broker.0), |_| request).await })
    }
}

/// Partition indexes by topic.
pub(super) fn by_topic(partitions: &[TopicPartition]) -> impl Iterator<Item = (TopicName, Vec<i32>)> {
    let mut topics: BTreeMap<TopicName, Vec<i32>> = BTreeMap::new();
    for TopicPartition { topic, partition } in partitions {
        topics.entry(topic.clone()).or_default().push(partition.0);
    }
    topics.into_iter()
}
