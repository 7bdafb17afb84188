//! Limits the replication of throttled replicas: while the rate is exceeded, followers that are not in sync get no data.
//!
//! Source: `ReplicaManager.shouldLeaderThrottle`, `KafkaApis.sizeOfThrottledPartitions`.

use crate::api::Services;
use crate::partition::Partition;
use crate::types::BrokerId;

/// Whether the replication of throttled replicas exceeds `leader.replication.throttled.rate`.
pub(super) fn is_rate_exceeded(services: &Services) -> bool {
    let rate_max = services.settings().sent_rate_max();
    rate_max.is_some_and(|rate_max| services.replication.sent.exceeds(rate_max, services.clock.now()))
}

/// Whether a follower must wait for data of a partition while the rate is exceeded. A follower in the ISR never waits.
pub(super) fn must_wait(partition: &Partition, follower: BrokerId) -> bool {
    is_throttled(partition) && !partition.leadership().isr.contains(&follower)
}

/// Counts the bytes that are sent to a follower, whether it is in sync or not.
pub(super) fn record_sent<'a>(services: &Services, sent: impl Iterator<Item = (&'a Partition, usize)> + Clone) {
    services.replication.sent.count(sent.clone().map(|(_, bytes)| bytes as u64).sum());
    if services.settings().sent_rate_max().is_none() {
        return;
    }
    let bytes = sent.filter(|(partition, _)| is_throttled(partition)).map(|(_, bytes)| bytes as u64).sum();
    services.replication.sent.record(bytes, services.clock.now());
}

fn is_throttled(partition: &Partition) -> bool {
    partition.config().throttled_as_leader.contains(partition.topic_partition().partition)
}
