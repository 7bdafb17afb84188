//! Line charts of the last 15 minutes or the last hour, as SVG with a scale.

use super::layout::{Precision, moment};
use super::text::{bytes, duration, list, rounded};
use crate::console::address::Address;
use crate::history::INTERVAL;
use crate::types::TimestampMs;
use maud::{Html, html};
use serde::Serialize;
use std::fmt::Write;
use std::time::Duration;

const INTERVAL_MS: i64 = INTERVAL.as_millis() as i64;
/// The values of `span`, their names and their numbers of intervals.
const SPANS: [(&str, &str, usize); 2] = [("", "15 minutes", 90), ("1h", "1 hour", 360)];

/// What the values of a chart measure.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(in crate::console) enum Unit {
    Records,
    RecordsPerSecond,
    Bytes,
    BytesPerSecond,
    Milliseconds,
}

impl Unit {
    pub(in crate::console) fn format(self, value: f64) -> String {
        match self {
            Unit::Records => rounded(value),
            Unit::RecordsPerSecond => rounded(value) + "/s",
            Unit::Bytes => bytes(value as u64),
            Unit::BytesPerSecond => bytes(value as u64) + "/s",
            Unit::Milliseconds if value == 0.0 => "0 ms".into(),
            Unit::Milliseconds if value < 1.0 => format!("{value:.2} ms"),
            Unit::Milliseconds => duration(Duration::from_secs_f64(value / 1000.0)),
        }
    }

    /// The top of a scale for values up to `peak`: a round number whose half is round, too.
    pub(in crate::console) fn scale(self, peak: f64) -> f64 {
        let least = if self == Unit::Milliseconds { 0.02 } else { 2.0 };
        let peak = peak.max(least);
        let is_binary = matches!(self, Unit::Bytes | Unit::BytesPerSecond);
        let unit = if is_binary { 1024_f64.powf(peak.log(1024.0).floor()) } else { 1.0 };
        let power = 10_f64.powf((peak / unit).log10().floor());
        let top = [1.0, 2.0, 3.0, 4.0, 6.0, 8.0]
            .into_iter()
            .find(|step| step * power * unit >= peak && step * power != 3.0)
            .unwrap_or(10.0)
            * power;
        if is_binary && top >= 1000.0 { 1024.0 * unit } else { top * unit }
    }
}

/// The samples of the last hour.
#[derive(Debug, Serialize)]
pub(in crate::console) struct Chart {
    name: String,
    unit: Unit,
    interval_ms: i64,
    /// The time of the last value.
    end_ms: i64,
    /// Oldest first.
    values: Vec<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    gap: Option<Gap>,
}

/// The oldest values of a chart lack some brokers, which started later.
#[derive(Debug, Serialize)]
pub(in crate::console) struct Gap {
    pub brokers: Vec<i32>,
    /// The number of these values.
    pub values: usize,
}

impl Chart {
    pub(in crate::console) fn new(
        name: &str,
        unit: Unit,
        end: TimestampMs,
        values: impl IntoIterator<Item = f64>,
    ) -> Chart {
        let values = values.into_iter().map(|value| (value * 1000.0).round() / 1000.0).collect();
        Chart { name: name.to_owned(), unit, interval_ms: INTERVAL_MS, end_ms: end.0, values, gap: None }
    }

    pub(in crate::console) fn with_gap(self, gap: Option<Gap>) -> Chart {
        Chart { gap, ..self }
    }

    /// Names the brokers that some of the last `intervals` lack.
    fn render_gap(&self, intervals: usize) -> Option<Html> {
        let gap = self.gap.as_ref()?;
        let complete = self.values.len().saturating_sub(gap.values);
        let until = TimestampMs(self.end_ms - complete as i64 * INTERVAL_MS);
        (complete <= intervals).then(|| {
            html! { p.note {
                "Until " (moment(until, Precision::Clock)) ", the charts lack the brokers that started later: " (list(&gap.brokers)) "."
            } }
        })
    }

    fn render(&self, intervals: usize) -> Html {
        let values = &self.values[self.values.len().saturating_sub(intervals + 1)..];
        let peak = values.iter().copied().fold(0.0, f64::max);
        let last = values.last().copied().unwrap_or(0.0);
        let top = self.unit.scale(peak);
        let first = intervals + 1 - values.len();
        let mut line = String::new();
        for (at, value) in values.iter().enumerate() {
            write!(line, "{},{:.1} ", first + at, 100.0 - 100.0 * value / top)
                .expect("writing to a String cannot fail");
        }
        let labels: Vec<String> = values.iter().map(|value| self.unit.format(*value)).collect();
        let last = self.unit.format(last);
        let peak = self.unit.format(peak);
        let before = |intervals: usize| TimestampMs(self.end_ms - intervals as i64 * INTERVAL_MS);
        html! {
            figure.chart {
                figcaption { span { (self.name) } strong { (last) } }
                (scale(self.unit, top))
                div.plot data-end=(self.end_ms) data-step=(INTERVAL_MS) data-intervals=(intervals) data-labels=(labels.join("|")) {
                    svg viewBox=(format!("0 0 {intervals} 100")) preserveAspectRatio="none" role="img"
                        aria-label=(format!("{}: now {last}, peak {peak}", self.name)) {
                        @if !values.is_empty() {
                            polygon points=(format!("{first},100 {line}{intervals},100")) {}
                            polyline points=(line.trim_end()) {}
                        }
                    }
                }
                div.times { @for third in [3, 2, 1, 0] { (moment(before(intervals * third / 3), Precision::Clock)) } }
            }
        }
    }
}

/// The labels of the vertical axis.
pub(in crate::console) fn scale(unit: Unit, top: f64) -> Html {
    let label = |value| unit.format(value).replace(".0 ", " ");
    html! { div.scale aria-hidden="true" { span { (label(top)) } span { (label(top / 2.0)) } span { "0" } } }
}

/// Charts below a heading, with links that choose their time span.
pub(in crate::console) fn charts(address: &Address, heading: &str, charts: &[Chart]) -> Html {
    let (current, _, intervals) =
        SPANS.into_iter().find(|span| span.0 == address.query.get("span")).unwrap_or(SPANS[0]);
    html! {
        div.heading {
            h2 { (heading) }
            nav.choice aria-label="Time span" { @for (value, name, _) in SPANS {
                a href=(address.with("span", value)) aria-current=[(value == current).then_some("true")] { (name) }
            } }
        }
        div.charts { @for chart in charts { (chart.render(intervals)) } }
        @if let Some(note) = charts.first().and_then(|chart| chart.render_gap(intervals)) { (note) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scale_ends_at_the_next_round_number() {
        let top = |unit: Unit, peak| unit.format(unit.scale(peak));
        assert_eq!(
            [0.0, 2.0, 2.1, 81.0, 394_832.0].map(|peak| top(Unit::Records, peak)),
            ["2", "2", "4", "100", "400,000"]
        );
        assert_eq!([900.0, 3e6].map(|peak| top(Unit::BytesPerSecond, peak)), ["1 KiB/s", "4 MiB/s"]);
        assert_eq!(top(Unit::Milliseconds, 0.13), "0.20 ms");
    }

    #[test]
    fn a_chart_shows_the_end_of_its_samples() {
        let chart = Chart::new("Lag", Unit::Records, TimestampMs(3_600_000), (0..360).rev().map(f64::from));
        let short = chart.render(90).into_string();
        assert!(short.contains("now 0, peak 90") && short.contains(r#"points="0,10.0 1,11.0 "#), "{short}");
        assert!(short.contains(">00:45</time>") && short.contains(">01:00</time>"), "{short}");
        assert!(chart.render(360).into_string().contains("now 0, peak 359"));
    }
}
