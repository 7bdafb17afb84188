//! The assignor `sticky`: it spreads tasks evenly, and leaves them where their state is.
//!
//! Invariants:
//! * Every task is active on one member. The numbers of active tasks of any two members differ by at most one, and no process has more
//!   than its share of them, rounded up.
//! * A task with state has as many standbys as the group wants, or one in every other process. No process has two copies of a task.
//! * An active task moves only if the balance requires it. It goes to a member that has its state, if one has room.
//! * The time grows with the number of copies and reported offsets, times a logarithm.
//!
//! Source: KIP-1071 for the aims. Apache Kafka's `StickyTaskAssignor` distributes differently.

use super::tasks::{TaskId, TaskOffsets, Tasks};
use super::topics::ConfiguredSubtopology;
use crate::types::PartitionIndex;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};
use std::sync::Arc;

/// A member as the assignor sees it.
pub(super) struct Candidate<'a> {
    pub process: &'a str,
    /// Its last target assignment.
    pub target: Option<&'a Tasks>,
    /// The tasks whose state it has on disk.
    pub offsets: Option<&'a TaskOffsets>,
}

/// A task and its copies. Members and processes are indexes.
struct Task {
    id: TaskId,
    has_state: bool,
    last_active: Option<usize>,
    last_standbys: Vec<usize>,
    /// The members that have reported state, the newest first.
    reporters: Vec<(Reverse<i64>, usize)>,
    /// The member on which it is active, followed by its standbys.
    copies: Vec<usize>,
}

struct Assignor {
    tasks: Vec<Task>,
    /// The process of each member.
    process_of: Vec<usize>,
    /// The members of each process.
    processes: Vec<Vec<usize>>,
    /// The number of copies that each member has so far.
    loads: Vec<usize>,
    /// Every member gets this many active tasks, and some get one more.
    quota: usize,
    /// How many members can still get one more, in the group and in each process.
    extras: usize,
    process_extras: Vec<usize>,
}

/// The target assignment of each member, of which there is at least one.
pub(super) fn assign(
    subtopologies: &BTreeMap<Arc<str>, ConfiguredSubtopology>,
    members: &[Candidate<'_>],
    standby_replicas: u32,
) -> Vec<Tasks> {
    let mut assignor = Assignor::new(tasks(subtopologies, members), members);
    assignor.keep_active_tasks();
    assignor.place_active_tasks();
    assignor.place_standbys(standby_replicas as usize);
    let mut targets = vec![Tasks::default(); members.len()];
    for task in assignor.tasks {
        for (place, member) in task.copies.into_iter().enumerate() {
            let target = &mut targets[member];
            let list = if place == 0 { &mut target.active } else { &mut target.standby };
            list.insert(task.id.clone());
        }
    }
    targets
}

/// All tasks, in the order of their ids.
fn tasks(subtopologies: &BTreeMap<Arc<str>, ConfiguredSubtopology>, members: &[Candidate<'_>]) -> Vec<Task> {
    let mut tasks = Vec::new();
    let mut ranges = HashMap::new();
    for (id, subtopology) in subtopologies {
        let first = tasks.len();
        tasks.extend((0..subtopology.task_count).map(|partition| Task {
            id: TaskId { subtopology: id.clone(), partition: PartitionIndex(partition) },
            has_state: subtopology.has_state,
            last_active: None,
            last_standbys: Vec::new(),
            reporters: Vec::new(),
            copies: Vec::new(),
        }));
        ranges.insert(id, first..tasks.len());
    }
    let index = |task: &TaskId| ranges.get(&task.subtopology)?.clone().nth(usize::try_from(task.partition.0).ok()?);
    for (member, candidate) in members.iter().enumerate() {
        if let Some(target) = candidate.target {
            target.active.iter().filter_map(index).for_each(|at| tasks[at].last_active = Some(member));
            target.standby.iter().filter_map(index).for_each(|at| tasks[at].last_standbys.push(member));
        }
        for (task, offset) in candidate.offsets.iter().flat_map(|offsets| offsets.iter()) {
            index(task).into_iter().for_each(|at| tasks[at].reporters.push((Reverse(*offset), member)));
        }
    }
    tasks.iter_mut().for_each(|task| task.reporters.sort_unstable());
    tasks
}

impl Task {
    /// The members that have its state, the best first.
    fn warm_members(&self) -> impl Iterator<Item = usize> {
        self.last_standbys.iter().copied().chain(self.reporters.iter().map(|(_, member)| *member))
    }
}

impl Assignor {
    fn new(tasks: Vec<Task>, members: &[Candidate<'_>]) -> Assignor {
        let mut indexes = HashMap::new();
        let mut processes: Vec<Vec<usize>> = Vec::new();
        let mut process_of = Vec::with_capacity(members.len());
        for (member, candidate) in members.iter().enumerate() {
            let process = *indexes.entry(candidate.process).or_insert(processes.len());
            processes.resize_with(processes.len().max(process + 1), Vec::new);
            processes[process].push(member);
            process_of.push(process);
        }
        let extras = tasks.len() % members.len();
        Assignor {
            quota: tasks.len() / members.len(),
            extras,
            process_extras: processes.iter().map(|own| (extras * own.len()).div_ceil(members.len())).collect(),
            loads: vec![0; members.len()],
            tasks,
            process_of,
            processes,
        }
    }

    /// Leaves tasks with their members as far as these have room. A member first gives up the tasks whose state is on a member that needs
    /// more, and then those with the highest partitions, so that it keeps some of each subtopology.
    fn keep_active_tasks(&mut self) {
        let mut last_loads = vec![0; self.loads.len()];
        self.tasks.iter().filter_map(|task| task.last_active).for_each(|member| last_loads[member] += 1);
        let mut order: Vec<usize> = (0..self.tasks.len()).collect();
        order.sort_by_cached_key(|at| {
            let task = &self.tasks[*at];
            let is_wanted = task.warm_members().any(|member| last_loads[member] < self.quota.max(1));
            (is_wanted, task.id.partition)
        });
        for at in order {
            if let Some(member) = self.tasks[at].last_active.filter(|member| self.has_room(*member)) {
                self.activate(at, member);
            }
        }
    }

    /// Gives the remaining tasks to members that have their state, or else to those with the fewest tasks.
    fn place_active_tasks(&mut self) {
        for at in 0..self.tasks.len() {
            let task = &self.tasks[at];
            let warm = task.warm_members().filter(|_| task.copies.is_empty()).find(|member| self.has_room(*member));
            warm.into_iter().for_each(|member| self.activate(at, member));
        }
        // Among equal loads, the rank lets processes take turns.
        let ranked = self.processes.iter().flat_map(|members| members.iter().copied().enumerate());
        let mut queue: BinaryHeap<_> =
            ranked.map(|(rank, member)| Reverse((self.loads[member], rank, member))).collect();
        for at in 0..self.tasks.len() {
            while self.tasks[at].copies.is_empty() {
                let Reverse((load, rank, member)) = queue.pop().expect("the members have room for all tasks");
                if self.has_room(member) {
                    self.activate(at, member);
                    queue.push(Reverse((load + 1, rank, member)));
                }
            }
        }
    }

    fn has_room(&self, member: usize) -> bool {
        let load = self.loads[member];
        load < self.quota || (load == self.quota && self.extras > 0 && self.process_extras[self.process_of[member]] > 0)
    }

    fn activate(&mut self, at: usize, member: usize) {
        if self.loads[member] == self.quota {
            self.extras -= 1;
            self.process_extras[self.process_of[member]] -= 1;
        }
        self.add_copy(at, member);
    }

    fn add_copy(&mut self, at: usize, member: usize) {
        self.loads[member] += 1;
        self.tasks[at].copies.push(member);
    }

    fn has_copy(&self, at: usize, process: usize) -> bool {
        self.tasks[at].copies.iter().any(|member| self.process_of[*member] == process)
    }

    /// Puts standbys on members that have the state and less than their share of copies, and the others where the load is lowest.
    fn place_standbys(&mut self, wanted: usize) {
        let copies = 1 + wanted.min(self.processes.len() - 1);
        let stateful: Vec<usize> = (0..self.tasks.len()).filter(|at| copies > 1 && self.tasks[*at].has_state).collect();
        let share = (self.tasks.len() + stateful.len() * (copies - 1)).div_ceil(self.loads.len());
        for &at in &stateful {
            let task = &self.tasks[at];
            let warm: Vec<usize> = task.last_active.into_iter().chain(task.warm_members()).collect();
            for member in warm {
                let is_needed = self.tasks[at].copies.len() < copies && !self.has_copy(at, self.process_of[member]);
                if is_needed && self.loads[member] < share {
                    self.add_copy(at, member);
                }
            }
        }
        let queue =
            |members: &Vec<usize>| members.iter().map(|member| Reverse((self.loads[*member], *member))).collect();
        let mut queues: Vec<BinaryHeap<Reverse<(usize, usize)>>> = self.processes.iter().map(queue).collect();
        let lowest = |queue: &BinaryHeap<Reverse<(usize, usize)>>| queue.peek().expect("a process has members").0.0;
        let mut by_load: BTreeSet<(usize, usize)> = queues.iter().map(lowest).zip(0..).collect();
        for at in stateful {
            while self.tasks[at].copies.len() < copies {
                let found = by_load.iter().copied().find(|(_, process)| !self.has_copy(at, *process));
                let (load, process) = found.expect("there are at least as many processes as copies");
                let Reverse((_, member)) = queues[process].pop().expect("a process has members");
                self.add_copy(at, member);
                queues[process].push(Reverse((load + 1, member)));
                by_load.remove(&(load, process));
                by_load.insert((lowest(&queues[process]), process));
            }
        }
    }
}

#[cfg(test)]
mod tests;
