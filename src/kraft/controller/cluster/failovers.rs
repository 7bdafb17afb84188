//! The failovers that this controller has decided, for the log, the metrics and the timeline.

use crate::metadata::records::NoOpRecord;
use crate::runtime::logging::warn;
use crate::types::{BrokerEpoch, BrokerId};
use std::fmt;
use std::time::Duration;

/// What the controller has seen of a failed broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FailoverCause {
    /// Its connections closed, and its listener refused new ones.
    Died,
    /// A new process has replaced it.
    Restarted,
    /// Its pings ended. A second node got no response either, or the silence lasted two seconds longer.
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
}

/// The counts since the start.
#[derive(Debug, Default)]
pub(super) struct Failovers {
    /// In the order of [`FailoverCause::ALL`].
    pub(super) counts: [u64; 4],
    pub(super) false_count: u64,
}

impl FailoverCause {
    /// All causes.
    pub const ALL: [FailoverCause; 4] =
        [FailoverCause::Died, FailoverCause::Restarted, FailoverCause::Silent, FailoverCause::SessionExpired];

    /// The record that explains a failover in the timeline.
    pub(super) fn note(self, broker: BrokerId, detected_after: Duration) -> NoOpRecord {
        let cause = format!("Failed over from broker {broker} after {} ms: {self}.", detected_after.as_millis());
        NoOpRecord { cause: Some(cause), ..NoOpRecord::EMPTY }
    }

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
            FailoverCause::Silent => "its pings to the controller ended",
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
    }

    /// Logs and counts a false failover.
    pub(super) fn record_return(&mut self, broker: BrokerId) {
        warn!(%broker, "a broker returned after its failover; requiring more evidence for five minutes");
        self.false_count += 1;
    }
}
