//! The brokers, controllers and partitions of a cluster at one moment.

use kafka_protocol::messages::DescribeLogDirsResponse;
use kafka_protocol::messages::describe_quorum_response::{PartitionData, ReplicaState};
use klamm_services::recovery::query::RestartObstacles;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};

/// A controller that was last caught up this long before its leader counts as missing.
const CONTROLLER_LAG_MS_MAX: i64 = 3000;

/// A cluster. Nodes have their ids.
#[derive(Clone, Debug, Default)]
pub struct Overview {
    /// The unfenced brokers.
    pub brokers: BTreeMap<i32, BrokerState>,
    /// The brokers that are registered, but fenced.
    pub fenced: BTreeSet<i32>,
    /// The registered controllers. They stand for the voters while no controller is active to name those.
    pub controllers: BTreeSet<i32>,
    /// The partitions, by topic and number.
    pub partitions: BTreeMap<(String, i32), PartitionState>,
    /// The metadata quorum; `None` if no controller is active.
    pub quorum: Option<PartitionData>,
    /// By broker: why it expects that a node could not rejoin.
    pub rejoin_obstacles: BTreeMap<i32, RestartObstacles>,
}

/// An unfenced broker.
#[derive(Clone, Debug, Default)]
pub struct BrokerState {
    /// `broker.rack`.
    pub rack: Option<String>,
    /// The free space of its disks; `None` if it does not respond.
    pub free_bytes: Option<u64>,
}

/// A partition.
#[derive(Clone, Debug, Default)]
pub struct PartitionState {
    /// The leader; −1 if there is none.
    pub leader: i32,
    /// All replicas, the preferred leader first.
    pub replicas: Vec<i32>,
    /// The in-sync replicas.
    pub isr: Vec<i32>,
    /// `min.insync.replicas`.
    pub min_isr: usize,
    /// The size of each replica whose broker has responded.
    pub sizes: BTreeMap<i32, u64>,
    /// How fast it grows.
    pub bytes_per_second: u64,
}

/// One node. The console shows these fields in its JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct NodeSummary {
    /// Its id.
    pub id: i32,
    /// Its roles, as in `process.roles`. While a controller is active, only a voter counts as one.
    pub roles: &'static str,
    /// `active controller`, `up` or `down`. A node that is only a controller is `unknown` while none is active.
    pub state: &'static str,
    /// How many records of the metadata log it lacks.
    pub metadata_lag: Option<i64>,
    /// The number of its replicas.
    pub replicas: usize,
    /// How many of them lead.
    pub leaders: usize,
    /// How many of them are not in sync.
    pub out_of_sync: usize,
    /// How much those lack.
    pub lag_bytes: Option<u64>,
    /// The size of its replicas.
    pub data_bytes: Option<u64>,
    /// The free space of its disks.
    pub free_bytes: Option<u64>,
}

/// Whether a node had the whole metadata log a moment ago.
pub fn is_caught_up(quorum: &PartitionData, replica: &ReplicaState) -> bool {
    let now = quorum.current_voters.iter().map(|voter| voter.last_caught_up_timestamp).max().unwrap_or(0);
    now - replica.last_caught_up_timestamp <= CONTROLLER_LAG_MS_MAX
}

impl PartitionState {
    /// The size of a complete replica.
    pub fn bytes(&self) -> u64 {
        self.sizes.values().copied().max().unwrap_or(0)
    }
}

impl Overview {
    /// Adds the sizes that a broker has reported.
    pub fn add_sizes(&mut self, broker: i32, response: &DescribeLogDirsResponse) {
        let free = response.results.iter().filter_map(|directory| u64::try_from(directory.usable_bytes).ok());
        self.brokers.entry(broker).or_default().free_bytes = free.reduce(u64::saturating_add);
        for topic in response.results.iter().flat_map(|directory| &directory.topics) {
            for found in &topic.partitions {
                if let Some(partition) = self.partitions.get_mut(&(topic.name.to_string(), found.partition_index)) {
                    partition.sizes.insert(broker, u64::try_from(found.partition_size).unwrap_or(0));
                }
            }
        }
    }

    fn voters(&self) -> &[ReplicaState] {
        self.quorum.as_ref().map_or(&[], |quorum| &quorum.current_voters)
    }

    fn is_caught_up(&self, voter: &ReplicaState) -> bool {
        self.quorum.as_ref().is_some_and(|quorum| is_caught_up(quorum, voter))
    }

    /// Whether a broker is unfenced and responds.
    pub fn is_up(&self, broker: i32) -> bool {
        self.brokers.get(&broker).is_some_and(|broker| broker.free_bytes.is_some())
    }

    /// Whether a broker does not respond here, although it is unfenced and follows the metadata log.
    pub fn is_only_unreachable(&self, broker: i32) -> bool {
        let mut nodes = self.quorum.iter().flat_map(|quorum| quorum.current_voters.iter().chain(&quorum.observers));
        let is_following = nodes.any(|node| node.replica_id.0 == broker && self.is_caught_up(node));
        is_following && self.brokers.contains_key(&broker) && !self.is_up(broker)
    }

    /// The brokers that are unfenced or have a replica.
    fn known_brokers(&self) -> BTreeSet<i32> {
        let holders = self.partitions.values().flat_map(|partition| &partition.replicas);
        self.brokers.keys().chain(holders).copied().collect()
    }

    fn known_controllers(&self) -> BTreeSet<i32> {
        match &self.quorum {
            Some(quorum) => quorum.current_voters.iter().map(|voter| voter.replica_id.0).collect(),
            None => self.controllers.clone(),
        }
    }

    /// All nodes, by id.
    pub fn nodes(&self) -> Vec<NodeSummary> {
        let brokers = &self.known_brokers() | &self.fenced;
        let ids = &brokers | &self.known_controllers();
        let mut nodes: BTreeMap<_, _> = ids.into_iter().map(|id| (id, self.without_partitions(id, &brokers))).collect();
        for partition in self.partitions.values() {
            for id in &partition.replicas {
                let node = nodes.get_mut(id).expect("each broker with a replica is listed");
                let size = partition.sizes.get(id).copied().unwrap_or(0);
                node.replicas += 1;
                node.leaders += usize::from(partition.leader == *id);
                node.data_bytes = node.data_bytes.map(|bytes| bytes + size);
                if !partition.isr.contains(id) {
                    node.out_of_sync += 1;
                    node.lag_bytes = node.lag_bytes.map(|bytes| bytes + partition.bytes() - size);
                }
            }
        }
        nodes.into_values().collect()
    }

    fn without_partitions(&self, id: i32, brokers: &BTreeSet<i32>) -> NodeSummary {
        let voter = self.voters().iter().find(|voter| voter.replica_id.0 == id);
        let roles = match (brokers.contains(&id), self.known_controllers().contains(&id)) {
            (true, true) => "broker,controller",
            (true, false) => "broker",
            (false, _) => "controller",
        };
        let is_up = (!brokers.contains(&id) || self.is_up(id)) && voter.is_none_or(|voter| self.is_caught_up(voter));
        let is_active = self.quorum.as_ref().is_some_and(|quorum| quorum.leader_id.0 == id);
        let state = if is_active {
            "active controller"
        } else if self.quorum.is_none() && !brokers.contains(&id) {
            "unknown"
        } else if is_up {
            "up"
        } else {
            "down"
        };
        let metadata_lag = self.quorum.as_ref().and_then(|quorum| {
            let own =
                quorum.current_voters.iter().chain(&quorum.observers).filter(|replica| replica.replica_id.0 == id);
            let end = own.map(|replica| replica.log_end_offset).max().filter(|end| *end >= 0)?;
            Some((quorum.high_watermark - end).max(0))
        });
        let free_bytes = self.brokers.get(&id).and_then(|broker| broker.free_bytes);
        let data_bytes = free_bytes.map(|_| 0);
        let lag_bytes = free_bytes.map(|_| 0);
        NodeSummary { id, roles, state, metadata_lag, lag_bytes, data_bytes, free_bytes, ..NodeSummary::default() }
    }

    /// What would stop working if this node stopped now, and why it could not rejoin.
    pub fn restart_obstacles(&self, id: i32) -> Vec<String> {
        let mut obstacles = Vec::new();
        for (broker, found) in &self.rejoin_obstacles {
            obstacles.extend(found.any_node.iter().chain(found.this_node.iter().filter(|_| *broker == id)).cloned());
        }
        // Each broker reports the certificates of the controllers.
        let mut seen = BTreeSet::new();
        obstacles.retain(|obstacle| seen.insert(obstacle.clone()));
        let (own, others): (Vec<_>, Vec<_>) = self.voters().iter().partition(|voter| voter.replica_id.0 == id);
        // A node that has just stopped still counts as caught up. Its broker is fenced sooner.
        let brokers = self.known_brokers();
        let is_healthy = |voter: &&&ReplicaState| {
            self.is_caught_up(voter) && (!brokers.contains(&voter.replica_id.0) || self.is_up(voter.replica_id.0))
        };
        let left = others.iter().filter(is_healthy).count();
        let voters = self.voters().len();
        if self.quorum.is_none() {
            obstacles.push("no controller is active".into());
        } else if !own.is_empty() && left <= voters / 2 {
            obstacles.push(format!("only {left} of {voters} controllers would be left, which is not a majority"));
        }
        for ((topic, index), partition) in self.partitions.iter().filter(|(_, partition)| partition.isr.contains(&id)) {
            let left = partition.isr.iter().filter(|other| **other != id && self.is_up(**other)).count();
            let required = partition.min_isr.clamp(1, partition.replicas.len());
            if left < required {
                let all = partition.replicas.len();
                obstacles
                    .push(format!("{topic}-{index} needs {required} of {all} replicas in sync, and would have {left}"));
            }
        }
        obstacles
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_whose_broker_has_just_stopped_is_no_part_of_the_majority() {
        let voters = (1..=3).map(|id| ReplicaState::default().with_replica_id(id.into())).collect();
        let mut overview = Overview {
            brokers: [1, 2].map(|id| (id, BrokerState { rack: None, free_bytes: Some(1) })).into(),
            quorum: Some(PartitionData::default().with_current_voters(voters)),
            ..Overview::default()
        };
        assert!(overview.restart_obstacles(1).is_empty(), "node 3 is only a controller");
        let partition = PartitionState { leader: 2, replicas: vec![2, 3], isr: vec![2], ..PartitionState::default() };
        overview.partitions.insert(("t".into(), 0), partition);
        assert_eq!(overview.restart_obstacles(1), ["only 1 of 3 controllers would be left, which is not a majority"]);
    }
}
