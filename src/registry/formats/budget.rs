//! Limits the work of one request.

use super::{Verdict, refuse};
use crate::Error;
use std::cell::Cell;

const STEPS_MAX: usize = 2_000_000;
/// Named types can nest much deeper than the text of a schema.
const DEPTH_MAX: usize = 200;
const BYTES_PER_STEP: usize = 16;

#[derive(Default)]
pub(crate) struct Budget {
    steps: Cell<usize>,
    depth: Cell<usize>,
}

impl Budget {
    /// Counts the parsing of a text.
    pub(crate) fn read(&self, bytes: usize) -> Result<(), Error> {
        self.spend(bytes / BYTES_PER_STEP);
        self.check()
    }

    pub(crate) fn check(&self) -> Result<(), Error> {
        if self.steps.get() <= STEPS_MAX {
            return Ok(());
        }
        Err(Error::TooLarge(format!(
            "its check needs more than {STEPS_MAX} steps or {DEPTH_MAX} levels. Simplify it, delete old versions, or set the level NONE"
        )))
    }

    /// Returns whether steps are left.
    pub(super) fn spend(&self, steps: usize) -> bool {
        self.steps.set(self.steps.get().saturating_add(steps));
        self.steps.get() <= STEPS_MAX
    }

    /// Runs a comparison one level deeper, unless the budget is used up.
    pub(super) fn descend(&self, compare: impl FnOnce() -> Verdict) -> Verdict {
        if !self.spend(if self.depth.get() < DEPTH_MAX { 1 } else { usize::MAX }) {
            return refuse(String::new());
        }
        self.depth.set(self.depth.get() + 1);
        let verdict = compare();
        self.depth.set(self.depth.get() - 1);
        verdict
    }
}
