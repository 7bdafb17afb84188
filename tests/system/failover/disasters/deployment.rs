//! Three nodes with their writers, and what an operator or a client can do with them.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, DeleteRecordsRequest, FindCoordinatorRequest, GroupId,
    IncrementalAlterConfigsRequest,
};
use kafka_protocol::protocol::Request;
use rustix::process::Signal;

use super::plan::End;
use super::records::{Placed, Records, intact_batches};
use super::site::{IDS, Site};
use super::writer::Writer;
use crate::failover::network::Network;
use crate::failover::nodes::Node;
use crate::support::cluster::Role;
use crate::support::requests::{Topic, commit_request, create_request, text, topic_name};

/// A topic with `flush.messages=1`.
pub const SYNCED: &str = "synced";
pub const UNSYNCED: &str = "unsynced";
pub const TOPICS: [&str; 2] = [SYNCED, UNSYNCED];
const PARTITIONS: i32 = 3;
pub const GROUP: &str = "marks";
/// The topic setting that stores a mark in the metadata. It has no effect without compaction.
pub const MARK_SETTING: &str = "delete.retention.ms";
const TIMEOUT: Duration = Duration::from_secs(60);

pub struct Deployment<'a> {
    pub writers: Vec<Writer>,
    pub nodes: Vec<Node>,
    pub site: Site,
    /// A node that still runs, but need not respond, and may exit.
    pub ill: Option<u8>,
    /// A mark is a number that is stored as a group's offset and as a topic's setting. Each must have one of these values.
    pub marks: RangeInclusive<i64>,
    pub network: &'a Network,
    pub directory: PathBuf,
}

impl<'a> Deployment<'a> {
    /// Prepares three nodes, without starting them.
    pub fn new(network: &'a Network, directory: &Path, site: Site) -> Deployment<'a> {
        let nodes = IDS.map(|id| Node::new(id, Role::Both, directory, "")).into();
        let directory = directory.to_owned();
        let mut cluster = Deployment { writers: Vec::new(), nodes, site, ill: None, marks: 0..=0, network, directory };
        cluster.move_to(site);
        cluster
    }

    /// Starts a new cluster with its topics and writers.
    pub fn found(network: &'a Network, directory: &Path) -> Deployment<'a> {
        let mut cluster = Deployment::new(network, directory, Site::First);
        cluster.nodes.iter_mut().for_each(Node::add_disk);
        cluster.start(&IDS, Duration::ZERO);
        for (topic, settings) in [(SYNCED, &[("flush.messages", "1")][..]), (UNSYNCED, &[])] {
            let mut request = create_request(&topic_name(topic), PARTITIONS, settings);
            request.topics[0].replication_factor = 3;
            let exists = ResponseError::TopicAlreadyExists.code();
            cluster.request("a topic is created", &request, 7, |done| [0, exists].contains(&done.topics[0].error_code));
            let start = |index| Writer::start(Site::First, (topic, index), Records::default(), 0);
            cluster.writers.extend((0..PARTITIONS).map(start));
        }
        let find = FindCoordinatorRequest::default().with_key(text(GROUP));
        cluster.request("the group has a coordinator", &find, 3, |found| found.error_code == 0);
        cluster.set("__consumer_offsets", "flush.messages", 1);
        cluster.mark();
        cluster.check();
        cluster
    }

    pub fn node(&mut self, id: u8) -> &mut Node {
        &mut self.nodes[usize::from(id) - 1]
    }

    /// The nodes that run and are not ill.
    pub fn healthy(&self) -> Vec<u8> {
        self.nodes.iter().filter(|node| node.is_started() && Some(node.id) != self.ill).map(|node| node.id).collect()
    }

    pub fn start(&mut self, ids: &[u8], stagger: Duration) {
        for (position, id) in ids.iter().enumerate() {
            if position > 0 {
                std::thread::sleep(stagger);
            }
            self.node(*id).start();
        }
    }

    /// Ends these nodes at the same time. Some may be down already.
    pub fn end(&mut self, ids: &[u8], end: End) {
        let started: Vec<u8> = ids.iter().copied().filter(|id| self.node(*id).is_started()).collect();
        started.iter().for_each(|id| self.node(*id).signal(if end == End::Stop { Signal::TERM } else { Signal::KILL }));
        for id in started {
            crate::support::wait_until_within(TIMEOUT, "a node exits", || self.node(id).has_failed());
            self.node(id).wait();
        }
        if end == End::PowerCut {
            ids.iter().for_each(|id| self.node(*id).reset_machine());
        }
    }

    /// Gives the stopped nodes, and the writers, the addresses of this site.
    pub fn move_to(&mut self, site: Site) {
        self.site = site;
        for node in &mut self.nodes {
            node.host = site.host(node.id);
            node.configure(&site.settings());
            node.set_program(self.network, None);
            node.check_often();
        }
        self.writers.iter().for_each(|writer| writer.pause().site = site);
    }

    /// Accepts the loss of those records of these topics that none of the stopped nodes has on its disk.
    pub fn accept_losses(&self, topics: &[&str]) {
        for writer in self.writers.iter().filter(|writer| topics.contains(&writer.topic)) {
            let logs = self.nodes.iter().map(|node| intact_batches(&node.data().join(writer.name())));
            let survivors: BTreeSet<_> =
                logs.flat_map(|log| log.into_values()).map(|batch| Placed::from(&batch)).collect();
            writer.pause().records.keep_only(&survivors);
        }
    }

    /// Deletes all but so many acknowledged records of each partition.
    pub fn trim(&mut self, kept: i64) {
        for position in 0..self.writers.len() {
            let writer = &self.writers[position];
            let records = writer.pause().records.clone();
            let offset = records.trimmed.max(records.end() - kept);
            let partition = DeleteRecordsPartition::default().with_partition_index(writer.index).with_offset(offset);
            let topic =
                DeleteRecordsTopic::default().with_name(topic_name(writer.topic)).with_partitions(vec![partition]);
            let request = DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(1500);
            self.request("records are deleted", &request, 2, |done| done.topics[0].partitions[0].error_code == 0);
            let records = &mut self.writers[position].pause().records;
            records.trimmed = offset;
            records.start_min = offset;
        }
    }

    /// Stores the next mark.
    pub fn mark(&mut self) {
        let mark = self.marks.end() + 1;
        let topic = Topic { name: topic_name(SYNCED), id: Default::default() };
        let commit = commit_request(&GroupId(text(GROUP)), &topic, mark);
        self.request("an offset is committed", &commit, 8, |done| done.topics[0].partitions[0].error_code == 0);
        self.set(SYNCED, MARK_SETTING, mark);
        self.marks = mark..=mark;
    }

    /// Moves the only replica of a topic.
    pub fn reassign(&mut self, topic: &str, to: u8) {
        let replicas = vec![i32::from(to).into()];
        let partitions = vec![ReassignablePartition::default().with_replicas(Some(replicas.clone()))];
        let topics = vec![ReassignableTopic::default().with_name(topic_name(topic)).with_partitions(partitions)];
        let request = AlterPartitionReassignmentsRequest::default().with_topics(topics);
        self.request("a move begins", &request, 0, |done| done.error_code == 0);
        self.wait_for("the move ends", |cluster| {
            cluster.find_unless(|name, one| name != topic || one.replica_nodes == replicas)
        });
    }

    pub fn set(&mut self, topic: &str, name: &str, value: i64) {
        let setting = AlterableConfig::default().with_name(text(name)).with_value(Some(text(&value.to_string())));
        let resource = AlterConfigsResource::default().with_resource_type(2).with_resource_name(text(topic));
        let request =
            IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(vec![setting])]);
        self.request("a setting is changed", &request, 1, |done| done.responses[0].error_code == 0);
    }

    /// Sends a request to one node after the other, until a response is accepted.
    #[track_caller]
    pub fn request<R>(
        &mut self,
        what: &str,
        request: &R,
        version: i16,
        accept: impl Fn(&R::Response) -> bool,
    ) -> R::Response
    where
        R: Request<Response: Debug>,
    {
        self.wait_for(what, |cluster| {
            let mut refusals = Vec::new();
            // A node with a full disk continues as a coordinator while its records fit.
            for id in cluster.healthy().into_iter().chain(cluster.ill) {
                match cluster.site.ask(id, request, version) {
                    Some(response) if accept(&response) => return Ok(response),
                    other => refusals.push((id, other)),
                }
            }
            Err(refusals)
        })
    }

    /// Repeats an attempt until it succeeds. After a timeout, the test fails with the last error.
    #[track_caller]
    pub fn wait_for<T, E: Debug>(&mut self, what: &str, mut attempt: impl FnMut(&Self) -> Result<T, E>) -> T {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            for id in self.healthy() {
                assert!(!self.node(id).has_failed(), "node {id} of {:?} has exited before: {what}", self.site);
            }
            match attempt(self) {
                Ok(result) => return result,
                Err(error) => assert!(Instant::now() < deadline, "not within {TIMEOUT:?}: {what}: {error:?}"),
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}
