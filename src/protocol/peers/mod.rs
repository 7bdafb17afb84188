//! What `kraft::liveness` finds out from other nodes, and partitions act on.

mod link_faults;

pub use link_faults::{LinkFaults, Missing};
