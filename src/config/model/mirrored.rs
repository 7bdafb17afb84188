//! The state of a mirrored topic, which the metadata stores as internal settings of the topic.

use crate::types::{LeaderEpoch, TimestampMs};
use std::collections::BTreeMap;

/// The stage of a mirrored topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MirrorState {
    /// Its leaders copy records from the source.
    Copying,
    /// It keeps its records, and gets no more.
    Stopped,
    /// Like `Copying`, but producers get an error that lets them retry.
    Promoting,
    /// It is an ordinary topic. This is final.
    Promoted,
}

/// The settings `mirror.*` of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Mirrored {
    /// The name of the mirror.
    pub mirror: String,
    /// Its stage.
    pub state: MirrorState,
    /// The id of the source's topic, or of the source if its topics have none.
    pub source_id: String,
    /// The first leader epoch of its partitions. Copied batches have lower ones.
    pub first_epoch: LeaderEpoch,
    /// The timestamp at which an empty partition begins, or 0 for all records. `None` once all partitions have begun.
    pub start: Option<TimestampMs>,
    /// A time at which the copy was empty or complete.
    pub synced_at: TimestampMs,
    /// Whether its own retention applies instead of the source's log start.
    pub keeps_records: bool,
    /// Whether it was promoted by force, and its settings were not approved since.
    pub is_forced: bool,
    /// Its own `delete.retention.ms`. The source may use it even if the copy is not compacted.
    pub marker_retention_ms: Option<i64>,
    /// Why it was stopped.
    pub stop_cause: Option<String>,
}

impl MirrorState {
    const ALL: [MirrorState; 4] = [Self::Copying, Self::Stopped, Self::Promoting, Self::Promoted];

    /// The value of [`Mirrored::STATE`].
    pub fn name(self) -> &'static str {
        match self {
            MirrorState::Copying => "copying",
            MirrorState::Stopped => "stopped",
            MirrorState::Promoting => "promoting",
            MirrorState::Promoted => "promoted",
        }
    }

    /// Whether records are copied.
    pub fn is_copying(self) -> bool {
        matches!(self, MirrorState::Copying | MirrorState::Promoting)
    }
}

impl Mirrored {
    pub const NAME: &str = "mirror.name";
    pub const STATE: &str = "mirror.state";
    pub const SOURCE_ID: &str = "mirror.source.id";
    /// Asks the controller to give a new topic the id of the source's.
    pub const KEEPS_ID: &str = "mirror.keep.id";
    pub const FIRST_EPOCH: &str = "mirror.first.epoch";
    pub const START: &str = "mirror.start.timestamp";
    pub const SYNCED_AT: &str = "mirror.synced.timestamp";
    pub const KEEPS_RECORDS: &str = "mirror.keep.records";
    pub const FORCED: &str = "mirror.forced";
    pub const STOP_CAUSE: &str = "mirror.stop.cause";
    pub const SETTINGS: [&str; 10] = [
        Self::NAME,
        Self::STATE,
        Self::SOURCE_ID,
        Self::KEEPS_ID,
        Self::FIRST_EPOCH,
        Self::START,
        Self::SYNCED_AT,
        Self::KEEPS_RECORDS,
        Self::FORCED,
        Self::STOP_CAUSE,
    ];

    /// Reads the settings of a topic; `None` if it belongs to no mirror.
    pub fn from_configs(configs: &BTreeMap<String, String>) -> Option<Mirrored> {
        let text = |name| configs.get(name).map(|value| value.trim());
        let time = |name| text(name)?.parse().ok().map(TimestampMs);
        let flag = |name| text(name).is_some_and(|value| value.eq_ignore_ascii_case("true"));
        let mirror = text(Self::NAME)?.to_owned();
        let state = MirrorState::ALL.into_iter().find(|state| Some(state.name()) == text(Self::STATE));
        Some(Mirrored {
            mirror,
            state: state.unwrap_or(MirrorState::Stopped),
            source_id: text(Self::SOURCE_ID).unwrap_or_default().to_owned(),
            first_epoch: LeaderEpoch(text(Self::FIRST_EPOCH).and_then(|epoch| epoch.parse().ok()).unwrap_or(0)),
            start: time(Self::START),
            synced_at: time(Self::SYNCED_AT).unwrap_or(TimestampMs(0)),
            keeps_records: flag(Self::KEEPS_RECORDS),
            is_forced: flag(Self::FORCED),
            marker_retention_ms: text("delete.retention.ms").and_then(|ms| ms.parse().ok()),
            stop_cause: text(Self::STOP_CAUSE).map(str::to_owned),
        })
    }

    /// Whether only the mirror may append to the topic.
    pub fn is_read_only(&self) -> bool {
        self.state != MirrorState::Promoted
    }

    /// Whether a partition may not have begun yet.
    pub fn is_new(&self) -> bool {
        self.start.is_some()
    }

    /// Whether only the source moves the log start.
    pub fn follows_log_start(&self) -> bool {
        self.state.is_copying() && !self.keeps_records
    }

    /// Whether retention and compaction wait for an operator. The topic may be the only copy, with outdated settings.
    pub fn is_cleanup_paused(&self) -> bool {
        self.is_forced || self.state == MirrorState::Stopped
    }

    /// Whether `retention.ms` and `retention.bytes` apply. Otherwise they could delete what the source has, or has lost.
    pub(super) fn has_own_retention(&self) -> bool {
        !self.is_cleanup_paused() && !self.follows_log_start()
    }
}
