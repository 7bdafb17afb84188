//! Flips one bit in each byte of a small log, and checks that this is detected.
//!
//! The verifier detects every flip in a log, its indexes and its snapshots after a clean stop. Tests of their own show what it cannot
//! detect.

use super::*;
use crate::record::{BatchInfo, BatchView};
use crate::tests::bytes_of;
use crate::types::Random;
use crate::{Bound, Minimum};

/// Flips one bit of each byte of these files, one at a time, and calls `check` with file, position and bit while it is flipped.
fn flip_each(files: &[PathBuf], mut check: impl FnMut(&Path, usize, u8)) -> usize {
    let mut random = Random::new(Random::varying_seed());
    let mut flips = 0;
    for path in files {
        let whole = fs::read(path).unwrap();
        for place in 0..whole.len() {
            let (bit, mut bytes) = (1 << random.below(8_u8), whole.clone());
            bytes[place] ^= bit;
            fs::write(path, bytes).unwrap();
            check(path, place, bit);
            flips += 1;
        }
        fs::write(path, whole).unwrap();
    }
    flips
}

/// The log files without their preallocated ends, which have a test of their own.
fn without_allocated_end(disk: &Disk) -> Vec<PathBuf> {
    let files = disk.files(".log");
    for path in &files {
        let bytes = fs::read(path).unwrap();
        let mut end = 0;
        while let Ok(view) = BatchView::parse(&bytes[end..]) {
            end += view.bytes().len();
        }
        fs::write(path, &bytes[..end]).unwrap();
    }
    files
}

#[test]
fn every_flip_in_a_log_its_indexes_and_snapshots_is_a_problem_after_a_clean_stop() {
    let disk = format(log_after(End::Clean));
    for ending in [".log", ".index", ".timeindex", ".snapshot"] {
        let files = disk.files(ending);
        assert!(!files.is_empty());
        let flips = flip_each(&files, |path, place, bit| {
            let (found, tally) = findings(disk.root.path());
            let name = path.file_name().unwrap().to_str().unwrap();
            assert!(tally.problems > 0, "bit {bit} of byte {place} of {name} is not detected");
            let is_named = found.iter().any(|finding| finding.path.ends_with(name));
            assert!(is_named, "bit {bit} of byte {place} of {name}: {found:?}");
        });
        println!("{flips} flips in {ending} files");
    }
    assert_eq!(findings(disk.root.path()).0, [], "all flips were undone");
}

#[test]
fn every_flip_in_a_log_is_found_after_an_unclean_stop() {
    for end in [End::Killed, End::Lost] {
        let disk = format(log_after(end));
        let files = without_allocated_end(&disk);
        let last = files.last().unwrap().clone();
        flip_each(&files, |path, place, bit| {
            let (found, tally) = findings(disk.root.path());
            assert!(!found.is_empty(), "bit {bit} of byte {place} of {}", path.display());
            // In the last batch, the damage looks like an incomplete write. After a power failure it does in every unsynced one.
            let may_be_torn = *path == last || end == End::Lost;
            assert!(tally.problems > 0 || may_be_torn, "bit {bit} of byte {place} of {}: {found:?}", path.display());
        });
    }
}

#[test]
fn a_flip_in_preallocated_space_is_found() {
    let disk = format(log_after(End::Lost));
    let path = disk.files(".log").pop().unwrap();
    let mut bytes = fs::read(&path).unwrap();
    *bytes.last_mut().unwrap() ^= 1;
    fs::write(&path, bytes).unwrap();
    let (found, tally) = findings(disk.root.path());
    assert!(found.len() == 1 && tally.problems == 0 && found[0].what.contains("will be cut"), "{found:?}");
}

/// There is nothing to compare these values with.
#[test]
fn flips_that_nothing_contradicts_are_not_detected() {
    let disk = format(log_after(End::Clean));
    let first = disk.files(".log")[0].clone();
    let whole = fs::read(&first).unwrap();
    // An offset that still rises, in a compacted log.
    fs::write(disk.root.path().join("cleaner-offset-checkpoint"), "0\n1\norders 0 23\n").unwrap();
    for name in disk.files("index") {
        fs::remove_file(name).unwrap();
    }
    let without_indexes = findings(disk.root.path()).0.len();
    let last_batch = {
        let (mut at, mut last) = (0, 0);
        while let Ok(info) = BatchInfo::parse_header(&whole[at..]) {
            (last, at) = (at, at + info.size_bytes as usize);
        }
        last
    };
    let mut bytes = whole.clone();
    bytes[last_batch + 7] ^= 0x80;
    fs::write(&first, bytes).unwrap();
    assert!(findings(disk.root.path()).0.len() > without_indexes, "the next segment begins at a lower offset");
    fs::write(&first, &whole).unwrap();
    // A leader epoch, if the checkpoint is missing as well and no other batch contradicts it.
    let epochs = disk.directory().join("leader-epoch-checkpoint");
    fs::remove_file(&epochs).unwrap();
    let lost = findings(disk.root.path()).0.len();
    let mut bytes = whole.clone();
    bytes[15] ^= 1;
    fs::write(&first, bytes).unwrap();
    assert_eq!(findings(disk.root.path()).0.len(), lost, "epoch 2 before epoch 3");
}

#[test]
fn a_time_entry_for_another_batch_with_the_same_timestamp_is_valid() {
    let disk = Disk::new(1 << 20);
    let (directory, log) = disk.open();
    log.lock().assign_epoch(epoch(3)).unwrap();
    (0..2).for_each(|_| drop(append(&log, &[batch_at(NOW.0, 1, 20)])));
    directory.close(&[log]).unwrap();
    let disk = format(disk);
    let path = &disk.files(".timeindex")[0];
    let mut bytes = fs::read(path).unwrap();
    assert_eq!(bytes.len(), 12);
    bytes[11] ^= 1;
    fs::write(path, bytes).unwrap();
    assert_eq!(findings(disk.root.path()).0, []);
}

/// Reads all batches of a log, up to an error.
fn read_all(log: &crate::Log) -> Vec<u8> {
    let mut all = Vec::new();
    let mut next = log.positions().log_start;
    while next < log.positions().log_end.offset {
        let Ok(read) = log.read(next, 1, Bound::LogEnd, Minimum::OneBatch) else { break };
        let bytes = bytes_of(read.slice.as_ref().unwrap());
        next = BatchInfo::parse_header(&bytes).unwrap().next_offset();
        all.extend(bytes);
    }
    all
}

#[test]
fn recovery_cuts_or_refuses_damaged_batches_and_never_serves_a_wrong_checksum() {
    for end in [End::Killed, End::Lost] {
        let disk = log_after(end);
        let files = without_allocated_end(&disk);
        // The whole log lies above the recovery point, and no offsets may be missing.
        fs::write(disk.root.path().join("recovery-point-offset-checkpoint"), "0\n1\norders 0 0\n").unwrap();
        let whole: Vec<u8> = files.iter().flat_map(|path| fs::read(path).unwrap()).collect();
        let kept: Vec<(PathBuf, Vec<u8>)> =
            disk.files("").into_iter().map(|path| (path.clone(), fs::read(path).unwrap())).collect();
        let (mut refused, mut cut, mut in_epochs) = (0, 0, 0);
        flip_each(&files, |path, place, bit| {
            let directory = disk.open_directory();
            match disk.open_log(&directory).map(|log| read_all(&log)) {
                Err(_) => refused += 1,
                Ok(served) if served.len() < whole.len() => {
                    cut += 1;
                    assert_eq!(
                        BatchView::parse_all(&whole[served.len()..]).count(),
                        1,
                        "only the last batch can look unfinished"
                    );
                    assert!(whole.starts_with(&served), "bit {bit} of byte {place} of {}", path.display());
                }
                Ok(served) => {
                    in_epochs += 1;
                    assert_intact_but_for_epochs(&whole, &served);
                }
            }
            drop(directory);
            for entry in fs::read_dir(disk.directory()).unwrap() {
                fs::remove_file(entry.unwrap().path()).unwrap();
            }
            kept.iter().for_each(|(path, bytes)| fs::write(path, bytes).unwrap());
        });
        println!("{end:?}: {refused} refused, {cut} cut, {in_epochs} in leader epochs");
        assert_eq!(in_epochs, 4 * 11, "each byte of a leader epoch, which the checksum does not cover");
        assert!(refused > 100 * cut, "no crash explains the damage");
    }
}

fn assert_intact_but_for_epochs(whole: &[u8], served: &[u8]) {
    let mut at = 0;
    while let Ok(view) = BatchView::parse(&served[at..]) {
        assert!(view.verify_crc());
        let end = at + view.bytes().len();
        assert!(served[at..at + 12] == whole[at..at + 12] && served[at + 16..end] == whole[at + 16..end]);
        at = end;
    }
    assert_eq!(at, served.len());
}

#[test]
fn reads_fail_on_damaged_headers_and_return_damaged_records_as_they_are() {
    let disk = log_after(End::Clean);
    let files = disk.files(".log");
    let (directory, log) = disk.open();
    let whole = read_all(&log);
    let (mut errors, mut served) = (0, 0);
    let flips = flip_each(&files[..1], |path, place, bit| {
        let bytes = fs::read(path).unwrap();
        let (mut at, mut batch_start) = (0, 0);
        // Find the batch with the flip in the original bytes.
        while at <= place {
            batch_start = at;
            at += BatchInfo::parse_header(&whole[at..]).unwrap().size_bytes as usize;
        }
        let info = BatchInfo::parse_header(&whole[batch_start..]).unwrap();
        let field = place - batch_start;
        match log.read(info.base_offset, 1, Bound::LogEnd, Minimum::OneBatch) {
            Err(crate::LogReadError::Failed(Error::Corrupt { .. })) => {
                errors += 1;
                assert!(field < 17 || (23..27).contains(&field), "bit {bit} of field byte {field}");
            }
            Err(other) => panic!("{other}"),
            Ok(read) => {
                let read = bytes_of(&read.slice.unwrap());
                assert!(field != 16, "a wrong magic is an error");
                if (12..16).contains(&field) || field >= 17 && !(23..27).contains(&field) {
                    served += 1;
                    assert_eq!(read, bytes[batch_start..at], "unchanged: bit {bit} of field byte {field}");
                }
            }
        }
    });
    println!("{flips} flips: {errors} errors, {served} served");
    assert!(errors > 0 && served > 300);
    directory.close(&[log]).unwrap();
}
