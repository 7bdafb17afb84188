//! Kills and power failures after each change that logs make to the disk. The logs open and contain all durable records, without duplicates
//! and in order. Indexes, producer state and transactions match the records.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use klamm::internal::record::{BatchInfo, BatchView, EndMarker, TransactionEnd};
use klamm::internal::runtime::{Clock, Disk};
use klamm::internal::storage::{Bound, Log, Minimum, Outcome, SetAside, Slice, Verifier};
use klamm::internal::types::{LeaderEpoch, Offset, ProducerId, TimestampMs};
use tempfile::TempDir;

use super::image::{self, Crash};
use super::recorder::{Event, Recorder};
use super::workload::{self, BEGIN, DiskErrors, PartitionHistory, Workload};
use super::{at_each_point, memory_directory, point, rounds};
use crate::support::files::directory::contents;
use crate::support::random::{Random, seed};

/// The length of the workload in changes and syncs.
const EVENTS: usize = 1_200;
/// The leader epoch after a crash.
const AFTERWARDS: LeaderEpoch = LeaderEpoch(1_000_000);

#[test]
fn logs_survive_kills_and_power_failures_after_each_change() {
    let seed = seed();
    let root = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
    let recorder = Recorder::new(root.path());
    let histories = Workload::new(root.path(), &recorder, recorder.disk(), DiskErrors::Unexpected, seed).run(EVENTS);
    let events = recorder.take();
    let (rounds, checked) = (rounds(1), AtomicUsize::new(0));
    at_each_point(events.len(), seed, |at| {
        for round in 0..rounds {
            for crash in [Crash::Kill, Crash::PowerCut] {
                let stream = (at * rounds + round) as u64 * 2 + u64::from(crash == Crash::PowerCut);
                CrashCheck::new(&histories, at, crash).check(&events, &mut Random::new(seed, 1 + stream));
                checked.fetch_add(1, Ordering::Relaxed);
            }
        }
    });
    let (syncs, batches) = (
        events.iter().filter(|event| matches!(event, Event::Sync { .. })).count(),
        histories.iter().map(|history| history.batches.len()).sum::<usize>(),
    );
    println!(
        "{} changes and {syncs} syncs of {} partitions with {batches} batches; {} crashes survived",
        events.len() - syncs,
        histories.len(),
        checked.load(Ordering::Relaxed)
    );
}

#[test]
fn a_flipped_bit_or_a_lost_first_segment_does_not_pass_for_a_power_failure() {
    let seed = seed();
    let root = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
    let recorder = Recorder::new(root.path());
    let histories = Workload::new(root.path(), &recorder, recorder.disk(), DiskErrors::Unexpected, seed).run(EVENTS);
    let (events, refusals) = (recorder.take(), AtomicUsize::new(0));
    at_each_point(events.len(), seed, |at| {
        let random = &mut Random::new(seed, 1 + at as u64);
        let history = random.pick(&histories);
        let durable = history.start_at(at)..history.durable_at(at);
        if !history.exists_at(at) || durable.is_empty() {
            return;
        }
        let image = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
        image::make(&events[..at], None, Crash::PowerCut, random, image.path());
        let folder = image.path().join(history.partition.to_string());
        let Some(fault) = damage(&folder, history, durable.end, random) else { return };
        let case = format!("KLAMM_TEST_POINT={at}: {fault}");
        let problems = problems(image.path());
        // The verifier's file names a version without a journal.
        std::fs::remove_file(image.path().join("meta.properties")).expect("the image can be changed");
        let directory = workload::open_directory(image.path(), Disk::system()).expect("the directory opens");
        match workload::open_log(&directory, history, &Clock::manual(BEGIN)) {
            Ok(log) => {
                let proven = history.proven_at(at);
                assert!(log.positions().log_end.offset >= proven, "{case}: a checkpoint had seen {proven} synced");
                // Above that, zeros can pass for an unfinished write, so the later records need only be listed.
                let aside = SetAside::directories(image.path()).expect("the image can be read");
                let ends = aside.iter().filter(|one| fault.starts_with("zeros") && one.partition == history.partition);
                let ends = ends.map(|one| one.extent().expect("the image can be read").0.end);
                assert!(
                    log.log_start() <= durable.start
                        && ends.fold(log.positions().log_end.offset, Offset::max) >= durable.end,
                    "{case}: {durable:?} were durable, but {:?}",
                    log.positions()
                )
            }
            Err(error) => {
                // The verifier only notes a leader epoch that its unsynced file lacks.
                let is_in_epoch = (12..16).any(|byte| fault.contains(&format!("byte {byte} ")));
                assert!(error.is_damage() && (is_in_epoch || !problems.is_empty()), "{case}: {error}");
                refusals.fetch_add(1, Ordering::Relaxed);
            }
        }
    });
    assert!(refusals.into_inner() > 0 || point().is_some());
}

/// Removes the first segment or all, or flips a bit or writes zeros in a batch that ends before `end`. `None` if nothing could show that.
fn damage(folder: &Path, history: &PartitionHistory, end: Offset, random: &mut Random) -> Option<String> {
    let mut segments = Vec::from_iter(contents(folder));
    segments.retain(|(path, _)| path.extension().is_some_and(|ending| ending == "log"));
    if random.one_in(8) {
        std::fs::read(folder.join("leader-epoch-checkpoint")).ok().filter(|epochs| epochs.starts_with(b"0\n"))?;
        segments.iter().for_each(|(path, _)| std::fs::remove_file(path).expect("the image can be changed"));
        return Some("no segments".into());
    }
    if random.one_in(3) && segments.len() > 1 {
        std::fs::read(folder.join("leader-epoch-checkpoint")).ok().filter(|epochs| epochs.starts_with(b"0\n"))?;
        std::fs::remove_file(&segments[0].0).expect("the image can be changed");
        // If the power has failed during its replacement, both copies of the epochs would be gone.
        let is_torn =
            std::fs::read(folder.join("klamm.checksums")).is_ok_and(|copy| copy.is_empty() || copy.contains(&0));
        if random.one_in(2) && !is_torn && segments[1].0 < folder.join(format!("{:020}.log", end.0)) {
            std::fs::remove_file(folder.join("leader-epoch-checkpoint")).expect("the image can be changed");
            return Some("no first segment, and no epochs".into());
        }
        return Some("no first segment".into());
    }
    let batch = history.batches.iter().rev().filter(|batch| batch.end() < end).nth(random.below(10))?;
    // No checksum covers the first bytes.
    let reach = if random.one_in(3) { 21 } else { batch.bytes.len() };
    let is_batch = |found: &[u8]| found[..8] == batch.base.0.to_be_bytes() && found[16..] == batch.bytes[16..];
    segments.into_iter().rev().find_map(|(path, mut bytes)| {
        let (start, inside) = (bytes.windows(batch.bytes.len()).position(is_batch)?, random.below(reach));
        if random.one_in(4) {
            bytes[start + inside..start + batch.bytes.len()].fill(0);
            std::fs::write(path, bytes).expect("the image can be changed");
            return Some(format!("zeros from byte {inside} of the batch at {}", batch.base));
        }
        let byte = &mut bytes[start + inside];
        // A bit that is cleared can leave a sector of zeros.
        *byte = Some(*byte ^ (1 << random.below(8_usize))).filter(|flipped| *flipped != 0)?;
        std::fs::write(path, bytes).expect("the image can be changed");
        Some(format!("a flip in byte {inside} of the batch at {}", batch.base))
    })
}

/// A directory that is kept if the test fails at a point chosen with `KLAMM_TEST_POINT`.
struct Image(Option<TempDir>);

impl Image {
    fn path(&self) -> &Path {
        self.0.as_ref().expect("only drop() takes the directory").path()
    }
}

impl Drop for Image {
    fn drop(&mut self) {
        if std::thread::panicking() && point().is_some() {
            println!("files after the crash: {}", self.0.take().expect("drop() runs once").keep().display());
        }
    }
}

/// A crash after the first `at` events.
pub struct CrashCheck<'a> {
    histories: &'a [PartitionHistory],
    at: usize,
    crash: Crash,
    /// The last events before a second crash, during recovery, if there was one.
    recovery_events: RefCell<Vec<String>>,
}

impl<'a> CrashCheck<'a> {
    pub fn new(histories: &'a [PartitionHistory], at: usize, crash: Crash) -> CrashCheck<'a> {
        CrashCheck { histories, at, crash, recovery_events: RefCell::default() }
    }
}

impl CrashCheck<'_> {
    /// Makes an image of the crash and checks it.
    pub fn check(&self, events: &[Event], random: &mut Random) {
        let result = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| self.run(events, random)));
        if let Err(panic) = result {
            println!("KLAMM_TEST_POINT={}: {:?} after {:?}", self.at, self.crash, last(events, self.at));
            println!("and a crash during recovery after {:?}", self.recovery_events.take());
            std::panic::resume_unwind(panic);
        }
    }

    fn run(&self, events: &[Event], random: &mut Random) {
        let image = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
        image::make(&events[..self.at], events.get(self.at), self.crash, random, image.path());
        let image = Image(Some(image));
        verify(image.path());
        if !random.one_in(4) {
            self.check_image(image.path(), Disk::system());
            return verify(image.path());
        }
        // Crash during the recovery, too.
        let recorder = Recorder::new(image.path());
        let initial = recorder.count();
        self.check_image(image.path(), recorder.disk());
        let events = recorder.take();
        let at = initial + random.below(events.len() - initial + 1);
        let second = tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made");
        image::make(&events[..at], events.get(at), self.crash, random, second.path());
        let second = Image(Some(second));
        self.recovery_events.replace(last(&events, at));
        verify(second.path());
        // The first check appended records. They may exist, but need not.
        self.check_image(second.path(), Disk::system());
    }

    /// Opens the logs and compares them with the workload's history.
    pub fn check_image(&self, path: &Path, disk: Disk) {
        let clock = Clock::manual(TimestampMs(BEGIN.0 + 10_000_000));
        let directory = workload::open_directory(path, disk).expect("the directory opens");
        let existing: Vec<&PartitionHistory> =
            self.histories.iter().filter(|history| history.exists_at(self.at)).collect();
        for found in directory.partitions().expect("the partitions can be listed") {
            let known = existing.iter().find(|history| history.partition == found.topic_partition);
            if known.is_none_or(|history| found.topic_id.is_some_and(|id| id != history.id)) {
                directory.rename_stray_partition(&found, None).expect("the directory can be renamed");
            }
        }
        directory.delete_due(clock.now()).expect("deleted files can be removed");
        let mut logs = Vec::new();
        for history in existing {
            let log = workload::open_log(&directory, history, &clock)
                .unwrap_or_else(|e| panic!("{}: {e}", history.partition));
            logs.push((history, Arc::new(log)));
        }
        directory.save_boot_record(|| logs.iter().map(|(_, log)| log.clone()).collect()).expect("the disk works");
        logs.iter().for_each(|(history, log)| self.check_log(history, log, &clock));
        let logs: Vec<Arc<Log>> = logs.into_iter().map(|(_, log)| log).collect();
        directory.checkpoint(&logs).expect("the disk works");
        directory.close(&logs).expect("the directory closes cleanly");
    }

    fn check_log(&self, history: &PartitionHistory, log: &Log, clock: &Clock) {
        let positions = log.positions();
        let found = read_all(log, positions.log_start, positions.log_end.offset);
        let guaranteed = match self.crash {
            Crash::Kill => history.appended_at(self.at),
            Crash::PowerCut | Crash::Remount => history.durable_at(self.at),
        };
        assert!(
            positions.log_end.offset >= guaranteed,
            "{guaranteed} was durable, the log ends at {}",
            positions.log_end.offset
        );
        let start = history.start_at(self.at);
        assert!(positions.log_start <= start, "the log starts at {}, above {start}", positions.log_start);
        let ours = found.iter().take_while(|(info, _)| info.leader_epoch != AFTERWARDS).count();
        let (found, later) = found.split_at(ours);
        for (info, bytes) in found {
            let written = history.batches.iter().find(|batch| batch.base == info.base_offset);
            let written = written.unwrap_or_else(|| panic!("an unknown batch at {}", info.base_offset));
            assert!(written.began <= self.at, "a batch that was written after the crash");
            assert_eq!(bytes[16..], written.bytes[16..], "the batch at {} has changed", info.base_offset);
            // A crash can lose a new log start, but not restore the epochs below it.
            if info.base_offset >= history.largest_start_at(self.at) {
                assert_eq!(log.epoch_at(info.base_offset), Some(info.leader_epoch), "epoch at {}", info.base_offset);
            }
            let at = log.offset_for_timestamp(info.max_timestamp, Bound::LogEnd).expect("the index works");
            assert!(
                at.is_some_and(|record| record.offset <= info.last_offset()),
                "the time index does not find the batch"
            );
        }
        if later.is_empty() {
            self.continue_producing(history, log, found, clock);
        }
    }

    /// Producers without a response retry, and the others continue.
    fn continue_producing(&self, history: &PartitionHistory, log: &Log, found: &[(BatchInfo, Vec<u8>)], clock: &Clock) {
        workload::lead(log, AFTERWARDS).expect("the disk works");
        check_transactions(history, log, found);
        for producer in [ProducerId(0), ProducerId(1)] {
            let of_producer = |info: &BatchInfo| info.producer_id == producer;
            let there: Vec<&(BatchInfo, Vec<u8>)> = found.iter().filter(|(info, _)| of_producer(info)).collect();
            for (info, _) in there.iter().rev().take(5).rev() {
                let sent =
                    history.batches.iter().find(|batch| batch.base == info.base_offset).expect("the batch was checked");
                let outcome = workload::append(log, std::slice::from_ref(&sent.bytes), clock.now()).0;
                let is_known = matches!(outcome[0], Outcome::Duplicate { base_offset, .. } if base_offset == sent.base);
                assert!(is_known, "{outcome:?} for the batch at {}", sent.base);
            }
            let Some((last, _)) = there.last() else { continue };
            let next = history.batches.iter().find(|batch| of_producer(&batch.info) && batch.base > last.base_offset);
            if let Some(next) = next {
                let end = log.positions().log_end.offset;
                let outcome = workload::append(log, std::slice::from_ref(&next.bytes), clock.now()).0;
                let is_new = matches!(outcome[0], Outcome::Appended { base_offset, .. } if base_offset == end);
                assert!(is_new, "{outcome:?} for the lost batch, at {end}");
            }
        }
    }
}

/// Checks that `klamm log verify` takes nothing that a crash has left in a partition for damage.
fn verify(image: &Path) {
    let problems = problems(image);
    assert!(problems.is_empty(), "{problems:#?}");
}

/// The verifier's findings for the partitions with problems.
fn problems(image: &Path) -> Vec<String> {
    let properties = "klamm.format.version=3\nversion=1\ncluster.id=4L6g3nShT-eMCtK--X86sw\nnode.id=1\n";
    std::fs::write(image.join("meta.properties"), properties).expect("the image can be changed");
    let verifier = Verifier::open(image).expect("the directory can be verified");
    let mut all = Vec::new();
    for partition in verifier.partitions() {
        let mut events = Vec::new();
        let summary = verifier.verify(partition, &mut |event| events.push(format!("{event:?}")));
        all.extend(events.into_iter().filter(|_| summary.problems > 0));
    }
    all
}

fn last(events: &[Event], at: usize) -> Vec<String> {
    let short = |event: &Event| match event {
        Event::Write { id, position, bytes } => format!("Write {id} {position}+{}", bytes.len()),
        other => format!("{other:?}"),
    };
    events[at.saturating_sub(6)..at].iter().map(short).collect()
}

/// Compares the log's aborted and open transactions with the workload's, including records that are now below the log start.
fn check_transactions(history: &PartitionHistory, log: &Log, found: &[(BatchInfo, Vec<u8>)]) {
    let begins = found.first().map_or(log.positions().log_end.offset, |(info, _)| info.base_offset);
    let is_found = |base| found.binary_search_by_key(&base, |(info, _)| info.base_offset).is_ok();
    let (mut open, mut aborted) = (BTreeMap::new(), Vec::new());
    for written in history.batches.iter().filter(|written| written.base < begins || is_found(written.base)) {
        let (producer, batch) =
            (written.info.producer_id, BatchView::parse(&written.bytes).expect("the bytes are a batch"));
        match EndMarker::read(&batch).expect("the marker can be read") {
            Some(marker) => {
                let first = open.remove(&producer).filter(|_| marker.end == TransactionEnd::Abort);
                aborted.extend(first.map(|first| (producer, first, written.base)));
            }
            None if written.info.attributes.is_transactional() => _ = open.entry(producer).or_insert(written.base),
            None => {}
        }
    }
    // The log may forget where a transaction below the log start began. It then starts with its first remaining record.
    let first_found = |producer: ProducerId, range: Range<Offset>| {
        let batches = found.iter().map(|(info, _)| info).filter(|info| info.attributes.is_transactional());
        let mut of_producer = batches.filter(|info| info.producer_id == producer).map(|info| info.base_offset);
        of_producer.find(|base| range.contains(base))
    };
    let positions = log.positions();
    let stable = positions.last_stable.offset;
    let earliest = open.values().min().copied().unwrap_or(positions.log_end.offset).max(positions.log_start);
    let latest = open.iter().filter_map(|(id, first)| first_found(*id, *first..Offset(i64::MAX))).min();
    let latest = latest.unwrap_or(positions.log_end.offset).max(positions.log_start);
    assert!((earliest..=latest).contains(&stable), "{stable}, where {open:?} are open");
    let (mut next, mut reported) = (positions.log_start, BTreeSet::new());
    while next < stable {
        let read = log.read(next, 1, Bound::LastStable, Minimum::OneBatch).expect("the log can be read");
        reported.extend(read.aborted);
        next = found
            .iter()
            .map(|(info, _)| info.next_offset())
            .find(|end| *end > next)
            .expect("the log continues up to the last stable offset");
    }
    for (id, first, last) in &aborted {
        let can_be_read = |from: &Offset| positions.log_start < stable && *from < stable;
        let Some(from) = first_found(*id, *first..*last).filter(can_be_read) else { continue };
        let is_reported = reported.iter().any(|(of, begin)| of == id && (*first..=from).contains(begin));
        assert!(is_reported, "{id} aborted its records from {from} on, but the log reports {reported:?}");
    }
    for (id, begin) in &reported {
        let was_aborted = aborted.iter().any(|(of, first, last)| of == id && (*first..*last).contains(begin));
        assert!(was_aborted, "{id} did not abort its records from {begin} on: {aborted:?}");
    }
}

/// Reads all batches in a range of offsets, one at a time.
fn read_all(log: &Log, start: Offset, end: Offset) -> Vec<(BatchInfo, Vec<u8>)> {
    let mut found = Vec::new();
    let mut next = start;
    while next < end {
        let read = log.read(next, 1, Bound::LogEnd, Minimum::OneBatch).expect("the log can be read");
        let bytes = match read.slice.expect("there is a batch below the end") {
            Slice::Memory(bytes) => bytes.to_vec(),
            Slice::File(slice) => {
                let mut bytes = Vec::new();
                slice.read_into(&mut bytes).expect("the file can be read");
                bytes
            }
        };
        let view = BatchView::parse(&bytes).expect("a whole batch");
        assert!(view.verify_crc(), "the batch at {next} is intact");
        let info = view.info();
        assert_eq!(view.bytes().len(), bytes.len(), "one batch");
        let follows = info.base_offset == next || (found.is_empty() && info.base_offset < next);
        assert!(follows && info.next_offset() > next, "expected a batch at {next}, found {}", info.base_offset);
        next = info.next_offset();
        found.push((*info, bytes));
    }
    assert_eq!(next.max(start), end, "the last batch ends where the log does");
    found
}
