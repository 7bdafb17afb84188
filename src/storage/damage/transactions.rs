//! Finds the markers of transactions that the damage of a segment has destroyed.
//!
//! The transaction index has the aborts. A transaction was committed in the damage if it was open before, is not aborted, has no commit
//! marker afterwards, and has ended in the next producer snapshot. If the index is damaged too, or that snapshot is needed and lost,
//! the outcome is only a guess. The same holds above the recovery point after a power failure, which can take the index's newest entries.

use super::remains::Remains;
use crate::checksums::Checksums;
use crate::producer::aborted_transactions::{AbortedTransaction, parse_index};
use crate::producer::snapshot;
use crate::record::{BatchInfo, EndMarker, TransactionEnd};
use crate::segment::scanner::{Scanned, Scanner, Span};
use crate::types::{Offset, ProducerEpoch, ProducerId};
use crate::{Error, checkpoint, segment};
use std::collections::BTreeMap;
use std::path::Path;

/// The transactions of one segment, during a scan of it.
#[derive(Default)]
pub(super) struct Transactions {
    has_all_aborts: bool,
    /// Whether checksums prove that.
    are_aborts_verified: bool,
    /// Above this offset, the checksums do not list the aborts of lost segments.
    checksums_end: Option<Offset>,
    /// From this offset on, the index may lack aborts although it matches its checksums.
    pub(super) unsynced_from: Option<Offset>,
    /// If so, transactions that began in the bucket are unknown.
    pub(super) lacks_first_snapshot: bool,
    /// The start of the first span that needed a guess, in this segment or an earlier one.
    pub(super) first_guess: Option<Offset>,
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
    /// Continues with a later segment. `snapshots` are the ordered offsets of the log's producer snapshots. A segment without one must
    /// follow directly.
    pub(super) fn continue_with(
        self,
        directory: &Path,
        mut scanner: Scanner,
        snapshots: &[Offset],
        checksums: &Checksums,
    ) -> Result<Transactions, Error> {
        let base = scanner.next_offset;
        let read = |offset| snapshot::read(&segment::file_path(directory, offset, segment::SNAPSHOT)).ok();
        let (mut aborted, mut has_all_aborts) = (BTreeMap::new(), true);
        let lost = scanner
            .end_offset
            .or(scanner.likely_end)
            .into_iter()
            .flat_map(|next| checksums.aborting_between(base, next));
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
                let marker = scanner.read_marker(place)?;
                markers.extend(marker.map(|marker| ((batch.producer_id, batch.base_offset), marker.end)));
            }
        }
        let open = read(base).map_or(self.open, |before| {
            before.open_transactions().map(|(id, first)| (id, (first, before.entries[&id].epoch))).collect()
        });
        let last = snapshots.iter().rfind(|offset| scanner.end_offset.is_none_or(|end| **offset <= end));
        let at_end = last.and_then(|offset| Some((*offset, read(*offset)?.open_transactions().collect())));
        let are_aborts_verified = has_all_aborts && !checksums.are_lost;
        Ok(Transactions {
            has_all_aborts,
            are_aborts_verified,
            checksums_end: Some(checksums.end),
            open,
            aborted,
            markers,
            at_end,
            ..self
        })
    }

    pub(super) fn add(&mut self, batch: &BatchInfo) {
        if batch.attributes.is_control() {
            self.open.remove(&batch.producer_id);
        } else if batch.attributes.is_transactional() {
            self.open.entry(batch.producer_id).or_insert((batch.base_offset, batch.producer_epoch));
        }
    }

    /// The markers for the next span, by offset.
    pub(super) fn end_in(&mut self, span: &Span, remains: Remains) -> BTreeMap<Offset, EndMarker> {
        let markers = match remains {
            Remains::Marker(marker) => BTreeMap::from([(span.offsets.start, marker)]),
            Remains::Unknown(named) if !span.offsets.is_empty() => self.infer_markers(span, named),
            Remains::Unknown(_) | Remains::Records => BTreeMap::new(),
        };
        markers.values().for_each(|marker| _ = self.open.remove(&marker.producer_id));
        markers
    }

    fn infer_markers(&mut self, span: &Span, named: Option<ProducerId>) -> BTreeMap<Offset, EndMarker> {
        let end = if self.has_all_aborts { TransactionEnd::Commit } else { TransactionEnd::Abort };
        let later = self.at_end.as_ref().filter(|(end, _)| *end >= span.offsets.end).map(|(_, open)| open);
        let is_unsynced = |at: Offset| self.unsynced_from.is_some_and(|from| at >= from);
        let is_verified = self.are_aborts_verified
            && !(span.bytes.is_empty() && Some(span.offsets.end) > self.checksums_end)
            && !is_unsynced(span.offsets.end.plus(-1));
        let (mut ended, mut is_guess) = (Vec::new(), self.lacks_first_snapshot);
        for (&id, &(first, _)) in &self.open {
            if later.and_then(|open| open.get(&id)).is_some_and(|began| *began <= first) {
                continue;
            }
            let is_committed = match self.markers.range((id, span.offsets.start)..=(id, Offset(i64::MAX))).next() {
                Some(((_, at), TransactionEnd::Abort)) if is_unsynced(*at) && !self.aborted.contains_key(at) => None,
                // The index omits an abort without records.
                Some(((_, at), TransactionEnd::Abort)) => {
                    Some(self.aborted.get(at).is_none_or(|one| one.first > first))
                }
                // A later commit covers these records too.
                Some((_, TransactionEnd::Commit)) => Some(named == Some(id)),
                None => later.map(|_| true),
            };
            is_guess |= !is_verified || is_committed.is_none();
            if !self.has_all_aborts || is_committed.unwrap_or(named == Some(id)) {
                ended.push(id);
            }
        }
        self.first_guess = self.first_guess.or(is_guess.then_some(span.offsets.start));
        ended.sort_by_key(|id| Some(*id) != named);
        let free = (span.offsets.start.0..span.offsets.end.0).map(Offset).filter(|at| !self.aborted.contains_key(at));
        let inferred = free.zip(ended).map(|(at, id)| (at, id, end));
        let aborts =
            self.aborted.range(span.offsets.clone()).map(|(at, one)| (*at, one.producer_id, TransactionEnd::Abort));
        let build = |(at, producer_id, end)| {
            let producer_epoch = self.open.get(&producer_id).map_or(ProducerEpoch(0), |(_, epoch)| *epoch);
            (at, EndMarker { producer_id, producer_epoch, end, coordinator_epoch: 0, needs_new_epoch: false })
        };
        inferred.chain(aborts).map(build).collect()
    }
}
