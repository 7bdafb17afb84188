//! The segments of a log, in the order of their offsets.
//!
//! Invariants:
//! * there is at least one segment, and the last one is active;
//! * readers take no lock; only the holder of the append lock changes the list;
//! * segments are removed or replaced only while [`SegmentList::lock_removals`] is held as well.

use crate::segment::Segment;
use crate::types::Offset;
use arc_swap::{ArcSwap, Guard};
use parking_lot::{Mutex, MutexGuard};
use std::ops::Range;
use std::sync::Arc;

#[derive(Debug)]
pub(crate) struct SegmentList {
    segments: ArcSwap<Vec<Arc<Segment>>>,
    removals: Mutex<()>,
}

impl SegmentList {
    pub(crate) fn new(segments: Vec<Arc<Segment>>) -> SegmentList {
        SegmentList { segments: ArcSwap::from_pointee(segments), removals: Mutex::new(()) }
    }

    /// The current segments, for a short use.
    #[inline]
    pub(crate) fn load(&self) -> Guard<Arc<Vec<Arc<Segment>>>> {
        self.segments.load()
    }

    /// The current segments, for a use that may take long.
    pub(crate) fn load_full(&self) -> Arc<Vec<Arc<Segment>>> {
        self.segments.load_full()
    }

    /// While the guard lives, no segment is removed or replaced. New ones may be added.
    pub(crate) fn lock_removals(&self) -> MutexGuard<'_, ()> {
        self.removals.lock()
    }

    /// Adds a new active segment.
    pub(crate) fn push(&self, active: Arc<Segment>) {
        let mut segments = Vec::clone(&self.segments.load());
        segments.push(active);
        self.segments.store(Arc::new(segments));
    }

    /// Removes the oldest `count` segments, but never all of them.
    pub(super) fn remove_first(&self, count: usize) {
        let kept = self.segments.load()[count..].to_vec();
        assert!(!kept.is_empty(), "a log has an active segment");
        self.segments.store(Arc::new(kept));
    }

    /// Puts one segment in the place of several.
    pub(crate) fn replace(&self, replaced: Range<usize>, segment: Segment) {
        let mut segments = Vec::clone(&self.segments.load());
        segments.splice(replaced, [Arc::new(segment)]);
        self.segments.store(Arc::new(segments));
    }
}

/// The index of the segment that `offset` belongs to; 0 for offsets below the first segment.
#[inline]
pub(crate) fn index_of(segments: &[Arc<Segment>], offset: Offset) -> usize {
    segments.partition_point(|segment| segment.base_offset <= offset).saturating_sub(1)
}
