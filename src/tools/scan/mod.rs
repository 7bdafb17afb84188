//! The one way in which the command line and the console read records.
//!
//! A [`Scan`] reads a [`Selection`] from the leaders, shows each record to a [`Visitor`], and ends with a [`Verdict`]. The visitor
//! decodes, masks and filters, because the command line and the console do that with different means.
//!
//! Invariants:
//! * each selected offset was examined, lies in a gap, or lies behind the cursor;
//! * the end of a partition is at most the high watermark that its leader had at the start;
//! * memory does not grow with the number of records that are read, except for the keys of `latest_per_key`;
//! * a wait for a leader or a response ends after the router's timeout. Only a live scan waits longer, for an election.

mod backward;
mod bounds;
mod cursor;
mod forward;
mod gaps;
mod lane;
mod run;
mod selection;
mod source;
mod transactions;
mod verdict;
mod visitor;
mod watch;

pub use crate::client::Outcome;
pub use crate::client::admin::Position;
pub use cursor::Cursor;
pub use selection::{Limits, Order, Selection, Transactions};
pub use source::Source;
pub use verdict::{Cause, Gap, Verdict};
pub use visitor::{Examined, Flow, Progress, Record, Visitor, Wait};

use crate::client::{Error, Router};
use run::{Halt, Run};

/// A read of a selection. In the console, run it on a thread of its own with `block_on`, so that the visitor may block.
pub struct Scan {
    router: Router,
    selection: Selection,
    cursor: Cursor,
    progress: Progress,
    /// Why the offsets of partitions are unknown, or why the cursor is of no use.
    unresolved: Vec<Gap>,
}

impl Scan {
    /// Looks up the partitions and their offsets. With the cursor of an earlier scan of this selection, it continues there.
    ///
    /// # Errors
    /// No broker responds, a named topic or partition does not exist, or the user may not describe it.
    pub async fn new(router: Router, selection: Selection, cursor: Option<Cursor>) -> Result<Scan, Error> {
        let (cursor, unresolved) = bounds::find(&router, &selection, cursor).await?;
        Ok(Scan { router, selection, cursor, progress: Progress::default(), unresolved })
    }

    /// Reads until the end, a limit or a stop.
    ///
    /// # Errors
    /// Those of the visitor. The [cursor](Scan::cursor) is valid afterwards, and also if this future is dropped at a checkpoint.
    pub async fn run<V: Visitor>(&mut self, limits: Limits, visitor: &mut V) -> Result<Verdict, V::Error> {
        let mut run = Run::new(self, limits, visitor);
        if let Err(Halt::Failed(error)) = run.read().await {
            return Err(error);
        }
        let gaps = run.gaps.into_vec();
        Ok(if !gaps.is_empty() {
            Verdict::Incomplete(gaps, self.cursor.clone())
        } else if self.cursor.is_at_end() && !self.selection.is_live() {
            Verdict::Complete
        } else {
            Verdict::More(self.cursor.clone())
        })
    }

    /// The gaps that are known before the first read: partitions whose leader is missing or fails, and a replaced topic.
    pub fn known_gaps(&self) -> &[Gap] {
        &self.unresolved
    }

    /// What is left to read.
    pub fn cursor(&self) -> &Cursor {
        &self.cursor
    }

    pub fn progress(&self) -> Progress {
        self.progress
    }
}
