//! The caller's part of a scan: conditions, output, rights and quotas.

use super::{Cause, Cursor, Gap};
use crate::client::{self, Outcome, Partition};
use crate::record::{BatchInfo, RecordView};

/// Examines the records of a scan, and takes those that match. An error ends the scan before the record or gap that caused it.
pub trait Visitor {
    /// What is kept of a matching record until its turn.
    type Item;
    type Error;

    /// Decodes and masks a record, and applies the conditions. If partitions are merged by timestamp, a record may be
    /// examined twice, and a match may never be taken.
    fn examine(&mut self, record: &Record<'_>) -> Result<Examined<Self::Item>, Self::Error>;

    /// Receives the matches in the selected order.
    fn take(&mut self, item: Self::Item) -> Result<(), Self::Error>;

    /// Called before the records of each response are examined, without a merge by timestamp also after them, and five times a second while the scan waits. It is the place to
    /// check rights, pause for a quota and report progress. All matches that the cursor has passed were taken.
    fn checkpoint(&mut self, _: Progress, _: &Cursor) -> impl Future<Output = Result<Flow, Self::Error>> {
        async { Ok(Flow::Continue) }
    }

    /// Called when a gap is found; the verdict has it too. If the scan stops here, its cursor stays before the gap.
    fn gap(&mut self, _: &Gap) -> Result<Flow, Self::Error> {
        Ok(Flow::Continue)
    }

    /// Called once for each reason why the scan waits.
    fn waits(&mut self, _: Wait<'_>) {}
}

/// A record as it is stored.
#[derive(Clone, Copy)]
pub struct Record<'a> {
    pub partition: &'a Partition,
    pub offset: i64,
    /// In milliseconds since 1970.
    pub timestamp: i64,
    pub batch: &'a BatchInfo,
    pub stored: &'a RecordView<'a>,
    /// `None` outside of transactions. Always pending with [`Transactions::Ignored`](super::Transactions::Ignored).
    pub outcome: Option<Outcome>,
}

/// What a visitor has found out about a record.
#[derive(Debug)]
pub enum Examined<T> {
    Match(T),
    NoMatch,
    /// It cannot tell. The scan continues behind the record if the cause [is final](Cause::is_final), and otherwise ends before it.
    Gap(Cause),
    /// The scan ends before this record. One response can have millions of records, so a checkpoint may come too late.
    Stop,
}

/// Whether a scan continues.
#[derive(Debug)]
pub enum Flow {
    Continue,
    /// It ends, and what is left lies behind its cursor.
    Stop,
    /// It ends with a gap.
    Abort(Cause),
}

/// How much a scan has read. [`Cursor::offsets_left`] has the rest.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// The records that were examined.
    pub records: u64,
    /// The records of which only the key was read, to find the latest ones.
    pub keys: u64,
    /// The size of the batches that were read, in both passes.
    pub bytes: u64,
}

/// Why a scan waits.
#[derive(Clone, Copy, Debug)]
pub enum Wait<'a> {
    /// A live scan has found no leader for these partitions. It reads the others meanwhile.
    NoLeader(&'a [Partition]),
    /// The search for a leader that has moved or failed takes long, with this error.
    Retrying(&'a client::Error),
    /// A transaction that began at this offset holds records back.
    OpenTransaction(&'a Partition, i64),
}
