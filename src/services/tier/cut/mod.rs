//! Makes a backup a consistent cut: an end for each partition, at which a restore lets the internal and the transactional ones stop.
//!
//! In each round, the custodian takes these [steps](Step) with all brokers:
//! 1. The coordinators hold commits back, and complete the running ones. So each transaction has all its commit markers or none.
//! 2. The leaders fix the ends of the internal topics, and only then those of the others. So no offset is newer than its output.
//! 3. The coordinators release the commits, and confirm that the hold has lasted.
//!
//! The leaders then upload up to these ends. When all manifests have reached them, the custodian publishes the cut.

pub(super) mod leader;
pub(super) mod rounds;

use crate::types::{LeaderEpoch, Offset, PartitionIndex, TopicId};
use serde::{Deserialize, Serialize};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Step {
    /// Changes nothing.
    Inspect,
    Hold(u64),
    FixInternal,
    FixOthers,
    Release(u64),
}

/// The reply to a step.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Progress {
    /// The shards of transactions in which no commit runs.
    quiet: Vec<(PartitionIndex, LeaderEpoch)>,
    /// Each led partition with its epoch, and its fixed end, or the first and the last offset at which its manifest can be cut.
    led: Vec<((TopicId, PartitionIndex), Led)>,
}

type Led = (LeaderEpoch, Option<(Offset, Offset)>);
