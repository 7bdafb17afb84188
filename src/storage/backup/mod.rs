//! Copies a data directory while a broker may be using it. A broker that starts with the copy recovers it as after a machine failure.
//!
//! Invariants:
//! * the original directory is not changed, and the copy is closed to the users who cannot read it;
//! * the copy of each partition has the state of one moment ([`files`]), and no group is ahead of its topics ([`partitions`]);
//! * each transaction is whole or absent ([`transactions`]), also together with the backups of other nodes ([`cluster`]), unless
//!   the caller gives that up;
//! * the copy has all records that were acknowledged when it began, because these are in the page cache or in the journal;
//! * the copy states where each log ends, so recovery takes no later damage for an unfinished write;
//! * the copy has the format of the original, so the release that has written one can start with the other;
//! * the copy has a journal only for entries whose segments are missing;
//! * the metadata is copied last, so no partition is unknown;
//! * an incomplete copy has neither `meta.properties` nor a metadata log, from which a broker would recreate that file.
//!
//! Called by the command line. A plain file copy guarantees none of this: the cleaner may move a record from a segment that was not copied
//! yet to one that was.

pub(super) mod cluster;
mod files;
mod partitions;
mod segment_end;
pub(super) mod signals;
mod transactions;

use crate::directory::unreplayed::needed_journal;
use crate::directory_files::boot::{self, BootRecord, Origin};
use crate::directory_files::properties::{FILE_NAME, MetaProperties};
use crate::directory_files::provenance::Provenance;
use crate::import::Import;
use crate::layout::lock;
use crate::layout::partition_directory;
use crate::layout::partition_directory::CLUSTER_METADATA;
use crate::metadata_log::directory;
use crate::metadata_log::synced_end::{self, SyncedEndFile};
use crate::runtime::Disk;
use crate::types::{BrokerId, ClusterId, IsoTime, TopicPartition};
use crate::{Error, SetAside, SetAsideKind, system};
use cluster::{ClusterAccess, Judgement, Node, Obstacle, Verdict};
use files::{CopiedFiles, OpenFiles};
use partitions::{CopiedPartitions, Topics};
use std::fs;
use std::path::Path;
use std::time::{Duration, SystemTime};

/// Between two attempts.
const PAUSE: Duration = Duration::from_millis(5);
/// How often the last pass is repeated because an ISR has changed.
const ROUNDS_MAX: u32 = 10;

const SAME_STOP: &str = "no broker of this cluster responds. Back up every node before any starts: this copy can be restored \
    only with backups from the same stop";
const NO_PAUSE: &str = "the copy could split a transaction: the broker is too busy for a short pause. Delete the copy, \
    and try again under less load. To accept the risk, add --force";

/// The directory of the metadata log until the copy is complete.
const UNFINISHED_METADATA: &str = "unfinished-backup";

/// What a backup guarantees for transactions.
#[derive(Clone, Copy, Debug)]
pub enum BackupTransactions {
    /// Each is whole or absent, or the backup is refused.
    Whole(ClusterAccess),
    /// Nothing.
    MayBeSplit,
}

/// The result of a backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Backup {
    /// The cluster that the directory belongs to.
    pub cluster_id: ClusterId,
    /// The node that the directory belongs to.
    pub node_id: BrokerId,
    /// The number of partitions.
    pub partitions: usize,
    /// The total size of all files.
    pub bytes: u64,
    /// A risk of restoring it together with the backups of other nodes.
    pub warning: Option<String>,
}

/// Copies the data directory `from` to `to`, which must be new or empty. The copy records the time `now`.
///
/// # Errors
/// `from` does not belong to Klamm, `to` is not empty, a transaction could be split, or a file cannot be read or written. The incomplete
/// copy then stays.
pub fn back_up(from: &Path, to: &Path, now: SystemTime, guarantee: BackupTransactions) -> Result<Backup, Error> {
    let refuse = |why: &str| Error::NoBackup { from: from.into(), to: to.into(), why: why.into() };
    let meta = MetaProperties::read(&from.join(FILE_NAME))?;
    let meta = meta.filter(|meta| !meta.is_from_kafka());
    let meta = meta.ok_or_else(|| refuse("the source is not a data directory of Klamm"))?;
    if let Some(name) = broken_link(from) {
        return Err(refuse(&format!("the directory of {name} is a link whose target is missing")));
    }
    let metadata = directory::find(from)?.join(CLUSTER_METADATA);
    let read_boot = || BootRecord::read(&from.join(boot::FILE_NAME));
    // The copy of a backup is from the moment of that backup. A read error comes later: a broker would accept an empty copy.
    let (node, stamp) = match (guarantee, read_boot().ok().flatten()) {
        (BackupTransactions::MayBeSplit, _) => (None, None),
        (BackupTransactions::Whole(_), Some(boot @ BootRecord { origin: Origin::Backup(..), .. }))
            if lock::shared(from).is_ok() =>
        {
            boot.check_backup(from)?;
            (None, boot.stamp())
        }
        (BackupTransactions::Whole(access), _) => {
            (Some(Node { directory: from, metadata_log: &metadata, meta: &meta, access, now }), None)
        }
    };
    let was_running = node.as_ref().is_some_and(Node::is_running);
    // A running node is searched completely after the copy.
    let searched = if was_running { &[Topics::Transactions][..] } else { &Topics::ALL };
    let mut judgement =
        node.as_ref().map_or(Ok(Judgement { verdict: Verdict::Fits, stamp }), |node| node.judge(searched))?;
    if let Verdict::Refusal(obstacle) = judgement.verdict {
        return Err(refuse(&obstacle.refusal()));
    }
    let disk = Disk::system();
    create_target(&disk, from, to, refuse)?;
    let (from, to) = (&system::literal_path(from), &system::literal_path(to));
    // Read first, because a broker that starts removes it. An error comes later: a broker would accept an empty copy.
    let journal = needed_journal(from);
    let source = Provenance::read(from);
    let was_stopped = lock::shared(from).is_ok();
    // Before the logs, into which a put-back can move them.
    let aside_bytes = copy_set_aside(&disk, from, to)?;
    let mut copy = CopiedPartitions::new(&disk, from, to, Import::for_directory(from, Some(&meta)));
    copy.make_pass()?;
    if let Some(node) = node.filter(|node| was_running || node.is_running()) {
        judgement = catch_up(&mut copy, &node, judgement)?.ok_or_else(|| refuse(NO_PAUSE))?;
    }
    let warning = match judgement.verdict {
        Verdict::Refusal(obstacle) => {
            return Err(refuse(&format!("{}. Delete the incomplete copy first", obstacle.refusal())));
        }
        Verdict::Warning(obstacle) => Some(obstacle.warning()),
        Verdict::FitsThisStop => Some(SAME_STOP.into()),
        Verdict::Fits | Verdict::FitsAt(_) => None,
    };
    let journal = journal?;
    if source.as_ref().is_ok_and(|source| *source == Provenance::PowerLoss) && was_stopped {
        for (name, end) in journal.synced_ends(to) {
            let mut lines = copy.checkpoints.lines(&name);
            lines.synced_end = lines.synced_end.max(Some(end));
            copy.checkpoints.set(&name, lines);
        }
    }
    let has_journal = journal.write_to_backup(&disk, to)?;
    if has_journal && was_stopped && lock::shared(from).is_err() {
        return Err(refuse(
            "a broker has started meanwhile, so the journal is outdated. Delete the copy, and try again",
        ));
    }
    let unfinished = to.join(UNFINISHED_METADATA);
    // Before the log, so that it is not ahead of the copy.
    let metadata_end = synced_end::read(&metadata);
    let files = OpenFiles::open(&metadata, || Ok(()))?.ok_or_else(|| refuse("the source has no metadata log"))?;
    files::create_folder(&disk, from, &unfinished)?;
    let metadata_copy = files.copy(&disk, &unfinished, &CopiedFiles::default())?;
    SyncedEndFile::default()
        .write(&disk, &unfinished, metadata_end?.min(synced_end::read(&metadata)?))
        .map_err(Error::io("write", &unfinished))?;
    if let BackupTransactions::Whole(access) = guarantee
        && let Ok(copied) = (access.read_metadata)(&unfinished, meta.cluster_id.clone(), meta.node_id)
    {
        copy.remove_deleted(&copied.topic_ids)?;
    }
    let bytes = copy.logs.values().chain([&metadata_copy]).map(CopiedFiles::bytes).sum::<u64>() + aside_bytes;
    let failed = read_boot()?.map(|boot| boot.failed).unwrap_or_default();
    let partitions = copy.logs.len();
    copy.write_checkpoints(source?, &failed)?;
    let time = IsoTime::format_utc(now, 0);
    BootRecord::for_backup(time, judgement.stamp, failed).write(&disk, &to.join(boot::FILE_NAME))?;
    system::sync_tree(to).map_err(Error::io("sync", to))?;
    disk.rename(&unfinished, &to.join(CLUSTER_METADATA)).map_err(Error::io("rename", &unfinished))?;
    let (cluster_id, node_id) = (meta.cluster_id.clone(), meta.node_id);
    meta.write(&disk, &to.join(FILE_NAME))?;
    Ok(Backup { cluster_id, node_id, partitions, bytes, warning })
}

/// Copies the records that were set aside, and that their partitions may lack. Returns their size.
fn copy_set_aside(disk: &Disk, from: &Path, to: &Path) -> Result<u64, Error> {
    let mut bytes = 0;
    for aside in SetAside::directories(from)?.iter().filter(|one| one.kind == SetAsideKind::Missing || one.is_pending())
    {
        if let Some(files) = OpenFiles::open(&from.join(&aside.name), || Ok(()))? {
            let target = to.join(&aside.name);
            files::create_folder(disk, from, &target)?;
            bytes += files.copy_whole(&target)?;
        }
    }
    Ok(bytes)
}

/// Repeats the passes until neither a transaction nor an ISR has changed during one. `None` if the transactions do not pause.
fn catch_up(
    copy: &mut CopiedPartitions<'_>,
    node: &Node<'_>,
    mut before: Judgement,
) -> Result<Option<Judgement>, Error> {
    for _ in 0..ROUNDS_MAX {
        if !transactions::catch_up(copy, node.directory)? {
            return Ok(None);
        }
        let after = node.judge(&Topics::ALL)?;
        if after == before || matches!(after.verdict, Verdict::Refusal(_)) {
            return Ok(Some(after));
        }
        before = after;
        copy.make_pass()?;
    }
    Ok(Some(Judgement { verdict: Verdict::Refusal(Obstacle::Changes), stamp: None }))
}

fn create_target(disk: &Disk, from: &Path, to: &Path, refuse: impl Fn(&str) -> Error) -> Result<(), Error> {
    // If a directory does not exist yet, its nearest existing parent counts.
    let resolved = |path: &Path| path.ancestors().find_map(|path| path.canonicalize().ok()).unwrap_or_default();
    if resolved(&std::path::absolute(to).map_err(Error::io("find", to))?).starts_with(resolved(from)) {
        return Err(refuse("the target is inside the source"));
    }
    disk.create_folders(to).map_err(Error::io("create", to))?;
    if fs::read_dir(to).map_err(Error::io("list", to))?.next().is_some() {
        return Err(refuse("the target is not empty"));
    }
    // This fails if it belongs to another user, so each folder in it is restricted too.
    let _ = system::restrict_like(to, &from.join(FILE_NAME));
    Ok(())
}

/// A partition whose directory is a link that leads nowhere, as when its disk is not mounted.
fn broken_link(directory: &Path) -> Option<TopicPartition> {
    let links =
        fs::read_dir(directory).ok()?.flatten().filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_symlink()));
    let mut broken = links.filter(|link| !link.path().exists());
    broken.find_map(|link| partition_directory::parse_directory_name(link.file_name().to_str()?))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DataDirectory;

    #[test]
    fn a_backup_needs_a_directory_of_its_own_and_a_refused_one_changes_nothing() {
        let root = tempfile::tempdir().unwrap();
        let (data, full) = (root.path().join("data"), root.path().join("full"));
        let mut directory = DataDirectory::open(&data, BrokerId(1)).unwrap();
        directory.format(&ClusterId::random()).unwrap();
        fs::create_dir(data.join(CLUSTER_METADATA)).unwrap();
        fs::write(data.join(CLUSTER_METADATA).join("log"), b"entries").unwrap();
        fs::create_dir(&full).unwrap();
        fs::write(full.join("x"), b"mine").unwrap();
        let back_up = |to: &Path| {
            back_up(&data, to, SystemTime::UNIX_EPOCH, BackupTransactions::MayBeSplit)
                .map_err(|error| error.to_string())
        };
        let names = || fs::read_dir(&data).unwrap().count();
        let before = names();
        for (to, why) in
            [(data.join("a/b"), "is inside the source"), (data.clone(), "is inside the source"), (full, "is not empty")]
        {
            assert!(back_up(&to).unwrap_err().ends_with(why), "{}", to.display());
        }
        assert_eq!(names(), before);
        let copy = root.path().join("new/copy");
        assert_eq!(back_up(&copy).unwrap().cluster_id, *directory.cluster_id().unwrap());
        assert_eq!(fs::read(copy.join(CLUSTER_METADATA).join("log")).unwrap(), b"entries");
        assert!(fs::read_to_string(copy.join("klamm.boot")).unwrap().contains("backup 1970-01-01T00:00:00Z"));
    }
}
