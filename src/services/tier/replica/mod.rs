//! The work of one replica on the bucket. `job.rs` has the order of its steps.

mod claim;
mod follower;
mod job;
mod offload;
mod retention;
mod scan;
mod session;
mod sweep;
mod upload;

pub(super) use session::Session;
