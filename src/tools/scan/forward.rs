//! Reads forwards: as records arrive, live, merged by timestamp, or only for their keys.

use super::lane::{self, BUFFERED_BYTES_MAX, Lane};
use super::run::{Halt, Run, Step, Walk};
use super::watch::Piece;
use super::{Cause, Gap, Visitor, Wait};
use crate::client::{Chunk, Partition, Reader};
use crate::latest::LatestOffsets;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BinaryHeap};

/// A merge of partitions by timestamp.
struct Merge<T> {
    lanes: Vec<Lane<T>>,
    /// For each lane, the chunk with its next unread records.
    chunks: Vec<Option<Chunk>>,
    reader: Reader,
    /// The size of the matches in all lanes.
    bytes: usize,
}

impl<V: Visitor> Run<'_, V> {
    /// Reads new records until the scan is stopped. `unresolved` are the partitions whose offsets are unknown.
    pub(super) async fn follow(&mut self, unresolved: Vec<Gap>) -> Step<(), V> {
        let mut waiting: Vec<Partition> = Vec::new();
        for gap in unresolved {
            match &gap.cause {
                Cause::NoLeader => waiting.push(gap.partition),
                Cause::Failed(error) if error.is_retriable() => waiting.push(gap.partition),
                _ => return self.add_gap(gap),
            }
        }
        if !waiting.is_empty() {
            self.visitor.waits(Wait::NoLeader(&waiting));
        }
        self.checkpoint().await?;
        while self.wanted() > 0 {
            match self.in_arrival_order().await {
                Err(Halt::Restart) => {}
                ended => return ended,
            }
        }
        Ok(())
    }

    pub(super) async fn in_arrival_order(&mut self) -> Step<(), V> {
        let mut reader = self.reader(None);
        self.readable_ranges().into_iter().for_each(|(partition, range)| reader.add(partition, range));
        self.take_all(&mut reader).await
    }

    pub(super) async fn by_partition(&mut self) -> Step<(), V> {
        let mut reader = self.reader(lane::chunk_bytes(1));
        for (partition, range) in self.readable_ranges() {
            reader.add(partition, range);
            self.take_all(&mut reader).await?;
        }
        Ok(())
    }

    /// Takes the matches among the records of a reader as they arrive.
    async fn take_all(&mut self, reader: &mut Reader) -> Step<(), V> {
        while self.wanted() > 0
            && let Some(piece) = self.next_piece(reader).await?
        {
            match piece {
                Piece::Skipped(partition, next) => self.scan.cursor.set_start(&partition, next),
                Piece::Chunk(chunk) => {
                    let mut offsets = self.readable(&chunk.partition);
                    let walked = self.walk(&chunk, &mut offsets, |run, record| {
                        run.examine(record)?.map(|item| run.take(item)).transpose()?;
                        Ok(if run.wanted() == 0 { Walk::Pause } else { Walk::Continue })
                    });
                    self.scan.cursor.set_start(&chunk.partition, offsets.start);
                    walked?;
                    // The next chunk may be long in coming, and the visitor may have buffered its output.
                    self.checkpoint().await?;
                }
            }
        }
        Ok(())
    }

    /// Reads all keys, to find the latest record of each.
    pub(super) async fn find_latest(&mut self) -> Step<(), V> {
        let mut reader = self.reader(None);
        let mut ranges = BTreeMap::new();
        for (partition, _) in self.readable_ranges() {
            let needed = self.needed(&partition);
            let range = needed.start..self.unstable.get(&partition).map_or(needed.end, |unstable| unstable.start);
            reader.add(partition.clone(), range.clone());
            ranges.insert(partition, range);
        }
        let mut latest = LatestOffsets::default();
        let read: Step<(), V> = async {
            while let Some(piece) = self.next_piece(&mut reader).await? {
                let Piece::Chunk(chunk) = piece else { continue };
                let offsets = ranges.get_mut(&chunk.partition).expect("only these partitions are read");
                let keys_before = latest.key_count();
                self.walk(&chunk, offsets, |run, record| {
                    latest.add(record.partition, record.stored.key, record.offset);
                    run.scan.progress.keys += 1;
                    if latest.key_count() > run.limits.keys {
                        return Err(run.abort(Some(record.partition), Cause::TooManyKeys));
                    }
                    if run.is_late() { Err(Halt::Stop) } else { Ok(Walk::Continue) }
                })?;
                *self.keys_left.entry(chunk.partition).or_default() += latest.key_count() - keys_before;
            }
            Ok(())
        }
        .await;
        self.latest = Some(latest);
        // Another scan from the same cursor would run out of time again.
        if matches!(read, Err(Halt::Stop)) && self.is_late() { Err(self.abort(None, Cause::TooManyKeys)) } else { read }
    }

    /// Records a gap for each partition that was read to its end, but lacked some of the latest records that the first pass has found.
    pub(super) fn report_vanished_keys(&mut self) -> Step<(), V> {
        if !self.gaps.is_empty() {
            return Ok(());
        }
        for (partition, count) in std::mem::take(&mut self.keys_left) {
            if count > 0 && self.scan.cursor.left(&partition).is_empty() {
                self.add_gap(Gap { partition, offsets: 0..i64::MAX, cause: Cause::Compacted })?;
            }
        }
        Ok(())
    }

    pub(super) async fn oldest_first(&mut self) -> Step<(), V> {
        let lanes: Vec<Lane<V::Item>> = self.readable_ranges().into_iter().map(Lane::new).collect();
        let count = lanes.len();
        let reader = self.reader(lane::chunk_bytes(count));
        let mut merge = Merge { lanes, chunks: vec![None; count], reader, bytes: 0 };
        self.fetch_chunks(&mut merge, 0..count).await?;
        let mut next: BinaryHeap<_> = (0..count).filter_map(|at| merge.rank(at)).collect();
        while self.wanted() > 0
            && let Some(Reverse((_, _, at))) = next.pop()
        {
            let step = if !merge.lanes[at].matches.is_empty() {
                self.take_lowest(&mut merge, at)
            } else if let Some(chunk) = merge.chunks[at].take() {
                self.checkpoint().await?;
                self.fill(&mut merge, at, chunk)
            } else {
                self.fetch_chunks(&mut merge, at..at + 1).await
            };
            step?;
            next.extend(merge.rank(at));
        }
        Ok(())
    }

    fn take_lowest(&mut self, merge: &mut Merge<V::Item>, at: usize) -> Step<(), V> {
        let lane = &mut merge.lanes[at];
        let before = lane.bytes;
        lane.pop_lowest().map(|found| self.take(found.item)).transpose()?;
        merge.bytes -= before - lane.bytes;
        self.advance(lane);
        Ok(())
    }

    /// Fetches the next chunk of each of these lanes.
    async fn fetch_chunks(&mut self, merge: &mut Merge<V::Item>, lanes: std::ops::Range<usize>) -> Step<(), V> {
        for lane in &merge.lanes[lanes.clone()] {
            merge.reader.add(lane.partition.clone(), lane.unread.start..lane.unread.start + 1);
        }
        while let Some(piece) = self.next_piece(&mut merge.reader).await? {
            match piece {
                Piece::Chunk(chunk) => {
                    let at = lane::position(&merge.lanes, &chunk.partition);
                    merge.chunks[at] = Some(chunk);
                }
                Piece::Skipped(partition, next) => {
                    let at = lane::position(&merge.lanes, &partition);
                    merge.lanes[at].unread.start = next;
                    self.advance(&merge.lanes[at]);
                }
            }
        }
        for lane in merge.lanes[lanes].iter_mut().filter(|lane| self.stalled.contains(&lane.partition)) {
            lane.unread.end = lane.unread.start;
        }
        Ok(())
    }

    /// Examines records of an empty lane until it has enough matches. A batch is left unfinished, and so decompressed again, only if the
    /// limit needs no more of it, or if memory is short.
    fn fill(&mut self, merge: &mut Merge<V::Item>, at: usize, chunk: Chunk) -> Step<(), V> {
        let share = lane::share_bytes(merge.lanes.len());
        let room = (2 * BUFFERED_BYTES_MAX).saturating_sub(merge.bytes).max(share);
        let lane = &mut merge.lanes[at];
        let mut unread = lane.unread.clone();
        let walked = self.walk(&chunk, &mut unread, |run, record| {
            run.examine(record)?.into_iter().for_each(|item| lane.push(record, item));
            lane.frontier = Some(record.timestamp);
            Ok(match lane.bytes {
                bytes if bytes >= room || lane.matches.len() >= run.wanted() => Walk::Pause,
                bytes if bytes >= share => Walk::FinishBatch,
                _ => Walk::Continue,
            })
        });
        lane.unread = unread;
        merge.bytes += lane.bytes;
        self.advance(lane);
        merge.chunks[at] = (lane.unread.start < chunk.next_offset && !lane.unread.is_empty()).then_some(chunk);
        walked
    }

    /// Moves the cursor to the first record of a lane that is neither taken nor ruled out.
    fn advance(&mut self, lane: &Lane<V::Item>) {
        self.scan
            .cursor
            .set_start(&lane.partition, lane.matches.front().map_or(lane.unread.start, |found| found.offset));
    }
}

impl<T> Merge<T> {
    /// The place of a lane in the queue. At equal timestamps, one without a match comes first, because its next match is unknown.
    fn rank(&self, at: usize) -> Option<Reverse<(Option<i64>, bool, usize)>> {
        let lane = &self.lanes[at];
        let first = lane.matches.front().map(|found| found.timestamp);
        (!lane.is_over()).then_some(Reverse((first.or(lane.frontier), first.is_some(), at)))
    }
}
