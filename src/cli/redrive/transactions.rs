//! Finds the dead letters whose records belong to aborted or open transactions. A redrive would make these records committed.
//!
//! Invariants:
//! * a record counts as the origin of a dead letter only if it has its key and value, because a new topic reuses offsets;
//! * a dead letter whose origin is deleted, offline, damaged or not permitted counts as committed.

use crate::client::admin::{Admin, LeaderIds};
use crate::client::{Chunk, Cluster, Error, Isolation, OffsetSpec, Partition};
use crate::tools::redrive::Origin;
use crate::wire::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};

/// A dead letter that is about to be sent.
pub(super) struct Candidate<'a> {
    pub(super) offset: i64,
    pub(super) origin: &'a Origin,
    pub(super) key: Option<&'a [u8]>,
    pub(super) value: Option<&'a [u8]>,
}

/// The offsets of dead letters whose records a `read_committed` consumer does not get.
#[derive(Default)]
pub(super) struct Uncommitted {
    pub(super) aborted: BTreeSet<i64>,
    /// Their transaction is open, or follows one that is.
    pub(super) pending: BTreeSet<i64>,
}

/// The dead letters of one partition's records, by the offsets of these records.
type ByOrigin<T> = BTreeMap<i64, Vec<T>>;

impl Uncommitted {
    /// Reads the origins of these dead letters. Finds nothing if the user has asked for `read_uncommitted`.
    ///
    /// `known` keeps the leaders between calls, because a lookup transfers the metadata of whole topics.
    pub(super) async fn among(
        cluster: &mut Cluster,
        known: &mut LeaderIds,
        letters: Vec<Candidate<'_>>,
    ) -> Result<Uncommitted, Error> {
        let mut found = Uncommitted::default();
        if letters.is_empty() || cluster.settings().isolation == Isolation::ReadUncommitted {
            return Ok(found);
        }
        let mut origins: BTreeMap<Partition, ByOrigin<Candidate<'_>>> = BTreeMap::new();
        for letter in letters {
            let of_partition = origins.entry((letter.origin.topic.clone(), letter.origin.partition)).or_default();
            of_partition.entry(letter.origin.offset).or_default().push(letter);
        }
        let unknown = origins.keys().filter(|partition| known.get(*partition).is_none_or(|leader| *leader < 0));
        let mut topics: Vec<&str> = unknown.map(|(topic, _)| topic.as_str()).collect();
        topics.dedup();
        if !topics.is_empty() {
            known.extend(cluster.router().known_leaders(&topics).await?);
        }
        let leaders: LeaderIds =
            origins.keys().filter_map(|partition| Some((partition.clone(), *known.get(partition)?))).collect();
        let admin = cluster.admin();
        let mut ranges = admin.offset_ranges(&leaders).await;
        if !ranges.errors.is_empty() {
            known.clear();
        }
        for (partition, letters) in &origins {
            match found.add_partition(&admin, &leaders, partition, ranges.found.remove(partition), letters).await {
                Err(error) if is_unreadable(&error) => {}
                added => added?,
            }
        }
        Ok(found)
    }

    /// `offsets` are those of the partition, if they are known.
    async fn add_partition(
        &mut self,
        admin: &Admin,
        leaders: &LeaderIds,
        partition: &Partition,
        offsets: Option<Range<i64>>,
        letters: &ByOrigin<Candidate<'_>>,
    ) -> Result<(), Error> {
        let offsets = match offsets {
            Some(known) => known,
            None => offsets_of(admin, partition).await?,
        };
        let mut next = offsets.start;
        // In a topic that was created again, most offsets are beyond the end. Each would cost a request.
        while let Some((&from, _)) = letters.range(next..).next().filter(|(from, _)| **from < offsets.end) {
            let fetched = match admin.fetch_with_leaders(leaders, partition, from, Isolation::ReadUncommitted).await {
                Err(Error::Damaged(_)) => None,
                fetched => fetched?,
            };
            let Some(chunk) = fetched else {
                let Some(after) = from.checked_add(1) else { break };
                next = after;
                continue;
            };
            let mut transactional: ByOrigin<i64> = BTreeMap::new();
            let read = chunk.each(|offset, batch, record| {
                for letter in letters.get(&offset.0).into_iter().flatten() {
                    if batch.attributes.is_transactional() && (letter.key, letter.value) == (record.key, record.value) {
                        transactional.entry(offset.0).or_default().push(letter.offset);
                    }
                }
                ControlFlow::Continue(())
            });
            next = offset_after(&chunk, read)?;
            self.add_transactional(admin, leaders, partition, transactional).await?;
        }
        Ok(())
    }

    async fn add_transactional(
        &mut self,
        admin: &Admin,
        leaders: &LeaderIds,
        partition: &Partition,
        mut letters: ByOrigin<i64>,
    ) -> Result<(), Error> {
        while let Some(from) = letters.keys().next().copied() {
            let Some(committed) = admin.fetch_with_leaders(leaders, partition, from, Isolation::ReadCommitted).await?
            else {
                self.pending.extend(letters.into_values().flatten());
                break;
            };
            let read = committed.each(|offset, _, _| {
                letters.remove(&offset.0);
                ControlFlow::Continue(())
            });
            let later = letters.split_off(&offset_after(&committed, read)?);
            self.aborted.extend(std::mem::replace(&mut letters, later).into_values().flatten());
        }
        Ok(())
    }
}

/// The offset at which to continue after reading a chunk. A damaged batch must not hide the transactions of other records.
fn offset_after(chunk: &Chunk, read: Result<(), Error>) -> Result<i64, Error> {
    match read {
        // The last offset in its header may be damaged, too.
        Err(Error::Damaged(damaged)) => Ok(damaged.offset.saturating_add(1)),
        read => read.map(|()| chunk.next_offset),
    }
}

/// The offsets of one partition, or the reason why they are unknown.
pub(super) async fn offsets_of(admin: &Admin, partition: &Partition) -> Result<Range<i64>, Error> {
    let starts = admin.offsets([(partition.clone(), OffsetSpec::Start)], Isolation::ReadUncommitted).await?;
    let ends = admin.offsets([(partition.clone(), OffsetSpec::End)], Isolation::ReadUncommitted).await?;
    Ok(starts.get(partition).copied().unwrap_or(0)..ends.get(partition).copied().unwrap_or(i64::MAX))
}

/// Whether the origin is missing, offline, damaged or not permitted. After other errors, another run can find the outcome.
fn is_unreadable(error: &Error) -> bool {
    let is_missing = error.code() == Some(ErrorCode::UnknownTopicOrPartition.code());
    is_missing || error.is_no_leader() || !error.is_retriable()
}
