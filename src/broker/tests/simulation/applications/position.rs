//! What the applications commit: a number of their own, in the metadata of a real offset of the topic.
//!
//! The number cannot be the offset, because a coordinator takes an offset beyond the log end for that of lost records, and lowers it.

use crate::client::text;
use crate::tests::simulation::world::World;
use crate::types::{LeaderEpoch, Offset};
use kafka_protocol::messages::OffsetFetchResponse;
use kafka_protocol::protocol::StrBytes;

pub(super) struct Position {
    pub(super) offset: Offset,
    pub(super) epoch: LeaderEpoch,
    pub(super) metadata: StrBytes,
}

impl Position {
    /// That of a consumer which has read all acknowledged records.
    pub(super) fn with_number(world: &World, number: i64) -> Position {
        let (offset, epoch) = world.ledger.lock().acknowledged_end();
        Position { offset, epoch, metadata: text(&format!("{number} {offset}")) }
    }
}

/// The number of the last commit, if there was one. Its offset must be unchanged, since acknowledged records are not lost.
pub(super) fn committed_number(world: &World, response: &OffsetFetchResponse) -> Option<i64> {
    let partition = &response.topics[0].partitions[0];
    let (number, committed) = partition.metadata.as_ref()?.split_once(' ')?;
    let returned = partition.committed_offset;
    world.ledger.lock().expect_response(committed.parse() == Ok(returned), || {
        format!("the committed offset {committed} has become {returned}")
    });
    number.parse().ok()
}
