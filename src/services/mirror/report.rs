//! What a broker reports about its part of a mirror.
//!
//! Invariant: times are ages in milliseconds, so the clocks of brokers and commands need not agree.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The settings that decide which records a topic deletes.
pub const LIMITS: [&str; 3] = ["cleanup.policy", "retention.bytes", "retention.ms"];

/// The cause and the next step for a setting of the source that Klamm does not accept.
pub fn invalid_setting(name: &str) -> String {
    format!("the source's {name} is not valid here. Change it there, or add it to `exclude_settings`")
}

/// One broker's part of a mirror.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MirrorReport {
    pub name: String,
    /// The checksum of the broker's section; `None` if only topics refer to the mirror.
    pub section: Option<u32>,
    /// The cluster id that its source must have.
    pub source_id: Option<String>,
    /// The topics of the source that were deleted here after their promotion.
    pub deleted: Vec<String>,
    /// All its topics were promoted.
    pub has_ended: bool,
    /// A plain name in its `topics` that the source does not list.
    pub unmatched: Option<String>,
    /// What fails apart from single topics.
    pub problems: Vec<String>,
    /// The bytes of records that the broker has appended since its start.
    pub copied_bytes: u64,
    /// All topics of the mirror, sorted by name.
    pub topics: Vec<TopicReport>,
    /// The groups that the broker coordinates.
    pub groups: Vec<GroupReport>,
    /// The age of the last complete copy of their offsets.
    pub groups_age_ms: Option<i64>,
}

/// A topic of a mirror.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct TopicReport {
    pub name: String,
    /// The name of its mirror.
    pub mirror: String,
    pub state: TopicState,
    /// The number of partitions here or at the source, whichever is higher.
    pub partitions: usize,
    /// The number of partitions here.
    pub local_partitions: usize,
    /// The number of partitions that the reporting brokers lead. Open transactions in the others are unknown.
    pub led: usize,
    /// The number of those in which they accept records from producers.
    pub writable: usize,
    /// Whether the source responds, and has a topic with this name.
    pub is_at_source: bool,
    /// Why it has stopped, or does not exist here, or its settings are not copied.
    pub problem: Option<String>,
    /// Why it is less safe than its original, or why the source may hide records.
    pub risk: Option<String>,
    /// Why its promotion waits, although consumers of the source may see no further record.
    pub incomplete: Option<String>,
    /// The partitions whose records the source has deleted before they were copied, each with the number of offsets.
    pub gaps: BTreeMap<i32, i64>,
    pub progress: Progress,
    /// The partitions with an open transaction, each with its first offset.
    pub open_transactions: Vec<(i32, i64)>,
    /// The settings of the source's topic that Klamm does not accept.
    pub skipped_settings: Vec<String>,
    /// The age of the last complete copy of the other settings.
    pub settings_age_ms: Option<i64>,
    /// After a promotion: the number of offsets at the source that were not copied.
    pub late_records: i64,
    /// The age of their last count in all partitions.
    pub late_records_age_ms: Option<i64>,
    /// Whether retention and compaction are paused since a forced promotion.
    pub is_forced: bool,
}

/// The stage of a topic. If brokers disagree, the first one in this order is shown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum TopicState {
    /// The mirror selects it, but has not created it.
    #[default]
    Missing,
    Stopped,
    Copying,
    Promoting,
    Promoted,
}

/// The progress of some partitions of a topic.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Progress {
    /// The number of partitions whose lag is known.
    pub measured: usize,
    /// The offsets that they lack.
    pub lag: i64,
    /// How far the slowest partition is behind, also one whose lag is unknown.
    pub lag_ms: i64,
    /// The time since all were last known to be empty or complete.
    pub unsynced_ms: i64,
    /// For how long the source is known to have had no new record; `None` without partitions.
    pub quiet_ms: Option<i64>,
    /// Whether the mirror's `rate` or a quota of the source slows them.
    pub is_throttled: bool,
    /// Why one of them is not copied.
    pub problem: Option<String>,
}

/// A group with offsets in mirrored topics.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupReport {
    pub id: String,
    pub state: GroupState,
    /// There is no current comparison.
    pub is_unknown: bool,
    /// Its consumers at the source read a topic that was promoted, or that it also reads here.
    pub is_left_behind: bool,
    /// The mirrored topics that its members at the source read.
    pub reads: Vec<String>,
    pub remarks: Vec<String>,
}

/// Whether a group can move.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum GroupState {
    /// It has the offsets of the source.
    Copied,
    /// It has earlier offsets, for example because their records are not copied yet.
    #[default]
    Behind,
    /// It runs here, and keeps its own offsets.
    Moved,
}

impl TopicReport {
    /// The offsets that the topic lacks; `None` unless all partitions are measured.
    pub fn lag(&self) -> Option<i64> {
        (self.state.is_copying() && self.progress.measured == self.partitions).then_some(self.progress.lag)
    }

    /// How far it is behind, to a tenth of a second; `None` if no leader copies it.
    pub fn lag_seconds(&self) -> Option<f64> {
        let is_known = self.lag().is_some() || self.progress.lag_ms > 0;
        is_known.then_some((self.progress.lag_ms / 100) as f64 / 10.0)
    }

    /// A skipped setting that decides which records are deleted.
    pub fn skipped_limit(&self) -> Option<&str> {
        self.skipped_settings.iter().map(String::as_str).find(|name| LIMITS.contains(name))
    }

    /// Whether its promotion has taken effect in all partitions.
    pub fn is_writable(&self) -> bool {
        self.state == TopicState::Promoted && self.writable >= self.partitions && self.open_transactions.is_empty()
    }

    /// What an operator must look at.
    pub fn cause(&self) -> Option<String> {
        let count = self.late_records;
        let late = || {
            format!("the source has {count} offsets that were not copied. Find the producers that still write there")
        };
        let problem = [&self.problem, &self.progress.problem, &self.risk].into_iter().find_map(Clone::clone);
        problem.or_else(|| (count > 0).then(late))
    }

    /// The number of offsets in its gaps.
    pub fn missed(&self) -> i64 {
        self.gaps.values().copied().fold(0, i64::saturating_add)
    }

    /// The alarm for its gaps.
    pub fn loss(&self) -> Option<String> {
        (!self.gaps.is_empty()).then(|| {
            format!(
                "the source deleted {} offsets before they were copied. To accept that, run {}",
                self.missed(),
                self.command("approve")
            )
        })
    }

    /// The [cause](TopicReport::cause), and further facts.
    pub fn remarks(&self) -> Vec<String> {
        let mut remarks = Vec::from_iter(self.cause());
        if self.is_forced {
            remarks.push(format!(
                "retention and compaction are paused. Check the settings, then run {}",
                self.command("approve")
            ));
        }
        if self.state == TopicState::Promoting {
            remarks
                .push(format!("its promotion is unfinished. Repeat it, or cancel it with {}", self.command("resume")));
        }
        remarks.extend(self.loss());
        if self.progress.is_throttled {
            remarks.push("slowed by the mirror's `rate` or a quota of the source".into());
        }
        if !self.skipped_settings.is_empty() {
            remarks.push(format!("settings not copied: {}", self.skipped_settings.join(", ")));
        }
        remarks
    }

    /// A subcommand of `klamm mirror` for only this topic, in quotes.
    pub(super) fn command(&self, words: &str) -> String {
        format!(
            "`klamm mirror {words} {} {}{}`",
            self.mirror,
            if self.name.starts_with('-') { "-- " } else { "" },
            self.name
        )
    }

    /// Adds the report of another broker.
    pub(super) fn merge(&mut self, other: TopicReport) {
        self.state = self.state.min(other.state);
        self.partitions = self.partitions.max(other.partitions);
        self.local_partitions = self.local_partitions.max(other.local_partitions);
        self.led += other.led;
        self.writable += other.writable;
        self.is_forced |= other.is_forced;
        self.is_at_source |= other.is_at_source;
        self.problem = self.problem.take().or(other.problem);
        self.risk = self.risk.take().or(other.risk);
        self.incomplete = self.incomplete.take().or(other.incomplete);
        self.gaps.extend(other.gaps);
        self.progress.merge(other.progress);
        self.open_transactions.extend(other.open_transactions);
        self.skipped_settings.extend(other.skipped_settings);
        self.settings_age_ms = self.settings_age_ms.into_iter().chain(other.settings_age_ms).min();
        self.late_records = self.late_records.max(other.late_records);
        self.late_records_age_ms = self.late_records_age_ms.into_iter().chain(other.late_records_age_ms).min();
    }
}

impl Progress {
    /// Adds other partitions.
    pub(super) fn merge(&mut self, other: Progress) {
        self.measured += other.measured;
        self.lag = self.lag.saturating_add(other.lag);
        self.lag_ms = self.lag_ms.max(other.lag_ms);
        self.unsynced_ms = self.unsynced_ms.max(other.unsynced_ms);
        self.quiet_ms = self.quiet_ms.into_iter().chain(other.quiet_ms).min();
        self.is_throttled |= other.is_throttled;
        self.problem = self.problem.take().or(other.problem);
    }
}

impl TopicState {
    /// Its name in commands, the console and metrics.
    pub fn name(self) -> &'static str {
        match self {
            TopicState::Missing => "missing",
            TopicState::Stopped => "stopped",
            TopicState::Copying => "copying",
            TopicState::Promoting => "promoting",
            TopicState::Promoted => "promoted",
        }
    }

    /// Whether records are copied.
    pub fn is_copying(self) -> bool {
        matches!(self, TopicState::Copying | TopicState::Promoting)
    }
}

impl GroupReport {
    pub(super) fn unknown(id: &str, cause: String) -> GroupReport {
        GroupReport { id: id.to_owned(), is_unknown: true, remarks: vec![cause], ..GroupReport::default() }
    }

    /// What remains of it without a current comparison.
    pub(super) fn outdated(&self) -> GroupReport {
        match self.state {
            GroupState::Moved => self.clone(),
            GroupState::Copied | GroupState::Behind => {
                GroupReport::unknown(&self.id, "it could not be compared now".into())
            }
        }
    }

    /// Its state in commands and the console.
    pub fn state_name(&self) -> &'static str {
        match self.state {
            _ if self.is_unknown => "unknown",
            GroupState::Copied => "copied",
            GroupState::Behind => "behind",
            GroupState::Moved => "moved",
        }
    }
}
