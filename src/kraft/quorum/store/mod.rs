//! The metadata log and the vote on this node's disk, and the state that its committed entries produce.

pub(super) mod batches;
pub(super) mod committed_log;
pub(super) mod creation;
pub(super) mod files;
pub(super) mod json_log;
pub(super) mod leaders;
pub(super) mod log_store;
pub(super) mod state_machine;
mod stuck_disk;
