//! Fields that the codecs of frequent requests share: references to topics, and hints about new leaders.

use super::codec::Writer;
use crate::types::TopicId;

/// A reference to a topic: its name or, in newer versions, its id (KIP-516).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicRef<'a> {
    /// The name, which may be invalid.
    Name(&'a str),
    /// The id.
    Id(TopicId),
}

/// The endpoint of a broker that has become the leader of a partition (KIP-951).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NodeEndpoint<'a> {
    /// The broker's id.
    pub node_id: i32,
    /// The advertised host.
    pub host: &'a str,
    /// The advertised port.
    pub port: i32,
    /// The rack.
    pub rack: Option<&'a str>,
}

/// The current leader of a partition, in a response with NOT_LEADER_OR_FOLLOWER or FENCED_LEADER_EPOCH (KIP-951).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CurrentLeader {
    /// The leader's broker id, or −1.
    pub leader_id: i32,
    /// The leader epoch.
    pub leader_epoch: i32,
}

impl Writer<'_> {
    #[inline(always)]
    pub(super) fn topic(&mut self, topic: TopicRef<'_>) {
        match topic {
            TopicRef::Name(name) => self.string(name),
            TopicRef::Id(id) => self.out().extend_from_slice(id.0.as_bytes()),
        }
    }

    /// Writes a tagged field with the leader of a partition.
    pub(super) fn current_leader(&mut self, tag: u32, leader: CurrentLeader) {
        self.unsigned_varint(tag);
        self.unsigned_varint(9);
        self.int32(leader.leader_id);
        self.int32(leader.leader_epoch);
        self.no_tagged_fields();
    }

    /// Writes the tagged fields at the end of a response: the endpoints of brokers with tag 0, if there are any.
    #[inline]
    pub(super) fn node_endpoints(&mut self, endpoints: &[NodeEndpoint<'_>]) {
        if endpoints.is_empty() {
            return self.no_tagged_fields();
        }
        self.tagged_fields(1);
        self.tagged_field(0, |writer| {
            writer.length(endpoints.len());
            for endpoint in endpoints {
                writer.int32(endpoint.node_id);
                writer.string(endpoint.host);
                writer.int32(endpoint.port);
                writer.nullable_string(endpoint.rack);
                writer.no_tagged_fields();
            }
        });
    }
}
