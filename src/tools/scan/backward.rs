//! Reads backwards, in windows of offsets, and merges the partitions by timestamp.
//!
//! Invariant: among equal timestamps, the record with the fewest matches after it in its partition counts as the newest.

use super::Visitor;
use super::lane::{self, Lane};
use super::run::{Run, Step, Walk};
use super::watch::Piece;
use crate::client::Reader;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};
use std::ops::Range;

/// The factor by which a window grows if the one before had too few matches.
const GROWTH: i64 = 4;
/// The first window of a lane has twice its share of the wanted records, but at least so many, since each costs a fetch.
const FIRST_WIDTH_MIN: usize = 100;
/// A window is examined completely before any of its matches is taken, so its width limits the delay.
const WIDTH_MAX: i64 = 100_000;

/// A merge of partitions by timestamp.
struct Merge<T> {
    lanes: Vec<Lane<T>>,
    /// For each lane, the width of its next window.
    widths: Vec<i64>,
    /// For each lane, the matches that were taken.
    taken: Vec<usize>,
    reader: Reader,
}

/// The part of a lane that is being examined.
struct Window {
    unread: Range<i64>,
    /// The offset from which the lane has all matches. It rises if there are too many.
    start: i64,
    first_timestamp: Option<i64>,
}

/// The timestamp, whether the lane must be read first, the matches taken from it, and its position.
type Rank = (i64, bool, Reverse<usize>, usize);

impl<V: Visitor> Run<'_, V> {
    pub(super) async fn newest_first(&mut self) -> Step<(), V> {
        let lanes: Vec<Lane<V::Item>> = self.readable_ranges().into_iter().map(Lane::new).collect();
        let count = lanes.len();
        let share = self.wanted().div_ceil(count.max(1)).saturating_mul(2).max(FIRST_WIDTH_MIN).min(self.wanted());
        let width = i64::try_from(share).unwrap_or(WIDTH_MAX).min(WIDTH_MAX);
        let reader = self.reader(lane::chunk_bytes(count));
        let mut merge = Merge { lanes, widths: vec![width; count], taken: vec![0; count], reader };
        let mut next: BinaryHeap<Rank> = (0..count).filter_map(|at| self.rank(&merge, at)).collect();
        while self.wanted() > 0
            && let Some((_, is_empty, _, at)) = next.pop()
        {
            let mut lanes = vec![at];
            if is_empty {
                // The lanes that would be read next are read at the same time.
                while let Some((_, true, _, other)) = next.peek().copied() {
                    lanes.push(other);
                    next.pop();
                }
                self.read_windows(&mut merge, &lanes).await?;
            } else {
                let lane = &mut merge.lanes[at];
                lane.pop_highest().map(|found| self.take(found.item)).transpose()?;
                merge.taken[at] += 1;
                self.retreat(lane);
            }
            next.extend(lanes.into_iter().filter_map(|at| self.rank(&merge, at)));
        }
        Ok(())
    }

    /// The place of a lane in the queue. The exact order needs the next match of each lane, which can take a read of all its records. A
    /// scan with a deadline could then end without a result, so it assumes that unread records are no newer than the frontier.
    fn rank(&self, merge: &Merge<V::Item>, at: usize) -> Option<Rank> {
        let lane = &merge.lanes[at];
        let last = lane.matches.back().map(|found| found.timestamp);
        let timestamp = last.or(lane.frontier.filter(|_| self.limits.deadline.is_some())).unwrap_or(i64::MAX);
        (!lane.is_over()).then_some((timestamp, last.is_none(), Reverse(merge.taken[at]), at))
    }

    /// Examines the next window of each of these lanes, which have no matches.
    async fn read_windows(&mut self, merge: &mut Merge<V::Item>, lanes: &[usize]) -> Step<(), V> {
        let share = lane::share_bytes(merge.lanes.len());
        let mut windows = BTreeMap::new();
        for &at in lanes {
            let Lane { partition, unread, .. } = &merge.lanes[at];
            let start = unread.start.max(unread.end - merge.widths[at]);
            merge.reader.add(partition.clone(), start..unread.end);
            windows.insert(at, Window { unread: start..unread.end, start, first_timestamp: None });
        }
        while let Some(piece) = self.next_piece(&mut merge.reader).await? {
            let Piece::Chunk(chunk) = piece else { continue };
            let at = lane::position(&merge.lanes, &chunk.partition);
            let lane = &mut merge.lanes[at];
            let Window { unread, start, first_timestamp } = windows.get_mut(&at).expect("only windows are read");
            self.walk(&chunk, unread, |run, record| {
                first_timestamp.get_or_insert(record.timestamp);
                run.examine(record)?.into_iter().for_each(|item| lane.push(record, item));
                while (lane.matches.len() > run.wanted() || (lane.bytes > share && lane.matches.len() > 1))
                    && let Some(dropped) = lane.pop_lowest()
                {
                    *start = dropped.offset + 1;
                    *first_timestamp = Some(dropped.timestamp);
                }
                Ok(Walk::Continue)
            })?;
        }
        windows.into_iter().for_each(|(at, window)| self.close(merge, at, &window));
        Ok(())
    }

    /// Moves a lane below a window that was examined, and chooses the width of the next one.
    fn close(&mut self, merge: &mut Merge<V::Item>, at: usize, window: &Window) {
        let lane = &mut merge.lanes[at];
        if self.stalled.contains(&lane.partition) {
            // A scan that continued below these matches would skip the unread rest of the window.
            *lane = Lane::new((lane.partition.clone(), 0..0));
            return;
        }
        let examined = lane.unread.end - window.start;
        let width = &mut merge.widths[at];
        *width = if examined < *width { examined.max(1) } else { (*width * GROWTH).min(WIDTH_MAX) };
        lane.unread.end = window.start;
        lane.frontier = window.first_timestamp.or(lane.frontier);
        self.retreat(lane);
    }

    /// Moves the cursor above the last record of a lane that is neither taken nor ruled out.
    fn retreat(&mut self, lane: &Lane<V::Item>) {
        self.scan
            .cursor
            .set_end(&lane.partition, lane.matches.back().map_or(lane.unread.end, |found| found.offset + 1));
    }
}
