//! Plans the moves of replicas and leaders that even out a cluster.
//!
//! Invariants:
//! * necessary moves come first: away from drained brokers, to more replicas, and over more racks;
//! * no other move puts a partition on fewer racks, and each one lowers the sum of the squared loads, so repeated plans come to an end;
//! * a broker gets no more than its free space allows;
//! * the time grows with replicas × brokers.

use super::overview::{Overview, PartitionState};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

/// Disk use, bytes per second, and the number of replicas.
type Load = [f64; 3];

/// How much each kind of load counts.
const WEIGHTS: Load = [1.0, 0.1, 0.01];
/// Brokers that differ by less than this share of the average are even. Rates come from a short sample.
const TOLERANCES: Load = [0.05, 0.25, 0.1];
/// Lower averages count as these, so that a few bytes do not outweigh thousands of partitions.
const AVERAGES_MIN: Load = [1e6, 1e5, 1.0];
/// Moves may use this share of a broker's free space.
const FREE_SHARE_MAX: f64 = 0.8;
/// Without it, rounding would decide about equal loads, and differently in the next plan.
const MARGIN: f64 = 1.001;
const PASSES_MAX: usize = 16;

/// What a plan must achieve beside an even load.
#[derive(Clone, Debug, Default)]
pub struct Goals {
    /// Brokers that must end up without replicas.
    pub drained: BTreeSet<i32>,
    /// Partitions with fewer replicas get this many.
    pub replicas_min: usize,
    /// The most that all moves may copy.
    pub bytes_max: Option<u64>,
}

/// New replicas for a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    /// The topic and the number.
    pub partition: (String, i32),
    /// The replicas before, the preferred leader first.
    pub from: Vec<i32>,
    /// The replicas after.
    pub to: Vec<i32>,
    /// How much is copied.
    pub bytes: u64,
}

struct Planner<'a> {
    overview: &'a Overview,
    /// The brokers that may have replicas, with their loads relative to the average, and the bytes that they can still take.
    brokers: BTreeMap<i32, (Load, f64)>,
    averages: Load,
    bytes_left: u64,
}

/// Plans the moves.
///
/// # Errors
/// A broker is down, or a necessary move has no target.
pub fn plan(overview: &Overview, goals: &Goals) -> Result<Vec<Move>, String> {
    let mut all: Vec<_> =
        overview.partitions.iter().map(|(name, state)| (name, state, state.replicas.clone())).collect();
    all.sort_by_key(|(_, state, _)| Reverse(state.bytes()));
    let mut holders = overview.partitions.values().flat_map(|partition| &partition.replicas);
    if let Some(id) = holders.find(|id| !overview.is_up(**id) && !goals.drained.contains(id)) {
        return Err(format!("broker {id} is down; start it, or drain it"));
    }
    let mut planner = Planner::new(overview, goals);
    for ((topic, index), state, replicas) in &mut all {
        planner.make_necessary_moves(state, replicas, goals).ok_or_else(|| {
            format!("too few brokers are left for the replicas of {topic}-{index}, or they lack the disk space")
        })?;
    }
    for _ in 0..PASSES_MAX {
        if !all.iter_mut().fold(false, |has_moved, (_, state, replicas)| has_moved | planner.even_out(state, replicas))
        {
            break;
        }
    }
    all.sort_by_key(|(_, state, _)| Reverse(state.bytes_per_second));
    spread_leaders(all.iter_mut().map(|(.., replicas)| replicas).collect(), &goals.drained);
    all.sort_by_key(|(name, ..)| *name);
    Ok(all.into_iter().filter_map(|(name, state, to)| Move::new(name, state, to)).collect())
}

/// Plans the moves after which each partition of a topic has `count` replicas. No other replica moves, and no leader.
///
/// # Errors
/// There are too few brokers, or a replica that must stay is down.
pub fn plan_replicas(overview: &Overview, topic: &str, count: usize) -> Result<Vec<Move>, String> {
    let mut planner = Planner::new(overview, &Goals::default());
    let mut all: Vec<_> = overview.partitions.iter().filter(|((name, _), _)| name == topic).collect();
    all.sort_by_key(|(_, state)| Reverse(state.bytes()));
    let mut moves = Vec::new();
    for (name @ (_, index), state) in all.into_iter().filter(|(_, state)| state.replicas.len() != count) {
        if state.leader < 0 {
            return Err(format!("{topic}-{index} has no leader; see `klamm cluster health`"));
        }
        let mut replicas = state.replicas.clone();
        while replicas.len() > count {
            planner.remove_replica(state, &mut replicas);
        }
        if let Some(id) = replicas.iter().find(|id| !overview.is_up(**id)) {
            return Err(format!("broker {id} is down; start it, or drain it with `klamm cluster rebalance`"));
        }
        for place in replicas.len()..count {
            let to = planner.target(state, &replicas, &replicas).ok_or_else(|| {
                format!("too few brokers run for {count} replicas of {topic}-{index}, or they lack the disk space")
            })?;
            planner.place(state, &mut replicas, place, to);
        }
        moves.extend(Move::new(name, state, replicas));
    }
    moves.sort_by_key(|one| one.partition.1);
    Ok(moves)
}

impl Move {
    /// `None` if the partition has these replicas already.
    fn new(name: &(String, i32), state: &PartitionState, to: Vec<i32>) -> Option<Move> {
        let added = to.iter().filter(|id| !state.replicas.contains(id)).count() as u64;
        let from = state.replicas.clone();
        (from != to).then(|| Move { partition: name.clone(), from, to, bytes: added * state.bytes() })
    }
}

fn absolute_load(partition: &PartitionState) -> Load {
    [partition.bytes() as f64, partition.bytes_per_second as f64, 1.0]
}

impl<'a> Planner<'a> {
    fn new(overview: &'a Overview, goals: &Goals) -> Planner<'a> {
        let usable = overview.brokers.iter().filter(|(id, _)| !goals.drained.contains(id));
        let brokers: BTreeMap<_, _> = usable
            .filter_map(|(id, broker)| Some((*id, ([0.0; 3], broker.free_bytes? as f64 * FREE_SHARE_MAX))))
            .collect();
        let averages = std::array::from_fn(|kind| {
            let copies = |partition: &PartitionState| partition.replicas.len().max(goals.replicas_min) as f64;
            let total: f64 = overview.partitions.values().map(|one| absolute_load(one)[kind] * copies(one)).sum();
            (total / brokers.len().max(1) as f64).max(AVERAGES_MIN[kind])
        });
        let mut planner = Planner { overview, brokers, averages, bytes_left: goals.bytes_max.unwrap_or(u64::MAX) };
        for partition in overview.partitions.values() {
            partition.replicas.iter().for_each(|id| planner.add_load(*id, partition, 1.0));
        }
        planner
    }

    fn load(&self, partition: &PartitionState) -> Load {
        let load = absolute_load(partition);
        std::array::from_fn(|kind| load[kind] / self.averages[kind])
    }

    fn add_load(&mut self, id: i32, partition: &PartitionState, sign: f64) {
        let added = self.load(partition);
        if let Some((load, _)) = self.brokers.get_mut(&id) {
            load.iter_mut().zip(added).for_each(|(load, added)| *load += sign * added);
        }
    }

    /// Whether a broker's rack has one of these replicas.
    fn shares_rack(&self, id: i32, others: &[i32]) -> bool {
        let rack = |id: &i32| self.overview.brokers.get(id).and_then(|broker| broker.rack.as_ref());
        rack(&id).is_some_and(|own| others.iter().any(|other| rack(other) == Some(own)))
    }

    /// The best broker for another replica: in another rack than `staying` if possible, and with the lowest load.
    fn target(&self, partition: &PartitionState, replicas: &[i32], staying: &[i32]) -> Option<i32> {
        let added = self.load(partition);
        let bytes = partition.bytes() as f64;
        let free = self.brokers.iter().filter(|(id, (_, room))| !replicas.contains(id) && *room >= bytes);
        let rated = free.map(|(id, (load, _))| (self.shares_rack(*id, staying), weighted(added, *load), *id));
        rated.min_by(|one, two| one.0.cmp(&two.0).then(one.1.total_cmp(&two.1))).map(|(.., id)| id)
    }

    /// Replaces or adds the replica at a place. Returns `false` if that would copy too much.
    fn place(&mut self, partition: &PartitionState, replicas: &mut Vec<i32>, place: usize, to: i32) -> bool {
        let Some(left) = self.bytes_left.checked_sub(partition.bytes()) else { return false };
        self.bytes_left = left;
        match replicas.get_mut(place) {
            Some(replica) => self.add_load(std::mem::replace(replica, to), partition, -1.0),
            None => replicas.push(to),
        }
        self.add_load(to, partition, 1.0);
        self.brokers.entry(to).and_modify(|(_, room)| *room -= partition.bytes() as f64);
        true
    }

    /// Removes the follower that is worth least: one that is down or behind, one that shares a rack, or else that with the most load.
    /// The preferred leader stays if it can.
    fn remove_replica(&mut self, partition: &PartitionState, replicas: &mut Vec<i32>) {
        let load = self.load(partition);
        let followers = (0..replicas.len()).filter(|place| replicas[*place] != partition.leader);
        let rated = followers.map(|place| {
            let id = replicas[place];
            let shares_rack = self.shares_rack(id, &self.staying(replicas, place));
            let rank = (!self.overview.is_up(id), !partition.isr.contains(&id), shares_rack, place > 0);
            (rank, self.brokers.get(&id).map_or(0.0, |(own, _)| weighted(load, *own)), place)
        });
        let worst = rated.max_by(|one, two| one.0.cmp(&two.0).then(one.1.total_cmp(&two.1)));
        let (.., place) = worst.expect("at least one replica remains, so there is a follower");
        self.add_load(replicas.remove(place), partition, -1.0);
    }

    fn make_necessary_moves(
        &mut self,
        partition: &PartitionState,
        replicas: &mut Vec<i32>,
        goals: &Goals,
    ) -> Option<()> {
        for place in 0..replicas.len().max(goals.replicas_min) {
            let current = replicas.get(place).copied();
            let staying = self.staying(replicas, place);
            let target = match current.filter(|id| !goals.drained.contains(id)) {
                None => Some(self.target(partition, replicas, &staying)?),
                Some(id) if self.shares_rack(id, &replicas[..place]) => {
                    self.target(partition, replicas, &staying).filter(|to| !self.shares_rack(*to, &staying))
                }
                Some(_) => None,
            };
            if let Some(to) = target {
                self.place(partition, replicas, place, to);
            }
        }
        Some(())
    }

    /// The replicas at the other places that are not drained.
    fn staying(&self, replicas: &[i32], place: usize) -> Vec<i32> {
        let is_staying = |id: &&i32| Some(*id) != replicas.get(place) && self.brokers.contains_key(id);
        replicas.iter().filter(is_staying).copied().collect()
    }

    /// Moves a replica of a partition to a broker with less load, if that helps. Only one moves: old and new brokers then share partitions,
    /// so that leaders can be spread over both.
    fn even_out(&mut self, partition: &PartitionState, replicas: &mut Vec<i32>) -> bool {
        let load = self.load(partition);
        let pressure = |place: &usize| self.brokers.get(&replicas[*place]).map_or(0.0, |(own, _)| weighted(load, *own));
        let mut places: Vec<usize> = (0..replicas.len()).collect();
        places.sort_by(|one, two| pressure(two).total_cmp(&pressure(one)));
        for place in places {
            let from = replicas[place];
            let staying = self.staying(replicas, place);
            let (Some(to), Some((source, _))) = (self.target(partition, replicas, &staying), self.brokers.get(&from))
            else {
                continue;
            };
            let gap: Load = std::array::from_fn(|kind| source[kind] - self.brokers[&to].0[kind]);
            let is_gain = weighted(load, gap) > weighted(load, load) * MARGIN;
            let is_uneven =
                (0..gap.len()).any(|kind| load[kind] > 0.0 && gap[kind] > TOLERANCES[kind].max(load[kind]) * MARGIN);
            let keeps_racks = self.shares_rack(to, &staying) <= self.shares_rack(from, &staying);
            if is_gain && is_uneven && keeps_racks && self.place(partition, replicas, place, to) {
                return true;
            }
        }
        false
    }
}

fn weighted(one: Load, two: Load) -> f64 {
    (0..WEIGHTS.len()).map(|kind| WEIGHTS[kind] * one[kind] * two[kind]).sum()
}

/// Reorders replicas until brokers are the preferred leaders of equally many partitions, as far as their replicas allow.
fn spread_leaders(mut all: Vec<&mut Vec<i32>>, drained: &BTreeSet<i32>) {
    all.retain(|replicas| !replicas.is_empty());
    let mut leaders: BTreeMap<i32, usize> = drained.iter().map(|id| (*id, usize::MAX / 2)).collect();
    all.iter().for_each(|replicas| *leaders.entry(replicas[0]).or_default() += 1);
    for _ in 0..PASSES_MAX {
        for replicas in &mut all {
            let count = |place: &usize| leaders.get(&replicas[*place]).copied().unwrap_or(0);
            let best = (0..replicas.len()).min_by_key(count).expect("there is a replica");
            if count(&best) + 1 < count(&0) {
                *leaders.entry(replicas[0]).or_default() -= 1;
                *leaders.entry(replicas[best]).or_default() += 1;
                replicas.swap(0, best);
            }
        }
    }
}
