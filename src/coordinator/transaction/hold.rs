//! Holds new commits back for a moment, so that a backup can take the ends of all logs while no transaction is partly committed.
//!
//! Invariants: a commit checks the hold under the lock of its shard, and a hold ends by itself.

use super::TransactionCoordinator;
use crate::types::{LeaderEpoch, PartitionIndex};
use klamm_base::runtime::Watched;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// The longest time for which a commit waits.
pub const HOLD_MAX: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug)]
pub(super) struct Hold {
    id: u64,
    until: Instant,
}

impl TransactionCoordinator {
    /// Begins the hold with this id, unless it has begun already.
    pub fn hold_commits(&self, id: u64) {
        let new = Hold { id, until: Instant::now() + HOLD_MAX };
        self.hold.send_modify(|hold| *hold = hold.filter(|hold| hold.id == id).or(Some(new)));
    }

    /// The shards in which all commits have their markers, each with its epoch; `None` if this hold has ended.
    pub fn quiet_shards(&self, id: u64) -> Option<Vec<(PartitionIndex, LeaderEpoch)>> {
        let slots = self.runtime.slots();
        let acting = slots.iter().flatten().filter(|slot| slot.partition.role().is_acting());
        let quiet = acting.filter(|slot| slot.read(|shard, _| !shard.is_committing()).unwrap_or(false));
        let quiet = quiet.map(|slot| (slot.partition.topic_partition().partition, slot.epoch)).collect();
        self.current_hold().is_some_and(|hold| hold.id == id).then_some(quiet)
    }

    /// Ends the hold with this id.
    pub fn release_commits(&self, id: u64) {
        self.hold.send_modify(|hold| _ = hold.take_if(|hold| hold.id == id));
    }

    pub(super) fn current_hold(&self) -> Option<Hold> {
        self.hold.current().filter(|hold| Instant::now() < hold.until)
    }

    pub(super) async fn wait_for_release(&self) {
        if let Some(hold) = self.current_hold() {
            let _ = timeout_at(hold.until, self.hold.subscribe().wait_for(Option::is_none)).await;
        }
    }
}
