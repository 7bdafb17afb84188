//! One flipped bit, a cut or a missing file beside the segments of random logs, after a stop and after a kill. Each log answers as before,
//! also after the next restart, or is refused. The same holds if the checksums of that file are lost with it.

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;

use klamm::internal::record::BatchView;
use klamm::internal::runtime::{Clock, Disk};
use klamm::internal::storage::{Bound, Error, Log, Minimum, Slice};
use klamm::internal::types::{LeaderEpoch, Offset, ProducerId, TimestampMs};
use tempfile::TempDir;

use super::recorder::Recorder;
use super::workload::{self, BEGIN, DiskErrors, PartitionHistory, Workload};
use super::{at_each_point, memory_directory, rounds};
use crate::support::files::damage::FileDamage;
use crate::support::files::directory::{contents, copy};
use crate::support::mark_as_original;
use crate::support::random::{Random, seed};

const STEPS: usize = 250;
const FLIPS_PER_FILE: usize = 3;

#[test]
fn no_damaged_small_file_changes_a_log_in_silence() {
    let seed = seed();
    for round in 0..rounds(1) as u64 {
        let killed = directory();
        let recorder = Recorder::new(killed.path());
        let workload = Workload::new(killed.path(), &recorder, recorder.disk(), DiskErrors::Unexpected, seed + round);
        let mut histories = workload.take_steps_and_checkpoint(STEPS);
        histories.retain(|history| history.removed.is_none());
        let stopped = copy_of(killed.path());
        observe(stopped.path(), &histories).expect("the intact directory opens");
        for original in [&killed, &stopped] {
            damage_each_file(original.path(), &histories, &mut Random::new(seed, round));
        }
    }
}

fn damage_each_file(original: &Path, histories: &[PartitionHistory], random: &mut Random) {
    let expected = observe(copy_of(original).path(), histories).expect("the intact directory opens");
    let mut cases = Vec::new();
    for (path, bytes) in contents(original) {
        let path = path.strip_prefix(original).expect("the file is in the directory").to_owned();
        if ![".log", ".deleted", "-delete/"].iter().any(|part| path.to_string_lossy().contains(part)) {
            let damages = FileDamage::each_kind(bytes.len(), FLIPS_PER_FILE, random);
            cases.extend(damages.iter().map(|damage| vec![(path.clone(), *damage)]));
            let checksums = path.with_file_name("klamm.checksums");
            if checksums != path && original.join(&checksums).exists() {
                for damage in &damages[..damages.len().min(3)] {
                    let losses =
                        [FileDamage::Removal, FileDamage::CutTo(0), FileDamage::FlippedBit(random.below(1024))];
                    cases.push(vec![(path.clone(), *damage), (checksums.clone(), losses[random.below(3)])]);
                }
            }
        }
    }
    at_each_point(cases.len() - 1, random.below(usize::MAX) as u64, |at| {
        let (path, _) = &cases[at][0];
        let damaged = copy_of(original);
        cases[at].iter().for_each(|(path, damage)| damage.apply(&damaged.path().join(path)));
        for start in ["first", "second"] {
            let case = format!("{:?}, {start} start", cases[at]);
            let observed = catch_unwind(AssertUnwindSafe(|| observe(damaged.path(), histories)));
            match observed.unwrap_or_else(|_| panic!("{case}")) {
                Ok(found) => {
                    let difference = found.iter().zip(&expected).find(|(found, expected)| found != expected);
                    assert_eq!((difference, found.len()), (None, expected.len()), "{case}");
                }
                // Whatever is derived from the batches must be rebuilt.
                Err(error) => return assert!(!is_derived(path), "{case}: {error}"),
            }
        }
    });
}

fn is_derived(path: &Path) -> bool {
    ["index", ".snapshot", "klamm.checksums", "klamm.gaps"]
        .iter()
        .any(|ending| path.to_string_lossy().ends_with(ending))
}

fn directory() -> TempDir {
    tempfile::tempdir_in(memory_directory()).expect("a temporary directory can be made")
}

fn copy_of(original: &Path) -> TempDir {
    let directory = directory();
    copy(original, directory.path());
    mark_as_original(directory.path());
    directory
}

/// Opens the logs, describes all that they answer, and stops cleanly.
fn observe(path: &Path, histories: &[PartitionHistory]) -> Result<Vec<String>, Error> {
    let clock = Clock::manual(TimestampMs(BEGIN.0 + 10_000_000));
    let directory = workload::open_directory(path, Disk::system())?;
    let logs = histories.iter().map(|history| workload::open_log(&directory, history, &clock).map(Arc::new));
    let logs = logs.collect::<Result<Vec<_>, _>>()?;
    directory.save_boot_record(|| logs.clone())?;
    let mut seen = Vec::new();
    for log in &logs {
        workload::lead(log, LeaderEpoch(1_000_000))?;
        describe(log, &mut seen);
    }
    directory.close(&logs).map(|()| seen)
}

fn describe(log: &Log, seen: &mut Vec<String>) {
    let positions = log.positions();
    let offsets = [positions.log_start, positions.last_stable.offset, positions.log_end.offset];
    seen.push(format!("{}: {offsets:?} {:?}", log.topic_partition(), log.offset_of_max_timestamp(Bound::LogEnd)));
    let next_segment = |offset: &Offset| log.check_segment(*offset).expect("the segment can be read");
    std::iter::successors(Some(positions.log_start), next_segment).for_each(drop);
    seen.push(format!("{:?}", log.damage()));
    let mut reads = Vec::new();
    // Backwards, so that each read needs the index.
    for offset in (positions.log_start.0..positions.log_end.offset.0).rev().map(Offset) {
        let read = |bound| log.read(offset, 1, bound, Minimum::OneBatch).expect("the log can be read");
        let Some(Slice::Memory(bytes)) = read(Bound::LogEnd).slice else { panic!("no small batch at {offset}") };
        let batch = *BatchView::parse(&bytes).expect("a whole batch").info();
        let by_time = log.offset_for_timestamp(batch.max_timestamp, Bound::LogEnd).expect("the log can be searched");
        seen.push(format!("{offset}: {} {:?} {by_time:?}", batch.base_offset, log.epoch_at(offset)));
        reads.push((offset, batch, read(Bound::LastStable).aborted));
    }
    reads.reverse();
    for (offset, batch, aborted) in &reads {
        // A rebuilt index cannot know deleted records. For a consumer, such a transaction begins with its first remaining batch.
        let as_consumer = |&(id, first): &(ProducerId, Offset)| {
            if first >= positions.log_start {
                return Some((id, first));
            }
            let remaining = reads.iter().map(|(_, batch, _)| batch).find(|one| one.producer_id == id)?;
            (!remaining.attributes.is_control() && remaining.base_offset <= batch.base_offset)
                .then_some((id, remaining.base_offset))
        };
        seen.push(format!("{offset}: {:?}", BTreeSet::from_iter(aborted.iter().filter_map(as_consumer))));
    }
}
