//! The metadata log after cuts and damage.

use crate::record::BatchBuilder;
use crate::runtime::Disk;
use crate::types::{LeaderEpoch, Offset, OffsetAndEpoch, TimestampMs};
use crate::{Error, MetadataLog, MetadataSnapshots, StoredMetadata};
use std::fs;
use std::path::Path;

const LOG: &str = "00000000000000000000.log";

fn end(offset: i64, epoch: i32) -> OffsetAndEpoch {
    OffsetAndEpoch { offset: Offset(offset), epoch: LeaderEpoch(epoch) }
}

/// A batch with two records.
fn batch(offset: i64, epoch: i32) -> Vec<u8> {
    let mut batch = BatchBuilder::new(Offset(offset)).leader_epoch(LeaderEpoch(epoch));
    batch.append(TimestampMs(0), None, Some(b"one"), &[]);
    batch.append(TimestampMs(0), None, Some(&[7; 30]), &[]);
    batch.build().to_vec()
}

fn open(directory: &Path) -> (MetadataLog, MetadataSnapshots) {
    StoredMetadata::read(directory).unwrap().open(Disk::system()).unwrap()
}

fn append(log: &mut MetadataLog, batches: usize) {
    for _ in 0..batches {
        let OffsetAndEpoch { offset, epoch } = log.end();
        log.append(&batch(offset.0, epoch.0), end(offset.0 + 2, epoch.0)).unwrap();
    }
}

/// Makes the log look as if its batches had not been synced.
fn forget_syncs(directory: &Path) {
    fs::remove_file(directory.join("klamm.synced")).unwrap();
}

fn logs(directory: &Path) -> Vec<String> {
    let names = fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = names.filter(|name| name.ends_with(".log")).collect();
    names.sort();
    names
}

#[test]
fn a_log_cut_at_any_byte_keeps_every_whole_batch_and_continues() {
    let directory = tempfile::tempdir().unwrap();
    append(&mut open(directory.path()).0, 3);
    let path = directory.path().join(LOG);
    let whole = fs::read(&path).unwrap();
    let size = whole.len() / 3;
    for cut in 0..=whole.len() {
        fs::write(&path, &whole[..cut]).unwrap();
        forget_syncs(directory.path());
        let kept = cut / size;
        assert_eq!(StoredMetadata::read(directory.path()).unwrap().batches, whole[..kept * size], "cut at {cut}");
        let mut log = open(directory.path()).0;
        append(&mut log, 1);
        let stored = StoredMetadata::read(directory.path()).unwrap();
        assert_eq!((stored.batches.len(), stored.end), ((kept + 1) * size, end(2 * (kept as i64 + 1), 0)));
    }
}

#[test]
fn a_synced_batch_that_is_damaged_or_cut_off_is_an_error() {
    let directory = tempfile::tempdir().unwrap();
    append(&mut open(directory.path()).0, 3);
    let path = directory.path().join(LOG);
    let whole = fs::read(&path).unwrap();
    let mut flipped = whole.clone();
    flipped[whole.len() - 5] ^= 1;
    for damaged in (0..whole.len()).map(|cut| &whole[..cut]).chain([&flipped[..]]) {
        fs::write(&path, damaged).unwrap();
        assert!(matches!(StoredMetadata::read(directory.path()), Err(Error::MetadataDamaged { .. })));
    }
}

#[test]
fn damage_before_valid_batches_is_an_error_and_at_the_unsynced_end_it_is_cut_off() {
    let directory = tempfile::tempdir().unwrap();
    append(&mut open(directory.path()).0, 3);
    forget_syncs(directory.path());
    let path = directory.path().join(LOG);
    let whole = fs::read(&path).unwrap();
    let size = whole.len() / 3;
    for position in 0..whole.len() {
        // The checksum does not cover the leader epoch.
        if (12..16).contains(&(position % size)) {
            continue;
        }
        let mut damaged = whole.clone();
        damaged[position] ^= 1 << (position % 8);
        fs::write(&path, &damaged).unwrap();
        match StoredMetadata::read(directory.path()) {
            Ok(stored) => assert!(position >= 2 * size && stored.batches.len() == 2 * size, "byte {position}"),
            Err(error) => {
                assert!(position < 2 * size && matches!(error, Error::MetadataDamaged { .. }), "{position}: {error}");
            }
        }
        assert!(fs::read(&path).unwrap() == damaged, "reading changes nothing");
    }
}

#[test]
fn a_snapshot_replaces_the_segments_below_it() {
    let directory = tempfile::tempdir().unwrap();
    let (mut log, snapshots) = open(directory.path());
    append(&mut log, 2);
    snapshots.save(log.end(), b"first").unwrap();
    append(&mut log, 1);
    log.delete_old_segments(Offset(4)).unwrap();
    assert_eq!(logs(directory.path()).len(), 2, "the first segment has a later batch, too");
    append(&mut log, 1);
    snapshots.save(log.end(), b"second").unwrap();
    snapshots.save(end(4, 0), b"an older one").unwrap();
    log.delete_old_segments(Offset(8)).unwrap();
    assert_eq!(logs(directory.path()), ["00000000000000000008.log"]);
    append(&mut log, 1);
    let stored = StoredMetadata::read(directory.path()).unwrap();
    assert_eq!((stored.snapshot, stored.batches), (Some((end(8, 0), b"second".to_vec())), batch(8, 0)));
    let checkpoint = fs::read_dir(directory.path()).unwrap().map(|entry| entry.unwrap().path());
    let checkpoint: Vec<_> = checkpoint.filter(|path| path.extension().is_some_and(|e| e == "checkpoint")).collect();
    assert_eq!(checkpoint.len(), 1);
    fs::remove_file(&checkpoint[0]).unwrap();
    let refused = StoredMetadata::read(directory.path()).unwrap_err();
    assert!(refused.to_string().contains("after the newest snapshot ends"), "{refused}");
}

#[test]
fn a_log_that_is_replaced_by_a_snapshot_is_complete_after_a_crash_at_any_step() {
    let directory = tempfile::tempdir().unwrap();
    let (mut log, snapshots) = open(directory.path());
    append(&mut log, 2);
    snapshots.save(end(50, 3), b"newer").unwrap();
    let check = || {
        let stored = StoredMetadata::read(directory.path()).unwrap();
        assert_eq!((stored.end, stored.batches.len()), (end(50, 3), 0));
    };
    check();
    let old = fs::read(directory.path().join(LOG)).unwrap();
    log.restart(end(50, 3)).unwrap();
    check();
    fs::write(directory.path().join(LOG), old).unwrap();
    check();
    let mut log = open(directory.path()).0;
    append(&mut log, 1);
    assert_eq!(StoredMetadata::read(directory.path()).unwrap().batches, batch(50, 3));
    assert_eq!(logs(directory.path()), ["00000000000000000050.log"]);
}

#[test]
fn a_truncated_log_ends_before_the_given_batch() {
    let directory = tempfile::tempdir().unwrap();
    let (mut log, snapshots) = open(directory.path());
    append(&mut log, 3);
    snapshots.save(end(2, 0), b"snapshot").unwrap();
    log.delete_old_segments(Offset(2)).unwrap();
    append(&mut log, 2);
    for to in [8, 4] {
        log.truncate(end(to, 0)).unwrap();
        assert_eq!(StoredMetadata::read(directory.path()).unwrap().end, end(to, 0));
    }
    append(&mut log, 1);
    assert_eq!(StoredMetadata::read(directory.path()).unwrap().end, end(6, 0));
}
