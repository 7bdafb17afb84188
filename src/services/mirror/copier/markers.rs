//! Ends the transactions whose markers compaction has removed at the source before they were copied.
//!
//! A cleaner removes a marker only after all batches of its transaction. So if the source still has one of them after a fetch, that fetch
//! has missed no marker. Otherwise, each value here was aborted or overwritten, and an abort gives readers the source's state. An old
//! tombstone may instead have been committed and have expired, so the topic stops.

use super::partition_copy::{Interruption, PartitionCopy};
use crate::client::admin::{BatchRead, fetch_request, partition_key};
use crate::client::{Destination, Isolation};
use crate::mirror::link::Link;
use crate::mirror::problem::{Problem, StopCause};
use crate::partition::ActiveProducer;
use crate::record::{BatchInfo, BatchView, EndMarker, HEADER_BYTES, TransactionEnd, stamp};
use crate::types::{Offset, ProducerId};
use kafka_protocol::error::ParseResponseErrorCode;
use std::collections::BTreeMap;
use std::ops::ControlFlow;

const FETCH_BYTES: i32 = 256 << 10;

/// The batches that continue a copy, with an abort in place of each marker that may be missing.
pub(super) async fn restore(link: &Link, copy: &PartitionCopy, records: &[u8]) -> Result<Vec<u8>, Interruption> {
    let headers = Vec::from_iter(BatchView::parse_all(records).map(|batch| *batch.info()));
    let mut removed = Vec::new();
    let (now, is_compacted) = (link.local.now(), copy.partition.config().compaction.is_some());
    for producer in copy.partition.producers().into_iter().filter(|one| one.transaction_start.is_some()) {
        let Some(deadline) = deadline(records, copy.end(), producer.id) else { continue };
        if is_removed(link, copy, &producer).await? {
            // Only the stop depends on the source's settings, which may have changed. An uncompacted copy is to keep overwritten values.
            if copy.is_old(&producer, now) && (!is_compacted || has_tombstone(link, copy, &producer).await?) {
                return Err(StopCause::MissedMarker(copy.end()).into());
            }
            removed.push((deadline, producer));
        }
    }
    removed.sort_by_key(|(deadline, _)| *deadline);
    let mut free = free_offsets(&headers, copy.end());
    let mut aborts = BTreeMap::new();
    for (deadline, producer) in &removed {
        let emptied = headers
            .iter()
            .find(|one| one.base_offset == *deadline && one.attributes.is_control() && one.record_count == 0);
        let offset =
            emptied.map(|marker| marker.base_offset).or_else(|| free.next().filter(|offset| offset < deadline));
        if offset.is_none() && !copy.is_old(producer, now) {
            continue;
        }
        aborts.insert(offset.ok_or(StopCause::MissedMarker(copy.end()))?, abort_marker(producer));
    }
    Ok(merge(records, &aborts, copy))
}

/// The offset of a producer's next batch, by which its open transaction needs an end; `None` if no marker can be missing before that.
fn deadline(records: &[u8], mut next: Offset, producer: ProducerId) -> Option<Offset> {
    let mut missing = 0;
    for batch in BatchView::parse_all(records) {
        let info = batch.info();
        missing += info.base_offset.0 - next.0;
        next = info.next_offset();
        if info.producer_id == producer {
            let is_in_doubt = match EndMarker::read(&batch).ok().flatten().map(|marker| marker.end) {
                Some(TransactionEnd::Abort) => false,
                // The commit of a later transaction would follow a marker and a record.
                Some(TransactionEnd::Commit) => missing > 1,
                // An emptied marker no longer says how its transaction has ended.
                None => missing > 0 || info.attributes.is_control(),
            };
            return is_in_doubt.then_some(info.base_offset);
        }
    }
    (missing > 0).then_some(next)
}

fn free_offsets(batches: &[BatchInfo], start: Offset) -> impl Iterator<Item = Offset> {
    let ends = [start].into_iter().chain(batches.iter().map(BatchInfo::next_offset));
    ends.zip(batches).flat_map(|(end, next)| (end.0..next.base_offset.0).map(Offset))
}

/// An abort at the offset of a batch replaces it.
fn merge(records: &[u8], aborts: &BTreeMap<Offset, EndMarker>, copy: &PartitionCopy) -> Vec<u8> {
    let (mut merged, mut epoch) = (Vec::with_capacity(records.len()), copy.last_epoch());
    let mut pending = aborts.iter().peekable();
    for batch in BatchView::parse_all(records) {
        let info = batch.info();
        while let Some((offset, abort)) = pending.next_if(|(offset, _)| **offset <= info.base_offset) {
            let marker = abort.build(info.max_timestamp);
            stamp(
                &mut merged,
                &marker,
                *offset,
                if *offset == info.base_offset { info.leader_epoch } else { epoch },
                None,
            );
            merged.extend_from_slice(&marker[HEADER_BYTES..]);
        }
        if !aborts.contains_key(&info.base_offset) {
            merged.extend_from_slice(batch.bytes());
        }
        epoch = info.leader_epoch;
    }
    merged
}

/// Whether the open transaction of a producer deletes a key here.
async fn has_tombstone(link: &Link, copy: &PartitionCopy, producer: &ActiveProducer) -> Result<bool, Problem> {
    let partition = partition_key(copy.partition.topic_partition());
    let mut offset = producer.transaction_start.unwrap_or(copy.end()).max(copy.partition.log_start()).0;
    let mut is_found = false;
    while offset < copy.end().0 && !is_found {
        let read =
            BatchRead { partition: &partition, offset, bytes_max: FETCH_BYTES, isolation: Isolation::ReadUncommitted };
        let chunk = link.local.admin().fetch_at(read).await.ok().flatten().ok_or(Problem::TooFewReplicas)?;
        let shown = chunk.each(|_, batch, record| {
            is_found |= batch.producer_id == producer.id && record.value.is_none();
            ControlFlow::Continue(())
        });
        offset = shown.map(|()| chunk.next_offset).map_err(|error| Problem::Storage(error.to_string()))?;
    }
    Ok(is_found)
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
