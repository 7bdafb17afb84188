//! The failovers that this controller has decided, for the log, the metrics and the timeline.

use crate::liveness::FailoverCause;
use crate::runtime::logging::warn;
use crate::types::{BrokerEpoch, BrokerId};
use std::time::Duration;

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
