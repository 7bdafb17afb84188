//! The state of a running scan, and the steps that all orders share.

use super::gaps::Gaps;
use super::{Cause, Examined, Flow, Gap, Limits, Order, Outcome, Record, Scan, Transactions, Visitor};
use crate::client::{Chunk, Partition};
use crate::latest::LatestOffsets;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};
use std::time::Instant;

/// One call of [`Scan::run`].
pub(super) struct Run<'a, V> {
    pub(super) scan: &'a mut Scan,
    pub(super) limits: Limits,
    pub(super) visitor: &'a mut V,
    pub(super) gaps: Gaps,
    /// The partitions that are not read further, because of a gap.
    pub(super) stalled: BTreeSet<Partition>,
    /// For each partition with an open transaction below its end, the offsets from its first record to the high watermark.
    pub(super) unstable: BTreeMap<Partition, Range<i64>>,
    pub(super) latest: Option<LatestOffsets>,
    /// For each partition, the keys in `latest` whose records were not examined yet.
    pub(super) keys_left: BTreeMap<Partition, usize>,
    pub(super) topics_checked_at: Instant,
    /// When such a check last got a response.
    pub(super) topics_found_at: Instant,
    pub(super) leaders_checked_at: Instant,
    checkpoint_at: Instant,
    taken: usize,
}

/// Why reading ends early.
pub(super) enum Halt<E> {
    /// A limit, the visitor or a gap has ended the scan.
    Stop,
    /// The partitions of a live scan have changed, so it must start again at its cursor.
    Restart,
    Failed(E),
}

pub(super) type Step<T, V> = Result<T, Halt<<V as Visitor>::Error>>;

/// How a walk through a chunk continues after a record.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Walk {
    Continue,
    FinishBatch,
    Pause,
}

impl<'a, V: Visitor> Run<'a, V> {
    pub(super) fn new(scan: &'a mut Scan, limits: Limits, visitor: &'a mut V) -> Run<'a, V> {
        let now = Instant::now();
        Run {
            scan,
            limits,
            visitor,
            gaps: Gaps::default(),
            stalled: BTreeSet::new(),
            unstable: BTreeMap::new(),
            latest: None,
            keys_left: BTreeMap::new(),
            topics_checked_at: now,
            topics_found_at: now,
            leaders_checked_at: now,
            checkpoint_at: now,
            taken: 0,
        }
    }

    pub(super) async fn read(&mut self) -> Step<(), V> {
        let unresolved = self.scan.unresolved.clone();
        if self.scan.selection.is_live() {
            return self.follow(unresolved).await;
        }
        unresolved.into_iter().try_for_each(|gap| self.add_gap(gap))?;
        self.await_transactions().await?;
        // Otherwise a limit may end the scan before the transactions matter.
        let needs_newest = self.scan.selection.latest_per_key || self.scan.selection.order == Order::NewestFirst;
        if needs_newest {
            self.report_transactions(self.unstable.keys().cloned().collect()).await?;
        }
        if self.scan.selection.latest_per_key {
            self.find_latest().await?;
        }
        match self.scan.selection.order {
            Order::Arrival => self.in_arrival_order().await?,
            Order::ByPartition => self.by_partition().await?,
            Order::OldestFirst => self.oldest_first().await?,
            Order::NewestFirst => self.newest_first().await?,
        }
        // If the topic was replaced since the last check, some records may be those of its successor.
        self.check_topics().await?;
        // A backward scan examines some records twice, and finds keys above its cursor.
        if self.scan.selection.order != Order::NewestFirst {
            self.report_vanished_keys()?;
        }
        let reached = self.unstable.keys().filter(|partition| !needs_newest && self.readable(partition).is_empty());
        self.report_transactions(reached.cloned().collect()).await
    }

    /// The offsets that are left in a partition, up to an open transaction.
    pub(super) fn readable(&self, partition: &Partition) -> Range<i64> {
        let left = self.scan.cursor.left(partition);
        left.start..self.unstable.get(partition).map_or(left.end, |unstable| left.end.min(unstable.start))
    }

    /// The partitions that have something to read.
    pub(super) fn readable_ranges(&self) -> Vec<(Partition, Range<i64>)> {
        let partitions = self.scan.cursor.ranges().filter(|(partition, _)| !self.stalled.contains(*partition));
        let ranges = partitions.map(|(partition, _)| (partition.clone(), self.readable(partition)));
        ranges.filter(|(_, range)| !range.is_empty()).collect()
    }

    /// The matches that the limit still allows.
    pub(super) fn wanted(&self) -> usize {
        self.limits.records - self.taken
    }

    pub(super) fn take(&mut self, item: V::Item) -> Step<(), V> {
        self.visitor.take(item).map_err(Halt::Failed)?;
        self.taken += 1;
        Ok(())
    }

    /// Calls `visit` with each selected record of a chunk within `offsets`, and raises their start past all that it has finished.
    pub(super) fn walk(
        &mut self,
        chunk: &Chunk,
        offsets: &mut Range<i64>,
        mut visit: impl FnMut(&mut Self, &Record<'_>) -> Step<Walk, V>,
    ) -> Step<(), V> {
        let partition = &chunk.partition;
        let hides_aborted = self.scan.selection.transactions == Transactions::Committed;
        let mut walk = Walk::Continue;
        for batch in chunk.batches() {
            if batch.next_offset <= offsets.start {
                continue;
            }
            offsets.start = offsets.start.max(batch.info().base_offset.0).min(offsets.end);
            // Markers are passed even then, so that a scan which has taken the last record is at its end.
            if offsets.is_empty() || (walk != Walk::Continue && !batch.info().attributes.is_control()) {
                break;
            }
            self.scan.progress.bytes += u64::from(batch.info().size_bytes);
            let outcome = batch.outcome;
            let is_left_out = hides_aborted && outcome == Some(Outcome::Aborted);
            let read = batch.verify().and_then(|()| {
                if is_left_out || self.is_too_old(batch.info().max_timestamp.0) {
                    return Ok(ControlFlow::Continue(()));
                }
                batch.each(|offset, batch, stored| {
                    let offset = offset.0;
                    if offset < offsets.start {
                        return ControlFlow::Continue(());
                    }
                    offsets.start = offset.min(offsets.end);
                    if offsets.is_empty() || walk == Walk::Pause {
                        return ControlFlow::Break(Ok(()));
                    }
                    let timestamp = stored.timestamp(batch).0;
                    match visit(self, &Record { partition, offset, timestamp, batch, stored, outcome }) {
                        Ok(Walk::Continue) => {}
                        Ok(next) => walk = next,
                        Err(halt) => return ControlFlow::Break(Err(halt)),
                    }
                    offsets.start = offset + 1;
                    ControlFlow::Continue(())
                })
            });
            let behind = batch.next_offset.min(offsets.end).max(offsets.start);
            match read {
                Ok(ControlFlow::Break(result)) => return result,
                Ok(ControlFlow::Continue(())) => {}
                Err(damaged) => {
                    let cause = Cause::Damage(damaged);
                    self.add_gap(Gap { partition: partition.clone(), offsets: offsets.start..behind, cause })?;
                }
            }
            offsets.start = behind;
        }
        Ok(())
    }

    /// Whether all records up to this timestamp can be skipped unread. One of them may still replace an earlier record of its key.
    fn is_too_old(&self, timestamp: i64) -> bool {
        let selection = &self.scan.selection;
        !selection.latest_per_key && selection.times.as_ref().is_some_and(|times| (0..times.start).contains(&timestamp))
    }

    /// The visitor's item for a record, if it matches.
    pub(super) fn examine(&mut self, record: &Record<'_>) -> Step<Option<V::Item>, V> {
        if self.is_late() {
            return Err(Halt::Stop);
        }
        let Record { partition, offset, timestamp, stored, .. } = *record;
        let is_latest = self.latest.as_ref().is_none_or(|latest| latest.is_latest(partition, stored.key, offset));
        if is_latest
            && stored.key.is_some()
            && let Some(left) = self.keys_left.get_mut(partition)
        {
            *left = left.saturating_sub(1);
        }
        let is_selected =
            is_latest && self.scan.selection.times.as_ref().is_none_or(|times| times.contains(&timestamp));
        let examined =
            if is_selected { self.visitor.examine(record).map_err(Halt::Failed)? } else { Examined::NoMatch };
        let item = match examined {
            Examined::Match(item) => Some(item),
            Examined::NoMatch => None,
            Examined::Stop => return Err(Halt::Stop),
            Examined::Gap(cause) if cause.is_final() => {
                self.add_gap(Gap { partition: partition.clone(), offsets: offset..offset + 1, cause })?;
                None
            }
            Examined::Gap(cause) => return Err(self.abort(Some(partition), cause)),
        };
        self.scan.progress.records += 1;
        Ok(item)
    }

    pub(super) fn is_late(&self) -> bool {
        self.limits.deadline.is_some_and(|deadline| Instant::now() >= deadline)
    }

    /// When the last checkpoint has ended.
    pub(super) fn checkpoint_at(&self) -> Instant {
        self.checkpoint_at
    }

    pub(super) async fn checkpoint(&mut self) -> Step<(), V> {
        let flow = self.visitor.checkpoint(self.scan.progress, &self.scan.cursor).await.map_err(Halt::Failed)?;
        self.checkpoint_at = Instant::now();
        self.obey(flow)?;
        if self.is_late() { Err(Halt::Stop) } else { Ok(()) }
    }

    /// Records a gap. If the leader is missing or has failed, its partition is not read further.
    pub(super) fn add_gap(&mut self, gap: Gap) -> Step<(), V> {
        let ends_scan = gap.cause.ends_scan();
        if matches!(gap.cause, Cause::NoLeader | Cause::Failed(_)) {
            self.stalled.insert(gap.partition.clone());
        }
        let Some(gap) = self.gaps.add(gap) else { return Ok(()) };
        let flow = self.visitor.gap(gap).map_err(Halt::Failed)?;
        if ends_scan { Err(Halt::Stop) } else { self.obey(flow) }
    }

    /// Ends the scan with a gap for what is left of this partition, or of the first unfinished one.
    pub(super) fn abort(&mut self, partition: Option<&Partition>, cause: Cause) -> Halt<V::Error> {
        let cursor = &self.scan.cursor;
        let partition = partition.or_else(|| cursor.unfinished().next()).or_else(|| cursor.spans.keys().next());
        let partition = partition.cloned().unwrap_or_default();
        // It is unknown since when the records have been those of the successor.
        let offsets = if cause == Cause::TopicReplaced { 0..i64::MAX } else { cursor.left(&partition) };
        let gap = Gap { partition, offsets, cause };
        match self.gaps.add(gap).map(|gap| self.visitor.gap(gap)) {
            Some(Err(error)) => Halt::Failed(error),
            Some(Ok(_)) | None => Halt::Stop,
        }
    }

    fn obey(&mut self, flow: Flow) -> Step<(), V> {
        match flow {
            Flow::Continue => Ok(()),
            Flow::Stop => Err(Halt::Stop),
            Flow::Abort(cause) => Err(self.abort(None, cause)),
        }
    }
}
