//! The failovers that this controller has decided, for the log, the metrics and the console.

use crate::types::{BrokerEpoch, BrokerId, Offset};
use std::collections::VecDeque;
use std::fmt;
use std::time::Duration;
use tracing::warn;

const RECENT_MAX: usize = 256;

/// What the controller has seen of a failed broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailoverCause {
    /// Its connections closed, and its listener refused new ones.
    Died,
    /// A new process has replaced it.
    Restarted,
    /// Its pings ended, and a second node got no response either.
    Silent,
    /// It sent no heartbeat for `broker.session.timeout.ms`.
    SessionExpired,
}

/// A decision that took the partitions of a failed broker away.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Failover {
    /// The broker.
    pub broker: BrokerId,
    /// Its registration.
    pub broker_epoch: BrokerEpoch,
    /// The evidence.
    pub cause: FailoverCause,
    /// The time from the end of its connections, or else from its last sign of life, to the commit.
    pub duration: Duration,
    /// The number of partitions whose leader has changed.
    pub moved_partitions: usize,
    /// The offset of the decision's last record in the metadata log.
    pub offset: Offset,
    /// Whether the same process returned before its session would have expired.
    pub is_false: bool,
}

/// The recent failovers, and the counts since the start.
#[derive(Debug, Default)]
pub(super) struct Failovers {
    pub(super) recent: VecDeque<Failover>,
    /// In the order of [`FailoverCause::ALL`].
    pub(super) counts: [u64; 4],
    pub(super) false_count: u64,
}

impl FailoverCause {
    /// All causes.
    pub const ALL: [FailoverCause; 4] =
        [FailoverCause::Died, FailoverCause::Restarted, FailoverCause::Silent, FailoverCause::SessionExpired];

    /// The value of the label `cause`.
    pub fn label(self) -> &'static str {
        match self {
            FailoverCause::Died => "died",
            FailoverCause::Restarted => "restarted",
            FailoverCause::Silent => "silent",
            FailoverCause::SessionExpired => "session_expired",
        }
    }
}

impl fmt::Display for FailoverCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            FailoverCause::Died => "its connections closed, and new ones were refused",
            FailoverCause::Restarted => "a new process replaced it",
            FailoverCause::Silent => "two nodes got no response from it",
            FailoverCause::SessionExpired => "it sent no heartbeats until its session expired",
        })
    }
}

impl Failovers {
    /// Logs and counts a failover.
    pub(super) fn record(&mut self, failover: Failover) {
        warn!(
            broker = %failover.broker,
            broker_epoch = %failover.broker_epoch,
            reason = failover.cause.to_string(),
            milliseconds = failover.duration.as_millis(),
            partitions = failover.moved_partitions,
            "failed over from a broker"
        );
        self.counts[failover.cause as usize] += 1;
        if self.recent.len() == RECENT_MAX {
            self.recent.pop_front();
        }
        self.recent.push_back(failover);
    }

    /// Marks the last failover of a broker as false.
    pub(super) fn record_return(&mut self, broker: BrokerId) {
        warn!(%broker, "a broker returned after its failover; requiring more evidence for five minutes");
        self.false_count += 1;
        if let Some(failover) = self.recent.iter_mut().rfind(|failover| failover.broker == broker) {
            failover.is_false = true;
        }
    }
}
