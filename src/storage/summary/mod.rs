//! `klamm.summary`: the state of the logs at a clean stop, so that the next start need not read six small files for each.
//!
//! Invariants:
//! * the file only saves time. It is not synced, and is ignored if it is damaged, or belongs to another stop or a copied directory;
//! * the start still lists the directory of each log. If a file has changed since the stop, or is missing, it reads the log as usual;
//! * damage that leaves no such trace cannot reach the state in memory. When the background check finds it, the log gets no summary, and
//!   the next start repairs the file;
//! * damaged logs have no summary, nor have those with a large state, for which the reads matter little.
//!
//! | bytes | contents |
//! |---|---|
//! | 1 | version, 0 |
//! | 16 | the ctime of the clean-shutdown marker in nanoseconds |
//! | | for each log: the name of its directory, its topic id, and its [state](format); the first and last after a length of 4 bytes |
//! | 4 | CRC-32C of all other bytes |

mod format;
#[cfg(test)]
mod tests;

use crate::checksums::{self, Checksums};
use crate::directory::{clean_shutdown, partition_directory};
use crate::log::epochs::{self, EpochStart};
use crate::producer::producers::Producers;
use crate::producer::snapshot;
use crate::recovery::scan::ActiveSegment;
use crate::runtime::logging::debug;
use crate::segment::index::{OFFSET_ENTRY_BYTES, TIME_ENTRY_BYTES};
use crate::shared::Shared;
use crate::system::FileStatus;
use crate::types::{Offset, TopicId, TopicPartition};
use crate::{Log, segment};
use bytes::{Buf, BufMut, Bytes};
use format::{put_field, take_field};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use uuid::Uuid;

pub(crate) const FILE_NAME: &str = "klamm.summary";
const VERSION: u8 = 0;
/// Enough for about 700 KB in the active segment, or for twenty busy producers.
const STATE_BYTES_MAX: usize = 4096;

/// The summaries of the logs that have not been opened yet.
#[derive(Debug, Default)]
pub(crate) struct Summaries {
    stopped_at: i128,
    logs: Mutex<HashMap<TopicPartition, (TopicId, Bytes)>>,
}

/// What recovery would read from the files of a log after a clean stop.
#[derive(Debug)]
pub(crate) struct Summary {
    pub(crate) log_start: Offset,
    pub(crate) active_start: Offset,
    pub(crate) active: ActiveSegment,
    pub(crate) checksums: Checksums,
    pub(crate) epochs: Vec<EpochStart>,
    pub(crate) producers: Producers,
}

impl Summaries {
    /// To be called while the clean-shutdown marker exists. A file that is too long for so many `logs` is not read.
    pub(crate) fn read(directory: &Path, logs: usize) -> Option<Summaries> {
        let path = directory.join(FILE_NAME);
        FileStatus::at(&path).ok().filter(|file| file.bytes <= (2 * STATE_BYTES_MAX * logs) as u64)?;
        let whole = Bytes::from(std::fs::read(path).ok()?);
        let (mut rest, crc) = whole.split_last_chunk()?;
        let stopped_at = time_of_stop(directory)?;
        let is_intact = crc32c::crc32c(rest) == u32::from_be_bytes(*crc);
        if !is_intact || rest.try_get_u8().ok()? != VERSION || rest.try_get_i128().ok()? != stopped_at {
            return None;
        }
        let mut logs = HashMap::new();
        while !rest.is_empty() {
            let name = partition_directory::parse_directory_name(str::from_utf8(take_field(&mut rest)?).ok()?)?;
            let topic_id = TopicId(Uuid::from_u128(rest.try_get_u128().ok()?));
            logs.insert(name, (topic_id, whole.slice_ref(take_field(&mut rest)?)));
        }
        Some(Summaries { stopped_at, logs: Mutex::new(logs) })
    }

    /// To be called for closed logs, and does nothing without a clean-shutdown marker.
    pub(crate) fn write(shared: &Shared, directory: &Path, logs: &[Arc<Log>]) {
        let are_many = logs.iter().filter(|log| log.has_files()).count() >= shared.tuning.summarized_logs_min;
        let Some(stopped_at) = are_many.then(|| time_of_stop(directory)).flatten() else { return };
        let mut bytes = vec![VERSION];
        bytes.put_i128(stopped_at);
        for log in logs {
            if let Some(state) = log.summary().map(|one| one.encode()).filter(|state| state.len() <= STATE_BYTES_MAX) {
                put_field(&mut bytes, log.topic_partition().to_string().as_bytes());
                bytes.put_u128(log.topic_id().0.as_u128());
                put_field(&mut bytes, &state);
            }
        }
        bytes.put_u32(crc32c::crc32c(&bytes));
        // The last space belongs to the files that a start cannot do without.
        if shared.disk_reserve.free_bytes() > bytes.len() as u64
            && let Err(error) = shared.disk.write_file(&directory.join(FILE_NAME), &bytes)
        {
            debug!(%error, "could not write the summary of the logs; the next start reads their files");
        }
    }

    /// The topic id in the directory of a log, if its file is unchanged.
    pub(crate) fn topic_id(&self, name: &TopicPartition, directory: &Path) -> Option<TopicId> {
        let (topic_id, _) = *self.logs.lock().get(name)?;
        self.unchanged_length(&directory.join(partition_directory::METADATA)).map(|_| topic_id)
    }

    /// The summary of a log, if its segments and the files that it stands for are unchanged. `names` are those in its directory.
    pub(crate) fn take(&self, name: &TopicPartition, directory: &Path, names: &[String]) -> Option<Summary> {
        let (_, state) = self.logs.lock().remove(name)?;
        let summary = Summary::decode(&state)?;
        let ActiveSegment { index, progress, end, .. } = &summary.active;
        let of_active = |ending| self.unchanged_length(&segment::file_path(directory, summary.active_start, ending));
        let snapshot = segment::file_path(directory, progress.next_offset, segment::SNAPSHOT);
        let others = [directory, &snapshot, &directory.join(checksums::FILE_NAME)];
        let is_closed = |name: &&String| {
            segment::parse_file_name(name, segment::LOG).is_some_and(|base| base != summary.active_start)
        };
        let is_unchanged = of_active(segment::LOG)? == *end
            && of_active(segment::INDEX)? == index.offsets.len() as u64 * OFFSET_ENTRY_BYTES
            && of_active(segment::TIME_INDEX)? == index.times.len() as u64 * TIME_ENTRY_BYTES
            && (summary.epochs.is_empty() || self.unchanged_length(&directory.join(epochs::FILE_NAME)).is_some())
            && names.iter().filter(is_closed).all(|name| self.unchanged_length(&directory.join(name)).is_some())
            && others.into_iter().all(|path| self.unchanged_length(path).is_some());
        is_unchanged.then_some(summary)
    }

    /// Frees the memory once the logs of the start are open.
    pub(crate) fn clear(&self) {
        *self.logs.lock() = HashMap::new();
    }

    /// A change in the same tick of the file system's clock may have followed the stop.
    fn unchanged_length(&self, path: &Path) -> Option<u64> {
        FileStatus::at(path).ok().filter(|file| file.changed_at < self.stopped_at).map(|file| file.bytes)
    }
}

impl Log {
    /// Reads the files that a summary would stand for. A concurrent write can look like damage, which only costs the next start its reads.
    pub(crate) fn check_summarized_files(&self) {
        let (directory, segments) = (self.directory(), self.segments.load_full());
        let epochs = epochs::read_entries(&directory.join(epochs::FILE_NAME));
        let are_intact = epochs.is_ok_and(|found| found == self.epochs.read().saved())
            && partition_directory::read_topic_id(&directory).is_ok_and(|found| found == Some(self.topic_id()))
            && Checksums::read(&directory).is_ok_and(|found| found.is_some() || self.recovery_point() == Offset::ZERO)
            && segments[segments.len() - 1].index_files(&directory, u64::MAX).is_ok_and(|files| !files.is_damaged)
            && snapshot::read(&segment::file_path(&directory, self.recovery_point(), segment::SNAPSHOT))
                .map_or_else(|error| error.is_not_found(), |_| true);
        self.has_suspect_files.fetch_or(!are_intact, Ordering::Relaxed);
    }

    /// The log must be closed.
    fn summary(&self) -> Option<Summary> {
        if !self.has_files() || self.may_have_damage() || self.has_suspect_files.load(Ordering::Relaxed) {
            return None;
        }
        let (state, epochs) = (self.state.lock(), self.epochs.read());
        let index =
            state.active.index().read().as_ref().filter(|index| !index.is_full(STATE_BYTES_MAX as u32))?.clone();
        let checksums = Checksums::for_log(&self.segments.load(), epochs.entries(), state.positions.log_end.offset);
        let is_saved = epochs.is_saved() && checksums.fingerprint() == self.saved_checksums.load(Ordering::Relaxed);
        is_saved.then(|| Summary {
            log_start: self.log_start(),
            active_start: state.active.base_offset,
            active: ActiveSegment {
                index,
                progress: state.progress,
                first_timestamp: state.first_timestamp,
                end: state.active.end(),
            },
            checksums,
            epochs: epochs.saved().to_vec(),
            producers: state.producers.clone(),
        })
    }
}

fn time_of_stop(directory: &Path) -> Option<i128> {
    Some(FileStatus::at(&directory.join(clean_shutdown::FILE_NAME)).ok()?.changed_at)
}
