//! Takes the state of a log from its [summary](crate::summary) instead of its files.

use super::directory::Files;
use super::state::LogPart;
use super::{LogContents, Recovery};
use crate::Error;
use crate::log::epochs::{self, LeaderEpochs};
use crate::segment::Segment;
use crate::segment::index_files::IndexFiles;
use crate::summary::Summary;
use std::sync::Arc;

impl Recovery<'_> {
    /// Whether the checkpoints and the names of the segments confirm a summary.
    pub(super) fn has_ends_of(&self, summary: &Summary, files: &Files) -> bool {
        self.log_start(files) == summary.log_start
            && files.bases.last() == Some(&summary.active_start)
            && self.checkpoints.recovery_point == Some(summary.active.progress.next_offset)
    }

    /// Reads only the aborted transactions.
    pub(super) fn use_summary(
        &self,
        segments: Vec<Arc<Segment>>,
        summary: &Summary,
        files: &Files,
    ) -> Result<LogContents, Error> {
        let (directory, active) = (&self.directory, summary.active.clone());
        let whole = LogPart {
            directory,
            segments: &segments,
            index: &active.index,
            position: active.end,
            end: active.progress.next_offset,
        };
        Ok(LogContents {
            aborted: whole.aborted(files)?,
            epochs: LeaderEpochs::with_saved(
                directory.disk,
                directory.path.join(epochs::FILE_NAME),
                summary.epochs.clone(),
            ),
            producers: summary.producers.clone(),
            index_files: Some(IndexFiles::with_entries(active.index.clone())),
            recovery_place: (segments.len() - 1, active.end),
            segments,
            active,
        })
    }
}
