//! Reads the dead letters of a partition step by step, and ends it at the first one that must wait or exceeds a limit.

use super::outcome::{Entry, Error, Obstacle, Outcome, Reason, Step};
use super::select::Selected;
use super::{Redrive, Scanner, SourcePartition};
use crate::client::{self, Refused};
use crate::record::{BatchBuilder, BatchView, DECOMPRESSED_BYTES_MAX, RecordView};
use crate::scan::{
    Cause, Cursor, Examined, Flow, Gap, Limits, Order, Progress, Record, Scan, Selection, Source, Visitor, Wait,
};
use crate::types::{Offset, TimestampMs};
use crate::wire::ErrorCode;
use std::time::Instant;

/// Turns the responses of a scan into steps, and passes each to `on_step`.
struct Steps<'a, 'b, F> {
    scanner: &'a mut Scanner<'b>,
    /// Sorted by partition.
    sources: &'a mut [SourcePartition],
    /// For each source, the offset at which its next step begins.
    positions: Vec<i64>,
    /// Those of the current response.
    letters: Vec<StoredLetter>,
    budget: Budget,
    on_step: F,
}

/// A dead letter that waits for its step, in which its origin can be fetched.
struct StoredLetter {
    offset: i64,
    timestamp: i64,
    /// A batch with only this record.
    batch: Vec<u8>,
}

/// What is left of the limits of a preview or run.
struct Budget {
    letters: usize,
    deadline: Option<Instant>,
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
        let show_step = async |_: &Scanner<'_>, source: &mut SourcePartition, step: Step| -> Result<(), Error> {
            let superseded =
                step.entries.iter().filter(|entry| matches!(entry.outcome, Outcome::Skip(Reason::Superseded)));
            source.superseded.extend(superseded.map(|entry| entry.offset));
            step.entries.into_iter().for_each(&mut show);
            Ok(())
        };
        self.each_step(deadline, show_step).await
    }

    /// Reads all partitions, and lowers the end of each to where its steps have ended. Returns `false` if a limit is the reason.
    pub(super) async fn each_step(
        &mut self,
        deadline: Option<Instant>,
        on_step: impl AsyncFnMut(&Scanner<'_>, &mut SourcePartition, Step) -> Result<(), Error>,
    ) -> Result<bool, Error> {
        let Redrive { scanner, sources } = self;
        scanner.latest = Default::default();
        scanner.originals = Default::default();
        let positions: Vec<i64> = sources.iter().map(|source| scanner.first_offset(source)).collect();
        let partitions = || sources.iter().map(|source| source.partition.clone());
        let selection = Selection {
            starts: partitions().zip(positions.iter().copied()).collect(),
            ends: partitions().zip(sources.iter().map(|source| source.end)).collect(),
            order: Order::ByPartition,
            transactions: scanner.options.isolation.into(),
            ..Selection::new(Source::Partitions(partitions().collect()))
        };
        let mut scan = Scan::new(scanner.options.router.clone(), selection, None).await?;
        let limits = Limits { transaction_wait: scanner.options.transaction_wait, ..Limits::default() };
        let budget = Budget { letters: scanner.options.letters_max, deadline };
        let mut steps = Steps { scanner, sources, positions, letters: Vec::new(), budget, on_step };
        let verdict = scan.run(limits, &mut steps).await?;
        steps.finish(verdict.gaps()).await?;
        Ok(!steps.budget.is_used_up())
    }
}

impl<F: AsyncFnMut(&Scanner<'_>, &mut SourcePartition, Step) -> Result<(), Error>> Steps<'_, '_, F> {
    /// Reports the open transactions that the steps have reached, and ends each partition after its last step.
    async fn finish(&mut self, gaps: &[Gap]) -> Result<(), Error> {
        for gap in gaps.iter().filter(|gap| matches!(gap.cause, Cause::OpenTransaction { .. })) {
            let offset = gap.offsets.start;
            if let Some(source) = self.sources.iter_mut().find(|source| source.partition == gap.partition)
                && offset < source.end
            {
                let mut step = Step { partition: source.partition.1, entries: Vec::new(), until: offset };
                step.wait_at(offset, Obstacle::OwnTransaction);
                (self.on_step)(self.scanner, source, step).await?;
            }
        }
        for (source, position) in self.sources.iter_mut().zip(&self.positions) {
            source.end = source.end.min(*position);
        }
        Ok(())
    }

    /// Whether a partition has ended before this offset, at a dead letter that must wait.
    fn has_ended(&self, partition: &client::Partition, offset: i64) -> bool {
        let at = self.sources.binary_search_by(|source| source.partition.cmp(partition));
        at.is_ok_and(|at| self.sources[at].end <= offset)
    }
}

impl<F: AsyncFnMut(&Scanner<'_>, &mut SourcePartition, Step) -> Result<(), Error>> Visitor for Steps<'_, '_, F> {
    type Item = StoredLetter;
    type Error = Error;

    fn examine(&mut self, record: &Record<'_>) -> Result<Examined<StoredLetter>, Error> {
        if self.has_ended(record.partition, record.offset) {
            return Ok(Examined::NoMatch);
        }
        let RecordView { key, value, headers, .. } = *record.stored;
        let mut batch = BatchBuilder::new(Offset::ZERO);
        batch.append_with_raw_headers(TimestampMs(0), key, value, &headers.collect::<Vec<_>>());
        Ok(Examined::Match(StoredLetter {
            offset: record.offset,
            timestamp: record.timestamp,
            batch: batch.build().into(),
        }))
    }

    fn take(&mut self, letter: StoredLetter) -> Result<(), Error> {
        self.letters.push(letter);
        Ok(())
    }

    /// A checkpoint follows each response, so the cursor has moved in at most one partition.
    async fn checkpoint(&mut self, _: Progress, cursor: &Cursor) -> Result<Flow, Error> {
        for (partition, left) in cursor.ranges() {
            let Ok(at) = self.sources.binary_search_by(|source| source.partition.cmp(partition)) else { continue };
            let source = &mut self.sources[at];
            let until = left.start.min(source.end);
            if self.positions[at] < until {
                let letters = std::mem::take(&mut self.letters);
                let step = self.scanner.step(source, &letters, until, &mut self.budget).await?;
                self.positions[at] = step.until;
                (self.on_step)(self.scanner, source, step).await?;
            }
        }
        Ok(if self.budget.is_used_up() { Flow::Stop } else { Flow::Continue })
    }

    fn gap(&mut self, gap: &Gap) -> Result<Flow, Error> {
        let is_needed = gap.cause.ends_scan() || !self.has_ended(&gap.partition, gap.offsets.start);
        if is_needed && !matches!(gap.cause, Cause::OpenTransaction { .. }) {
            Err(gap.into())
        } else {
            Ok(Flow::Continue)
        }
    }

    fn waits(&mut self, wait: Wait<'_>) {
        (self.scanner.options.on_wait)(wait);
    }
}

impl Scanner<'_> {
    fn first_offset(&self, source: &SourcePartition) -> i64 {
        if self.selection.includes_sent { source.offsets.start } else { source.progress.next_offset() }
    }

    /// Finds out what becomes of the dead letters before `until`. If the step ends earlier, so does its partition.
    async fn step(
        &mut self,
        source: &mut SourcePartition,
        letters: &[StoredLetter],
        until: i64,
        budget: &mut Budget,
    ) -> Result<Step, Error> {
        let mut step = Step { partition: source.partition.1, entries: Vec::new(), until };
        for letter in letters {
            if letter.offset >= step.until {
                break;
            }
            match self.outcome(source, letter).await? {
                Some(Outcome::Wait(obstacle)) => step.wait_at(letter.offset, obstacle),
                Some(outcome) => step.add(letter.offset, outcome),
                None => {}
            }
            if budget.is_late() {
                step.end_at(letter.offset + 1);
            }
        }
        self.check_targets(source, &mut step).await?;
        budget.spend(&mut step);
        self.check_transactions(source, &mut step).await?;
        self.check_newer_values(&mut step).await?;
        self.originals.skip_duplicates(&mut step);
        if step.until < until {
            source.end = step.until;
        }
        Ok(step)
    }

    /// `None` if the dead letter is not selected. Fetches its origin if the selection needs that.
    async fn outcome(&mut self, source: &SourcePartition, letter: &StoredLetter) -> Result<Option<Outcome>, Error> {
        let batch = BatchView::parse(&letter.batch).and_then(|batch| batch.records(DECOMPRESSED_BYTES_MAX));
        let mut records = batch.expect("a batch that was just built is valid");
        let record = records.next_record().and_then(Result::ok).expect("the batch has a record");
        loop {
            let origin = match self.select(&source.progress, letter.offset, &record, letter.timestamp)? {
                Selected::No => return Ok(None),
                Selected::Yes(outcome) => return Ok(Some(outcome)),
                Selected::Unknown(origin) => origin,
            };
            match self.origins.fetch(&self.admin, &origin).await {
                Ok(true) => {}
                Ok(false) => return Ok(Some(Outcome::Skip(Reason::Gone))),
                Err(error) if error.is_no_leader() => {
                    return Ok(Some(Outcome::Wait(Obstacle::NoLeader(origin.partition))));
                }
                Err(error) => return Err(Error::at(&origin.partition, origin.offset)(error)),
            }
        }
    }
}

impl From<&Gap> for Error {
    fn from(gap: &Gap) -> Error {
        let cause = match &gap.cause {
            Cause::Failed(error) => error.clone(),
            Cause::Damage(damaged) => damaged.clone().into(),
            Cause::NoLeader => client::Error::no_leader(&gap.partition.0, gap.partition.1),
            cause => {
                let what = format!("could not read {}", gap.place());
                Refused { what, code: ErrorCode::OffsetOutOfRange.code(), message: Some(cause.to_string()) }.into()
            }
        };
        Error::at(&gap.partition, gap.offsets.start)(cause)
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
