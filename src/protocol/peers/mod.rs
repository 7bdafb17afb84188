//! What `kraft::liveness` finds out from other nodes, and partitions act on.

mod link_faults;
mod proof;

pub use link_faults::{LinkFaults, Missing};
pub use proof::Proof;
