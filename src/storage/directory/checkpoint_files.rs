//! The checkpoints of all logs in a directory: recovery points, log starts, high watermarks, and how far each log was compacted.
//!
//! Invariants:
//! * a file is replaced durably, and only if its contents change;
//! * as in Kafka, a file that is damaged counts as missing; logs are then read from the start, or compacted from the start;
//! * the file of log starts exists before that of recovery points has a checksum. So its loss is noticed, and the log starts are then
//!   taken from the leader epochs.
//!
//! Source: Kafka's `LogManager.checkpointLogRecoveryOffsets`.

use super::boot::{self, BACKUP_ENDS, BootRecord};
use crate::checkpoint::{Offsets, Protection};
use crate::log::Log;
use crate::recovery::LogCheckpoints;
use crate::runtime::Disk;
use crate::runtime::logging::warn;
use crate::types::{Offset, TopicPartition};
use crate::{Error, checkpoint};
use std::collections::HashSet;
use std::path::Path;

pub(crate) const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";
pub(crate) const LOG_STARTS: &str = "log-start-offset-checkpoint";
pub(crate) const HIGH_WATERMARKS: &str = "replication-offset-checkpoint";
pub(crate) const CLEANED: &str = "cleaner-offset-checkpoint";
pub(crate) const SYNCED_ENDS: &str = "klamm.durable";
const UNCONFIRMED: &str = "klamm.unconfirmed";

/// The offset of one partition in each file; `None` if it has no line there.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Lines {
    pub(super) recovery_point: Option<Offset>,
    pub(super) high_watermark: Option<Offset>,
    pub(super) log_start: Option<Offset>,
    pub(super) cleaned: Option<Offset>,
    pub(super) unconfirmed: Option<Offset>,
    pub(super) backup_end: Option<Offset>,
    pub(super) synced_end: Option<Offset>,
}

impl Lines {
    pub(super) fn for_log(log: &Log) -> Lines {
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
        }
    }

    fn at_most(self, end: Offset) -> Lines {
        let lower = |line: Option<Offset>| line.map(|offset| offset.min(end));
        Lines {
            recovery_point: lower(self.recovery_point),
            high_watermark: lower(self.high_watermark),
            log_start: lower(self.log_start),
            cleaned: lower(self.cleaned),
            unconfirmed: lower(self.unconfirmed),
            backup_end: lower(self.backup_end),
            synced_end: lower(self.synced_end),
        }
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
    /// `None` if the file is missing or empty. If only the line of a log is missing, its recovery point is 0.
    pub(crate) recovery_points: Option<Offsets>,
    pub(crate) log_starts: Offsets,
    pub(crate) log_starts_file: LogStartsFile,
    /// A file has no checksum yet, or is damaged, so all of them are written at the next checkpoint.
    is_outdated: bool,
    /// This process has found the recovery points of an earlier version or of Kafka.
    pub(crate) predates_checksums: bool,
    pub(crate) high_watermarks: Offsets,
    /// Only compacted logs have a line.
    pub(crate) cleaned: Offsets,
    /// For logs whose high watermark may be out of date: the end of the records that may be committed.
    pub(super) unconfirmed: Offsets,
    /// For the logs of a backup that have not opened since: the offset below which all records were copied and synced.
    pub(crate) backup_ends: Offsets,
    /// For logs with synced records above the recovery point: the end of these. Below it, a hole is not the work of a power failure.
    pub(crate) synced_ends: Offsets,
    /// The logs that were removed. The next change drops their lines, so that creating many of them again takes one write.
    pub(crate) removed: HashSet<TopicPartition>,
}

impl CheckpointFiles {
    pub(crate) fn read(directory: &Path) -> Result<CheckpointFiles, Error> {
        let mut is_outdated = false;
        let mut read = |name: &str| -> Result<Option<(Offsets, Protection)>, Error> {
            let path = directory.join(name);
            if !path.metadata().is_ok_and(|metadata| metadata.len() > 0) {
                return Ok(None);
            }
            let found = read_unless_damaged(&path)?;
            let is_current =
                |(offsets, found): &(Offsets, Protection)| offsets.is_empty() || *found == protection(name);
            is_outdated |= !found.as_ref().is_some_and(is_current);
            Ok(found)
        };
        let offsets = |found: Option<(Offsets, Protection)>| found.map(|(offsets, _)| offsets);
        let recovery_points = read(RECOVERY_POINTS)?;
        let log_starts = offsets(read(LOG_STARTS)?);
        let had_log_starts = matches!(recovery_points, Some((_, Protection::Checksum)))
            || directory.join(LOG_STARTS).metadata().is_ok_and(|metadata| metadata.len() > 0);
        let log_starts_file = match log_starts {
            Some(_) => LogStartsFile::Written,
            None if had_log_starts => LogStartsFile::Lost,
            None => LogStartsFile::Unwritten,
        };
        let predates_checksums = recovery_points.as_ref().is_some_and(predates_checksums);
        let mut backup_ends = offsets(read(BACKUP_ENDS)?).unwrap_or_default();
        let has_backup_ends = !backup_ends.is_empty();
        if has_backup_ends && let Some(boot) = BootRecord::read(&directory.join(boot::FILE_NAME))? {
            backup_ends.retain(|name, _| boot.keeps_backup_end(name));
        }
        Ok(CheckpointFiles {
            predates_checksums,
            backup_ends,
            // An earlier version leaves the lines of logs that it truncates.
            synced_ends: offsets(read(SYNCED_ENDS)?).filter(|_| !predates_checksums).unwrap_or_default(),
            recovery_points: offsets(recovery_points),
            log_starts: log_starts.unwrap_or_default(),
            log_starts_file,
            high_watermarks: offsets(read(HIGH_WATERMARKS)?).unwrap_or_default(),
            cleaned: offsets(read(CLEANED)?).unwrap_or_default(),
            unconfirmed: offsets(read(UNCONFIRMED)?).unwrap_or_default(),
            removed: HashSet::new(),
            is_outdated: is_outdated || has_backup_ends || log_starts_file == LogStartsFile::Lost,
        })
    }

    /// Whether it is enough to write the lines that change.
    pub(super) fn is_complete(&self) -> bool {
        self.recovery_points.is_some() && !self.is_outdated
    }

    /// Files with only these lines.
    pub(super) fn from_lines(lines: &[(&TopicPartition, Lines)]) -> CheckpointFiles {
        let file = |line: fn(&Lines) -> Option<Offset>| -> Offsets {
            lines.iter().filter_map(|(name, lines)| Some(((*name).clone(), line(lines)?))).collect()
        };
        CheckpointFiles {
            recovery_points: Some(file(|lines| lines.recovery_point)),
            log_starts: file(|lines| lines.log_start),
            high_watermarks: file(|lines| lines.high_watermark),
            cleaned: file(|lines| lines.cleaned),
            unconfirmed: file(|lines| lines.unconfirmed),
            synced_ends: file(|lines| lines.synced_end),
            ..CheckpointFiles::default()
        }
    }

    /// Writes the files whose contents have changed.
    pub(crate) fn replace(&mut self, disk: &Disk, now: CheckpointFiles, directory: &Path) -> Result<(), Error> {
        let has_partitions = now.recovery_points.as_ref().is_some_and(|points| !points.is_empty());
        if has_partitions
            && self.log_starts_file == LogStartsFile::Unwritten
            && now.log_starts_file != LogStartsFile::Lost
        {
            self.create_log_starts(disk, directory)?;
        }
        if (self.is_outdated || self.recovery_points != now.recovery_points)
            && let Some(offsets) = now.recovery_points
        {
            write(disk, directory, RECOVERY_POINTS, &offsets)?;
            self.recovery_points = Some(offsets);
        }
        let has_lost_starts = self.log_starts_file == LogStartsFile::Lost;
        let files = [
            (HIGH_WATERMARKS, &mut self.high_watermarks, now.high_watermarks),
            (LOG_STARTS, &mut self.log_starts, now.log_starts),
            (CLEANED, &mut self.cleaned, now.cleaned),
            (UNCONFIRMED, &mut self.unconfirmed, now.unconfirmed),
            (BACKUP_ENDS, &mut self.backup_ends, now.backup_ends),
            (SYNCED_ENDS, &mut self.synced_ends, now.synced_ends),
        ];
        for (name, known, now) in files {
            let is_outdated =
                self.is_outdated && (directory.join(name).exists() || (name == LOG_STARTS && has_lost_starts));
            if is_outdated || *known != now {
                write(disk, directory, name, &now)?;
                *known = now;
            }
        }
        if has_lost_starts {
            self.log_starts_file = LogStartsFile::Written;
        }
        self.is_outdated = false;
        self.removed.clear();
        Ok(())
    }

    /// Writes the files of a backup. If its logs have no checksums yet, its recovery points get none either.
    pub(crate) fn write_copy(mut self, disk: &Disk, directory: &Path) -> Result<(), Error> {
        if let Some(points) = self.recovery_points.take_if(|_| self.predates_checksums) {
            checkpoint::write_offsets(disk, &directory.join(RECOVERY_POINTS), &points, Protection::None)?;
        }
        write(disk, directory, BACKUP_ENDS, &std::mem::take(&mut self.backup_ends))?;
        CheckpointFiles::default().replace(disk, self, directory)
    }

    fn create_log_starts(&mut self, disk: &Disk, directory: &Path) -> Result<(), Error> {
        write(disk, directory, LOG_STARTS, &self.log_starts)?;
        self.log_starts_file = LogStartsFile::Written;
        Ok(())
    }

    pub(crate) fn for_partition(&self, topic_partition: &TopicPartition) -> LogCheckpoints {
        let of = |offsets: &Offsets| offsets.get(topic_partition).copied();
        LogCheckpoints {
            recovery_point: self.recovery_points.as_ref().map(|points| of(points).unwrap_or(Offset::ZERO)),
            log_start: of(&self.log_starts),
            predates_checksums: self.predates_checksums,
            lacks_log_start: self.log_starts_file == LogStartsFile::Lost,
            high_watermark: of(&self.high_watermarks),
            cleaned: of(&self.cleaned),
            backup_end: of(&self.backup_ends),
            synced_end: of(&self.synced_ends),
        }
    }

    pub(super) fn lines(&self, topic_partition: &TopicPartition) -> Lines {
        let of = |offsets: &Offsets| offsets.get(topic_partition).copied();
        Lines {
            recovery_point: self.recovery_points.as_ref().and_then(of),
            high_watermark: of(&self.high_watermarks),
            log_start: of(&self.log_starts),
            cleaned: of(&self.cleaned),
            backup_end: of(&self.backup_ends),
            synced_end: of(&self.synced_ends),
            unconfirmed: of(&self.unconfirmed),
        }
    }

    /// Copies the lines of a partition from `before`, because its log is not open.
    pub(crate) fn copy_lines(&mut self, topic_partition: &TopicPartition, before: &CheckpointFiles) {
        let copy = |now: &mut Offsets, before: &Offsets| {
            now.extend(before.get(topic_partition).map(|offset| (topic_partition.clone(), *offset)));
        };
        if let (Some(now), Some(before)) = (&mut self.recovery_points, &before.recovery_points) {
            copy(now, before);
        }
        copy(&mut self.log_starts, &before.log_starts);
        copy(&mut self.high_watermarks, &before.high_watermarks);
        copy(&mut self.cleaned, &before.cleaned);
        copy(&mut self.unconfirmed, &before.unconfirmed);
        copy(&mut self.backup_ends, &before.backup_ends);
        copy(&mut self.synced_ends, &before.synced_ends);
    }

    /// Lowers the offsets of each partition to at most its end, durably, before its log is truncated there.
    pub(crate) fn lower(
        &mut self,
        disk: &Disk,
        ends: &[(&TopicPartition, Offset)],
        directory: &Path,
    ) -> Result<(), Error> {
        let is_above = |(topic_partition, end): &(&TopicPartition, Offset)| {
            self.all().any(|offsets| offsets.get(*topic_partition).is_some_and(|offset| offset > end))
        };
        if !ends.iter().any(is_above) {
            return Ok(());
        }
        let lowered: Vec<_> = ends.iter().map(|(name, end)| (*name, self.lines(name).at_most(*end))).collect();
        self.change(disk, directory, &lowered)
    }

    /// Removes the lines of a partition durably, before its log is created.
    pub(super) fn remove_durably(
        &mut self,
        disk: &Disk,
        topic_partition: &TopicPartition,
        directory: &Path,
    ) -> Result<(), Error> {
        self.removed.remove(topic_partition);
        if !self.all().any(|offsets| offsets.contains_key(topic_partition)) {
            return Ok(());
        }
        self.change(disk, directory, &[(topic_partition, Lines::default())])
    }

    /// Changes the lines of some partitions durably. A missing file of recovery points stays missing.
    pub(super) fn change(
        &mut self,
        disk: &Disk,
        directory: &Path,
        changed: &[(&TopicPartition, Lines)],
    ) -> Result<(), Error> {
        if self.log_starts_file == LogStartsFile::Unwritten
            && changed.iter().any(|(_, lines)| lines.recovery_point.is_some())
        {
            self.create_log_starts(disk, directory)?;
        }
        let write = |file: &str, offsets: &mut Offsets, line: fn(&Lines) -> Option<Offset>| {
            let removed = self.removed.iter().map(|name| (name, None));
            let changed = changed.iter().map(|(name, lines)| (*name, line(lines)));
            change_file(disk, (directory, file), offsets, removed.chain(changed))
        };
        if let Some(recovery_points) = &mut self.recovery_points {
            write(RECOVERY_POINTS, recovery_points, |lines| lines.recovery_point)?;
        }
        write(HIGH_WATERMARKS, &mut self.high_watermarks, |lines| lines.high_watermark)?;
        write(LOG_STARTS, &mut self.log_starts, |lines| lines.log_start)?;
        write(CLEANED, &mut self.cleaned, |lines| lines.cleaned)?;
        write(UNCONFIRMED, &mut self.unconfirmed, |lines| lines.unconfirmed)?;
        write(BACKUP_ENDS, &mut self.backup_ends, |lines| lines.backup_end)?;
        write(SYNCED_ENDS, &mut self.synced_ends, |lines| lines.synced_end)?;
        self.removed.clear();
        Ok(())
    }

    fn all(&self) -> impl Iterator<Item = &Offsets> {
        let others = [
            &self.log_starts,
            &self.high_watermarks,
            &self.cleaned,
            &self.unconfirmed,
            &self.backup_ends,
            &self.synced_ends,
        ];
        others.into_iter().chain(&self.recovery_points)
    }

    /// Removes the lines of a partition in memory.
    pub(crate) fn remove(&mut self, topic_partition: &TopicPartition) {
        self.recovery_points.as_mut().map(|points| points.remove(topic_partition));
        self.log_starts.remove(topic_partition);
        self.high_watermarks.remove(topic_partition);
        self.cleaned.remove(topic_partition);
        self.unconfirmed.remove(topic_partition);
        self.backup_ends.remove(topic_partition);
        self.synced_ends.remove(topic_partition);
    }
}

/// Whether an earlier version or Kafka has written these recovery points.
pub(crate) fn predates_checksums((points, protection): &(Offsets, Protection)) -> bool {
    *protection == Protection::None && !points.is_empty()
}

/// Sets or removes lines, and writes the file if that changes it. After an error, `offsets` is as before.
fn change_file<'a>(
    disk: &Disk,
    (directory, file): (&Path, &str),
    offsets: &mut Offsets,
    lines: impl Iterator<Item = (&'a TopicPartition, Option<Offset>)>,
) -> Result<(), Error> {
    let mut replaced = Vec::new();
    for (name, line) in lines {
        let before = set_line(offsets, name, line);
        if before != line {
            replaced.push((name, before));
        }
    }
    if replaced.is_empty() {
        return Ok(());
    }
    let written = write(disk, directory, file, offsets);
    if written.is_err() {
        replaced.into_iter().rev().for_each(|(name, before)| _ = set_line(offsets, name, before));
    }
    written
}

/// Returns the previous line.
fn set_line(offsets: &mut Offsets, name: &TopicPartition, line: Option<Offset>) -> Option<Offset> {
    match line {
        Some(offset) => offsets.insert(name.clone(), offset),
        None => offsets.remove(name),
    }
}

fn write(disk: &Disk, directory: &Path, name: &str, offsets: &Offsets) -> Result<(), Error> {
    checkpoint::write_offsets(disk, &directory.join(name), offsets, protection(name))
}

/// Earlier versions expect a directory for each line of the high watermarks. A wrong one changes no record: a single broker commits its
/// whole log, and a log that ends below it stays offline.
fn protection(name: &str) -> Protection {
    if name == HIGH_WATERMARKS { Protection::None } else { Protection::Checksum }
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
