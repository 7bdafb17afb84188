//! Faults of intact batches that their producers caused, and that earlier releases did not check for.
//!
//! Invariant: they are notes, one of each kind for a segment. Such a client gets most of its batches wrong.

use super::findings::{Finding, Reporter, Severity};
use crate::record::BatchView;
use crate::types::{Offset, TimestampMs};
use std::path::Path;

/// The faults in one segment.
#[derive(Debug, Default)]
pub(super) struct ClientFaults {
    max_timestamps: Option<Repeated>,
    framing: Option<Repeated>,
}

/// The first batch with a fault, and the number of all.
#[derive(Debug)]
struct Repeated {
    position: u64,
    offset: Offset,
    what: String,
    count: u64,
}

impl ClientFaults {
    /// Adds a batch whose records can be read. `newest` is their largest timestamp.
    pub(super) fn observe(&mut self, position: u64, batch: &BatchView<'_>, newest: Option<TimestampMs>) {
        let info = batch.info();
        let add = |kind: &mut Option<Repeated>, what: String| {
            kind.get_or_insert(Repeated { position, offset: info.base_offset, what, count: 0 }).count += 1;
        };
        if let Some(newest) = newest.filter(|newest| *newest != info.max_timestamp) {
            let what = format!("the max timestamp is {}, but the largest of a record is {newest}", info.max_timestamp);
            add(&mut self.max_timestamps, what);
        }
        if let Err(error) = batch.check_framing() {
            add(&mut self.framing, error.to_string());
        }
    }

    /// Reports the faults of the segment at `path`.
    pub(super) fn report(&self, path: &Path, reporter: &mut Reporter<'_>) {
        for Repeated { position, offset, what, count } in self.max_timestamps.iter().chain(&self.framing) {
            let what = format!("{what}; the producer caused this, in {count} of the segment's batches");
            reporter.report(Finding::new(Severity::Note, path, what).at(*position).offset(*offset));
        }
    }
}
