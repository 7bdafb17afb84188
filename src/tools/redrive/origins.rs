//! Reads the records for which dead letters were written.
//!
//! Invariant: an empty response does not prove that records are gone, because a new leader hides committed ones until enough replicas
//! follow it. It refuses to name its end in that time, and the read fails.

use super::dead_letter::Origin;
use crate::client::admin::{Admin, BatchRead};
use crate::client::{Chunk, Error, Isolation, Partition};
use crate::record::{KeptRecords, RecordView};
use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

/// Enough for a batch of ordinary size.
const READ_BYTES: i32 = 32 << 10;
/// The records that are kept of one response, and of all. Dead letters of several partitions alternate, and many share a batch.
const RUN_BYTES_MAX: usize = 2 << 20;
const KEPT_BYTES_MAX: usize = 24 << 20;
const RUN_OVERHEAD_BYTES: usize = 512;

/// The origins of dead letters without content.
#[derive(Default)]
pub(super) struct Origins {
    /// The records that were read last, by their partition and the end of their offsets.
    runs: BTreeMap<(Partition, i64), Run>,
    kept_bytes: usize,
    /// The offsets of the origins in which a record was not found, and of their topics' other partitions on the same leaders.
    offsets: BTreeMap<Partition, Range<i64>>,
}

/// The records from some offset on.
struct Run {
    start: i64,
    records: KeptRecords,
    /// The offset and the timestamp of each.
    places: Vec<(i64, i64)>,
}

impl Origins {
    /// The record at an origin with its timestamp, or `Some(None)` if compaction has removed it. `None` if it must be fetched.
    pub(super) fn get(&self, origin: &Origin) -> Option<Option<(RecordView<'_>, i64)>> {
        let ((partition, _), run) =
            self.runs.range((origin.partition.clone(), origin.offset.saturating_add(1))..).next()?;
        let position = run.places.binary_search_by_key(&origin.offset, |(offset, _)| *offset).ok();
        let found = position.and_then(|at| Some((run.records.get(at)?, run.places[at].1)));
        (*partition == origin.partition && run.start <= origin.offset).then_some(found)
    }

    /// Reads the records from an origin on. Returns `false` if they are gone.
    pub(super) async fn fetch(&mut self, admin: &Admin, origin: &Origin) -> Result<bool, Error> {
        let Some(chunk) = self.fetch_chunk(admin, origin).await?.filter(|chunk| chunk.covers(origin.offset)) else {
            return Ok(false);
        };
        let mut run = Run { start: origin.offset, records: KeptRecords::default(), places: Vec::new() };
        // A run with a later start must not hide this one.
        let next = self.runs.range((origin.partition.clone(), origin.offset.saturating_add(1))..).next();
        let next = next.filter(|((partition, _), _)| *partition == origin.partition).map(|(_, next)| next.start);
        let mut end = chunk.next_offset.min(next.unwrap_or(i64::MAX));
        let read = chunk.each(|offset, batch, record| {
            if offset.0 >= end || run.records.size_bytes() >= RUN_BYTES_MAX {
                end = end.min(offset.0);
                return ControlFlow::Break(());
            }
            run.records.push(record);
            run.places.push((offset.0, record.timestamp(batch).0));
            ControlFlow::Continue(())
        });
        if let Err(damage) = read {
            // Damage in later records matters only for their own dead letters.
            end = run.places.last().ok_or(damage)?.0 + 1;
        }
        if self.kept_bytes >= KEPT_BYTES_MAX {
            (self.runs, self.kept_bytes) = Default::default();
        }
        self.kept_bytes += RUN_OVERHEAD_BYTES + run.records.size_bytes();
        self.runs.insert((origin.partition.clone(), end), run);
        Ok(true)
    }

    async fn fetch_chunk(&mut self, admin: &Admin, origin: &Origin) -> Result<Option<Chunk>, Error> {
        if self.is_known_to_be_gone(origin) {
            return Ok(None);
        }
        let partition = &origin.partition;
        let read = at(partition, origin.offset, Isolation::ReadUncommitted);
        if let Some(chunk) = admin.fetch_at(read).await? {
            return Ok(Some(chunk));
        }
        if !self.offsets.contains_key(partition) {
            // One lookup serves all partitions of the topic on this leader. If it fails for this one, the next lookup tells why.
            let mut leaders = admin.leaders([partition].into_iter()).await.unwrap_or_default();
            // Another leader may hang, and may have no origins.
            let leader = leaders.get(partition).copied();
            leaders.retain(|_, other| Some(*other) == leader);
            self.offsets.extend(admin.offset_ranges(&leaders).await.found);
        }
        if !self.is_known_to_be_gone(origin) {
            self.offsets.insert(partition.clone(), admin.offset_range(partition).await?);
        }
        if self.is_known_to_be_gone(origin) { Ok(None) } else { admin.fetch_at(read).await }
    }

    fn is_known_to_be_gone(&self, origin: &Origin) -> bool {
        self.offsets.get(&origin.partition).is_some_and(|known| !known.contains(&origin.offset))
    }
}

/// The records from an offset on; `None` if they are gone.
pub(super) async fn fetch_unless_gone(admin: &Admin, read: BatchRead<'_>) -> Result<Option<Chunk>, Error> {
    match admin.fetch_at(read).await? {
        None if admin.offset_range(read.partition).await?.contains(&read.offset) => admin.fetch_at(read).await,
        found => Ok(found),
    }
}

/// The read of the batch at an offset.
pub(super) fn at(partition: &Partition, offset: i64, isolation: Isolation) -> BatchRead<'_> {
    BatchRead { partition, offset, bytes_max: READ_BYTES, isolation }
}
