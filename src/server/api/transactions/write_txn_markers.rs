//! WriteTxnMarkers (key 27), versions 1–2.
//!
//! Writes the markers that end a transaction to partitions. Coordinators on other brokers send it, and administrators who abort a
//! hanging transaction.
//!
//! Invariant: a producer has one result, with the partitions of all its entries. After leaders have moved, Apache Kafka sends several
//! entries for a transaction, and would wait for ever for the partitions that its last result lacks.
//!
//! Versions:
//! * 2: the `transaction.version` of the transaction (KIP-1228); from level 2 on, the marker has an epoch that has written no records
//!
//! Source: `KafkaApis.handleWriteTxnMarkersRequest`.

use crate::api::errors::{append_error, lookup_error, producer_refusal, unacknowledged};
use crate::api::nodes::is_node_client_id;
use crate::api::{Call, Services};
use crate::partition::{Acks, MarkerError, Partition};
use crate::record::{EndMarker, TransactionEnd};
use crate::security::{Operation, Resource};
use crate::types::{OFFSETS_TOPIC, Offset, PartitionIndex, ProducerEpoch, ProducerId};
use crate::wire::ErrorCode;
use crate::wire::error::code_of;
use futures_util::future::join_all;
use indexmap::IndexMap;
use kafka_protocol::messages::write_txn_markers_response::{
    WritableTxnMarkerPartitionResult, WritableTxnMarkerResult, WritableTxnMarkerTopicResult,
};
use kafka_protocol::messages::{
    TopicName, WriteTxnMarkersRequest, WriteTxnMarkersResponse, write_txn_markers_request::WritableTxnMarkerTopic,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a marker waits for replicas and the disk. The request has no timeout.
const ACKNOWLEDGED_WITHIN: Duration = Duration::from_secs(30);
/// The same for the markers of several transactions. It ends before a coordinator gives up, so that one stuck partition does not fail all.
const BATCH_ACKNOWLEDGED_WITHIN: Duration = Duration::from_secs(4);

/// The first level of `transaction.version` at which every transaction has its own epoch.
const LEVEL_EPOCH_PER_TRANSACTION: i8 = 2;

/// The first error of each partition, or 0.
type Codes = IndexMap<i32, i16>;

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: WriteTxnMarkersRequest,
) -> WriteTxnMarkersResponse {
    let allowed = call
        .authorize(Operation::Alter, Resource::Cluster)
        .or_else(|_| call.authorize(Operation::ClusterAction, Resource::Cluster));
    // All markers are appended before the first wait. One that is appended late could end the producer's next transaction.
    let mut appended = Vec::new();
    for asked in &request.markers {
        let marker = EndMarker {
            producer_id: ProducerId(asked.producer_id.0),
            producer_epoch: ProducerEpoch(asked.producer_epoch),
            end: if asked.transaction_result { TransactionEnd::Commit } else { TransactionEnd::Abort },
            coordinator_epoch: asked.coordinator_epoch,
            needs_new_epoch: asked.transaction_version >= LEVEL_EPOCH_PER_TRANSACTION,
        };
        for topic in &asked.topics {
            let append =
                |index: &i32| allowed.and_then(|()| append(services, &topic.name, PartitionIndex(*index), &marker));
            appended.extend(topic.partition_indexes.iter().map(append));
        }
    }
    let wait_max = if request.markers.len() > 1 { BATCH_ACKNOWLEDGED_WITHIN } else { ACKNOWLEDGED_WITHIN };
    let deadline = Instant::now() + wait_max;
    // Together, so that each wait notices when its partition gets another leader.
    let waits = appended.into_iter().map(|appended| async move {
        let (partition, end) = appended?;
        partition.wait_until_acknowledged(end, Acks::All, deadline).await.map_err(unacknowledged)
    });
    let mut outcomes = join_all(waits).await.into_iter();
    let mut results = IndexMap::<_, IndexMap<_, Codes>>::new();
    for asked in request.markers {
        let topics = results.entry(asked.producer_id).or_default();
        for WritableTxnMarkerTopic { name, partition_indexes, .. } in asked.topics {
            let codes = partition_indexes.into_iter().zip(&mut outcomes);
            let codes = Vec::from_iter(codes.map(|(index, written)| (index, code_of(&written))));
            if !asked.transaction_result && !call.client_id.is_some_and(is_node_client_id) {
                call.log_partition_changes("aborted transaction", &name, codes.iter().copied());
            }
            let known = topics.entry(name).or_default();
            for (index, code) in codes {
                let known = known.entry(index).or_default();
                *known = if *known == 0 { code } else { *known };
            }
        }
    }
    let markers = results.into_iter().map(|(producer_id, topics)| {
        let topics = topics.into_iter().map(topic_result).collect();
        WritableTxnMarkerResult::default().with_producer_id(producer_id).with_topics(topics)
    });
    WriteTxnMarkersResponse::default().with_markers(markers.collect())
}

fn topic_result((name, codes): (TopicName, Codes)) -> WritableTxnMarkerTopicResult {
    let result =
        |(index, code)| WritableTxnMarkerPartitionResult::default().with_partition_index(index).with_error_code(code);
    WritableTxnMarkerTopicResult::default().with_name(name).with_partitions(codes.into_iter().map(result).collect())
}

/// Returns the partition, and its log end offset after the marker.
fn append(
    services: &Services,
    topic: &str,
    index: PartitionIndex,
    marker: &EndMarker,
) -> Result<(Arc<Partition>, Offset), ErrorCode> {
    match topic {
        OFFSETS_TOPIC => {
            // A coordinator of Apache Kafka throws on the errors of a group coordinator.
            let appended =
                services.groups.end_transaction(index, marker).map_err(|_| ErrorCode::NotLeaderOrFollower)?;
            appended.map_err(|refusal| producer_refusal(&refusal))
        }
        _ => {
            let partition = services.partitions.find(topic, index).map_err(lookup_error)?;
            let end = partition.append_marker(None, marker, services.clock.now()).map_err(|error| match error {
                MarkerError::Append(error) => append_error(&error).0,
                MarkerError::Refused(refusal) => producer_refusal(&refusal),
            })?;
            Ok((partition, end))
        }
    }
}
