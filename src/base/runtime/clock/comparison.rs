//! Compares the clocks of a cluster's nodes. Pure.

use crate::types::{BrokerId, TimestampMs};
use serde::{Deserialize, Serialize};

/// Clocks that differ by less agree.
pub(super) const DIFFERENCE_MS_MAX: u64 = 60_000;

/// A clock that disagrees with the majority, or with the only other one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrongClock {
    /// Its node.
    pub node: BrokerId,
    /// How far it is ahead; negative if it is behind.
    pub ahead_ms: i64,
    /// Whether a majority agrees on another time.
    pub is_outvoted: bool,
}

/// The time on which more than half of at least two clocks agree, and the clocks that show another one.
pub(super) fn compare(clocks: &[(BrokerId, TimestampMs)]) -> (Option<TimestampMs>, Vec<WrongClock>) {
    let mut times: Vec<_> = clocks.iter().map(|(_, time)| *time).collect();
    times.sort_unstable();
    let Some(&median) = times.get(times.len().saturating_sub(1) / 2) else { return (None, Vec::new()) };
    let others = || clocks.iter().filter(|(_, time)| time.0.abs_diff(median.0) > DIFFERENCE_MS_MAX);
    let is_outvoted = times.len() > 1 && others().count() * 2 < times.len();
    let wrong =
        others().map(|(node, time)| WrongClock { node: *node, ahead_ms: time.0.saturating_sub(median.0), is_outvoted });
    (is_outvoted.then_some(median), wrong.collect())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::Clock;

    const DAY: i64 = 86_400_000;

    #[test]
    fn only_a_clock_that_agrees_with_a_majority_lets_data_expire() {
        for (others, now, settled, wrong) in [
            (&[][..], 50, 0, &[][..]),
            (&[50], 50, 50, &[]),
            (&[20], 50, 0, &[0]),
            (&[50, 90], 50, 50, &[2]),
            (&[20, 20], 20, 0, &[0]),
            (&[90, 90], 90, 0, &[0]),
            (&[20, 20, 50], 50, 0, &[3, 0]),
        ] {
            let clock = Clock::manual(TimestampMs(50 * DAY));
            clock.await_comparison();
            let others = (1..).map(BrokerId).zip(others.iter().map(|day| TimestampMs(day * DAY))).collect();
            clock.compare(BrokerId(0), Some(others));
            assert_eq!((clock.now().0 / DAY, clock.settled().0 / DAY), (now, settled));
            assert_eq!(Vec::from_iter(clock.wrong_clocks().iter().map(|one| one.node.0)), wrong);
            clock.set(TimestampMs(70 * DAY));
            assert!(!clock.is_trusted(), "a jump needs another comparison");
            clock.compare(BrokerId(0), None);
            assert_eq!((clock.is_trusted(), clock.now().0), (true, 70 * DAY));
        }
    }
}
