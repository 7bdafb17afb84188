//! Functions that Produce and Fetch share: they find a topic for an authorized client, and name the leader of a partition that this
//! broker does not lead (KIP-951).

use crate::partition::{HostedTopic, HostedTopics, LookupError, Partition};
use crate::security::{Operation, Resource};
use crate::server::api::errors::lookup_error;
use crate::server::api::{Call, Services};
use crate::wire::{CurrentLeader, ErrorCode, NodeEndpoint, TopicRef};

/// Finds a topic by name or id, and authorizes the client. A topic that does not exist can be authorized only by its name.
#[inline(always)]
pub(in crate::server) fn find_topic<'h>(
    call: &Call<'_>,
    hosted: &'h HostedTopics,
    topic: TopicRef<'_>,
    operation: Operation,
) -> Result<&'h HostedTopic, ErrorCode> {
    let (found, missing) = match topic {
        TopicRef::Name(name) => (hosted.topic(name), lookup_error(LookupError::Unknown)),
        TopicRef::Id(id) => (hosted.topic_by_id(id), ErrorCode::UnknownTopicId),
    };
    let name = match (topic, found) {
        (TopicRef::Name(name), _) => name,
        (TopicRef::Id(_), Some(found)) => found.name.as_str(),
        (TopicRef::Id(_), None) => return Err(missing),
    };
    call.authorize(operation, Resource::Topic(name))?;
    found.map(AsRef::as_ref).ok_or(missing)
}

/// Finds a topic for another broker, which may replicate every topic.
pub(super) fn find_topic_for_broker<'h>(
    call: &Call<'_>,
    hosted: &'h HostedTopics,
    topic: TopicRef<'_>,
) -> Result<&'h HostedTopic, ErrorCode> {
    call.authorize(Operation::ClusterAction, Resource::Cluster).map_err(|_| ErrorCode::TopicAuthorizationFailed)?;
    let (found, missing) = match topic {
        TopicRef::Name(name) => (hosted.topic(name), lookup_error(LookupError::Unknown)),
        TopicRef::Id(id) => (hosted.topic_by_id(id), ErrorCode::UnknownTopicId),
    };
    found.map(AsRef::as_ref).ok_or(missing)
}

/// The leaders that a response names, with their endpoints.
#[derive(Default)]
pub(in crate::server) struct Leaders(Vec<Leader>);

struct Leader {
    node_id: i32,
    host: String,
    port: u16,
    rack: Option<String>,
}

impl Leaders {
    /// Returns the leader of a partition, and adds its endpoint to the list at the end of the response.
    pub(in crate::server) fn name(
        &mut self,
        services: &Services,
        call: &Call<'_>,
        partition: &Partition,
    ) -> CurrentLeader {
        self.name_on_listener(services, &call.client.listener, partition)
    }

    /// Like [`name`](Leaders::name), for a client of this listener.
    pub(super) fn name_on_listener(
        &mut self,
        services: &Services,
        listener: &str,
        partition: &Partition,
    ) -> CurrentLeader {
        let leadership = partition.leadership();
        let (topic, index) = (partition.topic_id(), partition.topic_partition().partition);
        let newer = services.newer_leaders().and_then(|newer| newer.after(topic, index, leadership.epoch).cloned());
        let (leader, epoch) = newer.map_or((leadership.leader, leadership.epoch), |newer| (newer.leader, newer.epoch));
        let leader_id = leader.map_or(-1, |leader| leader.0);
        if self.0.iter().all(|known| known.node_id != leader_id)
            && let Some(broker) = leader.and_then(|leader| services.image().brokers.get(&leader).cloned())
            && let Some(found) = broker.endpoints.iter().find(|endpoint| endpoint.name == listener)
        {
            let (host, port, rack) = (found.host.clone(), found.port, broker.rack.clone());
            self.0.push(Leader { node_id: leader_id, host, port, rack });
        }
        CurrentLeader { leader_id, leader_epoch: epoch.0 }
    }

    /// The endpoints of the leaders that were named.
    pub(in crate::server) fn endpoints(&self) -> Vec<NodeEndpoint<'_>> {
        self.0.iter().map(Leader::endpoint).collect()
    }
}

impl Leader {
    fn endpoint(&self) -> NodeEndpoint<'_> {
        NodeEndpoint { node_id: self.node_id, host: &self.host, port: i32::from(self.port), rack: self.rack.as_deref() }
    }
}
