//! The nodes and topics of a run, and what can be seen from outside.

use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestTopic;
use kafka_protocol::messages::{FindCoordinatorRequest, GroupId, OffsetFetchRequest};
use std::time::Duration;

use crate::support::broker::Broker;
use crate::support::cluster::{Cluster, Node, reserve_address};
use crate::support::nodes::partitions;
use crate::support::raw::Client;
use crate::support::requests::{Topic, create_request_on, fetch, text, topic_name};
use crate::support::wait_until_within;

pub const PATIENCE: Duration = Duration::from_secs(60);
const SETTINGS: [&str; 3] =
    ["offsets.topic.num.partitions=5", "transaction.state.log.num.partitions=3", "group.initial.rebalance.delay.ms=0"];

pub struct Site {
    pub nodes: Vec<Broker>,
    /// The place in `nodes` of the one that is stopped for maintenance.
    pub stopped: Option<usize>,
    /// Replicated on all nodes.
    pub orders: Topic,
    /// Each partition is on one node, except in a [replicated cluster](Site::replicated_cluster).
    pub logs: Topic,
}

impl Site {
    pub fn single() -> Site {
        Site::with_topics(vec![Node::new(1).listen(&reserve_address()).set(SETTINGS).start()], 1)
    }

    pub fn cluster() -> Site {
        Site::with_topics(Cluster::combined().on_all(SETTINGS).start([1, 2, 3]).into(), 1)
    }

    /// A cluster in which any node may lose its disk.
    pub fn replicated_cluster() -> Site {
        Site::with_topics(Cluster::combined().on_all(SETTINGS).start([1, 2, 3]).into(), 3)
    }

    fn with_topics(nodes: Vec<Broker>, log_replicas: i32) -> Site {
        let count = nodes.len() as i32;
        let create = |name: &str, replicas: i32| {
            let places = [0, 1, 2].map(|first| Vec::from_iter((first..first + replicas).map(|at| at % count + 1)));
            let request = create_request_on(&topic_name(name), &places.each_ref().map(Vec::as_slice), &[]);
            let created = nodes[0].client().call(&request, 7).topics.remove(0);
            assert_eq!(created.error_code, 0);
            Topic { name: created.name, id: created.topic_id }
        };
        let (orders, logs, _) = (create("orders", count), create("logs", log_replicas), create("copies", count));
        Site { nodes, stopped: None, orders, logs }
    }

    pub fn servers(&self) -> String {
        Vec::from_iter(self.nodes.iter().map(Broker::address)).join(",")
    }

    /// Connects to a running node.
    fn client(&self) -> Client {
        self.nodes[usize::from(self.stopped == Some(0))].client()
    }

    /// Connects to the node with this ID, unless that is stopped or none.
    fn client_of(&self, id: i32) -> Option<Client> {
        usize::try_from(id - 1).ok().filter(|at| self.stopped != Some(*at)).map(|at| self.nodes[at].client())
    }

    pub fn wait_until_in_sync(&self) {
        // A node that has given way to faster disks stays away for a minute.
        wait_until_within(2 * PATIENCE, "all replicas are in sync", || {
            let mut all =
                [&self.orders, &self.logs].into_iter().flat_map(|topic| partitions(&mut self.client(), topic));
            all.all(|one| one.leader_id.0 > 0 && one.isr_nodes.len() == one.replica_nodes.len())
        });
    }

    /// The partitions that have a replica on a running node, each with its high watermark.
    pub fn ends(&self) -> Vec<(&Topic, i32, i64)> {
        let is_available = |topic: &Topic, index| topic.id == self.orders.id || self.stopped != Some(index as usize);
        let all = [&self.orders, &self.logs].into_iter().flat_map(|topic| (0..3).map(move |index| (topic, index)));
        let available = all.filter(|(topic, index)| is_available(topic, *index));
        available.map(|(topic, index)| (topic, index, until("a leader responds", || self.end(topic, index)))).collect()
    }

    fn end(&self, topic: &Topic, index: i32) -> Option<i64> {
        let leader = partitions(&mut self.client(), topic).get(index as usize)?.leader_id.0;
        let found = fetch(&mut self.client_of(leader)?, 12, topic, index, 0);
        (found.error_code == 0).then_some(found.high_watermark)
    }

    pub fn coordinator(&self, group: &str) -> Option<Client> {
        self.client_of(self.client().call(&FindCoordinatorRequest::default().with_key(text(group)), 3).node_id.0)
    }

    /// The committed offset of a group, or −1. `None` after an error.
    pub fn committed(&self, group: &str, topic: &Topic, index: i32) -> Option<i64> {
        let wanted =
            OffsetFetchRequestTopic::default().with_name(topic.name.clone()).with_partition_indexes(vec![index]);
        let request = OffsetFetchRequest::default().with_group_id(GroupId(text(group))).with_topics(Some(vec![wanted]));
        let response = self.coordinator(group)?.call(&request, 5);
        let found = response.topics.first()?.partitions.first()?;
        (response.error_code == 0 && found.error_code == 0).then_some(found.committed_offset)
    }
}

/// Repeats an attempt until it has a result.
#[track_caller]
pub fn until<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let mut result = None;
    wait_until_within(PATIENCE, what, || {
        result = attempt();
        // Each attempt opens connections.
        result.is_some() || {
            std::thread::sleep(Duration::from_millis(100));
            false
        }
    });
    result.expect("the wait ends with a result")
}
