//! Finds the first records at or after given offsets, with ordinary fetches.
//!
//! Invariant: a batch is fetched and decompressed once, however many offsets lie in it.

use super::lag::{ONLY_MARKERS, PartitionLag};
use super::offsets::OffsetSpec;
use super::{Admin, fetch_request, follow_moves, is_moving, partition_key};
use crate::types::TimestampMs;
use crate::{Chunk, Error, Isolation, Outcome, Partition, check};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::{ControlFlow, Range};
use std::time::Duration;

/// Enough for a batch of ordinary size. After a round that finds nothing, the next one asks for more.
const FIRST_PARTITION_BYTES: i32 = 32 << 10;
const PARTITION_BYTES_MAX: i32 = 1 << 20;
/// A timestamp is not worth a longer wait for tiered storage.
const TIMESTAMP_WAIT_MAX: Duration = Duration::from_secs(2);

/// The search in one partition.
#[derive(Clone, Debug, Default)]
struct Search {
    /// The offsets whose first record is not known yet.
    pending: BTreeSet<i64>,
    /// No pending offset has its record below this one.
    from: i64,
    end: i64,
    /// The offset and timestamp of the first record at or after each of the other offsets.
    found: HashMap<i64, (i64, i64)>,
    error: Option<Error>,
}

type Searches = BTreeMap<Partition, Search>;

impl Admin {
    /// The offset and timestamp of the first record in each range of offsets. Those of aborted transactions do not count. A range
    /// without records, such as one with only the marker of a transaction, is missing in the result.
    pub async fn first_records(
        &self,
        ranges: BTreeMap<Partition, Range<i64>>,
    ) -> Result<HashMap<Partition, (i64, i64)>, Error> {
        let mut found = HashMap::new();
        for (partition, search) in self.search(searches_for(ranges.clone())).await? {
            found.extend(search.first_in(&ranges[&partition])?.map(|record| (partition, record)));
        }
        Ok(found)
    }

    /// Adds the timestamps of the first unread records. It needs the permission to read the topics. After an error in one partition,
    /// those of the others are added anyway.
    pub async fn add_times(&self, lags: &mut [&mut PartitionLag]) -> Result<(), Error> {
        let unread =
            |lag: &PartitionLag| lag.pending().filter(|_| lag.records() != Some(0)).map(|at| at.start.0..at.end.0);
        let wanted = searches_for(lags.iter().filter_map(|lag| Some((partition_key(&lag.partition), unread(lag)?))));
        let searches = follow_moves(|| Box::pin(self.search(wanted.clone()))).await?;
        let mut result = Ok(());
        for lag in lags.iter_mut().filter(|lag| lag.records().is_some()) {
            let first = unread(lag).map_or(Ok(None), |range| searches[&partition_key(&lag.partition)].first_in(&range));
            match first {
                Ok(None) => lag.unread_since = Some(ONLY_MARKERS),
                // A negative value stands for a record without a timestamp.
                Ok(Some((_, timestamp))) => lag.unread_since = (timestamp >= 0).then_some(TimestampMs(timestamp)),
                Err(error) => result = result.and(Err(error)),
            }
        }
        result
    }

    async fn search(&self, searches: Searches) -> Result<Searches, Error> {
        if searches.is_empty() {
            return Ok(searches);
        }
        let starts = searches.keys().map(|partition| (partition.clone(), OffsetSpec::Start));
        let starts = self.offsets(starts, Isolation::ReadUncommitted).await?;
        let leaders = self.last_leaders(searches.keys().collect()).await?;
        let mut by_leader: BTreeMap<i32, Searches> = BTreeMap::new();
        for (partition, search) in searches {
            let from = starts.get(&partition).copied().unwrap_or(0);
            let leader = leaders.get(&partition).copied().unwrap_or(-1);
            by_leader.entry(leader).or_default().insert(partition, Search { from, ..search });
        }
        for (leader, searches) in &mut by_leader {
            let mut partition_bytes = FIRST_PARTITION_BYTES;
            // The second pass reads what lies behind the start of an open transaction.
            for isolation in [Isolation::ReadCommitted, Isolation::ReadUncommitted] {
                // A response has at least one whole batch, unless no partition has any.
                while let Some(found) = self.fetch_next(*leader, searches, partition_bytes, isolation).await? {
                    if found == 0 {
                        partition_bytes = (partition_bytes * 8).min(PARTITION_BYTES_MAX);
                    }
                }
            }
        }
        Ok(by_leader.into_values().flatten().collect())
    }

    /// Fetches once. Returns the number of records found; `None` if there was nothing to read.
    async fn fetch_next(
        &self,
        leader: i32,
        searches: &mut Searches,
        partition_bytes: i32,
        isolation: Isolation,
    ) -> Result<Option<usize>, Error> {
        let offsets = searches.iter().filter_map(|(partition, search)| Some((partition, search.next_offset()?)));
        let request = fetch_request(offsets, partition_bytes, isolation);
        if request.topics.is_empty() {
            return Ok(None);
        }
        let mut found = None;
        for topic in self.fetch_with_patience(leader, request, TIMESTAMP_WAIT_MAX).await?.responses {
            for data in topic.partitions {
                let partition = (topic.topic.to_string(), data.partition_index);
                let Some(search) = searches.get_mut(&partition) else { continue };
                let Some(offset) = search.next_offset() else { continue };
                let known = search.found.len();
                let what = format!("could not read {}-{}", partition.0, partition.1);
                let batches = data.records.unwrap_or_default();
                let aborted = data.aborted_transactions.unwrap_or_default();
                match (check(data.error_code, None, what), Chunk::new(partition, offset, batches, aborted, isolation)) {
                    (Err(error), _) if is_moving(&error) => return Err(error),
                    (Err(error), _) => search.error = Some(error),
                    (Ok(()), Ok(chunk)) => search.error = search.read(&chunk).err(),
                    (Ok(()), Err(_)) => continue,
                }
                *found.get_or_insert(0) += search.found.len() - known;
            }
        }
        Ok(found)
    }
}

fn searches_for(ranges: impl IntoIterator<Item = (Partition, Range<i64>)>) -> Searches {
    let mut searches = Searches::new();
    for (partition, range) in ranges.into_iter().filter(|(_, range)| !range.is_empty()) {
        let search = searches.entry(partition).or_default();
        search.pending.insert(range.start);
        search.end = search.end.max(range.end);
    }
    searches
}

impl Search {
    /// Where to read next; `None` if the search has ended.
    fn next_offset(&self) -> Option<i64> {
        Some(self.from.max(*self.pending.first()?)).filter(|offset| *offset < self.end && self.error.is_none())
    }

    fn read(&mut self, chunk: &Chunk) -> Result<(), Error> {
        for batch in chunk.batches() {
            let Some(wanted) = self.next_offset() else { break };
            batch.verify()?;
            if batch.outcome == Some(Outcome::Aborted) || batch.info().last_offset().0 < wanted {
                continue;
            }
            let _ = batch.each(|offset, info, record| {
                while let Some(start) = self.pending.first().copied().filter(|start| *start <= offset.0) {
                    self.pending.pop_first();
                    self.found.insert(start, (offset.0, record.timestamp(info).0));
                }
                match self.pending.first() {
                    Some(next) if *next <= info.last_offset().0 => ControlFlow::Continue(()),
                    _ => ControlFlow::Break(()),
                }
            })?;
        }
        self.from = chunk.next_offset;
        Ok(())
    }

    /// The first record in one of the ranges that were searched.
    fn first_in(&self, range: &Range<i64>) -> Result<Option<(i64, i64)>, Error> {
        match (self.found.get(&range.start), &self.error) {
            (None, Some(error)) => Err(error.clone()),
            (found, _) => Ok(found.copied().filter(|(offset, _)| *offset < range.end)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::BatchBuilder;
    use crate::types::Offset;

    #[test]
    fn one_pass_finds_the_records_of_all_offsets_in_a_chunk() {
        let batch = |base: i64| {
            let mut batch = BatchBuilder::new(Offset(base));
            (base..base + 3).for_each(|offset| _ = batch.append(TimestampMs(offset * 100), None, None, &[]));
            batch.build().to_vec()
        };
        let partition = ("t".to_owned(), 0);
        let ranges = [1, 2, 4, 11, 20].map(|start| (partition.clone(), start..30));
        let mut search = searches_for(ranges).remove(&partition).unwrap();
        let batches = [batch(0), batch(10)].concat().into();
        search.read(&Chunk::new(partition, 1, batches, Vec::new(), Isolation::ReadCommitted).unwrap()).unwrap();
        let found = [1..30, 2..30, 4..30, 4..10, 11..30].map(|range| search.first_in(&range).unwrap());
        assert_eq!(found, [Some((1, 100)), Some((2, 200)), Some((10, 1000)), None, Some((11, 1100))]);
        assert_eq!(search.next_offset(), Some(20));
    }
}
