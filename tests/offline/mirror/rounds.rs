//! Random faults of source, link and target, and a promotion in their midst. `KLAMM_TEST_ROUNDS` is the number of seeds.

use super::pair::{SMALL, orders, section, source, start_with_file, wait_for_output};
use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::cluster::{CONTROLLER, Cluster, Node, concurrently, reserve_address};
use crate::support::nodes::{create_on, quick_cluster};
use crate::support::programs::shell::Shell;
use crate::support::random::{Random, seed};
use crate::support::relay::Relay;
use crate::support::requests::{Topic, commit_request, produce_request, set, text, topic_name};
use crate::support::rounds;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::{DeleteRecordsRequest, GroupId};
use rustix::process::Signal;
use serde_json::Value;
use std::collections::BTreeMap;
use std::ops::Range;
use std::thread::sleep;

const STEPS: usize = 14;
const ATTEMPTS_MAX: usize = 12;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    /// The last broker of the source. In a cluster, it is a follower and a coordinator.
    SourceKilled,
    SourcePaused,
    LinkSilent,
    LinkToStranger,
    TargetKilled,
}

struct Round {
    /// The first one leads all topics.
    sources: Vec<Broker>,
    _controller: Option<Broker>,
    stranger: Broker,
    link: Relay,
    targets: Vec<Broker>,
    here: Shell,
    faults: Vec<Fault>,
    /// With the acknowledged offsets that the source still has. Each value is its offset.
    topics: Vec<(Topic, Range<i64>)>,
    /// By group and topic.
    commits: BTreeMap<(String, usize), i64>,
    /// The copy of the first topic keeps its records, and no gap was accepted.
    has_all_records: bool,
    random: Random,
}

#[test]
fn a_promotion_that_succeeds_has_all_records_and_offsets() {
    for seed in (seed()..).take(rounds(2)) {
        println!("KLAMM_TEST_SEED={seed}");
        let mut round = Round::start(seed);
        (0..STEPS).for_each(|_| round.step());
        assert!((0..ATTEMPTS_MAX).any(|_| round.promote()), "the promotion never succeeds");
        round.check_records();
        round.check_groups(|_| true);
        assert!(!round.here.output("klamm topic list").contains("strange"));
        round.check_repetition();
    }
}

impl Round {
    fn start(seed: u64) -> Round {
        let mut random = Random::new(seed, 0);
        let address = reserve_address();
        let link = Relay::start(&address);
        let (sources, controller) = if seed.is_multiple_of(2) {
            let advertised = format!("advertised.listeners=PLAINTEXT://{}", link.address);
            (vec![Node::new(1).listen(&address).set(SMALL).set([&advertised]).start()], None)
        } else {
            // A dead follower stays in the ISR for a while, as in Apache Kafka.
            let cluster = quick_cluster().on_all(SMALL);
            let cluster = cluster.on_all(["offsets.topic.replication.factor=1", "broker.session.timeout.ms=9000"]);
            let node = |id| cluster.node(id).env("KLAMM_CLUSTER_FAST_FAILOVER", "false");
            let controller = node(CONTROLLER).start();
            (vec![node(1).listen(&address).start(), node(2).listen(&reserve_address()).start()], Some(controller))
        };
        let topic = create_on(&mut sources[0].client(), orders().name, &[1, 2][..sources.len()]);
        set(&mut sources[0].client(), &topic, "min.insync.replicas", Some("2"));
        Shell::new(&address).output("echo 0 | klamm produce orders; klamm group seek g0 -t orders --to 0 -y");
        let has_all_records = random.one_in(2);
        let file = section(&link.address, if has_all_records { "retention = -1" } else { "" });
        let targets = if random.one_in(3) {
            let cluster = Cluster::combined();
            concurrently([1, 2, 3], |id| start_with_file(cluster.node(id), &file)).into()
        } else {
            vec![start_with_file(Node::new(1).listen(&reserve_address()), &file)]
        };
        let here = Shell::new(&Vec::from_iter(targets.iter().map(Broker::address)).join(","));
        wait_for_output(&here, "klamm consume orders --exit", "0");
        Round {
            sources,
            _controller: controller,
            stranger: source(&[], "seq 99 | klamm produce orders; klamm topic create strange"),
            link,
            targets,
            here,
            faults: Vec::new(),
            topics: vec![(topic, 0..1)],
            commits: BTreeMap::new(),
            has_all_records,
            random,
        }
    }

    fn step(&mut self) {
        use Fault::{LinkSilent, LinkToStranger, SourceKilled, SourcePaused, TargetKilled};
        sleep(self.random.milliseconds(300));
        let kind: &[Fault] = match self.random.below(8) {
            0 => &[SourceKilled, SourcePaused],
            1 => &[LinkSilent, LinkToStranger],
            2 => &[TargetKilled],
            3 => return self.check_copied_groups(),
            _ => return self.work(),
        };
        match self.faults.iter().position(|fault| kind.contains(fault)) {
            Some(at) => self.repair(at),
            None => {
                let fault = *self.random.pick(kind);
                self.inject(fault);
            }
        }
    }

    fn inject(&mut self, fault: Fault) {
        println!("{fault:?}");
        self.faults.push(fault);
        match fault {
            Fault::SourceKilled => self.sources.last_mut().unwrap().kill(),
            Fault::SourcePaused => self.sources.last().unwrap().signal(Signal::STOP),
            Fault::LinkSilent => self.link.discard_responses(),
            Fault::LinkToStranger => self.link.redirect(self.stranger.address()),
            Fault::TargetKilled => self.targets[0].kill(),
        }
    }

    fn repair(&mut self, at: usize) {
        println!("the end of {:?}", self.faults[at]);
        match self.faults.remove(at) {
            Fault::SourceKilled => self.sources.last_mut().unwrap().restart(),
            Fault::SourcePaused => self.sources.last().unwrap().signal(Signal::CONT),
            Fault::LinkSilent | Fault::LinkToStranger => self.link.redirect(self.sources[0].address()),
            Fault::TargetKilled => self.targets[0].restart(),
        }
    }

    /// Creates a topic, writes, commits and trims, as far as the source runs.
    fn work(&mut self) {
        self.work_with_topics_up_to(usize::MAX);
    }

    fn work_with_topics_up_to(&mut self, topics_max: usize) {
        let is_down = self.faults.iter().any(|fault| matches!(fault, Fault::SourceKilled | Fault::SourcePaused));
        let running = &self.sources[..self.sources.len() - usize::from(is_down)];
        let Some(mut client) = running.first().map(Broker::client) else { return };
        if self.random.one_in(5) && self.topics.len() < topics_max {
            self.topics.push((create_on(&mut client, topic_name(&format!("t{}", self.topics.len())), &[1]), 0..0));
        }
        let at = if self.random.one_in(2) { 0 } else { self.random.below(self.topics.len()) };
        let (topic, offsets) = &mut self.topics[at];
        let request = produce_request(9, topic, &[(0, Batch::of(&[&offsets.end.to_string()]).build())]).with_acks(1);
        offsets.end += i64::from(client.call(&request, 9).responses[0].partition_responses[0].error_code == 0);
        let (group, offset) = (format!("g{}", self.random.below(4)), self.random.below(offsets.end + 1));
        let commit = commit_request(&GroupId(text(&group)), topic, offset);
        if running.iter().any(|broker| broker.client().call(&commit, 8).topics[0].partitions[0].error_code == 0) {
            self.commits.insert((group, at), offset);
        }
        if self.random.one_in(3) {
            let partition = DeleteRecordsPartition::default().with_offset(offset);
            let trim = DeleteRecordsTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition]);
            let response =
                client.call(&DeleteRecordsRequest::default().with_topics(vec![trim]).with_timeout_ms(100), 2);
            // After a timeout, only the follower still has them.
            if matches!(response.topics[0].partitions[0].error_code, 0 | 7) {
                offsets.start = offsets.start.max(offset);
            }
        }
    }

    /// Tries once. After a failure, it ends one fault, and accepts the gaps.
    fn promote(&mut self) -> bool {
        // A promotion can take effect before all partitions have their leaders.
        if self.here.run("klamm mirror promote prod --force --dry-run 2>&1").output.contains("orders") {
            self.work();
        }
        let promotion = self.here.run("klamm mirror promote prod --timeout 6s");
        println!("{:?}: {}", promotion.code, promotion.errors);
        if promotion.errors.contains("klamm mirror approve") {
            self.has_all_records = false;
            self.here.run("klamm mirror approve prod -y");
        } else if !promotion.succeeded && !self.faults.is_empty() {
            let at = self.random.below(self.faults.len());
            self.repair(at);
        }
        promotion.succeeded
    }

    /// The same command must not succeed again while the source may have further records.
    fn check_repetition(&mut self) {
        (0..self.faults.len()).rev().for_each(|at| self.repair(at));
        self.here.output("klamm mirror promote prod");
        let fault = *self.random.pick(&[Fault::LinkSilent, Fault::LinkToStranger]);
        self.inject(fault);
        // The mirror can see a new topic through a broker without the relay. The command would then refuse for that reason first.
        self.work_with_topics_up_to(self.topics.len());
        self.here.fails("klamm mirror promote prod --timeout 500ms", 1, "was promoted earlier");
    }

    fn check_records(&self) {
        for (at, (topic, offsets)) in self.topics.iter().enumerate() {
            let found = self.here.output(&format!("klamm consume {} --exit -f '%o:%s '", topic.name.0));
            let start = if at == 0 && self.has_all_records { 0 } else { offsets.start };
            let expected = String::from_iter((start..offsets.end).map(|offset| format!("{offset}:{offset} ")));
            assert!(found.ends_with(&expected), "{} has {found} instead of {expected}", topic.name.0);
        }
    }

    fn check_copied_groups(&mut self) {
        self.work();
        let status: Value =
            serde_json::from_str(&self.here.run("klamm mirror status -o json").output).unwrap_or_default();
        let rows = || status["groups"].as_array().into_iter().flatten();
        self.check_groups(|group| rows().any(|row| row["group"] == group && row["state"] == "copied"));
    }

    fn check_groups(&self, is_copied: impl Fn(&str) -> bool) {
        for ((group, at), offset) in self.commits.iter().filter(|((group, _), _)| is_copied(group)) {
            let (topic, offsets) = &self.topics[*at];
            let lines = self.here.output(&format!("klamm group export {group}"));
            let found = lines.lines().find_map(|line| line.strip_prefix(&format!("{},0,", topic.name.0))?.parse().ok());
            let is_right = found.is_some_and(|found: i64| (*offset..=offsets.start.max(*offset)).contains(&found));
            assert!(is_right, "{group} lacks offset {offset} of {}: {lines}", topic.name.0);
        }
    }
}
