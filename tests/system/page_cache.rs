//! Files on a real disk: which of their bytes are in memory, and how they get there and leave.

use std::fs::File;
use std::io::{self, Write};
use std::os::unix::fs::FileExt;
use std::path::Path;

use klamm::internal::runtime::{Disk, FileReader, ReadMode, with_awaited_syncs};
use klamm::internal::storage::free_in_steps;
use rustix::fs::{Advice, fadvise};

const MIB: u64 = 1 << 20;
/// The usual temporary directory is often in memory.
const ON_DISK: &str = env!("CARGO_TARGET_TMPDIR");
const NOT_EVICTED: &str =
    "the file is still in memory; this test needs target/ on a disk, with a file system such as ext4 or XFS";

/// A file of 5 MiB that is not in memory, except perhaps for its last page.
fn evicted_file() -> File {
    let mut file = tempfile::tempfile_in(ON_DISK).unwrap();
    file.write_all(&(0..5 * MIB).map(|i| (i / 4096) as u8).collect::<Vec<_>>()).unwrap();
    file.sync_all().unwrap();
    fadvise(&file, 0, None, Advice::DontNeed).unwrap();
    // Disable read-ahead.
    fadvise(&file, 0, None, Advice::Random).unwrap();
    assert!(!Disk::system().is_in_memory(&file, 4 * MIB, 1), "{NOT_EVICTED}");
    file
}

#[test]
fn data_on_disk_is_reported_and_can_be_read_into_memory() {
    let file = evicted_file();
    let (disk, mut bytes) = (Disk::system(), vec![0; 8192]);
    let memory = FileReader::new(&disk, ReadMode::Memory);
    // The failed read already makes the kernel fetch the page, and a fast disk may deliver it before the call returns.
    if let Err(error) = memory.read_exact_at(&file, &mut bytes, MIB + 4000) {
        assert_eq!(error.kind(), io::ErrorKind::WouldBlock);
    }
    disk.bring_in(&file, MIB, MIB).unwrap();
    assert!(disk.is_in_memory(&file, MIB, MIB));
    memory.read_exact_at(&file, &mut bytes, MIB + 4000).unwrap();
    assert_eq!((bytes[0], bytes[200]), (0, 1));
}

#[test]
fn a_range_is_in_memory_if_each_of_its_pages_is() {
    let file = evicted_file();
    let (disk, page) = (Disk::system(), rustix::param::page_size() as u64);
    let hole = |at: u64| [(0, at), (at + page, MIB - at - page)];
    let cases = [("all", [(0, MIB / 2), (MIB / 2, MIB / 2)]), ("no begin", [(page, page), (2 * page, MIB - 2 * page)])];
    let cases = cases.into_iter().chain([("a hole", hole(31 * page)), ("no end", [(0, MIB - page), (0, page)])]);
    for (mib, (what, present)) in (0..).zip(cases) {
        present.iter().for_each(|(from, length)| disk.bring_in(&file, mib * MIB + from, *length).unwrap());
        assert_eq!(disk.is_in_memory(&file, mib * MIB, MIB), what == "all", "{what}");
        // For bytes within a page, the whole page counts.
        assert!(disk.is_in_memory(&file, mib * MIB + page + 1, page - 2), "{what}");
    }
}

#[test]
fn a_large_file_is_evicted_from_the_page_cache_before_it_is_deleted_and_stays_readable() {
    let directory = tempfile::tempdir_in(ON_DISK).unwrap();
    let path = directory.path().join("large");
    let bytes: Vec<u8> = (0..17 << 20).map(|i| (i >> 12) as u8).collect();
    std::fs::write(&path, &bytes).unwrap();
    let file = File::open(&path).unwrap();
    file.sync_all().unwrap();
    free_in_steps(&Disk::system(), directory.path());
    assert!(!Disk::system().is_in_memory(&file, 16 << 20, 1), "{NOT_EVICTED}");
    assert!(!Disk::system().is_in_memory(&file, 0, 1));
    let mut found = vec![0; bytes.len()];
    file.read_exact_at(&mut found, 0).unwrap();
    assert!(found == bytes);
}

#[test]
fn a_file_is_shortened_only_while_syncs_are_awaited_and_nobody_else_can_read_it() {
    let (root, disk) = (tempfile::tempdir_in(ON_DISK).unwrap(), Disk::system());
    let [folder, link, other] = ["folder", "link", "other"].map(|name| root.path().join(name));
    let path = folder.join("segment");
    std::fs::create_dir(&folder).unwrap();
    File::create(&path).unwrap().set_len(2 * MIB + 1).unwrap();
    let is_whole_after = |removed: &Path| {
        free_in_steps(&disk, removed);
        path.metadata().unwrap().len() > 2 * MIB
    };
    assert!(is_whole_after(&folder));
    let is_whole_when_busy = |removed: &Path| {
        with_awaited_syncs(|| disk.sync_folder(&folder)).unwrap();
        is_whole_after(removed)
    };
    let reader = File::open(&path).unwrap();
    assert!(is_whole_when_busy(&folder));
    drop(reader);
    std::fs::hard_link(&path, &other).unwrap();
    assert!(is_whole_when_busy(&folder));
    std::fs::remove_file(&other).unwrap();
    std::os::unix::fs::symlink(&folder, &link).unwrap();
    assert!(is_whole_when_busy(&link));
    // A child that another test starts holds this process's descriptors for a moment.
    assert!((0..1000).any(|_| !is_whole_when_busy(&folder)));
}
