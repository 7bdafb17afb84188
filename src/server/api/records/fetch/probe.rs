//! The probe of another broker: a fetch without partitions, which requests a lease and the state of the disk.

use crate::api::{Call, Services};
use crate::runtime::Outgoing;
use crate::security::{Operation, Resource};
use crate::types::BrokerId;
use crate::wire::extensions::{DISK_TAG, LEASE_TAG, json};
use crate::wire::fetch::Request;
use kafka_protocol::messages::FetchResponse;
use std::time::Duration;

/// Appends the response to `out`. `None` if the request is to be handled as an ordinary fetch.
#[cold]
pub(super) fn respond(services: &Services, call: &Call<'_>, request: &Request, out: &mut Outgoing) -> Option<()> {
    let lease = request.lease.as_ref().filter(|_| request.topics.is_empty())?;
    call.authorize(Operation::ClusterAction, Resource::Cluster).ok()?;
    let lease = services.membership.leases()?.grantor().answer(lease, None);
    services.partitions.follower_fetches().record(BrokerId(request.replica_id), Duration::ZERO);
    let disk = json::encode(&services.membership.peer_health()?.disk_status(services.partitions.disk()));
    let response =
        FetchResponse::default().with_unknown_tagged_field(LEASE_TAG, lease).with_unknown_tagged_field(DISK_TAG, disk);
    crate::wire::encode_response(&mut out.bytes, call.correlation_id, call.version, &response).ok()
}
