//! The unfinished records of a share partition, at its leader. A state machine without I/O or a clock.
//!
//! ```text
//!                    ┌─► waiting ◄── backoff ──┐
//!    log ── admit ───┤      ▼                  │
//!                    └─► available ◄─ release ─┤
//!                           │ acquire          │
//!                           └─────────────► acquired ── accept ──────────────────────► finished
//!                                              └── reject, limit ──► archiving ───────────┘
//! ```
//!
//! Only unfinished records take memory: an offset below `next` that is in none of the sets is finished. So a record that is stuck does not
//! keep later ones from being delivered.
//!
//! Invariants:
//! * an offset is in at most one set, and has at most one owner;
//! * finished is final, and a delivery count falls only when an acquisition is undone;
//! * every change that must survive the leader is in [`changes`](Window::changes). Locks are not stored.
//!
//! Source: `SharePartition`.

mod acquisition;
mod memory;
mod outcome;
mod ranges;
#[cfg(test)]
mod tests;
mod waiting;

pub use acquisition::{AcquireMode, AcquiredRange};
pub use outcome::{AckError, AckType, Acknowledgement};

pub(super) use acquisition::{Company, Demand};
pub(super) use memory::WaitingMemory;
pub(super) use outcome::Failure;
pub(super) use ranges::length;
pub(super) use waiting::Candidate;

use crate::config::ShareGroupSettings;
use crate::coordinator::share::{Delivery, RecordState, StateRange};
use crate::types::{MemberId, Offset, TimestampMs};
use crate::wire::share_status::{ShareStatus, ShareTotals, Unfinished};
use memory::Reservation;
use ranges::Ranges;
use std::ops::Range;
use std::sync::Arc;
use tokio::time::Instant;
use waiting::Waiting;

/// The current time of both clocks.
#[derive(Clone, Copy, Debug)]
pub(super) struct Now {
    /// For locks.
    pub instant: Instant,
    /// For delivery times.
    pub time: TimestampMs,
}

#[derive(Debug)]
pub(super) struct Window {
    pub(super) settings: Arc<ShareGroupSettings>,
    pub(super) totals: ShareTotals,
    /// The first offset that has not been admitted.
    next: Offset,
    /// The offsets from `next` on that an earlier leader has finished, or that are in `archiving`.
    finished_ahead: Ranges<()>,
    /// The delivery counts and backoffs that an earlier leader has stored for offsets from `next` on.
    counts_ahead: Ranges<Delivery>,
    /// The records that the next fetch gets, with their delivery counts.
    available: Ranges<i16>,
    waiting: Waiting,
    /// The memory of `waiting`, when records were last admitted or woken.
    reservation: Reservation,
    acquired: Ranges<Lock>,
    /// No lock expires before this.
    first_expiry: Option<Instant>,
    /// Failed records that wait for their dead letters.
    archiving: Ranges<Failure>,
    /// The changes that are not known to be stored, oldest first.
    changes: Vec<StateRange>,
    /// Increases with each change that must be stored.
    version: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Lock {
    member: MemberId,
    /// The number of this delivery.
    deliveries: i16,
    until: Instant,
}

impl Window {
    /// Restores a window from the stored state, whose ranges do not overlap.
    pub(super) fn new(
        start: Offset,
        stored: Vec<StateRange>,
        settings: Arc<ShareGroupSettings>,
        memory: Arc<WaitingMemory>,
    ) -> Window {
        let mut window = Window {
            settings,
            totals: ShareTotals::default(),
            next: start,
            finished_ahead: Ranges::default(),
            counts_ahead: Ranges::default(),
            available: Ranges::default(),
            waiting: Waiting::default(),
            reservation: Reservation::new(memory),
            acquired: Ranges::default(),
            first_expiry: None,
            archiving: Ranges::default(),
            changes: Vec::new(),
            version: 0,
        };
        let mut end = start;
        for (offsets, delivery @ Delivery { count, state, .. }) in stored {
            let offsets = offsets.start.max(end)..offsets.end;
            end = end.max(offsets.end);
            match state {
                RecordState::Available => window.counts_ahead.add(offsets, delivery),
                RecordState::Acknowledged | RecordState::Archived => window.finished_ahead.add(offsets, ()),
                RecordState::Archiving => {
                    let is_rejected = count < window.settings.deliveries_max;
                    window.archiving.add(offsets.clone(), Failure { deliveries: count, is_rejected });
                    window.finished_ahead.add(offsets, ());
                }
            }
        }
        window.advance(start);
        window
    }

    /// The first offset that is not finished.
    pub(super) fn start(&self) -> Offset {
        let firsts = [
            self.available.first().map(|(offsets, _)| offsets.start),
            self.waiting.records.first().map(|(offsets, _)| offsets.start),
            self.acquired.first().map(|(offsets, _)| offsets.start),
            self.archiving.first().map(|(offsets, _)| offsets.start),
        ];
        firsts.into_iter().flatten().fold(self.next, Offset::min)
    }

    /// The first offset that has not been admitted.
    pub(super) fn next(&self) -> Offset {
        self.next
    }

    /// The number of finished offsets above the start offset.
    pub(super) fn finished(&self) -> i64 {
        let unfinished = self.available.count() + self.waiting.records.count() + self.locked();
        length(&(self.start()..self.next)) + self.finished_ahead.count() - unfinished
    }

    /// The records that count against `share.partition.max.record.locks`.
    fn locked(&self) -> i64 {
        self.acquired.count() + self.archiving.count()
    }

    /// Whether members hold records, or dead letters must be written.
    pub(super) fn has_locked(&self) -> bool {
        self.locked() > 0
    }

    /// When [`expire`](Window::expire) must be called, at the latest.
    pub(super) fn first_expiry(&self) -> Option<Instant> {
        self.first_expiry
    }

    /// When a waiting record may become available.
    pub(super) fn next_due(&self) -> Option<TimestampMs> {
        self.waiting.next_due()
    }

    /// A number that increases with each change that must be stored.
    pub(super) fn version(&self) -> u64 {
        self.version
    }

    /// The changes above the start offset that are not known to be stored.
    pub(super) fn changes(&mut self) -> Vec<StateRange> {
        let start = self.start();
        self.changes.retain(|(offsets, _)| offsets.end > start);
        self.changes.iter().map(|(offsets, delivery)| (offsets.start.max(start)..offsets.end, *delivery)).collect()
    }

    /// Records that the `count` ranges that [`changes`](Window::changes) has last returned are stored.
    pub(super) fn mark_stored(&mut self, count: usize) {
        self.changes.drain(..count);
    }

    fn store(&mut self, offsets: Range<Offset>, count: i16, state: RecordState) {
        self.store_delivery(offsets, Delivery { count, state, backoff_ends: None });
    }

    fn store_delivery(&mut self, offsets: Range<Offset>, delivery: Delivery) {
        self.version += 1;
        self.changes.push((offsets, delivery));
    }

    /// Moves `next` to `to`, and past the finished offsets that follow.
    fn advance(&mut self, to: Offset) {
        let from = self.next;
        self.next = from.max(to);
        if self.finished_ahead.is_empty() && self.counts_ahead.is_empty() {
            return;
        }
        self.counts_ahead.take(from..self.next);
        self.finished_ahead.take(from..self.next);
        if let Some((finished, ())) = self.finished_ahead.first().filter(|(finished, ())| finished.start == self.next) {
            self.next = finished.end;
            self.finished_ahead.take(from..self.next);
        }
    }

    /// Describes the window. `bound` is where fetches end, which is below the high watermark while a transaction is open.
    pub(super) fn status(&self, bound: Offset, high_watermark: Offset, now: Now) -> ShareStatus {
        let start = self.start();
        let in_flight = |lock: &Lock| Unfinished::InFlight {
            member: lock.member.to_string(),
            deliveries: lock.deliveries,
            lock_left_ms: u64::try_from(lock.until.duration_since(now.instant).as_millis()).unwrap_or(u64::MAX),
        };
        let oldest = match (self.acquired.get(start), self.waiting.records.get(start)) {
            (Some(lock), _) => Some(in_flight(lock)),
            (_, Some(0)) => Some(Unfinished::Delayed),
            (_, Some(deliveries)) => Some(Unfinished::Backoff { deliveries: *deliveries }),
            _ if self.archiving.get(start).is_some() => Some(Unfinished::DeadLetter),
            _ if start >= high_watermark => None,
            _ if start >= bound => Some(Unfinished::OpenTransaction),
            _ => {
                let deliveries = self.available.get(start).or(self.counts_ahead.get(start).map(|stored| &stored.count));
                Some(Unfinished::Ready { deliveries: deliveries.copied().unwrap_or(0) })
            }
        };
        ShareStatus {
            start_offset: start.0,
            lag: (length(&(start..high_watermark)) - self.finished()).max(0),
            in_flight: self.acquired.count(),
            waiting: self.waiting.records.count(),
            next_due_ms: self.next_due().map(|due| due.0.max(now.time.0)),
            held: self.archiving.count(),
            oldest,
            totals: self.totals,
            ..ShareStatus::default()
        }
    }
}
