//! Overwrites damage with a good copy, in an open log or in one that does not open. No batch changes its position.

use super::files::LogFiles;
use super::survey::UNKNOWN_END;
use crate::log::known_damage::Damage;
use crate::record::{BatchInfo, BatchView};
use crate::runtime::Disk;
use crate::segment::scanner::Scanner;
use crate::{Error, Log, checkpoint, segment};
use std::ops::Range;
use std::path::Path;

impl Damage {
    /// Whether an index may contain a wrong timestamp from the damaged batches.
    fn has_other_times(&self, directory: &Path, copy: &[u8]) -> Result<bool, Error> {
        let mut scanner = Scanner::open(&segment::file_path(directory, self.segment, segment::LOG), self.segment)?;
        let (mut position, mut differs) = (self.span.bytes.start, false);
        let times = |batch: &BatchInfo| (batch.base_timestamp, batch.max_timestamp);
        for batch in BatchView::parse_all(copy) {
            differs |= scanner.header_at(position)?.is_some_and(|damaged| times(&damaged) != times(batch.info()));
            position += batch.bytes().len() as u64;
        }
        Ok(differs)
    }

    fn overwrite(&self, disk: &Disk, directory: &Path, copy: &[u8]) -> Result<(), Error> {
        let path = segment::file_path(directory, self.segment, segment::LOG);
        let file = disk.open(&path).map_err(Error::io("open", &path))?;
        let written = disk.write_at(&file, copy, self.span.bytes.start).and_then(|()| disk.sync_data(&file));
        written.map_err(Error::io("repair", &path))
    }
}

impl Log {
    /// Whether these are intact batches with the damaged offsets, from the same history as this log.
    pub fn is_copy_of(&self, damage: &Damage, batches: &[u8]) -> bool {
        let Range { start: mut next, end } = damage.offsets();
        BatchView::parse_all(batches).all(|batch| {
            let info = batch.info();
            let is_inside = info.base_offset >= std::mem::replace(&mut next, info.next_offset()) && next <= end;
            // The other replica may have skipped more.
            (is_inside || info.record_count == 0)
                && batch.verify_crc()
                && self.epoch_at(info.last_offset()).is_none_or(|epoch| epoch == info.leader_epoch)
        })
    }

    /// Whether the log must be closed for this copy, so that its index is rebuilt. Blocks on the disk.
    pub fn must_reopen_for(&self, damage: &Damage, copy: &[u8]) -> bool {
        damage.has_other_times(&self.directory(), copy).unwrap_or(true)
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
        assert!(copy.len() as u64 <= damage.size_bytes(), "the copy must not overwrite other batches");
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

impl LogFiles {
    /// Uses each [selected](super::survey::Survey::select_in_place) copy that fits its damage, if that is still there. Returns how many
    /// it has used. Blocks on the disk.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn overwrite(&self, mut copies: Vec<(Damage, Vec<u8>)>) -> Result<usize, Error> {
        copies.retain(|(damage, copy)| self.fits(damage, copy));
        let current = self.check_again(copies.iter().map(|(damage, _)| damage))?;
        let place = |damage: &Damage| (damage.segment, damage.span.bytes.start);
        copies.retain(|(one, _)| current.binary_search_by_key(&place(one), place).is_ok_and(|at| current[at] == *one));
        for (damage, copy) in &copies {
            if damage.has_other_times(&self.directory, copy)? {
                checkpoint::remove(&self.disk, &self.path(damage.segment, segment::TIME_INDEX))?;
                checkpoint::remove(&self.disk, &self.path(damage.segment, segment::INDEX))?;
                checkpoint::sync_directory(&self.disk, &self.directory)?;
            }
            damage.overwrite(&self.disk, &self.directory, copy)?;
        }
        Ok(copies.len())
    }

    /// Whether a selected copy takes just the place of its damage.
    pub fn fits(&self, damage: &Damage, copy: &[u8]) -> bool {
        let Some(last) = BatchView::parse_all(copy).last() else { return false };
        let end = damage.span.bytes.start + copy.len() as u64;
        if damage.offsets().end != UNKNOWN_END {
            return end == damage.span.bytes.end;
        }
        // Only zeros follow, which may belong to the last batch. A file that was cut may have had more batches.
        let is_inside = self.path(damage.segment, segment::LOG).metadata().is_ok_and(|file| end <= file.len());
        is_inside && last.info().next_offset() >= self.known_end
    }
}
