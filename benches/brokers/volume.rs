//! Rows for an emulated cloud volume: a loop device that takes 125 MB and 3,000 writes a second, and whose syncs take 1 ms longer.
//!
//! They need root, and the controller `blkio` of the first version of cgroups, whose limits also apply to the kernel's own writes.

use crate::Result;
use crate::admin::Admin;
use crate::disk::DeviceCounters;
use crate::peer::Peer;
use crate::recipes::{self, EARLIER, KLAMM};
use crate::report::Better::{Higher, Lower};
use crate::report::Bound::Value;
use crate::report::Compared::Median;
use crate::report::Figure;
use crate::rows::{Bench, Row, figure};
use crate::tools::{producer_performance, with_tools};
use std::fs::{self, File};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempDir;

const LIMITS: [(&str, u64); 2] = [("write_bps_device", 125_000_000), ("write_iops_device", 3000)];
const CONTROLLER: &str = "/sys/fs/cgroup/blkio";
const SYNC_DELAY: Duration = Duration::from_millis(1);
const RECORDS: u64 = 600_000;
const RECORD_BYTES: u64 = 1000;
const TOPIC: &str = "volume";

pub const ROWS: &[Row] = &[
    with_tools(
        "synced-volume-12",
        "kafka-producer-perf-test on a volume of 125 MB/s, 12 partitions",
        &figures(&[Value(105.0)]),
        |b, p| measure(b, p, 12),
    ),
    // Five batches for each sync allow no more.
    with_tools("synced-volume-1", "the same, 1 partition", &figures(&[Value(82.0)]), |b, p| measure(b, p, 1)),
];

const fn figures(aim: &'static [crate::report::Bound]) -> [Figure; 2] {
    [figure("records", "MB/s", Higher, Median, aim), figure("written", "bytes/byte", Lower, Median, &[])]
}

/// A mounted file system whose image is in memory.
struct Volume {
    folder: TempDir,
    /// Its numbers, once it has limits.
    device: Option<String>,
}

fn measure(bench: &mut Bench, of: &Peer, partitions: usize) -> Result<Vec<f64>> {
    // The others write to the page cache.
    if ![KLAMM, EARLIER].contains(&&*of.name) || !Path::new(CONTROLLER).exists() {
        return Ok(Vec::new());
    }
    let volume = Volume::mount()?;
    let peer = Peer::start(&recipes::with_slow_syncs(of.recipe(), SYNC_DELAY), &volume.path().join("data"))?;
    Admin::connect(peer.address)?.create_topic(TOPIC, partitions, &[])?;
    let before = DeviceCounters::after_sync(peer.data())?;
    let rate = producer_performance(&bench.jars()?, &peer, (TOPIC, partitions), (RECORDS, RECORD_BYTES), &[])?[0];
    let written = DeviceCounters::after_sync(peer.data())?.bytes - before.bytes;
    Ok(vec![rate * RECORD_BYTES as f64 / 1e6, written as f64 / (RECORDS * RECORD_BYTES) as f64])
}

impl Volume {
    fn mount() -> Result<Volume> {
        let mut volume = Volume { folder: tempfile::tempdir_in("/dev/shm")?, device: None };
        let image = volume.folder.path().join("image");
        File::create(&image)?.set_len(4 * RECORDS * RECORD_BYTES)?;
        fs::create_dir(volume.path())?;
        // Otherwise ext4 initializes itself in the background.
        run(Command::new("mkfs.ext4").args(["-q", "-E", "lazy_itable_init=0,lazy_journal_init=0"]).arg(&image))?;
        run(Command::new("mount").args(["-o", "loop"]).arg(&image).arg(volume.path()))?;
        let number = volume.path().metadata()?.dev();
        let device = volume.device.insert(format!("{}:{}", libc::major(number), libc::minor(number)));
        LIMITS.into_iter().try_for_each(|(name, limit)| set_limit(device, name, limit))?;
        Ok(volume)
    }

    fn path(&self) -> PathBuf {
        self.folder.path().join("mounted")
    }
}

impl Drop for Volume {
    fn drop(&mut self) {
        // The next user of the device must not inherit the limits.
        let lifted = self
            .device
            .iter()
            .try_for_each(|device| LIMITS.into_iter().try_for_each(|(name, _)| set_limit(device, name, 0)));
        if let Err(error) = lifted.and(run(Command::new("umount").arg("-l").arg(self.path()))) {
            eprintln!("could not remove the volume: {error}");
        }
    }
}

fn set_limit(device: &str, name: &str, limit: u64) -> std::io::Result<()> {
    fs::write(format!("{CONTROLLER}/blkio.throttle.{name}"), format!("{device} {limit}"))
}

fn run(command: &mut Command) -> std::io::Result<()> {
    if command.status()?.success() { Ok(()) } else { Err(std::io::Error::other(format!("{command:?} has failed"))) }
}
