//! The assignors that the coordinator runs for consumer groups (KIP-848).
//!
//! Invariants of both assignors:
//! * Each partition of a subscribed topic has exactly one owner, which subscribes to the topic.
//! * A subscription to a topic that does not exist is allowed and has no effect.
//! * The result contains every member, and depends only on the input.
//!
//! Source: `ConsumerGroupPartitionAssignor` and its implementations; KIP-848, "Server Side Assignors".

mod balance;
mod cohorts;
mod range;
mod subscriber;
#[cfg(test)]
mod tests;
mod uniform;

pub use subscriber::Subscriber;

use crate::group::modern::Partitions;
use crate::types::{MemberId, TopicId};
use std::collections::{BTreeMap, HashMap};

/// An algorithm that distributes partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// Gives all members the same number of partitions, and moves as few as possible.
    Uniform,
    /// Gives each member consecutive partitions, with the same numbers in topics of equal size. Use it for joins.
    Range,
}

impl Assignor {
    /// All assignors. The first one is the default.
    pub const ALL: [Assignor; 2] = [Assignor::Uniform, Assignor::Range];

    /// The name in requests and settings.
    pub fn name(self) -> &'static str {
        match self {
            Assignor::Uniform => "uniform",
            Assignor::Range => "range",
        }
    }

    /// The assignor with this name.
    pub fn named(name: &str) -> Option<Assignor> {
        Assignor::ALL.into_iter().find(|assignor| assignor.name() == name)
    }

    /// Computes the target assignment of each member. `partition_counts` contains the existing topics.
    pub fn assign(
        self,
        members: &BTreeMap<MemberId, Subscriber>,
        partition_counts: &HashMap<TopicId, i32>,
    ) -> BTreeMap<MemberId, Partitions> {
        match self {
            Assignor::Uniform => uniform::assign(members, partition_counts),
            Assignor::Range => range::assign(members, partition_counts),
        }
    }
}
