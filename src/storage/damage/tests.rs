use super::*;
use crate::record::{BatchBuilder, EndMarker, TransactionEnd};
use crate::tests::{Disk, append, batch, bytes_of, commit_all, open_and_lead, partition};
use crate::types::{ProducerEpoch, ProducerId, Sequence, TimestampMs};
use crate::{Bound, DataDirectory, Minimum, SetAside};
use proptest::prelude::*;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileExt;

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
        // Without the leader epoch, which only two neighbours can contradict.
        batches.extend(filled.map(|one| (one.info().base_offset.0, one.bytes()[16..].to_vec())));
    }
    (batches, refused)
}

fn check_all(log: &Log) {
    std::iter::successors(Some(Offset::ZERO), |offset| log.check_segment(*offset).unwrap()).for_each(drop);
}

fn skip(disk: &Disk, directory: &DataDirectory, log: Option<Arc<Log>>) -> (Log, Vec<Range<Offset>>) {
    let known =
        log.map(|log| directory.close_damaged_log(&log, std::slice::from_ref(&log)).map(|()| log.damage()).unwrap());
    let skipped = directory.skip_damage((&partition(), disk.id), &disk.config, &known.unwrap_or_default()).unwrap();
    (disk.open_log(directory).unwrap(), skipped)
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
        (0..END / 2).for_each(|_| drop(append(&log, &[batch(2, 20)])));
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
        prop_assert_eq!(skipped, [damage.offsets()]);
        check_all(&log);
        expected.retain(|offset, _| !(start.0..end.0).contains(offset));
        prop_assert_eq!((read_each(&log), log.positions().log_end.offset), ((expected, Vec::new()), Offset(END)));
    }
}

#[test]
fn a_damaged_marker_is_built_again() {
    for end in [TransactionEnd::Commit, TransactionEnd::Abort] {
        let disk = Disk::unmapped(1000);
        let (directory, log) = open_and_lead(&disk);
        let (producer_id, producer_epoch, now) = (ProducerId(7), ProducerEpoch(3), TimestampMs(1));
        let mut records =
            BatchBuilder::new(Offset::ZERO).producer(producer_id, producer_epoch, Sequence(0)).transactional();
        let records = records.append(now, None, Some(b"x"), &[]).build();
        let mut marker = EndMarker { producer_id, producer_epoch, end, coordinator_epoch: 0, needs_new_epoch: false }
            .build(now)
            .to_vec();
        marker[7] = 1;
        let mut both = [&records[..], &marker].concat();
        [12, records.len() + 12].into_iter().for_each(|epoch| both[epoch..epoch + 4].fill(0));
        log.lock().append_as_follower(&both, now).unwrap();
        commit_all(&mut log.lock());
        let expected = read_each(&log);
        fs::File::options()
            .write(true)
            .open(&disk.files(".log")[0])
            .unwrap()
            .write_all_at(b"?", both.len() as u64 - 3)
            .unwrap();
        check_all(&log);
        assert_eq!(read_each(&log).1, [1]);
        assert_eq!(read_each(&skip(&disk, &directory, Some(log)).0), expected);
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
