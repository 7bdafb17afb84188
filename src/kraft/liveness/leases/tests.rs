//! Three voters that are also brokers, with one partition that broker 1 leads at first.

use super::grants::Grants;
use super::held::Held;
use super::messages::{LeaseRequest, LeaseResponse};
use crate::metadata::{Broker, ClusterImage, LEASES, PartitionRegistration, Topic, topic_records};
use crate::types::{BrokerEpoch, BrokerId, ClusterId, LeaderEpoch, Offset, TimestampMs, TopicId, TopicName};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

const OLD: usize = 0;
const NEW: usize = 1;
const THIRD: usize = 2;
const IDS: [BrokerId; 3] = [BrokerId(1), BrokerId(2), BrokerId(3)];
const BEFORE: Offset = Offset(10);
const ELECTION: Offset = Offset(11);

struct Cluster {
    began: Instant,
    milliseconds: u64,
    nodes: [Node; 3],
}

struct Node {
    grants: Grants,
    held: Held,
    stored_end: Offset,
    applied: Offset,
}

fn image(leader: usize, epoch: i32, end: Offset) -> Arc<ClusterImage> {
    let mut image = ClusterImage::new(ClusterId("cluster".into()));
    let broker = |id: BrokerId| Broker {
        id,
        epoch: BrokerEpoch(1),
        incarnation: incarnation(id),
        features: vec![(&LEASES).into()],
        endpoints: Vec::new(),
        rack: None,
        fenced: false,
        in_controlled_shutdown: false,
        log_dirs: Vec::new(),
        cordoned_log_dirs: None,
    };
    image.brokers = BTreeMap::from(IDS.map(|id| (id, broker(id))));
    let partition =
        PartitionRegistration { leader_epoch: LeaderEpoch(epoch), ..PartitionRegistration::on(IDS[leader]) };
    let topic = Topic {
        name: TopicName::new("orders").unwrap(),
        id: TopicId(Uuid::from_u128(100)),
        created_at: TimestampMs(0),
        partitions: vec![partition],
        configs: BTreeMap::new(),
    };
    image.apply(TimestampMs(0), &topic_records(&topic).collect::<Vec<_>>()).unwrap();
    image.position.offset = end;
    Arc::new(image)
}

fn incarnation(id: BrokerId) -> Uuid {
    Uuid::from_u128(id.0 as u128)
}

fn grants(node: usize, applied: Offset, now: Instant) -> Grants {
    let image = if applied == BEFORE { image(OLD, 0, BEFORE) } else { image(NEW, 1, ELECTION) };
    let mut grants = Grants::new(IDS[node], image, now);
    grants.set_voters(vec![IDS.to_vec()], now);
    grants
}

impl Cluster {
    /// The nodes have run for a while, and the leader has just renewed its leases.
    fn new() -> Cluster {
        let began = Instant::now();
        let node =
            |node| Node { grants: grants(node, BEFORE, began), held: Held::new(), stored_end: BEFORE, applied: BEFORE };
        let mut cluster = Cluster { began, milliseconds: 10_000, nodes: [OLD, NEW, THIRD].map(node) };
        cluster.ask(OLD, &[OLD, NEW, THIRD]);
        cluster
    }

    fn now(&self) -> Instant {
        self.began + Duration::from_millis(self.milliseconds)
    }

    fn steady(&self) -> TimestampMs {
        TimestampMs(self.milliseconds as i64)
    }

    fn respond(&mut self, holder: usize, grantor: usize) -> LeaseResponse {
        let broker = IDS[holder];
        let resigned_to = self.nodes[holder].applied.0;
        let request = LeaseRequest { broker, incarnation: TopicId(incarnation(broker)), resigned_to };
        let now = self.now();
        let grantor = &mut self.nodes[grantor];
        grantor.grants.respond(&request, grantor.stored_end, now).unwrap()
    }

    fn ask(&mut self, holder: usize, grantors: &[usize]) {
        let sent_at = self.steady();
        for grantor in grantors {
            let response = self.respond(holder, *grantor);
            self.nodes[holder].held.record(response, sent_at);
        }
    }

    fn apply_election(&mut self, nodes: &[usize]) {
        let now = self.now();
        for node in nodes {
            let node = &mut self.nodes[*node];
            node.stored_end = ELECTION;
            node.applied = ELECTION;
            node.grants.observe(image(NEW, 1, ELECTION), now);
        }
    }

    fn old_leads(&self) -> bool {
        let Node { held, applied, .. } = &self.nodes[OLD];
        *applied == BEFORE && self.steady() < held.majority_end().max(held.end_from(IDS[NEW]))
    }

    fn new_leads(&self) -> bool {
        let Node { held, grants, applied, .. } = &self.nodes[NEW];
        *applied == ELECTION
            && grants.former_leaders(ELECTION, self.now()).iter().all(|former| held.has_stopped(former))
    }
}

#[test]
fn a_successor_waits_for_the_lease_of_a_leader_that_lacks_the_election() {
    let mut cluster = Cluster::new();
    cluster.apply_election(&[NEW, THIRD]);
    for (milliseconds, expected) in [(1100, (true, false)), (80, (false, false)), (20, (false, true))] {
        cluster.milliseconds += milliseconds;
        cluster.ask(OLD, &[OLD, NEW, THIRD]);
        cluster.ask(NEW, &[NEW, THIRD]);
        assert_eq!((cluster.old_leads(), cluster.new_leads()), expected);
    }
}

#[test]
fn a_successor_does_not_wait_after_silence_a_death_or_a_handover() {
    let silence = |cluster: &mut Cluster| cluster.milliseconds += 1200;
    let death = |cluster: &mut Cluster| cluster.nodes[THIRD].grants.record_death(IDS[OLD]);
    let handover = |cluster: &mut Cluster| {
        cluster.apply_election(&[OLD]);
        cluster.ask(OLD, &[NEW]);
    };
    for event in [silence, death, handover] {
        let mut cluster = Cluster::new();
        event(&mut cluster);
        cluster.apply_election(&[NEW, THIRD]);
        cluster.ask(NEW, &[NEW, THIRD]);
        assert!(cluster.new_leads());
    }
}

#[test]
fn a_broker_that_may_have_led_between_two_images_gets_no_lease_before_it_has_the_second() {
    for (epoch, is_granted) in [(1, true), (2, false)] {
        let mut cluster = Cluster::new();
        let now = cluster.now();
        cluster.nodes[NEW].grants.observe(image(NEW, epoch, ELECTION), now);
        assert_eq!(cluster.respond(THIRD, NEW).is_granted, is_granted);
    }
}

#[test]
fn voters_with_different_lists_are_no_majority() {
    let mut cluster = Cluster::new();
    cluster.milliseconds += 2000;
    let now = cluster.now();
    cluster.nodes[THIRD].grants.set_voters(vec![IDS.to_vec(), IDS[1..].to_vec()], now);
    cluster.ask(OLD, &[OLD, THIRD]);
    assert!(!cluster.old_leads());
}

#[test]
fn another_process_with_the_same_node_id_gets_no_response() {
    let request = LeaseRequest { broker: IDS[OLD], incarnation: TopicId(Uuid::max()), resigned_to: i64::MAX };
    assert!(grants(NEW, BEFORE, Instant::now()).respond(&request, BEFORE, Instant::now()).is_none());
}

proptest! {
    #[test]
    fn two_brokers_never_lead_at_once(steps in prop::collection::vec((0..12, 0..3_usize, 0..500_u64), 0..150)) {
        let mut cluster = Cluster::new();
        let mut delayed = Vec::new();
        let mut has_new_led = false;
        for (kind, node, milliseconds) in steps {
            let is_committed = cluster.nodes.iter().filter(|node| node.stored_end == ELECTION).count() > 1;
            match kind {
                0 => cluster.nodes[node].stored_end = ELECTION,
                1 if is_committed && (node == NEW || milliseconds < 100) => cluster.apply_election(&[node]),
                2 if node != OLD && milliseconds < 100 => {
                    cluster.nodes[node].grants = grants(node, cluster.nodes[node].applied, cluster.now());
                }
                3 => delayed.push((cluster.respond(OLD, node), cluster.steady())),
                4 => delayed.drain(..).for_each(|(response, at)| cluster.nodes[OLD].held.record(response, at)),
                5 | 6 => cluster.ask(NEW, &[node]),
                7..=9 => cluster.ask(OLD, &[node]),
                _ => cluster.milliseconds += milliseconds,
            }
            has_new_led |= cluster.new_leads();
            prop_assert!(!(has_new_led && cluster.old_leads()));
        }
    }
}
