//! Conversions that the group APIs share.

use crate::api::Services;
use crate::coordinator::Claim;
use crate::types::{Generation, MemberId};
use kafka_protocol::protocol::StrBytes;
use std::sync::Arc;

/// The member that a client claims to be.
pub(crate) fn claim(member_id: &StrBytes, instance_id: &Option<StrBytes>, generation: i32) -> Claim {
    Claim {
        member_id: MemberId::from(member_id.as_str()),
        instance_id: owned(instance_id),
        generation: Generation(generation),
    }
}

/// Whether the broker supports the consumer protocol (KIP-848). Downgrading the feature `group.version` to 0 turns it off.
pub(super) fn is_consumer_protocol_served(services: &Services) -> bool {
    services.config.groups.consumer.is_served
        && services.image().features.get("group.version").is_some_and(|level| *level > 0)
}

/// Copies a string, because a slice of the request would keep the whole frame in memory.
pub(crate) fn owned(text: &Option<StrBytes>) -> Option<Arc<str>> {
    text.as_ref().map(|text| text.as_str().into())
}

/// Converts a string for a response.
pub(crate) fn text(from: &str) -> StrBytes {
    StrBytes::from_string(from.to_owned())
}
