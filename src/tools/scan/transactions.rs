//! Open transactions below the end of a scan that reads committed records.
//!
//! Invariant: the offset up to which a partition is read is fixed before the first read, so both passes of `latest_per_key` agree.

use super::run::{Run, Step};
use super::{Cause, Gap, Order, Transactions, Visitor, Wait, bounds};
use crate::client::admin::Admin;
use crate::client::{Batch, Error, Event, Isolation, OffsetSpec, Partition, ReadOptions, Reader};
use crate::record::TransactionEnd;
use std::collections::{BTreeMap, HashSet};
use std::ops::Range;
use std::time::{Duration, Instant};
use tokio::time::sleep;

const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A shorter wait is normal, and is not reported.
const QUIET_TIME: Duration = Duration::from_secs(1);
/// The transactions that a wait names. One job can have one in each of a thousand partitions.
const REPORTED_MAX: usize = 3;

/// What lies behind an open transaction.
struct Behind {
    /// The selected offsets that it holds back.
    offsets: Range<i64>,
    first_offset: i64,
    producer_id: Option<i64>,
    /// The producers with records in `offsets` whose transactions have not ended so far.
    open: HashSet<i64>,
    /// Whether committed records were found; `None` until that is known.
    has_committed: Option<bool>,
}

impl<V: Visitor> Run<'_, V> {
    /// Waits for the transactions below the ends, as long as the limits allow, and notes those that are still open.
    pub(super) async fn await_transactions(&mut self) -> Step<(), V> {
        if self.scan.selection.transactions != Transactions::Committed {
            return Ok(());
        }
        let since = Instant::now();
        let mut is_reported = false;
        let mut partitions: Vec<Partition> =
            self.readable_ranges().into_iter().map(|(partition, _)| partition).collect();
        loop {
            self.find_unstable(partitions).await?;
            if self.unstable.is_empty() || since.elapsed() >= self.limits.transaction_wait {
                return Ok(());
            }
            if since.elapsed() >= QUIET_TIME && !std::mem::replace(&mut is_reported, true) {
                for (partition, unstable) in self.unstable.iter().take(REPORTED_MAX) {
                    self.visitor.waits(Wait::OpenTransaction(partition, unstable.start));
                }
            }
            self.wait_for(sleep(POLL_INTERVAL)).await?;
            partitions = std::mem::take(&mut self.unstable).into_keys().collect();
        }
    }

    async fn find_unstable(&mut self, partitions: Vec<Partition>) -> Step<(), V> {
        let admin = Admin::new(self.scan.router.clone());
        let lookup = bounds::at_each_leader(&admin, partitions, async |led| unstable_offsets(&admin, led).await);
        let (found, gaps) = match self.wait_for(lookup).await? {
            Ok(found) => found,
            Err(error) => return Err(self.abort(None, error.into())),
        };
        for gap in gaps {
            self.add_gap(Gap { offsets: self.scan.cursor.left(&gap.partition), ..gap })?;
        }
        for (partition, unstable) in found {
            let needed = self.needed(&partition);
            if !unstable.is_empty() && unstable.start < needed.end {
                self.unstable.insert(partition, unstable);
            }
        }
        Ok(())
    }

    /// The offsets that the result depends on. In a backward scan, records above the cursor can replace those below it.
    pub(super) fn needed(&self, partition: &Partition) -> Range<i64> {
        let left = self.scan.cursor.left(partition);
        match self.scan.cursor.spans.get(partition) {
            Some(Some(span)) if self.scan.selection.latest_per_key => left.start..span.end,
            _ => left,
        }
    }

    /// Records a gap for the open transaction in each of these partitions.
    pub(super) async fn report_transactions(&mut self, partitions: Vec<Partition>) -> Step<(), V> {
        let mut reader = Reader::with_options(self.scan.router.clone(), ReadOptions::new(Isolation::ReadUncommitted));
        let mut all = BTreeMap::new();
        for partition in partitions {
            let unstable = &self.unstable[&partition];
            let needed = self.needed(&partition);
            reader.add(partition.clone(), unstable.clone());
            all.insert(partition, Behind::new(unstable.start, needed.start.max(unstable.start)..needed.end));
        }
        let looked = self.look_behind(&mut reader, &mut all).await;
        for (partition, Behind { offsets, first_offset, producer_id, has_committed, .. }) in all {
            if self.scan.selection.order == Order::NewestFirst {
                let end = self.readable(&partition).end;
                self.scan.cursor.set_end(&partition, end);
            }
            let cause =
                Cause::OpenTransaction { first_offset, producer_id, hides_others: has_committed != Some(false) };
            self.add_gap(Gap { partition, offsets, cause })?;
        }
        looked
    }

    async fn look_behind(&mut self, reader: &mut Reader, all: &mut BTreeMap<Partition, Behind>) -> Step<(), V> {
        let mut undecided = all.len();
        while undecided > 0 && !reader.is_idle() {
            let Event::Read(chunk) = self.wait_for(reader.next_event()).await? else { continue };
            let Some(behind) = all.get_mut(&chunk.partition).filter(|behind| behind.has_committed.is_none()) else {
                continue;
            };
            let high_watermark = self.unstable[&chunk.partition].end;
            let mut batches = chunk.batches().take_while(|batch| batch.info().base_offset.0 < high_watermark);
            if batches.any(|batch| behind.commits_records(&batch)) {
                behind.has_committed = Some(true);
            } else if chunk.next_offset >= high_watermark {
                behind.has_committed = Some(false);
            }
            undecided -= usize::from(behind.has_committed.is_some());
        }
        Ok(())
    }
}

impl Behind {
    fn new(first_offset: i64, offsets: Range<i64>) -> Behind {
        Behind { offsets, first_offset, producer_id: None, open: HashSet::new(), has_committed: None }
    }

    /// Adds the next batch, and returns whether it has or commits selected records. Several producers of one job can have open
    /// transactions side by side, and those hide nothing.
    fn commits_records(&mut self, batch: &Batch<'_>) -> bool {
        let info = batch.info();
        let producer = info.producer_id.0;
        if info.base_offset.0 == self.first_offset && info.attributes.is_transactional() {
            self.producer_id = Some(producer);
        }
        if let Some(end) = batch.marker() {
            return self.open.remove(&producer) && end == TransactionEnd::Commit;
        }
        let is_selected = info.base_offset.0 < self.offsets.end && self.offsets.start < info.next_offset().0;
        if is_selected && info.attributes.is_transactional() {
            self.open.insert(producer);
        }
        is_selected && !info.attributes.is_transactional()
    }
}

/// The offsets from the last stable one to the high watermark.
async fn unstable_offsets(admin: &Admin, partitions: &[Partition]) -> Result<Vec<(Partition, Range<i64>)>, Error> {
    let ends = |isolation| admin.offsets(partitions.iter().map(|key| (key.clone(), OffsetSpec::End)), isolation);
    // In this order, new records do not look like an open transaction, and the marker of the first one is not below the end.
    let high_watermarks = ends(Isolation::ReadUncommitted).await?;
    let stable = ends(Isolation::ReadCommitted).await?;
    let ranges = stable.into_iter().filter_map(|(partition, stable)| {
        let high_watermark = *high_watermarks.get(&partition)?;
        Some((partition, stable..high_watermark))
    });
    Ok(ranges.collect())
}
