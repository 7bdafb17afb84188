//! Newtypes for the numbers of the protocol.
//!
//! Invariants: comparison and arithmetic follow the protocol; only [`Sequence`] wraps around.

use serde::{Deserialize, Serialize};
use std::fmt;

macro_rules! number {
    ($(#[$doc:meta])* $name:ident($inner:ty)) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(transparent)]
        pub struct $name(pub $inner);

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number! {
    /// The position of a record in its partition, counted from 0.
    Offset(i64)
}

impl Offset {
    /// The first offset of a new partition.
    pub const ZERO: Offset = Offset(0);

    /// The offset `count` records after this one.
    #[must_use]
    pub const fn plus(self, count: i64) -> Offset {
        Offset(self.0 + count)
    }
}

number! {
    /// A number that increases with each leader of a partition (KIP-101).
    LeaderEpoch(i32)
}

impl LeaderEpoch {
    /// "Unknown" in the protocol, and in batches that were not appended by a leader.
    pub const NONE: LeaderEpoch = LeaderEpoch(-1);
    /// Each kind of restore skips at least so many epochs, because it may have undone elections.
    const SKIPPED_MIN: i32 = 1000;

    /// How many more a restore skips, so that two restores of one backup get different epochs.
    pub fn skipped_extra(now: TimestampMs) -> i32 {
        now.0.rem_euclid(5000) as i32
    }

    /// How many epochs a restore skips.
    pub fn skipped_after_restore(now: TimestampMs) -> i32 {
        LeaderEpoch::SKIPPED_MIN + LeaderEpoch::skipped_extra(now)
    }
}

/// A position in a replicated log: an offset, and the leader epoch of the record before it (`OffsetAndEpoch`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OffsetAndEpoch {
    /// The offset of the next record.
    pub offset: Offset,
    /// The epoch of the record before it, or [`LeaderEpoch::NONE`] if only the offset is known.
    pub epoch: LeaderEpoch,
}

number! {
    /// A number that increases with each change of a partition's leader or replicas (KIP-497).
    PartitionEpoch(i32)
}

number! {
    /// The index of a partition in its topic, counted from 0.
    PartitionIndex(i32)
}

number! {
    /// The node ID of a broker.
    BrokerId(i32)
}

number! {
    /// Identifies a registration of a broker: the offset of its record in the metadata log (KIP-903).
    BrokerEpoch(i64)
}

number! {
    /// Identifies an idempotent or transactional producer (KIP-98).
    ProducerId(i64)
}

impl ProducerId {
    /// The producer ID in batches of producers that are not idempotent.
    pub const NONE: ProducerId = ProducerId(-1);
}

number! {
    /// A number that fences earlier instances of a producer with the same ID.
    ProducerEpoch(i16)
}

impl ProducerEpoch {
    /// The epoch in batches of producers that are not idempotent.
    pub const NONE: ProducerEpoch = ProducerEpoch(-1);
}

/// A transactional producer, as of one of its epochs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProducerIdAndEpoch {
    /// The producer id.
    pub id: ProducerId,
    /// The producer epoch. Earlier epochs are fenced.
    pub epoch: ProducerEpoch,
}

impl ProducerIdAndEpoch {
    /// The same producer in another epoch.
    pub fn at(self, epoch: i16) -> ProducerIdAndEpoch {
        ProducerIdAndEpoch { epoch: ProducerEpoch(epoch), ..self }
    }
}

impl ProducerIdAndEpoch {
    /// No producer.
    pub const NONE: ProducerIdAndEpoch = ProducerIdAndEpoch { id: ProducerId::NONE, epoch: ProducerEpoch::NONE };
}

number! {
    /// The sequence number of a record, per producer and partition. Wraps from `i32::MAX` to 0.
    Sequence(i32)
}

impl Sequence {
    /// The sequence in batches of producers that are not idempotent.
    pub const NONE: Sequence = Sequence(-1);

    /// The sequence number `count` records after this one (`DefaultRecordBatch.incrementSequence`).
    #[must_use]
    pub const fn plus(self, count: i32) -> Sequence {
        if self.0 > i32::MAX - count { Sequence(count - (i32::MAX - self.0) - 1) } else { Sequence(self.0 + count) }
    }
}

number! {
    /// A number that increases with each rebalance of a classic group.
    Generation(i32)
}

impl Generation {
    /// The generation in offset commits from outside a group: consumers with manual assignment, and administrators.
    pub const NONE: Generation = Generation(-1);
}

number! {
    /// The epoch of a consumer group, of its target assignment, or of the assignment that a member has reached (KIP-848).
    MemberEpoch(i32)
}

impl MemberEpoch {
    /// The epoch of a new group, and of a member that joins.
    pub const FIRST: MemberEpoch = MemberEpoch(0);
    /// The epoch with which a member leaves the group.
    pub const LEFT: MemberEpoch = MemberEpoch(-1);
    /// The epoch with which a static member leaves temporarily.
    pub const AWAY: MemberEpoch = MemberEpoch(-2);

    /// The next epoch.
    #[must_use]
    pub const fn next(self) -> MemberEpoch {
        MemberEpoch(self.0.wrapping_add(1))
    }
}

number! {
    /// Milliseconds since the Unix epoch.
    TimestampMs(i64)
}

impl TimestampMs {
    /// "No timestamp" in the protocol and in batches.
    pub const NONE: TimestampMs = TimestampMs(-1);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sequence_wraps_to_zero() {
        assert_eq!(Sequence(i32::MAX).plus(1), Sequence(0));
        assert_eq!(Sequence(i32::MAX - 1).plus(4), Sequence(2));
        assert_eq!(Sequence(5).plus(3), Sequence(8));
    }
}
