//! The disk of a node: an ext4 file system in a file, which can fill up, hang, fail, and lose what was not synced. Needs root.

use std::cell::Cell;
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::Command;

use rustix::fs::{FallocateFlags, fallocate};

use crate::external::require;
use crate::support::process::works;

const BYTES: u64 = 4 << 30;
/// `EXT4_IOC_SHUTDOWN` with `EXT4_GOING_FLAGS_NOLOGFLUSH`, and only ever on a file system of its own.
const SHUT_DOWN: &str = "import fcntl, os, struct, sys\n\
    assert os.path.ismount(sys.argv[1])\n\
    fcntl.ioctl(os.open(sys.argv[1], os.O_RDONLY), 0x8004587d, struct.pack('I', 2))";

pub struct Disk {
    image: String,
    mount: String,
    is_frozen: Cell<bool>,
}

impl Disk {
    /// Mounts an empty disk at an existing folder.
    pub fn create(mount: &Path) -> Disk {
        require("mkfs.ext4", "e2fsprogs");
        let mount = mount.to_str().expect("a temporary path is text").to_owned();
        let disk = Disk { image: format!("{mount}.ext4"), mount, is_frozen: Cell::new(false) };
        assert!(disk.format() && disk.mount(), "could not mount a loop device; a container needs --privileged");
        disk
    }

    /// Mounts an empty disk in place of this one.
    pub fn replace(&self) {
        let is_removed = works("umount", &[&self.mount]) && fs::remove_file(&self.image).is_ok();
        assert!(is_removed && self.format() && self.mount(), "the disk can be replaced");
    }

    fn format(&self) -> bool {
        let options = ["-q", "-m", "0", "-N", "20000", "-J", "size=16", &self.image];
        File::create(&self.image).and_then(|file| file.set_len(BYTES)).is_ok() && works("mkfs.ext4", &options)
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
        // A new image, because the failed file system lives on while any process has a copy of the mounts, as `ip -n` does.
        let copy = format!("{}.new", self.image);
        let is_copied = works("umount", &[&self.mount]) && works("cp", &["--sparse=always", &self.image, &copy]);
        let is_replaced = is_copied && fs::rename(copy, &self.image).is_ok();
        assert!(is_replaced && self.mount(), "the file system can be mounted again");
    }

    /// From now on, all writes wait. A process cannot exit during such a write.
    pub fn freeze(&self) {
        assert!(works("mountpoint", &["-q", &self.mount]), "only a file system of its own is frozen");
        assert!(works("fsfreeze", &["--freeze", &self.mount]), "the file system can be frozen");
        self.is_frozen.set(true);
    }

    pub fn thaw(&self) {
        if self.is_frozen.replace(false) {
            works("fsfreeze", &["--unfreeze", &self.mount]);
        }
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
