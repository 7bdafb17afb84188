//! Keeps a part of the disk free: the reserve, which users' records may not take.
//!
//! Invariants:
//! * an append of a user is refused if it would use the reserve. Internal topics, indexes, snapshots, checkpoints and the metadata log may
//!   use it, and do not ask here;
//! * the operating system is asked for free space when files are allocated, not for each append, and at most once in
//!   [`LOOK_INTERVAL_MS`] while space is short;
//! * the log has one line when a shortage begins, and one when it ends. It ends when the last refused append would fit, and at least
//!   [`RESUME_BYTES_MIN`] are free, so that it does not begin and end with each record;
//! * a shortage wakes retention. A directory whose [`SizeLimit`] refuses all records has one too.
//!
//! Called under the append lock of a log. No other lock is taken under the one here.

use super::size_limit::SizeLimit;
use crate::config::MaxSize;
use crate::runtime::logging::{debug, error, info};
use crate::runtime::{Disk, DiskMutex, Space, is_disk_full};
use crate::types::TimestampMs;
use std::io;
use std::path::{Path, PathBuf};

const LOOK_INTERVAL_MS: i64 = 250;
/// The pause after the operating system refused space that it had reported as free, as with quotas.
const REFUSED_INTERVAL_MS: i64 = 2000;
const RESUME_BYTES_MIN: u64 = 1 << 20;
/// The reserve is at most this fraction of the file system. Otherwise, small file systems would have no space for records.
const RESERVE_PART_MAX: u64 = 8;

/// The free space of a data directory's file system.
#[derive(Debug)]
pub struct DiskReserve {
    disk: Disk,
    path: PathBuf,
    reserve_bytes: u64,
    known: DiskMutex<SpaceState>,
    size_limit: SizeLimit,
}

#[derive(Debug, Default)]
struct SpaceState {
    /// Free bytes beyond the reserve, as last reported, minus what was granted since.
    free_bytes: u64,
    /// What the operating system reported last.
    space: Option<Space>,
    /// When the operating system was asked last.
    asked: Option<TimestampMs>,
    shortage: Option<Shortage>,
}

#[derive(Clone, Copy, Debug)]
struct Shortage {
    /// The shortage ends when this much is free beyond the reserve.
    resume_bytes: u64,
    /// The operating system is not asked again before this time.
    until: TimestampMs,
}

/// Permission to allocate disk space.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Grant {
    /// The granted size.
    pub(crate) bytes: u64,
    /// If the allocation succeeds, the shortage is over. The caller reports that with [`DiskReserve::record_allocation`].
    ends_shortage: bool,
}

impl DiskReserve {
    pub(crate) fn new(disk: Disk, path: &Path, reserve_bytes: u64) -> DiskReserve {
        DiskReserve {
            disk,
            path: path.to_owned(),
            reserve_bytes,
            known: DiskMutex::default(),
            size_limit: SizeLimit::new(None),
        }
    }

    pub(crate) fn with_max_size(mut self, max_size: Option<MaxSize>) -> DiskReserve {
        self.size_limit = SizeLimit::new(max_size);
        if self.size_limit.is_set() {
            let total_bytes = self.space().map_or(0, |space| space.total_bytes);
            self.size_limit.set_limit_bytes(self.size_limit.max_bytes(total_bytes).unwrap_or(u64::MAX));
        }
        self
    }

    pub fn size_limit(&self) -> &SizeLimit {
        &self.size_limit
    }

    /// Returns the directory, its `max_size` and the size of its file system, if it has a limit. Blocks on the disk.
    pub(crate) fn begin_measurement(&self) -> Option<(&Path, u64, u64)> {
        if !self.size_limit.is_set() {
            return None;
        }
        let total_bytes = self.space().map_or(0, |space| space.total_bytes);
        let max_bytes = self.size_limit.max_bytes(total_bytes)?;
        self.size_limit.begin_measurement();
        Some((&self.path, max_bytes, total_bytes))
    }

    /// Asks the operating system for the free space beyond the reserve; `None` if it reports no sizes.
    pub fn known_free_bytes(&self) -> Option<u64> {
        self.space().filter(|space| space.total_bytes > 0).map(|space| self.beyond_reserve(space))
    }

    /// Grants as much space as there is, between `needed` and `wanted` bytes.
    ///
    /// # Errors
    /// There is less than `needed`. The error is the same as for a full disk.
    pub(crate) fn request(&self, needed: u64, wanted: u64, now: TimestampMs) -> io::Result<Grant> {
        let mut known = self.known.lock();
        match known.shortage {
            Some(Shortage { until, .. }) if !is_past(until, now) => return Err(self.refusal()),
            Some(Shortage { resume_bytes, .. }) => {
                let free = self.refresh(&mut known, now);
                if free < resume_bytes.max(needed) {
                    let until = TimestampMs(now.0.saturating_add(LOOK_INTERVAL_MS));
                    known.shortage = Some(Shortage { resume_bytes, until });
                    return Err(self.refusal());
                }
            }
            None => {
                let is_old = known.asked.is_none_or(|asked| is_past(TimestampMs(asked.0 + LOOK_INTERVAL_MS), now));
                if is_old || known.free_bytes < wanted {
                    let free = self.refresh(&mut known, now);
                    if free < needed {
                        self.begin_shortage(&mut known, needed, now, LOOK_INTERVAL_MS);
                        return Err(self.refusal());
                    }
                }
            }
        }
        let bytes = wanted.min(known.free_bytes).max(needed);
        known.free_bytes = known.free_bytes.saturating_sub(bytes);
        self.size_limit.record_free(known.free_bytes);
        Ok(Grant { bytes, ends_shortage: known.shortage.is_some() })
    }

    /// Whether there is a shortage. Begins and ends one without an append, because a replica on a full disk gets none.
    pub fn is_short(&self, now: TimestampMs) -> bool {
        let space = self.space();
        let mut known = self.known.lock();
        let Some(free) = self.usable(space) else { return known.shortage.is_some() };
        match known.shortage {
            None if free == 0 => {
                known.space = space;
                self.begin_shortage(&mut known, 0, now, LOOK_INTERVAL_MS);
            }
            Some(Shortage { resume_bytes, until }) if is_past(until, now) && free >= resume_bytes => {
                known.shortage = None;
                known.asked = None;
                info!(path = %self.path.display(), "disk space available again; accepting records");
            }
            None | Some(_) => {}
        }
        known.shortage.is_some()
    }

    /// Whether a shortage has begun and not ended. Does not ask the operating system.
    pub fn has_shortage(&self) -> bool {
        self.known.lock().shortage.is_some()
    }

    /// The granted space was allocated.
    pub(crate) fn record_allocation(&self, grant: Grant) {
        if grant.ends_shortage && self.known.lock().shortage.take().is_some() {
            info!(path = %self.path.display(), "disk space available again; accepting records");
        }
    }

    /// The operating system refused `needed` bytes, although it had reported more free space.
    pub(crate) fn record_rejection(&self, needed: u64, now: TimestampMs) {
        self.begin_shortage(&mut self.known.lock(), needed, now, REFUSED_INTERVAL_MS);
    }

    fn begin_shortage(&self, known: &mut SpaceState, needed: u64, now: TimestampMs, pause_ms: i64) {
        let shortage =
            Shortage { resume_bytes: needed.max(RESUME_BYTES_MIN), until: TimestampMs(now.0.saturating_add(pause_ms)) };
        // Retention has decided a refusal for the limit itself, and has logged the cause.
        if known.shortage.replace(shortage).is_none() && !self.size_limit.refuses_all() {
            self.size_limit.wake_retention();
            let (free_bytes, reserve_bytes) =
                known.space.map_or((0, self.reserve_bytes), |space| (space.free_bytes, self.reserve_in(space)));
            error!(
                path = %self.path.display(), free_bytes, reserve_bytes,
                "disk full except for the reserve; rejecting records until there is space"
            );
        }
    }

    fn refresh(&self, known: &mut SpaceState, now: TimestampMs) -> u64 {
        known.asked = Some(now);
        known.space = self.space();
        // If the free space is unknown, a full disk is detected when writing.
        known.free_bytes = self.usable(known.space).unwrap_or(u64::MAX);
        known.free_bytes
    }

    /// What users' records may take.
    fn usable(&self, space: Option<Space>) -> Option<u64> {
        if self.size_limit.refuses_all() { Some(0) } else { space.map(|space| self.beyond_reserve(space)) }
    }

    fn reserve_in(&self, space: Space) -> u64 {
        self.reserve_bytes.min(space.total_bytes / RESERVE_PART_MAX)
    }

    /// Asks the operating system for the free space beyond the reserve.
    pub(crate) fn free_bytes(&self) -> u64 {
        self.space().map_or(0, |space| self.beyond_reserve(space))
    }

    fn space(&self) -> Option<Space> {
        let space = self.disk.space(&self.path);
        space
            .inspect_err(|error| debug!(path = %self.path.display(), %error, "could not determine the free disk space"))
            .ok()
    }

    fn beyond_reserve(&self, space: Space) -> u64 {
        space.free_bytes.saturating_sub(self.reserve_in(space))
    }

    pub(crate) fn refusal(&self) -> io::Error {
        let what = match self.reserve_bytes {
            _ if self.size_limit.refuses_producers() => "the data directory has reached its max_size",
            0 => "the disk is full",
            _ => "the disk is full except for its reserve",
        };
        let error = io::Error::new(io::ErrorKind::StorageFull, what);
        debug_assert!(is_disk_full(&error));
        error
    }
}

/// Whether `moment` has passed. Also true if the clock was set back by more than the longest pause.
fn is_past(moment: TimestampMs, now: TimestampMs) -> bool {
    now >= moment || now.0 < moment.0.saturating_sub(REFUSED_INTERVAL_MS)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::DiskWatcher;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    #[derive(Debug)]
    struct FakeDisk {
        free: AtomicU64,
        asked: AtomicU64,
    }

    impl DiskWatcher for FakeDisk {
        fn space(&self) -> Option<Space> {
            self.asked.fetch_add(1, Ordering::Relaxed);
            Some(Space { total_bytes: 1 << 40, free_bytes: self.free.load(Ordering::Relaxed) })
        }
    }

    const MIB: u64 = 1 << 20;

    fn reserve(free: u64, reserve: u64) -> (Arc<FakeDisk>, DiskReserve) {
        let fake = Arc::new(FakeDisk { free: AtomicU64::new(free), asked: AtomicU64::new(0) });
        let disk = Disk::watched(fake.clone());
        (fake, DiskReserve::new(disk, Path::new("/"), reserve))
    }

    fn granted(reserve: &DiskReserve, needed: u64, wanted: u64, now: i64) -> Option<u64> {
        let grant = reserve.request(needed, wanted, TimestampMs(now)).ok()?;
        reserve.record_allocation(grant);
        Some(grant.bytes)
    }

    #[test]
    fn the_reserve_is_never_granted() {
        let (disk, reserve) = reserve(100 * MIB, 64 * MIB);
        assert_eq!(granted(&reserve, 1, 30 * MIB, 0), Some(30 * MIB));
        disk.free.store(70 * MIB, Ordering::Relaxed);
        assert_eq!(granted(&reserve, 1, 30 * MIB, 0), Some(6 * MIB), "the rest");
        disk.free.store(64 * MIB, Ordering::Relaxed);
        assert_eq!(granted(&reserve, 1, 1, 0), None);
    }

    #[test]
    fn a_shortage_limits_the_number_of_queries_and_ends_when_there_is_space() {
        let (disk, reserve) = reserve(64 * MIB, 64 * MIB);
        assert!((0..1000).all(|i| granted(&reserve, 100, 100, i / 10).is_none()));
        assert_eq!(disk.asked.load(Ordering::Relaxed), 1);
        disk.free.store(64 * MIB + 1000, Ordering::Relaxed);
        assert_eq!(granted(&reserve, 100, 100, 300), None, "too little to end the shortage");
        disk.free.store(70 * MIB, Ordering::Relaxed);
        assert_eq!(granted(&reserve, 100, 100, 301), None, "not asked again yet");
        assert_eq!(granted(&reserve, 100, 100, 600), Some(100));
        assert!(reserve.known.lock().shortage.is_none());
    }

    #[test]
    fn a_check_begins_and_ends_a_shortage_without_appends() {
        let (disk, reserve) = reserve(70 * MIB, 64 * MIB);
        let is_short = |free: u64, now: i64| {
            disk.free.store(free, Ordering::Relaxed);
            reserve.is_short(TimestampMs(now))
        };
        assert!(!is_short(70 * MIB, 0));
        assert!(is_short(64 * MIB, 1000));
        assert!(is_short(64 * MIB + 1000, 2000), "too little to end the shortage");
        assert!(!is_short(70 * MIB, 3000));
        assert_eq!(granted(&reserve, 100, 100, 3000), Some(100));
    }

    #[test]
    fn with_much_free_space_the_system_is_asked_at_intervals() {
        let (disk, reserve) = reserve(1 << 30, MIB);
        assert!((0..1000).all(|i| granted(&reserve, 100, 100, i) == Some(100)));
        assert_eq!(disk.asked.load(Ordering::Relaxed), 4);
    }

    #[test]
    fn a_shortage_lasts_until_the_refused_append_would_fit() {
        let (disk, reserve) = reserve(64 * MIB, 64 * MIB);
        assert_eq!(granted(&reserve, 5 * MIB, 5 * MIB, 0), None);
        disk.free.store(67 * MIB, Ordering::Relaxed);
        assert_eq!(granted(&reserve, 100, 100, 300), None);
        disk.free.store(69 * MIB, Ordering::Relaxed);
        assert_eq!(granted(&reserve, 100, 100, 600), Some(100));
    }

    #[test]
    fn after_a_refused_allocation_there_is_a_longer_pause_even_if_the_clock_is_set_back() {
        let (disk, reserve) = reserve(1 << 30, MIB);
        assert_eq!(granted(&reserve, 100, 100, 10_000), Some(100));
        reserve.record_rejection(100, TimestampMs(10_000));
        assert_eq!(granted(&reserve, 100, 100, 11_999), None);
        assert_eq!(disk.asked.load(Ordering::Relaxed), 1);
        let grant = reserve.request(100, 100, TimestampMs(12_000)).unwrap();
        assert!(reserve.known.lock().shortage.is_some(), "only a successful allocation ends it");
        reserve.record_allocation(grant);
        assert!(reserve.known.lock().shortage.is_none());
        reserve.record_rejection(100, TimestampMs(12_000));
        assert_eq!(granted(&reserve, 100, 100, 5000), Some(100));
    }

    #[test]
    fn the_reserve_of_a_small_file_system_is_an_eighth_of_it() {
        let directory = tempfile::tempdir().unwrap();
        let disk = Disk::system();
        let space = disk.space(directory.path()).unwrap();
        let reserve = DiskReserve::new(disk, directory.path(), u64::MAX);
        let free = reserve.refresh(&mut reserve.known.lock(), TimestampMs(0));
        assert!(free.abs_diff(space.free_bytes.saturating_sub(space.total_bytes / 8)) < space.total_bytes / 8);
    }
}
