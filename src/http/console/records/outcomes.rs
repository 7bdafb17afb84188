//! Finds out whether batches belong to aborted or unfinished transactions.
//!
//! Invariant: only a partition with transactions is read a second time, as a `read_committed` consumer reads it.

use super::read::Unreadable;
use crate::console::partition::AnyPartition;
use crate::record::BatchInfo;
use crate::types::{Offset, ProducerId};
use std::cmp::Reverse;
use std::collections::HashSet;

/// What has become of the transaction of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Committed,
    Aborted,
    /// It is open, or follows one that is.
    Pending,
}

impl Outcome {
    pub(super) fn name(self) -> &'static str {
        match self {
            Outcome::Committed => "committed",
            Outcome::Aborted => "aborted",
            Outcome::Pending => "pending",
        }
    }
}

/// The outcomes of the batches of one read.
#[derive(Default)]
pub(super) struct Outcomes {
    /// The base offsets of committed batches.
    committed: HashSet<Offset>,
    /// The outcomes of batches before this offset are known.
    known_until: Option<Offset>,
    has_reached_pending: bool,
}

impl Outcomes {
    /// `None` for a batch without a transaction. Call it in the order of offsets; `bytes_max` is how far to look ahead.
    pub(super) fn find(
        &mut self,
        partition: &AnyPartition,
        batch: &BatchInfo,
        bytes_max: usize,
    ) -> Result<Option<Outcome>, Unreadable> {
        if !batch.attributes.is_transactional() {
            return Ok(None);
        }
        if Some(batch.base_offset) >= self.known_until && !self.has_reached_pending {
            let read = partition.read_committed(batch.base_offset, bytes_max);
            let read = read.map_err(|failure| Unreadable::failed(partition, batch.base_offset, failure))?;
            self.add(&read.bytes, read.aborted);
            self.has_reached_pending = Some(batch.base_offset) >= self.known_until;
        }
        Ok(Some(if self.has_reached_pending {
            Outcome::Pending
        } else if self.committed.contains(&batch.base_offset) {
            Outcome::Committed
        } else {
            Outcome::Aborted
        }))
    }

    /// An aborted transaction lasts from its first offset to the next marker of its producer.
    fn add(&mut self, mut batches: &[u8], mut transactions: Vec<(ProducerId, Offset)>) {
        transactions.sort_by_key(|(_, first)| Reverse(*first));
        let mut aborting = HashSet::new();
        while let Ok(batch) = BatchInfo::parse_header(batches) {
            while let Some((producer, _)) = transactions.pop_if(|(_, first)| *first < batch.next_offset()) {
                aborting.insert(producer);
            }
            if batch.attributes.is_control() {
                aborting.remove(&batch.producer_id);
            } else if !aborting.contains(&batch.producer_id) {
                self.committed.insert(batch.base_offset);
            }
            self.known_until = Some(batch.next_offset());
            batches = batches.get(batch.size_bytes as usize..).unwrap_or_default();
        }
    }
}
