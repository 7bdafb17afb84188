//! Reads the stored state of a share partition, and makes it fit the log.
//!
//! Invariant: the window has no state for offsets whose records the log has lost. New records reuse these offsets.
//!
//! After the log has lost records, the group shows its old start offset until its next fetch. An export or a relative seek uses that one.

use super::{RETRY_PAUSE, SharePartition};
use crate::config::FirstOffset;
use crate::coordinator::share::{ShareState, StateError};
use crate::partition::Bound;
use crate::runtime::logging::{info, warn};
use crate::share_partition::window::{Window, length};
use crate::types::{Offset, TimestampMs, TopicPartition};
use tokio::time::sleep;

impl SharePartition {
    /// Reads the state and creates the window. Waits for as long as the share coordinator is unavailable.
    pub(super) async fn load(&self) -> Result<(), StateError> {
        let (group, TopicPartition { topic, partition }) = (&self.key.group, self.partition.topic_partition());
        let mut has_failed = false;
        let (start, stored) = loop {
            match self.read_state().await {
                Ok(Some(read)) => break read,
                Err(StateError::Unavailable(_)) if !std::mem::replace(&mut has_failed, true) => {
                    warn!(%group, %topic, %partition, "a queue delivers nothing until the leader of its partition of __share_group_state answers; see `klamm cluster health`");
                }
                Ok(None) | Err(StateError::Unavailable(_)) => {}
                Err(error) => return Err(error),
            }
            sleep(RETRY_PAUSE).await;
        };
        if has_failed {
            info!(%group, %topic, %partition, "a queue delivers again");
        }
        let mut state = self.state.lock();
        let mut window = Window::new(start, stored.ranges, state.settings.clone(), self.cx.waiting_memory.clone());
        window.totals = state.totals;
        (state.window, state.state_epoch) = ((!self.retired.is_cancelled()).then_some(window), stored.state_epoch);
        self.notify(&mut state);
        Ok(())
    }

    /// Reads the state. If it has no start offset, chooses one and stores it, so that a later leader does not choose a later one. Returns
    /// `None` if the log cannot provide it now.
    async fn read_state(&self) -> Result<Option<(Offset, ShareState)>, StateError> {
        let stored = self.cx.states.read(&self.key, self.leader_epoch).await?;
        if let Some(start) = stored.start {
            return self.fit_to_log(start, stored).await.map(Some);
        }
        let Some(start) = self.first_offset().await else { return Ok(None) };
        let chosen = ShareState {
            start: Some(start),
            finished: 0,
            ranges: Vec::new(),
            log_epoch: Some(self.leader_epoch),
            ..stored
        };
        self.cx.states.write(&self.key, &chosen).await?;
        Ok(Some((start, chosen)))
    }

    async fn first_offset(&self) -> Option<Offset> {
        let positions = self.partition.positions();
        let first_offset = self.settings().first_offset;
        let age = match first_offset {
            FirstOffset::Earliest => return Some(positions.log_start),
            FirstOffset::Latest => return Some(positions.high_watermark.offset),
            FirstOffset::Age(age) => i64::try_from(age.as_millis()).unwrap_or(i64::MAX),
        };
        let since = TimestampMs(self.cx.clock.now().0.saturating_sub(age).max(0));
        let search = || {
            self.partition.offset_for_timestamp(since, Bound::HighWatermark, crate::partition::Replica::Leader, None)
        };
        let found = self.cx.cold_reads.take().await.run_blocking(search).ok()?;
        Some(found.map_or(positions.high_watermark.offset, |found| found.offset))
    }

    /// Removes the part of the state that describes lost records, as after a power failure or an unclean election.
    async fn fit_to_log(&self, start: Offset, mut stored: ShareState) -> Result<(Offset, ShareState), StateError> {
        let end = self.end_of_known_records(&stored)?;
        let state_end = stored.ranges.iter().map(|(offsets, _)| offsets.end).fold(start, Offset::max);
        if state_end <= end {
            return Ok((start, stored));
        }
        let start = start.min(end);
        stored.ranges.retain_mut(|(offsets, _)| {
            *offsets = offsets.start.max(start)..offsets.end.min(end);
            offsets.start < offsets.end
        });
        let finished = stored.ranges.iter().filter(|(_, delivery)| delivery.state.is_finished());
        let finished = i32::try_from(finished.map(|(offsets, _)| length(offsets)).sum::<i64>()).unwrap_or(i32::MAX);
        let fitted = ShareState { start: Some(start), finished, log_epoch: Some(self.leader_epoch), ..stored };
        // A write can only add to a state. After a crash between the two steps, records below `end` are delivered again.
        self.cx.states.initialize(&self.key, fitted.state_epoch, fitted.start).await?;
        loop {
            match self.cx.states.write(&self.key, &fitted).await {
                Ok(()) => break,
                Err(StateError::Unavailable(_)) => sleep(RETRY_PAUSE).await,
                Err(error) => return Err(error),
            }
        }
        let group = &self.key.group;
        let TopicPartition { topic, partition } = self.partition.topic_partition();
        warn!(%group, %topic, %partition, offset = %end, "share group was ahead of the log; delivering all records from this offset");
        Ok((start, fitted))
    }

    /// The offset up to which the log has the records that the state was written for.
    fn end_of_known_records(&self, stored: &ShareState) -> Result<Offset, StateError> {
        let log_end = self.partition.positions().log_end.offset;
        let epoch = stored.log_epoch.unwrap_or(self.leader_epoch);
        let found = self.partition.end_of_epoch(epoch, Some(self.leader_epoch));
        Ok(found.map_err(|_| StateError::FencedLeaderEpoch)?.map_or(log_end, |found| found.end))
    }
}
