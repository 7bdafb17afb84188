//! What is known about a partition before its files are read, and the severity of findings that follows from it.

use super::findings::Severity;
use crate::layout::LastStop;
use crate::segment::gaps::Gaps;
use crate::types::{Offset, TopicPartition};
use std::path::Path;

#[derive(Debug)]
pub(super) struct PartitionContext<'a> {
    pub(super) topic_partition: &'a TopicPartition,
    pub(super) directory: &'a Path,
    pub(super) last_stop: LastStop,
    pub(super) recovery_point: Option<Offset>,
    pub(super) log_start: Option<Offset>,
    pub(super) high_watermark: Option<Offset>,
    pub(super) backup_end: Option<Offset>,
    /// The first leader epoch begins at the log start.
    pub(super) epochs_show_start: bool,
    /// How far this broker has compacted the log; `None` if it is not compacted. Above, a follower can have its leader's gaps.
    pub(super) cleaned_below: Option<Offset>,
    /// The gaps that the cleaner has left between segments, if they are known.
    pub(super) gaps: Option<Gaps>,
}

impl PartitionContext<'_> {
    /// Whether the next start checks and repairs the log at `offset` and above.
    pub(super) fn is_recovered(&self, offset: Offset) -> bool {
        self.last_stop != LastStop::Clean && offset >= self.recovery_point.unwrap_or(Offset::ZERO)
    }

    /// The severity of damage at `offset`, if an unclean stop can cause it in data that was not synced.
    pub(super) fn severity_at(&self, offset: Offset) -> Severity {
        if self.is_recovered(offset) { Severity::Note } else { Severity::Problem }
    }
}
