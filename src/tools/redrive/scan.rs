//! Reads the dead letters of a partition step by step, and ends it at the first one that must wait or exceeds a limit.

use super::dead_letter::Origin;
use super::origins::fetch_unless_gone;
use super::outcome::{Entry, Error, Obstacle, Outcome, Reason, Step};
use super::select::Selected;
use super::{Redrive, Scanner, SourcePartition};
use crate::client::admin::BatchRead;
use crate::client::{self, Chunk, Partition, Refused};
use crate::wire::ErrorCode;
use std::cell::Cell;
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

const READ_BYTES: i32 = 512 << 10;
/// A shorter wait for a leader is normal, and is not reported.
const QUIET_TIME: Duration = Duration::from_secs(1);

/// What is left of the limits of a preview or run.
pub(super) struct Budget {
    pub(super) letters: usize,
    pub(super) deadline: Option<Instant>,
}

impl Budget {
    fn is_late(&self) -> bool {
        self.deadline.is_some_and(|deadline| Instant::now() >= deadline)
    }

    fn is_used_up(&self) -> bool {
        self.letters == 0 || self.is_late()
    }

    /// Counts the dead letters of a step, and ends it after the last one that the limit allows.
    fn spend(&mut self, step: &mut Step) {
        // Those of missing topics are found again by each preview, and must not use up its limit.
        let counted = step.entries.iter().filter(|entry| matches!(entry.outcome, Outcome::Send(_) | Outcome::Skip(_)));
        let offsets: Vec<i64> = counted.map(|entry| entry.offset).take(self.letters).collect();
        self.letters -= offsets.len();
        if let Some(last) = offsets.last().filter(|_| self.letters == 0) {
            step.end_at(last + 1);
        }
    }
}

impl Redrive<'_> {
    /// Calls `show` with each selected dead letter, by partition and offset. Returns `false` if a limit has ended the preview.
    pub async fn preview(&mut self, deadline: Option<Instant>, mut show: impl FnMut(Entry)) -> Result<bool, Error> {
        let mut budget = Budget { letters: self.scanner.options.letters_max, deadline };
        for source in &mut self.sources {
            let mut from = self.scanner.first_offset(source);
            while let Some(step) = self.scanner.next_step(source, from, &mut budget).await? {
                from = step.until;
                step.entries.into_iter().for_each(&mut show);
            }
            if source.has_open_transaction && source.end == source.offsets.end {
                let outcome = Outcome::Wait(Obstacle::OwnTransaction);
                show(Entry { partition: source.partition.1, offset: source.end, outcome });
            }
        }
        Ok(!budget.is_used_up())
    }
}

impl Scanner<'_> {
    pub(super) fn first_offset(&self, source: &SourcePartition) -> i64 {
        if self.selection.includes_sent { source.offsets.start } else { source.progress.next_offset() }
    }

    /// The selected dead letters of one response; `None` at the end of the partition, which this function can move forward.
    pub(super) async fn next_step(
        &mut self,
        source: &mut SourcePartition,
        from: i64,
        budget: &mut Budget,
    ) -> Result<Option<Step>, Error> {
        if from >= source.end || budget.is_used_up() {
            source.end = source.end.min(from);
            return Ok(None);
        }
        let chunk = self.read(&source.partition, from).await.map_err(Error::at(&source.partition, from))?;
        let until = chunk.next_offset.min(source.end);
        let mut step = Step { partition: source.partition.1, entries: Vec::new(), until };
        let mut next = from;
        // The selection stops at each dead letter whose origin must be fetched first.
        while let Some((offset, origin)) = self.select_from(next, source, &chunk, &mut step, budget)? {
            next = offset;
            match self.origins.fetch(&self.admin, &origin).await {
                Ok(true) => {}
                Ok(false) => {
                    step.add(offset, Outcome::Skip(Reason::Gone));
                    next += 1;
                    if budget.is_late() {
                        step.end_at(next);
                    }
                }
                Err(error) if error.is_no_leader() => step.wait_at(offset, Obstacle::NoLeader(origin.partition)),
                Err(error) => return Err(Error::at(&origin.partition, origin.offset)(error)),
            }
        }
        self.check_targets(source, &mut step).await?;
        budget.spend(&mut step);
        self.check_transactions(source, &mut step).await?;
        if step.until < until {
            source.end = step.until;
        }
        Ok(Some(step))
    }

    /// Reads dead letters. Waits for a leader that has moved or failed, for at most the router's timeout.
    async fn read(&self, partition: &Partition, offset: i64) -> Result<Chunk, client::Error> {
        let admin = &self.admin.with_quota_wait(self.options.quota_wait);
        let read = BatchRead { partition, offset, bytes_max: READ_BYTES, isolation: self.options.isolation };
        let attempt = || {
            admin.clear_unreachable();
            fetch_unless_gone(admin, read)
        };
        let report_at = Cell::new(Some(Instant::now() + QUIET_TIME));
        let is_transient = |error: &client::Error| {
            let is_transient = error.is_retriable() && error.error_code() != Some(ErrorCode::CorruptMessage);
            if is_transient && report_at.get().is_some_and(|at| at <= Instant::now()) {
                report_at.set(None);
                (self.options.on_wait)(error);
            }
            is_transient
        };
        self.options.router.retry(attempt, is_transient).await?.ok_or_else(|| {
            let what = format!("could not read {}-{} at offset {offset}", partition.0, partition.1);
            Refused { what, code: ErrorCode::OffsetOutOfRange.code(), message: None }.into()
        })
    }

    /// Adds the selected dead letters from an offset on to `step`. Stops at the first one whose origin was not read, and returns it.
    fn select_from(
        &self,
        from: i64,
        source: &SourcePartition,
        chunk: &Chunk,
        step: &mut Step,
        budget: &Budget,
    ) -> Result<Option<(i64, Origin)>, Error> {
        let mut result = Ok(None);
        chunk.each(|offset, batch, letter| {
            let offset = offset.0;
            if offset < from {
                return ControlFlow::Continue(());
            }
            if offset >= step.until {
                return ControlFlow::Break(());
            }
            match self.select(&source.progress, offset, letter, letter.timestamp(batch).0) {
                Ok(Selected::No) => {}
                Ok(Selected::Yes(outcome)) => step.add(offset, outcome),
                Ok(Selected::Unknown(origin)) => result = Ok(Some((offset, origin))),
                Err(error) => result = Err(error),
            }
            if !matches!(result, Ok(None)) {
                return ControlFlow::Break(());
            }
            if budget.is_late() {
                step.end_at(offset + 1);
            }
            ControlFlow::Continue(())
        })?;
        result
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_ends_with_its_budget_which_missing_topics_do_not_use() {
        let mut step = Step { partition: 0, entries: Vec::new(), until: 9 };
        step.add(0, Outcome::MissingTopic("t".into()));
        [2, 4, 6].into_iter().for_each(|offset| step.add(offset, Outcome::Skip(Reason::Gone)));
        let mut budget = Budget { letters: 5, deadline: None };
        budget.spend(&mut step);
        assert_eq!((step.until, budget.is_used_up()), (9, false));
        budget.spend(&mut step);
        assert_eq!((step.until, step.entries.len(), budget.is_used_up()), (5, 3, true));
    }
}
