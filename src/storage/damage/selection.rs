//! Decides which batches of a bucket or another replica are a good copy of some offsets. No I/O.
//!
//! Invariants:
//! * a copy has intact batches in order, each in the leader epoch that the damaged log lists for it;
//! * it ends before the first batch or gap that does not qualify;
//! * where equal epochs do not prove equal records, the source must also have a *witness*: a batch of the damaged log, at the end of the
//!   copy or after it.
//!
//! A damaged log that was compacted beyond the intact part of each copy has no good copy, because they can have deleted keys. Nor has a log
//! that lost its end, if the bucket was last written before a restore: it can have another history. A skip then needs `--force`.

use crate::epochs::{EpochStart, epoch_at};
use crate::record::{BatchInfo, BatchView};
use crate::types::Offset;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

/// Where a copy comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourceKind {
    /// A manifest that this cluster has written.
    OwnBucket,
    /// One from before a restore, or of a clone, which can have other records in the same epochs.
    ForeignBucket,
    /// Another replica. It can have uncommitted records, or have skipped damage.
    Replica,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    InPlace {
        size_bytes: u64,
    },
    /// The earlier batches of the log stay.
    Middle,
    /// The copy becomes the start of the log.
    Front,
}

/// What a damaged log shows about its records.
#[derive(Debug)]
pub(super) struct History {
    pub(super) leader_epochs: Vec<EpochStart>,
    /// The base offsets and checksums of some batches.
    pub(super) witnesses: BTreeSet<(Offset, u32)>,
}

/// The progress of one copy.
#[derive(Clone, Debug)]
pub struct Selection {
    /// The offsets that the copy should have.
    pub wanted: Range<Offset>,
    /// A copy that ends earlier is of no use.
    pub end_min: Offset,
    pub(super) purpose: Purpose,
    source: SourceKind,
    is_compacted: bool,
    history: Arc<History>,
    end: Offset,
    size_bytes: u64,
    /// The source has been read up to here.
    read_end: Offset,
    proven_end: Offset,
    is_stopped: bool,
}

impl Selection {
    pub(super) fn new(
        wanted: Range<Offset>,
        purpose: Purpose,
        source: SourceKind,
        is_compacted: bool,
        history: Arc<History>,
    ) -> Selection {
        let has_epochs = epoch_at(&history.leader_epochs, wanted.start).is_some();
        let is_trusted = source == SourceKind::OwnBucket || (source == SourceKind::Replica && has_epochs);
        Selection {
            end_min: wanted.start.plus(1),
            end: wanted.start,
            read_end: wanted.start,
            proven_end: if is_trusted { wanted.end } else { wanted.start },
            wanted,
            purpose,
            source,
            is_compacted,
            history,
            size_bytes: 0,
            is_stopped: false,
        }
    }

    /// The offset from which it needs more batches.
    pub fn next_read(&self) -> Option<Offset> {
        let witness = || self.history.witnesses.range((self.read_end, 0)..).next().map(|(offset, _)| *offset);
        if self.is_collecting() { Some(self.end) } else { witness().filter(|_| self.proven_end < self.end) }
    }

    /// Takes all batches of the source from the [next read](Self::next_read) up to `end`, and perhaps earlier ones. Returns those that
    /// belong to the copy.
    pub fn take(&mut self, batches: &[u8], end: Offset) -> Vec<u8> {
        let mut taken = Vec::new();
        for batch in BatchView::parse_all(batches) {
            let info = batch.info();
            if self.history.witnesses.contains(&(info.base_offset, info.crc)) && info.record_count > 0 {
                self.proven_end = self.proven_end.max(info.next_offset());
            }
            self.pass_gap(info.base_offset);
            if info.next_offset() > self.end && self.is_collecting() {
                self.is_stopped = !(self.accepts(info) && batch.verify_crc());
                if !self.is_stopped {
                    taken.extend_from_slice(batch.bytes());
                    (self.end, self.size_bytes) = (info.next_offset(), self.size_bytes + u64::from(info.size_bytes));
                }
            }
        }
        self.pass_gap(end);
        self.read_end = end;
        taken
    }

    /// The end of the copy; `None` if it cannot be used.
    pub fn end(&self) -> Option<Offset> {
        (self.end_min..=self.proven_end).contains(&self.end).then_some(self.end)
    }

    /// Whether the copy has all wanted offsets, or enough bytes for damage whose last offset is unknown.
    pub fn is_whole(&self) -> bool {
        self.end().is_some_and(|end| end == self.wanted.end || (self.has_unknown_end() && self.is_full()))
    }

    /// Whether the damaged log may have had any number of further records.
    pub fn has_unknown_end(&self) -> bool {
        self.wanted.end == super::survey::UNKNOWN_END
    }

    fn is_collecting(&self) -> bool {
        !self.is_stopped && self.end < self.wanted.end
    }

    fn is_full(&self) -> bool {
        matches!(self.purpose, Purpose::InPlace { size_bytes } if self.size_bytes >= size_bytes)
    }

    fn allows_gaps(&self) -> bool {
        self.is_compacted && self.purpose != Purpose::Middle
    }

    fn pass_gap(&mut self, to: Offset) {
        if to > self.end && self.is_collecting() {
            self.is_stopped = !self.allows_gaps();
            self.end = if self.is_stopped { self.end } else { to.min(self.wanted.end) };
        }
    }

    fn accepts(&self, batch: &BatchInfo) -> bool {
        // The log start can lie inside a batch.
        let continues = batch.base_offset == self.end || (self.purpose == Purpose::Front && self.size_bytes == 0);
        let may_be_skipped = self.source == SourceKind::Replica && batch.record_count == 0 && !batch.is_idempotent();
        let is_thinned = self.is_compacted && batch.record_count <= batch.last_offset_delta;
        let epoch = epoch_at(&self.history.leader_epochs, batch.last_offset());
        continues
            && batch.next_offset() <= self.wanted.end
            && !self.is_full()
            && !may_be_skipped
            && (!is_thinned || self.allows_gaps())
            && epoch.is_none_or(|epoch| epoch == batch.leader_epoch)
    }
}
