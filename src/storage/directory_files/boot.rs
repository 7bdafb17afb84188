//! `klamm.boot`: during which boot of the machine the logs of a directory were last written, and whether the directory is a copy.
//!
//! Invariants:
//! * the file names a boot only after everything from an earlier boot was recovered, except for the partitions it lists, and before
//!   anything is appended. If a process finds its own boot id there, the page cache has all that was written;
//! * a file that is missing, damaged or of a newer format counts as that of another boot, after which recovery tolerates more;
//! * the file contains its own inode number. If that differs, the directory was copied, perhaps while a broker was using it, so its files
//!   may be from different moments.
//!
//! | line | contents |
//! |---|---|
//! | 1 | version, 0 |
//! | 2 | number of lines that follow |
//! | 3 | the boot id from `/proc/sys/kernel/random/boot_id` and the inode number; or `backup`, its time, and, if it has `klamm.backup-ends`, its [`BackupStamp`] or `null` |
//! | 4– | `topic partition stop` for each partition that could not be opened; `stop` is `killed` or `lost` |
//!
//! In a plain copy without `.kafka_cleanshutdown`, a log that does not match its recovery point is checked from its start, unless it is
//! listed as `killed`.

use crate::layout::LastStop;
use crate::original;
use crate::runtime::Disk;
use crate::runtime::logging::{info, warn};
use crate::system::FileStatus;
use crate::types::{BackupStamp, IsoTime, PartitionIndex, TopicName, TopicPartition};
use crate::{Error, checkpoint};
use std::collections::BTreeMap;
use std::path::Path;
use std::time::SystemTime;

/// The name of the file.
pub(crate) const FILE_NAME: &str = "klamm.boot";

/// A checkpoint file with the ends of the logs in a backup.
pub(crate) const BACKUP_ENDS: &str = "klamm.backup-ends";

const BACKUP: &str = "backup";

/// Where the directory was last written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Origin {
    /// Here.
    Here,
    /// Elsewhere: the directory is a copy.
    Copied,
    /// Elsewhere: the directory is a backup made at this time.
    Backup(String, BackupFormat),
}

/// What a backup states about itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BackupFormat {
    /// It does not state where its logs end, like the result of `klamm restore`.
    Plain,
    /// It has `klamm.backup-ends`.
    WithEnds(Option<BackupStamp>),
}

/// The contents of the file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BootRecord {
    pub(crate) boot_id: String,
    pub(crate) origin: Origin,
    /// The partitions that could not be opened, and how the last process that wrote to them ended.
    pub(crate) failed: BTreeMap<TopicPartition, LastStop>,
}

impl BootRecord {
    /// Reads the file; `None` if it is missing or damaged.
    pub(crate) fn read(path: &Path) -> Result<Option<BootRecord>, Error> {
        let lines = match checkpoint::read_lines(path) {
            Ok(lines) => lines,
            Err(error @ (Error::Corrupt { .. } | Error::NewerFormat { .. })) => {
                warn!(%error, "ignoring klamm.boot; recovery assumes that the machine restarted");
                return Ok(None);
            }
            Err(other) => return Err(other),
        };
        let mut lines = lines.into_iter();
        let Some(first) = lines.next() else { return Ok(None) };
        let (boot_id, origin) = match first.split_once(' ') {
            None => return Ok(None),
            Some((BACKUP, rest)) => {
                let (time, stamp) = rest.split_once(' ').unwrap_or((rest, ""));
                let format = serde_json::from_str(stamp).map_or(BackupFormat::Plain, BackupFormat::WithEnds);
                (BACKUP.into(), Origin::Backup(time.into(), format))
            }
            Some((boot_id, number)) => {
                let found = FileStatus::at(path).map_err(Error::io("inspect", path))?;
                let is_here = original::has_identity(&found, number);
                (boot_id.into(), if is_here { Origin::Here } else { Origin::Copied })
            }
        };
        let failed = lines.map(|line| parse(&line)).collect::<Option<_>>();
        Ok(failed.map(|failed| BootRecord { boot_id, origin, failed }))
    }

    pub(crate) fn for_backup(
        time: String,
        stamp: Option<BackupStamp>,
        failed: BTreeMap<TopicPartition, LastStop>,
    ) -> BootRecord {
        BootRecord { boot_id: BACKUP.into(), origin: Origin::Backup(time, BackupFormat::WithEnds(stamp)), failed }
    }

    pub(crate) fn for_restore(now: SystemTime) -> BootRecord {
        let origin = Origin::Backup(IsoTime::format_utc(now, 0), BackupFormat::Plain);
        BootRecord { boot_id: BACKUP.into(), origin, failed: BTreeMap::new() }
    }

    /// Fails if the directory is a backup that can no longer show whether its logs are complete.
    pub(crate) fn check_backup(&self, directory: &Path) -> Result<(), Error> {
        let path = directory.join(BACKUP_ENDS);
        let is_intact = || path.metadata().is_ok_and(|file| file.len() > 0) && checkpoint::read_offsets(&path).is_ok();
        if matches!(self.origin, Origin::Backup(_, BackupFormat::WithEnds(_))) && !is_intact() {
            return Err(Error::IncompleteBackup { path });
        }
        Ok(())
    }

    pub(crate) fn stamp(&self) -> Option<BackupStamp> {
        if let Origin::Backup(_, BackupFormat::WithEnds(stamp)) = self.origin { stamp } else { None }
    }

    /// Whether the logs were last written here and during this boot, so that the page cache has all that was written.
    pub(crate) fn is_from_boot(&self, boot_id: Option<&str>) -> bool {
        self.origin == Origin::Here && Some(&*self.boot_id) == boot_id
    }

    /// Whether the directory was copied during the boot of its last broker. Its segments are then from the page cache, and its journal
    /// may have caught a round half written.
    pub(crate) fn may_be_live_copy(&self, boot_id: Option<&str>) -> bool {
        self.origin == Origin::Copied && Some(&*self.boot_id) == boot_id
    }

    /// Logs if the directory is a copy.
    pub(crate) fn log_origin(&self, directory: &Path) {
        let path = directory.display();
        match &self.origin {
            Origin::Here => {}
            Origin::Copied => info!(%path, "data directory is a copy; recovering it"),
            Origin::Backup(time, _) => info!(%path, %time, "data directory is a backup; recovering it"),
        }
    }

    /// Replaces the file durably.
    pub(crate) fn write(&self, disk: &Disk, path: &Path) -> Result<(), Error> {
        checkpoint::replace_by(disk, path, |file| {
            let origin = match &self.origin {
                Origin::Backup(time, BackupFormat::Plain) => time.clone(),
                Origin::Backup(time, BackupFormat::WithEnds(stamp)) => {
                    format!("{time} {}", serde_json::to_string(stamp)?)
                }
                Origin::Here | Origin::Copied => original::identity(&FileStatus::of(file)?),
            };
            let mut lines = vec![format!("{} {origin}", self.boot_id)];
            for (TopicPartition { topic, partition }, stop) in &self.failed {
                let how = match stop {
                    LastStop::Killed => "killed",
                    LastStop::Clean | LastStop::Lost => "lost",
                };
                lines.push(format!("{topic} {partition} {how}"));
            }
            Ok(checkpoint::format_lines(lines.into_iter()).into_bytes())
        })
    }
}

fn parse(line: &str) -> Option<(TopicPartition, LastStop)> {
    let mut words = line.split(' ');
    let topic = TopicName::new(words.next()?).ok()?;
    let partition = PartitionIndex(words.next()?.parse().ok()?);
    let stop = match words.next()? {
        "killed" => LastStop::Killed,
        "lost" => LastStop::Lost,
        _ => return None,
    };
    words.next().is_none().then_some((TopicPartition { topic, partition }, stop))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::system::boot_id;
    use std::fs;

    #[test]
    fn a_written_file_is_read_back_and_a_damaged_one_is_ignored() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(FILE_NAME);
        assert_eq!(BootRecord::read(&path).unwrap(), None);
        let partition =
            |number| TopicPartition { topic: TopicName::new("orders").unwrap(), partition: PartitionIndex(number) };
        let failed = BTreeMap::from([(partition(3), LastStop::Killed), (partition(4), LastStop::Lost)]);
        let written = BootRecord { boot_id: boot_id().unwrap(), origin: Origin::Here, failed };
        written.write(&Disk::system(), &path).unwrap();
        assert_eq!(BootRecord::read(&path).unwrap(), Some(written.clone()));
        let text = fs::read_to_string(&path).unwrap();
        let number = std::os::unix::fs::MetadataExt::ino(&path.metadata().unwrap());
        assert_eq!(text, format!("0\n3\n{} {number}\norders 3 killed\norders 4 lost\n", written.boot_id));
        for other in
            ["", "1\n1\nid\n", "0\n0\n", "0\n1\nid\n", "0\n2\nid 1\norders 3 else\n", "0\n2\nid 1\norders x lost\n"]
        {
            fs::write(&path, other).unwrap();
            assert_eq!(BootRecord::read(&path).unwrap(), None, "{other:?}");
        }
    }

    #[test]
    fn a_copy_and_a_backup_are_not_from_this_boot() {
        let directory = tempfile::tempdir().unwrap();
        let (path, copy) = (directory.path().join(FILE_NAME), directory.path().join("copy"));
        let is_here = |path: &Path| BootRecord::read(path).unwrap().unwrap().is_from_boot(boot_id().as_deref());
        let failed = BTreeMap::new();
        let written = BootRecord { boot_id: boot_id().unwrap(), origin: Origin::Here, failed: failed.clone() };
        written.write(&Disk::system(), &path).unwrap();
        fs::copy(&path, &copy).unwrap();
        assert_eq!((is_here(&path), is_here(&copy)), (true, false));
        let backup = BootRecord::for_backup("2026-12-19T22:00:00Z".into(), None, failed);
        backup.write(&Disk::system(), &path).unwrap();
        assert_eq!(BootRecord::read(&path).unwrap(), Some(backup));
        assert!(!is_here(&path));
    }
}
