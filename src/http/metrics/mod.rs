//! Prometheus metrics of the broker. They work with existing dashboards and alerts for Apache Kafka.
//!
//! Kafka's MBeans have the names that Strimzi's rules for the JMX exporter give them. Metrics of topics and groups have those of
//! kafka_exporter, and lags in time those of kafka-lag-exporter. Metrics that Kafka lacks begin with `klamm_`.

mod broker;
mod clients;
mod groups;
mod mirrors;
#[cfg(feature = "console")]
mod registry;
mod replicas;
mod requests;
mod share_groups;
mod tier;
mod topics;

use super::RunningBroker;
use super::snapshot::Snapshot;
use super::summary::Figure;
use crate::config::PartitionMetrics;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::text::encode;
use prometheus_client::encoding::{DescriptorEncoder, EncodeGaugeValue, EncodeLabelSet};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;
use std::fmt;
use std::sync::Arc;

/// With more partitions than this, there are no series per partition unless configured.
const NAMED_PARTITIONS_MAX: u64 = 2000;

/// The text format of the metrics.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    /// Prometheus text format 0.0.4.
    Prometheus,
    /// OpenMetrics 1.0.
    OpenMetrics,
}

impl Format {
    /// The format requested by an Accept header.
    pub(super) fn accepted(header: &str) -> Format {
        if header.contains("application/openmetrics-text") { Format::OpenMetrics } else { Format::Prometheus }
    }

    pub(super) fn content_type(self) -> &'static str {
        match self {
            Format::Prometheus => "text/plain; version=0.0.4; charset=utf-8",
            Format::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }
}

/// Renders all metrics with their current values.
pub(super) fn render(running: &Arc<RunningBroker>, format: Format, is_stalled: bool) -> Result<String, fmt::Error> {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(Metrics { running: running.clone(), snapshot: Snapshot::take(running) }));
    write(registry, format, is_stalled)
}

/// The page of a broker whose state cannot be read in time.
pub(super) fn render_stalled(format: Format) -> Result<String, fmt::Error> {
    write(Registry::default(), format, true)
}

fn write(mut registry: Registry, format: Format, is_stalled: bool) -> Result<String, fmt::Error> {
    let stalled = ConstGauge::new(i64::from(is_stalled));
    registry.register("klamm_stalled", "Whether the broker's threads wait for seconds, usually for a disk", stalled);
    let mut text = String::new();
    encode(&mut text, &registry)?;
    Ok(match format {
        Format::OpenMetrics => text,
        Format::Prometheus => as_prometheus(&text),
    })
}

/// Converts OpenMetrics to the older Prometheus format, in which the metadata of a counter include `_total` and there is no end marker.
fn as_prometheus(text: &str) -> String {
    let mut written = String::with_capacity(text.len() + text.len() / 16);
    let mut lines = text.lines().filter(|line| *line != "# EOF").peekable();
    while let Some(line) = lines.next() {
        let is_counter = |line: &str| line.starts_with("# TYPE ") && line.ends_with(" counter");
        let belongs_to_counter =
            line.starts_with('#') && (is_counter(line) || lines.peek().is_some_and(|next| is_counter(next)));
        match line.match_indices(' ').nth(2).filter(|_| belongs_to_counter) {
            Some((at, _)) => written.extend([&line[..at], "_total", &line[at..]]),
            None if line.starts_with("# TYPE ") && line.ends_with(" unknown") => {
                written.extend([line.trim_end_matches("unknown"), "untyped"]);
            }
            None => written.push_str(line),
        }
        written.push('\n');
    }
    written
}

struct Metrics {
    running: Arc<RunningBroker>,
    snapshot: Snapshot,
}

impl fmt::Debug for Metrics {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.snapshot.fmt(f)
    }
}

impl Collector for Metrics {
    fn encode(&self, encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let page = &mut Page(encoder);
        let names_partitions = match self.running.context.services.config.admin.partition_metrics {
            PartitionMetrics::Always => true,
            PartitionMetrics::Never => false,
            PartitionMetrics::Auto => self.snapshot.replicas.figures[Figure::Online] <= NAMED_PARTITIONS_MAX,
        };
        let help = "1 if there are series per partition, 0 if there are only sums per topic";
        page.gauge("klamm_partition_metrics", help, u32::from(names_partitions))?;
        broker::write(page, &self.running, &self.snapshot)?;
        replicas::write(page, &self.running, &self.snapshot)?;
        requests::write(page, &self.running)?;
        topics::write(page, &self.running, &self.snapshot)?;
        groups::write(page, &self.running, &self.snapshot, names_partitions)?;
        share_groups::write(page, &self.running)?;
        clients::write(page, &self.running)?;
        mirrors::write(page, &self.running)?;
        tier::write(page, &self.running)?;
        #[cfg(feature = "console")]
        registry::write(page, &self.running)?;
        match names_partitions {
            true => topics::write_partitions(page, &self.running, &self.snapshot),
            false => topics::write_sizes(page, &self.snapshot),
        }
    }
}

/// The output, with a method for each kind of metric family.
struct Page<'a>(DescriptorEncoder<'a>);

/// An empty set of labels.
type NoLabels = [(&'static str, &'static str); 0];

impl Page<'_> {
    fn gauge(&mut self, name: &str, help: &str, value: impl EncodeGaugeValue) -> fmt::Result {
        self.0.encode_descriptor(name, help, None, MetricType::Gauge)?.encode_gauge(&value)
    }

    fn gauges<L: EncodeLabelSet, V: EncodeGaugeValue>(
        &mut self,
        name: &str,
        help: &str,
        samples: impl IntoIterator<Item = (L, V)>,
    ) -> fmt::Result {
        self.family(name, help, MetricType::Gauge, samples)
    }

    /// Gauges whose names or labels OpenMetrics does not allow for gauges: `…_sum`, `quantile`.
    fn untyped<L: EncodeLabelSet, V: EncodeGaugeValue>(
        &mut self,
        name: &str,
        help: &str,
        samples: impl IntoIterator<Item = (L, V)>,
    ) -> fmt::Result {
        self.family(name, help, MetricType::Unknown, samples)
    }

    fn family<L: EncodeLabelSet, V: EncodeGaugeValue>(
        &mut self,
        name: &str,
        help: &str,
        kind: MetricType,
        samples: impl IntoIterator<Item = (L, V)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, kind)?;
        samples.into_iter().try_for_each(|(labels, value)| family.encode_family(&labels)?.encode_gauge(&value))
    }

    fn counter(&mut self, name: &str, help: &str, value: u64) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, MetricType::Counter)?;
        family.encode_counter::<NoLabels, _, u64>(&value, None)
    }

    fn counters<L: EncodeLabelSet>(
        &mut self,
        name: &str,
        help: &str,
        samples: impl IntoIterator<Item = (L, u64)>,
    ) -> fmt::Result {
        let mut family = self.0.encode_descriptor(name, help, None, MetricType::Counter)?;
        samples.into_iter().try_for_each(|(labels, value)| {
            family.encode_family(&labels)?.encode_counter::<NoLabels, _, u64>(&value, None)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn prometheus_format_has_total_in_the_metadata_of_counters() {
        let open =
            "# HELP a_b How many.\n# TYPE a_b counter\na_b_total 5\n# HELP c What c is\n# TYPE c gauge\nc 1\n# EOF\n";
        let expected = "# HELP a_b_total How many.\n# TYPE a_b_total counter\na_b_total 5\n# HELP c What c is\n# TYPE c gauge\nc 1\n";
        assert_eq!(as_prometheus(open), expected);
    }
}
