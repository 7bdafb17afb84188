//! Handles requests: one file for each Kafka API, in a folder for its subject.
//!
//! Invariants:
//! * types of the wire format, and its −1 and −2 for "none", do not leave this module;
//! * every handler authorizes the client before it acts;
//! * each partition or topic of a request succeeds or fails on its own, with Kafka's error code.
//!
//! Called by `server`, which owns the sockets and keeps requests in order.

mod activity;
mod call;
mod client_metrics;
mod cluster;
mod configs;
pub mod envelope;
mod errors;
mod failover;
pub mod finish;
pub mod forward;
mod groups;
pub(super) mod in_process;
mod names;
pub(super) mod nodes;
mod presence;
pub(super) mod records;
mod response;
mod routes;
mod security;
mod share;
mod streams;
mod topics;
mod transactions;

use crate::kraft::controller::Controller;
use crate::quota::{MutationQuota, QuotaKind, QuotaStrictness};
use crate::runtime::{Outgoing, polled};
use crate::security::{Operation, Resource};
use crate::wire::api::{HandledBy, NodeRole, each_api};
use crate::wire::{self, ApiKey, EncodeError, ErrorCode, Malformed};
use finish::{Used, finish, finish_sending};
use futures_util::future::poll_immediate;
use response::{AnyResponse, milliseconds, throttle_ms};
use std::pin::pin;
use std::time::{Duration, Instant};

pub use super::context::{
    ClusterAccess, ControllerRoute, Fault, FaultRule, Faults, Forwarder, Handlers, NodeContext, Reporter,
    SchemaRegistry, Services,
};
pub(super) use crate::kraft::liveness::Silence;
pub use activity::{Activity, TopicAccess};
pub use call::{Call, Client, Software};
pub use cluster::describe_quorum::describe_active_quorum;
pub use forward::{forward, is_forwarded};

/// Why the broker closes a connection instead of responding.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    /// The body does not match the schema of its version.
    #[error("malformed body: {0}")]
    Malformed(#[from] Malformed),
    /// An ACL request that contains the type, operation or permission UNKNOWN.
    #[error("ACL with an unknown type, operation or permission")]
    UnknownInAcl,
    /// The response could not be encoded. This is a bug; only the connection ends.
    #[error(transparent)]
    Encoding(#[from] EncodeError),
    /// A Produce request with `acks=0` failed. It has no response, so closing the connection is the only signal.
    #[error("produce with acks=0 failed with error code {0}")]
    UnansweredError(i16),
}

/// Whether the response depends on other clients: JoinGroup and SyncGroup wait for the other members of the group, ShareFetch waits for
/// records, and Fetch waits for changes of the metadata if a controller handles it.
pub fn waits_for_others(api: ApiKey) -> bool {
    matches!(api, ApiKey::JoinGroup | ApiKey::SyncGroup | ApiKey::ShareFetch | ApiKey::Fetch)
}

/// Handles every request except SASL, Produce, Envelope and the Fetch of a broker, which have entry points of their own. Returns how long the
/// connection must be muted if the client exceeds its quota; the response contains the same time.
///
/// # Errors
/// [`RequestError`]: the connection must be closed.
pub async fn respond(
    handlers: &Handlers,
    call: &Call<'_>,
    body: &[u8],
    out: &mut Outgoing,
) -> Result<Option<Duration>, RequestError> {
    respond_and_report_wait(handlers, call, body, out, |_| {}).await
}

/// As [`respond`]. If the handler has to wait, `before_wait` gets the earlier responses in `out`.
///
/// # Errors
/// As `respond`.
pub async fn respond_and_report_wait(
    handlers: &Handlers,
    call: &Call<'_>,
    body: &[u8],
    out: &mut Outgoing,
    before_wait: impl FnOnce(&mut Outgoing),
) -> Result<Option<Duration>, RequestError> {
    let is_timed = handlers.quotas.has(QuotaKind::Request);
    let handler = pin!(handle(handlers, call, body));
    let mut handling = pin!(polled(is_timed, handler));
    let (answer, spent) = match poll_immediate(handling.as_mut()).await {
        Some(handled) => handled,
        None => {
            before_wait(out);
            handling.await
        }
    };
    complete(handlers, call, answer, spent, out)
}

/// Charges a request that has used its thread for `spent` to its client, and appends the response to `out`.
fn complete(
    handlers: &Handlers,
    call: &Call<'_>,
    answer: Result<AnyResponse<'_>, RequestError>,
    spent: Duration,
    out: &mut Outgoing,
) -> Result<Option<Duration>, RequestError> {
    // As in Kafka, quotas do not apply to the nodes of the cluster.
    let is_for_nodes = handlers.role == NodeRole::Controller
        && (call.api == ApiKey::Fetch || call.api.api().handled_by == HandledBy::OnlyController);
    let used = if is_for_nodes { Used::Replicated } else { Used::Nothing };
    let pause = finish(handlers, call, used, spent).unwrap_or_default();
    let mut answer = answer?;
    // A handler sets a throttle time for the quota on metadata changes. The longer pause applies.
    let pause = pause.max(answer.throttle_time());
    answer.set_throttle_time(pause);
    if let Some(error) = call.fault {
        answer.refuse(error);
    }
    answer.each_code(|code| handlers.failures.record(call.api, *code));
    let since = handlers.quotas.has(QuotaKind::Request).then(Instant::now);
    answer.encode(out, call)?;
    if let Some(since) = since {
        finish_sending(handlers, call.identity(), since.elapsed());
    }
    Ok((!pause.is_zero()).then_some(pause))
}

async fn handle<'a>(handlers: &Handlers, call: &Call<'_>, body: &'a [u8]) -> Result<AnyResponse<'a>, RequestError> {
    macro_rules! dispatch {
        ($($name:ident = $code:literal, $request:ident: $min:literal..=$max:literal $(advertised from $advertised:literal)?,
            $handled_by:ident, $kind:ident $($path:ident)::+;)*) => {
            match call.api { $(ApiKey::$name => dispatch!(@$kind $name $handled_by $($path)::+),)* }
        };
        (@for broker) => { handlers.services() };
        (@for $by:ident) => { handlers };
        (@sync $name:ident $by:ident $($path:ident)::+) => {
            AnyResponse::$name($($path)::+(dispatch!(@for $by), call, wire::decode(call.version, body)?))
        };
        (@async $name:ident $by:ident $($path:ident)::+) => {
            AnyResponse::$name($($path)::+(dispatch!(@for $by), call, wire::decode(call.version, body)?).await)
        };
        (@fallible $name:ident $by:ident $($path:ident)::+) => {
            AnyResponse::$name($($path)::+(dispatch!(@for $by), call, wire::decode(call.version, body)?).await?)
        };
        (@body $name:ident $by:ident $($path:ident)::+) => { $($path)::+(dispatch!(@for $by), call, body).await? };
        (@server $name:ident $by:ident $part:ident) => { unreachable!(concat!("the server's ", stringify!($part), " handles it")) };
    }
    if call.api == ApiKey::Fetch && handlers.role == NodeRole::Controller {
        return Ok(AnyResponse::Fetch(
            cluster::metadata_log::fetch(handlers, call, wire::decode(call.version, body)?).await,
        ));
    }
    Ok(each_api!(dispatch))
}

/// The controller for a request that needs `operation` on the cluster.
///
/// # Errors
/// The client is not authorized, or this broker forwards such requests.
fn authorized_controller<'a>(
    context: &'a NodeContext,
    call: &Call<'_>,
    operation: Operation,
) -> Result<&'a Controller, ErrorCode> {
    call.authorize(operation, Resource::Cluster)?;
    context.controller().map_err(|_| ErrorCode::NotController)
}

/// The client's quota on metadata changes. From version `strict_from` on, clients understand THROTTLING_QUOTA_EXCEEDED.
fn mutation_quota<'a>(context: &'a NodeContext, call: &Call<'_>, strict_from: i16) -> MutationQuota<'a> {
    if call.is_from_node(context) {
        return MutationQuota::unlimited();
    }
    let strictness = if call.version >= strict_from { QuotaStrictness::Strict } else { QuotaStrictness::Permissive };
    context.quotas.mutations(call.identity(), strictness, context.clock.now())
}
