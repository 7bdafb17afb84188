//! The periodic work of the active controller: it fences silent brokers, and elects leaders.
//!
//! Invariants:
//! * silent brokers are fenced one at a time, so that each decision sees the one before it;
//! * if no other broker is registered, the task sleeps until one is;
//! * after a pause of this process, sessions begin again, because heartbeats may be waiting in the sockets.
//!
//! Source: the periodic tasks of `QuorumController`.

use super::changes::Changes;
use super::failovers::Failover;
use super::{ClusterSettings, elections, heartbeat};
use crate::controller::{Controller, Decided, Error, ProposeError};
use crate::liveness::FailoverCause;
use crate::metadata::ClusterImage;
use crate::runtime::logging::warn;
use crate::types::{BrokerId, TimestampMs};
use std::sync::Arc;
use std::time::Duration;

/// When leaders are elected next.
struct Schedule {
    previous_round: TimestampMs,
    next_balance: TimestampMs,
    next_unclean_election: TimestampMs,
}

impl Schedule {
    fn new(settings: &ClusterSettings, now: TimestampMs) -> Schedule {
        Schedule {
            previous_round: now,
            next_balance: after(now, settings.leader_balance_interval.unwrap_or_default()),
            next_unclean_election: after(now, settings.unclean_election_interval),
        }
    }
}

impl Controller {
    /// Fences silent brokers, moves leaderships back to preferred replicas, and elects leaders uncleanly where a topic allows it, as long as
    /// this node is the active controller. Never returns.
    pub async fn run_cluster_duties(self: Arc<Self>) {
        let quorum = self.quorum();
        let settings = &self.cluster.settings;
        let mut images = quorum.subscribe();
        loop {
            let has_others = |image: &Arc<ClusterImage>| image.brokers.keys().any(|id| *id != self.config_rules.local);
            if images.wait_for(has_others).await.is_err() {
                // The quorum has ended, and this process will, too.
                return std::future::pending().await;
            }
            quorum.wait_until_active().await;
            let mut schedule = Schedule::new(settings, self.clock.steady());
            while has_others(&self.image()) && quorum.is_active() {
                // Regular rounds detect a pause of this process.
                let round = settings.session_timeout / 8;
                let expiry = self.sessions(&self.image()).until_next_expiry(self.clock.steady());
                tokio::time::sleep(expiry.map_or(round, |expiry| expiry.min(round))).await;
                match self.perform_duties(&mut schedule).await {
                    Ok(()) | Err(Error::Quorum(ProposeError::NotLeader)) => {}
                    Err(error) => warn!(%error, "could not fence a broker or elect leaders; trying again"),
                }
            }
        }
    }

    async fn perform_duties(&self, schedule: &mut Schedule) -> Result<(), Error> {
        let (settings, now) = (&self.cluster.settings, self.clock.steady());
        if now > after(schedule.previous_round, settings.session_timeout / 2) {
            self.cluster.sessions.lock().restart(now);
        }
        schedule.previous_round = now;
        if !self.is_active() {
            return Ok(());
        }
        while self.fence_one_silent_broker().await?.is_some() {}
        if let Some(interval) = settings.leader_balance_interval.filter(|_| now >= schedule.next_balance) {
            let elected = self.decide(|image| Ok(elections::decide_balance(image, settings))).await?.reply;
            schedule.next_balance = next_election(now, interval, elected);
        }
        if now >= schedule.next_unclean_election {
            let elected = self.decide(|image| Ok(elections::decide_unclean(image, settings))).await?.reply;
            schedule.next_unclean_election = next_election(now, settings.unclean_election_interval, elected);
        }
        Ok(())
    }

    /// Fences a broker whose session has ended. Returns its id, or `None` if there is no such broker.
    pub(super) async fn fence_one_silent_broker(&self) -> Result<Option<BrokerId>, Error> {
        let expired = |image: &ClusterImage| self.sessions(image).expired(image, self.clock.steady());
        // Even a decision without records costs a message to each voter.
        if expired(&self.image()).is_none() {
            return Ok(None);
        }
        let decided = self.decide(|image| {
            let silent = expired(image).and_then(|id| image.brokers.get(&id));
            let mut changes = Changes::new(image, &self.cluster.settings);
            if let Some(broker) = silent {
                heartbeat::fence(&mut changes, broker);
                let silence = self.cluster.sessions.lock().silence(broker.id, self.clock.steady());
                changes.push(FailoverCause::SessionExpired.note(broker.id, silence));
            }
            let fenced = silent.map(|broker| (broker.id, broker.epoch, changes.moved_leaders()));
            Ok(changes.with_reply(fenced))
        });
        let Decided { reply: Some((broker, broker_epoch, moved_partitions)), .. } = decided.await? else {
            return Ok(None);
        };
        let duration = self.cluster.sessions.lock().silence(broker, self.clock.steady());
        self.cluster.detection.failovers.lock().record(Failover {
            broker,
            broker_epoch,
            cause: FailoverCause::SessionExpired,
            duration,
            moved_partitions,
        });
        Ok(Some(broker))
    }
}

/// The next election is soon if this one has reached the limit.
fn next_election(now: TimestampMs, interval: Duration, elected: usize) -> TimestampMs {
    if elected == elections::ELECTIONS_MAX { now } else { after(now, interval) }
}

fn after(start: TimestampMs, interval: Duration) -> TimestampMs {
    TimestampMs(start.0.saturating_add(i64::try_from(interval.as_millis()).unwrap_or(i64::MAX)))
}
