//! The transactions that hold back the last stable offset of a log.
//!
//! Invariant: a transaction is unstable until its marker lies below the high watermark. Until then, `read_committed` consumers
//! stop before its first record.
//!
//! Source: `ongoingTxns` and `unreplicatedTxns` in Kafka's `ProducerStateManager`.

use crate::log::positions::Position;
use crate::types::{Offset, ProducerId};
use std::collections::{BTreeMap, HashMap, VecDeque};

#[derive(Debug, Default)]
pub(crate) struct UnstableTransactions {
    /// Where each transaction begins: offset, and bytes as in [`Position`].
    starts: BTreeMap<Offset, u64>,
    /// The transactions without a marker.
    open: HashMap<ProducerId, Offset>,
    /// The transactions whose marker is not below the high watermark yet: the offset after the marker, and the first offset.
    ended: VecDeque<(Offset, Offset)>,
}

impl UnstableTransactions {
    /// A producer appended transactional records at `at`. This begins a transaction unless one is open.
    #[inline]
    pub(crate) fn record_append(&mut self, producer: ProducerId, at: Position) {
        self.open.entry(producer).or_insert_with(|| {
            self.starts.insert(at.offset, at.bytes);
            at.offset
        });
    }

    /// A marker was appended, and `marker_end` is the offset after it. Returns the first offset of the transaction, if the
    /// producer had one open.
    pub(crate) fn end(&mut self, producer: ProducerId, marker_end: Offset) -> Option<Offset> {
        let first = self.open.remove(&producer)?;
        self.ended.push_back((marker_end, first));
        Some(first)
    }

    /// The first offset of the earliest transaction.
    pub(crate) fn first(&self) -> Option<Offset> {
        self.starts.keys().next().copied()
    }

    /// The first offset of the earliest transaction without a marker.
    pub(crate) fn first_open(&self) -> Option<Offset> {
        self.open.values().min().copied()
    }

    /// Removes the transactions whose marker is below the high watermark. Returns where the earliest remaining one begins.
    #[inline]
    pub(crate) fn advance(&mut self, high_watermark: Offset) -> Option<Position> {
        while let Some((_, first)) = self.ended.front().filter(|(end, _)| *end <= high_watermark) {
            self.starts.remove(first);
            self.ended.pop_front();
        }
        self.starts.first_key_value().map(|(offset, bytes)| Position { offset: *offset, bytes: *bytes })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(offset: i64) -> Position {
        Position { offset: Offset(offset), bytes: offset as u64 * 100 }
    }

    #[test]
    fn a_transaction_is_unstable_until_its_marker_is_below_the_high_watermark() {
        let mut unstable = UnstableTransactions::default();
        assert_eq!(unstable.advance(Offset(5)), None);
        unstable.record_append(ProducerId(1), at(10));
        unstable.record_append(ProducerId(2), at(12));
        unstable.record_append(ProducerId(1), at(14));
        assert_eq!(unstable.advance(Offset(15)), Some(at(10)));
        assert_eq!(unstable.end(ProducerId(1), Offset(16)), Some(Offset(10)));
        assert_eq!(unstable.end(ProducerId(1), Offset(17)), None, "a repeated marker");
        assert_eq!(unstable.advance(Offset(15)), Some(at(10)), "the marker is not replicated or synced yet");
        assert_eq!(unstable.advance(Offset(16)), Some(at(12)));
        unstable.end(ProducerId(2), Offset(18));
        assert_eq!(unstable.advance(Offset(18)), None);
    }
}
