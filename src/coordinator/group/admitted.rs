//! The partitions for which a client may commit offsets, in a group of any kind.

use super::error::GroupError;
use super::{consumer, streams};
use crate::metadata::ClusterImage;
use crate::types::{PartitionIndex, TopicName};

pub enum Admitted<'a> {
    All,
    Consumer(consumer::Committer<'a>),
    Streams(streams::Committer<'a>),
}

impl Admitted<'_> {
    /// Checks whether an offset may be committed for a partition.
    pub fn check(
        &self,
        topic: &TopicName,
        index: PartitionIndex,
        image: &ClusterImage,
        moves_backwards: impl FnOnce() -> bool,
    ) -> Result<(), GroupError> {
        match self {
            Admitted::All => Ok(()),
            Admitted::Consumer(member) => {
                member.check(image.topic(topic.as_str()).map(|topic| topic.id), index, moves_backwards)
            }
            Admitted::Streams(member) => member.check(topic.as_str(), index),
        }
    }
}
