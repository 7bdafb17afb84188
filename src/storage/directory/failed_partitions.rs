//! The partitions that could not be opened. Their files and checkpoints stay unchanged, for a later start that can read them.

use crate::layout::LastStop;
use crate::types::TopicPartition;
use std::collections::{BTreeMap, BTreeSet};

/// Which process could not open a partition, and how the process that last wrote to it had ended.
#[derive(Clone, Copy, Debug)]
enum FailedIn {
    /// An earlier process. This one has not tried yet, or has opened the partition.
    EarlierProcess(LastStop),
    ThisProcess(LastStop),
}

/// The partitions that this process or earlier ones could not open.
#[derive(Debug, Default)]
pub(crate) struct FailedPartitions {
    stops: BTreeMap<TopicPartition, FailedIn>,
    /// These need recovery, but were closed for a repair: their epochs show the start, and their recovery points the end.
    pub(super) closed: BTreeSet<TopicPartition>,
}

impl FailedPartitions {
    /// The partitions listed in `klamm.boot`.
    pub(super) fn from_boot_record(listed: &BTreeMap<TopicPartition, LastStop>) -> FailedPartitions {
        let stops = listed.iter().map(|(name, stop)| (name.clone(), FailedIn::EarlierProcess(*stop))).collect();
        FailedPartitions { stops, closed: BTreeSet::new() }
    }

    /// How the process that last wrote to a partition ended; `None` if that was the previous process.
    pub(super) fn last_stop_of(&self, topic_partition: &TopicPartition) -> Option<LastStop> {
        self.stops.get(topic_partition).map(|(FailedIn::EarlierProcess(stop) | FailedIn::ThisProcess(stop))| *stop)
    }

    /// This process cannot open a partition. `last_stop` says how the process that last wrote to it had ended.
    pub(crate) fn mark_failed(&mut self, topic_partition: &TopicPartition, last_stop: LastStop) {
        self.stops.insert(topic_partition.clone(), FailedIn::ThisProcess(last_stop));
    }

    /// This process has opened the partition after an earlier failure.
    pub(super) fn mark_opened(&mut self, topic_partition: &TopicPartition) {
        self.closed.remove(topic_partition);
        if let Some(failed) = self.stops.get_mut(topic_partition)
            && let FailedIn::ThisProcess(stop) = *failed
        {
            *failed = FailedIn::EarlierProcess(stop);
        }
    }

    /// The partition was deleted.
    pub(crate) fn remove(&mut self, topic_partition: &TopicPartition) {
        self.closed.remove(topic_partition);
        self.stops.remove(topic_partition);
    }

    /// The partitions that this process could not open.
    pub(super) fn failed_in_this_process(&self) -> impl Iterator<Item = (&TopicPartition, LastStop)> {
        self.stops.iter().filter_map(|(name, failed)| match failed {
            FailedIn::ThisProcess(stop) => Some((name, *stop)),
            FailedIn::EarlierProcess(_) => None,
        })
    }
}
