//! Searches the local log for the markers of transactions that are still open in the bucket.
//!
//! The local index of aborts is not enough: if it was rebuilt without a producer snapshot, it lacks the records that only the bucket has.

use crate::record::{BatchView, EndMarker, TransactionEnd};
use crate::storage::{Bound, LogReadError, Minimum, ProducerReplay};
use crate::types::{LeaderEpoch, Offset, ProducerId};
use crate::{Partition, ReadError};
use std::collections::BTreeMap;

const READ_BYTES: usize = 1 << 20;

/// The progress of the search, which all readers share.
pub(super) struct LateMarkers {
    /// The bucket's end offset and the leader epoch. The search restarts if either changes.
    pub(super) origin: (Offset, LeaderEpoch),
    next: Offset,
    has_skipped_damage: bool,
    /// Each with its first offset.
    open: BTreeMap<ProducerId, Offset>,
    aborted: Vec<(ProducerId, Offset)>,
}

impl LateMarkers {
    pub(super) fn new(origin: (Offset, LeaderEpoch), producers: &ProducerReplay) -> LateMarkers {
        let open = producers.open().into_iter().map(|(producer, _, first)| (producer, first)).collect();
        LateMarkers { origin, next: origin.0, has_skipped_damage: false, open, aborted: Vec::new() }
    }

    /// The aborted ones that begin below `end`. Readers wait while such a transaction has no marker. Blocks on the disk.
    pub(super) fn aborted(
        &mut self,
        partition: &Partition,
        end: Offset,
    ) -> Result<Vec<(ProducerId, Offset)>, ReadError> {
        while self.open.values().any(|first| *first < end) {
            let (from, high_watermark) = (self.next, partition.stored_log().high_watermark());
            self.advance(partition)?;
            if self.next > from {
                continue;
            }
            if !self.has_skipped_damage || from < high_watermark {
                return Err(ReadError::Downloading);
            }
            // `klamm cluster skip-damage --force` has dropped their markers.
            self.aborted.extend(self.open.iter().map(|(id, first)| (*id, *first)).filter(|(_, first)| *first < end));
            self.open.retain(|_, first| *first >= end);
        }
        Ok(self.aborted.iter().copied().filter(|(_, first)| *first < end).collect())
    }

    fn advance(&mut self, partition: &Partition) -> Result<(), ReadError> {
        let slice = match partition.stored_log().read(self.next, READ_BYTES, Bound::HighWatermark, Minimum::OneBatch) {
            // The bucket has grown meanwhile.
            Err(LogReadError::OutOfRange { .. }) => None,
            read => read?.slice,
        };
        let (Some(slice), mut bytes) = (slice, Vec::new()) else { return Ok(()) };
        if slice.read_into(&mut bytes).is_err() {
            bytes.clear();
        }
        let from = self.next;
        for batch in BatchView::parse_all(&bytes).take_while(BatchView::verify_crc) {
            self.next = self.next.max(batch.info().next_offset());
            self.has_skipped_damage |= batch.info().record_count == 0;
            if let Ok(Some(marker)) = EndMarker::read(&batch)
                && let Some(first) = self.open.remove(&marker.producer_id)
                && marker.end == TransactionEnd::Abort
            {
                self.aborted.push((marker.producer_id, first));
            }
        }
        if self.next == from {
            partition.suspect(from..from.plus(1));
        }
        Ok(())
    }
}
