//! Which instance has the state of which partition. Applications route interactive queries by this list.
//!
//! A member gets the list when its version differs from the group's. In Apache Kafka the version is a counter, which starts again at a new
//! coordinator. Here it is a hash of the list, so a member cannot miss a change after a failover.
//!
//! Source: `EndpointToPartitionsManager`.

use super::StreamsGroup;
use super::member::{MemberMetadata, endpoint_hash};
use super::message::EndpointPartitions;
use super::requester::Requester;
use super::tasks::Tasks;
use super::topics::ConfiguredTopology;
use std::sync::Arc;

impl StreamsGroup {
    /// The version of the list once the requester has these tasks; 0 if no member has an endpoint.
    pub(super) fn endpoints_epoch(&self, from: &Requester<'_>, tasks: &Tasks, configured: &ConfiguredTopology) -> i32 {
        let before = from.known.map_or(0, |known| known.endpoint_hash());
        let hash = self.variant.endpoints_hash.wrapping_sub(before).wrapping_add(endpoint_hash(&from.metadata, tasks));
        if hash == 0 { 0 } else { ((hash ^ configured.topics_hash.cast_unsigned()) >> 33) as i32 }
    }

    /// The list once the requester has these tasks.
    pub(super) fn endpoints(
        &self,
        from: &Requester<'_>,
        tasks: &Tasks,
        configured: &ConfiguredTopology,
    ) -> Vec<EndpointPartitions> {
        let others = self.members.iter().filter(|(id, _)| !from.is(id));
        let all =
            others.map(|(_, member)| (&member.metadata, &member.current.assigned)).chain([(&from.metadata, tasks)]);
        let entry = |(metadata, tasks): (&Arc<MemberMetadata>, &Tasks)| {
            Some(EndpointPartitions {
                endpoint: metadata.endpoint.clone()?,
                active: configured.partitions(&tasks.active),
                standby: configured.partitions(&tasks.standby),
            })
        };
        all.filter_map(entry).collect()
    }
}
