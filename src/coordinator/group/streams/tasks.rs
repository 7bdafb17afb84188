//! Tasks, and sets of them.
//!
//! Apache Kafka also defines warm-up tasks, but assigns none up to 4.4. Clients run them like standby tasks, and here they count as such.

use crate::types::PartitionIndex;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The largest number of tasks in a group.
pub const TASKS_MAX: usize = 200_000;

/// A subtopology with one partition of its input topics.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct TaskId {
    /// The id of the subtopology.
    pub subtopology: Arc<str>,
    /// The partition.
    pub partition: PartitionIndex,
}

/// The tasks of a member.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Tasks {
    /// The member processes their records.
    pub active: BTreeSet<TaskId>,
    /// The member keeps a copy of their state.
    pub standby: BTreeSet<TaskId>,
}

/// For each task, the sum of offsets in its changelogs.
pub type TaskOffsets = Arc<BTreeMap<TaskId, i64>>;

impl Tasks {
    pub(super) fn is_empty(&self) -> bool {
        self.active.is_empty() && self.standby.is_empty()
    }

    /// The active tasks, then the standby tasks.
    pub(super) fn iter(&self) -> impl Iterator<Item = &TaskId> {
        self.active.iter().chain(&self.standby)
    }

    pub(super) fn contains(&self, task: &TaskId) -> bool {
        self.active.contains(task) || self.standby.contains(task)
    }
}

/// The partitions of each subtopology, as requests and records list tasks.
pub fn by_subtopology(tasks: &BTreeSet<TaskId>) -> Vec<(&Arc<str>, Vec<PartitionIndex>)> {
    let mut lists: Vec<(&Arc<str>, Vec<PartitionIndex>)> = Vec::new();
    for task in tasks {
        match lists.last_mut() {
            Some((subtopology, partitions)) if **subtopology == task.subtopology => partitions.push(task.partition),
            _ => lists.push((&task.subtopology, vec![task.partition])),
        }
    }
    lists
}
