//! Finds what a sick source hides from a consumer: records above a high watermark that stands still, and groups without a coordinator.

use super::local::LocalCluster;
use super::source::{SourceImage, SourceTopic};
use crate::client::admin::{ask_each, partition_key};
use crate::client::{Cluster, Destination, Error, text};
use crate::replication::{OffsetQuery, list_offsets};
use crate::types::{BrokerId, OFFSETS_TOPIC, PartitionIndex, TopicName, TopicPartition};
use crate::wire::ErrorCode;
use kafka_protocol::messages::FindCoordinatorRequest;
use std::collections::{BTreeMap, HashMap};

/// With this replica id, ListOffsets returns the log end instead of the high watermark.
const DEBUGGING_CONSUMER: BrokerId = BrokerId(-2);
const LATEST: i64 = -1;
const NAMED_PARTITIONS_MAX: usize = 10;
const VERSION_MANY_COORDINATORS: i16 = 4;

/// Names the partitions whose high watermark cannot advance.
pub(super) fn below_min_isr(name: &str, topic: &SourceTopic, min_isr: usize) -> Option<String> {
    let names = list(name, topic.shrunk.iter().filter(|(_, isr)| **isr < min_isr).map(|(index, _)| *index))?;
    Some(format!("the source is below min.insync.replicas in {names}, and can hide records there. Start its brokers"))
}

/// Checks that the lists of the source's brokers have all its groups, as far as the metadata shows.
pub(super) fn check_coordinators(image: &SourceImage) -> Result<(), Error> {
    let partitions = image.coordinators.iter().flat_map(|topic| &topic.partitions);
    let leaderless = partitions.filter(|(_, leader)| leader.broker < 0).map(|(index, _)| *index);
    list(OFFSETS_TOPIC, leaderless).map_or(Ok(()), |names| Err(no_coordinator(&format!("the groups in {names}"))))
}

/// The same for a user who may not describe `__consumer_offsets`. The source must have that topic, or it would create it.
pub(super) async fn probe_coordinators(source: &Cluster) -> Result<(), Error> {
    // These ids have consecutive hashes.
    for key in ('!'..='~').map(|last| text(&format!("klamm-mirror-{last}"))) {
        let request = |version| match version {
            ..VERSION_MANY_COORDINATORS => FindCoordinatorRequest::default().with_key(key),
            _ => FindCoordinatorRequest::default().with_coordinator_keys(vec![key]),
        };
        let found = source.ask(Destination::AnyBroker, request).await?;
        match found.coordinators.first().map_or(found.error_code, |one| one.error_code) {
            0 => {}
            code if code == ErrorCode::GroupAuthorizationFailed.code() => break,
            _ => return Err(no_coordinator("some groups")),
        }
    }
    Ok(())
}

/// For each of these topics whose committed records here end before the source's log: the reason.
pub(super) async fn incomplete(
    local: &LocalCluster,
    source: &Cluster,
    topics: &[(&TopicName, &SourceTopic)],
) -> Result<BTreeMap<String, String>, Error> {
    let mut led = BTreeMap::<i32, Vec<_>>::new();
    for (name, topic) in topics {
        for (index, leader) in &topic.partitions {
            let partition = TopicPartition { topic: (*name).clone(), partition: PartitionIndex(*index) };
            led.entry(leader.broker).or_default().push((partition, leader.epoch));
        }
    }
    let led = &led;
    let ask = |broker| async move {
        let all = led[&broker].iter();
        let queries =
            Vec::from_iter(all.map(|(partition, epoch)| OffsetQuery { partition, epoch: *epoch, timestamp: LATEST }));
        let ends = list_offsets(&mut source.take_connection(broker).await?, DEBUGGING_CONSUMER, &queries).await?;
        Ok(queries.iter().zip(ends).filter_map(|(one, end)| Some((partition_key(one.partition), end.ok()??))).collect())
    };
    let ends: HashMap<_, _> = ask_each(led.keys().copied().collect(), ask).await.found.into_iter().collect();
    let copied = local.offset_ranges(ends.keys().collect()).await?;
    let reason = |(name, topic): &(&TopicName, &SourceTopic)| {
        let lacks_records = |index: &i32| {
            let partition = (name.to_string(), *index);
            ends.get(&partition).zip(copied.get(&partition)).is_none_or(|(end, here)| here.end < end.0)
        };
        let names = list(name.as_str(), topic.partitions.keys().copied().filter(lacks_records))?;
        Some((name.to_string(), format!("the source may have records in {names} that it has not replicated yet")))
    };
    Ok(topics.iter().filter_map(reason).collect())
}

pub(super) fn no_coordinator(groups: &str) -> Error {
    Error::Usage(format!("the source has no coordinator for {groups}. Start its brokers"))
}

fn list(topic: &str, mut indexes: impl Iterator<Item = i32>) -> Option<String> {
    let mut names = Vec::from_iter(indexes.by_ref().take(NAMED_PARTITIONS_MAX).map(|index| format!("{topic}-{index}")));
    names.extend(Some(indexes.count()).filter(|more| *more > 0).map(|more| format!("and {more} more")));
    (!names.is_empty()).then(|| names.join(", "))
}
