//! StreamsGroupHeartbeat, and the input and result of an operation on a streams group.

use super::member::{MemberMetadata, UserEndpoint};
use super::record::StreamsGroupRecord;
use super::status::Status;
use super::tasks::{TaskOffsets, Tasks};
use super::topics::ConfiguredTopology;
use super::topology::{InternalTopic, Topology};
use crate::config::StreamsGroupSettings;
use crate::group::modern::HeartbeatAction;
use crate::metadata::ClusterImage;
use crate::runtime::result::CoordinatorResult;
use crate::runtime::shard::Now;
use crate::types::{MemberEpoch, MemberId, PartitionIndex};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// A StreamsGroupHeartbeat request. Fields that are `None` have not changed.
#[derive(Clone, Debug)]
pub struct StreamsHeartbeat {
    /// The member id, which the client chooses.
    pub member_id: MemberId,
    /// Whether the member joins, stays or leaves.
    pub action: HeartbeatAction,
    /// The instance id of a static member.
    pub instance: Option<Arc<str>>,
    /// The client's rack.
    pub rack: Option<Arc<str>>,
    /// How long the member may take to revoke tasks.
    pub rebalance_timeout: Option<Duration>,
    /// The topology of a member that joins.
    pub topology: Option<Arc<Topology>>,
    /// The tasks that the member has.
    pub owned: Option<Tasks>,
    /// The instance of the application.
    pub process: Option<Arc<str>>,
    /// Where the instance answers interactive queries.
    pub endpoint: Option<UserEndpoint>,
    /// The client's tags.
    pub tags: Option<BTreeMap<Arc<str>, Arc<str>>>,
    /// How far the member's copies of state have come.
    pub offsets: Option<TaskOffsets>,
    /// The ends of the changelogs.
    pub end_offsets: Option<TaskOffsets>,
    /// Whether the member asks the whole application to stop.
    pub shuts_down: bool,
    /// The version of the list of endpoints that the member has.
    pub endpoints_epoch: i32,
    /// The client id.
    pub client_id: Arc<str>,
    /// The client's address in Kafka's notation: `/127.0.0.1`.
    pub client_host: Arc<str>,
}

/// The reply to a heartbeat.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StreamsReply {
    /// The member's current epoch.
    pub epoch: MemberEpoch,
    /// The time until the next heartbeat.
    pub interval: Duration,
    /// What the member should know about the group.
    pub statuses: Vec<Status>,
    /// The member's tasks; `None` if it has received them.
    pub tasks: Option<Tasks>,
    /// The version of the list of endpoints.
    pub endpoints_epoch: i32,
    /// That list; `None` if the member has it.
    pub endpoints: Option<Vec<EndpointPartitions>>,
    /// The internal topics that the caller must create.
    pub missing_topics: Vec<InternalTopic>,
}

/// The input partitions of one instance's tasks, by topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EndpointPartitions {
    /// The endpoint of the instance.
    pub endpoint: UserEndpoint,
    /// Those of its active tasks.
    pub active: BTreeMap<Arc<str>, Vec<PartitionIndex>>,
    /// Those of its standby tasks.
    pub standby: BTreeMap<Arc<str>, Vec<PartitionIndex>>,
}

/// The input of an operation on a streams group.
pub struct StreamsGroupContext<'a> {
    pub now: Now,
    pub image: &'a ClusterImage,
    pub settings: StreamsGroupSettings,
}

/// The result of a member's request.
pub type StreamsGroupResult = CoordinatorResult<StreamsGroupRecord, StreamsReply, StreamsCompletion>;

/// What a member's request changes in the state that is not stored.
#[derive(Debug, Default)]
pub struct StreamsCompletion {
    /// Its session is renewed if it is still in the group.
    pub(super) member: MemberId,
    pub(super) has_joined: bool,
    pub(super) offsets: Option<TaskOffsets>,
    pub(super) end_offsets: Option<TaskOffsets>,
    /// `None` if the member leaves.
    pub(super) configured: Option<Arc<ConfiguredTopology>>,
    pub(super) delayed_until: Option<Instant>,
    pub(super) shuts_down: bool,
}

impl StreamsHeartbeat {
    /// The member's metadata after this request.
    pub(super) fn metadata(&self, before: Option<&Arc<MemberMetadata>>) -> Arc<MemberMetadata> {
        let mut metadata = before.map(|before| MemberMetadata::clone(before)).unwrap_or_default();
        metadata.client_id.clone_from(&self.client_id);
        metadata.client_host.clone_from(&self.client_host);
        metadata.instance = self.instance.clone().or(metadata.instance);
        metadata.rack = self.rack.clone().or(metadata.rack);
        metadata.rebalance_timeout = self.rebalance_timeout.unwrap_or(metadata.rebalance_timeout);
        metadata.topology_epoch = self.topology.as_ref().map_or(metadata.topology_epoch, |topology| topology.epoch);
        metadata.process = self.process.clone().unwrap_or(metadata.process);
        metadata.tags = self.tags.clone().unwrap_or(metadata.tags);
        if self.action == HeartbeatAction::Join || self.endpoint.is_some() {
            metadata.endpoint.clone_from(&self.endpoint);
        }
        match before {
            Some(before) if **before == metadata => before.clone(),
            _ => Arc::new(metadata),
        }
    }
}
