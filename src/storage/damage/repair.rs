//! Overwrites damage with a good copy, in an open log or in one that does not open. No batch changes its position.

use super::Damage;
use super::skip::ClosedLog;
use crate::log::epochs;
use crate::record::BatchView;
use crate::runtime::Disk;
use crate::types::{LeaderEpoch, Offset};
use crate::{Error, Log, segment};
use std::ops::Range;
use std::path::Path;

impl Damage {
    fn has_copy_in(&self, batches: &[u8], epoch_at: impl Fn(Offset) -> Option<LeaderEpoch>) -> bool {
        let Range { start: mut next, end } = self.offsets();
        BatchView::parse_all(batches).all(|batch| {
            let info = batch.info();
            let is_inside = info.base_offset >= std::mem::replace(&mut next, info.next_offset()) && next <= end;
            // The other replica may have skipped more.
            (is_inside || info.record_count == 0)
                && batch.verify_crc()
                && epoch_at(info.last_offset()).is_none_or(|epoch| epoch == info.leader_epoch)
        })
    }

    fn overwrite(&self, disk: &Disk, directory: &Path, copy: &[u8]) -> Result<(), Error> {
        assert!(copy.len() as u64 <= self.size_bytes(), "the copy must not overwrite other batches");
        let path = segment::file_path(directory, self.segment, segment::LOG);
        let file = disk.open(&path).map_err(Error::io("open", &path))?;
        let written = disk.write_at(&file, copy, self.span.bytes.start).and_then(|()| disk.sync_data(&file));
        written.map_err(Error::io("repair", &path))
    }
}

impl Log {
    /// Whether these are intact batches with the damaged offsets, from the same history as this log.
    pub fn is_copy_of(&self, damage: &Damage, batches: &[u8]) -> bool {
        damage.has_copy_in(batches, |offset| self.epoch_at(offset))
    }

    /// Overwrites damage with a [copy](Log::is_copy_of) of the same size, or with its first batches. Blocks on the disk.
    ///
    /// # Errors
    /// The file cannot be written.
    pub fn repair(&self, damage: &Damage, copy: &[u8]) -> Result<(), Error> {
        let _removals = self.segments.lock_removals();
        self.check_online()?;
        if !self.damage().contains(damage) {
            return Ok(());
        }
        damage.overwrite(&self.shared.disk, &self.directory(), copy)?;
        self.damage.all.lock().retain_mut(|known| {
            if known != damage {
                return true;
            }
            known.span.bytes.start += copy.len() as u64;
            BatchView::parse_all(copy).for_each(|batch| known.span.offsets.start = batch.info().next_offset());
            !known.span.bytes.is_empty()
        });
        self.save_damage();
        Ok(())
    }
}

impl ClosedLog {
    /// Uses each copy that fits its damage, if that is still there. Returns how many it has used. Blocks on the disk.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn repair(&self, copies: &[(Damage, Vec<u8>)]) -> Result<usize, Error> {
        let current = self.find_damage(&Vec::from_iter(copies.iter().map(|(damage, _)| damage.clone())))?;
        let entries = self.leader_epochs();
        let epoch_at = |offset| epochs::epoch_at(&entries, offset);
        let mut count = 0;
        for (damage, copy) in copies {
            let records: i64 = BatchView::parse_all(copy).map(|batch| i64::from(batch.info().record_count)).sum();
            let has_all_offsets = records == damage.offsets().end.0 - damage.offsets().start.0;
            let size = (copy.len() as u64).cmp(&damage.size_bytes());
            // The last span includes the preallocated space.
            let fits = if self.is_compacted { size.is_eq() } else { size.is_le() && has_all_offsets };
            let is_current = current
                .binary_search_by_key(&(damage.segment, damage.span.bytes.start), |one| {
                    (one.segment, one.span.bytes.start)
                })
                .is_ok_and(|at| current[at] == *damage);
            if !copy.is_empty() && fits && is_current && damage.has_copy_in(copy, epoch_at) {
                damage.overwrite(&self.disk, &self.directory, copy)?;
                count += 1;
            }
        }
        Ok(count)
    }
}
