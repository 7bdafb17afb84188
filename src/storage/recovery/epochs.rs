//! Restores the leader epochs below a position of the log: from their file if it agrees with the copy in
//! [`klamm.checksums`](crate::checksums), and otherwise from the batches.
//!
//! No checksum covers the epoch of a batch. So if only one of the two lists is left, it outvotes a single batch, which then counts as damaged.
//!
//! A wrong epoch can stay, or keep the partition offline, if it is in the last batches before a crash or a backup, or if its batch borders
//! on another epoch and `klamm.checksums` is lost too.

use super::state::LogPart;
use crate::checksums::Checksums;
use crate::epochs;
use crate::epochs::{EpochStart, LeaderEpochs, epoch_at};
use crate::layout::LastStop;
use crate::log::segment_list::index_of;
use crate::record::BatchInfo;
use crate::runtime::logging::warn;
use crate::types::{LeaderEpoch, Offset};
use crate::{Error, checkpoint};
use std::ops::Range;
use std::path::Path;

/// How far the epoch plausibly rises while its file cannot be written.
const UNSAVED_EPOCHS_MAX: i32 = 8;

impl LogPart<'_> {
    /// The epochs of a log that starts at `log_start`, which is below the first segment if the oldest records are lost, or in a bucket.
    pub(super) fn epochs(&self, log_start: Offset) -> Result<LeaderEpochs, Error> {
        let (disk, path) = (self.directory.disk, self.directory.path.join(epochs::FILE_NAME));
        let checksums = self.directory.checksums;
        let mut opened = LeaderEpochs::open(disk, path.clone());
        if let Ok(epochs) = &mut opened {
            self.add_oldest_epochs(epochs, log_start)?;
        }
        let is_readable = opened.as_ref().is_ok_and(|epochs| !epochs.saved().is_empty());
        // A crash can undo a deletion of records that the copy no longer has.
        let copied_start = checksums.epochs.first().map_or(checksums.end, |first| first.start).max(log_start);
        // A wrong digit can put an entry out of order, so that only the file has it.
        let is_refuted = |epochs: &LeaderEpochs| {
            self.refutes(epochs.entries(), log_start, |batch| {
                may_have_wrong_digit(epochs.entries(), batch) || may_have_wrong_digit(epochs.saved(), batch)
            })
        };
        let damage = match opened {
            // After a truncation, the copy can be outdated in the same way.
            Ok(epochs) if !epochs.saved().is_sorted_by_key(|entry| entry.epoch) => Some("its epochs fall".to_owned()),
            Ok(epochs) if !agree(epochs.entries(), &checksums.epochs, copied_start..checksums.end.min(self.end)) => {
                Some("it differs from its copy".to_owned())
            }
            Ok(epochs) if checksums.are_lost && is_refuted(&epochs)? => Some("it differs from the batches".to_owned()),
            Ok(epochs) if epochs.latest().is_some() => return Ok(epochs),
            Ok(_) => None,
            Err(Error::Corrupt { what, .. }) => Some(what),
            Err(error @ Error::NewerFormat { .. }) if !checksums.epochs.is_empty() => Some(error.to_string()),
            Err(other) => return Err(other),
        };
        // A list that differs from its copy can be the newer one.
        let is_copy_current = checksums.end == self.end && !checksums.epochs.is_empty() && !is_readable;
        if let Some(error) = damage {
            warn!(path = %path.display(), error, "rebuilding damaged leader epochs from the log");
            checkpoint::remove(disk, &path)?;
        }
        let mut epochs = LeaderEpochs::open(disk, path)?;
        if is_copy_current && !self.refutes(&checksums.epochs, log_start, |_| false)? {
            checksums.epochs.iter().for_each(|entry| _ = epochs.assign_in_memory(entry.epoch, entry.start));
            self.add_oldest_epochs(&mut epochs, log_start)?;
            // Retention may have deleted records since the copy was made.
            epochs.truncate_from_start(log_start)?;
            return epochs.save_additions().map(|()| epochs);
        }
        let local_start = self.segments[0].base_offset;
        for offloaded in checksums.epochs.iter().filter(|entry| log_start < local_start && entry.start < local_start) {
            epochs.assign_in_memory(offloaded.epoch, offloaded.start);
        }
        self.read_headers(local_start..self.end, |batch, _| {
            epochs.assign_in_memory(batch.leader_epoch, batch.base_offset);
            Ok(())
        })?;
        epochs.save_additions()?;
        Ok(epochs)
    }

    /// Whether the batches from the log start on show that a list is wrong. If their epochs fall, they are damaged instead. So is a single
    /// batch that differs, unless a fault of the list `explains` it.
    fn refutes(
        &self,
        entries: &[EpochStart],
        log_start: Offset,
        explains: impl Fn(&BatchInfo) -> bool,
    ) -> Result<bool, Error> {
        let (mut differing, mut falls, mut previous) = (Vec::new(), false, LeaderEpoch(0));
        self.read_headers(self.segments[0].base_offset..self.end, |batch, _| {
            let is_other = |offset: Offset| epoch_at(entries, offset.max(log_start)) != Some(batch.leader_epoch);
            let differs =
                batch.last_offset() >= log_start && (is_other(batch.base_offset) || is_other(batch.last_offset()));
            differing.extend((differs && differing.len() < 2).then_some(*batch));
            falls |= std::mem::replace(&mut previous, batch.leader_epoch) > batch.leader_epoch;
            Ok(())
        })?;
        Ok(!falls && (differing.len() > 1 || differing.iter().any(explains)))
    }

    /// Adds the epochs of the batches before the first entry. A crash can undo a deletion of records, but not that of their epochs.
    fn add_oldest_epochs(&self, epochs: &mut LeaderEpochs, log_start: Offset) -> Result<(), Error> {
        let from = self.segments[index_of(self.segments, log_start)].base_offset;
        let Some(first) = epochs.entries().first().filter(|first| first.start > log_start.max(from)) else {
            return Ok(());
        };
        let mut oldest: Vec<EpochStart> = Vec::new();
        self.read_headers(from..first.start.min(self.end), |batch, _| {
            if oldest.last().is_none_or(|last| last.epoch != batch.leader_epoch) {
                oldest.push(EpochStart { epoch: batch.leader_epoch, start: batch.base_offset });
            }
            Ok(())
        })?;
        epochs.prepend(&oldest);
        Ok(())
    }
}

/// Finds the epochs above the recovery point, which their file may lack.
pub(super) struct NewEpochs {
    /// The end of the previous batch.
    end: Offset,
    /// An epoch that only the previous batch has.
    unconfirmed: Option<EpochStart>,
}

impl NewEpochs {
    pub(super) fn starting_at(end: Offset) -> NewEpochs {
        NewEpochs { end, unconfirmed: None }
    }

    pub(super) fn add(&mut self, epochs: &mut LeaderEpochs, batch: &BatchInfo) {
        let gap = std::mem::replace(&mut self.end, batch.next_offset())..batch.base_offset;
        if let Some(EpochStart { epoch, start }) = self.unconfirmed.take() {
            // Epochs do not fall, so otherwise the previous header is damaged.
            let is_confirmed = epoch <= batch.leader_epoch;
            if is_confirmed || epochs.latest().is_none() {
                epochs.assign_in_memory(epoch.min(batch.leader_epoch), start);
            } else if let Some(listed) = epoch_at(epochs.saved(), start)
                && (epochs.latest().map(|last| last.epoch)..=Some(batch.leader_epoch)).contains(&Some(listed))
            {
                epochs.assign_in_memory(listed, start);
            }
        }
        if !gap.is_empty() {
            // Only the list shows which epochs begin among compacted records. A copy of those records must match them.
            let latest = epochs.latest().map(|last| last.epoch);
            let is_inside = |entry: &EpochStart| {
                gap.contains(&entry.start) && latest < Some(entry.epoch) && entry.epoch <= batch.leader_epoch
            };
            for entry in Vec::from_iter(epochs.saved().iter().copied().filter(is_inside)) {
                epochs.assign_in_memory(entry.epoch, entry.start);
            }
        }
        if epochs.latest().is_some_and(|last| batch.leader_epoch < last.epoch && !epochs.saved().contains(&last))
            && let Some(&listed) = epochs.saved().iter().rfind(|entry| entry.start <= batch.base_offset)
            && listed.epoch == batch.leader_epoch
        {
            // Several damaged headers have confirmed each other.
            epochs.assign_in_memory(listed.epoch, listed.start);
        }
        if epochs.latest().is_none_or(|last| batch.leader_epoch > last.epoch) {
            let found = EpochStart { epoch: batch.leader_epoch, start: batch.base_offset };
            if epoch_at(epochs.saved(), found.start) == Some(found.epoch) {
                epochs.assign_in_memory(found.epoch, found.start);
            } else {
                self.unconfirmed = Some(found);
            }
        }
    }

    /// Judges the last batch. After a kill, only a full disk can have kept an epoch from the file. Then it is one of the next few.
    pub(super) fn finish(self, epochs: &mut LeaderEpochs, last_stop: LastStop) {
        let Some(EpochStart { epoch, start }) = self.unconfirmed else { return };
        let is_flipped = |listed: &LeaderEpoch| {
            let difference = listed.0 ^ epoch.0;
            difference.count_ones() == 1
                && difference > UNSAVED_EPOCHS_MAX
                && Some(*listed) >= epochs.latest().map(|last| last.epoch)
        };
        let listed =
            epoch_at(epochs.saved(), start).filter(|listed| last_stop == LastStop::Killed && is_flipped(listed));
        epochs.assign_in_memory(listed.unwrap_or(epoch), start);
    }
}

/// Whether one wrong digit in a list can give just this batch another epoch: in a start offset, or in an epoch without other batches.
fn may_have_wrong_digit(entries: &[EpochStart], batch: &BatchInfo) -> bool {
    let is_one_digit_off = |entry: &EpochStart| {
        let [listed, found] = [entry.epoch, batch.leader_epoch].map(|epoch| epoch.to_string());
        listed.len() == found.len() && listed.bytes().zip(found.bytes()).filter(|(a, b)| a != b).count() == 1
    };
    let begins_here = |entry: &EpochStart| (batch.base_offset..batch.next_offset()).contains(&entry.start);
    entries.iter().any(|entry| entry.epoch == batch.leader_epoch || (begins_here(entry) && is_one_digit_off(entry)))
}

/// The start of the oldest epoch in a partition's directory. It follows the log start, and so can replace a lost checkpoint.
pub(super) fn oldest_start(directory: &Path) -> Result<Option<Offset>, Error> {
    match epochs::read_entries(&directory.join(epochs::FILE_NAME)) {
        Err(Error::Corrupt { .. }) => Ok(None),
        entries => Ok(entries?.first().map(|entry| entry.start)),
    }
}

/// The offsets before the `first` segment that have an epoch, and were not deleted by request. The copy stands in for lost epochs.
pub(crate) fn missing_front(directory: &Path, requested_start: Option<Offset>, first: Offset) -> Range<Offset> {
    if first <= requested_start.unwrap_or(Offset::ZERO) {
        return first..first;
    }
    let copied = || Some(Checksums::read(directory).ok()??.epochs.first()?.start);
    let oldest = oldest_start(directory).ok().flatten().or_else(copied).unwrap_or(first);
    oldest.max(requested_start.unwrap_or(oldest))..first
}

/// The offset that the records of a directory have reached at least, if it has leader epochs.
pub(crate) fn end_by_epochs(directory: &Path) -> Option<Offset> {
    let listed = epochs::read_entries(&directory.join(epochs::FILE_NAME)).unwrap_or_default();
    let copy = Checksums::read(directory).ok().flatten().filter(|copy| !copy.epochs.is_empty());
    listed.last().map(|last| last.start.plus(1)).max(copy.map(|copy| copy.end))
}

/// Whether both lists give each of these offsets the same epoch.
fn agree(found: &[EpochStart], copy: &[EpochStart], offsets: Range<Offset>) -> bool {
    let starts = found.iter().chain(copy).map(|entry| entry.start).chain([offsets.start]);
    starts.filter(|start| offsets.contains(start)).all(|start| epoch_at(found, start) == epoch_at(copy, start))
}
