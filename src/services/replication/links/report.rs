//! Logs one line for each failover that a failed link has caused, however many partitions it affects.

use crate::metadata::{ClusterImage, PartitionRegistration};
use crate::replication::session::Key;
use crate::runtime::logging::warn;
use crate::types::BrokerId;
use std::collections::{BTreeMap, HashSet};
use std::time::Duration;
use tokio::time::Instant;

/// The broker that leaves ISRs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Leaver {
    Follower(BrokerId),
    /// This broker.
    Leader,
    /// This broker, which cannot connect to the others.
    UnconnectedLeader,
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
    partitions: HashSet<Key>,
    /// Whether a partition was added in this round.
    is_pending: bool,
}

impl Reports {
    /// Records that a partition still waits for `leaver` to leave its ISR.
    pub(super) fn add(&mut self, leaver: Leaver, silence: Duration, partition: Key) {
        let new = || Report { began: Instant::now(), silence, partitions: HashSet::new(), is_pending: true };
        let report = self.0.entry(leaver).or_insert_with(new);
        report.partitions.insert(partition);
        report.is_pending = true;
    }

    /// Drops a failover, because the controllers have fenced the broker. They log that themselves.
    pub(super) fn cancel(&mut self, leaver: Leaver) {
        self.0.remove(&leaver);
    }

    /// Ends a round, and logs the failovers for which no partition waits any more. Returns those that have changed a partition.
    pub(super) fn end_round(&mut self, image: &ClusterImage, local: BrokerId) -> Vec<Leaver> {
        let mut completed = Vec::new();
        self.0.retain(|leaver, report| {
            let partitions = if report.is_pending { 0 } else { report.count_changed(*leaver, image, local) };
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
    fn count_changed(&self, leaver: Leaver, image: &ClusterImage, local: BrokerId) -> usize {
        let has_left = |partition: &&PartitionRegistration| match leaver {
            Leaver::Follower(broker) => partition.leader == Some(local) && !partition.isr.contains(&broker),
            Leaver::Leader | Leaver::UnconnectedLeader | Leaver::Coordinator => partition.leader != Some(local),
        };
        let found = self.partitions.iter().filter_map(|(topic, index)| image.topic_by_id(*topic)?.partition(*index));
        found.filter(has_left).count()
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
            Leaver::UnconnectedLeader => warn!(
                milliseconds,
                partitions,
                "gave up leaderships because this broker reaches no other one; check its outgoing connections"
            ),
            Leaver::Leader => warn!(
                milliseconds,
                partitions,
                "gave up leaderships because no requests of the followers arrive; check that they can reach this broker's listener"
            ),
        }
    }
}
