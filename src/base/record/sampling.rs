//! Chooses the compressed batches of a connection whose records are checked.
//!
//! Invariants:
//! * the first batches are checked, and a sample of the later ones;
//! * after one faulty batch, all are checked: the fault is in the client's code, and its next header may look plausible.
//!
//! Each connection has a [`Sampler`], which the produce path uses. The reasons are in `docs/internals/decisions/0007-lenient-and-strict.md`.
//!
//! An LZ4 frame is always checked for what Java rejects, such as linked blocks, a dictionary or a missing end mark. The
//! header is always checked against `message.timestamp.after.max.ms`, so a later record that it hides cannot delay
//! retention.

use super::{BatchInfo, InvalidBatch, Strictness};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};

/// How many batches of each kind are checked at first.
const FIRST_BATCHES: u64 = 16;
/// After those, one batch of this many is checked.
const SAMPLE_INTERVAL: u64 = 256;

/// The compressed batches that a connection has sent.
#[derive(Debug, Default)]
pub struct Sampler {
    /// The batches with one record. They are counted separately, because they cannot show most faults of a header.
    single: AtomicU64,
    multiple: AtomicU64,
    has_fault: AtomicBool,
}

impl Sampler {
    /// Counts a batch, and returns how thoroughly to check it.
    #[inline(always)]
    pub fn next_strictness(&self, batch: &[u8]) -> Strictness {
        let counter = match BatchInfo::parse_header(batch) {
            Ok(info) if info.attributes.is_compressed() && info.record_count == 1 => &self.single,
            Ok(info) if info.attributes.is_compressed() => &self.multiple,
            Ok(_) | Err(_) => return Strictness::Full,
        };
        let earlier = counter.fetch_add(1, Ordering::Relaxed);
        if earlier < FIRST_BATCHES || earlier.is_multiple_of(SAMPLE_INTERVAL) || self.has_fault.load(Ordering::Relaxed)
        {
            Strictness::Full
        } else {
            Strictness::Header
        }
    }

    /// Records that a batch had a wrong header or invalid records.
    pub fn record_fault(&self) {
        self.has_fault.store(true, Ordering::Relaxed);
    }

    /// Records a rejected batch. Errors that any batch is checked for, and that correct clients cause too, are no fault.
    #[cold]
    pub fn record_rejection(&self, error: &InvalidBatch) {
        match error {
            InvalidBatch::InvalidRecord { .. }
            | InvalidBatch::InvalidTimestamp { .. }
            | InvalidBatch::DecompressedTooLarge(_) => self.record_fault(),
            InvalidBatch::CorruptMessage(_)
            | InvalidBatch::MessageTooLarge { .. }
            | InvalidBatch::RecompressedTooLarge { .. }
            | InvalidBatch::UnsupportedCompressionType(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{BatchBuilder, Compression};
    use crate::types::{Offset, TimestampMs};

    /// How many of the next 1,000 batches with this many records are checked in full.
    fn checked(sampler: &Sampler, records: i64) -> usize {
        let mut builder = BatchBuilder::new(Offset::ZERO).compression(Compression::Zstd);
        (0..records).for_each(|time| _ = builder.append(TimestampMs(time), None, None, &[]));
        let batch = builder.build();
        (0..1000).filter(|_| sampler.next_strictness(&batch) == Strictness::Full).count()
    }

    #[test]
    fn a_correct_client_is_sampled_and_a_faulty_one_is_always_checked() {
        let sampler = Sampler::default();
        assert_eq!(checked(&sampler, 1), 16 + 3);
        assert_eq!(checked(&sampler, 2), 16 + 3, "single records do not use up the first checks");
        sampler.record_rejection(&InvalidBatch::MessageTooLarge { size_bytes: 2, bytes_max: 1 });
        assert_eq!(checked(&sampler, 2), 4);
        sampler.record_fault();
        assert_eq!((checked(&sampler, 1), checked(&sampler, 2)), (1000, 1000));
    }
}
