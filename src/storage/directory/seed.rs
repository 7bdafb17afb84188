//! Creates a log that continues after the records in a bucket: for a new replica, and in a restore.
//!
//! Invariant: the segment is created last. A crash before that leaves an empty log at offset 0.

use super::{DataDirectory, Truncated};
use crate::config::LogConfig;
use crate::directory::opening::Source;
use crate::epochs;
use crate::layout::partition_directory;
use crate::log::{Log, tiered};
use crate::producer::replay::ProducerReplay;
use crate::runtime::Clock;
use crate::types::{LeaderEpoch, Offset, TopicId, TopicPartition};
use crate::{Error, checkpoint, segment};
use std::ops::Range;
use std::sync::Arc;

/// The beginning of a log without local records.
#[derive(Clone, Debug)]
pub struct Seed {
    /// The records that stay in the bucket. The log ends after them.
    pub offsets: Range<Offset>,
    /// Their leader epochs, each with its first offset.
    pub epochs: Vec<(LeaderEpoch, Offset)>,
    /// The header of their last batch.
    pub last_batch: Option<crate::record::BatchInfo>,
    /// The producers at their end.
    pub producers: ProducerReplay,
}

impl DataDirectory {
    /// Creates the log of a partition that has no directory.
    pub fn seed_log(
        &self,
        (name, topic_id): (&TopicPartition, TopicId),
        seed: &Seed,
        config: Arc<LogConfig>,
        clock: &Clock,
    ) -> Result<Log, Error> {
        self.release_from_journal(name, topic_id)?;
        let disk = self.disk();
        let directory = self.path.join(name.to_string());
        let path = |ending| segment::file_path(&directory, seed.offsets.end, ending);
        self.checkpoints.lock().remove_durably(disk, name, &self.path)?;
        disk.create_folder(&directory).map_err(Error::io("create", &directory))?;
        partition_directory::write_topic_id(disk, &directory, topic_id)?;
        if !seed.offsets.is_empty() {
            tiered::write_start(disk, &directory, seed.offsets.start, seed.last_batch)?;
            let lines = checkpoint::format_lines(seed.epochs.iter().map(|(epoch, start)| format!("{epoch} {start}")));
            checkpoint::replace(disk, &directory.join(epochs::FILE_NAME), lines.as_bytes())?;
            checkpoint::replace(disk, &path(segment::SNAPSHOT), &seed.producers.to_snapshot())?;
        }
        disk.create(&path(segment::LOG)).map_err(Error::io("create", &path(segment::LOG)))?;
        checkpoint::sync_directory(disk, &directory)?;
        checkpoint::sync_directory(disk, &self.path)?;
        let log = self.recover_log(name, topic_id, config, clock, Source::ThisProcess { start: None })?;
        self.failed.lock().mark_opened(name);
        log.flush_and_move_recovery_point()?;
        Ok(log)
    }

    /// Replaces the log of a follower, all of whose records the bucket has.
    pub fn replace_by_seed(&self, old: &Log, seed: &Seed, clock: &Clock) -> Result<Truncated, Error> {
        self.remove_log(old)?;
        let log = self.seed_log((old.topic_partition(), old.topic_id()), seed, Arc::clone(&old.config()), clock)?;
        self.keep_lost_files(old, &log)?;
        Ok(Truncated { log, set_aside: 0 })
    }
}
