//! A randomized test: brokers register, crash, stop and lose disks, while leaders change ISRs and partitions move. After every decision,
//! Kafka's invariants hold. `KLAMM_TEST_SEED` sets the first seed.

use super::*;
use crate::metadata::records::{MetadataRecord, NewLeader};
use crate::types::Random;
use std::collections::BTreeSet;

const CASES: u64 = 100;
const STEPS: usize = 150;
const BROKERS: i32 = 5;
const TOPICS: [&str; 3] = ["a", "b", "c"];

struct Run {
    seed: u64,
    random: Random,
    cluster: Cluster,
    incarnation: u128,
}

#[test]
fn kafkas_invariants_hold_after_every_decision() {
    let first = Random::seed_or(1 + Random::slice_start(CASES));
    for seed in first..first + CASES {
        Run::new(seed).run();
    }
}

impl Run {
    fn new(seed: u64) -> Run {
        let mut random = Random::new(seed);
        let mut cluster =
            if random.below(2) == 0 { Cluster::new(BROKERS) } else { Cluster::with_elr(BROKERS, 1 + random.below(3)) };
        for name in TOPICS {
            let replicas = replicas(&mut random);
            cluster.create(name, &[&replicas]);
        }
        cluster.allow_unclean_elections("c");
        Run { seed, random, cluster, incarnation: 1 }
    }

    fn run(&mut self) {
        for _ in 0..STEPS {
            let id = 1 + self.random.below(BROKERS as usize) as i32;
            let topic = TOPICS[self.random.below(TOPICS.len())];
            let (records, may_have_new_leader) = match self.random.below(12) {
                0 => (self.register(id), false),
                1..=4 => (self.beat(id), false),
                // A new member of the ISR may lead at once, if it completes a reassignment.
                5..=7 => (self.alter_isr(topic), true),
                8 => (self.reassign(topic), false),
                9 => (elections::decide_balance(&self.cluster.image, &self.cluster.settings).0, false),
                10 => (elections::decide_unclean(&self.cluster.image, &self.cluster.settings).0, false),
                _ => (self.elect(topic), true),
            };
            self.apply(records, may_have_new_leader);
        }
    }

    /// A new process registers, after a clean stop or a crash.
    fn register(&mut self, id: i32) -> Vec<MetadataRecord> {
        self.incarnation += 1;
        let previous = if self.random.below(2) == 0 { self.cluster.broker(id).epoch.0 } else { -1 };
        let request = registration(id, self.incarnation).with_previous_broker_epoch(previous);
        decide_broker(&self.cluster.image, &self.cluster.settings, &request, |_| false).unwrap().0
    }

    fn beat(&mut self, id: i32) -> Vec<MetadataRecord> {
        let mut one_in = |many| self.random.below(many) == 0;
        let mut request = heartbeat(id, self.cluster.broker(id).epoch.0);
        (request.want_fence, request.want_shut_down) = (one_in(4), one_in(6));
        request.offline_log_dirs.extend(one_in(10).then(|| directory(id)));
        let progress = MetadataProgress { registered_at: Offset(0), is_shutdown_applied: one_in(2) };
        heartbeat::decide(&self.cluster.image, &self.cluster.settings, &request, |_| progress).unwrap().0
    }

    /// The leader of a partition asks for a random ISR, some of whose members are not eligible.
    fn alter_isr(&mut self, topic: &str) -> Vec<MetadataRecord> {
        let partition = self.cluster.partition(topic);
        let Some(leader) = partition.leader else { return Vec::new() };
        let members = partition.replicas.iter().filter(|id| **id == leader || self.random.below(4) > 0);
        let members: Vec<i32> = members.map(|id| id.0).collect();
        let request = self.cluster.isr_request(topic, &members);
        isr::decide(&self.cluster.image, &self.cluster.settings, &request).unwrap().0
    }

    fn reassign(&mut self, topic: &str) -> Vec<MetadataRecord> {
        let target = (self.random.below(3) > 0).then(|| replicas(&mut self.random));
        let request = reassignments::request(topic, target.as_deref(), true);
        reassignment::decide(&self.cluster.image, &self.cluster.settings, &request).0
    }

    fn elect(&mut self, topic: &str) -> Vec<MetadataRecord> {
        let request = super::leaders::request(self.random.below(2) as i8, topic);
        elections::decide(&self.cluster.image, &self.cluster.settings, &request, &[]).unwrap().0
    }

    fn apply(&mut self, records: Vec<MetadataRecord>, may_have_new_leader: bool) {
        let before: Vec<PartitionRegistration> = TOPICS.map(|topic| self.cluster.partition(topic).clone()).to_vec();
        self.cluster.apply((records.clone(), ()));
        for (topic, before) in TOPICS.iter().zip(&before) {
            let after = self.cluster.partition(topic);
            let context = format!("seed {}, topic {topic}:\n{before:?}\n{records:?}\n{after:?}", self.seed);
            self.check(after, &context);

            let id = self.cluster.image.topic(topic).unwrap().id;
            let is_election = |record: &&MetadataRecord| match record {
                MetadataRecord::PartitionChange(change) => {
                    change.topic_id == id && change.leader != NewLeader::Unchanged
                }
                _ => false,
            };
            let elections = records.iter().filter(is_election).count() as i32;
            assert_eq!(after.leader_epoch.0 - before.leader_epoch.0, elections, "{context}");
            assert!(
                after.leader == before.leader || elections > 0,
                "a leader changed without a leader epoch: {context}"
            );

            let known = [&*before.isr, &before.placement.eligible, &before.placement.last_eligible].concat();
            let is_safe = after.leader.is_none_or(|leader| after.leader == before.leader || known.contains(&leader));
            assert!(is_safe || may_have_new_leader || *topic == "c", "an unclean election: {context}");
        }
    }

    fn check(&self, partition: &PartitionRegistration, context: &str) {
        let (isr, placement) = (&partition.isr, &partition.placement);
        let is_active = |id: &BrokerId| self.cluster.image.brokers[id].is_active();
        assert!(isr.iter().all(|id| partition.replicas.contains(id)), "the ISR has other brokers: {context}");
        assert_eq!(partition.replicas.iter().collect::<BTreeSet<_>>().len(), partition.replicas.len(), "{context}");
        if let Some(leader) = partition.leader {
            assert!(isr.contains(&leader), "the leader is not in the ISR: {context}");
            assert!(isr.iter().all(is_active), "a fenced broker leads or is in sync: {context}");
        }
        let known = isr.len() + placement.eligible.len() + placement.last_eligible.len();
        assert!(known > 0, "nobody has the records: {context}");
        assert!(!placement.eligible.iter().any(|id| isr.contains(id)), "ISR and ELR overlap: {context}");
        assert_eq!(placement.directories.len(), partition.replicas.len(), "{context}");
        let is_moving = !placement.adding.is_empty() || !placement.removing.is_empty();
        assert!(is_moving || partition.replicas.len() <= 3, "a reassignment left replicas behind: {context}");
    }
}

/// One to three brokers in random order.
fn replicas(random: &mut Random) -> Vec<i32> {
    let mut brokers: Vec<i32> = (1..=BROKERS).collect();
    random.shuffle(&mut brokers);
    brokers.truncate(1 + random.below(3));
    brokers
}
