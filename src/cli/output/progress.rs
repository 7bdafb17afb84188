//! A line on the terminal that shows how far a long command is. Without a terminal, nothing is shown.

use crate::print::{clear_status, show_status};
use crate::types::text::count;
use std::cell::Cell;
use std::io::{IsTerminal, stderr};
use std::time::{Duration, Instant};

/// A command that is faster shows nothing.
const DELAY: Duration = Duration::from_secs(1);
const PAUSE: Duration = Duration::from_millis(200);

pub(crate) struct Progress {
    total: Option<u64>,
    done: Cell<u64>,
    since: Instant,
    /// `None` without a terminal.
    due_at: Cell<Option<Instant>>,
}

impl Progress {
    /// `total` is an upper bound for the records, if one is known.
    pub(crate) fn new(total: Option<u64>) -> Progress {
        let since = Instant::now();
        Progress {
            total,
            done: Cell::new(0),
            since,
            due_at: Cell::new(stderr().is_terminal().then_some(since + DELAY)),
        }
    }

    pub(crate) fn add(&self, records: u64) {
        let done = self.done.get() + records;
        self.done.set(done);
        if self.due_at.get().is_none_or(|at| Instant::now() < at) {
            return;
        }
        self.due_at.set(Some(Instant::now() + PAUSE));
        let per_second = (done as f64 / self.since.elapsed().as_secs_f64()).max(1.0);
        let left = self.total.map(|total| format!(", {:.0} s left", total.saturating_sub(done) as f64 / per_second));
        show_status(format_args!("{} records so far, {per_second:.0}/s{}", count(done), left.unwrap_or_default()));
    }

    /// Makes way for other output.
    pub(crate) fn postpone(&self) {
        clear_status();
        self.due_at.set(self.due_at.get().map(|_| Instant::now() + DELAY));
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        clear_status();
    }
}
