//! Metrics of topics and partitions.

use super::super::RunningBroker;
use super::super::snapshot::{PartitionState, Snapshot, partitions};
use super::super::traffic::{COUNTED, FAILURES_FROM};
use super::{NoLabels, Page};
use prometheus_client::encoding::EncodeGaugeValue;
use prometheus_client::metrics::MetricType;
use std::fmt;

pub(super) fn write(page: &mut Page<'_>, running: &RunningBroker, snapshot: &Snapshot) -> fmt::Result {
    let (sum, mut topics) = {
        let mut history = running.history.lock();
        history.traffic.update(&running.context.services.partitions);
        let topics: Vec<_> = history.traffic.by_topic().map(|(name, volume)| (name.clone(), volume.counts())).collect();
        (history.traffic.sum().counts(), topics)
    };
    topics.sort_unstable();
    for (at, (name, help)) in COUNTED.iter().enumerate() {
        // Like Kafka: one series for the total, and one for each topic.
        let name = format!("kafka_server_brokertopicmetrics_{name}");
        let mut family = page.0.encode_descriptor(&name, help, None, MetricType::Counter)?;
        family.encode_counter::<NoLabels, _, u64>(&sum[at], None)?;
        // Like Kafka: a topic's failures appear with the first failure.
        for (topic, counts) in topics.iter().filter(|(_, counts)| counts[at] > 0 || at < FAILURES_FROM) {
            family
                .encode_family(&[("topic", topic.as_str())])?
                .encode_counter::<NoLabels, _, u64>(&counts[at], None)?;
        }
    }
    let counts = snapshot.image.topics().map(|topic| ([("topic", topic.name.as_str())], topic.partitions.len()));
    page.gauges("kafka_topic_partitions", "Partitions of a topic", counts)
}

const SIZE: (&str, &str) = ("kafka_log_log_size", "The size of a log in bytes");

/// Sizes per topic, used when there are too many partitions for one series each.
pub(super) fn write_sizes(page: &mut Page<'_>, snapshot: &Snapshot) -> fmt::Result {
    let sizes = snapshot.replicas.sizes.iter().map(|(topic, size)| ([("topic", topic.as_str())], *size));
    page.gauges(SIZE.0, SIZE.1, sizes)
}

/// Metrics with one series per partition.
pub(super) fn write_partitions(page: &mut Page<'_>, running: &RunningBroker, snapshot: &Snapshot) -> fmt::Result {
    let (online, _) = partitions(&running.context);
    let all = Partitions::new(&online, |_| true);
    all.write(page, SIZE.0, SIZE.1, |state| state.partition.size_bytes())?;
    let name = |name| format!("kafka_log_log_{name}");
    all.write(page, &name("numlogsegments"), "Segments of a partition", |state| state.partition.segment_count())?;
    all.write(page, &name("logstartoffset"), "The log start offset of a partition", |state| {
        state.positions.log_start.0
    })?;
    let help = "The log end offset of a partition";
    all.write(page, &name("logendoffset"), help, |state| state.positions.log_end.offset.0)?;
    let name = |name| format!("kafka_cluster_partition_{name}");
    all.write(page, &name("replicascount"), "Replicas of a partition", |state| state.leadership.replicas.len())?;
    let help = "1 if a partition has fewer in-sync replicas than min.insync.replicas";
    all.write(page, &name("underminisr"), help, |state| i64::from(state.in_sync().is_lt()))?;
    let help = "1 if a partition has exactly min.insync.replicas in-sync replicas";
    all.write(page, &name("atminisr"), help, |state| i64::from(state.in_sync().is_eq()))?;
    let led = Partitions::new(&online, |state| state.role.is_elected());
    let name = |name| format!("kafka_topic_partition_{name}");
    let help = "The high watermark of a partition: the end of what consumers can read";
    led.write(page, &name("current_offset"), help, |state| state.positions.high_watermark.offset.0)?;
    led.write(page, &name("oldest_offset"), "The log start offset of a partition", |state| {
        state.positions.log_start.0
    })?;
    let leader = |state: &PartitionState| state.leadership.leader.map_or(-1, |leader| i64::from(leader.0));
    led.write(page, &name("leader"), "The broker that leads a partition", leader)?;
    let is_preferred = |state: &PartitionState| {
        let known = snapshot.registration(state);
        i64::from(known.is_some_and(|known| known.replicas.first().copied() == state.leadership.leader))
    };
    led.write(page, &name("leader_is_preferred"), "1 if the preferred replica is the leader", is_preferred)?;
    led.write(page, &name("replicas"), "Replicas of a partition", |state| state.leadership.replicas.len())?;
    let help = "In-sync replicas of a partition";
    led.write(page, &name("in_sync_replica"), help, |state| state.leadership.isr.len())?;
    let help = "1 if some replicas are not in sync";
    led.write(page, &name("under_replicated_partition"), help, |state| i64::from(state.is_under_replicated()))
}

/// Partitions with their indexes as text, which all series of a partition share.
struct Partitions<'a>(Vec<(&'a PartitionState, String)>);

impl<'a> Partitions<'a> {
    fn new(states: &'a [PartitionState], are: fn(&PartitionState) -> bool) -> Partitions<'a> {
        Partitions(states.iter().filter(|s| are(s)).map(|s| (s, s.name().partition.to_string())).collect())
    }

    fn write<V: EncodeGaugeValue>(
        &self,
        page: &mut Page<'_>,
        name: &str,
        help: &str,
        value: impl Fn(&PartitionState) -> V,
    ) -> fmt::Result {
        let labels = |state: &'a PartitionState, index| [("topic", state.name().topic.as_str()), ("partition", index)];
        page.gauges(name, help, self.0.iter().map(|(state, index)| (labels(state, index.as_str()), value(state))))
    }
}
