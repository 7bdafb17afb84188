//! The causes of failovers.

use crate::metadata::records::NoOpRecord;
use crate::types::BrokerId;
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

impl FailoverCause {
    /// All causes.
    pub const ALL: [FailoverCause; 4] =
        [FailoverCause::Died, FailoverCause::Restarted, FailoverCause::Silent, FailoverCause::SessionExpired];

    /// The record that explains a failover in the timeline.
    pub(crate) fn note(self, broker: BrokerId, detected_after: Duration) -> NoOpRecord {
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
