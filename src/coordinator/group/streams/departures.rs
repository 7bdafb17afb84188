//! The tasks that members had when they left, by process. A process keeps its id as long as its state, so it should get them back.
//!
//! Invariant: this is only a hint for the assignor, and its size is limited.

use super::tasks::{TASKS_MAX, TaskId};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long after the return of a process the other instances may need to start.
const RESTART_TIME: Duration = Duration::from_secs(300);
const PROCESSES_MAX: usize = 1000;

#[derive(Debug, Default)]
pub(super) struct Departures(HashMap<Arc<str>, Departure>);

#[derive(Debug, Default)]
struct Departure {
    tasks: BTreeSet<TaskId>,
    left_at: Option<Instant>,
    returned_at: Option<Instant>,
}

impl Departures {
    pub(super) fn record_leave(&mut self, process: &Arc<str>, active: &BTreeSet<TaskId>, now: Instant) {
        // Instances without a volume never return.
        let tasks: usize = self.0.values().map(|departure| departure.tasks.len()).sum();
        if self.0.len() > PROCESSES_MAX || tasks > TASKS_MAX {
            self.0.clear();
        }
        let departure = self.0.entry(process.clone()).or_default();
        if departure.returned_at.take().is_some() {
            departure.tasks.clear();
        }
        departure.left_at = Some(now);
        departure.tasks.extend(active.iter().cloned());
    }

    pub(super) fn record_join(&mut self, process: &str, now: Instant) {
        if let Some(departure) = self.0.get_mut(process) {
            departure.returned_at.get_or_insert(now);
        }
    }

    pub(super) fn tasks(&self, process: &str, now: Instant) -> Option<&BTreeSet<TaskId>> {
        let departure = self.0.get(process)?;
        departure
            .returned_at
            .or(departure.left_at)
            .is_some_and(|at| now < at + RESTART_TIME)
            .then_some(&departure.tasks)
    }
}
