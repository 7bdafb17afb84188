//! Finds the dead letters whose records belong to aborted or open transactions. A redrive would make these records committed.
//!
//! Invariants:
//! * a record counts as the origin of a dead letter only if it has its key and value, because a new topic reuses offsets. In a damaged
//!   batch, the offset is enough;
//! * a dead letter whose origin is deleted or not permitted to the user counts as committed. One whose origin is offline waits.

use super::origins::{at, fetch_unless_gone};
use super::outcome::{Error, Letter, Obstacle, Outcome, Reason, Step};
use super::{Access, Scanner, SourcePartition};
use crate::client::admin::Admin;
use crate::client::{self, Chunk, DamagedBatch, Isolation, Partition};
use crate::wire::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};

/// The offsets of dead letters whose records a `read_committed` consumer does not get.
#[derive(Default)]
struct Uncommitted {
    aborted: BTreeSet<i64>,
    /// Their outcome is not known yet.
    pending: BTreeMap<i64, Obstacle>,
    /// The topics that the user may not read. They can have more such records.
    unchecked: BTreeSet<String>,
}

/// The dead letters of one partition's records, with their own offsets, by the offsets of these records.
type ByOrigin<'a> = BTreeMap<i64, Vec<(i64, &'a Letter)>>;

impl Scanner<'_> {
    /// Skips the dead letters of aborted records, and ends the step at the first one that must wait for its origin.
    pub(super) async fn check_transactions(
        &mut self,
        source: &mut SourcePartition,
        step: &mut Step,
    ) -> Result<(), Error> {
        if self.options.isolation == Isolation::ReadUncommitted {
            return Ok(());
        }
        let Uncommitted { aborted, pending, unchecked } = self.find_uncommitted(step).await?;
        self.unchecked.extend(unchecked);
        source.aborted.extend(aborted);
        if let Some((offset, obstacle)) = pending.into_iter().next() {
            step.wait_at(offset, obstacle);
        }
        for entry in &mut step.entries {
            if matches!(entry.outcome, Outcome::Send(_)) && source.aborted.contains(&entry.offset) {
                entry.outcome = Outcome::Skip(Reason::Aborted);
            }
        }
        Ok(())
    }

    async fn find_uncommitted(&self, step: &Step) -> Result<Uncommitted, Error> {
        let mut origins: BTreeMap<Partition, ByOrigin<'_>> = BTreeMap::new();
        for (offset, letter) in step.letters() {
            let Some(origin) = &letter.origin else { continue };
            origins
                .entry(origin.partition.clone())
                .or_default()
                .entry(origin.offset)
                .or_default()
                .push((offset, letter));
        }
        let topics = origins.keys().map(|(topic, _)| topic);
        let unchecked = topics.filter(|topic| self.options.check(Access::Read, topic).is_err()).cloned().collect();
        let mut found = Uncommitted { unchecked, ..Uncommitted::default() };
        origins.retain(|(topic, _), _| !found.unchecked.contains(topic));
        let leaders = self.admin.last_leaders(origins.keys().collect()).await?;
        let mut ranges = self.admin.offset_ranges(&leaders).await.found;
        for (partition, letters) in &origins {
            match found.add_partition(&self.admin, partition, ranges.remove(partition), letters).await {
                Err(Error::Read { cause, .. }) if cause.is_no_leader() => {
                    found.add_pending(letters, &Obstacle::NoLeader(partition.clone()));
                }
                Err(Error::Read { cause, .. }) if cause.error_code() == Some(ErrorCode::UnknownTopicOrPartition) => {}
                Err(Error::Read { cause, .. }) if self.is_denied_to_user(&cause) => {
                    found.unchecked.insert(partition.0.clone());
                }
                // After other errors, another run can find the outcome.
                added => added?,
            }
        }
        Ok(found)
    }

    /// With a guard, the router has other permissions than the user.
    fn is_denied_to_user(&self, error: &client::Error) -> bool {
        error.error_code() == Some(ErrorCode::TopicAuthorizationFailed) && self.options.guard.is_none()
    }
}

impl Uncommitted {
    /// `offsets` are those of the partition, if they are known.
    async fn add_partition(
        &mut self,
        admin: &Admin,
        partition: &Partition,
        offsets: Option<Range<i64>>,
        letters: &ByOrigin<'_>,
    ) -> Result<(), Error> {
        let first = letters.keys().next().copied().unwrap_or(0);
        let offsets = match offsets {
            Some(known) => known,
            None => admin.offset_range(partition).await.map_err(Error::at(partition, first))?,
        };
        let mut next = offsets.start;
        // In a topic that was created again, most offsets are beyond the end. Each would cost a request.
        while let Some((&from, _)) = letters.range(next..).next().filter(|(from, _)| **from < offsets.end) {
            let fetched = match fetch_unless_gone(admin, at(partition, from, Isolation::ReadUncommitted)).await {
                Err(client::Error::Damaged(_)) => None,
                fetched => fetched.map_err(Error::at(partition, from))?,
            };
            let Some(chunk) = fetched else {
                next = from + 1;
                continue;
            };
            let mut transactional = ByOrigin::new();
            let read = chunk.each(|offset, batch, record| {
                for found @ (_, letter) in letters.get(&offset.0).into_iter().flatten() {
                    let is_origin = letter.key.as_deref() == record.key && letter.value.as_deref() == record.value;
                    if is_origin && batch.attributes.is_transactional() {
                        transactional.entry(offset.0).or_default().push(*found);
                    }
                }
                ControlFlow::Continue(())
            });
            if let Err(client::Error::Damaged(DamagedBatch { offset, is_transactional: true, .. })) = &read {
                transactional.extend(letters.get(offset).map(|found| (*offset, found.clone())));
            }
            next = offset_after(&chunk, read)?;
            self.add_transactional(admin, partition, transactional).await?;
        }
        Ok(())
    }

    async fn add_transactional(
        &mut self,
        admin: &Admin,
        partition: &Partition,
        mut letters: ByOrigin<'_>,
    ) -> Result<(), Error> {
        while let Some(from) = letters.keys().next().copied() {
            let fetched = admin.fetch_at(at(partition, from, Isolation::ReadCommitted)).await;
            let Some(committed) = fetched.map_err(Error::at(partition, from))? else {
                self.add_pending(&letters, &Obstacle::OriginTransaction);
                break;
            };
            let read = committed.each(|offset, _, _| {
                letters.remove(&offset.0);
                ControlFlow::Continue(())
            });
            if let Err(client::Error::Damaged(DamagedBatch {
                offset, is_transactional: true, is_aborted: false, ..
            })) = &read
            {
                letters.remove(offset);
            }
            let later = letters.split_off(&offset_after(&committed, read)?);
            self.aborted.extend(own_offsets(&letters));
            letters = later;
        }
        Ok(())
    }

    fn add_pending(&mut self, letters: &ByOrigin<'_>, obstacle: &Obstacle) {
        self.pending.extend(own_offsets(letters).min().map(|first| (first, obstacle.clone())));
    }
}

fn own_offsets(letters: &ByOrigin<'_>) -> impl Iterator<Item = i64> {
    letters.values().flatten().map(|(offset, _)| *offset)
}

/// The offset at which to continue after reading a chunk. A damaged batch must not hide the transactions of other records.
fn offset_after(chunk: &Chunk, read: Result<(), client::Error>) -> Result<i64, client::Error> {
    match read {
        // The last offset in its header may be damaged, too.
        Err(client::Error::Damaged(damaged)) => Ok(damaged.offset.saturating_add(1)),
        read => read.map(|()| chunk.next_offset),
    }
}
