//! Makes a backup a consistent cut: an end for each partition, at which a restore lets the internal and the transactional ones stop.
//!
//! In each round, the custodian takes these [steps](Step) with all brokers:
//! 1. The leaders report their log starts. So a record that is deleted after the commit of its offset is in the cut, or that commit is.
//! 2. The coordinators hold commits back, and complete the running ones. So each transaction has all its commit markers or none.
//! 3. The leaders fix the ends of the internal topics, and only then those of the others. So no offset is newer than its output.
//! 4. The coordinators release the commits, and confirm that the hold has lasted.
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
    led: Vec<((TopicId, PartitionIndex), Led)>,
}

/// A partition at its leader.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Led {
    epoch: LeaderEpoch,
    start: Offset,
    end: Offset,
    uploaded: Option<Uploaded>,
}

impl Led {
    fn is_uploaded(&self) -> bool {
        self.uploaded.is_some_and(|uploaded| uploaded.end >= self.end)
    }
}

/// From the manifest that it has written.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Uploaded {
    start: Offset,
    compacted_to: Option<Offset>,
    end: Offset,
}
