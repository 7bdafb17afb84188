//! One round: a failure that lasts until all clients have resumed, and its repair.

use std::collections::BTreeMap;
use std::thread::sleep;
use std::time::{Duration, Instant};

use kafka_protocol::messages::MetadataResponse;
use rustix::process::Signal;

use super::clients::{Client, Library, Settings};
use super::progress::{Activity, Pause};
use super::rows::Failure::{self, *};
use crate::failover::cluster::{Cluster, partitions};
use crate::failover::network::address;
use crate::support::raw;
use crate::support::requests::metadata_request;

const POLL: Duration = Duration::from_millis(25);
/// A failure is repaired when all clients have worked for this time.
const STEADY: Duration = Duration::from_secs(2);
const STEADY_WAIT_MAX: Duration = Duration::from_secs(45);
/// A node that flaps is cut off for less than its session.
const FLAP_DOWN: Duration = Duration::from_secs(7);
const FLAP_UP: Duration = Duration::from_secs(3);
const FLAPS: u32 = 3;

pub struct Round<'a> {
    pub failure: Failure,
    pub victim: u8,
    /// The other end of a link.
    pub other: u8,
    /// When the failure is repaired at the latest.
    pub limit: Duration,
    pub clients: &'a [Client],
}

#[derive(Debug)]
pub struct Measured {
    /// Until another broker reported new leaders, or a restarted node was in sync. `None` if that did not happen.
    pub recovery: Option<Duration>,
    pub pauses: BTreeMap<(Settings, Library, Activity), Pause>,
}

impl Round<'_> {
    pub fn play(&self, cluster: &mut Cluster) -> Measured {
        let led = partitions(self.victim, &cluster.topic).expect("the broker runs");
        let led = led.iter().find(|one| one.leader_id.0 == i32::from(self.victim)).expect("each broker leads");
        cluster.nodes.iter().for_each(|node| node.annotate_log(&format!("{:?}: node {}", self.failure, self.victim)));
        let start = Instant::now();
        self.inject(cluster);
        let mut recovery = None;
        let mut steady_since = Instant::now();
        while start.elapsed() < self.limit {
            if recovery.is_none() && self.has_recovered(cluster, led.partition_index, led.leader_epoch) {
                recovery = Some(start.elapsed());
            }
            if !self.clients.iter().all(Client::is_working) {
                steady_since = Instant::now();
            }
            if steady_since.elapsed() >= STEADY && (recovery.is_some() || self.failure != Restart) {
                break;
            }
            sleep(POLL);
        }
        let end = Instant::now();
        let mut pauses = BTreeMap::new();
        for client in self.clients {
            let own = client.progress().pauses(start, end).into_iter();
            pauses.extend(own.map(|(activity, pause)| ((client.settings, client.library, activity), pause)));
        }
        self.repair(cluster);
        Measured { recovery, pauses }
    }

    fn inject(&self, cluster: &mut Cluster) {
        match self.failure {
            BrokerDies | CoordinatorDies | ControllerDies | DiesWithManyOffsets | DiesWithManyPartitions => {
                cluster.node(self.victim).kill()
            }
            Restart => cluster.node(self.victim).kill_and_restart(),
            Vanishes => cluster.network.cut_off(self.victim),
            Freezes => cluster.node(self.victim).signal(Signal::STOP),
            LinkFails => {
                cluster.network.cut(self.victim, self.other);
                cluster.network.cut(self.other, self.victim);
            }
            Flaps => {
                for _ in 0..FLAPS {
                    cluster.network.cut_off(self.victim);
                    sleep(FLAP_DOWN);
                    cluster.network.heal();
                    sleep(FLAP_UP);
                }
            }
            PortUnreachable => cluster.network.block_port(self.victim, 9092),
        }
    }

    fn repair(&self, cluster: &mut Cluster) {
        match self.failure {
            BrokerDies | CoordinatorDies | ControllerDies | DiesWithManyOffsets | DiesWithManyPartitions => {
                cluster.node(self.victim).start()
            }
            Restart | Flaps => {}
            Vanishes | LinkFails => cluster.network.heal(),
            Freezes => cluster.node(self.victim).signal(Signal::CONT),
            PortUnreachable => cluster.network.remove_filters(),
        }
        cluster.wait_until_settled();
    }

    /// `partition` is one that the victim led in `epoch`.
    fn has_recovered(&self, cluster: &Cluster, partition: i32, epoch: i32) -> bool {
        if matches!(self.failure, LinkFails | Flaps) {
            return false;
        }
        let has_new_leader = |found: &MetadataResponse| {
            let topic = found.topics.iter().find(|topic| topic.topic_id == cluster.topic.id);
            let now = topic.and_then(|topic| topic.partitions.iter().find(|one| one.partition_index == partition));
            now.is_some_and(|now| now.leader_epoch > epoch && now.leader_id.0 >= 0)
        };
        let server = format!("{}:9092", address(self.other));
        let ask = |request| raw::Client::connect_within(&server, self.limit)?.call_unless_killed(&request, 12);
        if self.failure != Restart {
            return ask(metadata_request(&[&cluster.topic.name])).is_some_and(|found| has_new_leader(&found));
        }
        ask(metadata_request(&[]).with_topics(None)).is_some_and(|found| {
            let mut all = found.topics.iter().flat_map(|topic| &topic.partitions);
            has_new_leader(&found) && all.all(|one| one.isr_nodes.len() == one.replica_nodes.len())
        })
    }
}

/// Waits until all clients have worked without a pause for this time. On an overloaded machine, gives up with a warning.
pub fn wait_until_steady(cluster: &mut Cluster, clients: &[Client], time: Duration) {
    let start = Instant::now();
    let mut since = start;
    cluster.wait_until("all clients work", |_| {
        let Some(paused) = clients.iter().find(|client| !client.is_working()) else { return since.elapsed() >= time };
        since = Instant::now();
        let gives_up = start.elapsed() > STEADY_WAIT_MAX;
        if gives_up {
            let error = paused.progress().errors.last().cloned();
            eprintln!("warning: {:?} ({:?}) pauses without a failure; {error:?}", paused.library, paused.settings);
        }
        gives_up
    });
}
