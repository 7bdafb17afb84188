//! Reads the latest keys of a topic, and finds the partitioners that explain where they are.
//!
//! Invariant: the work is bounded, however many partitions and records the topic has.

use super::placement::Fit;
use crate::client::admin::{Admin, BatchRead};
use crate::client::{Error, Isolation, Partition};
use crate::record::Partitioner;
use crate::wire::ErrorCode;
use std::collections::{BTreeSet, HashMap};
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
/// If none fits, another partitioner replaces the default only if it explains a third of the keys, and so many percent of those that the
/// default explains. By chance, each explains about equally many.
const CLOSER_PERCENT_MIN: usize = 150;

/// The partitions in which each sampled key was found.
pub(super) type KeyPlaces = HashMap<Vec<u8>, BTreeSet<i32>>;

/// Samples the partitions that have records and can be read.
pub(super) async fn sample_keys(admin: &Admin, topic: &str) -> (Fit, KeyPlaces) {
    let admin = Admin::new(admin.router().with_timeout(PATIENCE));
    let mut leaders = match admin.router().leaders(&[topic]).await {
        Ok(leaders) => leaders,
        Err(error) => return (Fit::Unreadable(error.to_string()), KeyPlaces::new()),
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
            Err(error) if error.error_code() == Some(ErrorCode::TopicAuthorizationFailed) => {
                return (Fit::Denied, KeyPlaces::new());
            }
            read => failure = failure.or(read.err()),
        }
        if since.elapsed() > PATIENCE {
            break;
        }
    }
    match (sample.fit(), failure) {
        (Fit::Empty, Some(error)) => (Fit::Unreadable(error.to_string()), sample.places),
        (fit, _) => (fit, sample.places),
    }
}

/// The keys that were read so far.
struct KeySample {
    partitions: usize,
    places: KeyPlaces,
}

impl KeySample {
    fn new(partitions: usize) -> KeySample {
        KeySample { partitions, places: KeyPlaces::new() }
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
        self.places.entry(key.to_vec()).or_default().insert(partition);
    }

    /// A key counts once for each of its partitions, because one frequent key fits a wrong partitioner by chance.
    fn fit(&self) -> Fit {
        let hits = |partitioner: Partitioner| {
            let explains = |(key, found): &(&Vec<u8>, &BTreeSet<i32>)| {
                found.contains(&partitioner.partition_of(key, self.partitions).0)
            };
            self.places.iter().filter(explains).count()
        };
        let most = Partitioner::ALL.map(hits).into_iter().max().unwrap_or(0);
        let best = Vec::from_iter(Partitioner::ALL.into_iter().filter(|partitioner| hits(*partitioner) == most));
        if self.places.is_empty() {
            Fit::Empty
        } else if most * 100 >= self.places.values().map(BTreeSet::len).sum::<usize>() * FIT_PERCENT_MIN {
            Fit::Known(best)
        } else {
            let is_closer =
                most * 100 >= hits(Partitioner::default()) * CLOSER_PERCENT_MIN && most * 3 >= self.places.len();
            Fit::Unknown { closest: if is_closer { best[0] } else { Partitioner::default() } }
        }
    }
}
