//! The figures that the broker keeps of a client, and the metrics from which they come. It drops all other metrics.

use serde::{Deserialize, Serialize};
use std::borrow::Cow;
use std::collections::BTreeMap;

/// The start of the name of every metric.
const PREFIX: &str = "org.apache.kafka.";

/// What a figure measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    /// A time in seconds.
    Seconds,
    /// A number between 0 and 1.
    Ratio,
    /// A number of events since the client started.
    Count,
}

/// One row of [`FIGURES`].
#[derive(Debug)]
pub struct Figure {
    /// Its name in JSON and, with a prefix, in Prometheus.
    pub name: &'static str,
    /// Its name for people.
    pub title: &'static str,
    /// What it measures.
    pub unit: Unit,
    /// The factor that converts a reported value to `unit`.
    scale: f64,
    /// The names of the metrics, without [`PREFIX`].
    metrics: &'static [&'static str],
}

const fn time(name: &'static str, title: &'static str, metrics: &'static [&'static str]) -> Figure {
    Figure { name, title, unit: Unit::Seconds, scale: 0.001, metrics }
}

const fn count(name: &'static str, title: &'static str, metrics: &'static [&'static str]) -> Figure {
    Figure { name, title, unit: Unit::Count, scale: 1.0, metrics }
}

/// All figures, in the order in which pages show them.
pub static FIGURES: &[Figure] = &[
    time("produce_latency_seconds", "Produce latency", &["producer.request.latency.avg"]),
    time("queue_time_seconds", "Time in the send queue", &["producer.record.queue.time.avg"]),
    count("errors", "Records that failed", &["producer.record.error.total"]),
    count("retries", "Records sent again", &["producer.record.retry.total"]),
    time(
        "fetch_latency_seconds",
        "Fetch latency",
        &["consumer.fetch.manager.fetch.latency.avg", "consumer.share.fetch.manager.fetch.latency.avg"],
    ),
    time("commit_latency_seconds", "Commit latency", &["consumer.coordinator.commit.latency.avg"]),
    time(
        "poll_interval_seconds",
        "Time between polls",
        &["consumer.time.between.poll.avg", "consumer.share.time.between.poll.avg"],
    ),
    time(
        "poll_interval_max_seconds",
        "Longest time between polls",
        &["consumer.time.between.poll.max", "consumer.share.time.between.poll.max"],
    ),
    Figure {
        scale: 1.0,
        ..time(
            "last_poll_seconds",
            "Time since the last poll",
            &["consumer.last.poll.seconds.ago", "consumer.share.last.poll.seconds.ago"],
        )
    },
    Figure {
        unit: Unit::Ratio,
        ..count(
            "idle_ratio",
            "Time spent waiting for records",
            &["consumer.poll.idle.ratio.avg", "consumer.share.poll.idle.ratio.avg"],
        )
    },
    count("failed_rebalances", "Failed rebalances", &["consumer.coordinator.failed.rebalance.total"]),
    time(
        "throttle_time_seconds",
        "Delay by quotas",
        &[
            "producer.produce.throttle.time.avg",
            "consumer.fetch.manager.fetch.throttle.time.avg",
            "consumer.share.fetch.manager.fetch.throttle.time.avg",
        ],
    ),
    count(
        "connections",
        "Connections opened",
        &[
            "producer.connection.creation.total",
            "consumer.connection.creation.total",
            "consumer.share.connection.creation.total",
        ],
    ),
];

/// The values of the figures that a client has sent, by name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Figures(BTreeMap<Cow<'static, str>, f64>);

impl Figures {
    /// The value of the figure with this name.
    pub fn get(&self, name: &str) -> Option<f64> {
        self.0.get(name).copied()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a data point. Of several for one figure, such as one for each broker, counts are added up and otherwise the largest is kept.
    pub(super) fn add(&mut self, metric: &str, value: f64) {
        // Clients send NaN or −1 for what they have not measured yet.
        let Some(metric) = metric.strip_prefix(PREFIX).filter(|_| (0.0..=1e15).contains(&value)) else { return };
        let Some(figure) = FIGURES.iter().find(|figure| figure.metrics.contains(&metric)) else { return };
        let known = self.0.entry(figure.name.into()).or_default();
        *known = if figure.unit == Unit::Count { *known + value } else { known.max(value * figure.scale) };
    }
}

/// The names of all metrics that the broker uses.
pub fn metric_names() -> impl Iterator<Item = String> {
    FIGURES.iter().flat_map(|figure| figure.metrics).map(|name| format!("{PREFIX}{name}"))
}
