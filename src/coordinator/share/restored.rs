//! Finds the start offsets in a partition of `__share_group_state` from a backup.

use super::schema::{StateContent, StateRecord};
use super::state::ShareKey;
use crate::record::{BatchView, DECOMPRESSED_BYTES_MAX, Malformed};
use crate::runtime::shard::LogRecord;
use crate::types::Offset;
use std::collections::HashMap;

/// The start offset of each state that has one.
#[derive(Default)]
pub struct RestoredStarts(pub HashMap<ShareKey, Option<Offset>>);

impl RestoredStarts {
    /// Applies the next batch.
    pub fn apply(&mut self, batch: &BatchView<'_>) -> Result<(), Malformed> {
        let mut records = batch.records(DECOMPRESSED_BYTES_MAX)?;
        while let Some(record) = records.next_record() {
            let record = record?;
            let Ok(Some(StateRecord { key, content })) =
                StateRecord::read(record.key.unwrap_or_default(), record.value)
            else {
                continue;
            };
            let start = self.0.entry(key).or_default();
            *start = match content {
                StateContent::Snapshot { state, .. } => state.start,
                StateContent::Update { change, .. } => change.start.max(*start),
                StateContent::Deletion => None,
            };
        }
        Ok(())
    }
}
