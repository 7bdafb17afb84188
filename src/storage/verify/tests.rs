//! Verifies directories with an intact log, and with each kind of damage.

use super::*;
use crate::directory_files::clean_shutdown;
use crate::record::{BatchBuilder, Compression};
use crate::tests::{Disk, NOW, append, batch_at, epoch};
use crate::types::{ProducerEpoch, ProducerId, Sequence, TimestampMs};
use bytes::Bytes;
use std::fs;

mod damages;
mod flips;

/// All findings in a directory.
pub(crate) fn findings(root: &Path) -> (Vec<Finding>, VerifierSummary) {
    let verifier = Verifier::open(root).unwrap();
    let mut found = Vec::new();
    let mut on_event = |event: VerifierEvent<'_>| match event {
        VerifierEvent::Found(finding) => found.push(finding.clone()),
        VerifierEvent::Segment { .. } => {}
    };
    let mut total = verifier.verify_directory(&mut on_event);
    for topic_partition in verifier.partitions() {
        total += verifier.verify(topic_partition, &mut on_event);
    }
    (found, total)
}

/// A compressed batch with records one millisecond apart.
pub(super) fn compressed(time: i64, codec: Compression) -> Bytes {
    let mut builder = BatchBuilder::new(Offset(0)).compression(codec);
    for i in 0..3 {
        builder.append(TimestampMs(time + i), Some(b"key"), Some(b"value value value"), &[]);
    }
    builder.build()
}

/// A record of an idempotent producer. The batches must have different timestamps: a time index could not tell them apart otherwise.
fn idempotent(time: i64, sequence: i32) -> Bytes {
    let mut builder = BatchBuilder::new(Offset(0)).producer(ProducerId(7), ProducerEpoch(0), Sequence(sequence));
    builder.append(TimestampMs(time), None, Some(b"value"), &[]);
    builder.build()
}

/// How the process that wrote the log ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum End {
    Clean,
    /// The process died, and the machine still runs.
    Killed,
    /// The process died with its machine.
    Lost,
}

/// A log of three segments with batches of all codecs, an idempotent producer and two leader epochs. It is synced only by a clean stop.
pub(super) fn log_after(end: End) -> Disk {
    let mut disk = Disk::new(500);
    disk.config.index_interval_bytes = 100;
    let (directory, log) = disk.open();
    log.lock().assign_epoch(epoch(3)).unwrap();
    let codecs = [Compression::Gzip, Compression::Snappy, Compression::Lz4, Compression::Zstd];
    for (i, codec) in codecs.into_iter().enumerate() {
        let time = NOW.0 + 10 * i as i64;
        append(&log, &[batch_at(time, 2, 20), compressed(time + 3, codec)]);
        if i == 1 {
            log.lock().assign_epoch(epoch(4)).unwrap();
        }
    }
    for i in 0..3 {
        append(&log, &[idempotent(NOW.0 + 100 + i64::from(i), i)]);
    }
    match end {
        End::Clean => directory.close(&[log]).unwrap(),
        End::Killed => {
            drop((directory, log));
            let boot = BootRecord {
                boot_id: crate::system::boot_id().unwrap(),
                origin: boot::Origin::Here,
                failed: BTreeMap::new(),
            };
            boot.write(&crate::runtime::Disk::system(), &disk.root.path().join(boot::FILE_NAME)).unwrap();
        }
        End::Lost => drop((directory, log)),
    }
    assert_eq!(disk.files(".log").len(), 3);
    disk
}

/// All files below a directory: paths, contents, modification times.
fn picture(root: &Path) -> BTreeMap<PathBuf, (Vec<u8>, std::time::SystemTime)> {
    let mut all = BTreeMap::new();
    let mut directories = vec![root.to_owned()];
    while let Some(directory) = directories.pop() {
        for entry in fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            let changed = path.metadata().unwrap().modified().unwrap();
            let contents = if path.is_dir() { Vec::new() } else { fs::read(&path).unwrap() };
            if path.is_dir() {
                directories.push(path.clone());
            }
            all.insert(path, (contents, changed));
        }
    }
    all
}

#[test]
fn an_intact_log_has_no_findings_and_is_not_changed() {
    for end in [End::Clean, End::Killed, End::Lost] {
        let disk = format(log_after(end));
        let before = picture(disk.root.path());
        let (found, tally) = findings(disk.root.path());
        assert_eq!(found, [], "{end:?}");
        let expected =
            VerifierSummary { partitions: 1, segments: 3, batches: 11, records: 23, bytes: tally.bytes, problems: 0 };
        assert_eq!(tally, expected);
        assert!(tally.bytes > 1000);
        assert!(before == picture(disk.root.path()), "not even a time");
        assert_eq!(before.contains_key(&disk.root.path().join(".kafka_cleanshutdown")), end == End::Clean);
    }
}

#[test]
fn the_last_indexes_of_kafkas_metadata_log_may_be_preallocated() {
    let disk = log_after(End::Clean);
    let root = disk.root.path();
    fs::write(root.join("meta.properties"), "version=1\ncluster.id=4L6g3nShT-eMCtK--X86sw\nnode.id=1\n").unwrap();
    for ending in [".index", ".timeindex"] {
        fs::write(disk.files(ending).last().unwrap(), [0; 240]).unwrap();
    }
    let has_findings = |directory| findings(root).0.iter().any(|finding| finding.path.starts_with(directory));
    assert!(has_findings("orders-0"));
    fs::rename(root.join("orders-0"), root.join("__cluster_metadata-0")).unwrap();
    assert!(!has_findings("__cluster_metadata-0"));
}

#[test]
fn a_missing_metadata_log_is_a_problem_unless_the_directory_is_new_or_of_a_cluster() {
    let disk = format(log_after(End::Clean));
    let root = disk.root.path();
    let metadata = root.join("__cluster_metadata-0");
    let missing = [Finding::problem(Path::new("__cluster_metadata-0"), "the metadata log is missing")];
    fs::remove_file(metadata.join("00000000000000000000.log")).unwrap();
    assert_eq!(findings(root).0, missing);
    fs::write(metadata.join("log"), "").unwrap();
    assert_eq!(findings(root).0, [], "the format of earlier releases");
    fs::remove_dir_all(&metadata).unwrap();
    assert_eq!(findings(root).0, missing);

    clean_shutdown::write(&crate::runtime::Disk::system(), root, 7).unwrap();
    let (found, tally) = findings(root);
    assert_eq!((found.len(), tally.problems), (1, 0), "a broker of a cluster has an epoch");

    let new = Disk::new(500);
    new.format();
    assert_eq!(findings(new.root.path()).0, []);
}

/// Adds `meta.properties` and a metadata log.
pub(super) fn format(disk: Disk) -> Disk {
    disk.format();
    let metadata = disk.root.path().join("__cluster_metadata-0");
    fs::create_dir_all(&metadata).unwrap();
    fs::write(metadata.join("00000000000000000000.log"), batch_at(NOW.0, 1, 10)).unwrap();
    disk
}

#[test]
fn a_directory_in_use_is_refused_and_several_can_verify_it_at_once() {
    let disk = format(log_after(End::Clean));
    let first = Verifier::open(disk.root.path()).unwrap();
    let second = Verifier::open(disk.root.path()).unwrap();
    assert!(second.last_stop == super::LastStop::Clean);
    let refused = crate::DataDirectory::open(disk.root.path(), crate::types::BrokerId(1));
    assert!(matches!(refused, Err(Error::Locked { .. })), "no broker starts meanwhile");
    drop((first, second));
    let directory = disk.open_directory();
    let error = Verifier::open(disk.root.path()).unwrap_err();
    assert!(error.to_string().contains("is in use by another process"), "{error}");
    drop(directory);
}

#[test]
fn a_directory_that_is_no_data_directory_is_refused() {
    let directory = tempfile::tempdir().unwrap();
    assert!(matches!(Verifier::open(directory.path()), Err(Error::Corrupt { .. })));
    assert!(matches!(Verifier::open(&directory.path().join("none")), Err(Error::Io { operation: "open", .. })));
    fs::write(directory.path().join("meta.properties"), "version=2\ncluster.id=a\nnode.id=1\n").unwrap();
    assert!(matches!(Verifier::open(directory.path()), Err(Error::NewerFormat { .. })));
    assert_eq!(fs::read_dir(directory.path()).unwrap().count(), 1, "no lock file was created");
}

#[test]
fn a_finding_names_file_position_and_offset() {
    let finding = Finding::new(Severity::Note, Path::new("orders-0/x.log"), "torn").at(12).offset(Offset(3));
    assert_eq!(finding.to_string(), "note: orders-0/x.log: position 12, offset 3: torn");
    assert_eq!(Finding::problem(Path::new("x"), "gone").to_string(), "x: gone");
}
