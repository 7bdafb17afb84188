//! Whether the lag of a group grows or shrinks, from samples over time.
//!
//! Lag rises between two commits and drops at each, and clients commit every five seconds by default. So the trend compares samples that
//! were taken right after a commit.

use crate::types::text;
use std::collections::VecDeque;
use std::time::Duration;

/// Long enough for two commits.
pub(super) const MEASURING_TIME_MAX: Duration = Duration::from_secs(12);
const SPAN_MIN: Duration = Duration::from_secs(2);
/// Older samples are dropped.
const WINDOW: Duration = Duration::from_secs(60);
/// The lag is steady if it changes by less than this share of the consumed records.
const STEADY_SHARE: f64 = 0.1;

/// The sums of a group's partitions at one time.
#[derive(Clone, Copy, Debug)]
pub struct Sample {
    /// The time since the command started.
    pub(crate) at: Duration,
    pub(crate) committed: i64,
    pub(crate) lag: i64,
}

/// The samples of one group.
#[derive(Debug, Default)]
pub struct History(VecDeque<Sample>);

/// How a lag develops.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Trend {
    pub(super) direction: Direction,
    /// The change of the lag.
    pub(super) records_per_second: f64,
    lag: i64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    CaughtUp,
    Shrinking,
    Steady,
    Growing,
    /// The group has lag and commits nothing.
    Stalled,
}

impl History {
    pub(crate) fn add(&mut self, sample: Sample) {
        self.0.retain(|earlier| sample.at - earlier.at <= WINDOW);
        self.0.push_back(sample);
    }

    /// `None` until there are enough samples.
    pub(super) fn trend(&self) -> Option<Trend> {
        let first = *self.0.front()?;
        let last = *self.0.back()?;
        if last.lag == 0 {
            return Some(Trend { direction: Direction::CaughtUp, records_per_second: 0.0, lag: 0 });
        }
        let pairs = self.0.iter().zip(self.0.iter().skip(1));
        let commits: Vec<Sample> = pairs.filter(|(a, b)| a.committed != b.committed).map(|(_, b)| *b).collect();
        let (from, to) = match commits[..] {
            [from, .., to] if to.at - from.at >= SPAN_MIN && last.at - to.at < MEASURING_TIME_MAX => (from, to),
            _ if last.at - first.at >= MEASURING_TIME_MAX => (first, last),
            _ => return None,
        };
        let change = (to.lag - from.lag) as f64;
        let consumed = (to.committed - from.committed) as f64;
        let direction = match commits.last() {
            Some(commit) if last.at - commit.at >= MEASURING_TIME_MAX => Direction::Stalled,
            None => Direction::Stalled,
            Some(_) if change.abs() <= consumed * STEADY_SHARE => Direction::Steady,
            Some(_) if change < 0.0 => Direction::Shrinking,
            Some(_) => Direction::Growing,
        };
        Some(Trend { direction, records_per_second: change / (to.at - from.at).as_secs_f64(), lag: last.lag })
    }
}

impl Direction {
    pub(crate) fn name(self) -> &'static str {
        match self {
            Direction::CaughtUp => "caught up",
            Direction::Shrinking => "shrinking",
            Direction::Steady => "steady",
            Direction::Growing => "growing",
            Direction::Stalled => "stalled",
        }
    }
}

impl Trend {
    /// The trend in words, with its speed.
    pub fn describe(&self) -> String {
        let name = self.direction.name();
        let speed = self.records_per_second.abs();
        let rate = if speed < 10.0 { format!("{speed:.1}") } else { text::count(speed.round() as u64) };
        match self.direction {
            Direction::CaughtUp | Direction::Steady => name.to_owned(),
            Direction::Stalled => format!("{name}: no commits"),
            Direction::Growing => format!("{name} by {rate} records/s"),
            Direction::Shrinking => {
                let left = Duration::from_secs((self.lag as f64 / speed).ceil() as u64);
                format!("{name} by {rate} records/s, caught up in {}", text::compact_duration(left))
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A group with a lag of 10,000 that commits every five seconds, with a sample in each second.
    fn trend(produced_per_second: i64, consumed_per_second: i64, seconds: i64) -> Option<String> {
        let mut history = History::default();
        for second in 0..=seconds {
            let committed = (second + 2) / 5 * 5 * consumed_per_second;
            let lag = (10_000 + second * produced_per_second - committed).max(0);
            history.add(Sample { at: Duration::from_secs(second as u64), committed, lag });
        }
        history.trend().map(|trend| trend.describe())
    }

    #[test]
    fn the_time_between_commits_does_not_look_like_growth() {
        assert_eq!(trend(100, 100, 7), None);
        for seconds in 8..100 {
            assert_eq!(trend(100, 100, seconds).unwrap(), "steady");
        }
    }

    #[test]
    fn trends_have_a_direction_and_a_speed() {
        assert_eq!(trend(1500, 100, 8).unwrap(), "growing by 1,400 records/s");
        assert_eq!(trend(0, 100, 8).unwrap(), "shrinking by 100 records/s, caught up in 1min 30s");
        assert_eq!(trend(0, 5000, 3).unwrap(), "caught up");
        assert_eq!((trend(5, 0, 11), trend(5, 0, 12).unwrap()), (None, "stalled: no commits".to_owned()));
    }
}
