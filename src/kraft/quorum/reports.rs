//! Takes reports of the failure detector, which shorten or extend the timeout of the quorum. They never decide who wins an election.

use super::Quorum;
use crate::types::BrokerId;
use std::time::Duration;
use tokio::time::Instant;

impl Quorum {
    /// Stops following this leader, whose process has ended, until its next message.
    pub fn report_dead_leader(&self, id: BrokerId) {
        self.report_lost_leader(id, Duration::ZERO);
    }

    /// The same for a leader that answers no pings, unless its heartbeats still arrive.
    pub fn report_silent_leader(&self, id: BrokerId) {
        self.report_lost_leader(id, self.0.node.peers.settings.heartbeat_interval() * 3 / 2);
    }

    fn report_lost_leader(&self, id: BrokerId, silence_min: Duration) {
        let node = self.0.node.clone();
        let Ok(id) = u64::try_from(id.0) else { return };
        self.0.runtime.spawn(crate::runtime::in_process(async move {
            let vote = node.vote();
            let is_silent = node.followed_at(vote).is_some_and(|time| time.elapsed() >= silence_min);
            if vote.leader_id.voted_for == Some(id) && is_silent {
                *node.role.lost_at.lock() = Some(Instant::now());
                node.publish_leader();
                node.role.changed.notify_waiters();
            }
        }));
    }

    /// Gives this controller more time for a moment: it is running, and its disk or that of this node is slow.
    pub fn report_slow_disk(&self, id: BrokerId) {
        if let Ok(id) = u64::try_from(id.0) {
            self.0.node.peers.record_slow_disk(id);
        }
    }
}
