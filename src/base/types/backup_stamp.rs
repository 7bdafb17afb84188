//! The circumstances of a node's backup, by which a restore tells whether it fits those of the other nodes.

use super::{BrokerId, TimestampMs, TopicId};
use serde::{Deserialize, Serialize};

/// Stored and sent as JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupStamp {
    /// The node.
    pub node_id: BrokerId,
    /// By the node's clock.
    pub taken_at: TimestampMs,
    /// Whether all brokers were stopped.
    pub is_cluster_stopped: bool,
    /// Of the node's last process, unless it is only a controller.
    pub incarnation: Option<TopicId>,
    /// The id of the last restore that its metadata has noted.
    pub last_restore: Option<TopicId>,
}
