//! The APIs that write, read, find and delete records.

pub(super) mod delete_records;
pub mod fetch;
pub(super) mod leaders;
pub(super) mod list_offsets;
pub(super) mod offset_for_leader_epoch;
pub mod produce;
