//! Reads the latest keys of a topic, and finds the partitioners that explain where they are.
//!
//! Invariant: the work is bounded, however many partitions and records the topic has.

use super::placement::Fit;
use crate::client::admin::{Admin, BatchRead};
use crate::client::{Error, Isolation, Partition};
use crate::record::Partitioner;
use crate::wire::ErrorCode;
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};
use std::ops::{ControlFlow, Range};
use std::time::{Duration, Instant};

/// The offsets at the end of a partition that a sample covers. Older records may be from a time with fewer partitions.
const SAMPLED_OFFSETS: i64 = 200;
const SAMPLED_PARTITIONS_MAX: usize = 16;
const FETCHES_PER_PARTITION_MAX: usize = 4;
const FETCH_BYTES: i32 = 256 << 10;
/// The time for each request. No request starts after it, so that a broker that hangs delays a write to other brokers only briefly.
const PATIENCE: Duration = Duration::from_secs(5);
/// A few keys may come from another client.
const FIT_PERCENT_MIN: usize = 90;

/// Samples the partitions that have records and can be read.
pub(super) async fn fit_of(admin: &Admin, topic: &str) -> Fit {
    let admin = Admin::new(admin.router().with_timeout(PATIENCE));
    let mut leaders = match admin.router().leaders(&[topic]).await {
        Ok(leaders) => leaders,
        Err(error) => return Fit::Unreadable(error.to_string()),
    };
    let mut sample = KeySample::new(leaders.len());
    let offline = leaders.extract_if(|_, leader| *leader < 0).map(|((_, index), _)| index).min();
    let ranges = admin.offset_ranges(&leaders).await;
    let mut failure = ranges.errors.into_values().next().or(offline.map(|index| Error::no_leader(topic, index)));
    let mut filled: Vec<_> = ranges.found.into_iter().filter(|(_, range)| !range.is_empty()).collect();
    filled.sort_by_key(|((_, index), _)| *index);
    let since = Instant::now();
    for (partition, range) in filled.iter().step_by(filled.len().div_ceil(SAMPLED_PARTITIONS_MAX).max(1)) {
        let latest = range.start.max(range.end - SAMPLED_OFFSETS)..range.end;
        match sample.read(&admin, partition, latest).await {
            Err(error) if error.error_code() == Some(ErrorCode::TopicAuthorizationFailed) => return Fit::Denied,
            read => failure = failure.or(read.err()),
        }
        if since.elapsed() > PATIENCE {
            break;
        }
    }
    match (sample.fit(), failure) {
        (Fit::Empty, Some(error)) => Fit::Unreadable(error.to_string()),
        (fit, _) => fit,
    }
}

/// Counts the keys that each partitioner explains.
struct KeySample {
    partitions: usize,
    /// The hash of each key with its partition. A key counts once, because one frequent key fits a wrong partitioner by chance.
    seen: HashSet<u64>,
    hasher: RandomState,
    hits: [(Partitioner, usize); 3],
}

impl KeySample {
    fn new(partitions: usize) -> KeySample {
        let hits = Partitioner::ALL.map(|partitioner| (partitioner, 0));
        KeySample { partitions, seen: HashSet::new(), hasher: RandomState::new(), hits }
    }

    async fn read(&mut self, admin: &Admin, partition: &Partition, mut offsets: Range<i64>) -> Result<(), Error> {
        // An aborted record shows its writer's partitioner as well as any other, and an open transaction must not hide the latest keys.
        let isolation = Isolation::ReadUncommitted;
        for _ in 0..FETCHES_PER_PARTITION_MAX {
            let read = BatchRead { partition, offset: offsets.start, bytes_max: FETCH_BYTES, isolation };
            let Some(chunk) = admin.fetch_at(read).await? else { break };
            chunk.each(|_, _, record| {
                self.add(partition.1, record.key);
                ControlFlow::Continue(())
            })?;
            offsets.start = chunk.next_offset;
            if offsets.is_empty() {
                break;
            }
        }
        Ok(())
    }

    /// Clients disagree about empty keys, so those do not count.
    fn add(&mut self, partition: i32, key: Option<&[u8]>) {
        let Some(key) = key.filter(|key| !key.is_empty()) else { return };
        if self.seen.insert(self.hasher.hash_one((partition, key))) {
            for (partitioner, hits) in &mut self.hits {
                *hits += usize::from(partitioner.partition_of(key, self.partitions).0 == partition);
            }
        }
    }

    fn fit(&self) -> Fit {
        let most = self.hits.iter().map(|(_, hits)| *hits).max().unwrap_or(0);
        if self.seen.is_empty() {
            Fit::Empty
        } else if most * 100 < self.seen.len() * FIT_PERCENT_MIN {
            Fit::Unknown
        } else {
            Fit::Known(
                self.hits.iter().filter(|(_, hits)| *hits == most).map(|(partitioner, _)| *partitioner).collect(),
            )
        }
    }
}
