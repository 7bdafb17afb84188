//! The findings about the controllers, brokers and partitions of the whole cluster, from its metadata.

use crate::console::brokers;
use crate::console::html::text::{list, partitions};
use crate::console::reports::{Finding, Harm};
use crate::console::request::PageRequest;
use crate::metadata::Topic;
use crate::snapshot::{Snapshot, has_other_leader};
use crate::types::{PartitionIndex, TopicPartition};
use crate::wire::api::NodeRole;

pub(super) fn check_nodes(request: &PageRequest, snapshot: &Snapshot) -> Vec<Finding> {
    let services = request.services();
    if services.role == NodeRole::Controller {
        return Vec::new();
    }
    let mut findings = Vec::new();
    if services.membership.quorum_state().leader.is_none() {
        let problem = "No controller is active, so no leader can be elected, and topics cannot change.";
        findings.push(Harm::Outage.finding("no_controller", problem, "Start a majority of the controllers."));
    }
    let down = brokers::down(&snapshot.image, snapshot.node_id);
    if !down.is_empty() {
        let (problem, next_step) = match down.len() {
            1 => (format!("Broker {} is down.", list(&down)), "Start it, or move its replicas to other brokers."),
            _ => (format!("Brokers {} are down.", list(&down)), "Start them, or move their replicas to other brokers."),
        };
        findings.push(Harm::Risk.finding("brokers_down", problem, next_step));
    }
    findings.into_iter().map(|finding| finding.at("cluster")).collect()
}

pub(super) fn check_partitions(request: &PageRequest, snapshot: &Snapshot) -> Vec<Finding> {
    let mut findings = Vec::new();
    let leaderless = snapshot.leaderless();
    // This broker's own finding explains those whose logs it cannot open.
    let explained =
        snapshot.replicas.offline.iter().filter(|name| !has_other_leader(&snapshot.image, name, snapshot.node_id));
    if leaderless > explained.count() {
        let names = snapshot.image.topics().flat_map(|topic| {
            let without = (0..).zip(&topic.partitions).filter(|(_, partition)| partition.leader.is_none());
            without.map(|(index, _)| TopicPartition { topic: topic.name.clone(), partition: PartitionIndex(index) })
        });
        let problem = format!("There is no leader for {}.", partitions(&Vec::from_iter(names)));
        let next_step = "Start the brokers that hold their replicas.";
        findings.push(Harm::Outage.finding("no_leader", problem, next_step).at("cluster"));
    }
    let mut too_few = Vec::new();
    let mut enough = Vec::new();
    for topic in snapshot.image.topics() {
        let led = (0..).zip(&topic.partitions).filter(|(_, partition)| partition.leader.is_some());
        for (index, partition) in led
            .filter(|(_, partition)| partition.isr.len() + partition.placement.adding.len() < partition.replicas.len())
        {
            let found = if partition.isr.len() < min_isr(request, topic) { &mut too_few } else { &mut enough };
            found.push(TopicPartition { topic: topic.name.clone(), partition: PartitionIndex(index) });
        }
    }
    let next_step = "Start the brokers that are down, or check the disks and network of those that lag.";
    if !too_few.is_empty() {
        let partitions = partitions(&too_few);
        let problem = format!("Writes with acks=all fail in {partitions}: fewer than min.insync.replicas are in sync.");
        findings.push(Harm::Outage.finding("under_min_isr", problem, next_step).at("cluster"));
    }
    if !enough.is_empty() {
        let problem = format!("Replicas are out of sync in {}.", partitions(&enough));
        findings.push(Harm::Risk.finding("under_replicated", problem, next_step).at("cluster"));
    }
    findings
}

/// A topic's `min.insync.replicas`.
pub(in crate::console) fn min_isr(request: &PageRequest, topic: &Topic) -> usize {
    let own = topic.configs.get("min.insync.replicas").and_then(|count| count.trim().parse().ok());
    own.unwrap_or_else(|| request.services().partitions.config().log.insync_replicas_min as usize)
}
