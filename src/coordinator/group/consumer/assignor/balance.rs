//! Moves partitions from members with many to members with few, until no move makes the group more even.
//!
//! The member with the most partitions gives one to a subscriber of the topic that has at least two fewer. If there is none, a subscriber
//! in between takes the partition and gives away another one, and so on along the shortest such path. If no path exists, all members that
//! the search has visited have at most one partition fewer, and none of their partitions can go to other members. They are done.
//!
//! When no path is left, the largest load is as small as possible, then the second largest, and so on (an optimal semi-matching).
//!
//! Invariant: the largest load of the members that are not done never grows. So a member that is too loaded to take a partition never
//! qualifies later, and [`Group::lightest`] need not notice when its load falls.

use super::uniform::Group;
use std::collections::BinaryHeap;

/// The topics and cohorts that the searches have visited.
struct Visited {
    topics: Vec<Step>,
    cohorts: Vec<Step>,
}

/// How a search reached a topic or cohort.
#[derive(Clone)]
struct Step {
    /// The number of the last search that visited it; [`DONE`] if later searches can skip it.
    search: usize,
    /// For a topic, the member that can give away one of its partitions. For a cohort, the topic of which a member can take one.
    from: usize,
}

const DONE: usize = usize::MAX;

impl Group {
    /// Balances the group as far as the subscriptions allow.
    pub fn balance(&mut self) {
        let step = Step { search: 0, from: 0 };
        let mut visited =
            Visited { topics: vec![step.clone(); self.topics.len()], cohorts: vec![step; self.cohorts.len()] };
        let loads = self.members.iter().enumerate().map(|(number, member)| (member.load, number));
        let mut by_load: BinaryHeap<(usize, usize)> = loads.collect();
        let fewest = self.members.iter().map(|member| member.load).min().unwrap_or(0);
        let mut search = 0;
        while let Some((load, heaviest)) = by_load.pop().filter(|(load, _)| *load > fewest + 1) {
            let member = &self.members[heaviest];
            if load != member.load || visited.cohorts[member.cohort].search == DONE {
                continue;
            }
            search += 1;
            let Some((taker, topic)) = self.find_taker(heaviest, &mut visited, search) else {
                visited.finish(search);
                continue;
            };
            self.pass_on(heaviest, taker, topic, &visited);
            by_load.extend([heaviest, taker].map(|member| (self.members[member].load, member)));
        }
    }

    /// Finds the nearest member with at least two partitions fewer than the heaviest one, and the topic of which it can take one. Among
    /// equally near members, the one with the fewest partitions wins.
    fn find_taker(&mut self, heaviest: usize, visited: &mut Visited, search: usize) -> Option<(usize, usize)> {
        let too_many = self.members[heaviest].load - 1;
        let mut givers = vec![heaviest];
        loop {
            let mut topics = Vec::new();
            for giver in givers {
                let held = self.members[giver].held.iter().filter(|(_, held)| !held.is_empty());
                topics
                    .extend(held.map(|(&topic, _)| topic).filter(|&topic| visited.topics[topic].is_new(search, giver)));
            }
            let takers = topics.iter().map(|&topic| (self.lightest(topic), topic));
            let ((load, taker), topic) = takers.min()?;
            if load < too_many {
                return Some((taker, topic));
            }
            givers = Vec::new();
            for topic in topics {
                for cohort in self.subscribers(topic).filter(|&cohort| visited.cohorts[cohort].is_new(search, topic)) {
                    givers.extend_from_slice(&self.cohorts[cohort].members);
                }
            }
        }
    }

    /// Moves one partition for each step of the path to the taker.
    fn pass_on(&mut self, heaviest: usize, mut taker: usize, mut topic: usize, visited: &Visited) {
        loop {
            let giver = visited.topics[topic].from;
            let member = &mut self.members[giver];
            let partition =
                member.held.get_mut(&topic).and_then(Vec::pop).expect("a giver has partitions of the topic");
            member.load -= 1;
            let cohort = member.cohort;
            self.give(taker, topic, partition);
            if giver == heaviest {
                return;
            }
            (taker, topic) = (giver, visited.cohorts[cohort].from);
        }
    }
}

impl Visited {
    /// Excludes everything that a search has visited from later ones.
    fn finish(&mut self, search: usize) {
        for step in self.topics.iter_mut().chain(&mut self.cohorts).filter(|step| step.search == search) {
            step.search = DONE;
        }
    }
}

impl Step {
    /// Marks the topic or cohort as visited. Returns false if the search has been here before, or can skip it.
    fn is_new(&mut self, search: usize, from: usize) -> bool {
        let is_new = self.search < search;
        if is_new {
            *self = Step { search, from };
        }
        is_new
    }
}
