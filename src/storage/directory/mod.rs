//! The data directory: its owner, its logs, and the checkpoints of all logs.
//!
//! Invariants:
//! * one process at a time: `.lock` is locked exclusively while the directory is open;
//! * a directory of another node, another cluster or a newer format is not changed. Nothing is changed before
//!   [`begin`](DataDirectory::begin), so that a start can fail for other reasons and leave everything as it was;
//! * the clean-shutdown marker does not exist while the directory is open. It is written again only if all logs were closed without a
//!   failure;
//! * `klamm.boot` names the current boot of the machine only after everything from an earlier boot was recovered ([`boot`]);
//! * if a partition could not be opened, its files and its lines in the checkpoints stay as they are;
//! * directories that end in `-delete` or `-stray` are not partitions. The former are removed when the data directory is opened, the latter stay.
//!
//! Source: Kafka's `LogManager`, `LogDirUtils`, `PartitionMetadataFile`, `CleanShutdownFileHandler`.

pub(super) mod applied;
mod checkpoints;
mod closing;
mod failed_partitions;
mod journal;
mod metadata;
mod opening;
mod removals;
mod replacement;
pub(super) mod restore_mark;
mod salvage;
pub(super) mod seed;
pub(super) mod size_record;
pub(super) mod startup_reserve;
mod state;
mod truncation;
pub(crate) mod unreplayed;

pub use truncation::{Truncated, Truncation};

use crate::deletions::PendingDeletions;
use crate::directory::failed_partitions::FailedPartitions;
use crate::directory::startup_reserve::StartupReserve;
use crate::directory::state::State;
use crate::directory_files::boot::{BootRecord, Origin};
use crate::directory_files::checkpoint_files::{CheckpointFiles, HIGH_WATERMARKS, LogStartsFile};
use crate::directory_files::properties::{FORMAT, MetaProperties};
use crate::directory_files::provenance::{Completeness, CopyKind, Provenance};
use crate::directory_files::registration::Registration;
use crate::directory_files::{boot, checkpoint_files, clean_shutdown, properties, registration};
use crate::file_system::{FileSystemSync, allocation_for};
use crate::import::Import;
use crate::layout::created_directories::CreatedDirectories;
use crate::layout::epochs_mark;
use crate::layout::partition_directory::FoundPartition;
use crate::layout::{lock, partition_directory};
use crate::log::Log;
use crate::log::journal::Journal;
use crate::log::segment_limits::milliseconds;
use crate::metadata_log::directory::{self, MetadataDirectory};
use crate::runtime::Disk;
use crate::runtime::logging::warn;
use crate::segment::file_cache::FileCache;
use crate::segment::own_files::OwnFiles;
use crate::segment::shared::Shared;
use crate::space::disk_reserve::DiskReserve;
use crate::system;
use crate::types::{
    BackupStamp, BrokerEpoch, BrokerId, ClusterId, LeaderEpoch, Offset, OffsetAndEpoch, TimestampMs, TopicId,
    TopicPartition,
};
use crate::{Error, Tuning, checkpoint};
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::{Duration, SystemTime, UNIX_EPOCH};
use tokio::sync::watch;

/// A file that is written and removed to check whether the disk works.
const CHECK: &str = "klamm.check";
/// The files whose times show when a process last ran.
const LAST_WRITTEN: [&str; 3] = [clean_shutdown::FILE_NAME, HIGH_WATERMARKS, boot::FILE_NAME];
const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// A directory of logs, locked by this process.
#[derive(Debug)]
pub struct DataDirectory {
    path: PathBuf,
    node_id: BrokerId,
    /// Keeps the lock.
    _lock: lock::DirectoryLock,
    /// The directory with the metadata log, if it is another one.
    metadata_directory: Option<MetadataDirectory>,
    import: Mutex<Import>,
    /// The contents of `meta.properties` after the import; `None` if the file is missing or damaged.
    meta: Option<MetaProperties>,
    /// Why `meta.properties` cannot be read.
    meta_damage: Option<String>,
    /// The id that the directory gets if it is new.
    new_id: TopicId,
    /// What the files showed before any log was opened.
    provenance: Provenance,
    /// Recovery has found that unsynced bytes are missing after a kill.
    has_lost_writes: AtomicBool,
    last_written: Option<TimestampMs>,
    /// Whether `klamm.epochs` held when the directory was opened.
    has_current_epochs: bool,
    /// The last process has created the directories of all partitions in its metadata.
    has_applied_all: bool,
    /// The logs of the start are open.
    has_opened_logs: AtomicBool,
    boot_id: Option<String>,
    /// The contents of `klamm.boot`.
    boot: Mutex<Option<BootRecord>>,
    failed: Mutex<FailedPartitions>,
    /// The epoch of this process's registration with the controllers; −1 if it has none.
    broker_epoch: i64,
    /// The size of the records that recovery has checked.
    checked_bytes: AtomicU64,
    checkpoints: Mutex<CheckpointFiles>,
    /// The result of [`DataDirectory::partitions`], for the logs that have not been opened since.
    found_ids: Mutex<BTreeMap<TopicPartition, TopicId>>,
    shared: Arc<Shared>,
    journal: Journal,
    /// Directories of removed partitions.
    removals: PendingDeletions,
    startup_reserve: Mutex<StartupReserve>,
}

impl DataDirectory {
    /// Opens or creates a directory and locks it.
    ///
    /// # Errors
    /// The directory is in use, belongs to another node, has a newer format, or cannot be accessed.
    pub fn open(path: &Path, node_id: BrokerId) -> Result<DataDirectory, Error> {
        DataDirectory::open_tuned(path, node_id, Tuning::default())
    }

    /// As [`open`](DataDirectory::open), with other thresholds than the defaults.
    ///
    /// # Errors
    /// As [`open`](DataDirectory::open).
    pub fn open_tuned(path: &Path, node_id: BrokerId, tuning: Tuning) -> Result<DataDirectory, Error> {
        DataDirectory::open_on(Disk::system(), path, node_id, tuning)
    }

    /// As [`open_tuned`](DataDirectory::open_tuned), on a disk given by the caller.
    ///
    /// # Errors
    /// As [`open`](DataDirectory::open).
    pub fn open_on(disk: Disk, path: &Path, node_id: BrokerId, tuning: Tuning) -> Result<DataDirectory, Error> {
        let directory = DataDirectory::inspect(disk, path, node_id, tuning)?;
        directory.release_startup_reserve()?;
        directory.begin()?;
        Ok(directory)
    }

    /// Locks a directory, and reads its owner and the state that the last process left. Changes nothing before
    /// [`begin`](DataDirectory::begin), so that a start that fails elsewhere leaves the directory as it was.
    ///
    /// # Errors
    /// As [`open`](DataDirectory::open).
    pub fn inspect(disk: Disk, path: &Path, node_id: BrokerId, tuning: Tuning) -> Result<DataDirectory, Error> {
        if path.is_file() {
            return Err(Error::io("open", path)(io::ErrorKind::NotADirectory.into()));
        }
        disk.create_private_folder(path).map_err(Error::io("create", path))?;
        let lock = lock::exclusive(path)?;
        let (meta, meta_damage) = match MetaProperties::read(&path.join(properties::FILE_NAME)) {
            Err(Error::Corrupt { what, .. }) => (None, Some(what)),
            other => (other?, None),
        };
        if let Some(meta) = &meta
            && meta.node_id != node_id
        {
            return Err(Error::WrongNode { path: path.into(), found: meta.node_id, expected: node_id });
        }
        if meta.as_ref().is_some_and(MetaProperties::is_from_kafka) {
            return Err(Error::FormattedByKafka { path: path.into() });
        }
        let import = Import::for_directory(&system::literal_path(path), meta.as_ref());
        let meta = meta.map(|meta| import.converted(meta));
        let checkpoints = import.checkpoints()?;
        if checkpoints.log_starts_file == LogStartsFile::Lost {
            let path = path.join(checkpoint_files::LOG_STARTS);
            warn!(path = %path.display(), "log start offsets are missing or damaged; taking them from the leader epochs");
        }
        let (boot_id, boot) = (system::boot_id(), BootRecord::read(&path.join(boot::FILE_NAME))?);
        let provenance = Provenance::for_directory(path, boot.as_ref());
        if let Some(boot) = boot.as_ref().filter(|_| provenance.is_unclean_copy()) {
            boot.check_backup(path)?;
            boot.log_origin(path);
        }
        let failed = boot.as_ref().map(|boot| FailedPartitions::from_boot_record(&boot.failed));
        let disk_reserve = DiskReserve::new(disk.clone(), path, tuning.reserve_bytes).with_max_size(tuning.max_size);
        let tuning = Tuning { allocation: allocation_for(path, tuning.allocation), ..tuning }
            .within(disk_reserve.size_limit().limit_bytes());
        let shared = Arc::new(Shared {
            disk_reserve: Arc::new(disk_reserve),
            file_system: FileSystemSync::open(path).map_err(Error::io("open", path))?,
            files: FileCache::new(tuning.open_segments_max),
            own_files: OwnFiles::new(tuning.own_files_max),
            created: CreatedDirectories::read(&system::literal_path(path))?,
            slices: Arc::default(),
            disk,
            tuning,
            failures: watch::Sender::new(()),
        });
        Ok(DataDirectory {
            path: system::literal_path(path),
            node_id,
            _lock: lock,
            metadata_directory: None,
            meta,
            meta_damage,
            new_id: TopicId::random(),
            provenance,
            has_lost_writes: AtomicBool::new(false),
            last_written: last_written(path),
            has_applied_all: false,
            has_current_epochs: import.has_current_epochs(),
            import: Mutex::new(import),
            has_opened_logs: AtomicBool::new(false),
            boot_id,
            failed: Mutex::new(failed.unwrap_or_default()),
            boot: Mutex::new(boot),
            broker_epoch: -1,
            checked_bytes: AtomicU64::new(0),
            checkpoints: Mutex::new(checkpoints),
            found_ids: Mutex::default(),
            startup_reserve: Mutex::new(StartupReserve::find(&shared.disk, path)),
            journal: Journal::new(&shared, &system::literal_path(path)),
            shared,
            removals: PendingDeletions::default(),
        })
    }

    /// Frees a part of the startup reserve if the disk is full. Returns whether it did.
    ///
    /// # Errors
    /// The reserve file cannot be shortened.
    pub fn release_startup_reserve(&self) -> Result<bool, Error> {
        self.startup_reserve.lock().release(&self.path)
    }

    /// Repeats an attempt that fails on a full disk, as long as the startup reserve can make room.
    fn with_startup_reserve(&self, attempt: impl Fn() -> Result<(), Error>) -> Result<(), Error> {
        loop {
            match attempt() {
                Err(error) if error.is_disk_full() && self.release_startup_reserve()? => {}
                other => return other,
            }
        }
    }

    /// Converts the directory if it has an earlier format, marks it as in use, removes the remains of deleted partitions, and replays the
    /// journal. To be called before the first log is opened.
    ///
    /// # Errors
    /// A file or directory cannot be changed, or the journal is damaged.
    pub fn begin(&self) -> Result<(), Error> {
        self.import()?;
        if self.provenance == Provenance::Moved {
            self.accept_move()?;
        }
        if self.provenance.is_clean() {
            checkpoint::remove(&self.shared.disk, &self.path.join(clean_shutdown::FILE_NAME))?;
            checkpoint::sync_directory(&self.shared.disk, &self.path)?;
        }
        self.remove_leftovers()?;
        self.replay_journal()?;
        if self.was_stopped() {
            self.record_state(State::Running)?;
        }
        self.journal().iter().for_each(Journal::start);
        Ok(())
    }

    fn was_stopped(&self) -> bool {
        self.meta.as_ref().is_some_and(|meta| meta.is_stopped)
    }

    /// Makes `klamm.boot` an original again. Otherwise a kill during this start would leave what looks like the copy of a running node.
    fn accept_move(&self) -> Result<(), Error> {
        let written = self.boot.lock().as_ref().map(|boot| boot.write(self.disk(), &self.path.join(boot::FILE_NAME)));
        match written {
            Some(Err(error)) if !error.is_disk_full() => Err(error),
            Some(_) | None => Ok(()),
        }
    }

    /// Lets the next start count as a restore.
    ///
    /// # Errors
    /// `klamm.boot` cannot be written.
    pub fn mark_restored(&self, now: SystemTime) -> Result<(), Error> {
        BootRecord::for_restore(now).write(self.disk(), &self.path.join(boot::FILE_NAME))
    }

    /// Whether it has neither an owner nor a partition, and the metadata log belongs elsewhere.
    ///
    /// # Errors
    /// The directory cannot be read.
    pub fn is_empty_beside_metadata(&self) -> Result<bool, Error> {
        Ok(self.metadata_directory.is_some()
            && self.meta.is_none()
            && self.meta_damage.is_none()
            && self.partitions()?.is_empty())
    }

    /// What is wrong with `meta.properties`, if it is damaged.
    pub fn meta_damage(&self) -> Option<&str> {
        self.meta_damage.as_deref()
    }

    /// The cluster that the directory belongs to; `None` if the directory is new or its `meta.properties` is damaged.
    pub fn cluster_id(&self) -> Option<&ClusterId> {
        self.meta.as_ref().map(|meta| &meta.cluster_id)
    }

    /// The id of the directory (KIP-858); `None` if Apache Kafka 3.6 or older has formatted it.
    pub fn directory_id(&self) -> Option<TopicId> {
        self.meta.as_ref().map_or(Some(self.new_id), |meta| meta.directory_id)
    }

    /// The disk through which the directory is changed.
    pub fn disk(&self) -> &Disk {
        &self.shared.disk
    }

    /// The free space of the disk.
    pub fn disk_reserve(&self) -> Arc<DiskReserve> {
        self.shared.disk_reserve.clone()
    }

    /// Changes when a log in the directory fails.
    pub fn log_failures(&self) -> watch::Sender<()> {
        self.shared.failures.clone()
    }

    /// Checks that a file can be written to `path`. A full disk is not an error, nor is a lack of file descriptors.
    ///
    /// # Errors
    /// The disk has failed or became read-only.
    pub fn check(disk: &Disk, path: &Path) -> Result<(), Error> {
        let file = path.join(CHECK);
        match checkpoint::replace(disk, &file, b"klamm").and_then(|()| checkpoint::remove(disk, &file)) {
            Err(error) if error.is_disk_full() || error.lacks_descriptors() => Ok(()),
            other => other,
        }
    }

    /// The path of the directory.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// Assigns a directory to this cluster if it is new or has lost its `meta.properties`. The change is durable.
    ///
    /// # Errors
    /// The directory belongs to another cluster, or cannot be written.
    pub fn format(&mut self, cluster_id: &ClusterId) -> Result<(), Error> {
        if let Some(found) = self.cluster_id() {
            let (found, expected) = (found.to_string(), cluster_id.to_string());
            let path = self.path.clone();
            if found != expected {
                return Err(Error::WrongCluster { path, found, expected });
            }
        } else {
            self.format_as(cluster_id, self.new_id)?;
        }
        directory::record(&self.shared.disk, &self.path, self.metadata_directory.as_ref())
    }

    /// Gives the directory this identity, whichever it had before. It must have no data.
    ///
    /// # Errors
    /// `meta.properties` cannot be written.
    pub fn format_as(&mut self, cluster_id: &ClusterId, directory_id: TopicId) -> Result<(), Error> {
        if self.meta.is_none() && self.checkpoints.get_mut().has_recovery_points {
            self.import.get_mut().assume_earlier_format();
        }
        self.import()?;
        let meta = MetaProperties {
            cluster_id: cluster_id.clone(),
            node_id: self.node_id,
            directory_id: Some(directory_id),
            format: Some(FORMAT),
            is_stopped: false,
        };
        meta.write(&self.shared.disk, &self.path.join(properties::FILE_NAME))?;
        (self.meta, self.meta_damage) = (Some(meta), None);
        Ok(())
    }

    /// How the directory got into the state in which this process has found it. Opening its logs can turn a kill into a loss of power.
    pub fn provenance(&self) -> Provenance {
        if self.has_lost_writes.load(Ordering::Relaxed) { Provenance::PowerLoss } else { self.provenance }
    }

    /// `None` for an original. `cp data/*` leaves out the marker of a clean stop. Such a copy needs recovery, but `meta.properties`
    /// still shows the stop.
    pub fn copy_kind(&self) -> Option<CopyKind> {
        let is_move = self.provenance == Provenance::Copy && self.was_stopped();
        if is_move { Some(CopyKind::Move) } else { self.provenance.copy_kind() }
    }

    /// Whether clients may have written or read records that it lacks.
    pub fn may_have_lost_records(&self) -> bool {
        let provenance = self.provenance();
        self.last_written.is_some()
            && (provenance.may_lack_records() || provenance == Provenance::CleanBackup)
            && self.copy_kind() != Some(CopyKind::Move)
    }

    /// The stamp of a backup whose logs have not been opened yet.
    pub fn backup_stamp(&self) -> Option<BackupStamp> {
        self.boot.lock().as_ref()?.stamp()
    }

    /// When an earlier process last wrote a checkpoint, started or stopped; `None` if the directory is new.
    pub fn last_written(&self) -> Option<TimestampMs> {
        self.last_written
    }

    /// Sets that time for the next process. A failure only delays its expiry of data.
    pub fn set_last_written(&self, now: TimestampMs) {
        let time = UNIX_EPOCH + Duration::from_millis(now.0.unsigned_abs());
        let file = LAST_WRITTEN.iter().find_map(|name| self.disk().open(&self.path.join(name)).ok());
        let _ = file.map(|file| file.set_modified(time));
    }

    /// Whether the previous process left partitions that it had not closed.
    pub fn needs_recovery(&self) -> bool {
        let is_partition = |name: &String| {
            name != partition_directory::CLUSTER_METADATA && partition_directory::parse_directory_name(name).is_some()
        };
        !self.provenance.is_clean()
            && partition_directory::directories(&self.path).is_ok_and(|names| names.iter().any(is_partition))
    }

    /// What a broker of a cluster can prove to the controllers. To be called before [`begin`](DataDirectory::begin).
    pub fn completeness(&self) -> Completeness {
        let crashed = self.previous_registration();
        if self.may_be_overwritten(crashed.as_ref()) || self.lacks_directories() {
            return Completeness { may_lack_records: true, ..Completeness::default() };
        }
        // A backup has no marker of its own.
        let stopped_in =
            clean_shutdown::broker_epoch(&self.path).filter(|_| self.provenance != Provenance::CleanBackup);
        Completeness { stopped_in, crashed, may_lack_records: self.provenance.may_lack_records() }
    }

    /// The previous process, if it was a broker of a cluster and has used this very directory.
    pub(crate) fn previous_registration(&self) -> Option<Registration> {
        Registration::read(&self.path)
    }

    /// Whether files may have been copied over those of the [`previous`](DataDirectory::previous_registration) process. If so, this is
    /// logged. To be called before [`begin`](DataDirectory::begin).
    pub(crate) fn may_be_overwritten(&self, previous: Option<&Registration>) -> bool {
        let is_changed = self.path.join(registration::FILE_NAME).exists() && previous.is_none();
        if is_changed && !self.provenance.is_unclean_copy() {
            warn!(
                path = %self.path.display(),
                "another program has changed files in the data directory; its replicas do not count as complete"
            );
        }
        is_changed
    }

    /// Whether a partition has lost its directory, for example because somebody has deleted it. One that was empty at the last checkpoint
    /// counts too, because it may have got records since.
    pub(crate) fn lacks_directories(&self) -> bool {
        let checkpoints = self.checkpoints.lock();
        checkpoints
            .all()
            .any(|(name, lines)| lines.high_watermark.is_some() && !self.path.join(name.to_string()).exists())
            || !self.shared.created.missing().is_empty()
    }

    /// A position that the previous process has certainly reached in the controllers' metadata log: that of its registration, without a
    /// leader epoch. It stands in for a missing copy of that log. To be called before [`begin`](DataDirectory::begin).
    pub fn metadata_position(&self) -> Option<OffsetAndEpoch> {
        let registered = |epoch: BrokerEpoch| OffsetAndEpoch { offset: Offset(epoch.0 + 1), epoch: LeaderEpoch::NONE };
        clean_shutdown::broker_epoch(&self.path).map(registered)
    }

    /// Sets the broker epoch that a clean stop saves for the next process.
    pub fn set_broker_epoch(&mut self, epoch: BrokerEpoch) {
        self.broker_epoch = epoch.0;
    }

    /// The partitions that have a directory here.
    ///
    /// # Errors
    /// A directory cannot be read.
    pub fn partitions(&self) -> Result<Vec<FoundPartition>, Error> {
        let found = partition_directory::partitions(&self.path)?;
        let topic_ids = found.iter().filter_map(|one| Some((one.topic_partition.clone(), one.topic_id?))).collect();
        *self.found_ids.lock() = topic_ids;
        Ok(found)
    }

    /// The size of the records that recovery has checked so far.
    pub fn checked_bytes(&self) -> u64 {
        self.checked_bytes.load(Ordering::Relaxed)
    }

    /// Records in `klamm.boot` that the page cache of this boot is complete from now on. To be called after logs were opened and before
    /// anything is appended to them. `logs` returns all open logs; those that could not be opened are listed in the file.
    ///
    /// # Errors
    /// The file cannot be replaced. After a kill, the next start then assumes that the machine restarted.
    pub fn save_boot_record(&self, logs: impl Fn() -> Vec<Arc<Log>>) -> Result<(), Error> {
        self.prune_journal(&logs)?;
        let Some(boot_id) = self.boot_id.clone() else { return Ok(()) };
        let failed = self.failed.lock().failed_in_this_process().map(|(name, stop)| (name.clone(), stop)).collect();
        let now = BootRecord { boot_id, origin: Origin::Here, failed };
        let mut written = self.boot.lock();
        if !self.has_opened_logs.swap(true, Ordering::Relaxed) {
            self.mark_epochs_current(&logs())?;
        }
        if written.as_ref() == Some(&now) && self.checkpoints.lock().is_complete() {
            return Ok(());
        }
        // The old checkpoints may cover records that were lost with the machine, which a start on this boot would not accept.
        self.checkpoint(&logs())?;
        now.write(&self.shared.disk, &self.path.join(boot::FILE_NAME))?;
        *written = Some(now);
        Ok(())
    }

    /// Refills the startup reserve, as far as the disk has space. Blocks.
    pub fn refill_startup_reserve(&self) {
        self.startup_reserve.lock().restore(&self.shared.disk_reserve);
    }

    /// Creates `klamm.epochs`, if all logs have saved their epochs. Retention must not run meanwhile.
    fn mark_epochs_current(&self, logs: &[Arc<Log>]) -> Result<(), Error> {
        let has_all = self.has_opened_logs.load(Ordering::Relaxed)
            && self.failed.lock().failed_in_this_process().next().is_none();
        if has_all && !epochs_mark::exists(&self.path) && logs.iter().all(|log| log.epochs.read().is_saved()) {
            epochs_mark::create(self.disk(), &self.path)?;
        }
        Ok(())
    }
}

/// Takes the first file that exists, not the newest: one that is rarely replaced may have its time from a clock that was ahead.
fn last_written(directory: &Path) -> Option<TimestampMs> {
    LAST_WRITTEN.iter().find_map(|name| modified(&directory.join(name)))
}

fn modified(path: &Path) -> Option<TimestampMs> {
    Some(TimestampMs(milliseconds(path.metadata().ok()?.modified().ok()?.duration_since(UNIX_EPOCH).ok()?)))
}
