//! Real file systems on loop devices.

use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::PathBuf;
use std::process::Command;

use rustix::fs::{major, minor, syncfs};
use tempfile::TempDir;

use crate::support::process::works;
use crate::support::wait_until;

/// XFS needs at least 300 MiB.
const IMAGE_BYTES: u64 = 320 << 20;
const SECTOR_BYTES: u64 = 512;

/// An empty file system, unmounted on drop.
pub struct LoopDevice {
    root: TempDir,
}

impl LoopDevice {
    /// Makes and mounts an `ext4` or an `xfs`.
    pub fn mount(kind: &str) -> LoopDevice {
        crate::require_root();
        let root = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a temporary directory can be made");
        let device = LoopDevice { root };
        let image = device.root.path().join("image").to_string_lossy().into_owned();
        File::create(&image).and_then(|file| file.set_len(IMAGE_BYTES)).expect("the image can be made");
        // Otherwise ext4 initializes itself in the background.
        let ext4 = ["-b", "4096", "-E", "lazy_itable_init=0,lazy_journal_init=0"];
        let arguments = [if kind == "ext4" { &ext4[..] } else { &[] }, &["-q", &image]].concat();
        assert!(
            works(&format!("mkfs.{kind}"), &arguments),
            "could not run mkfs.{kind}; install e2fsprogs and xfsprogs"
        );
        fs::create_dir(device.path()).expect("a directory can be made");
        device.attach();
        device
    }

    fn attach(&self) {
        let image = self.root.path().join("image");
        let is_mounted = works("mount", &["-o", "loop", &image.to_string_lossy(), &self.path().to_string_lossy()]);
        assert!(is_mounted, "could not mount a loop device; a container needs --privileged");
    }

    /// Stops all writes, even those of the file system's journal. After `end_users`, mounts what has reached the device.
    pub fn lose_power(&self, end_users: impl FnOnce()) {
        let path = self.path().to_string_lossy().into_owned();
        assert!(works("mountpoint", &["-q", &path]), "only the test's own file system may be shut down");
        assert!(works("xfs_io", &["-x", "-c", "shutdown", &path]), "could not run xfs_io; install xfsprogs");
        end_users();
        wait_until("the file system is unmounted", || works("umount", &[&path]));
        self.attach();
    }

    pub fn path(&self) -> PathBuf {
        self.root.path().join("mounted")
    }

    /// A directory on this file system, for one broker.
    pub fn folder(&self) -> TempDir {
        TempDir::new_in(self.path()).expect("a temporary directory can be made")
    }

    pub fn sync(&self) {
        syncfs(File::open(self.path()).expect("the directory can be opened")).expect("the file system can be synced");
    }

    /// The bytes that the device has written, including those of the file system's journal.
    pub fn written_bytes(&self) -> u64 {
        let device = self.path().metadata().expect("the directory exists").dev();
        let counters = fs::read_to_string(format!("/sys/dev/block/{}:{}/stat", major(device), minor(device)));
        let sectors = counters.expect("a block device has counters").split_whitespace().nth(6).map(str::parse::<u64>);
        sectors.and_then(Result::ok).expect("the seventh counter is the written sectors") * SECTOR_BYTES
    }
}

impl Drop for LoopDevice {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.path()).status();
    }
}
