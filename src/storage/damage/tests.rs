mod copies;

use super::*;
use crate::record::{BatchBuilder, BatchView, EndMarker, TransactionEnd};
use crate::segment::gaps;
use crate::tests::compaction::{LIMITS, clean};
use crate::tests::{Disk, NOW, append, batch, bytes_of, commit_all, open_and_lead, partition};
use crate::types::{LeaderEpoch, ProducerEpoch, ProducerId, Sequence};
use crate::verify::tests::findings;
use crate::verify::{Finding, Severity};
use crate::{Bound, DataDirectory, Minimum, SetAside, UnknownOutcomes};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::atomic::Ordering;

const END: i64 = 60;

/// For each offset that can be read, all that a read returns, by base offset. Empty batches are left out.
fn read_each(log: &Log) -> (BTreeMap<i64, Vec<u8>>, Vec<i64>) {
    let (mut batches, mut refused) = (BTreeMap::new(), Vec::new());
    for offset in 0..log.positions().log_end.offset.0 {
        let Ok(found) = log.read(Offset(offset), 1 << 20, Bound::LogEnd, Minimum::OneBatch) else {
            refused.push(offset);
            continue;
        };
        let bytes = bytes_of(&found.slice.unwrap());
        assert_eq!(BatchView::parse_all(&bytes).map(|one| one.bytes().len()).sum::<usize>(), bytes.len());
        let filled = BatchView::parse_all(&bytes).filter(|one| one.info().record_count > 0);
        batches.extend(filled.map(|one| (one.info().base_offset.0, one.bytes().to_vec())));
    }
    (batches, refused)
}

/// Two records, of which one has a batch with this offset as its value.
fn with_nested_batch(offset: i64) -> bytes::Bytes {
    let nested = BatchBuilder::new(Offset(offset)).append(NOW, None, None, &[]).build();
    BatchBuilder::new(Offset::ZERO).append(NOW, None, Some(&nested), &[]).append(NOW, None, None, &[]).build()
}

/// Whether each record of a transaction is committed, as a replica finds that has only the batches. The index and the producers must agree.
fn outcomes(log: &Log) -> BTreeMap<i64, Option<TransactionEnd>> {
    let (mut ends, mut outcomes) = (BTreeMap::new(), BTreeMap::new());
    assert!(log.positions().log_end.offset.0 <= END);
    for offset in (0..log.positions().log_end.offset.0).rev() {
        let bytes = bytes_of(&log.read(Offset(offset), 0, Bound::LogEnd, Minimum::OneBatch).unwrap().slice.unwrap());
        let batch = BatchView::parse(&bytes).unwrap();
        let id = batch.info().producer_id;
        if let Some(marker) = EndMarker::read(&batch).unwrap() {
            ends.insert(id, marker.end);
        } else if batch.info().record_count > 0 && batch.info().base_offset.0 == offset {
            let is_listed = log.aborted_between(Offset(offset), Offset(offset + 1)).iter().any(|(one, _)| *one == id);
            assert_eq!(is_listed, ends.get(&id) == Some(&TransactionEnd::Abort), "offset {offset}");
            let is_open = log
                .producers()
                .iter()
                .any(|one| one.id == id && one.transaction_start.is_some_and(|first| first.0 <= offset));
            assert_eq!(is_open, !ends.contains_key(&id), "offset {offset}");
            outcomes.insert(offset, ends.get(&id).copied());
        }
    }
    outcomes
}

/// Each step has a producer, which commits for 0, aborts for 1, and otherwise writes a record.
fn append_transactions(log: &Log, steps: Vec<(i64, usize)>) {
    for (offset, (id, step)) in (0_u8..).zip(steps) {
        let (producer_id, producer_epoch) = (ProducerId(id), ProducerEpoch(3));
        let mut records =
            BatchBuilder::new(Offset::ZERO).producer(producer_id, producer_epoch, Sequence(0)).transactional();
        let mut bytes = match [TransactionEnd::Commit, TransactionEnd::Abort].get(step) {
            Some(&end) => EndMarker { producer_id, producer_epoch, end, coordinator_epoch: 0, needs_new_epoch: false }
                .build(NOW)
                .to_vec(),
            None => records.append(NOW, Some(&[offset]), Some(b"x"), &[]).build().to_vec(),
        };
        bytes[7] = offset;
        bytes[12..16].fill(0);
        log.lock().append_as_follower(&bytes, NOW).unwrap();
    }
    commit_all(&mut log.lock());
}

pub(crate) fn check_all(log: &Log) {
    std::iter::successors(Some(Offset::ZERO), |offset| log.check_segment(*offset).unwrap()).for_each(drop);
}

fn skip(disk: &Disk, directory: &DataDirectory, log: Option<Arc<Log>>) -> (Log, Vec<Range<Offset>>) {
    try_skip(disk, directory, log, UnknownOutcomes::Refuse).unwrap()
}

fn try_skip(
    disk: &Disk,
    directory: &DataDirectory,
    log: Option<Arc<Log>>,
    unknown: UnknownOutcomes,
) -> Result<(Log, Vec<Range<Offset>>), Error> {
    let known =
        log.map(|log| directory.close_damaged_log(&log, std::slice::from_ref(&log)).map(|()| log.damage()).unwrap());
    let skipped = directory.skip_damage((&partition(), disk.id), &disk.config, &known.unwrap_or_default(), unknown)?;
    Ok((disk.open_log(directory).unwrap(), skipped))
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn no_reader_gets_wrong_bytes_and_a_repair_or_a_skip_keeps_all_other_records(
        (file, at) in any::<(prop::sample::Index, prop::sample::Index)>(),
        mask in prop_oneof![(0..8).prop_map(|bit| vec![1_u8 << bit]), prop::collection::vec(1..=255_u8, 200)],
        (has_copy, restarts) in any::<(bool, bool)>(),
    ) {
        let disk = Disk::unmapped(1000);
        let (mut directory, log) = open_and_lead(&disk);
        log.lock().assign_epoch(LeaderEpoch(3)).unwrap();
        (0..END / 2).for_each(|at| drop(append(&log, &[if mask.len() == 1 { with_nested_batch(2 * at + 3) } else { batch(2, 20) }])));
        let (mut expected, _) = read_each(&log);
        let path = file.get(&disk.files(".log")).clone();
        let good = fs::read(&path).unwrap()[..crate::tests::logical_bytes(&path) as usize].to_vec();
        let at = at.index(good.len());
        let wrong: Vec<_> = good[at..].iter().zip(&mask).map(|(byte, mask)| byte ^ mask).collect();
        fs::File::options().write(true).open(&path).unwrap().write_all_at(&wrong, at as u64).unwrap();
        check_all(&log);
        let (read, refused) = read_each(&log);
        let Some(damage) = log.damage().pop() else {
            prop_assert_eq!(read, expected);
            return Ok(());
        };
        let Range { start, end } = damage.offsets();
        prop_assert!(end.0 - start.0 <= if mask.len() == 1 { 2 } else { 6 }, "{:?}", damage);
        prop_assert_eq!(refused, Vec::from_iter(start.0..end.0));
        prop_assert!(read.iter().all(|(offset, bytes)| expected.get(offset) == Some(bytes)));
        if has_copy {
            let copy = &good[damage.span.bytes.start as usize..damage.span.bytes.end as usize];
            prop_assert!(log.is_copy_of(&damage, copy) && !log.is_copy_of(&damage, &good.repeat(2)));
            log.repair(&damage, copy).unwrap();
            prop_assert_eq!(read_each(&log), (expected, Vec::new()));
            return Ok(());
        }
        let mut log = Some(log);
        if restarts {
            directory.close(log.take().as_slice()).unwrap();
            directory = disk.open_directory();
            log = disk.open_log(&directory).ok().map(Arc::new);
            prop_assert!(log.as_ref().is_none_or(|log| log.damage() == [damage.clone()]), "{:?}", log.map(|log| log.damage()));
        }
        let (log, skipped) = skip(&disk, &directory, log);
        let has_only_wrong_epoch = mask.len() == 1 && (12..16).contains(&(at as u64 - damage.span.bytes.start));
        prop_assert_eq!(skipped, Vec::from_iter((!has_only_wrong_epoch).then_some(start..end)));
        check_all(&log);
        expected.retain(|offset, _| has_only_wrong_epoch || !(start.0..end.0).contains(offset));
        prop_assert_eq!((read_each(&log), log.positions().log_end.offset), ((expected, Vec::new()), Offset(END)));
    }

    #[test]
    fn a_skip_changes_the_outcome_of_no_transaction(
        steps in prop::collection::vec((0..3_i64, 0..5_usize), 30),
        (file, at) in any::<(prop::sample::Index, prop::sample::Index)>(),
        length in 1..250_usize,
    ) {
        let disk = Disk::unmapped(600);
        let (directory, log) = open_and_lead(&disk);
        append_transactions(&log, steps);
        let mut expected = outcomes(&log);
        let path = file.get(&disk.files(".log")).clone();
        let size = crate::tests::logical_bytes(&path) as usize;
        let at = at.index(size);
        fs::File::options().write(true).open(&path).unwrap().write_all_at(&vec![b'?'; length.min(size - at)], at as u64).unwrap();
        check_all(&log);
        let (log, skipped) = skip(&disk, &directory, Some(log));
        expected.retain(|offset, _| !skipped.iter().any(|offsets| offsets.contains(&Offset(*offset))));
        prop_assert_eq!(outcomes(&log), expected);
    }

    #[test]
    fn without_the_files_beside_it_a_skip_keeps_all_outcomes_or_changes_nothing(
        steps in prop::collection::vec((0..3_i64, 0..5_usize), 30),
        (file, at) in any::<(prop::sample::Index, prop::sample::Index)>(),
        mask in prop_oneof![(0..8).prop_map(|bit| vec![1_u8 << bit]), prop::collection::vec(1..=255_u8, 1..200)],
        lost in prop::sample::subsequence(vec![".checksums", ".txnindex", ".snapshot"], 0..=3),
        is_compacted in any::<bool>(),
    ) {
        let disk = if is_compacted { Disk::compacted(600) } else { Disk::unmapped(600) };
        let (directory, log) = open_and_lead(&disk);
        append_transactions(&log, steps);
        if is_compacted {
            clean(&disk, &directory, &log, &LIMITS);
        }
        let mut expected = outcomes(&log);
        directory.close(&[log]).unwrap();
        lost.iter().flat_map(|ending| disk.files(ending)).for_each(|path| fs::remove_file(path).unwrap());
        let path = file.get(&disk.files(".log")).clone();
        let good = fs::read(&path).unwrap();
        prop_assume!(!good.is_empty());
        let (mut bytes, at) = (good.clone(), at.index(good.len()));
        bytes[at..].iter_mut().zip(&mask).for_each(|(byte, mask)| *byte ^= mask);
        fs::write(&path, &bytes).unwrap();
        let directory = disk.open_directory();
        let opened = disk.open_log(&directory).ok().inspect(check_all).map(Arc::new);
        match try_skip(&disk, &directory, opened, UnknownOutcomes::Refuse) {
            Ok((log, skipped)) => {
                expected.retain(|offset, _| !skipped.iter().any(|offsets| offsets.contains(&Offset(*offset))));
                prop_assert_eq!(outcomes(&log), expected);
            }
            Err(error) => {
                prop_assert!(matches!(error, Error::UnknownOutcome(_)) && !lost.is_empty() && (mask.len() > 1 || is_compacted), "{}", error);
                prop_assert_eq!(fs::read(&path).unwrap(), bytes);
                let closed = directory.log_files(&partition(), &disk.config);
                let copy_of = |one: Damage| {
                    let inside = BatchView::parse_all(&good).filter(|batch| one.offsets().contains(&batch.info().base_offset));
                    (one.clone(), inside.flat_map(|batch| batch.bytes()).copied().collect())
                };
                closed.overwrite(Vec::from_iter(closed.survey(None).unwrap().damage.into_iter().map(copy_of))).unwrap();
                prop_assert_eq!(outcomes(&disk.open_log(&directory).unwrap()), expected);
            }
        }
    }

    #[test]
    fn after_a_power_failure_a_skip_takes_no_unlisted_abort_for_a_commit(
        steps in prop::collection::vec((0..3_i64, 0..5_usize), 30),
        (at, length) in (any::<prop::sample::Index>(), 1..200_usize),
    ) {
        let disk = Disk::unmapped(6000);
        let (directory, log) = open_and_lead(&disk);
        directory.checkpoint(std::slice::from_ref(&log)).unwrap();
        append_transactions(&log, steps);
        let mut expected = outcomes(&log);
        drop((log, directory));
        let lost = disk.files(".txnindex").into_iter().chain([disk.root.path().join("klamm.boot")]);
        lost.filter(|path| path.exists()).for_each(|path| fs::remove_file(path).unwrap());
        let path = disk.files(".log").remove(0);
        // The last batches stay intact.
        let at = at.index(crate::tests::logical_bytes(&path) as usize - 400);
        fs::File::options().write(true).open(&path).unwrap().write_all_at(&vec![b'?'; length], at as u64).unwrap();
        match try_skip(&disk, &disk.open_directory(), None, UnknownOutcomes::Refuse) {
            Ok((log, skipped)) => {
                commit_all(&mut log.lock());
                expected.retain(|offset, _| !skipped.iter().any(|offsets| offsets.contains(&Offset(*offset))));
                prop_assert_eq!(outcomes(&log), expected);
            }
            Err(error) => prop_assert!(matches!(error, Error::UnknownOutcome(_)), "{}", error),
        }
    }

    #[test]
    fn skipping_a_lost_segment_commits_no_aborted_record(
        steps in prop::collection::vec((0..3_i64, 0..5_usize), 30),
        file in any::<prop::sample::Index>(),
        lost in prop::sample::select(vec![&[][..], &[".txnindex"], &[".txnindex", ".checksums"]]),
    ) {
        let disk = Disk::unmapped(600);
        let (directory, log) = open_and_lead(&disk);
        append_transactions(&log, steps);
        let before = outcomes(&log);
        directory.close(&[log]).unwrap();
        let files = disk.files(".log");
        let removed = lost.iter().flat_map(|ending| disk.files(ending)).chain([file.get(&files[1..]).clone()]);
        removed.for_each(|path| fs::remove_file(path).unwrap());
        let directory = disk.open_directory();
        let opened = disk.open_log(&directory).ok().inspect(check_all).map(Arc::new);
        let unknown = if lost.is_empty() { UnknownOutcomes::Refuse } else { UnknownOutcomes::Guess };
        for (offset, end) in outcomes(&try_skip(&disk, &directory, opened, unknown).unwrap().0) {
            prop_assert!(end == before[&offset] || (end == Some(TransactionEnd::Abort) && !lost.is_empty()), "offset {}", offset);
        }
    }

    #[test]
    fn no_index_of_aborts_is_rebuilt_from_a_damaged_batch(
        steps in prop::collection::vec((0..3_i64, 0..5_usize), 30),
        (file, at) in any::<(prop::sample::Index, prop::sample::Index)>(),
        (bit, lost) in (0..8, prop::sample::subsequence(vec![".checksums", ".txnindex", ".snapshot"], 0..=3)),
        (is_removed, is_compacted) in any::<(bool, bool)>(),
    ) {
        let disk = if is_compacted { Disk::compacted(600) } else { Disk::unmapped(600) };
        let (directory, log) = open_and_lead(&disk);
        append_transactions(&log, steps);
        let expected = log.aborted_between(Offset::ZERO, Offset(END));
        directory.close(&[log]).unwrap();
        lost.iter().flat_map(|ending| disk.files(ending)).for_each(|path| fs::remove_file(path).unwrap());
        let files = disk.files(".log");
        let path = file.get(&files[usize::from(is_removed)..files.len() - 1]);
        let good = fs::read(path).unwrap();
        let mut damaged = good.clone();
        *at.get_mut(&mut damaged) ^= 1_u8 << bit;
        if is_removed { fs::remove_file(path) } else { fs::write(path, damaged) }.unwrap();
        let directory = disk.open_directory();
        let log = disk.open_log(&directory).unwrap_or_else(|error| {
            assert!(error.is_damage(), "{error}");
            fs::write(path, good).unwrap();
            disk.open_log(&directory).unwrap()
        });
        prop_assert_eq!(log.aborted_between(Offset::ZERO, Offset(END)), expected);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn batches_that_the_cleaner_has_not_removed_are_missed(
        keys in prop::collection::vec(0..60_u8, 80),
        (file, kept) in any::<(prop::sample::Index, Option<prop::sample::Index>)>(),
        (is_cleaned, is_upgraded, loses_checkpoint) in any::<(bool, bool, bool)>(),
    ) {
        let disk = Disk::compacted(600);
        let (directory, log) = open_and_lead(&disk);
        let write = |log: &Log, keys: &[u8]| {
            for key in keys {
                append(log, &[BatchBuilder::new(Offset::ZERO).append(NOW, Some(&[*key]), Some(b"x"), &[]).build()]);
            }
        };
        for round in keys.chunks(40) {
            write(&log, round);
            if is_cleaned {
                clean(&disk, &directory, &log, &LIMITS);
            }
        }
        write(&log, &keys[..20]);
        directory.close(&[log]).unwrap();
        // An earlier version has stored no gaps, so only the loss of all batches of a segment shows.
        if is_upgraded {
            gaps::remove(&crate::runtime::Disk::system(), &disk.directory()).unwrap();
            let (directory, log) = open_and_lead(&disk);
            directory.close(&[log]).unwrap();
        }
        disk.format();
        let is_named = |one: &Finding| one.severity == Severity::Problem && one.to_string().contains("does not continue");
        prop_assert!(!findings(disk.root.path()).0.iter().any(is_named));
        if is_cleaned && loses_checkpoint {
            fs::remove_file(disk.root.path().join("cleaner-offset-checkpoint")).unwrap();
        }
        let files = disk.files(".log");
        let filled = Vec::from_iter(files[1..files.len() - 1].iter().filter(|path| path.metadata().unwrap().len() > 0));
        let path = file.get(&filled);
        let bytes = fs::read(path).unwrap();
        let batches = Vec::from_iter(BatchView::parse_all(&bytes));
        let count = kept.filter(|_| !is_upgraded).map_or(0, |kept| kept.index(batches.len()));
        match kept {
            Some(_) => fs::write(path, &bytes[..count * batches[0].bytes().len()]).unwrap(),
            None => fs::remove_file(path).unwrap(),
        }
        prop_assert!(findings(disk.root.path()).0.iter().any(is_named));
        let (directory, log) = open_and_lead(&disk);
        let lost = batches[count].info().base_offset;
        prop_assert!(log.read(lost, 0, Bound::LogEnd, Minimum::OneBatch).is_err(), "no read skips them before a check");
        prop_assert_eq!(log.check_before_compaction().is_ok(), is_cleaned);
        prop_assert!(!is_cleaned || log.clean(log.prepare_compaction(), &LIMITS, NOW).unwrap_err().is_damage());
        check_all(&log);
        prop_assert!(log.damage().iter().any(|damage| damage.offsets().contains(&lost)), "{:?}", log.damage());
        let log = skip(&disk, &directory, Some(log)).0;
        check_all(&log);
        prop_assert_eq!(log.damage(), []);
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn one_list_of_leader_epochs_outvotes_a_batch(
        (count, bit, (is_last, is_killed)) in (2..12_i64, 4..31_usize, any::<(bool, bool)>()),
        lost in prop::option::of(prop::sample::select(vec![".checksums", "leader-epoch-checkpoint"])),
    ) {
        let disk = Disk::unmapped(400);
        let (directory, log) = open_and_lead(&disk);
        log.lock().assign_epoch(LeaderEpoch(11)).unwrap();
        (0..count).for_each(|_| drop(append(&log, &[batch(1, 20)])));
        if is_killed {
            directory.save_boot_record(|| vec![log.clone()]).unwrap();
            drop((log, directory));
        } else {
            directory.close(&[log]).unwrap();
            lost.iter().flat_map(|ending| disk.files(ending)).for_each(|path| fs::remove_file(path).unwrap());
        }
        let files = disk.files(".log");
        let path = &files[if is_last { files.len() - 1 } else { 0 }];
        let mut bytes = fs::read(path).unwrap();
        let (at, offset) = if is_last { (bytes.len() - batch(1, 20).len(), count - 1) } else { (0, 0) };
        bytes[at + 15 - bit / 8] ^= 1 << (bit % 8);
        fs::write(path, bytes).unwrap();
        let (directory, log) = disk.open();
        check_all(&log);
        prop_assert_eq!(log.epoch_starts(), [(LeaderEpoch(11), Offset::ZERO)]);
        prop_assert_eq!(Vec::from_iter(log.damage().iter().map(|damage| damage.offsets().start.0)), [offset]);
        let (log, skipped) = skip(&disk, &directory, Some(log));
        check_all(&log);
        prop_assert_eq!((skipped, read_each(&log).0.len() as i64), (Vec::new(), count));
    }
}

#[test]
fn no_flipped_bit_in_the_only_list_of_leader_epochs_makes_a_batch_count_as_damaged() {
    const LIST: &str = "0\n5\n0 0\n2 10\n3 11\n4 14\n12 15\n";
    let mut wrong = Vec::new();
    for bit in 0..LIST.len() * 8 {
        let disk = Disk::unmapped(1000);
        let (directory, log) = open_and_lead(&disk);
        // With one batch for each epoch, no second one contradicts the list.
        for (epoch, records) in [(0, 10), (2, 1), (3, 3), (4, 1), (12, 2)] {
            log.lock().assign_epoch(LeaderEpoch(epoch)).unwrap();
            append(&log, &[batch(records, 20)]);
        }
        let expected = (log.epoch_starts(), read_each(&log));
        directory.close(&[log]).unwrap();
        fs::remove_file(&disk.files(".checksums")[0]).unwrap();
        let path = &disk.files("leader-epoch-checkpoint")[0];
        let mut bytes = fs::read(path).unwrap();
        assert_eq!(bytes, LIST.as_bytes());
        bytes[bit / 8] ^= 1 << (bit % 8);
        fs::write(path, &bytes).unwrap();
        let directory = disk.open_directory();
        let is_right = match disk.open_log(&directory) {
            Ok(log) => {
                check_all(&log);
                (log.epoch_starts(), read_each(&log)) == expected
            }
            Err(error) => matches!(error, Error::NewerFormat { .. }),
        };
        wrong.extend((!is_right).then(|| bytes.escape_ascii().to_string()));
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn wrong_leader_epochs_are_found_anywhere_in_a_segment_and_cost_no_record() {
    for wrong in [0..1, 0..3, 3..5, 5..8, 7..8] {
        let (disk, size) = (Disk::unmapped(1000), batch(2, 20).len() as u64);
        let (directory, log) = open_and_lead(&disk);
        log.lock().assign_epoch(LeaderEpoch(3)).unwrap();
        (0..END).for_each(|_| drop(append(&log, &[batch(2, 20)])));
        let (expected, path) = (read_each(&log), &disk.files(".log")[1]);
        assert_eq!(crate::tests::logical_bytes(path), 8 * size);
        let (file, positions) =
            (fs::File::options().write(true).open(path).unwrap(), Vec::from_iter(wrong.map(|at| at * size)));
        positions.iter().for_each(|at| file.write_all_at(&[1], at + 13).unwrap());
        check_all(&log);
        assert_eq!(Vec::from_iter(log.damage().iter().map(|damage| damage.span.bytes.start)), positions);
        let (log, skipped) = skip(&disk, &directory, Some(log));
        assert_eq!((skipped, read_each(&log)), (Vec::new(), expected));
    }
}

#[test]
fn a_wrong_offset_of_the_last_batch_is_found_in_a_compacted_log() {
    // A third batch is cut off.
    for end in [4, 6] {
        let disk = Disk::compacted(600);
        let (directory, log) = open_and_lead(&disk);
        (0..end / 2).for_each(|_| drop(append(&log, &[batch(2, 20)])));
        directory.close(&[log]).unwrap();
        let file = fs::File::options().write(true).open(&disk.files(".log")[0]).unwrap();
        file.write_all_at(&[8], batch(2, 20).len() as u64 + 4).unwrap();
        file.set_len(2 * batch(2, 20).len() as u64).unwrap();
        let directory = disk.open_directory();
        assert!(disk.open_log(&directory).unwrap_err().is_damage());
        let (log, skipped) = skip(&disk, &directory, None);
        assert_eq!((skipped.first(), log.positions().log_end.offset), (Some(&(Offset(2)..Offset(end))), Offset(end)));
    }
}

#[test]
fn junk_after_a_segment_and_a_segment_that_is_removed_after_a_skip_are_found() {
    let disk = Disk::unmapped(1000);
    let (directory, log) = open_and_lead(&disk);
    (0..END).for_each(|_| drop(append(&log, &[batch(2, 20)])));
    let files = disk.files(".log");
    directory.close(&[log]).unwrap();
    fs::write(&files[1], [fs::read(&files[1]).unwrap(), vec![7; 500]].concat()).unwrap();
    let directory = disk.open_directory();
    assert!(disk.open_log(&directory).unwrap_err().is_damage());
    let mut log = Arc::new(skip(&disk, &directory, None).0);
    for removed in &files[2..4] {
        fs::remove_file(removed).unwrap();
        check_all(&log);
        assert_eq!(log.damage().len(), 1, "{removed:?}");
        log = Arc::new(skip(&disk, &directory, Some(log)).0);
        assert_eq!(read_each(&log).1, [0; 0]);
    }
}

#[test]
fn only_the_names_of_records_that_were_set_aside_are_accepted() {
    let is_accepted = |name| SetAside::parse("data".as_ref(), name).is_some();
    assert!(
        ["a.b-0.12ab-stray", "a-0.1-truncated-stray", "a-0/00000000000000000001.log.2.lost"]
            .into_iter()
            .all(is_accepted)
    );
    assert!(
        !["a-0", "../a-0.1-stray", "a-0/../../b.lost", "a-0/1.log", "__cluster_metadata-0.1-stray", "/a-0.1-stray"]
            .into_iter()
            .any(is_accepted)
    );
}
