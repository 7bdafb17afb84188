//! Lets the commands for a stopped node look at the other controllers.

use crate::quorum::engine::LogId;
use crate::quorum::settings::PeerSettings;
use crate::storage::LogOrigin;
use crate::types::{BrokerId, ClusterId};

/// How far a metadata log has got, and where it comes from.
#[derive(Clone, Debug, Default)]
pub struct History {
    /// The term and the index of its last entry.
    pub last: Option<(u64, u64)>,
    /// `None` if it is unknown.
    pub origin: Option<LogOrigin>,
}

/// A controller that has responded.
#[derive(Clone, Debug)]
pub struct OtherController {
    /// Its node id.
    pub id: BrokerId,
    /// Its cluster.
    pub cluster: ClusterId,
    /// Whether it belongs to a majority with an active controller.
    pub has_leader: bool,
    /// Its log.
    pub history: History,
}

impl History {
    /// Whether the two belong to different clusters, even if those have one ID.
    pub fn was_founded_apart(&self, other: &History) -> bool {
        let founded_at =
            |history: &History| history.origin.as_ref().map(|origin| origin.founded_at).filter(|time| *time != 0);
        founded_at(self).zip(founded_at(other)).is_some_and(|(own, other)| own != other)
    }

    /// Whether `klamm cluster recover` has continued this log, and the other one does not come from that.
    pub fn was_recovered_without(&self, other: &History) -> bool {
        let last = self.origin.as_ref().and_then(|origin| origin.recoveries.last());
        last.is_some_and(|last| other.origin.as_ref().is_none_or(|origin| !origin.recoveries.contains(last)))
    }
}

impl PeerSettings {
    /// Asks the controller at an address.
    ///
    /// # Errors
    /// Why it has not responded.
    pub async fn describe(&self, address: &str) -> Result<OtherController, String> {
        let status = self.ask_status(address).await.map_err(|failure| failure.reason)?;
        let last = status.last.map(LogId::from).map(|id| (id.leader_id.term, id.index));
        let history = History { last, origin: status.origin };
        Ok(OtherController { id: status.id, cluster: status.cluster, has_leader: status.leader.is_some(), history })
    }
}
