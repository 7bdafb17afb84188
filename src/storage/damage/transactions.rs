//! Finds the markers of transactions that the damage of a segment has destroyed.
//!
//! The transaction index has the aborts. A transaction was committed in the damage if it was open before, is not aborted, has no commit
//! marker afterwards, and has ended in the next producer snapshot. If the index is damaged too, no commit can be proved.

use super::scanner::{Scanned, Scanner, Span};
use crate::checksums::Checksums;
use crate::producer::aborted_transactions::{AbortedTransaction, parse_index};
use crate::producer::producers::Producers;
use crate::producer::snapshot;
use crate::record::{BatchInfo, BatchView, EndMarker, TransactionEnd};
use crate::types::{Offset, ProducerEpoch, ProducerId};
use crate::{Error, checkpoint, segment};
use std::collections::BTreeMap;
use std::path::Path;

/// The transactions of one segment, during a scan of it.
#[derive(Default)]
pub(super) struct Transactions {
    has_all_aborts: bool,
    /// Each with its first offset.
    open: BTreeMap<ProducerId, (Offset, ProducerEpoch)>,
    /// By the offset of the marker.
    aborted: BTreeMap<Offset, AbortedTransaction>,
    /// Those of the aborts, and all intact ones.
    markers: BTreeMap<(ProducerId, Offset), TransactionEnd>,
    /// The offset of the snapshot at the end, and the transactions that are open there.
    at_end: Option<(Offset, BTreeMap<ProducerId, Offset>)>,
}

impl Transactions {
    /// `snapshots` are the ordered offsets of the log's producer snapshots.
    pub(super) fn read(
        directory: &Path,
        mut scanner: Scanner,
        snapshots: &[Offset],
        checksums: &Checksums,
    ) -> Result<Transactions, Error> {
        let base = scanner.next_offset;
        let read = |offset| snapshot::read(&segment::file_path(directory, offset, segment::SNAPSHOT)).ok();
        let (mut aborted, mut has_all_aborts) = (BTreeMap::new(), true);
        let lost = scanner.end_offset.into_iter().flat_map(|next| checksums.aborting_between(base, next));
        for base in lost.chain([base]) {
            let index = checkpoint::read_or_empty(&segment::file_path(directory, base, segment::TRANSACTION_INDEX))?;
            // Without checksums, an index that still has entries is the best evidence.
            let is_intact =
                checksums.of_segment(base).aborted.matches(&index) || (checksums.are_lost && !index.is_empty());
            aborted.extend(parse_index(&index, base).filter(|_| is_intact).map(|one| (one.last, one)));
            has_all_aborts &= is_intact;
        }
        let mut markers: BTreeMap<_, _> =
            aborted.values().map(|one| ((one.producer_id, one.last), TransactionEnd::Abort)).collect();
        while let Some(scanned) = scanner.next()? {
            if let Scanned::Batch(place, batch) = scanned
                && batch.attributes.is_control()
            {
                let mut bytes = Vec::new();
                scanner.read(place, |piece| bytes.extend(piece))?;
                let marker = BatchView::parse(&bytes).and_then(|view| EndMarker::read(&view)).ok().flatten();
                markers.extend(marker.map(|marker| ((batch.producer_id, batch.base_offset), marker.end)));
            }
        }
        let before: Producers = read(base).unwrap_or_default();
        let open = before.open_transactions().map(|(id, first)| (id, (first, before.entries[&id].epoch))).collect();
        let last = snapshots.iter().rfind(|offset| scanner.end_offset.is_none_or(|end| **offset <= end));
        let at_end = last.and_then(|offset| Some((*offset, read(*offset)?.open_transactions().collect())));
        Ok(Transactions { has_all_aborts, open, aborted, markers, at_end })
    }

    pub(super) fn add(&mut self, batch: &BatchInfo) {
        if batch.attributes.is_control() {
            self.open.remove(&batch.producer_id);
        } else if batch.attributes.is_transactional() {
            self.open.entry(batch.producer_id).or_insert((batch.base_offset, batch.producer_epoch));
        }
    }

    /// The markers for the next span, by offset. `header` is what the span begins with.
    pub(super) fn end_in(&mut self, span: &Span, header: Option<BatchInfo>) -> BTreeMap<Offset, EndMarker> {
        let is_marker = |header: &BatchInfo| header.attributes.is_control() && header.base_sequence.0 < 0;
        let named = header.filter(is_marker).map(|header| header.producer_id);
        let is_only_records = header.is_some_and(|one| {
            one.base_sequence.0 >= 0 && u64::from(one.size_bytes) == span.bytes.end - span.bytes.start
        });
        let end = if self.has_all_aborts { TransactionEnd::Commit } else { TransactionEnd::Abort };
        let may_hide_aborts = !self.has_all_aborts && !is_only_records;
        let mut ended = Vec::from_iter(
            self.open.keys().copied().filter(|id| may_hide_aborts || self.was_committed_in(span, *id, named)),
        );
        ended.sort_by_key(|id| Some(*id) != named);
        let free = (span.offsets.start.0..span.offsets.end.0).map(Offset).filter(|at| !self.aborted.contains_key(at));
        let inferred = free.zip(ended).map(|(at, id)| (at, id, end));
        let aborts =
            self.aborted.range(span.offsets.clone()).map(|(at, one)| (*at, one.producer_id, TransactionEnd::Abort));
        let build = |(at, producer_id, end)| {
            let producer_epoch = self.open.get(&producer_id).map_or(ProducerEpoch(0), |(_, epoch)| *epoch);
            (at, EndMarker { producer_id, producer_epoch, end, coordinator_epoch: 0, needs_new_epoch: false })
        };
        let markers: BTreeMap<_, _> = inferred.chain(aborts).map(build).collect();
        markers.values().for_each(|marker| _ = self.open.remove(&marker.producer_id));
        markers
    }

    fn was_committed_in(&self, span: &Span, id: ProducerId, named: Option<ProducerId>) -> bool {
        let first = self.open[&id].0;
        let next = self.markers.range((id, span.offsets.start)..=(id, Offset(i64::MAX))).next();
        match (next, &self.at_end) {
            // The index omits an abort without records.
            (Some(((_, at), TransactionEnd::Abort)), _) => self.aborted.get(at).is_none_or(|one| one.first > first),
            (None, Some((end, open))) if *end >= span.offsets.end => open.get(&id).is_none_or(|later| *later > first),
            // A later commit covers these records too.
            (Some((_, TransactionEnd::Commit)) | None, _) => named == Some(id),
        }
    }
}
