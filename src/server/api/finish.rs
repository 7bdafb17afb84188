//! Charges requests to the quotas of their clients.
//!
//! Invariants:
//! * [`finish`] is called once for each request: after it was handled, and before its response is complete, because the response
//!   contains the throttle time;
//! * [`finish_sending`] is called with the time that it took to encode and send responses;
//! * if no client has a quota, time is not measured and both functions cost one atomic load.
//!
//! Source: `RequestHandlerHelper`, `ClientRequestQuotaManager`, `KafkaApis.sendResponseMaybeThrottle`.

use super::{Call, NodeContext};
use crate::quota::{ClientIdentity, QuotaKind};
use std::time::Duration;

/// What a request used besides processor time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Used {
    /// Nothing else; true for most APIs.
    Nothing,
    /// The bytes of a Produce request.
    Produced(u64),
    /// The bytes of a Produce request with `acks=0`. Its processor time is exempt from the request quota.
    ProducedUnanswered(u64),
    /// The bytes of the response to a consumer's Fetch request.
    Fetched(u64),
    /// The request of another node, which is exempt from quotas.
    Replicated,
}

/// Whether the request counts against a quota of the client. If so, its processor time must be measured.
#[inline(always)]
pub fn is_limited(context: &NodeContext, call: &Call<'_>, kind: QuotaKind) -> bool {
    let limits = |kind| context.quotas.has(kind) && context.quotas.limits(kind, call.identity());
    context.quotas.are_any() && (limits(kind) || limits(QuotaKind::Request))
}

/// Charges a request that used its thread for `spent` to its client. Returns how long the client must pause, if it exceeds a quota.
///
/// A Fetch response that exceeds the quota is sent without records, so its bytes do not count.
#[inline]
pub fn finish(context: &NodeContext, call: &Call<'_>, used: Used, spent: Duration) -> Option<Duration> {
    if context.quotas.are_any() && call.client.has_quotas { charge(context, call, used, spent) } else { None }
}

fn charge(context: &NodeContext, call: &Call<'_>, used: Used, spent: Duration) -> Option<Duration> {
    let (quotas, identity, now) = (&context.quotas, call.identity(), context.clock.now());
    let used = if call.is_from_node(context) { Used::Replicated } else { used };
    match used {
        Used::Nothing => quotas.record_time(identity, spent, now),
        Used::Produced(bytes) => {
            quotas.record(QuotaKind::Produce, identity, bytes, now).max(quotas.record_time(identity, spent, now))
        }
        Used::ProducedUnanswered(bytes) => {
            quotas.record_exempt(spent);
            quotas.record(QuotaKind::Produce, identity, bytes, now)
        }
        Used::Fetched(bytes) => {
            let pause =
                quotas.record_time(identity, spent, now).max(quotas.record(QuotaKind::Fetch, identity, bytes, now))?;
            quotas.unrecord(QuotaKind::Fetch, identity, bytes, now);
            Some(pause)
        }
        Used::Replicated => {
            quotas.record_exempt(spent);
            None
        }
    }
}

/// Charges the time that it took to encode or send responses to the client.
pub fn finish_sending(context: &NodeContext, identity: ClientIdentity<'_>, spent: Duration) {
    context.quotas.record_sending(identity, spent, context.clock.now());
}
