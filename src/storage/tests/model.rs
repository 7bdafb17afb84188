//! Random operations, compared with a model: a list of batches.

use super::*;
use crate::record::{Compression, with_max_timestamp};
use proptest::prelude::*;

#[derive(Clone, Debug)]
enum Step {
    /// One append with batches of these record counts and sizes.
    Append(Vec<(usize, usize)>),
    /// A compressed batch from a leader, with two records this many milliseconds after [`NOW`].
    Replicate([i64; 2], MaxTimestamp),
    /// The same batch and two ordinary ones, indexed by their headers as earlier releases did, and then a restart.
    Upgrade([i64; 2], MaxTimestamp),
    Stop,
    Kill,
    Flush,
    /// Moves the log start by this percentage of the log, and removes old segments.
    Trim(u8),
}

/// What a client writes into the header.
#[derive(Clone, Copy, Debug)]
enum MaxTimestamp {
    Right,
    Missing,
    Zero,
    RoundedUp,
}

impl MaxTimestamp {
    fn any() -> impl Strategy<Value = MaxTimestamp> {
        prop::sample::select(&[Self::Right, Self::Missing, Self::Zero, Self::RoundedUp][..])
    }

    fn batch(self, base_offset: i64, delays: [i64; 2]) -> Bytes {
        let mut builder = BatchBuilder::new(Offset(base_offset)).compression(Compression::Zstd);
        for delay in delays {
            builder.append(TimestampMs(NOW.0 + delay), None, Some(b"value"), &[]);
        }
        let newest = NOW.0 + delays[0].max(delays[1]);
        let sent = match self {
            MaxTimestamp::Right => newest,
            MaxTimestamp::Missing => -1,
            MaxTimestamp::Zero => 0,
            MaxTimestamp::RoundedUp => newest + 1,
        };
        with_max_timestamp(&builder.build(), TimestampMs(sent))
    }
}

fn sizes() -> impl Strategy<Value = (usize, usize)> {
    prop_oneof![
        6 => (1..4_usize, 1..200_usize),
        3 => (1..4_usize, 200..6_000_usize),
        1 => (1..3_usize, 6_000..100_000_usize),
    ]
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        20 => prop::collection::vec(sizes(), 1..6).prop_map(Step::Append),
        4 => ([0..50_i64, 0..50], MaxTimestamp::any()).prop_map(|(delays, max)| Step::Replicate(delays, max)),
        1 => ([0..50_i64, 0..50], MaxTimestamp::any()).prop_map(|(delays, max)| Step::Upgrade(delays, max)),
        1 => Just(Step::Stop),
        1 => Just(Step::Kill),
        1 => Just(Step::Flush),
        1 => (0..100_u8).prop_map(Step::Trim),
    ];
    prop::collection::vec(step, 1..60)
}

/// The expected contents of the log.
#[derive(Default)]
struct Model {
    /// Base offset, next offset, bytes.
    batches: Vec<(i64, i64, usize)>,
    /// The timestamp of each offset.
    times: Vec<i64>,
    log_start: i64,
}

impl Model {
    fn log_end(&self) -> i64 {
        self.batches.last().map_or(0, |b| b.1)
    }

    fn add(&mut self, batch: &[u8], delays: impl IntoIterator<Item = i64>) {
        let base = self.log_end();
        self.times.extend(delays.into_iter().map(|delay| NOW.0 + delay));
        self.batches.push((base, self.times.len() as i64, batch.len()));
    }

    /// The base offsets of the batches that a read must return, unless a segment ends before.
    fn read(&self, from: i64, bytes_max: usize) -> Vec<i64> {
        let first = self.batches.partition_point(|b| b.1 <= from);
        let mut left = bytes_max;
        let mut returned = Vec::new();
        for (base, _, bytes) in &self.batches[first..] {
            if *bytes > left && !returned.is_empty() {
                break;
            }
            left = left.saturating_sub(*bytes);
            returned.push(*base);
        }
        returned
    }
}

fn compare(log: &Log, model: &Model, limits: &[usize]) {
    let positions = log.positions();
    assert_eq!((positions.log_start.0, positions.log_end.offset.0), (model.log_start, model.log_end()));
    for (i, from) in (model.log_start..model.log_end()).enumerate() {
        let bytes_max = limits[i % limits.len()];
        let read = log.read(Offset(from), bytes_max, Bound::LogEnd, Minimum::OneBatch).unwrap();
        let slice = read.slice.expect("there is a batch below the end");
        let found: Vec<i64> = whole_batches(&bytes_of(&slice)).iter().map(|b| b.base_offset.0).collect();
        let expected = model.read(from, bytes_max);
        assert!(found.len() <= expected.len() && found == expected[..found.len()], "{found:?} of {expected:?}");
        if found.len() < expected.len() {
            let next = expected[found.len()];
            let segments = log.segments.load();
            assert!(segments.iter().any(|s| s.base_offset.0 == next), "a shorter result only at the end of a segment");
        }
        let nothing = log.read(Offset(from), bytes_max, Bound::LogEnd, Minimum::Nothing).unwrap();
        assert_eq!(nothing.slice.is_some(), slice.length() <= bytes_max as u64);
    }
    let end = log.read(Offset(model.log_end()), 1, Bound::LogEnd, Minimum::OneBatch).unwrap();
    assert!(end.slice.is_none());
    for at in (NOW.0..=NOW.0 + 50).step_by(5) {
        let expected = (model.log_start..model.log_end()).find(|offset| model.times[*offset as usize] >= at);
        let found = log.offset_for_timestamp(TimestampMs(at), Bound::LogEnd).unwrap();
        assert_eq!(found.map(|found| found.offset.0), expected, "at {at}");
    }
}

fn run(disk: &Disk, steps: &[Step], limits: &[usize]) {
    let mut model = Model::default();
    let mut opened = open_and_lead(disk);
    for step in steps {
        let log = &opened.1;
        match step {
            Step::Append(sizes) => {
                let batches: Vec<Bytes> = sizes.iter().map(|(count, bytes)| batch(*count, bytes / count)).collect();
                let outcomes = append(log, &batches);
                for ((batch, outcome), (count, _)) in batches.iter().zip(outcomes).zip(sizes) {
                    assert_eq!(outcome, appended(model.log_end()));
                    model.add(batch, 0..*count as i64);
                }
            }
            Step::Replicate(delays, max) => {
                let batch = max.batch(model.log_end(), *delays);
                let mut appender = log.lock();
                appender.append_as_follower(&batch, NOW).unwrap();
                commit_all(&mut appender);
                model.add(&batch, *delays);
            }
            Step::Upgrade(delays, max) => {
                let batch = max.batch(0, *delays);
                model.add(&batch, *delays);
                append(log, &[batch, batch_at(NOW.0, 1, 5000), batch_at(NOW.0 + 3, 1, 5000)]);
                model.add(&batch_at(NOW.0, 1, 5000), [0]);
                model.add(&batch_at(NOW.0, 1, 5000), [3]);
                opened.0.close(&[opened.1]).unwrap();
                disk.set_format(1);
                opened = open_and_lead(disk);
            }
            Step::Flush => {
                log.flush().unwrap();
            }
            Step::Trim(share) => {
                let to = model.log_start + (model.log_end() - model.log_start) * i64::from(*share) / 100;
                log.advance_log_start(Offset(to)).unwrap();
                log.delete_old_segments(NOW).unwrap();
                opened.0.checkpoint(std::slice::from_ref(log)).unwrap();
                model.log_start = to;
            }
            Step::Stop => {
                opened.0.close(&[opened.1]).unwrap();
                opened = open_and_lead(disk);
                compare(&opened.1, &model, limits);
            }
            Step::Kill => {
                drop(opened);
                opened = open_and_lead(disk);
                compare(&opened.1, &model, limits);
            }
        }
    }
    compare(&opened.1, &model, limits);
    drop(opened);
    opened = open_and_lead(disk);
    compare(&opened.1, &model, limits);
    opened.0.close(&[opened.1]).unwrap();
    compare(&disk.open().1, &model, limits);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, ..ProptestConfig::default() })]

    #[test]
    fn a_log_matches_its_model(
        steps in steps(),
        limits in prop::collection::vec(0..300_000_usize, 1..8),
        segment_bytes in prop_oneof![Just(120_000_u32), Just(300_000), Just(1 << 20)],
        interval_bytes in prop_oneof![Just(0_u32), Just(1000), Just(4096)],
        map_from_bytes in prop_oneof![Just(0_u64), Just(50_000), Just(u64::MAX)],
        fill_bytes in prop_oneof![Just(100_u64), Just(64 << 10)],
        open_segments_max in prop_oneof![Just(1_usize), Just(1000)],
        own_files_max in prop_oneof![Just(1_usize), Just(1000)],
        allocate in any::<bool>(),
    ) {
        let mut disk = if allocate { Disk::new(segment_bytes) } else { Disk::unmapped(segment_bytes) };
        disk.config.index_interval_bytes = interval_bytes;
        disk.config.retention = None;
        disk.tuning.map_from_bytes = map_from_bytes;
        disk.tuning.map_from_appends = 2;
        disk.tuning.fill_bytes = fill_bytes;
        disk.tuning.open_segments_max = open_segments_max;
        disk.tuning.own_files_max = own_files_max;
        run(&disk, &steps, &limits);
    }
}
