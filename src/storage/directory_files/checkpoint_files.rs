//! The checkpoints of all logs in a directory: recovery points, log starts, high watermarks, and how far each log was compacted.
//!
//! Invariants:
//! * a file is replaced durably, and only if its contents change;
//! * as in Kafka, a file that is damaged counts as missing; logs are then read from the start, or compacted from the start;
//! * the file of log starts exists before that of recovery points has a checksum. So its loss is noticed, and the log starts are then
//!   taken from the leader epochs;
//! * so does the file of undated ends. After its loss, no time index is trusted until the batches have confirmed it.
//!
//! Source: Kafka's `LogManager.checkpointLogRecoveryOffsets`.

use super::boot::BACKUP_ENDS;
use crate::checkpoint::{Offsets, Protection};
use crate::log::Log;
use crate::log::age::ALL_UNDATED;
use crate::recovery::LogCheckpoints;
use crate::runtime::Disk;
use crate::runtime::logging::warn;
use crate::types::{Offset, TopicPartition};
use crate::{Error, checkpoint};
use std::collections::{BTreeMap, HashSet};
use std::path::Path;

pub(crate) const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";
pub(crate) const LOG_STARTS: &str = "log-start-offset-checkpoint";
pub(crate) const HIGH_WATERMARKS: &str = "replication-offset-checkpoint";
pub(crate) const CLEANED: &str = "cleaner-offset-checkpoint";
pub(crate) const SYNCED_ENDS: &str = "klamm.durable";
pub(crate) const UNDATED_ENDS: &str = "klamm.undated";
const UNCONFIRMED: &str = "klamm.unconfirmed";

/// The offset of one partition in each file; `None` if it has no line there.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Lines {
    pub(crate) recovery_point: Option<Offset>,
    pub(crate) high_watermark: Option<Offset>,
    pub(crate) log_start: Option<Offset>,
    /// Only for a compacted log.
    pub(crate) cleaned: Option<Offset>,
    /// If the high watermark may be out of date: the end of the records that may be committed.
    pub(crate) unconfirmed: Option<Offset>,
    /// For a log of a backup that has not opened since: the offset below which all records were copied and synced.
    pub(crate) backup_end: Option<Offset>,
    /// The end of the synced records, if that is above the recovery point. Below it, a hole is not the work of a power failure.
    pub(crate) synced_end: Option<Offset>,
    /// For an imported log: the segments that begin below this offset may have [wrong time indexes](crate::log::age).
    pub(crate) undated_end: Option<Offset>,
}

struct File {
    name: &'static str,
    field: fn(&mut Lines) -> &mut Option<Offset>,
    protection: Protection,
}

/// In the order in which they are written.
const FILES: [File; 8] = [
    File { name: RECOVERY_POINTS, field: |lines| &mut lines.recovery_point, protection: Protection::Checksum },
    // A wrong line changes no record: a single broker commits its whole log, and a log that ends below it stays offline.
    File { name: HIGH_WATERMARKS, field: |lines| &mut lines.high_watermark, protection: Protection::None },
    File { name: LOG_STARTS, field: |lines| &mut lines.log_start, protection: Protection::Checksum },
    File { name: CLEANED, field: |lines| &mut lines.cleaned, protection: Protection::Checksum },
    File { name: UNCONFIRMED, field: |lines| &mut lines.unconfirmed, protection: Protection::Checksum },
    File { name: BACKUP_ENDS, field: |lines| &mut lines.backup_end, protection: Protection::Checksum },
    File { name: SYNCED_ENDS, field: |lines| &mut lines.synced_end, protection: Protection::Checksum },
    File { name: UNDATED_ENDS, field: |lines| &mut lines.undated_end, protection: Protection::Checksum },
];

impl File {
    fn named(name: &str) -> &'static File {
        FILES.iter().find(|file| file.name == name).expect("the table has all files")
    }

    fn line(&self, mut lines: Lines) -> Option<Offset> {
        *(self.field)(&mut lines)
    }
}

impl Lines {
    pub(crate) fn for_log(log: &Log) -> Lines {
        if !log.has_files() {
            return Lines { cleaned: log.cleaned(), ..Lines::default() };
        }
        let recovery_point = log.recovery_point();
        Lines {
            recovery_point: Some(recovery_point),
            high_watermark: Some(log.high_watermark()),
            // Unlike in Kafka, a line stays when the segments below it are gone: a power failure may bring them back, and an election must
            // tell a requested deletion from a replica's own retention.
            log_start: Some(log.requested_start()).filter(|start| *start > Offset::ZERO),
            cleaned: log.cleaned(),
            unconfirmed: log.unconfirmed_end(),
            backup_end: None,
            synced_end: Some(log.synced()).filter(|synced| log.has_journal() && *synced > recovery_point),
            undated_end: log.undated_end(),
        }
    }

    fn at_most(mut self, end: Offset) -> Lines {
        for file in &FILES {
            *(file.field)(&mut self) = file.line(self).map(|offset| offset.min(end));
        }
        self
    }
}

/// The state of the file of log starts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum LogStartsFile {
    /// It was never needed.
    #[default]
    Unwritten,
    Written,
    /// It is missing or damaged.
    Lost,
}

/// The contents of the checkpoint files.
#[derive(Clone, Debug, Default)]
pub(crate) struct CheckpointFiles {
    /// Only partitions with at least one line.
    partitions: BTreeMap<TopicPartition, Lines>,
    /// `false` if that file is missing or empty. If only the line of a log is missing, its recovery point is 0.
    pub(crate) has_recovery_points: bool,
    pub(crate) log_starts_file: LogStartsFile,
    has_undated_file: bool,
    /// A file has no checksum yet, or is damaged, so all of them are written at the next checkpoint.
    is_outdated: bool,
    /// The recovery points had no checksum when they were read, so another program has last written the logs, or a person that file.
    pub(crate) has_foreign_points: bool,
    /// The logs that were removed. The next change drops their lines, so that creating many of them again takes one write.
    pub(crate) removed: HashSet<TopicPartition>,
}

impl CheckpointFiles {
    /// Reads all files but the `skipped` ones.
    pub(crate) fn read(directory: &Path, skipped: &[&str]) -> Result<CheckpointFiles, Error> {
        let mut files = CheckpointFiles::default();
        for file in FILES.iter().filter(|file| !skipped.contains(&file.name)) {
            let path = directory.join(file.name);
            if path.metadata().is_ok_and(|metadata| metadata.len() > 0) {
                match read_unless_damaged(&path)? {
                    Some(found) => files.add(file, found),
                    None => files.add_damaged(file),
                }
            }
        }
        files.is_outdated |= files.log_starts_file == LogStartsFile::Lost;
        Ok(files)
    }

    /// Takes over the lines of a file that was read.
    fn add(&mut self, file: &File, found: (Offsets, Protection)) {
        let (offsets, protection) = &found;
        self.is_outdated |= !offsets.is_empty() && (*protection != file.protection || file.name == BACKUP_ENDS);
        match file.name {
            RECOVERY_POINTS => {
                (self.has_recovery_points, self.has_foreign_points) = (true, lacks_checksum(&found));
                if *protection == Protection::Checksum {
                    // Until it is found.
                    self.log_starts_file = LogStartsFile::Lost;
                }
            }
            LOG_STARTS => self.log_starts_file = LogStartsFile::Written,
            UNDATED_ENDS => self.has_undated_file = true,
            _ => {}
        }
        offsets.iter().for_each(|(name, offset)| _ = self.set_line(file, name, Some(*offset)));
    }

    fn add_damaged(&mut self, file: &File) {
        self.is_outdated = true;
        match file.name {
            LOG_STARTS => self.log_starts_file = LogStartsFile::Lost,
            UNDATED_ENDS => self.require_undated_file(),
            _ => {}
        }
    }

    /// Lists all logs as undated if that file could not be read. Only a directory of the current format must have it.
    pub(crate) fn require_undated_file(&mut self) {
        if !self.has_undated_file {
            self.partitions.values_mut().for_each(|lines| lines.undated_end = Some(ALL_UNDATED));
        }
    }

    /// Whether it is enough to write the lines that change.
    pub(crate) fn is_complete(&self) -> bool {
        self.has_recovery_points && !self.is_outdated
    }

    /// Files with only these lines.
    pub(crate) fn from_lines(lines: &[(&TopicPartition, Lines)]) -> CheckpointFiles {
        let mut files = CheckpointFiles { has_recovery_points: true, ..CheckpointFiles::default() };
        lines.iter().for_each(|(name, lines)| files.set(name, *lines));
        files
    }

    /// Writes the files whose contents have changed.
    pub(crate) fn replace(&mut self, disk: &Disk, now: CheckpointFiles, directory: &Path) -> Result<(), Error> {
        let has_partitions = now.has_recovery_points && now.all().any(|(_, lines)| lines.recovery_point.is_some());
        if has_partitions
            && self.log_starts_file == LogStartsFile::Unwritten
            && now.log_starts_file != LogStartsFile::Lost
        {
            self.create_log_starts(disk, directory)?;
        }
        if has_partitions {
            self.create_undated_file(disk, directory)?;
        }
        let has_lost_starts = self.log_starts_file == LogStartsFile::Lost;
        for file in now.written_files() {
            let is_due = match file.name {
                RECOVERY_POINTS => self.is_outdated || !self.has_recovery_points,
                LOG_STARTS if has_lost_starts => self.is_outdated,
                name => self.is_outdated && directory.join(name).exists(),
            };
            if is_due || !self.lines_of(file).eq(now.lines_of(file)) {
                now.write(disk, directory, file)?;
                // A later file may fail.
                self.clear(file);
                now.lines_of(file).for_each(|(name, offset)| _ = self.set_line(file, name, Some(offset)));
                self.has_recovery_points |= file.name == RECOVERY_POINTS;
            }
        }
        if has_lost_starts {
            self.log_starts_file = LogStartsFile::Written;
        }
        self.is_outdated = false;
        self.removed.clear();
        Ok(())
    }

    /// Writes the files of a backup. Recovery points without a checksum stay so.
    pub(crate) fn write_copy(mut self, disk: &Disk, directory: &Path) -> Result<(), Error> {
        if self.has_foreign_points && std::mem::take(&mut self.has_recovery_points) {
            self.write(disk, directory, &File { protection: Protection::None, ..*File::named(RECOVERY_POINTS) })?;
        }
        self.write(disk, directory, File::named(BACKUP_ENDS))?;
        self.clear(File::named(BACKUP_ENDS));
        CheckpointFiles::default().replace(disk, self, directory)
    }

    fn create_log_starts(&mut self, disk: &Disk, directory: &Path) -> Result<(), Error> {
        self.write(disk, directory, File::named(LOG_STARTS))?;
        self.log_starts_file = LogStartsFile::Written;
        Ok(())
    }

    fn create_undated_file(&mut self, disk: &Disk, directory: &Path) -> Result<(), Error> {
        if !self.has_undated_file {
            self.write(disk, directory, File::named(UNDATED_ENDS))?;
            self.has_undated_file = true;
        }
        Ok(())
    }

    pub(crate) fn for_partition(&self, topic_partition: &TopicPartition) -> LogCheckpoints {
        let Lines { recovery_point, high_watermark, log_start, cleaned, backup_end, synced_end, .. } =
            self.lines(topic_partition);
        LogCheckpoints {
            recovery_point: self.has_recovery_points.then(|| recovery_point.unwrap_or(Offset::ZERO)),
            log_start,
            lacks_log_start: self.log_starts_file == LogStartsFile::Lost,
            high_watermark,
            cleaned,
            backup_end,
            synced_end,
        }
    }

    pub(crate) fn lines(&self, topic_partition: &TopicPartition) -> Lines {
        self.partitions.get(topic_partition).copied().unwrap_or_default()
    }

    /// The partitions that have a line, sorted.
    pub(crate) fn all(&self) -> impl Iterator<Item = (&TopicPartition, &Lines)> {
        self.partitions.iter()
    }

    pub(crate) fn has_backup_ends(&self) -> bool {
        self.all().any(|(_, lines)| lines.backup_end.is_some())
    }

    pub(crate) fn clear_synced_ends(&mut self) {
        self.clear(File::named(SYNCED_ENDS));
    }

    /// Replaces the lines of a partition in memory.
    pub(crate) fn set(&mut self, topic_partition: &TopicPartition, lines: Lines) {
        if lines == Lines::default() {
            self.partitions.remove(topic_partition);
        } else {
            self.partitions.insert(topic_partition.clone(), lines);
        }
    }

    /// Copies the lines of a partition from `before`, because its log is not open.
    pub(crate) fn copy_lines(&mut self, topic_partition: &TopicPartition, before: &CheckpointFiles) {
        let lines = before.lines(topic_partition);
        for file in FILES.iter().filter(|file| file.line(lines).is_some()) {
            self.set_line(file, topic_partition, file.line(lines));
        }
    }

    /// Lowers the offsets of each partition to at most its end, durably, before its log is truncated there.
    pub(crate) fn lower(
        &mut self,
        disk: &Disk,
        ends: &[(&TopicPartition, Offset)],
        directory: &Path,
    ) -> Result<(), Error> {
        let lowered = Vec::from_iter(ends.iter().map(|(name, end)| (*name, self.lines(name).at_most(*end))));
        if lowered.iter().all(|(name, lines)| *lines == self.lines(name)) {
            return Ok(());
        }
        self.change(disk, directory, &lowered)
    }

    /// Removes the lines of a partition durably, before its log is created.
    pub(crate) fn remove_durably(
        &mut self,
        disk: &Disk,
        topic_partition: &TopicPartition,
        directory: &Path,
    ) -> Result<(), Error> {
        self.removed.remove(topic_partition);
        if !self.partitions.contains_key(topic_partition) {
            return Ok(());
        }
        self.change(disk, directory, &[(topic_partition, Lines::default())])
    }

    /// Changes the lines of some partitions durably. After an error, the lines in memory are those on disk.
    pub(crate) fn change(
        &mut self,
        disk: &Disk,
        directory: &Path,
        changed: &[(&TopicPartition, Lines)],
    ) -> Result<(), Error> {
        if changed.iter().any(|(_, lines)| lines.recovery_point.is_some()) {
            if self.log_starts_file == LogStartsFile::Unwritten {
                self.create_log_starts(disk, directory)?;
            }
            self.create_undated_file(disk, directory)?;
        }
        let removed = Vec::from_iter(self.removed.iter().cloned());
        for file in self.written_files() {
            let mut replaced = Vec::new();
            for (name, lines) in removed.iter().map(|name| (name, Lines::default())).chain(changed.iter().copied()) {
                let before = self.set_line(file, name, file.line(lines));
                replaced.extend((before != file.line(lines)).then_some((name, before)));
            }
            if !replaced.is_empty()
                && let Err(error) = self.write(disk, directory, file)
            {
                replaced.into_iter().rev().for_each(|(name, before)| _ = self.set_line(file, name, before));
                return Err(error);
            }
        }
        self.removed.clear();
        Ok(())
    }

    /// A missing file of recovery points stays missing until all logs have a line.
    fn written_files(&self) -> &'static [File] {
        if self.has_recovery_points { &FILES } else { &FILES[1..] }
    }

    fn lines_of(&self, file: &File) -> impl Iterator<Item = (&TopicPartition, Offset)> {
        self.all().filter_map(|(name, lines)| Some((name, file.line(*lines)?)))
    }

    /// Returns the previous line.
    fn set_line(&mut self, file: &File, name: &TopicPartition, line: Option<Offset>) -> Option<Offset> {
        let mut lines = self.lines(name);
        let before = std::mem::replace((file.field)(&mut lines), line);
        if before != line {
            self.set(name, lines);
        }
        before
    }

    fn clear(&mut self, file: &File) {
        self.partitions.retain(|_, lines| {
            *(file.field)(lines) = None;
            *lines != Lines::default()
        });
    }

    fn write(&self, disk: &Disk, directory: &Path, file: &File) -> Result<(), Error> {
        checkpoint::write_offsets(disk, &directory.join(file.name), self.lines_of(file), file.protection)
    }
}

/// Whether Klamm would have written a checksum that this file does not have.
pub(crate) fn lacks_checksum((points, protection): &(Offsets, Protection)) -> bool {
    *protection == Protection::None && !points.is_empty()
}

/// `None` if the file is damaged.
fn read_unless_damaged(path: &Path) -> Result<Option<(Offsets, Protection)>, Error> {
    match checkpoint::read_offsets(path) {
        Err(Error::Corrupt { path, what }) => {
            warn!(path = %path.display(), error = what, "ignoring a damaged checkpoint file");
            Ok(None)
        }
        other => other.map(Some),
    }
}
