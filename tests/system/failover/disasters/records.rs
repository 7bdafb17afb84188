//! The acknowledged records of a partition, and their comparison with a log. All records of a batch have its number as their value.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use crate::failover::ledger::batches;
use crate::support::batch::{self, Stored};

pub const RECORDS_PER_BATCH: i64 = 3;

/// A batch in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Placed {
    pub offset: i64,
    pub number: u64,
}

impl From<&Stored> for Placed {
    fn from(batch: &Stored) -> Placed {
        Placed { offset: batch.base_offset, number: batch.values[0].1.parse().expect("the values are numbers") }
    }
}

#[derive(Clone, Debug, Default)]
pub struct Records {
    /// The number of the next batch.
    pub next: u64,
    pub acknowledged: BTreeSet<Placed>,
    /// The offset of the last acknowledged DeleteRecords.
    pub trimmed: i64,
    /// A lower log start that is acceptable, because a loss may have undone that request.
    pub start_min: i64,
    /// The log start that all replicas had at the end of the last round.
    pub settled_start: i64,
}

#[derive(Debug, PartialEq, Eq)]
pub enum Anomaly {
    Lost { first: Placed, batches: usize },
    RepeatedOrReordered(Placed),
    NeverSent(Placed),
    TrimUndone { start: i64, trimmed: i64 },
    TrimmedTooFar { start: i64, trimmed: i64 },
}

impl Records {
    /// The offset after the last acknowledged record.
    pub fn end(&self) -> i64 {
        self.acknowledged.last().map_or(0, |last| last.offset + RECORDS_PER_BATCH)
    }

    /// Accepts the loss of all batches but these.
    pub fn keep_only(&mut self, survivors: &BTreeSet<Placed>) {
        self.acknowledged.retain(|batch| survivors.contains(batch));
        self.start_min = self.settled_start;
    }

    /// Compares the records with a complete log that starts at this offset.
    pub fn check(&self, start: i64, log: &[Placed]) -> Result<(), Anomaly> {
        if start > self.trimmed {
            return Err(Anomaly::TrimmedTooFar { start, trimmed: self.trimmed });
        }
        let is_lost = |batch: &&Placed| batch.offset + RECORDS_PER_BATCH > start && log.binary_search(batch).is_err();
        let lost: Vec<_> = self.acknowledged.iter().filter(is_lost).collect();
        if let Some(first) = lost.first() {
            return Err(Anomaly::Lost { first: **first, batches: lost.len() });
        }
        if let Some(batch) = log.iter().find(|batch| batch.number >= self.next) {
            return Err(Anomaly::NeverSent(*batch));
        }
        if let Some(pair) = log.windows(2).find(|pair| pair[0].number >= pair[1].number) {
            return Err(Anomaly::RepeatedOrReordered(pair[1]));
        }
        if start < self.start_min {
            return Err(Anomaly::TrimUndone { start, trimmed: self.trimmed });
        }
        Ok(())
    }
}

/// The batches in a partition's folder, up to the first gap or wrong checksum.
pub fn intact_batches(folder: &Path) -> BTreeMap<i64, Stored> {
    let mut intact = BTreeMap::new();
    let mut next = None;
    for (offset, bytes) in batches(folder) {
        // The checksum follows the leader epoch and the magic.
        let is_valid = bytes.len() > 9 && bytes[5..9] == crc32c::crc32c(&bytes[9..]).to_be_bytes();
        if !is_valid || next.is_some_and(|next| next != offset) {
            break;
        }
        let whole = [&offset.to_be_bytes()[..], &(bytes.len() as u32).to_be_bytes(), &bytes].concat();
        intact.insert(offset, batch::read(&whole).remove(0));
        next = Some(offset + RECORDS_PER_BATCH);
    }
    intact
}

#[test]
fn each_kind_of_anomaly_in_a_log_is_found() {
    let at = |offset, number| Placed { offset, number };
    let log = [at(3, 1), at(6, 2), at(9, 4)];
    let acknowledged = [at(0, 0), at(3, 1), at(9, 4)].into();
    let mut records = Records { next: 5, acknowledged, trimmed: 4, start_min: 4, settled_start: 3 };
    let check_with = |last| records.check(4, &[&log[..], &[last]].concat());
    assert_eq!(records.check(4, &log), Ok(()));
    assert_eq!(records.check(4, &log[1..]), Err(Anomaly::Lost { first: at(3, 1), batches: 1 }));
    assert_eq!(records.check(4, &[at(3, 1), at(6, 4)]), Err(Anomaly::Lost { first: at(9, 4), batches: 1 }));
    assert_eq!(check_with(at(12, 4)), Err(Anomaly::RepeatedOrReordered(at(12, 4))));
    assert_eq!(check_with(at(12, 3)), Err(Anomaly::RepeatedOrReordered(at(12, 3))));
    assert_eq!(check_with(at(12, 5)), Err(Anomaly::NeverSent(at(12, 5))));
    assert_eq!(records.check(3, &log), Err(Anomaly::TrimUndone { start: 3, trimmed: 4 }));
    assert_eq!(records.check(6, &log[1..]), Err(Anomaly::TrimmedTooFar { start: 6, trimmed: 4 }));

    records.keep_only(&[at(3, 1)].into());
    assert_eq!(records.check(3, &log[..1]), Ok(()));
    assert_eq!(records.check(3, &[]), Err(Anomaly::Lost { first: at(3, 1), batches: 1 }));
}
