//! The assignor `sticky`: it spreads tasks evenly, and leaves them where their state is.
//!
//! Invariants:
//! * Every task is active on one member.
//! * When a member is new, the numbers of active tasks of any two members differ by at most one, and no process has more than its share
//!   of them, rounded up. A task moves only if that requires it, and to a process that has its state, if one has room.
//!   After a restart, tasks also return to their processes.
//! * Otherwise no task moves, and those of departed members continue where their standbys are. The standbys of a process are spread over
//!   the others, so that this keeps the balance as far as possible.
//! * A task with state has as many standbys as the group wants, or one in every other process. No process has two copies of a task.
//! * The time grows with the number of copies and reported offsets, times a logarithm.
//!
//! Source: KIP-1071 for the aims. Apache Kafka's `StickyTaskAssignor` distributes differently.

use super::tasks::{TaskId, TaskOffsets, Tasks};
use super::topics::ConfiguredSubtopology;
use crate::types::PartitionIndex;
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap, HashSet};
use std::sync::Arc;

/// The processes that are considered for one standby.
const CHOICES_MAX: usize = 64;

/// A member as the assignor sees it.
pub(super) struct Candidate<'a> {
    pub process: &'a str,
    /// Its last target assignment; `None` if it is new.
    pub target: Option<&'a Tasks>,
    /// The tasks whose state it has on disk.
    pub offsets: Option<&'a TaskOffsets>,
    /// The active tasks of earlier members of its process.
    pub former: Option<&'a BTreeSet<TaskId>>,
}

/// A task and its copies. Members and processes are indexes.
struct Task {
    id: TaskId,
    has_state: bool,
    last_active: Option<usize>,
    last_standbys: Vec<usize>,
    /// A member of each process that ran it before a restart.
    homes: Vec<usize>,
    /// The members that have reported state, the newest first.
    reporters: Vec<(Reverse<i64>, usize)>,
    /// The member on which it is active, followed by its standbys.
    copies: Vec<usize>,
}

/// Where the standbys for the active tasks of each process are.
struct Spread {
    /// How many each process needs.
    standbys: Vec<usize>,
    /// How many are placed, by the processes of the active task and of the standby.
    placed: HashMap<(usize, usize), usize>,
}

struct Assignor {
    tasks: Vec<Task>,
    /// The process of each member.
    process_of: Vec<usize>,
    /// The loads and indexes of the members of each process.
    processes: Vec<BTreeSet<(usize, usize)>>,
    has_new_member: bool,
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
            homes: Vec::new(),
            reporters: Vec::new(),
            copies: Vec::new(),
        }));
        ranges.insert(id, first..tasks.len());
    }
    let index = |task: &TaskId| ranges.get(&task.subtopology)?.clone().nth(usize::try_from(task.partition.0).ok()?);
    let mut processes = HashSet::new();
    for (member, candidate) in members.iter().enumerate() {
        if let Some(former) = candidate.former.filter(|_| processes.insert(candidate.process)) {
            former.iter().filter_map(index).for_each(|at| tasks[at].homes.push(member));
        }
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
        self.last_standbys.iter().chain(&self.homes).copied().chain(self.reporters.iter().map(|(_, member)| *member))
    }
}

impl Assignor {
    fn new(tasks: Vec<Task>, members: &[Candidate<'_>]) -> Assignor {
        let mut indexes = HashMap::new();
        let mut processes: Vec<BTreeSet<(usize, usize)>> = Vec::new();
        let mut process_of = Vec::with_capacity(members.len());
        for (member, candidate) in members.iter().enumerate() {
            let process = *indexes.entry(candidate.process).or_insert(processes.len());
            processes.resize_with(processes.len().max(process + 1), BTreeSet::new);
            processes[process].insert((0, member));
            process_of.push(process);
        }
        let extras = tasks.len() % members.len();
        Assignor {
            quota: tasks.len() / members.len(),
            extras,
            process_extras: processes.iter().map(|own| (extras * own.len()).div_ceil(members.len())).collect(),
            has_new_member: members.iter().any(|member| member.target.is_none()),
            loads: vec![0; members.len()],
            tasks,
            process_of,
            processes,
        }
    }

    /// Leaves tasks in their processes as far as these have room. A process first gives up the tasks that it did not run before a
    /// restart, and those whose state is in a process that needs more. Then come the highest partitions, so that it keeps some of each
    /// subtopology.
    fn keep_active_tasks(&mut self) {
        let mut last_loads = vec![0; self.processes.len()];
        self.tasks
            .iter()
            .filter_map(|task| task.last_active)
            .for_each(|member| last_loads[self.process_of[member]] += 1);
        let needs_more =
            |process: usize| last_loads[process] * self.loads.len() < self.tasks.len() * self.processes[process].len();
        let rank = |(at, task): (usize, &Task)| {
            let member = task.last_active?;
            let own = self.process_of[member];
            let is_away = task.homes.iter().all(|home| self.process_of[*home] != own);
            let is_wanted_by = |other: usize| self.process_of[other] != own && needs_more(self.process_of[other]);
            let goes_later = if is_away { task.homes.is_empty() } else { task.homes.iter().copied().any(is_wanted_by) };
            let tier = (is_away, goes_later, task.warm_members().any(is_wanted_by));
            Some((tier, task.id.partition, at, member))
        };
        let mut order: Vec<_> = self.tasks.iter().enumerate().filter_map(rank).collect();
        order.sort_unstable();
        for tier in order.chunk_by(|one, next| one.0 == next.0) {
            for &((is_away, ..), _, at, member) in tier {
                if is_away && self.has_new_member {
                    self.offer(at, self.tasks[at].homes.clone());
                }
                if self.tasks[at].copies.is_empty() && (!self.has_new_member || self.has_room(member)) {
                    self.activate(at, member);
                }
            }
            tier.iter().for_each(|&(.., at, member)| self.offer(at, vec![member]));
        }
    }

    /// Gives the remaining tasks to processes that have their state, or else to the members with the fewest tasks.
    fn place_active_tasks(&mut self) {
        let mut open: Vec<usize> = (0..self.tasks.len()).filter(|at| self.tasks[*at].copies.is_empty()).collect();
        // Tasks with fewer choices go first.
        open.sort_by_key(|at| (self.tasks[*at].homes.len(), self.tasks[*at].reporters.len()));
        open.iter().for_each(|at| self.offer(*at, self.tasks[*at].homes.clone()));
        for &at in &open {
            let task = &self.tasks[at];
            let standby = task
                .last_standbys
                .iter()
                .map(|member| self.least_loaded_beside(*member))
                .min_by_key(|member| self.loads[*member]);
            match standby.filter(|_| task.copies.is_empty() && !self.has_new_member) {
                Some(member) => self.activate(at, member),
                None => self.offer(at, task.warm_members().take(1).collect()),
            }
        }
        open.iter().for_each(|at| self.offer(*at, self.tasks[*at].warm_members().collect()));
        // Among equal loads, the rank lets processes take turns.
        let ranked = self.processes.iter().flat_map(|members| members.iter().map(|(_, member)| *member).enumerate());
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

    /// Activates a task that is still open in the first process of these members that has room.
    fn offer(&mut self, at: usize, members: Vec<usize>) {
        let found =
            members.into_iter().map(|member| self.least_loaded_beside(member)).find(|member| self.has_room(*member));
        if let Some(member) = found.filter(|_| self.tasks[at].copies.is_empty()) {
            self.activate(at, member);
        }
    }

    /// This member, unless another one in its process has a lower load. They share their state.
    fn least_loaded_beside(&self, member: usize) -> usize {
        let (load, other) = self.least_loaded(self.process_of[member]);
        if load < self.loads[member] { other } else { member }
    }

    fn least_loaded(&self, process: usize) -> (usize, usize) {
        *self.processes[process].first().expect("a process has members")
    }

    fn has_room(&self, member: usize) -> bool {
        let load = self.loads[member];
        load < self.quota || (load == self.quota && self.extras > 0 && self.process_extras[self.process_of[member]] > 0)
    }

    fn activate(&mut self, at: usize, member: usize) {
        if self.loads[member] >= self.quota {
            for left in [&mut self.extras, &mut self.process_extras[self.process_of[member]]] {
                *left = left.saturating_sub(1);
            }
        }
        self.add_copy(at, member);
    }

    fn add_copy(&mut self, at: usize, member: usize) {
        let process = &mut self.processes[self.process_of[member]];
        process.remove(&(self.loads[member], member));
        self.loads[member] += 1;
        process.insert((self.loads[member], member));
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
        let mut spread = Spread { standbys: vec![0; self.processes.len()], placed: HashMap::new() };
        stateful.iter().for_each(|at| spread.standbys[self.active_process(*at)] += copies - 1);
        for &at in &stateful {
            let task = &self.tasks[at];
            let warm: Vec<usize> = task.last_active.into_iter().chain(task.warm_members()).collect();
            for member in warm {
                let process = self.process_of[member];
                if self.tasks[at].copies.len() == copies || self.has_copy(at, process) {
                    continue;
                }
                // The threads of a failed instance expire one by one, and the later ones still need their standbys.
                let stays = !self.has_new_member && self.tasks[at].last_standbys.contains(&member);
                let member =
                    if stays || self.loads[member] < share { member } else { self.least_loaded_beside(member) };
                if stays || (self.loads[member] < share && self.is_below_share(&spread, at, process)) {
                    self.add_standby(&mut spread, at, member);
                }
            }
        }
        let mut by_load: BTreeSet<(usize, usize)> =
            (0..self.processes.len()).map(|process| (self.least_loaded(process).0, process)).collect();
        for at in stateful {
            while self.tasks[at].copies.len() < copies {
                let mut free = by_load.iter().copied().filter(|(_, process)| !self.has_copy(at, *process));
                let found =
                    free.clone().take(CHOICES_MAX).find(|(_, process)| self.is_below_share(&spread, at, *process));
                let (load, process) =
                    found.or_else(|| free.next()).expect("there are at least as many processes as copies");
                self.add_standby(&mut spread, at, self.least_loaded(process).1);
                by_load.remove(&(load, process));
                by_load.insert((self.least_loaded(process).0, process));
            }
        }
    }

    fn active_process(&self, at: usize) -> usize {
        self.process_of[self.tasks[at].copies[0]]
    }

    /// Whether a process has less than its share of the standbys for the process that runs this task.
    fn is_below_share(&self, spread: &Spread, at: usize, process: usize) -> bool {
        let active = self.active_process(at);
        let other_members = self.loads.len() - self.processes[active].len();
        spread.placed.get(&(active, process)).unwrap_or(&0) * other_members
            < spread.standbys[active] * self.processes[process].len()
    }

    fn add_standby(&mut self, spread: &mut Spread, at: usize, member: usize) {
        *spread.placed.entry((self.active_process(at), self.process_of[member])).or_default() += 1;
        self.add_copy(at, member);
    }
}

#[cfg(test)]
mod tests;
