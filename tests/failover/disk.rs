//! The disk of a node: an ext4 file system in a file, which can fill up, fail, and lose what was not synced. Needs root.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::{FallocateFlags, fallocate};

use crate::support::process::works;

const BYTES: u64 = 4 << 30;
/// `EXT4_IOC_SHUTDOWN` with `EXT4_GOING_FLAGS_NOLOGFLUSH`, and only ever on a file system of its own.
const SHUT_DOWN: &str = "import fcntl, os, struct, sys\n\
    assert os.path.ismount(sys.argv[1])\n\
    fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587d, struct.pack('I', 2))";

pub struct Disk {
    image: String,
    mount: String,
}

impl Disk {
    /// Mounts an empty disk at an existing folder. `None` if this machine cannot.
    pub fn create(mount: &Path) -> Option<Disk> {
        let mount = mount.to_str()?.to_owned();
        let disk = Disk { image: format!("{mount}.ext4"), mount };
        File::create(&disk.image).and_then(|file| file.set_len(BYTES)).ok()?;
        let options = ["-q", "-m", "0", "-N", "20000", "-J", "size=16", &disk.image];
        (works("mkfs.ext4", &options) && disk.mount()).then_some(disk)
    }

    fn mount(&self) -> bool {
        works("mount", &["-o", "loop", &self.image, &self.mount])
    }

    /// From now on, nothing reaches the disk, and all writes fail.
    pub fn fail(&self) {
        assert!(works("python3", &["-c", SHUT_DOWN, &self.mount]), "the file system can be shut down");
    }

    /// Drops the page cache of a failed disk, and replays its journal, as a restart of the machine does.
    pub fn remount(&self) {
        assert!(works("umount", &[&self.mount]) && self.mount(), "the file system can be mounted again");
    }

    /// Occupies all free space.
    pub fn fill(&self) {
        let (file, mut end) = (File::create(self.filler()).expect("a file can be created"), 0);
        for bytes in [64 << 20, 1 << 20, 4 << 10] {
            while end < BYTES && fallocate(&file, FallocateFlags::empty(), end, bytes).is_ok() {
                end += bytes;
            }
        }
    }

    pub fn free(&self) {
        fs::remove_file(self.filler()).expect("the disk was filled");
    }

    fn filler(&self) -> PathBuf {
        Path::new(&self.mount).join("filler")
    }
}

impl Drop for Disk {
    fn drop(&mut self) {
        let _ = Command::new("umount").args(["--quiet", &self.mount]).status();
    }
}
