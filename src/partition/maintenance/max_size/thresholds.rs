//! Decides at which size the data directory is shortened, and to which: by `max_size`, or by the disk if that would be full first.
//!
//! Invariants:
//! * old records make room only for new ones. If other programs take space, the target stays at the size that the directory has once
//!   reached. Its present size would not do: it falls with each deletion, also those of retention and of leaders;
//! * if they fill the disk, nothing goes;
//! * the thresholds rise again when space returns.

use serde::{Deserialize, Serialize};

/// In percent of the limit. Above the first, topics are shortened to the second.
const USED_MAX: u64 = 90;
const USED_AFTER: u64 = 85;
/// With less free space, the disk is full.
const FREE_BYTES_MIN: u64 = 1 << 20;

/// The result of a measurement.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sizes {
    /// `max_size`.
    pub(super) max_bytes: u64,
    pub(super) used_bytes: u64,
    /// What the disk has beyond its reserve.
    pub(super) free_bytes: u64,
}

/// The thresholds of one round. The next one continues from them, also after a restart.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Thresholds {
    /// Records go if the directory is larger than this.
    pub(super) trigger_bytes: u64,
    /// The size to which it is then shortened.
    pub(super) target_bytes: u64,
    /// The largest size that the directory has had.
    peak_bytes: u64,
}

impl Default for Thresholds {
    fn default() -> Thresholds {
        Thresholds { trigger_bytes: u64::MAX, target_bytes: u64::MAX, peak_bytes: 0 }
    }
}

impl Sizes {
    /// The size at which the disk would be full.
    pub(super) fn reachable_bytes(&self) -> u64 {
        self.used_bytes.saturating_add(self.free_bytes)
    }

    fn percent(&self) -> u64 {
        self.max_bytes.min(self.reachable_bytes()) / 100
    }

    /// The trigger for a target. It leaves half of the remaining space for the records that arrive during a round.
    fn trigger_above(&self, target_bytes: u64) -> u64 {
        let step = (USED_MAX - USED_AFTER) * self.percent();
        target_bytes.saturating_add(step.min(self.reachable_bytes().saturating_sub(target_bytes) / 2))
    }
}

impl Thresholds {
    /// The thresholds after a new measurement.
    pub(super) fn next(self, sizes: &Sizes) -> Thresholds {
        let peak_bytes = self.peak_bytes.max(sizes.used_bytes);
        let reached = self.target_bytes.min(peak_bytes);
        let target_bytes = reached.clamp(USED_AFTER * sizes.percent(), USED_AFTER * (sizes.max_bytes / 100));
        // Only the growth of the directory may pass the trigger. On a full disk, internal topics still grow.
        let is_full = sizes.free_bytes < FREE_BYTES_MIN;
        let held = if is_full { self.trigger_bytes } else { self.trigger_bytes.min(sizes.used_bytes) };
        let trigger_bytes = sizes.trigger_above(target_bytes).max(held).min(USED_MAX * (sizes.max_bytes / 100));
        Thresholds { trigger_bytes, target_bytes, peak_bytes }
    }

    /// The thresholds at which the other topics keep a twentieth of the limit beside the records that are spared.
    pub(super) fn above_spared(self, sizes: &Sizes, spared_bytes: u64) -> Thresholds {
        let target_bytes = spared_bytes + (USED_MAX - USED_AFTER) * sizes.percent();
        if target_bytes <= self.target_bytes {
            return self;
        }
        Thresholds { target_bytes, trigger_bytes: self.trigger_bytes.max(sizes.trigger_above(target_bytes)), ..self }
    }

    /// The size below which other programs cannot push the target.
    pub(super) fn reached_bytes(&self) -> u64 {
        self.target_bytes.min(self.peak_bytes)
    }

    /// The limit that these thresholds amount to.
    pub(super) fn limit_bytes(&self, sizes: &Sizes) -> u64 {
        sizes.max_bytes.min(sizes.reachable_bytes().max(self.target_bytes))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MB: u64 = 1_000_000;

    /// A disk of 1,000 MB beyond its reserve, with `max_size` at 800 MB and segments of 30 MB.
    #[derive(Default)]
    struct Disk {
        used: u64,
        others: u64,
        thresholds: Thresholds,
    }

    impl Disk {
        /// Returns the MB that were deleted.
        fn round(&mut self) -> u64 {
            let free_bytes = (1000 - self.used - self.others) * MB;
            let sizes = Sizes { max_bytes: 800 * MB, used_bytes: self.used * MB, free_bytes };
            self.thresholds = self.thresholds.next(&sizes);
            if sizes.used_bytes <= self.thresholds.trigger_bytes {
                return 0;
            }
            let deleted = (sizes.used_bytes - self.thresholds.target_bytes).div_ceil(30 * MB) * 30;
            self.used -= deleted;
            deleted
        }

        /// Writes so many MB, and returns the smallest and the largest size in the second half of them.
        fn write(&mut self, count: u64) -> (u64, u64) {
            let sizes = Vec::from_iter((0..count).map(|_| {
                self.used += 1;
                self.round();
                self.used
            }));
            let later = &sizes[sizes.len() / 2..];
            (*later.iter().min().unwrap(), *later.iter().max().unwrap())
        }
    }

    #[test]
    fn the_disk_sets_the_limit_while_it_has_less_room_than_max_size() {
        let mut disk = Disk { others: 400, ..Disk::default() };
        assert_eq!(disk.write(3000), (481, 540));
        disk.others = 100;
        assert_eq!(disk.write(3000), (661, 720));
    }

    #[test]
    fn the_directory_does_not_shrink_while_other_programs_grow() {
        let mut disk = Disk::default();
        let (smallest, _) = disk.write(3000);
        while disk.others < 270 {
            disk.others += 1;
            assert_eq!(disk.round(), 0, "with {} MB of other files", disk.others);
            let (least, _) = disk.write(100);
            assert!(least + 15 >= smallest, "{least} MB are left beside {}", disk.others);
        }
    }

    #[test]
    fn space_that_a_leader_frees_and_another_program_takes_lowers_no_threshold() {
        let mut disk = Disk { others: 300, ..Disk::default() };
        disk.write(590);
        while disk.used > 200 {
            disk.used -= 50;
            disk.others = 1000 - disk.used - 40;
            assert_eq!(disk.round(), 0);
            disk.used += 40;
            assert_eq!(disk.round(), 0, "at {} MB", disk.used);
        }
    }

    #[test]
    fn nothing_goes_when_other_programs_fill_the_disk_whatever_the_size_of_the_directory() {
        for written in (10..1000).step_by(7) {
            let mut disk = Disk { others: 300, ..Disk::default() };
            disk.write(written);
            disk.others = 1000 - disk.used;
            assert_eq!([disk.round(), disk.round()], [0, 0], "after {written} MB");
            disk.thresholds = Thresholds::default();
            assert_eq!([disk.round(), disk.round()], [0, 0], "at a start without a record, after {written} MB");
        }
    }

    #[test]
    fn a_burst_that_fills_the_disk_makes_room_again() {
        let mut disk = Disk { others: 400, ..Disk::default() };
        disk.write(1000);
        disk.used = 600;
        assert_eq!(disk.round(), 90);
    }

    #[test]
    fn other_topics_keep_some_room_beside_what_is_spared() {
        let sizes = Sizes { max_bytes: 800 * MB, used_bytes: 100 * MB, free_bytes: 400 * MB };
        let above = |spared| {
            let found = Thresholds::default().next(&sizes).above_spared(&sizes, spared * MB);
            [found.target_bytes / MB, found.trigger_bytes / MB]
        };
        assert_eq!([100, 455, 490].map(above), [[425, 450], [480, 490], [515, 515]]);
    }
}
