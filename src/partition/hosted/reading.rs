//! Reads from a partition: records, offsets by timestamp, ends of leader epochs.

use super::Partition;
use crate::runtime::ReadMode;
use crate::storage::{Bound, FoundRecord, LogRead, LogReadError, Minimum, Positions, Slice};
use crate::types::{LeaderEpoch, Offset, TimestampMs};
use crate::{ReadError, Role};
use std::cmp::Ordering;

/// Which replicas may serve a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replica {
    /// Only the leader.
    Leader,
    /// The leader or a follower (KIP-392).
    Any,
}

/// The parameters of a read.
#[derive(Clone, Copy, Debug)]
pub struct Read {
    /// The offset to start from.
    pub from: Offset,
    /// The reader's current leader epoch, if it sent one.
    pub current_epoch: Option<LeaderEpoch>,
    /// The leader epoch of the reader's last record, if it sent one.
    pub last_fetched_epoch: Option<LeaderEpoch>,
    /// Which replicas may serve the read.
    pub replica: Replica,
    /// The position that the read ends at.
    pub bound: Bound,
    /// The size limit.
    pub bytes_max: usize,
    /// Whether the first batch is returned even if it exceeds the limit (KIP-74).
    pub minimum: Minimum,
    /// Whether the read may block on the disk.
    pub read_mode: ReadMode,
}

impl Read {
    /// A read by the broker itself: at least one committed batch, from the disk if necessary.
    pub fn own(from: Offset, bytes_max: usize) -> Read {
        Read {
            from,
            current_epoch: None,
            last_fetched_epoch: None,
            replica: Replica::Leader,
            bound: Bound::HighWatermark,
            bytes_max,
            minimum: Minimum::OneBatch,
            read_mode: ReadMode::Disk,
        }
    }
}

/// The end of a leader epoch in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EpochEnd {
    /// The largest epoch in the log that is not above the requested one.
    pub epoch: LeaderEpoch,
    /// The offset after its last record.
    pub end: Offset,
}

/// The result of a read.
#[derive(Debug)]
pub enum ReadOutcome {
    /// Records, possibly none.
    Records(LogRead),
    /// The records are not in memory, and the read must not block.
    NotInMemory,
    /// The reader's log diverges from this one after this point (KIP-320, KIP-595).
    Diverging(EpochEnd, Positions),
}

/// The offset and timestamp of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampOffset {
    /// Its offset.
    pub offset: Offset,
    /// Its timestamp; `NONE` if the caller asked for a position.
    pub timestamp: TimestampMs,
    /// The leader epoch of its batch, if it is known.
    pub epoch: Option<LeaderEpoch>,
}

impl Partition {
    /// Checks that this broker is the leader, with the leader epoch `known` to the client (KIP-320).
    pub(super) fn check_leader(&self, known: Option<LeaderEpoch>) -> Result<(), ReadError> {
        self.check_replica(Replica::Leader, known)
    }

    /// Checks that this replica may serve a client with the leader epoch `known`.
    fn check_replica(&self, wanted: Replica, known: Option<LeaderEpoch>) -> Result<(), ReadError> {
        let leadership = self.leadership.load();
        let may_serve = match self.role_in(&leadership) {
            Role::Follower => {
                wanted == Replica::Any && !leadership.replicas.is_empty() && !self.has_newer_epoch(&leadership)
            }
            elected => elected.lasting_epoch().is_some(),
        };
        match known.map(|known| known.cmp(&leadership.epoch)) {
            Some(Ordering::Less) => Err(ReadError::FencedEpoch),
            Some(Ordering::Greater) => Err(ReadError::UnknownEpoch),
            _ if !may_serve => Err(ReadError::NotLeader),
            _ => Ok(()),
        }
    }

    /// Reads whole batches.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn read(&self, read: &Read) -> Result<ReadOutcome, ReadError> {
        self.check_replica(read.replica, read.current_epoch)?;
        if let Some(last_fetched) = read.last_fetched_epoch {
            let positions = self.positions();
            let is_emptied = positions.log_start == positions.log_end.offset && positions.log_start > Offset::ZERO;
            if is_emptied && read.from.0 == i64::MAX && self.leadership.load().leader.is_none() {
                // The reader compares the replicas for an election, and would take this one for a new one.
                let epoch = self.last_record_epoch().unwrap_or(LeaderEpoch::NONE);
                return Ok(ReadOutcome::Diverging(EpochEnd { epoch, end: positions.log_start }, positions));
            }
            // Deleted records cannot show whether the logs diverge: the reader must not search below the log start.
            let is_there = read.from >= positions.log_start;
            let found = self.log.end_offset_for_epoch(last_fetched);
            let found = found.or_else(|| self.end_of_uncopied_epoch(last_fetched, positions.log_end.offset));
            let Some((epoch, end)) = found.filter(|_| is_there) else {
                return Err(ReadError::OutOfRange { log_start: positions.log_start, end: positions.log_end.offset });
            };
            if epoch < last_fetched || end < read.from {
                return Ok(ReadOutcome::Diverging(EpochEnd { epoch, end }, positions));
            }
        }
        let Read { from, bytes_max, minimum, .. } = *read;
        let found = match read.read_mode {
            ReadMode::Memory => self.log.read_from_memory(from, bytes_max, read.bound, minimum),
            ReadMode::Disk => self.log.read(from, bytes_max, read.bound, minimum).map(Some),
        };
        match found {
            Ok(None) => Ok(ReadOutcome::NotInMemory),
            Ok(Some(mut found)) => {
                found.positions = self.with_offloaded(found.positions);
                Ok(ReadOutcome::Records(found))
            }
            Err(LogReadError::OutOfRange { log_start, .. }) if (self.log_start()..log_start).contains(&from) => {
                self.read_offloaded(read)
            }
            // A consumer that comes from the source waits for the mirror, instead of losing its position.
            Err(LogReadError::OutOfRange { log_end, .. })
                if from > log_end && read.bound != Bound::LogEnd && self.config().is_read_only() =>
            {
                Err(ReadError::HighWatermarkUnknown)
            }
            Err(LogReadError::OutOfRange { log_end, .. }) => {
                Err(ReadError::OutOfRange { log_start: self.log_start(), end: log_end })
            }
            Err(error) => {
                if matches!(&error, LogReadError::Failed(error) if error.suggests_damage()) {
                    self.suspect(from..from.plus(1));
                }
                Err(error.into())
            }
        }
    }

    /// The positions that a reader gets for those of the local log.
    #[inline]
    fn with_offloaded(&self, local: Positions) -> Positions {
        let mut positions = Positions { log_start: self.log.start_for(local.log_start), ..local };
        if positions.log_start < local.log_start {
            positions.last_stable.offset = local.last_stable.offset.min(self.stable_end());
        }
        positions
    }

    /// The last stable offset, also if a transaction is open in the records that only the bucket has.
    pub fn stable_end(&self) -> Offset {
        self.log.stable_end()
    }

    /// Reads below the local start.
    #[cold]
    fn read_offloaded(&self, read: &Read) -> Result<ReadOutcome, ReadError> {
        let Read { from, bytes_max, minimum, .. } = *read;
        let mut end = match read.bound {
            Bound::LogEnd => return Err(ReadError::Tiered),
            Bound::HighWatermark => self.log.local_start(),
            Bound::LastStable => self.log.local_start().min(self.log.stable_end()),
        };
        let remote = self.remote()?;
        end = end.min(remote.prepare(from..end, bytes_max)?);
        let mut aborted = Vec::new();
        if read.bound == Bound::LastStable {
            // The disk comes first, because markers only move from there to the bucket.
            aborted = self.log.aborted_between(from, end);
            if read.read_mode != ReadMode::Memory {
                aborted.extend(remote.aborted_later(self, end)?);
            }
            aborted.extend(remote.aborted(from..end, self.log.local_start())?);
            aborted.sort_unstable_by_key(|(_, first)| *first);
            aborted.dedup();
        }
        if read.read_mode == ReadMode::Memory {
            return Ok(ReadOutcome::NotInMemory);
        }
        let slice = remote.read(from..end, bytes_max, minimum)?.map(Slice::File);
        // A fetch need not wait for new records while there are old ones.
        Ok(ReadOutcome::Records(LogRead {
            slice,
            available_bytes: u32::MAX.into(),
            positions: self.with_offloaded(self.log.positions()),
            aborted,
        }))
    }

    /// The result for a consumer that waits for a download.
    #[cold]
    pub fn no_records(&self) -> ReadOutcome {
        ReadOutcome::Records(LogRead {
            slice: None,
            available_bytes: 0,
            positions: self.with_offloaded(self.log.positions()),
            aborted: Vec::new(),
        })
    }

    /// Whether a read at this offset must wait for the bucket. If so, the download has begun.
    pub fn awaits_download(&self, from: Offset, bound: Bound) -> bool {
        let read = || self.read(&Read { bound, read_mode: ReadMode::Memory, ..Read::own(from, 0) });
        from < self.log.local_start() && matches!(read(), Err(ReadError::Downloading))
    }

    /// An offset of this log with its leader epoch.
    pub fn with_epoch(&self, offset: Offset) -> TimestampOffset {
        TimestampOffset { offset, timestamp: TimestampMs::NONE, epoch: self.log.epoch_at(offset) }
    }

    /// The first offset on the disk.
    pub fn local_start(&self) -> Offset {
        self.log.local_start()
    }

    /// Finds the first record with this timestamp or a later one, below `up_to`.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn offset_for_timestamp(
        &self,
        at: TimestampMs,
        up_to: Bound,
        replica: Replica,
        current_epoch: Option<LeaderEpoch>,
    ) -> Result<Option<TimestampOffset>, ReadError> {
        self.check_replica(replica, current_epoch)?;
        let found = self.first_record_since(at, up_to)?;
        if found.is_none() && replica == Replica::Leader {
            self.check_proof()?;
        }
        Ok(found.map(TimestampOffset::from))
    }

    /// Like [`Self::offset_for_timestamp`] up to the high watermark, but also on a follower.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn local_offset_for_timestamp(&self, at: TimestampMs) -> Result<Option<TimestampOffset>, ReadError> {
        Ok(self.first_record_since(at, Bound::HighWatermark)?.map(TimestampOffset::from))
    }

    /// Finds the record with the largest timestamp.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn offset_of_max_timestamp(
        &self,
        replica: Replica,
        current_epoch: Option<LeaderEpoch>,
    ) -> Result<Option<TimestampOffset>, ReadError> {
        self.check_replica(replica, current_epoch)?;
        if replica == Replica::Leader {
            self.check_proof()?;
        }
        Ok(self.newest_record()?.map(TimestampOffset::from))
    }

    /// The log start offset with its leader epoch.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn earliest(&self, replica: Replica, current_epoch: Option<LeaderEpoch>) -> Result<TimestampOffset, ReadError> {
        self.check_replica(replica, current_epoch)?;
        Ok(self.with_epoch(self.log_start()))
    }

    /// The end of the readable records, with the current leader epoch. That of a mirrored partition is the source's.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn latest(
        &self,
        up_to: Bound,
        replica: Replica,
        current_epoch: Option<LeaderEpoch>,
    ) -> Result<TimestampOffset, ReadError> {
        self.check_replica(replica, current_epoch)?;
        if replica == Replica::Leader {
            self.check_proof()?;
        }
        let offset =
            if up_to == Bound::LastStable { self.log.stable_end() } else { self.log.positions().bound(up_to).offset };
        if self.is_end_unknown(up_to) {
            return Err(ReadError::HighWatermarkUnknown);
        }
        let is_copied = self.config().is_read_only();
        let epoch = if is_copied { self.log.epoch_at(offset) } else { Some(self.leadership.load().epoch) };
        Ok(TimestampOffset { offset, timestamp: TimestampMs::NONE, epoch })
    }

    /// The leader epoch of the last record in the local log, on any replica. If all records were deleted, the epoch at the log start.
    pub fn last_record_epoch(&self) -> Option<LeaderEpoch> {
        let positions = self.positions();
        let last = Offset(positions.log_end.offset.0 - 1);
        if last < Offset::ZERO { None } else { self.log.last_known_epoch_at(last.max(positions.log_start)) }
    }

    /// The end of a leader epoch (KIP-101), by which a reader detects that its last records were truncated here.
    ///
    /// # Errors
    /// [`ReadError`].
    pub fn end_of_epoch(
        &self,
        epoch: LeaderEpoch,
        current_epoch: Option<LeaderEpoch>,
    ) -> Result<Option<EpochEnd>, ReadError> {
        self.check_leader(current_epoch)?;
        // First, because a promotion adds an epoch to the log before it changes the leadership.
        let uncopied = self.end_of_uncopied_epoch(epoch, self.log.high_watermark());
        let found = self.log.end_offset_for_epoch(epoch);
        if found.is_none() {
            // A successor may have the epoch.
            self.check_proof()?;
        }
        if found.is_none() && uncopied.is_some() && self.is_end_unknown(Bound::HighWatermark) {
            return Err(ReadError::HighWatermarkUnknown);
        }
        Ok(found.or(uncopied).map(|(epoch, end)| EpochEnd { epoch, end }))
    }

    /// The end of an epoch that a mirror's source has begun after the last copied record: `end`, with the last epoch here.
    fn end_of_uncopied_epoch(&self, epoch: LeaderEpoch, end: Offset) -> Option<(LeaderEpoch, Offset)> {
        let is_uncopied = epoch != LeaderEpoch::NONE && self.leads_mirror();
        is_uncopied.then(|| (self.log.latest_epoch().map_or(epoch, |latest| latest.min(epoch)), end))
    }
}

impl From<FoundRecord> for TimestampOffset {
    fn from(found: FoundRecord) -> Self {
        let epoch = (found.leader_epoch != LeaderEpoch::NONE).then_some(found.leader_epoch);
        TimestampOffset { offset: found.offset, timestamp: found.timestamp, epoch }
    }
}
