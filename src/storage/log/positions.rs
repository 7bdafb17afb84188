//! The positions of a log, which are published together and read without a lock.
//!
//! Invariants:
//! * log start ≤ last stable offset ≤ high watermark ≤ log end, in every value that a reader gets;
//! * the last three never move back: a truncation replaces the log;
//! * the log end is published after the bytes below it were stored and their segment was added to the list;
//! * only the holder of the append lock writes.
//!
//! Each position also has a byte count: the number of bytes appended below it since the log was opened. The difference of two counts tells
//! waiting fetches how much there is to read. Minus the count at the start of a segment, it is the position in that segment's file.

use crate::types::{LeaderEpoch, Offset};
use std::hint;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering, fence};
use std::thread;

/// A position in a log, between two batches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Position {
    /// The offset of the record that follows.
    pub offset: Offset,
    /// The number of bytes appended below it since the log was opened.
    pub bytes: u64,
}

/// The beginning and the end of a log at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Positions {
    /// The first offset that can be read from the disk. A tiered log [starts earlier](crate::Log::log_start).
    pub log_start: Offset,
    /// The last stable offset: `read_committed` consumers read up to here.
    pub last_stable: Position,
    /// The high watermark: consumers read up to here.
    pub high_watermark: Position,
    /// The position of the next record.
    pub log_end: Position,
    /// The leader epoch of new batches; [`LeaderEpoch::NONE`] before the first epoch.
    pub leader_epoch: LeaderEpoch,
}

/// Up to where a read may go.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bound {
    /// For `read_uncommitted` consumers.
    HighWatermark,
    /// For `read_committed` consumers.
    LastStable,
    /// For followers.
    LogEnd,
}

impl Positions {
    /// The position up to which a read with this bound may go.
    pub fn bound(&self, bound: Bound) -> Position {
        match bound {
            Bound::HighWatermark => self.high_watermark,
            Bound::LastStable => self.last_stable,
            Bound::LogEnd => self.log_end,
        }
    }

    /// Whether no bound has moved back since `before`, and the bytes are in the order of the offsets.
    fn follows(&self, before: &Positions) -> bool {
        let bounds = [Bound::LastStable, Bound::HighWatermark, Bound::LogEnd];
        bounds.iter().all(|bound| self.bound(*bound).offset >= before.bound(*bound).offset)
            && bounds.is_sorted_by_key(|bound| self.bound(*bound).bytes)
    }
}

/// The number of attempts before a reader yields its processor.
const SPINS: u32 = 64;

/// A sequence lock around a [`Positions`]. While a write is in progress, the sequence is odd.
#[derive(Debug)]
pub(crate) struct Published {
    sequence: AtomicU64,
    log_start: AtomicI64,
    last_stable: AtomicI64,
    high_watermark: AtomicI64,
    log_end: AtomicI64,
    last_stable_bytes: AtomicU64,
    high_watermark_bytes: AtomicU64,
    log_end_bytes: AtomicU64,
    leader_epoch: AtomicI64,
}

impl Published {
    pub(crate) fn new(first: Positions) -> Published {
        Published {
            sequence: AtomicU64::new(0),
            log_start: AtomicI64::new(first.log_start.0),
            last_stable: AtomicI64::new(first.last_stable.offset.0),
            high_watermark: AtomicI64::new(first.high_watermark.offset.0),
            log_end: AtomicI64::new(first.log_end.offset.0),
            last_stable_bytes: AtomicU64::new(first.last_stable.bytes),
            high_watermark_bytes: AtomicU64::new(first.high_watermark.bytes),
            log_end_bytes: AtomicU64::new(first.log_end.bytes),
            leader_epoch: AtomicI64::new(first.leader_epoch.0.into()),
        }
    }

    /// Replaces the value. Only the holder of the append lock may call this.
    pub(crate) fn store(&self, next: &Positions) {
        let ordered = next.log_start <= next.last_stable.offset
            && next.last_stable.offset <= next.high_watermark.offset
            && next.high_watermark.offset <= next.log_end.offset;
        assert!(ordered, "positions out of order: {next:?}");
        debug_assert!(next.follows(&self.load()), "{:?} become {next:?}", self.load());
        let sequence = self.sequence.load(Ordering::Relaxed);
        self.sequence.store(sequence + 1, Ordering::Relaxed);
        fence(Ordering::Release);
        self.log_start.store(next.log_start.0, Ordering::Relaxed);
        self.last_stable.store(next.last_stable.offset.0, Ordering::Relaxed);
        self.high_watermark.store(next.high_watermark.offset.0, Ordering::Relaxed);
        self.log_end.store(next.log_end.offset.0, Ordering::Relaxed);
        self.last_stable_bytes.store(next.last_stable.bytes, Ordering::Relaxed);
        self.high_watermark_bytes.store(next.high_watermark.bytes, Ordering::Relaxed);
        self.log_end_bytes.store(next.log_end.bytes, Ordering::Relaxed);
        self.leader_epoch.store(next.leader_epoch.0.into(), Ordering::Relaxed);
        self.sequence.store(sequence + 2, Ordering::Release);
    }

    /// The last published log start offset.
    pub(crate) fn log_start(&self) -> Offset {
        Offset(self.log_start.load(Ordering::Acquire))
    }

    /// The last published high watermark.
    pub(crate) fn high_watermark(&self) -> Offset {
        Offset(self.high_watermark.load(Ordering::Acquire))
    }

    /// The last published value.
    pub(crate) fn load(&self) -> Positions {
        let position = |offset: &AtomicI64, bytes: &AtomicU64| Position {
            offset: Offset(offset.load(Ordering::Relaxed)),
            bytes: bytes.load(Ordering::Relaxed),
        };
        let mut attempt: u32 = 0;
        loop {
            let before = self.sequence.load(Ordering::Acquire);
            if before.is_multiple_of(2) {
                let value = Positions {
                    log_start: Offset(self.log_start.load(Ordering::Relaxed)),
                    last_stable: position(&self.last_stable, &self.last_stable_bytes),
                    high_watermark: position(&self.high_watermark, &self.high_watermark_bytes),
                    log_end: position(&self.log_end, &self.log_end_bytes),
                    leader_epoch: LeaderEpoch(self.leader_epoch.load(Ordering::Relaxed) as i32),
                };
                fence(Ordering::Acquire);
                if self.sequence.load(Ordering::Relaxed) == before {
                    return value;
                }
            }
            // A write takes nanoseconds, unless its thread was preempted and needs a processor.
            attempt = attempt.wrapping_add(1);
            if attempt.is_multiple_of(SPINS) { thread::yield_now() } else { hint::spin_loop() }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::Arc;

    fn at(n: i64) -> Positions {
        let position = Position { offset: Offset(n), bytes: n as u64 };
        Positions {
            log_start: Offset(n),
            last_stable: position,
            high_watermark: position,
            log_end: position,
            leader_epoch: LeaderEpoch(n as i32),
        }
    }

    #[test]
    fn a_reader_never_sees_parts_of_two_values() {
        let published = Arc::new(Published::new(at(0)));
        let reader = {
            let published = published.clone();
            thread::spawn(move || {
                let mut last = 0;
                while last < 100_000 {
                    let seen = published.load();
                    assert_eq!(seen, at(seen.log_end.offset.0));
                    assert!(seen.log_end.offset.0 >= last);
                    last = seen.log_end.offset.0;
                }
            })
        };
        (1..=100_000).for_each(|n| published.store(&at(n)));
        reader.join().unwrap();
    }

    #[test]
    #[should_panic(expected = "positions out of order")]
    fn positions_out_of_order_are_not_published() {
        Published::new(at(0)).store(&Positions { high_watermark: at(8).log_end, ..at(7) });
    }
}
