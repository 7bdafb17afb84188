//! The age of batches whose header is wrong, and of segments whose time index is.
//!
//! [`append`] does not validate, so it stores and indexes a wrong header as earlier releases did.

use super::*;
use crate::record::{Compression, with_max_timestamp};
use crate::verify::{Verifier, VerifierEvent};
use std::fs;

const HOUR_MS: i64 = 3_600_000;
const OLD: i64 = NOW.0 - 200 * HOUR_MS;

/// A compressed batch with records at `time` and 5 ms later, and no max timestamp.
fn undated(builder: BatchBuilder, time: i64) -> Bytes {
    let mut builder = builder.compression(Compression::Gzip);
    for time in [time, time + 5] {
        builder.append(TimestampMs(time), Some(b"key"), Some(b"value"), &[]);
    }
    with_max_timestamp(&builder.build(), TimestampMs::NONE)
}

fn undated_at(time: i64) -> Bytes {
    undated(BatchBuilder::new(Offset(0)), time)
}

fn found(log: &Log, at: i64) -> Option<i64> {
    log.offset_for_timestamp(TimestampMs(at), Bound::LogEnd).unwrap().map(|found| found.offset.0)
}

/// A stopped log of an earlier release with one segment, in which only the offsets 1 and 2 are recent. Its time index does not show them.
fn hidden_records() -> Disk {
    let mut disk = Disk::new(1 << 20);
    disk.config.index_interval_bytes = 0;
    let (directory, log) = disk.open();
    log.lock().assign_epoch(epoch(0)).unwrap();
    append(&log, &[batch_at(OLD, 1, 10), undated_at(NOW.0), batch_at(OLD + 1, 1, 10), batch_at(OLD + 2, 1, 10)]);
    directory.close(&[log]).unwrap();
    disk.set_format(1);
    disk
}

#[test]
fn retention_counts_from_the_records_of_a_stored_batch_without_a_max_timestamp() {
    for is_closed in [false, true] {
        let disk = hidden_records();
        let (_directory, log) = open_and_lead(&disk);
        if is_closed {
            log.lock().roll(NOW).unwrap();
        }
        assert_eq!(log.delete_old_segments(NOW).unwrap(), 0);
        let expiry = NOW.0 + 5 + 168 * HOUR_MS;
        assert_eq!(log.next_removal().unwrap(), Some(TimestampMs(expiry)));
        assert_eq!(log.delete_old_segments(TimestampMs(expiry)).unwrap(), 0);
        assert_eq!(log.delete_old_segments(TimestampMs(expiry + 1)).unwrap(), 1);
    }
}

#[test]
fn retention_does_not_rely_on_a_time_index_with_a_flipped_bit_or_a_cut() {
    let mut disk = Disk::new(1 << 20);
    disk.config.index_interval_bytes = 0;
    let (directory, log) = disk.open();
    append(&log, &[OLD, OLD + 1, NOW.0, OLD, OLD].map(|time| batch_at(time, 1, 10)));
    log.lock().roll(NOW).unwrap();
    directory.close(&[log]).unwrap();
    let path = &disk.files(".timeindex")[0];
    let intact = fs::read(path).unwrap();
    let flipped = |at: usize| {
        let mut bytes = intact.clone();
        bytes[at] &= bytes[at].wrapping_sub(1);
        bytes
    };
    for damaged in (12..24).map(flipped).chain([intact[..12].to_vec()]) {
        fs::write(path, &damaged).unwrap();
        assert_eq!(open_and_lead(&disk).1.delete_old_segments(NOW).unwrap(), 0, "{damaged:?}");
    }
}

#[test]
fn a_damaged_segment_expires_by_the_time_of_its_file() {
    // The length of the first batch, and its max timestamp.
    for position in [8, 35] {
        let disk = hidden_records();
        let (directory, log) = disk.open();
        log.lock().roll(NOW).unwrap();
        directory.close(&[log]).unwrap();
        let path = &disk.files(".log")[0];
        let mut bytes = fs::read(path).unwrap();
        bytes[position] ^= 0x40;
        fs::write(path, bytes).unwrap();
        let written = std::time::UNIX_EPOCH + Duration::from_millis(NOW.0 as u64);
        fs::File::options().write(true).open(path).unwrap().set_modified(written).unwrap();
        let (_directory, log) = open_and_lead(&disk);
        assert_eq!(log.delete_old_segments(NOW).unwrap(), 0);
        assert_eq!(log.delete_old_segments(TimestampMs(NOW.0 + 169 * HOUR_MS)).unwrap(), 1);
    }
}

#[test]
fn searches_find_the_records_that_the_time_index_of_an_earlier_release_lacks() {
    let disk = hidden_records();
    for _ in 0..2 {
        let (directory, log) = open_and_lead(&disk);
        assert_eq!([OLD + 2, NOW.0 + 1, NOW.0 + 6].map(|at| found(&log, at)), [Some(1), Some(2), None]);
        assert_eq!(log.offset_of_max_timestamp(Bound::LogEnd).unwrap().unwrap().offset, Offset(2));
        append(&log, &[batch_at(OLD, 1, 10)]);
        log.lock().roll(NOW).unwrap();
        directory.close(&[log]).unwrap();
    }
}

#[test]
fn the_newest_record_is_found_although_its_header_is_rounded_up() {
    let disk = Disk::new(1 << 20);
    let (_directory, log) = disk.open();
    append(&log, &[with_max_timestamp(&batch_at(1000, 3, 10), TimestampMs(1003))]);
    assert_eq!(log.offset_of_max_timestamp(Bound::LogEnd).unwrap().unwrap().offset, Offset(2));
}

#[test]
fn a_follower_stores_the_bytes_and_dates_segments_and_producers_by_the_records() {
    let (leaders, mut followers) = (Disk::new(1 << 20), Disk::new(1 << 20));
    followers.config.segment_age_max = Duration::from_secs(3600);
    let (_first, leader) = leaders.open();
    leader.lock().assign_epoch(epoch(0)).unwrap();
    let idempotent = BatchBuilder::new(Offset(0)).producer(ProducerId(7), ProducerEpoch(0), Sequence(0));
    append(&leader, &[undated_at(OLD), undated(idempotent, NOW.0)]);
    let read = |log: &Log, from| {
        bytes_of(&log.read(Offset(from), 1 << 20, Bound::LogEnd, Minimum::OneBatch).unwrap().slice.unwrap())
    };
    let (_second, log) = followers.open();
    for from in [0, 2] {
        let sent = read(&leader, from);
        let first = &sent[..whole_batches(&sent)[0].size_bytes as usize];
        log.lock().append_as_follower(first, NOW).unwrap();
        assert_eq!(read(&log, from), first);
    }
    assert_eq!(log.segment_count(), 2);
    assert_eq!(log.producers()[0].last_timestamp, TimestampMs(NOW.0 + 5));
    commit_all(&mut log.lock());
    assert_eq!(log.delete_old_segments(NOW).unwrap(), 1);
}

#[test]
fn a_producer_from_the_snapshot_of_an_earlier_release_is_dated() {
    let disk = Disk::new(1 << 20);
    let (directory, log) = disk.open();
    let idempotent = BatchBuilder::new(Offset(0)).producer(ProducerId(7), ProducerEpoch(0), Sequence(0));
    let sent = [undated(idempotent, NOW.0)];
    append(&log, &sent);
    directory.close(&[log]).unwrap();
    let (_directory, log) = open_and_lead(&disk);
    assert_eq!(log.producers()[0].last_timestamp, TimestampMs(NOW.0 + 5));
    assert_eq!(log.expire_producers(NOW, Duration::from_secs(60)), 0);
    assert!(matches!(append(&log, &sent)[0], Outcome::Duplicate { .. }));
}

#[test]
fn the_lags_of_compaction_count_from_the_records() {
    let mut disk = hidden_records();
    let compaction = Disk::compacted(1 << 20).config.compaction.unwrap();
    disk.config.compaction = Some(Compaction { lag_min: Duration::from_secs(3600), ..compaction });
    let (directory, log) = open_and_lead(&disk);
    log.lock().roll(NOW).unwrap();
    assert_eq!(log.compaction_backlog(NOW).unwrap(), None);
    assert!(log.compaction_backlog(TimestampMs(NOW.0 + 2 * HOUR_MS)).unwrap().is_some());
    drop((directory, log));

    let mut disk = Disk::new(1 << 20);
    disk.config.compaction = Some(Compaction { lag_max: Some(Duration::from_secs(3600)), ..compaction });
    let (_directory, log) = disk.open();
    append(&log, &[undated_at(OLD)]);
    log.lock().roll(NOW).unwrap();
    assert!(log.compaction_backlog(NOW).unwrap().unwrap().is_overdue);
}

#[test]
fn the_verifier_accepts_the_time_index_of_an_earlier_release_and_a_rebuilt_one() {
    let disk = hidden_records();
    for _ in 0..2 {
        let verifier = Verifier::open(disk.root.path()).unwrap();
        let mut findings = Vec::new();
        let summary = verifier.verify(&partition(), &mut |event| {
            if let VerifierEvent::Found(finding) = event {
                findings.push(finding.to_string());
            }
        });
        assert_eq!((summary.problems, findings.len()), (0, 1), "{findings:?}");
        drop(verifier);
        fs::remove_file(&disk.files(".timeindex")[0]).unwrap();
        let (directory, log) = disk.open();
        directory.close(&[log]).unwrap();
    }
}

#[test]
fn a_search_after_a_start_reads_only_the_segments_of_earlier_releases() {
    let disk = hidden_records();
    let (directory, log) = open_and_lead(&disk);
    for _ in 0..17 {
        append(&log, &[batch(1, 1_000_000)]);
    }
    log.delete_old_segments(NOW).unwrap();
    directory.close(&[log]).unwrap();
    let read_by_a_search = || {
        let (_directory, log) = open_and_lead(&disk);
        assert_eq!([NOW.0 + 1, NOW.0 + 6].map(|at| found(&log, at)), [Some(2), None]);
        log.segments.load().iter().filter(|segment| segment.age.known().is_some()).count()
    };
    assert_eq!(read_by_a_search(), 1);
    fs::write(disk.root.path().join("klamm.undated"), "0\n2\n__klamm_checksum -1 0\norders 0 0\n").unwrap();
    assert_eq!(read_by_a_search(), 18, "the file is damaged");
    fs::remove_file(disk.root.path().join("klamm.undated")).unwrap();
    assert_eq!(read_by_a_search(), 18, "the file is lost");
}

#[test]
fn a_search_reads_a_small_log_only_once_after_its_import() {
    let disk = Disk::new(1 << 20);
    let read_by_a_search = || {
        let (directory, log) = open_and_lead(&disk);
        append(&log, &[batch_at(OLD, 1, 10)]);
        assert_eq!(found(&log, NOW.0), None);
        let is_read = log.segments.load()[0].age.known().is_some();
        directory.close(&[log]).unwrap();
        is_read
    };
    assert_eq!([read_by_a_search(), read_by_a_search()], [false, false]);
    disk.set_format(1);
    assert_eq!([read_by_a_search(), read_by_a_search()], [true, false]);
}

#[test]
fn a_recent_record_behind_a_plausible_old_header_is_found_and_kept() {
    let disk = Disk::new(1 << 20);
    let (directory, log) = open_and_lead(&disk);
    let mut builder = BatchBuilder::new(Offset(0)).compression(Compression::Gzip);
    for time in [OLD, NOW.0, OLD] {
        builder.append(TimestampMs(time), None, Some(b"value"), &[]);
    }
    append(&log, &[with_max_timestamp(&builder.build(), TimestampMs(OLD))]);
    directory.close(&[log]).unwrap();
    disk.set_format(1);
    let written = std::time::UNIX_EPOCH + Duration::from_millis(NOW.0 as u64);
    fs::File::open(&disk.files(".log")[0]).unwrap().set_modified(written).unwrap();
    let (_directory, log) = open_and_lead(&disk);
    assert_eq!(log.delete_old_segments(NOW).unwrap(), 0);
    assert_eq!(found(&log, NOW.0), Some(1));
}
