//! Logs one line for each failover that a failed link has caused, however many partitions it affects.

use crate::partition::Partition;
use crate::replication::key;
use crate::replication::session::Key;
use crate::types::BrokerId;
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tracing::warn;

/// The broker that leaves ISRs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Leaver {
    Follower(BrokerId),
    /// This broker.
    Leader,
    /// This broker, as the coordinator of transactions and share groups.
    Coordinator,
}

/// The failovers that have not ended.
#[derive(Debug, Default)]
pub(super) struct Reports(BTreeMap<Leaver, Report>);

#[derive(Debug)]
struct Report {
    began: Instant,
    /// For how long no request had arrived by then.
    silence: Duration,
    partitions: HashMap<Key, Arc<Partition>>,
    /// Whether a partition was added in this round.
    is_pending: bool,
}

impl Reports {
    /// Records that a partition still waits for `leaver` to leave its ISR.
    pub(super) fn add(&mut self, leaver: Leaver, silence: Duration, partition: &Arc<Partition>) {
        let new = || Report { began: Instant::now(), silence, partitions: HashMap::new(), is_pending: true };
        let report = self.0.entry(leaver).or_insert_with(new);
        report.partitions.insert(key(partition), partition.clone());
        report.is_pending = true;
    }

    /// Drops a failover, because the controllers have fenced the broker. They log that themselves.
    pub(super) fn cancel(&mut self, leaver: Leaver) {
        self.0.remove(&leaver);
    }

    /// Ends a round, and logs the failovers for which no partition waits any more. Returns those that have changed a partition.
    pub(super) fn end_round(&mut self) -> Vec<Leaver> {
        let mut completed = Vec::new();
        self.0.retain(|leaver, report| {
            let partitions = if report.is_pending { 0 } else { report.count_changed(*leaver) };
            // Without a change, the link has recovered in time.
            if partitions > 0 {
                report.log(*leaver, partitions);
                completed.push(*leaver);
            }
            std::mem::take(&mut report.is_pending)
        });
        completed
    }
}

impl Report {
    fn count_changed(&self, leaver: Leaver) -> usize {
        let has_left = |partition: &&Arc<Partition>| {
            let leadership = partition.leadership();
            match leaver {
                Leaver::Follower(broker) => leadership.is_local && !leadership.isr.contains(&broker),
                Leaver::Leader | Leaver::Coordinator => !leadership.is_local,
            }
        };
        self.partitions.values().filter(has_left).count()
    }

    fn log(&self, leaver: Leaver, partitions: usize) {
        let milliseconds = (self.silence + self.began.elapsed()).as_millis();
        match leaver {
            Leaver::Coordinator => warn!(
                milliseconds,
                partitions,
                "gave up coordinating transactions and share groups because a link to a leader has failed; check the network between the brokers"
            ),
            Leaver::Follower(broker) => warn!(
                %broker, milliseconds, partitions,
                "removed a follower from ISRs because none of its requests arrive; check the network between the brokers"
            ),
            Leaver::Leader => warn!(
                milliseconds,
                partitions,
                "gave up leaderships because no requests of the followers arrive; check that they can reach this broker's listener"
            ),
        }
    }
}
