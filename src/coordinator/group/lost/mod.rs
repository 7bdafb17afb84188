//! Keeps groups from skipping the records that reuse the offsets of lost ones.
//!
//! A commit can reach the disk before the records that the group has read. A power failure or a failed disk then takes these, and the log
//! gives their offsets to new records.
//!
//! | file | lowers |
//! |---|---|
//! | `at_fetch` | each returned offset, to the end of the leader epoch that its commit names |
//! | `at_start` | the stored offsets of an only broker, also those that an earlier version has committed without an epoch |
//! | `at_commit` | the position of a consumer that has run through the failure, while it is beyond the log end |

mod at_commit;
mod at_fetch;
mod at_start;

use crate::config::Mirrored;
use crate::metadata::{ClusterImage, PartitionRegistration};
use crate::types::{LeaderEpoch, PartitionIndex};

/// A partition, unless it is a mirror. That has the epochs of its source, and gets lost records again.
fn own_partition<'a>(image: &'a ClusterImage, topic: &str, index: PartitionIndex) -> Option<&'a PartitionRegistration> {
    let topic = image.topic(topic)?;
    let is_mirror = Mirrored::from_configs(&topic.configs).is_some_and(|one| one.is_read_only());
    topic.partition(index).filter(|_| !is_mirror)
}

/// The epoch for a commit whose log has not opened since an unclean stop. It is two below that of the next record, as in a cluster.
fn epoch_before_loss(partition: &PartitionRegistration) -> LeaderEpoch {
    LeaderEpoch((partition.leader_epoch.0 + i32::from(partition.leader.is_none()) - 2).max(-1))
}
