//! What one client program has reported: the times of its successes, and its records.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Activity {
    Write,
    Read,
    Commit,
    Transaction,
    Share,
}

/// The longest time without a success.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Pause {
    pub length: Duration,
    /// Whether it had not ended when the measurement did.
    pub is_open: bool,
}

/// The partition and the number of a record.
type Record = (i64, i64);

#[derive(Default)]
pub struct Progress {
    /// The times of the successes, by activity and partition.
    times: BTreeMap<(Activity, i64), Vec<Instant>>,
    acknowledged: BTreeSet<Record>,
    /// The offsets at which each record was read.
    offsets: BTreeMap<Record, BTreeSet<i64>>,
    /// All other lines.
    pub errors: Vec<String>,
}

impl Progress {
    pub fn record(&mut self, line: &str, now: Instant) {
        let mut words = line.split(' ');
        let name = words.next().unwrap_or_default();
        let numbers: Vec<i64> = words.map_while(|word| word.parse().ok()).collect();
        let stream = match (name, &numbers[..]) {
            ("write", &[partition, number]) => {
                self.acknowledged.insert((partition, number));
                (Activity::Write, partition)
            }
            ("read", &[partition, number, offset]) => {
                if !self.offsets.entry((partition, number)).or_default().insert(offset) {
                    // Reading a record again is no progress.
                    return;
                }
                (Activity::Read, partition)
            }
            ("share", &[partition]) => (Activity::Share, partition),
            ("commit", []) => (Activity::Commit, 0),
            ("transaction", []) => (Activity::Transaction, 0),
            _ => return self.errors.push(line.to_owned()),
        };
        self.times.entry(stream).or_default().push(now);
    }

    /// The number of pairs of activity and partition with a success after this time.
    pub fn streams_since(&self, time: Instant) -> usize {
        self.times.values().filter(|times| times.last().is_some_and(|last| *last > time)).count()
    }

    /// For each activity, the longest pause on any partition that overlaps the time from `start` to `end`.
    pub fn pauses(&self, start: Instant, end: Instant) -> BTreeMap<Activity, Pause> {
        let mut longest = BTreeMap::<Activity, Pause>::new();
        for ((activity, _), times) in &self.times {
            let times = &times[..times.partition_point(|time| *time <= end)];
            let times = &times[times.partition_point(|time| *time < start).saturating_sub(1)..];
            let ended = times.windows(2).map(|pair| Pause { length: pair[1] - pair[0], is_open: false });
            let open = times.last().map(|last| Pause { length: end - *last, is_open: true });
            let pause = longest.entry(*activity).or_default();
            *pause = ended.chain(open).fold(*pause, Pause::max);
        }
        longest
    }

    pub fn acknowledged(&self) -> BTreeSet<Record> {
        self.acknowledged.clone()
    }

    /// How many of these records were never read.
    pub fn count_unread(&self, records: &BTreeSet<Record>) -> usize {
        records.iter().filter(|record| !self.offsets.contains_key(record)).count()
    }

    /// The number of records that exist at several offsets.
    pub fn count_duplicates(&self) -> usize {
        self.offsets.values().filter(|offsets| offsets.len() > 1).count()
    }
}

#[test]
fn pauses_losses_and_duplicates_are_found_in_the_lines_of_a_client() {
    let begin = Instant::now();
    let at = |seconds| begin + Duration::from_secs(seconds);
    let mut progress = Progress::default();
    let writes = [(0, "write 0 0"), (20, "write 0 1"), (20, "write 1 0"), (22, "write 1 1"), (24, "write 0 2")];
    let reads = [(20, "read 0 0 0"), (20, "read 0 1 1"), (22, "read 0 1 2"), (23, "read 0 0 0")];
    for (seconds, line) in [&writes[..], &reads, &[(25, "error 1"), (40, "write 1 2")]].concat() {
        progress.record(line, at(seconds));
    }
    let pause = |seconds, is_open| Pause { length: Duration::from_secs(seconds), is_open };
    let expected = [(Activity::Write, pause(4, false)), (Activity::Read, pause(3, true))];
    assert_eq!(progress.pauses(at(21), at(25)), expected.into());
    assert_eq!(progress.streams_since(at(23)), 2);
    assert_eq!(progress.count_unread(&progress.acknowledged()), 4);
    assert_eq!(progress.count_duplicates(), 1);
    assert_eq!(progress.errors, ["error 1"]);
}
