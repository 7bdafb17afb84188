//! Redirects a consumer to a follower in its rack if the leader is in another one (KIP-392).
//!
//! Source: `ReplicaManager.findPreferredReadReplica`, `RackAwareReplicaSelector`.

use crate::api::{Call, Services};
use crate::metadata::ClusterImage;
use crate::partition::Partition;
use crate::types::{BrokerId, Offset};
use crate::wire::fetch::Request;

/// The first version whose clients follow a redirect.
pub(super) const VERSION_RACK: i16 = 11;

/// The rack of a consumer that may be redirected; `None` if the broker's replica selector ignores racks.
pub(super) fn rack_of(services: &Services, request: &Request) -> Option<Box<str>> {
    let is_on = services.config.replicas().selects_by_rack;
    (is_on && request.version >= VERSION_RACK && !request.rack_id.is_empty()).then(|| request.rack_id.clone())
}

/// The follower from which a consumer in this rack should read from the offset `from` on; `None` for the leader.
pub(super) fn preferred_read_replica(
    call: &Call<'_>,
    image: &ClusterImage,
    partition: &Partition,
    from: Offset,
    rack: &str,
) -> Option<BrokerId> {
    let leadership = partition.leadership();
    let leader = leadership.leader.filter(|_| partition.role().is_elected() && leadership.replicas.len() > 1)?;
    let is_near = |id: &BrokerId| {
        let broker = image.brokers.get(id);
        broker.is_some_and(|broker| broker.rack.as_deref() == Some(rack) && call.endpoint(broker).is_some())
    };
    if is_near(&leader) {
        return None;
    }
    partition.followers_with(from).into_iter().find(is_near)
}
