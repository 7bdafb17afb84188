//! Repairs a log from a second one, which has the same history, but its own segments and its own rounds of compaction.

use super::*;
use crate::directory_files::boot::{BootRecord, Origin};
use crate::runtime::{Change, DiskWatcher};
use crate::system::boot_id;
use crate::verify::Verifier;
use crate::{BackupTransactions, Download, Excerpt, LogFiles, Selection, SourceKind, Survey, back_up};
use std::collections::BTreeSet;
use std::io;
use std::path::PathBuf;
use std::sync::atomic::AtomicI64;
use std::time::{Duration, UNIX_EPOCH};

#[derive(Clone, Debug)]
enum Step {
    /// A producer, or none for -1, and keys with a value or without one.
    Write(i64, Vec<(u8, bool)>),
    End(i64, TransactionEnd),
    /// Compacts the first or the second log.
    Clean(usize),
    Elect,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Fault {
    Remove,
    RemoveWithIndexes,
    Cut,
    Overwrite,
}

type Faults = Vec<(Fault, prop::sample::Index, prop::sample::Index)>;
/// The key of each offset, and whether it has a value.
type Records = BTreeMap<i64, (u8, bool)>;

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let records = prop::collection::vec((0..12_u8, prop::bool::weighted(0.7)), 1..3);
    let end = prop::sample::select(vec![TransactionEnd::Commit, TransactionEnd::Abort]);
    let step = prop_oneof![
        12 => (-1..2_i64, records).prop_map(|(id, records)| Step::Write(id, records)),
        6 => (0..2_i64, end).prop_map(|(id, end)| Step::End(id, end)),
        3 => (0..2_usize).prop_map(Step::Clean),
        1 => Just(Step::Elect),
    ];
    prop::collection::vec(step, 20..70)
}

fn faults() -> impl Strategy<Value = Faults> {
    let fault = prop::sample::select(vec![Fault::Remove, Fault::RemoveWithIndexes, Fault::Cut, Fault::Overwrite]);
    prop::collection::vec((fault, any::<prop::sample::Index>(), any::<prop::sample::Index>()), 1..4)
}

/// Writes both logs, and ends all transactions.
fn write(disks: &[Disk; 2], steps: Vec<Step>) -> [(DataDirectory, Arc<Log>); 2] {
    let (logs, mut epoch) = (disks.each_ref().map(open_and_lead), 0);
    for step in steps.into_iter().chain([0, 1].map(|id| Step::End(id, TransactionEnd::Abort))) {
        let producer_epoch = ProducerEpoch(0);
        let mut bytes = match step {
            Step::Write(id, records) => {
                let mut batch = BatchBuilder::new(Offset::ZERO);
                if id >= 0 {
                    batch = batch.producer(ProducerId(id), producer_epoch, Sequence(0)).transactional();
                }
                records.iter().for_each(|(key, has)| _ = batch.append(NOW, Some(&[*key]), has.then_some(b"x"), &[]));
                batch.build().to_vec()
            }
            Step::End(id, end) => {
                let producer_id = ProducerId(id);
                EndMarker { producer_id, producer_epoch, end, coordinator_epoch: 0, needs_new_epoch: false }
                    .build(NOW)
                    .to_vec()
            }
            Step::Clean(at) => {
                compact(&disks[at], &logs[at].0, &logs[at].1);
                continue;
            }
            Step::Elect => {
                epoch += 1;
                continue;
            }
        };
        bytes[..8].copy_from_slice(&logs[0].1.positions().log_end.offset.0.to_be_bytes());
        bytes[12..16].copy_from_slice(&i32::to_be_bytes(epoch));
        for (_, log) in &logs {
            log.lock().append_as_follower(&bytes, NOW).unwrap();
            commit_all(&mut log.lock());
        }
    }
    logs
}

fn compact(disk: &Disk, directory: &DataDirectory, log: &Arc<Log>) {
    // A damaged segment below the log start is not repaired. Retention would remove it first.
    if !log.may_have_damage() && log.compaction_backlog(disk.clock.now()).unwrap().is_some() {
        disk.clock.advance(Duration::from_secs(2));
        clean(disk, directory, log, &LIMITS);
    }
}

/// What a `read_committed` consumer gets.
fn committed(log: &Log) -> Records {
    let (mut next, mut found) = (log.log_start(), Records::new());
    assert!(log.producers().iter().all(|producer| producer.transaction_start.is_none()));
    while next < log.positions().log_end.offset {
        let bytes = bytes_of(&log.read(next, 0, Bound::LogEnd, Minimum::OneBatch).unwrap().slice.unwrap());
        let batch = BatchView::parse(&bytes).unwrap();
        let (info, mut records) = (batch.info(), batch.records(1 << 20).unwrap());
        next = info.next_offset();
        let is_aborted = log.aborted_between(info.base_offset, next).iter().any(|(id, _)| *id == info.producer_id);
        while let Some(record) = records.next_record().filter(|_| !is_aborted && !info.attributes.is_control()) {
            let record = record.unwrap();
            found.insert(
                info.base_offset.0 + i64::from(record.offset_delta),
                (record.key.unwrap()[0], record.value.is_some()),
            );
        }
    }
    found.split_off(&log.log_start().0)
}

/// The records that no compaction removes.
fn lasting(disk: &Disk, mut records: Records) -> Records {
    let newest = BTreeMap::from_iter(records.iter().map(|(offset, (key, _))| (*key, *offset)));
    records
        .retain(|offset, (key, has_value)| disk.config.compaction.is_none() || (*has_value && newest[key] == *offset));
    records
}

/// The base offsets of the batches with records that precede all damage of their files.
fn intact_offsets(files: &[PathBuf]) -> BTreeSet<Offset> {
    let of_file = |path| {
        let bytes = fs::read(path).unwrap();
        let intact = BatchView::parse_all(&bytes).take_while(BatchView::verify_crc).map(|batch| *batch.info());
        Vec::from_iter(intact.filter(|batch| batch.record_count > 0).map(|batch| batch.base_offset))
    };
    files.iter().flat_map(of_file).collect()
}

fn inflict(disk: &Disk, faults: &Faults) {
    // As after the start of a broker.
    fs::write(disk.root.path().join(crate::layout::epochs_mark::FILE_NAME), "").unwrap();
    let files = disk.files(".log");
    for (fault, file, at) in faults {
        let path = file.get(&files);
        let mut bytes = fs::read(path).unwrap_or_default();
        let Some(at) = (!bytes.is_empty()).then(|| at.index(bytes.len())) else { continue };
        match fault {
            Fault::Cut => bytes.truncate(at),
            Fault::Overwrite => bytes.iter_mut().skip(at).take(100).for_each(|byte| *byte ^= 0x55),
            Fault::Remove | Fault::RemoveWithIndexes => {
                let endings = ["log", "index", "timeindex", "txnindex", "snapshot"];
                let count = if *fault == Fault::Remove { 1 } else { endings.len() };
                endings[..count].iter().for_each(|ending| _ = fs::remove_file(path.with_extension(ending)));
                continue;
            }
        }
        fs::write(path, bytes).unwrap();
    }
}

/// The second log, as far as it has been uploaded.
struct Source {
    files: LogFiles,
    kind: SourceKind,
    end: Offset,
}

impl Source {
    fn download(&self, files: &LogFiles, selection: Selection) -> Download {
        let (mut copy, mut cursor) = (files.begin_download(selection, None).unwrap(), None);
        while let Some(from) = copy.selection.next_read().filter(|from| *from < self.end)
            && let Excerpt::Batches(bytes, next) = self.files.read_intact(from, cursor).unwrap()
        {
            let uploaded = BatchView::parse_all(&bytes).filter(|batch| batch.info().base_offset < self.end);
            copy.append(&Vec::from_iter(uploaded.flat_map(|batch| batch.bytes()).copied()), next.offset.min(self.end))
                .unwrap();
            cursor = Some(next);
        }
        copy
    }

    /// The longest copy of each hole.
    fn copies(&self, files: &LogFiles, survey: &Survey) -> Vec<Download> {
        let longest = |hole: &Range<Offset>| {
            let ways = survey.select_for(hole, self.kind, Some(Offset::ZERO)).into_iter().rev();
            ways.map(|selection| self.download(files, selection)).max_by_key(|copy| copy.selection.end())
        };
        survey.all_holes().iter().filter_map(longest).filter(|copy| copy.selection.end().is_some()).collect()
    }

    /// Opens the log, and closes it again to put in copies for its damage. Returns it if it has none.
    fn repair(
        &self,
        disk: &Disk,
        directory: &DataDirectory,
        before_change: impl Fn(),
    ) -> Result<Option<Arc<Log>>, Error> {
        let log =
            disk.open_log(directory).inspect_err(|error| assert!(error.is_damage(), "{error}")).ok().map(Arc::new);
        if log.as_ref().inspect(|log| check_all(log)).is_some_and(|log| log.damage().is_empty()) {
            return Ok(log);
        }
        let files = directory.log_files(&partition(), &disk.config);
        let copies = self.copies(&files, &files.survey(log.as_deref())?);
        log.iter().try_for_each(|one| directory.close_damaged_log(one, log.as_slice()))?;
        before_change();
        copies.iter().try_for_each(|copy| directory.replace_damage((&partition(), disk.id), &disk.config, copy))?;
        Ok(None)
    }
}

/// Allows so many more changes.
#[derive(Debug)]
struct Crash(AtomicI64);

impl DiskWatcher for Crash {
    fn before(&self, _: &Change<'_>) -> io::Result<()> {
        if self.0.fetch_sub(1, Ordering::Relaxed) > 0 { Ok(()) } else { Err(io::Error::other("crashed")) }
    }
}

fn backup_of(disk: &Disk) -> Disk {
    disk.format();
    fs::create_dir_all(disk.root.path().join("__cluster_metadata-0")).unwrap();
    let copy = Disk {
        config: disk.config.clone(),
        tuning: disk.tuning,
        clock: disk.clock.clone(),
        id: disk.id,
        ..Disk::new(0)
    };
    back_up(disk.root.path(), copy.root.path(), UNIX_EPOCH, BackupTransactions::MayBeSplit).unwrap();
    copy
}

fn disks(is_compacted: bool) -> [Disk; 2] {
    [500, 700].map(if is_compacted { Disk::compacted } else { Disk::unmapped })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn a_copy_repairs_any_damage_even_if_the_first_attempt_crashes(
        (steps, faults, is_compacted) in (steps(), faults(), any::<bool>()),
        (log_start, changes, is_backed_up) in (prop::option::weighted(0.2, 0..12_i64), 0..100_i64, any::<bool>()),
    ) {
        let disks @ [disk, _] = &disks(is_compacted);
        let [(directory, log), (other, _open)] = write(disks, steps);
        log_start.iter().for_each(|start| _ = log.advance_log_start(Offset(*start)));
        let (expected, start, end) = (lasting(disk, committed(&log)), log.log_start(), log.positions().log_end.offset);
        directory.close(&[log]).unwrap();
        let written = intact_offsets(&disk.files(".log")).split_off(&start);
        inflict(disk, &faults);
        // No checksum covers the offset of a batch.
        let intact = &written & &intact_offsets(&disk.files(".log"));
        let source = Source { files: other.log_files(&partition(), &disk.config), kind: SourceKind::OwnBucket, end };
        let crash = Arc::new(Crash(AtomicI64::new(i64::MAX)));
        let mut directory = disk.open_watched(crash.clone()).unwrap();
        if let Err(error) = source.repair(disk, &directory, || crash.0.store(changes, Ordering::Relaxed)) {
            prop_assert!(error.to_string().contains("crashed"), "{}", error);
        }
        crash.0.store(i64::MAX, Ordering::Relaxed);
        let backup = (is_backed_up && !disk.files(exchange::FILE_NAME).is_empty()).then(|| {
            directory.save_boot_record(Vec::new).unwrap();
            backup_of(disk)
        });
        backup.iter().for_each(|backup| directory = backup.open_directory());
        let (set_aside, disk) = (disk.files(".lost"), backup.as_ref().unwrap_or(disk));
        // Missing first segments show only when the rest is whole.
        let repaired = (0..3).find_map(|_| source.repair(disk, &directory, || ()).unwrap());
        let mut log = repaired.unwrap_or_else(|| {
            let (log, skipped) = skip(disk, &directory, None);
            assert_eq!(skipped, [], "only the end of the log was uncertain");
            Arc::new(log)
        });
        prop_assert!(intact.is_subset(&intact_offsets(&[disk.files(".log"), disk.files(".lost"), set_aside].concat())));
        for _ in 0..2 {
            check_all(&log);
            prop_assert_eq!((log.damage(), log.log_start(), log.positions().log_end.offset), (Vec::new(), start, end));
            prop_assert_eq!(&lasting(disk, committed(&log)), &expected);
            commit_all(&mut log.lock());
            compact(disk, &directory, &log);
            directory.close(&[log]).unwrap();
            (directory, log) = disk.open();
        }
    }

    #[test]
    fn no_damage_of_a_backup_passes_for_an_unfinished_write(
        (steps, faults, is_compacted, has_lost_power) in (steps(), faults(), any::<bool>(), any::<bool>()),
        lost in prop::sample::subsequence(vec!["klamm.epochs", "recovery-point-offset-checkpoint", "cleaner-offset-checkpoint"], 0..=3),
    ) {
        let disks @ [original, _] = &disks(is_compacted);
        let [(running, log), (other, _open)] = write(disks, steps);
        // Only a compaction has written checkpoints.
        let boot = BootRecord { boot_id: boot_id().filter(|_| !has_lost_power).unwrap_or("old".into()), origin: Origin::Here, failed: BTreeMap::new() };
        boot.write(running.disk(), &original.root.path().join("klamm.boot")).unwrap();
        let (expected, end) = (lasting(original, committed(&log)), log.positions().log_end.offset);
        let disk = &backup_of(&backup_of(original));
        let count_problems = || Verifier::open(disk.root.path()).unwrap().verify(&partition(), &mut |_| ()).problems;
        prop_assert_eq!(count_problems(), 0);
        let intact = intact_offsets(&disk.files(".log"));
        inflict(disk, &faults);
        lost.iter().for_each(|name| _ = fs::remove_file(disk.root.path().join(name)));
        prop_assert!(count_problems() > 0 || intact == intact_offsets(&disk.files(".log")));
        let source = Source { files: other.log_files(&partition(), &disk.config), kind: SourceKind::OwnBucket, end };
        let directory = disk.open_directory();
        let opened = Vec::from_iter(disk.open_log(&directory).map(Arc::new));
        directory.save_boot_record(|| opened.clone()).unwrap();
        drop((opened, directory));
        let directory = disk.open_directory();
        let repaired = (0..3).find_map(|_| source.repair(disk, &directory, || ()).unwrap());
        let log = repaired.unwrap_or_else(|| Arc::new(skip(disk, &directory, None).0));
        prop_assert_eq!((lasting(disk, committed(&log)), log.positions().log_end.offset), (expected, end));
    }

    #[test]
    fn a_skip_after_a_partial_copy_gives_up_only_the_rest(
        (steps, faults, uploaded) in (steps(), faults(), any::<prop::sample::Index>()),
    ) {
        let disks @ [disk, _] = &disks(false);
        let [(directory, log), (other, _open)] = write(disks, steps);
        let (mut expected, end) = (committed(&log), Offset(*uploaded.get(&Vec::from_iter(read_each(&log).0.into_keys()))));
        directory.close(&[log]).unwrap();
        let first = disk.files(".log").remove(0);
        inflict(disk, &faults.into_iter().filter(|(fault, ..)| *fault != Fault::RemoveWithIndexes).collect());
        fs::File::options().append(true).create(true).open(first).unwrap();
        let source = Source { files: other.log_files(&partition(), &disk.config), kind: SourceKind::Replica, end };
        let directory = disk.open_directory();
        let intact = source.repair(disk, &directory, || ()).unwrap();
        let (log, skipped) = match try_skip(disk, &directory, intact, UnknownOutcomes::Refuse) {
            Err(Error::UnknownOutcome(at)) if at >= end => return Ok(()),
            other => other.unwrap(),
        };
        prop_assert!(skipped.iter().all(|offsets| offsets.start >= end), "{:?} below {}", skipped, end);
        expected.retain(|offset, _| !skipped.iter().any(|offsets| offsets.contains(&Offset(*offset))));
        prop_assert_eq!(committed(&log), expected);
    }
}

#[test]
fn a_copy_from_before_a_restore_must_share_a_later_batch() {
    for diverges in [false, true] {
        let disks @ [disk, _] = &disks(false);
        let [(directory, log), (other, copy)] = disks.each_ref().map(open_and_lead);
        for at in 0..20 {
            append(&log, &[batch(1, 50)]);
            append(&copy, &[batch(1, if diverges && at > 5 { 51 } else { 50 })]);
        }
        directory.close(&[log]).unwrap();
        fs::remove_file(&disk.files(".log")[1]).unwrap();
        let files = other.log_files(&partition(), &disk.config);
        let (source, directory) =
            (Source { files, kind: SourceKind::ForeignBucket, end: Offset(20) }, disk.open_directory());
        let repaired = (0..2).find_map(|_| source.repair(disk, &directory, || ()).unwrap());
        assert_eq!(repaired.is_none(), diverges);
    }
}

#[test]
fn a_log_that_is_closed_for_a_repair_keeps_its_start() {
    let disk = Disk::unmapped(500);
    let (directory, log) = open_and_lead(&disk);
    log.lock().assign_epoch(LeaderEpoch(0)).unwrap();
    (0..20).for_each(|_| drop(append(&log, &[batch(1, 50)])));
    directory.close_damaged_log(&log, std::slice::from_ref(&log)).unwrap();
    fs::remove_file(&disk.files(".log")[0]).unwrap();
    assert!(matches!(disk.open_log(&directory), Err(Error::SegmentsMissing { .. })));
}

#[test]
fn a_skip_opens_a_log_that_has_lost_records_on_both_sides_of_its_recovery_point() {
    let disk = Disk::unmapped(5000);
    let (directory, log) = open_and_lead(&disk);
    append(&log, &[batch(2, 50)]);
    log.flush_and_move_recovery_point().unwrap();
    append(&log, &[batch(2, 50)]);
    directory.checkpoint(&[log]).unwrap();
    drop(directory);
    fs::write(&disk.files(".log")[0], "").unwrap();
    assert_eq!(skip(&disk, &disk.open_directory(), None).0.positions().log_end.offset, Offset(4));
}
