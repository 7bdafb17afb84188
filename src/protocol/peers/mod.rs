//! What `kraft::liveness` finds out from other nodes, and partitions act on.

mod link_faults;
mod no_controller;
mod proof;

pub use link_faults::{LinkFaults, Missing};
pub use no_controller::{NO_MAJORITY, RECOVERY_ADVISED_AFTER};
pub use proof::Proof;
