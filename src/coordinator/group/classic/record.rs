//! The record of a classic group in `__consumer_offsets`, byte by byte as Kafka writes it.
//!
//! The key is in the table of [`schema`](crate::group::schema). Source: `GroupMetadataValue.json`.

use crate::runtime::record_table::UnreadTags;
use crate::types::{Generation, MemberId, TimestampMs};
use crate::wire::codec::{conversions, layouts};
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;

/// A classic group as the log stores it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredGroup {
    /// `consumer` for consumers; `None` if the group never had a member.
    pub protocol_type: Option<Arc<str>>,
    pub generation: Generation,
    /// The protocol by which the leader assigns partitions.
    pub protocol: Option<Arc<str>>,
    pub leader: Option<MemberId>,
    pub state_since: TimestampMs,
    pub members: Vec<StoredMember>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredMember {
    pub id: MemberId,
    pub instance_id: Option<Arc<str>>,
    pub client_id: Arc<str>,
    pub client_host: Arc<str>,
    pub rebalance_timeout: Duration,
    pub session_timeout: Duration,
    pub subscription: Bytes,
    pub assignment: Bytes,
}

layouts! {
    struct StoredGroup {
        protocol_type as EmptyForNone;
        generation;
        protocol;
        leader;
        state_since, since 2 = TimestampMs::NONE;
        members;
        [UnreadTags];
    }

    struct StoredMember {
        id;
        instance_id, since 3;
        client_id;
        client_host;
        rebalance_timeout, since 1 = session_timeout;
        session_timeout;
        subscription;
        assignment;
    } tagged {}
}

/// A string that is never null; the empty one stands for none.
enum EmptyForNone {}

conversions! {
    Option<Arc<str>> as EmptyForNone => Arc<str> {
        read(string) => (!string.is_empty()).then_some(string);
        write(string) => string.clone().unwrap_or_default();
    }
}
