//! When and how a node was backed up. A restore uses this to detect backups from different rounds.

use super::{BrokerId, TimestampMs, TopicId};
use serde::{Deserialize, Serialize};

/// Stored and sent as JSON.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupStamp {
    /// The node.
    pub node_id: BrokerId,
    /// When the backup started, by the node's clock.
    pub taken_at: TimestampMs,
    /// Whether all brokers were stopped.
    pub is_cluster_stopped: bool,
    /// The incarnation id of the broker's last process; `None` for a separate controller.
    pub incarnation: Option<TopicId>,
    /// The id of the last restore that its metadata has noted.
    pub last_restore: Option<TopicId>,
}
