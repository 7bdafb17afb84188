//! Replication of a partition: the sides of the leader and of a follower, and the checks that their logs match.

mod branches;
pub(super) mod follower;
pub(super) mod follower_fetches;
pub(super) mod follower_state;
pub(super) mod following;
mod full_copy;
mod isr_changes;
pub(super) mod isr_queue;
mod leader;
pub(super) mod link_faults;
pub(super) mod machine;
mod matching;
pub(super) mod mirror;
pub(super) mod moves;
mod old_metadata;
pub(super) mod truncation;
