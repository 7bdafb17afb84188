//! The files of a data directory, and what a crash of the machine does to them.

use std::fs;
use std::path::{Path, PathBuf};

use crate::support::batch::Batch;
use crate::support::broker::Broker;
use crate::support::random::Random;
use crate::support::raw::Client;
use crate::support::requests::{Topic, produce_at};

/// The files with this ending in all partitions of a data directory, sorted by path.
pub fn files_in(data: &Path, ending: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    for folder in entries_of(data).into_iter().filter(|path| path.is_dir()) {
        let is_partition = !folder.ends_with("__cluster_metadata-0");
        let wanted = |path: &PathBuf| is_partition && path.to_string_lossy().ends_with(ending);
        files.extend(entries_of(&folder).into_iter().filter(wanted));
    }
    files.sort();
    files
}

/// The paths in a directory.
pub fn entries_of(folder: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(folder).expect("the folder can be listed");
    entries.map(|entry| entry.expect("the folder can be listed").path()).collect()
}

/// The total size of the complete batches at the start of a segment. Preallocated space or damage may follow.
pub fn logical_bytes(log: &Path) -> u64 {
    let bytes = fs::read(log).expect("a segment can be read");
    let mut end = 0;
    while let Some(length) = bytes.get(end + 8..end + 12) {
        let size = 12 + i32::from_be_bytes(length.try_into().expect("four bytes")) as usize;
        if size <= 61 || end + size > bytes.len() {
            break;
        }
        end += size;
    }
    end as u64
}

/// Makes the data directory look as if the machine had crashed since the broker used it.
pub fn simulate_machine_crash(data: &Path) {
    assert!(data.join("klamm.boot").exists(), "the broker has written klamm.boot");
    crate::support::mark_as_rebooted(data);
}

/// A broker with one record that survives the power failure and two that do not. Returns the segment and its surviving bytes.
pub fn before_power_failure() -> (Broker, Topic, PathBuf, u64) {
    let broker = Broker::start();
    let mut client = Client::connect(broker.address());
    let topic = Topic::create(&mut client, 1, &[]);
    produce_at(&mut client, &topic, 0, Batch::of(&["kept"]).build(), 0);
    let log = files_in(&broker.data(), ".log").remove(0);
    let kept_bytes = logical_bytes(&log);
    produce_at(&mut client, &topic, 0, Batch::of(&["lost", "lost"]).build(), 1);
    (broker, topic, log, kept_bytes)
}

/// What can happen to one file.
#[derive(Clone, Copy, Debug)]
pub enum FileDamage {
    FlippedBit(usize),
    CutTo(usize),
    Removal,
}

impl FileDamage {
    /// A removal, and `count` random flips and cuts for a file of this length.
    pub fn each_kind(length: usize, count: usize, random: &mut Random) -> Vec<FileDamage> {
        let mut damages = vec![FileDamage::Removal];
        for _ in (0..count).filter(|_| length > 0) {
            damages.push(FileDamage::FlippedBit(random.below(8 * length)));
            damages.push(FileDamage::CutTo(random.below(length)));
        }
        damages
    }

    pub fn apply(self, path: &Path) {
        let mut bytes = std::fs::read(path).expect("the file can be read");
        match self {
            // The file may have become shorter in a copy.
            FileDamage::FlippedBit(bit) => {
                bytes.iter_mut().skip(bit / 8).take(1).for_each(|byte| *byte ^= 1 << (bit % 8))
            }
            FileDamage::CutTo(length) => bytes.truncate(length),
            FileDamage::Removal => return std::fs::remove_file(path).expect("the file can be removed"),
        }
        std::fs::write(path, bytes).expect("the file can be written");
    }
}
