//! Which instance has the state of which partition. Applications route interactive queries by this list.
//!
//! A member gets the list when its version differs from the group's. In Apache Kafka the version is a counter, which starts again at a new
//! coordinator. Here it is a hash of the list, so a member cannot miss a change after a failover.
//!
//! Source: `EndpointToPartitionsManager`.

use super::StreamsGroup;
use super::member::{UserEndpoint, endpoint_hash};
use super::message::EndpointPartitions;
use super::requester::Requester;
use super::tasks::Tasks;
use super::topics::ConfiguredTopology;
use indexmap::IndexMap;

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
        // Clients of Kafka 4.3 keep only the last entry of an endpoint, so the threads of an instance share one (KAFKA-20782).
        let mut by_endpoint = IndexMap::<&UserEndpoint, Tasks>::new();
        for (metadata, tasks) in all {
            let Some(endpoint) = &metadata.endpoint else { continue };
            let of_instance = by_endpoint.entry(endpoint).or_default();
            of_instance.active.extend(tasks.active.iter().cloned());
            of_instance.standby.extend(tasks.standby.iter().cloned());
        }
        let entry = |(endpoint, tasks): (&UserEndpoint, Tasks)| EndpointPartitions {
            endpoint: endpoint.clone(),
            active: configured.partitions(&tasks.active),
            standby: configured.partitions(&tasks.standby),
        };
        by_endpoint.into_iter().map(entry).collect()
    }
}
