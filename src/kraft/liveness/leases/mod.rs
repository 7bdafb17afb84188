//! Leases: a broker acts as a leader only while other nodes rule out that its successor acts.
//!
//! A broker requests a lease from each voter and each other broker. A node grants it if the broker has given up every partition that it
//! has lost according to that node's metadata. The broker may lead a partition while it has the leases of a majority of the voters, or of
//! all replicas that could be elected. A newly elected leader waits before it applies its election, until each broker that has lost a
//! partition
//!
//! * has reported that it gave the partition up, or
//! * has died, according to the active controller, or
//! * has no older lease from this broker, nor from a majority of the voters that have the election, or
//! * has had the time of a lease.
//!
//! Invariants:
//! * the holder counts a lease from before its request, and the grantor from after it;
//! * the lease of a voter does not count while its log has records that it has not applied. An election is in the logs of a majority
//!   before any broker sees it, so from then on the former leader cannot renew, and the last condition is safe;
//! * leases are not stored. A node that starts assumes that it has just granted one to every broker;
//! * nobody needs a lease unless all voters grant them.
//!
//! Decision 0020 has the reasons.
//!
//! Leases do not cover a broker that is cut off while an operator replaces it. After an unclean election of a replica outside the ISR, both
//! lead until the cut ends. If a second process registers with its node id, both lead the partitions without other replicas, until the
//! first reaches a controller.
//!
//! If all controllers fail before a broker has received an election that replaces it in one partition, brokers that have the election grant
//! it no lease for any partition.

mod grantor;
mod grants;
mod held;
mod holder;
mod messages;
mod renewal;
#[cfg(test)]
mod tests;

pub use grantor::Grantor;
pub use holder::Leases;
