//! Functions that Produce and Fetch share: they find a topic for an authorized client, and name the leader of a partition that this
//! broker does not lead (KIP-951).

use crate::api::errors::lookup_error;
use crate::api::{Call, Services};
use crate::partition::{HostedTopic, HostedTopics, LookupError, Partition};
use crate::security::{Operation, Resource};
use crate::types::{BrokerId, LeaderEpoch, PartitionIndex, TopicId};
use crate::wire::{CurrentLeader, ErrorCode, NodeEndpoint, TopicRef};

/// Finds a topic by name or id, and authorizes the client. A topic that does not exist can be authorized only by its name.
#[inline(always)]
pub(crate) fn find_topic<'h>(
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
pub(crate) struct Leaders(Vec<Leader>);

struct Leader {
    node_id: i32,
    host: String,
    port: u16,
    rack: Option<String>,
}

impl Leaders {
    /// Returns the leader of a partition, and adds its endpoint to the list at the end of the response.
    pub(crate) fn name(&mut self, services: &Services, call: &Call<'_>, partition: &Partition) -> CurrentLeader {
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
        let id = (partition.topic_id(), partition.topic_partition().partition);
        // A leader resigns before the image with its successor is applied.
        let image = services.image();
        let newest = image.topic_by_id(id.0).and_then(|topic| topic.partition(id.1));
        let newer = newest.filter(|newest| newest.leader_epoch > leadership.epoch);
        let known = newer.map_or((leadership.leader, leadership.epoch), |newer| (newer.leader, newer.leader_epoch));
        self.add(services, listener, id, known)
    }

    /// Like [`name`](Leaders::name), for a partition that may have no replica here.
    pub(crate) fn name_by_id(
        &mut self,
        services: &Services,
        call: &Call<'_>,
        (topic, index): (TopicId, PartitionIndex),
    ) -> Option<CurrentLeader> {
        let image = services.image();
        let partition = image.topic_by_id(topic)?.partition(index)?;
        Some(self.add(services, &call.client.listener, (topic, index), (partition.leader, partition.leader_epoch)))
    }

    fn add(
        &mut self,
        services: &Services,
        listener: &str,
        (topic, index): (TopicId, PartitionIndex),
        known: (Option<BrokerId>, LeaderEpoch),
    ) -> CurrentLeader {
        let newer = services.newer_leaders().and_then(|newer| newer.after(topic, index, known.1).cloned());
        let (leader, epoch) = newer.map_or(known, |newer| (newer.leader, newer.epoch));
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
    pub(crate) fn endpoints(&self) -> Vec<NodeEndpoint<'_>> {
        self.0.iter().map(Leader::endpoint).collect()
    }
}

impl Leader {
    fn endpoint(&self) -> NodeEndpoint<'_> {
        NodeEndpoint { node_id: self.node_id, host: &self.host, port: i32::from(self.port), rack: self.rack.as_deref() }
    }
}
