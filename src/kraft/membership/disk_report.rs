//! What a broker's heartbeats say about its disk.
//!
//! A broker whose disk is stuck asks to be fenced. One whose disk is full names the ISRs that it wants to leave, in a tagged field that
//! Klamm's controllers repeat, empty, in their response. Both keep it an eligible leader replica (KIP-966).
//!
//! If the disk is full and a heartbeat gets no response for three seconds, the broker may be unable to store metadata.
//! So it asks all controllers to fence it, until one responds.

use crate::runtime::DiskCondition;
use crate::types::{PartitionEpoch, PartitionIndex, TopicId};
use crate::wire::extensions::ISR_EXITS_TAG;
use bytes::{Buf, BufMut, Bytes};
use std::collections::BTreeMap;
use uuid::Uuid;

/// The state of a broker's disk, and what the broker asks for because of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DiskReport {
    /// How the disk responds.
    pub condition: DiskCondition,
    /// Whether it has no space for records.
    pub is_full: bool,
    /// The ISRs to leave, also because of a failed link.
    pub exits: Vec<IsrExit>,
}

/// A broker's request to leave an ISR, and with it the leadership.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct IsrExit {
    /// The topic.
    pub topic: TopicId,
    /// The partition.
    pub index: PartitionIndex,
    /// The request is void if the partition has changed since.
    pub partition_epoch: PartitionEpoch,
}

impl IsrExit {
    /// The number of exits in one heartbeat.
    pub const AT_ONCE_MAX: usize = 2000;
    const BYTES: usize = 24;

    /// The tagged fields of a heartbeat with these exits.
    pub fn to_fields(exits: &[IsrExit]) -> BTreeMap<i32, Bytes> {
        let mut field = Vec::with_capacity(exits.len() * IsrExit::BYTES);
        for exit in exits {
            field.put_u128(exit.topic.0.as_u128());
            field.put_i32(exit.index.0);
            field.put_i32(exit.partition_epoch.0);
        }
        if exits.is_empty() { BTreeMap::new() } else { BTreeMap::from([(ISR_EXITS_TAG, field.into())]) }
    }

    /// The exits in the tagged fields of a heartbeat.
    pub fn from_fields(fields: &BTreeMap<i32, Bytes>) -> impl Iterator<Item = IsrExit> {
        let (exits, _) =
            fields.get(&ISR_EXITS_TAG).map_or(&[][..], |field| &field[..]).as_chunks::<{ IsrExit::BYTES }>();
        exits.iter().take(IsrExit::AT_ONCE_MAX).map(|exit| {
            let mut rest = &exit[..];
            IsrExit {
                topic: TopicId(Uuid::from_u128(rest.get_u128())),
                index: PartitionIndex(rest.get_i32()),
                partition_epoch: PartitionEpoch(rest.get_i32()),
            }
        })
    }

    /// The tagged fields of the response to a heartbeat with these.
    pub fn confirmation(fields: &BTreeMap<i32, Bytes>) -> BTreeMap<i32, Bytes> {
        fields.get(&ISR_EXITS_TAG).map(|_| (ISR_EXITS_TAG, Bytes::new())).into_iter().collect()
    }
}
