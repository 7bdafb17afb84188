//! Creates the log that an earlier process left, damages its files, and checks what happens when it is opened.
//!
//! The log has one record in each batch, all from one producer. The recovery point was moved to [`POINT`] and saved in the checkpoint; then
//! as many records were appended again. After that, the process stops cleanly, is killed, or is lost with its machine.

use super::*;
use crate::directory_files::boot;
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;

pub(super) const POINT: i64 = 20;
pub(super) const END: i64 = 40;

#[derive(Clone, Copy, PartialEq)]
pub(super) enum Ended {
    Clean,
    Killed,
    Lost,
}

pub(super) fn nth(number: i64) -> Bytes {
    produced_sized(9, 0, number as i32, 100)
}

/// Creates a disk with the log.
pub(super) fn log_after(ended: Ended, segment_bytes: u32) -> Disk {
    let mut disk = Disk::new(segment_bytes);
    disk.config.index_interval_bytes = 300;
    let (directory, log) = disk.open();
    directory.save_boot_record(|| vec![log.clone()]).unwrap();
    log.lock().assign_epoch(epoch(1)).unwrap();
    (0..POINT).for_each(|number| drop(append(&log, &[nth(number)])));
    log.flush_and_move_recovery_point().unwrap();
    directory.checkpoint(std::slice::from_ref(&log)).unwrap();
    (POINT..END).for_each(|number| drop(append(&log, &[nth(number)])));
    match ended {
        Ended::Clean => directory.close(&[log]).unwrap(),
        Ended::Killed => {}
        Ended::Lost => lose_machine(&disk),
    }
    disk
}

pub(super) const ONE_SEGMENT: u32 = 1 << 20;
/// Segments with six or seven records each.
pub(super) const SEGMENTS: u32 = 1200;

/// Makes it look as if the machine had restarted since.
pub(super) fn lose_machine(disk: &Disk) {
    let path = disk.root.path().join(boot::FILE_NAME);
    let text = fs::read_to_string(&path).unwrap();
    fs::write(&path, text.replace(&crate::system::boot_id().unwrap(), "4f1d9b0c-another-boot")).unwrap();
}

/// Marks the log as compacted up to an offset.
pub(super) fn mark_compacted(disk: &Disk, to: i64) {
    fs::write(disk.root.path().join("cleaner-offset-checkpoint"), format!("0\n1\norders 0 {to}\n")).unwrap();
}

/// The file of the batch with this offset, and its start and end in the file.
pub(super) fn place_of(disk: &Disk, offset: i64) -> (PathBuf, u64, u64) {
    for path in disk.files(".log") {
        let bytes = fs::read(&path).unwrap();
        let mut at = 0;
        while let Ok(info) = BatchInfo::parse_header(&bytes[at..]) {
            let end = at + info.size_bytes as usize;
            if info.base_offset.0 == offset {
                return (path, at as u64, end as u64);
            }
            at = end;
        }
    }
    panic!("offset {offset} is in no file");
}

fn open_file(path: &Path) -> File {
    File::options().read(true).write(true).open(path).unwrap()
}

pub(super) fn write_at(path: &Path, position: u64, bytes: &[u8]) {
    open_file(path).write_all_at(bytes, position).unwrap();
}

/// Changes a byte in the record of a batch.
pub(super) fn flip(disk: &Disk, offset: i64) {
    let (path, _, end) = place_of(disk, offset);
    write_at(&path, end - 20, b"#");
}

/// Removes bytes from the record of a batch, as if they had not been written.
pub(super) fn make_hole(disk: &Disk, offset: i64) {
    let (path, _, end) = place_of(disk, offset);
    write_at(&path, end - 64, &[0; 64]);
}

pub(super) fn cut_to(path: &Path, length: u64) {
    open_file(path).set_len(length).unwrap();
}

fn all_files(disk: &Disk) -> BTreeMap<PathBuf, Vec<u8>> {
    disk.files("").into_iter().map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

/// Expects that the log is refused and stays unchanged. Returns the error message.
pub(super) fn refused(disk: &Disk) -> String {
    let before = all_files(disk);
    let directory = disk.open_directory();
    let error = disk.open_log(&directory).unwrap_err();
    assert!(matches!(error, Error::Damaged { .. } | Error::Corrupt { .. } | Error::SegmentsMissing { .. }), "{error}");
    for (path, bytes) in before {
        let is_index = path.to_str().unwrap().ends_with("index");
        assert!(is_index || fs::read(&path).unwrap() == bytes, "{} was changed", path.display());
    }
    directory.close(&[]).unwrap();
    drop(disk.open_directory());
    let again = disk.open_log(&disk.open_directory()).unwrap_err();
    let place = |error: &Error| error.to_string().split(": ").next().unwrap().to_owned();
    assert_eq!(place(&again), place(&error), "and again");
    error.to_string()
}

/// Expects that the log has the records below `end`, that it detects the last one as a duplicate, and that appends continue.
pub(super) fn served_to(disk: &Disk, end: i64) -> (DataDirectory, Arc<Log>) {
    let (directory, log) = disk.open();
    assert_eq!(contents(&log), (0..end).map(|i| (i, i)).collect::<Vec<_>>());
    assert_eq!(log.positions().leader_epoch, epoch(1));
    assert_eq!(log.end_offset_for_epoch(epoch(1)), Some((epoch(1), Offset(end))));
    let retried = append(&log, &[nth(end - 1)]);
    assert!(matches!(retried[0], Outcome::Duplicate { base_offset, .. } if base_offset.0 == end - 1), "{retried:?}");
    assert_eq!(append(&log, &[nth(end)]), [appended(end)]);
    let found = log.offset_for_timestamp(NOW, Bound::LogEnd).unwrap().unwrap();
    assert_eq!(found.offset, Offset(0));
    (directory, log)
}

/// The files that were set aside, with their sizes.
pub(super) fn set_aside(disk: &Disk) -> Vec<(String, u64)> {
    let name = |path: &PathBuf| path.file_name().unwrap().to_str().unwrap().to_owned();
    disk.files(".lost").iter().map(|path| (name(path), logical_bytes(path))).collect()
}

/// The segments in the only directory that was set aside.
pub(super) fn pending(disk: &Disk) -> Vec<PathBuf> {
    let [aside] = &crate::SetAside::all(disk.root.path()).unwrap()[..] else { panic!("expected one directory") };
    assert!(aside.is_pending() && aside.topic_id().is_some());
    let files = crate::segment::stored::segment_files(&disk.root.path().join(&aside.name)).unwrap();
    files.into_iter().map(|(_, path)| path).collect()
}

/// Overwrites the log below the recovery point, except for the batches after the last index entry.
pub(super) fn scribble_below(disk: &Disk) {
    let (path, _, end) = place_of(disk, POINT - 6);
    write_at(&path, 61, &vec![b'#'; end as usize - 61]);
}

/// Writes the contents of `logs` to a file of the first segment with this ending. Returns them.
pub(super) fn swap_of(disk: &Disk, logs: &[PathBuf], ending: &str) -> Vec<u8> {
    let merged = logs.iter().flat_map(|path| fs::read(path).unwrap()).collect::<Vec<_>>();
    fs::write(disk.directory().join(format!("{:020}{ending}", 0)), &merged).unwrap();
    merged
}

/// As [`place_of`], for a log whose earlier batches were overwritten.
pub(super) fn place_of_above(disk: &Disk, offset: i64) -> (PathBuf, u64, u64) {
    let path = disk.files(".log").remove(0);
    let bytes = fs::read(&path).unwrap();
    let size = nth(offset).len();
    let at = (0..bytes.len()).find(|at| {
        BatchInfo::parse_header(&bytes[*at..])
            .is_ok_and(|info| info.base_offset.0 == offset && info.size_bytes as usize == size)
    });
    let at = at.unwrap() as u64;
    (path, at, at + size as u64)
}

pub(super) fn snapshot_at(disk: &Disk, offset: i64) -> PathBuf {
    disk.directory().join(format!("{offset:020}.snapshot"))
}

/// Damages the index files of the segment with the recovery point, and expects that they are repaired.
pub(super) fn with_index_files(damage: impl Fn(&Path)) {
    let right = {
        let disk = log_after(Ended::Clean, ONE_SEGMENT);
        disk.files("index").iter().map(|path| fs::read(path).unwrap()).collect::<Vec<_>>()
    };
    assert!(right.iter().all(|bytes| bytes.len() >= 12));
    for which in 0..2 {
        for ended in [Ended::Killed, Ended::Lost] {
            let disk = log_after(ended, ONE_SEGMENT);
            damage(&disk.files("index")[which]);
            let (directory, log) = disk.open();
            assert_eq!(contents(&log), (0..END).map(|i| (i, i)).collect::<Vec<_>>());
            for offset in 0..END {
                let read = log.read(Offset(offset), 1, Bound::LogEnd, Minimum::OneBatch).unwrap();
                assert_eq!(whole_batches(&bytes_of(&read.slice.unwrap()))[0].base_offset.0, offset);
            }
            log.flush_and_move_recovery_point().unwrap();
            directory.close(&[log]).unwrap();
            let found: Vec<_> = disk.files("index").iter().map(|path| fs::read(path).unwrap()).collect();
            assert_eq!(found, right);
        }
    }
}

pub(super) fn assert_leftovers_go(names: &[&str]) {
    let disk = log_after(Ended::Lost, ONE_SEGMENT);
    names.iter().for_each(|name| fs::write(disk.directory().join(name), b"x").unwrap());
    drop(served_to(&disk, END));
    assert!(names.iter().all(|name| !disk.directory().join(name).exists()));
}
