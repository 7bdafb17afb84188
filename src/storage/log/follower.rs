//! Appends the batches of a leader to the log of a follower.
//!
//! Invariant: offsets and epochs come from the leader, and batches are stored byte for byte. They are only checked to be whole and to
//! continue the log. Offsets may be missing where the leader's log was compacted.
//!
//! Source: `UnifiedLog.appendAsFollower`.

use crate::epochs::EpochStart;
use crate::log::appender::Appender;
use crate::log::leader_batch::{LeaderBatch, Outcome, TransactionRole};
use crate::record::{BatchView, EndMarker, HEADER_BYTES, Malformed, TransactionEnd};
use crate::segment::index;
use crate::types::{Offset, TimestampMs};
use crate::{AppendError, Error};
use std::sync::atomic::Ordering;

/// Why records from the leader were not appended.
#[derive(Debug, thiserror::Error)]
pub enum FollowError {
    /// The log cannot be appended to.
    #[error(transparent)]
    Append(#[from] AppendError),
    /// The leader epochs cannot be written, which took the log offline.
    #[error(transparent)]
    Epochs(Error),
    /// The data is not a record batch, or not the next one.
    #[error("could not append the records that the leader sent for offset {offset}: {reason}")]
    Foreign {
        /// The log end.
        offset: Offset,
        /// What is wrong.
        reason: String,
    },
}

impl Appender<'_> {
    /// Appends batches as the leader stored them. An incomplete batch at the end is ignored: the next fetch returns it again.
    ///
    /// # Errors
    /// [`FollowError`].
    pub fn append_as_follower(&mut self, records: &[u8], now: TimestampMs) -> Result<(), FollowError> {
        let mut batches = self.fetched(records)?;
        let mut rest = &mut batches[..];
        while !rest.is_empty() {
            let done = self.append_fetched(rest, now);
            if done.is_err() {
                self.state().pending.clear();
            }
            rest = &mut rest[done?..];
        }
        Ok(())
    }

    /// Parses and checks the whole batches in the fetched records.
    fn fetched<'b>(&mut self, mut records: &'b [u8]) -> Result<Vec<LeaderBatch<'b>>, FollowError> {
        let mut next = self.positions().log_end.offset;
        let mut batches = Vec::new();
        loop {
            let foreign = |reason: String| FollowError::Foreign { offset: next, reason };
            let batch = match BatchView::parse(records) {
                Ok(batch) => batch,
                Err(Malformed::HeaderTruncated(_) | Malformed::Truncated { .. }) => return Ok(batches),
                Err(error) => return Err(foreign(error.to_string())),
            };
            let info = batch.dated();
            if !batch.verify_crc() {
                return Err(foreign("the batch has a wrong checksum".into()));
            }
            if info.base_offset < next || info.last_offset_delta < 0 {
                return Err(foreign(format!("the batch begins at offset {}", info.base_offset)));
            }
            let role = match EndMarker::read(&batch).map_err(|error| foreign(error.to_string()))? {
                Some(marker) => TransactionRole::Marker(marker),
                // The cleaner has emptied this marker. It only says that the transaction ended.
                None if info.attributes.is_control() => TransactionRole::Marker(EndMarker {
                    producer_id: info.producer_id,
                    producer_epoch: info.producer_epoch,
                    end: TransactionEnd::Commit,
                    coordinator_epoch: self.state().producers.coordinator_epoch(info.producer_id),
                    needs_new_epoch: false,
                }),
                None => TransactionRole::Records,
            };
            let outcome = Outcome::Appended { base_offset: info.base_offset, append_time: TimestampMs::NONE };
            batches.push(LeaderBatch { role, outcome, ..LeaderBatch::new(batch.bytes(), info) });
            records = &records[batch.bytes().len()..];
            next = info.next_offset();
        }
    }

    /// Appends as many of the batches as fit into one segment and have the same leader epoch. Returns their number.
    fn append_fetched(&mut self, batches: &mut [LeaderBatch<'_>], now: TimestampMs) -> Result<usize, FollowError> {
        if self.log().is_offline() {
            return Err(AppendError::Offline.into());
        }
        if !self.log().has_files() {
            self.create_files_for_append(&batches[0].info, now)?;
        }
        let first = &batches[0].info;
        let (epoch, base_offset) = (first.leader_epoch, first.base_offset);
        let log_end = self.positions().log_end.offset;
        if !self.log().epochs.read().covers(epoch, log_end) {
            let assigned = self.log().epochs.write().follow(EpochStart { epoch, start: base_offset }, log_end);
            assigned.inspect_err(|error| self.log().take_offline(error)).map_err(FollowError::Epochs)?;
            self.state().positions.leader_epoch = epoch;
        }
        let mut limits = self.state().limits(now);
        if !limits.allow(0, first) {
            if index::relative(log_end, first.last_offset()).is_none() {
                self.roll_across_gap(base_offset, now)?;
            } else {
                self.roll_for_append(now)?;
            }
            limits = self.state().limits(now);
        }
        let mut headers = std::mem::take(&mut self.state().headers);
        headers.clear();
        let (mut bytes, mut done, mut next_offset) = (0, 0, base_offset);
        for LeaderBatch { bytes: batch, info, .. } in &*batches {
            if info.leader_epoch != epoch || (bytes > 0 && !limits.allow(bytes, info)) {
                break;
            }
            let state = self.state();
            state.producers.prepare(&mut state.pending, info);
            headers.extend_from_slice(&batch[..HEADER_BYTES]);
            next_offset = info.next_offset();
            bytes += u64::from(info.size_bytes);
            done += 1;
        }
        let stored = &batches[..done];
        self.store(stored.iter(), &headers, bytes, now)?;
        self.publish_batches(stored.iter(), next_offset, bytes)?;
        self.log().copied_end.store(next_offset.0, Ordering::Relaxed);
        self.state().headers = headers;
        Ok(done)
    }
}
