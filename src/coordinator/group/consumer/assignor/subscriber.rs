//! The input of the assignors.

use crate::group::modern::Partitions;
use crate::types::TopicId;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The properties of a member that affect its assignment.
#[derive(Clone, Debug)]
pub struct Subscriber {
    /// The instance id of a static member.
    pub instance: Option<Arc<str>>,
    /// The topics that the member subscribes to. Members that share one set cost less than members with equal sets.
    pub topics: Arc<BTreeSet<TopicId>>,
    /// The previous target assignment.
    pub owned: Partitions,
}
