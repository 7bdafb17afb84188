//! Fetch (key 1), versions 4–18.
//!
//! Returns whole batches below the high watermark, or below the last stable offset for `read_committed`; at least one batch, even if
//! it exceeds the limits (KIP-74). With less than `min_bytes` available, the request waits for the partitions without polling, for up
//! to `max_wait_ms`; an error ends the wait. `min_bytes` is compared with the bytes that the partitions' limits allow, not with the
//! bytes that are returned: because only whole batches are returned, and no read crosses the end of a segment, a response may be
//! smaller than `min_bytes` although the log has more.
//!
//! Versions:
//! * 6: KAFKA_STORAGE_ERROR; earlier versions get NOT_LEADER_OR_FOLLOWER
//! * 7: sessions (KIP-227)
//! * 9: the client's leader epoch (KIP-320)
//! * 11: rack (KIP-392)
//! * 12: diverging epochs (KIP-595)
//! * 13: topic ids
//! * 16: current leader
//!
//! Followers (replica id 0 or higher) need ClusterAction on the cluster. As in Kafka, one that is not a replica gets
//! UNKNOWN_LEADER_EPOCH if it sends a leader epoch, and otherwise NOT_LEADER_OR_FOLLOWER.
//!
//! A broker that reads for its console marks the request. With ClusterAction, it then reads like a consumer, but does not count as one.
//!
//! Source: `KafkaApis.handleFetchRequest`, `DelayedFetch`, `ReplicaManager.readFromLog`.

mod follower;
mod preferred_read_replica;
mod probe;
mod read;
mod response;
mod throttle;
mod wait;

use crate::api::finish::{Used, finish};
use crate::api::{Call, RequestError, Services, TopicAccess, milliseconds};
use crate::context::fetch_sessions::Owner;
use crate::context::response_memory::ResponseKind;
use crate::quota::QuotaKind;
use crate::runtime::{Outgoing, polled};
use crate::security::{Operation, Resource};
pub use crate::wire::fetch::Request;
use crate::wire::{ErrorCode, NONE};
use read::{FetchedPartition, Limits};
use response::{retain_changed, update_session, write, write_empty};
use std::pin::pin;
use std::time::Duration;
use wait::read_enough;

const VERSION_FLEXIBLE: i16 = 12;

/// Parses a Fetch request. The result borrows nothing, so that a waiting request does not keep the read buffer.
///
/// # Errors
/// [`RequestError`]: the body is malformed.
pub fn parse(version: i16, body: &[u8]) -> Result<Request, RequestError> {
    Ok(Request::parse(version, body)?)
}

/// The result of a Fetch request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Handled {
    /// How long the client must pause.
    pub pause: Option<Duration>,
    /// How long the request waited for records.
    pub waited: Duration,
    /// The budget for the response.
    pub kind: ResponseKind,
}

/// Handles a Fetch request, and waits for records if it asks for that. Earlier responses must have been sent. A client that exceeds
/// its quota gets a response without records, and its connection must be muted for the returned time.
pub async fn handle(services: &Services, call: &Call<'_>, request: Request, out: &mut Outgoing) -> Handled {
    if request.lease.is_some() && probe::respond(services, call, &request, out).is_some() {
        return Handled { pause: None, waited: Duration::ZERO, kind: ResponseKind::ForFollower };
    }
    let is_limited = services.quotas.has(QuotaKind::Fetch) || services.quotas.has(QuotaKind::Request);
    let mut limits = Limits::new(services, call, &request);
    let read = async {
        limits.bound_by_quota(services, call);
        let owner = owner(call, &limits);
        let wait = milliseconds(request.max_wait_ms);
        let mut context = services.sessions.open(request, owner, services.clock.steady()).await?;
        let found = match limits.follower.filter(|_| owner == Owner::Follower) {
            Some(follower) => follower::read(services, call, &mut limits, &mut context, (follower.id, wait)).await,
            None => read_enough(services, call, &limits, &mut context).await,
        };
        Ok::<_, ErrorCode>((context, found))
    };
    let (read, spent) = polled(is_limited, pin!(read)).await;
    let (context, (mut found, waited)) = match read {
        Ok(read) => read,
        Err(code) => {
            let pause = finish(services, call, Used::Nothing, spent);
            services.failures.record(call.api, code.code());
            write_empty(call, code.code(), 0, pause, out);
            return Handled { pause, waited: Duration::ZERO, kind: limits.response_kind() };
        }
    };
    found.iter().for_each(|found| {
        if limits.is_consumer {
            found.count_read();
        }
        services.failures.record(call.api, found.code);
    });
    retain_changed(&context, &mut found);
    let mark = out.mark();
    write(services, call, &context, &limits, &found, out);
    let bytes = out.bytes_since(mark).saturating_sub(header_bytes(call.version));
    let used = if limits.is_consumer { Used::Fetched(bytes) } else { Used::Replicated };
    let pause = finish(services, call, used, spent);
    if pause.is_some() {
        out.take_back(mark);
        write_empty(call, NONE, services.sessions.withdraw(context), pause, out);
    } else {
        if limits.is_follower {
            let sent = found.iter().filter_map(|found| Some((found.partition.as_deref()?, found.bytes())));
            throttle::record_sent(services, sent);
        } else if limits.is_consumer {
            found.iter().for_each(FetchedPartition::count_sent);
            let bytes = found.iter().map(|found| found.bytes() as u64).sum();
            let by_topic = || found.iter().filter_map(FetchedPartition::topic_and_bytes);
            call.client.activity.record(TopicAccess::Reads, call.received_at, call.client_id, bytes, by_topic);
        }
        update_session(context, &found);
    }
    Handled { pause, waited, kind: limits.response_kind() }
}

/// Any client can send a replica id, so only one with the permission of a broker gets the priority of a follower.
fn owner(call: &Call<'_>, limits: &Limits) -> Owner {
    let is_broker = limits.follower.is_some() && call.authorize(Operation::ClusterAction, Resource::Cluster).is_ok();
    if is_broker { Owner::Follower } else { Owner::Consumer }
}

/// The size of the response header, which does not count towards quotas, as in Kafka: the correlation id and, from version 12 on, an
/// empty list of tagged fields.
fn header_bytes(version: i16) -> u64 {
    if version >= VERSION_FLEXIBLE { 5 } else { 4 }
}
