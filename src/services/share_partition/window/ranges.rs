//! A set of offsets with a value each, stored as ranges.

use crate::types::Offset;
use rangemap::RangeMap;
use std::ops::Range;

/// Offsets with values. Adjacent offsets with equal values take the memory of one.
#[derive(Debug)]
pub(super) struct Ranges<V> {
    map: RangeMap<Offset, V>,
    count: i64,
}

impl<V: Clone + Eq> Default for Ranges<V> {
    fn default() -> Self {
        Ranges { map: RangeMap::new(), count: 0 }
    }
}

/// The number of offsets in a range.
pub fn length(offsets: &Range<Offset>) -> i64 {
    (offsets.end.0 - offsets.start.0).max(0)
}

impl<V: Clone + Eq> Ranges<V> {
    /// The number of offsets.
    pub(super) fn count(&self) -> i64 {
        self.count
    }

    /// The number of ranges.
    pub(super) fn range_count(&self) -> usize {
        self.map.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.count == 0
    }

    pub(super) fn get(&self, offset: Offset) -> Option<&V> {
        self.map.get(&offset)
    }

    pub(super) fn first(&self) -> Option<(&Range<Offset>, &V)> {
        self.map.first_range_value()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Range<Offset>, &V)> {
        self.map.iter()
    }

    /// The parts of the ranges that lie within `offsets`, in ascending order.
    pub(super) fn within(&self, offsets: Range<Offset>) -> impl Iterator<Item = (Range<Offset>, &V)> {
        let Range { start, end } = offsets;
        let overlapping = (start < end).then(|| self.map.overlapping(offsets));
        overlapping.into_iter().flatten().map(move |(found, value)| (found.start.max(start)..found.end.min(end), value))
    }

    /// Adds offsets that are not in the set.
    pub(super) fn add(&mut self, offsets: Range<Offset>, value: V) {
        debug_assert!(self.within(offsets.clone()).next().is_none(), "{offsets:?} is in the set");
        if !offsets.is_empty() {
            self.count += length(&offsets);
            self.map.insert(offsets, value);
        }
    }

    /// Removes the offsets within a range, and returns them.
    pub(super) fn take(&mut self, offsets: Range<Offset>) -> Vec<(Range<Offset>, V)> {
        let taken: Vec<_> = self.within(offsets.clone()).map(|(found, value)| (found, value.clone())).collect();
        if !taken.is_empty() {
            self.count -= taken.iter().map(|(found, _)| length(found)).sum::<i64>();
            self.map.remove(offsets);
        }
        taken
    }
}
