//! Ends the transactions whose markers compaction has removed at the source before they were copied.
//!
//! A cleaner removes a marker only after all batches of its transaction. So if the source still has one of them after a fetch, that fetch
//! has missed no marker. Otherwise, the records here were all aborted or overwritten, and an abort gives readers the source's state.

use super::partition_copy::{Interruption, PartitionCopy};
use crate::client::admin::{fetch_request, partition_key};
use crate::client::{Destination, Isolation};
use crate::mirror::link::Link;
use crate::mirror::problem::{Problem, StopCause};
use crate::partition::ActiveProducer;
use crate::record::{BatchInfo, BatchView, EndMarker, HEADER_BYTES, TransactionEnd, stamp};
use crate::types::Offset;
use kafka_protocol::error::ParseResponseErrorCode;

const FETCH_BYTES: i32 = 256 << 10;

/// The batches that continue a copy, with an abort in place of each marker that may be missing.
pub(super) async fn restore(link: &Link, copy: &PartitionCopy, records: &[u8]) -> Result<Vec<u8>, Interruption> {
    let mut removed = Vec::new();
    for producer in copy.partition.producers() {
        if is_removed(link, copy, &producer).await? {
            removed.push(producer);
        }
    }
    let mut restored = Vec::with_capacity(records.len());
    let (mut next, mut epoch) = (copy.end(), copy.last_epoch());
    for batch in BatchView::parse_all(records) {
        let info = batch.info();
        let mut abort = |producer: &ActiveProducer, offset, epoch| {
            let marker = abort_marker(producer).build(info.max_timestamp);
            stamp(&mut restored, &marker, offset, epoch, None);
            restored.extend_from_slice(&marker[HEADER_BYTES..]);
        };
        if next < info.base_offset {
            if next.plus(removed.len() as i64) > info.base_offset {
                return Err(StopCause::MissedMarker(next).into());
            }
            (next.0..).zip(removed.drain(..)).for_each(|(offset, producer)| abort(&producer, Offset(offset), epoch));
        }
        // An emptied marker no longer says how its transaction has ended.
        let own = removed.extract_if(.., |producer| producer.id == info.producer_id).next();
        match own.filter(|_| info.attributes.is_control() && info.record_count == 0) {
            Some(producer) => abort(&producer, info.base_offset, info.leader_epoch),
            None => restored.extend_from_slice(batch.bytes()),
        }
        (next, epoch) = (info.next_offset(), info.leader_epoch);
    }
    Ok(restored)
}

/// The marker that aborts the open transaction of a producer of the source.
pub(in crate::mirror) fn abort_marker(producer: &ActiveProducer) -> EndMarker {
    EndMarker {
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        end: TransactionEnd::Abort,
        coordinator_epoch: producer.coordinator_epoch.max(0),
        needs_new_epoch: false,
    }
}

/// Whether a producer has an open transaction here, none of whose batches the source still has.
async fn is_removed(link: &Link, copy: &PartitionCopy, producer: &ActiveProducer) -> Result<bool, Interruption> {
    let Some(first) = producer.transaction_start else { return Ok(false) };
    let mut from = first.max(copy.source_start);
    while from < copy.end() {
        let batches = read_headers(link, copy, from).await?;
        if batches.iter().any(|batch| batch.producer_id == producer.id && batch.base_offset < copy.end()) {
            return Ok(false);
        }
        from =
            batches.last().map(BatchInfo::next_offset).filter(|next| *next > from).ok_or(Problem::Incomplete(from))?;
    }
    // Retention deletes committed records too.
    if first < copy.source_start && copy.mirrored.keeps_records {
        return Err(StopCause::MissedMarker(copy.end()).into());
    }
    Ok(true)
}

async fn read_headers(link: &Link, copy: &PartitionCopy, from: Offset) -> Result<Vec<BatchInfo>, Problem> {
    let (source, broker) = link.reachable_source().zip(copy.broker()).ok_or(Problem::NoLeader)?;
    let partition = partition_key(copy.partition.topic_partition());
    let request = fetch_request([(&partition, from.0)].into_iter(), FETCH_BYTES, Isolation::ReadUncommitted);
    let response = source.cluster.ask(Destination::Broker(broker), |_| request).await?;
    let found =
        response.responses.iter().find_map(|topic| topic.partitions.first()).ok_or(Problem::Incomplete(from))?;
    let batches = BatchView::parse_all(found.records.as_deref().unwrap_or_default());
    found.error_code.err().map_or_else(|| Ok(batches.map(|batch| *batch.info()).collect()), |code| Err(code.into()))
}
