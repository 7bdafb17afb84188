//! Reads the records for which dead letters were written.
//!
//! Invariant: an empty response does not prove that records are gone, because a new leader hides committed ones until enough replicas
//! follow it. It refuses to name its end in that time, and the read fails.

use super::dead_letter::Origin;
use crate::client::admin::{Admin, BatchRead};
use crate::client::{Chunk, Error, Isolation, Partition};
use std::collections::BTreeMap;
use std::ops::Range;

/// Enough for a batch of ordinary size.
const READ_BYTES: i32 = 32 << 10;

/// The origins of dead letters without content.
#[derive(Default)]
pub(super) struct Origins {
    /// The last batches that were read.
    last: Option<Chunk>,
    /// The offsets of the origins in which a record was not found, and of their topics' other partitions on the same leaders.
    offsets: BTreeMap<Partition, Range<i64>>,
}

impl Origins {
    /// The batches with the offset of this origin, if they were read last.
    pub(super) fn get(&self, origin: &Origin) -> Option<&Chunk> {
        self.last.as_ref().filter(|read| read.partition == origin.partition && read.covers(origin.offset))
    }

    /// Reads the batches at an origin. Returns `false` if they are gone.
    pub(super) async fn fetch(&mut self, admin: &Admin, origin: &Origin) -> Result<bool, Error> {
        if self.is_known_to_be_gone(origin) {
            return Ok(false);
        }
        let partition = &origin.partition;
        let read = at(partition, origin.offset, Isolation::ReadUncommitted);
        self.last = admin.fetch_at(read).await?;
        if self.last.is_none() && !self.offsets.contains_key(partition) {
            // One lookup serves all partitions of the topic on this leader. If it fails for this one, the next lookup tells why.
            let mut leaders = admin.leaders([partition].into_iter()).await.unwrap_or_default();
            // Another leader may hang, and may have no origins.
            let leader = leaders.get(partition).copied();
            leaders.retain(|_, other| Some(*other) == leader);
            self.offsets.extend(admin.offset_ranges(&leaders).await.found);
        }
        if self.last.is_none() && !self.is_known_to_be_gone(origin) {
            self.offsets.insert(partition.clone(), admin.offset_range(partition).await?);
            self.last = if self.is_known_to_be_gone(origin) { None } else { admin.fetch_at(read).await? };
        }
        Ok(self.last.is_some())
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
