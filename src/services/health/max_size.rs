//! Findings about `max_size`.

use super::Examined;
use crate::types::{Finding, GroupId, Harm, TimestampMs, TopicName};
use parking_lot::Mutex;
use std::collections::BTreeMap;

/// How long a loss is reported.
const REPORTED_MS: i64 = 3_600_000;

/// The groups that have missed records of a topic, with the time at which that was last seen.
#[derive(Debug, Default)]
pub struct MissedRecords(Mutex<BTreeMap<(GroupId, TopicName), TimestampMs>>);

impl MissedRecords {
    /// Returns whether the loss is new.
    pub fn note(&self, group: &GroupId, topic: &TopicName, now: TimestampMs) -> bool {
        self.0.lock().insert((group.clone(), topic.clone()), now).is_none()
    }

    /// Returns the losses of the last hour, and removes older ones.
    pub fn recent(&self, now: TimestampMs) -> Vec<(GroupId, TopicName)> {
        let mut all = self.0.lock();
        all.retain(|_, seen_at| now.0.saturating_sub(seen_at.0) < REPORTED_MS);
        all.keys().cloned().collect()
    }

    pub(super) fn check(&self, broker: &Examined<'_>) -> Option<Finding> {
        let missed = self.recent(broker.clock.now());
        let ((group, topic), others) = missed.split_first()?;
        let mut problem = format!("Records of {topic} were deleted before group {group} had read them.");
        if !others.is_empty() {
            problem += &format!(" Further cases in the last hour: {}.", others.len());
        }
        let next_step = "Raise max_size or the retention, or speed up the consumers.";
        Some(Harm::Risk.finding("missed_records", problem, next_step).at(format!("topics/{topic}")))
    }
}

pub(super) fn check_spared(broker: &Examined<'_>) -> Option<Finding> {
    let report = broker.partitions.size_report().filter(|report| report.is_refusing)?;
    let problem = format!(
        "New records are rejected, because those that must be kept fill four fifths of max_size: {}.",
        report.spared_names()
    );
    let next_step = "Raise max_size, or delete records of these topics. Records also stay for an open transaction, or until a bucket has them.";
    Some(Harm::Outage.finding("max_size", problem, next_step).at("topics?sort=-size").failing())
}
