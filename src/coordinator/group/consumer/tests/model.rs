//! A randomized test: members are slow, lose responses, leave, crash and return, while no partition may have two readers.

use super::*;
use crate::types::Random;
use std::collections::{BTreeMap, BTreeSet};

const CASES: u64 = 400;
/// After more, a member can be removed at its rebalance timeout.
const LOSSES_MAX: u8 = 4;
const STEPS: usize = 120;
const TOPICS: [&str; 3] = ["t", "u", "v"];

/// A client that reads its partitions until it receives a new assignment.
#[derive(Debug, Default)]
struct Client {
    epoch: i32,
    is_in: bool,
    reads: Partitions,
    /// The new assignment that the client has not adopted yet.
    target: Option<Partitions>,
    /// Like librdkafka, it finishes and reports one assignment before it looks at the newest one. Java changes its target at once.
    is_queueing: bool,
    queued: Option<Partitions>,
    topics: Vec<&'static str>,
    has_new_topics: bool,
    instance: Option<Arc<str>>,
    /// It has worked on an assignment since its last report.
    must_report: bool,
    /// It has noticed that its last request has had no response. librdkafka does not after a timeout.
    has_failed: bool,
    /// How many responses it has lost in a row.
    losses: u8,
}

impl Client {
    /// Like real clients, it reports its partitions only after it has worked on a new assignment, and sends all fields after a failure.
    fn heartbeat(&mut self, id: &str) -> HeartbeatRequest {
        // No broker could tell a report in the middle of an outdated assignment from the confirmation of the next one.
        while self.is_queueing && (self.must_report || self.has_failed) && self.target.is_some() {
            self.follow();
        }
        let request = if !self.is_in {
            join(id, &self.topics)
        } else if self.has_failed {
            full(id, self.epoch, &self.topics, &self.reads)
        } else if self.must_report {
            reads(id, self.epoch, &self.reads)
        } else {
            beat(id, self.epoch)
        };
        let topics = if self.has_new_topics { join(id, &self.topics).topics } else { request.topics };
        HeartbeatRequest { instance: self.instance.clone(), topics, ..request }
    }

    fn handle(&mut self, response: Result<HeartbeatReply, DetailedGroupError>) {
        match response {
            Ok(reply) => {
                (self.is_in, self.epoch) = (true, reply.epoch.0);
                (self.must_report, self.has_new_topics, self.has_failed, self.losses) = (false, false, false, 0);
                let newest = reply.assignment.or(self.queued.take());
                let known = self.target.as_ref().unwrap_or(&self.reads);
                if self.is_queueing && self.target.is_some() {
                    self.queued = newest;
                } else if let Some(assignment) = newest.filter(|assignment| assignment != known) {
                    self.target = Some(assignment);
                }
            }
            Err(_) => self.start_over(),
        }
    }

    /// Gives up its partitions, and will join again with the same id.
    fn start_over(&mut self) {
        let Client { topics, instance, is_queueing, .. } = std::mem::take(self);
        *self = Client { topics, instance, is_queueing, ..Client::default() };
    }

    /// Takes the next step to the new assignment. Like real clients, it revokes partitions first, and reads new ones after the next
    /// heartbeat.
    fn follow(&mut self) {
        let Some(target) = &self.target else { return };
        self.must_report = true;
        let is_target =
            |topic: &TopicId, index: &PartitionIndex| target.get(topic).is_some_and(|all| all.contains(index));
        let must_leave = self.reads.iter().any(|(topic, all)| all.iter().any(|index| !is_target(topic, index)));
        if must_leave {
            let stays = |(topic, all): (&TopicId, &BTreeSet<PartitionIndex>)| {
                (*topic, all.iter().copied().filter(|index| is_target(topic, index)).collect::<BTreeSet<_>>())
            };
            self.reads = self.reads.iter().map(stays).filter(|(_, all)| !all.is_empty()).collect();
        } else {
            self.reads = self.target.take().expect("the assignment was just read");
        }
    }
}

/// Checks that no partition has two readers.
fn check_alone(clients: &BTreeMap<String, Client>, seed: u64) {
    let mut readers = BTreeMap::new();
    for (id, client) in clients {
        for partition in client.reads.iter().flat_map(|(topic, all)| all.iter().map(move |index| (*topic, *index))) {
            let other = readers.insert(partition, id);
            assert_eq!(other, None, "seed {seed}: {id} reads {partition:?}, too");
        }
    }
}

/// Checks that a member reads its partitions if the group counts on that. Otherwise it may never confirm their revocation.
fn check_reports(world: &World, clients: &BTreeMap<String, Client>, seed: u64) {
    for (id, client) in clients.iter().filter(|(_, client)| client.is_in) {
        let Some(member) = world.group.members.get(id.as_str()).filter(|member| member.delivery.owns_all()) else {
            continue;
        };
        let is_read =
            |(topic, all): (&TopicId, &BTreeSet<_>)| client.reads.get(topic).is_some_and(|own| all.is_subset(own));
        let assigned = member.current.partitions();
        assert!(assigned.iter().all(is_read), "seed {seed}: {id} has not reported {assigned:?}: {client:?}");
    }
}

#[test]
fn a_partition_never_has_two_readers_and_finally_has_one() {
    let first = Random::varying_seed();
    (first..first + CASES).for_each(run);
}

fn some_topics(random: &mut Random) -> Vec<&'static str> {
    TOPICS.into_iter().filter(|_| !random.one_in(3)).collect()
}

fn run(seed: u64) {
    let mut random = Random::stream(seed, 0);
    let mut world = World::new(&[("t", 5), ("u", 3)]);
    let mut clients: BTreeMap<String, Client> = BTreeMap::new();
    for step in 0..STEPS {
        let ids: Vec<String> = clients.keys().cloned().collect();
        match random.below(20_u8) {
            0 | 1 if ids.len() < 6 => {
                let (topics, is_queueing) = (some_topics(&mut random), random.one_in(2));
                let instance = random.one_in(3).then(|| Arc::from(format!("i{step}")));
                clients.insert(format!("m{step}"), Client { topics, instance, is_queueing, ..Client::default() });
            }
            2 if !ids.is_empty() => {
                let id = random.pick(&ids);
                let mut client = clients.remove(id).unwrap();
                // Otherwise the client crashes without leaving.
                if client.is_in && random.one_in(2) {
                    let request = client.heartbeat(id);
                    let is_back = client.instance.is_some() && random.one_in(2);
                    let leaving = if is_back { HeartbeatAction::LeaveForNow } else { HeartbeatAction::Leave };
                    let _ = world.heartbeat(&HeartbeatRequest { action: leaving, ..request });
                    if is_back {
                        client.start_over();
                        clients.insert(format!("m{step}"), client);
                    }
                }
            }
            3 if random.one_in(3) => {
                let topic = *random.pick(&TOPICS);
                let count = world.image.topic(topic).map_or(0, |topic| topic.partitions.len() as i32);
                world.put_topic(topic, count + 1);
            }
            4 if random.one_in(3) => world.reload(),
            5..10 => world.pass(Duration::from_millis(random.below(2000))),
            _ if ids.is_empty() => {}
            10 if random.one_in(8) => clients.get_mut(random.pick(&ids)).unwrap().start_over(),
            11 if random.one_in(3) => {
                let client = clients.get_mut(random.pick(&ids)).unwrap();
                (client.topics, client.has_new_topics) = (some_topics(&mut random), true);
            }
            10..13 => clients.get_mut(random.pick(&ids)).unwrap().follow(),
            _ => {
                let id = random.pick(&ids);
                let client = clients.get_mut(id).unwrap();
                client.must_report |= random.one_in(4);
                let response = world.heartbeat(&client.heartbeat(id));
                if client.losses < LOSSES_MAX && random.one_in(5) {
                    client.has_failed |= random.one_in(2);
                    client.losses += 1;
                } else {
                    client.handle(response);
                }
            }
        }
        // Running clients send their heartbeats in time.
        for (id, client) in &mut clients {
            let is_late = world.group.members.get(id.as_str()).and_then(|member| member.expires_at);
            if client.is_in && is_late.is_some_and(|at| at < world.now.instant + 5 * SECOND) {
                let response = world.heartbeat(&client.heartbeat(id));
                client.handle(response);
            }
        }
        check_alone(&clients, seed);
        check_reports(&world, &clients, seed);
    }
    for round in 0..12 {
        world.pass(10 * SECOND);
        for (id, client) in &mut clients {
            for _ in 0..3 {
                let response = world.heartbeat(&client.heartbeat(id));
                assert!(round == 0 || response.is_ok(), "seed {seed}: {id} was removed although it obeys: {client:?}");
                client.handle(response);
                client.follow();
            }
        }
        check_alone(&clients, seed);
    }
    let wanted: BTreeSet<&str> = clients.values().flat_map(|client| client.topics.iter().copied()).collect();
    let there = wanted.iter().filter_map(|topic| world.image.topic(topic)).map(|topic| topic.partitions.len());
    let read: usize = clients.values().map(|client| count(&client.reads)).sum();
    assert_eq!(read, there.sum::<usize>(), "seed {seed}: {clients:#?}");
    assert!(clients.is_empty() || world.group.state() == "Stable", "seed {seed}: {}", world.group.state());
}
