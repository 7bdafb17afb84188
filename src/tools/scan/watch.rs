//! Waits for records, and meanwhile watches the topics, the leaders and the visitor's wishes. Failed reads become gaps here.

use super::cursor::Span;
use super::run::{Halt, Run, Step};
use super::source::Found;
use super::{Cause, Gap, Transactions, Visitor, Wait, bounds};
use crate::client::admin::Admin;
use crate::client::{Chunk, DamagedBatch, Error, Event, Partition, ReadOptions, Reader};
use crate::wire::ErrorCode;
use std::ops::Range;
use std::pin::pin;
use std::time::{Duration, Instant};
use tokio::time::timeout_at;

const CHECKPOINT_INTERVAL: Duration = Duration::from_millis(200);
const TOPICS_INTERVAL: Duration = Duration::from_secs(2);
/// The interval at which a live scan looks for the leaders of partitions that had none at its start.
const LEADERS_INTERVAL: Duration = Duration::from_millis(500);

/// The next part of a partition.
pub(super) enum Piece {
    Chunk(Chunk),
    /// The offsets before this one are a gap.
    Skipped(Partition, i64),
}

impl<V: Visitor> Run<'_, V> {
    /// A reader with nothing to read yet. `partition_bytes` limits its chunks.
    pub(super) fn reader(&self, partition_bytes: Option<i32>) -> Reader {
        let selection = &self.scan.selection;
        let usual = ReadOptions::new(selection.isolation());
        let options = ReadOptions {
            finds_outcomes: selection.transactions == Transactions::Marked,
            partition_bytes: partition_bytes.unwrap_or(usual.partition_bytes),
            outlasts_outages: selection.is_live(),
            ..usual
        };
        Reader::with_options(self.scan.router.clone(), options)
    }

    /// `None` once each range of the reader was returned, or its partition has stalled.
    pub(super) async fn next_piece(&mut self, reader: &mut Reader) -> Step<Option<Piece>, V> {
        while self.scan.selection.is_live() || !reader.is_idle() {
            match self.wait_for(reader.next_event()).await? {
                Event::Read(chunk) => {
                    self.checkpoint().await?;
                    return Ok(Some(Piece::Chunk(chunk)));
                }
                Event::Retrying(error) => self.visitor.waits(Wait::Retrying(&error)),
                Event::OpenTransaction(partition, offset) => {
                    self.visitor.waits(Wait::OpenTransaction(&partition, offset));
                }
                Event::Failed(ranges, error) => {
                    if matches!(error, Error::Refused(_)) {
                        self.check_topics().await?;
                    }
                    if let [(partition, range)] = &ranges[..]
                        && let Some(next) = self.skip(partition, range, &error).await?
                    {
                        reader.add(partition.clone(), next..range.end);
                        return Ok(Some(Piece::Skipped(partition.clone(), next)));
                    }
                    self.stall(ranges, &error)?;
                }
            }
        }
        Ok(None)
    }

    /// Waits for `work`, with checkpoints and checks of the topics meanwhile.
    pub(super) async fn wait_for<T>(&mut self, work: impl Future<Output = T>) -> Step<T, V> {
        let mut work = pin!(work);
        loop {
            if self.topics_checked_at.elapsed() >= TOPICS_INTERVAL {
                self.check_topics().await?;
            }
            if self.scan.selection.is_live() && self.leaders_checked_at.elapsed() >= LEADERS_INTERVAL {
                self.check_leaders().await?;
            }
            match timeout_at((self.checkpoint_at() + CHECKPOINT_INTERVAL).into(), &mut work).await {
                Ok(result) => return Ok(result),
                Err(_) => self.checkpoint().await?,
            }
        }
    }

    /// If a read has failed for good, records the gap and returns the offset behind it.
    async fn skip(&mut self, partition: &Partition, range: &Range<i64>, error: &Error) -> Step<Option<i64>, V> {
        let end = self.readable(partition).end.max(range.end);
        let (next, cause) = match error {
            Error::Damaged(damaged) => (end, Cause::Damage(damaged.clone())),
            _ if error.error_code() == Some(ErrorCode::CorruptMessage) => (end, damage(partition, range.start)),
            _ if error.error_code() == Some(ErrorCode::OffsetOutOfRange) => {
                let starts = Admin::new(self.scan.router.clone()).known_starts([partition.clone()]).await;
                let Some(start) = starts.get(partition).filter(|start| **start > range.start) else { return Ok(None) };
                (end.min(*start), Cause::Deleted)
            }
            _ => return Ok(None),
        };
        self.add_gap(Gap { partition: partition.clone(), offsets: range.start..next, cause })?;
        if next == i64::MAX { Err(Halt::Stop) } else { Ok(Some(next)) }
    }

    /// Records the gaps of failed ranges. A live scan ends, because it would look complete without these partitions.
    fn stall(&mut self, ranges: Vec<(Partition, Range<i64>)>, error: &Error) -> Step<(), V> {
        for (partition, _) in ranges {
            self.add_gap(Gap { offsets: self.scan.cursor.left(&partition), partition, cause: error.clone().into() })?;
        }
        if self.scan.selection.is_live() { Err(Halt::Stop) } else { Ok(()) }
    }

    /// Ends the scan if a topic was replaced. A live scan also follows new partitions, and the topics that its patterns match.
    pub(super) async fn check_topics(&mut self) -> Step<(), V> {
        let found = self.scan.selection.source.look_up(&self.scan.router).await;
        self.topics_checked_at = Instant::now();
        let is_overdue = self.topics_found_at.elapsed() > self.scan.router.timeout();
        let found = match found {
            // Nothing else would notice an outage while there is no partition to read.
            Err(error) if is_overdue && self.scan.cursor.ranges().next().is_none() => {
                return Err(self.abort(None, error.into()));
            }
            // The reads report an outage if it lasts.
            Err(_) => return Ok(()),
            Ok(found) => found,
        };
        self.topics_found_at = self.topics_checked_at;
        let cursor = &self.scan.cursor;
        let is_live = self.scan.selection.is_live();
        let names = self.scan.selection.source.names();
        let replaced = cursor.spans.keys().find(|(topic, _)| {
            let must_stay = !is_live || names.contains(topic.as_str());
            must_stay && found.topic_ids.get(topic) != cursor.topic_ids.get(topic)
        });
        if let Some(partition) = replaced.cloned() {
            return Err(self.abort(Some(&partition), Cause::TopicReplaced));
        }
        if is_live && self.adopt(found) { Err(Halt::Restart) } else { Ok(()) }
    }

    /// Makes the cursor of a live scan cover these partitions. Returns whether it has changed.
    fn adopt(&mut self, found: Found) -> bool {
        let cursor = &mut self.scan.cursor;
        let before = cursor.spans.len();
        cursor.spans.retain(|(topic, _), _| found.topic_ids.get(topic) == cursor.topic_ids.get(topic));
        let kept = cursor.spans.len();
        for partition in found.partitions {
            cursor.spans.entry(partition).or_insert(Some(Span::new(0..i64::MAX)));
        }
        cursor.topic_ids = found.topic_ids;
        kept < before || kept < cursor.spans.len()
    }

    /// Restarts a live scan if a partition whose offsets were unknown has got a leader.
    async fn check_leaders(&mut self) -> Step<(), V> {
        let scan = &mut *self.scan;
        let known = scan.cursor.ranges().count();
        // The next check tries again.
        let _ = bounds::resolve(&scan.router, &scan.selection, &mut scan.cursor).await;
        self.leaders_checked_at = Instant::now();
        if scan.cursor.ranges().count() > known { Err(Halt::Restart) } else { Ok(()) }
    }
}

/// The cause for records that the leader itself has found damaged.
fn damage(partition: &Partition, offset: i64) -> Cause {
    Cause::Damage(DamagedBatch {
        partition: partition.clone(),
        offset,
        next_offset: None,
        fault: "the leader responds with CORRUPT_MESSAGE".into(),
        is_transactional: false,
        is_aborted: false,
    })
}
