//! Verifies the transaction indexes of a partition against its abort markers.
//!
//! Invariants:
//! * an aborted transaction needs an entry only while the log has one of its records. A transaction can be empty, or compacted away.
//!
//! Called for each segment, in the order of the log.

use super::context::PartitionContext;
use super::entries::exists;
use super::findings::{Finding, Reporter, Severity};
use crate::producer::aborted_transactions::{AbortedTransaction, ENTRY_BYTES, parse_index};
use crate::record::{BatchInfo, BatchView, EndMarker, TransactionEnd};
use crate::segment;
use crate::types::{Offset, ProducerId};
use std::collections::{BTreeMap, HashSet};
use std::{fs, mem};

/// The transactions in the batches so far.
#[derive(Debug, Default)]
pub(super) struct Transactions {
    /// The producers that have records without a marker.
    open: HashSet<ProducerId>,
    /// The abort markers of the current segment that need an entry in its index.
    markers: BTreeMap<Offset, ProducerId>,
}

impl Transactions {
    /// Adds a batch whose checksum is correct.
    pub(super) fn observe(&mut self, batch: &BatchInfo, bytes: &[u8]) {
        if !batch.attributes.is_control() {
            if batch.attributes.is_transactional() && batch.record_count > 0 {
                self.open.insert(batch.producer_id);
            }
        } else if self.open.remove(&batch.producer_id)
            && let Ok(Some(marker)) = BatchView::parse(bytes).and_then(|view| EndMarker::read(&view))
            && marker.end == TransactionEnd::Abort
        {
            self.markers.insert(batch.base_offset, batch.producer_id);
        }
    }

    /// Ends the segment that begins at `base`, and checks its index. Malformed entries are reported with `severity`.
    pub(super) fn check_index(
        &mut self,
        context: &PartitionContext<'_>,
        base: Offset,
        severity: Severity,
        reporter: &mut Reporter<'_>,
    ) {
        let markers = mem::take(&mut self.markers);
        let path = segment::file_path(context.directory, base, segment::TRANSACTION_INDEX);
        let bytes = match fs::read(&path) {
            Ok(bytes) => bytes,
            Err(_) if !exists(&path) => Vec::new(),
            Err(error) => return reporter.report(Finding::problem(&path, format!("could not be read: {error}"))),
        };
        for (position, what) in entry_faults(&bytes) {
            reporter.report(Finding::new(severity, &path, what).at(position));
        }
        let indexed: HashSet<_> = parse_index(&bytes, base).map(|entry| (entry.last, entry.producer_id)).collect();
        for (offset, producer_id) in markers.into_iter().filter(|marker| !indexed.contains(marker)) {
            let what = format!("the aborted transaction of producer {producer_id} is missing");
            reporter.report(Finding::new(context.severity_at(offset), &path, what).offset(offset));
        }
    }
}

/// The positions of malformed entries, each with its fault.
fn entry_faults(bytes: &[u8]) -> Vec<(u64, String)> {
    let mut faults = Vec::new();
    let (entries, rest) = bytes.as_chunks::<ENTRY_BYTES>();
    let rest_bytes = rest.len();
    for (place, entry) in entries.iter().enumerate() {
        let position = (place * ENTRY_BYTES) as u64;
        match AbortedTransaction::decode(entry) {
            None => {
                faults.push((position, format!("the entry has version {}", i16::from_be_bytes([entry[0], entry[1]]))))
            }
            Some(entry) if entry.producer_id.0 < 0 || entry.first < Offset::ZERO || entry.last < entry.first => {
                faults.push((position, "the entry is not a transaction".into()));
            }
            Some(_) => {}
        }
    }
    if rest_bytes > 0 {
        faults.push(((bytes.len() - rest_bytes) as u64, format!("{rest_bytes} extra bytes after the last entry")));
    }
    faults
}
