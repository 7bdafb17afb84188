//! The bar chart of a topic's records over time.
//!
//! It counts the offsets between two times, so it needs no more than a lookup in the time index for each bar and partition.

use crate::console::address::Address;
use crate::console::html::chart::{Unit, scale};
use crate::console::html::layout::{Precision, moment};
use crate::console::html::text::{counted, duration, iso_time, time};
use crate::console::partition::AnyPartition;
use crate::types::{Offset, TimestampMs};
use maud::{Html, html};
use serde::Serialize;
use std::cmp::Reverse;
use std::time::{Duration, Instant};

const BARS_MAX: i64 = 60;
/// The times that a bar may stand for, in seconds. Longer ones are multiples of a day.
const STEPS: [i64; 17] = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 900, 1800, 3600, 7200, 10_800, 21_600, 43_200];
const DAY_MS: i64 = 86_400_000;
/// The end of the year 9999, after which times cannot be written.
const TIME_MAX: i64 = 253_402_300_799_999;
/// After this time, the remaining partitions are estimated from those that were counted.
const COUNTING_TIME: Duration = Duration::from_millis(8);
/// The partitions that are counted, at least and at most. The largest come first.
const COUNTED: (usize, usize) = (3, 64);
/// The values of `span`, their names and their lengths.
const SPANS: [(&str, &str, Option<i64>); 4] = [
    ("15min", "15 minutes", Some(900_000)),
    ("1h", "1 hour", Some(3_600_000)),
    ("1d", "1 day", Some(DAY_MS)),
    ("", "All", None),
];

#[derive(Debug, Serialize)]
pub(super) struct Timeline {
    start_ms: i64,
    step_ms: i64,
    /// The records in each step.
    counts: Vec<i64>,
    is_estimated: bool,
}

impl Timeline {
    /// The records of these partitions in the time span that `span` names; `None` if there are none with timestamps.
    pub(super) fn new(partitions: &[AnyPartition], span: &str, now: TimestampMs) -> Option<Timeline> {
        let range = |partition: &AnyPartition| (partition.offsets().start, partition.offsets().end);
        let mut filled: Vec<_> = partitions.iter().map(|partition| (partition, range(partition))).collect();
        filled.retain(|(_, (start, end))| start < end);
        filled.sort_by_key(|(_, (start, end))| Reverse(end.0 - start.0));
        let largest = || filled.iter().take(COUNTED.1);
        let first = largest()
            .filter_map(|(partition, (start, _))| partition.timestamp_at(*start))
            .filter(|at| at.0 >= 0)
            .min()?
            .0;
        let last = largest().filter_map(|(partition, (_, end))| partition.header_at(Offset(end.0 - 1)));
        let last = last.map(|batch| batch.max_timestamp.0).max()?.max(first);
        let length = SPANS.iter().find(|known| known.0 == span).and_then(|known| known.2);
        let (from, to) = length.map_or((first.min(TIME_MAX), last.min(TIME_MAX)), |length| (now.0 - length + 1, now.0));
        let mut timeline = Timeline::empty(from, to);
        let began = Instant::now();
        let mut counted = 0;
        for (number, (partition, (start, end))) in largest().enumerate() {
            if number >= COUNTED.0 && began.elapsed() > COUNTING_TIME {
                break;
            }
            timeline.count(partition, *end)?;
            counted += end.0 - start.0;
        }
        let all: i64 = filled.iter().map(|(_, (start, end))| end.0 - start.0).sum();
        timeline.is_estimated = counted < all;
        timeline
            .counts
            .iter_mut()
            .for_each(|count| *count = (*count as f64 * all as f64 / counted as f64).round() as i64);
        Some(timeline)
    }

    fn empty(from: i64, to: i64) -> Timeline {
        let least = (to - from) / BARS_MAX + 1;
        let step_ms = STEPS
            .iter()
            .map(|seconds| seconds * 1000)
            .find(|step| *step >= least)
            .unwrap_or((least / DAY_MS + 1) * DAY_MS);
        let start_ms = from - from.rem_euclid(step_ms);
        let bars = usize::try_from((to - start_ms) / step_ms + 1).unwrap_or(1);
        Timeline { start_ms, step_ms, counts: vec![0; bars], is_estimated: false }
    }

    fn time(&self, bar: usize) -> TimestampMs {
        TimestampMs(self.start_ms + bar as i64 * self.step_ms)
    }

    fn count(&mut self, partition: &AnyPartition, end: Offset) -> Option<()> {
        let mut from = partition.offset_at(self.time(0)).ok()?;
        for bar in 0..self.counts.len() {
            if from >= end {
                break;
            }
            let to = partition.offset_at(self.time(bar + 1)).ok()?.clamp(from, end);
            self.counts[bar] += to.0 - from.0;
            from = to;
        }
        Some(())
    }

    /// The chart. Each bar links to the records from its time on; that of `current` is marked.
    pub(super) fn render(&self, address: &Address, current: Option<TimestampMs>) -> Html {
        let top = Unit::Records.scale(self.counts.iter().copied().max().unwrap_or(0) as f64);
        // A few bars stay narrow.
        let width = self.counts.len().max(20);
        let precision = if self.step_ms < 60_000 { Precision::Second } else { Precision::Minute };
        let about = if self.is_estimated { "about " } else { "" };
        html! {
            figure.chart.timeline {
                figcaption {
                    span {
                        strong { (about) (counted(self.counts.iter().sum::<i64>(), "record")) }
                        ", one bar per " (duration(Duration::from_millis(self.step_ms.unsigned_abs())).replace(".0", ""))
                    }
                    nav.choice aria-label="Time span" { @for (value, name, _) in SPANS {
                        a href=(address.with("span", value)) aria-current=[(value == address.query.get("span")).then_some("true")] { (name) }
                    } }
                }
                (scale(Unit::Records, top))
                div.plot {
                    svg viewBox=(format!("0 0 {width} 100")) preserveAspectRatio="none" role="group" aria-label="Records over time" {
                        @for (bar, count) in self.counts.iter().enumerate().filter(|(_, count)| **count > 0) {
                            @let (at, height) = (self.time(bar), (100.0 * *count as f64 / top).max(2.0));
                            @let label = format!("{about}{}", counted(*count, "record"));
                            a href=(address.with("until", "").with("from", "time").with("at", &iso_time(at).unwrap_or_default()))
                                aria-label=(format!("{label} from {} UTC", time(at))) data-at=(at.0) data-label=(label)
                                aria-current=[current.filter(|current| (at..self.time(bar + 1)).contains(current)).map(|_| "true")] {
                                rect.slot x=(bar) y="0" width="1" height="100" {}
                                rect x=(format!("{bar}.08")) y=(format!("{:.1}", 100.0 - height)) width="0.84" height=(format!("{height:.1}")) {}
                            }
                        }
                    }
                }
                div.times { @for quarter in 0..=4 {
                    (moment(TimestampMs(self.start_ms + self.step_ms * width as i64 * quarter / 4), precision))
                } }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bars_have_round_times_and_cover_the_span() {
        for (from, to, step_ms) in
            [(5, 5, 1000), (1500, 901_499, 15_000), (0, 7 * DAY_MS - 1, 10_800_000), (0, TIME_MAX, 48_882 * DAY_MS)]
        {
            let timeline = Timeline::empty(from, to);
            assert_eq!(timeline.step_ms, step_ms);
            assert!(
                timeline.counts.len() <= 61 && timeline.start_ms <= from && to < timeline.time(timeline.counts.len()).0
            );
        }
    }
}
