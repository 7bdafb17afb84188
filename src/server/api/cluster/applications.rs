//! Answers the queries about groups, dead letters and clients.

use crate::api::topics::unknown_topics;
use crate::api::{Call, Services};
use crate::client::admin::Admin;
use crate::clients::origins;
use crate::partition::Partition;
use crate::runtime::on_blocking_pool;
use crate::security::{Operation, Resource};
use crate::types::{GroupId, PartitionIndex, ProducerId, QUOTED_BYTES_MAX, shortened};
use crate::wire::extensions::json;
use bytes::Bytes;
use klamm_services::applications::query::{Backlog, GroupReport, Query, UnreadRanges};
use klamm_services::applications::unread::precise_times;
use klamm_services::applications::{backlogs, dead_letter_topics, observe, reports, troubles};
use std::sync::{Arc, Weak};

/// Limits the reads for one query. The client fetches the records of further ranges.
const RANGES_MAX: usize = 200_000;

pub(super) async fn answer(services: &Services, call: &Call<'_>, query: Query) -> Bytes {
    match query {
        Query::Groups(ids) => json::encode(&visible_reports(services, call, ids).await),
        Query::UnreadTimes(wanted) => json::encode(&unread_times(services, call, wanted).await),
        Query::Troubles => {
            let is_visible = |topic: &str| call.allows(Operation::Describe, Resource::Topic(topic));
            let mut found = troubles(&services.groups, &services.progress, is_visible);
            found.retain(|trouble| call.allows(Operation::Describe, Resource::Group(&trouble.group)));
            json::encode(&found)
        }
        Query::Backlogs => json::encode(&visible_backlogs(services, call).await),
        Query::DeadLetterTopics => {
            let image = services.image();
            let topics =
                dead_letter_topics(&image).filter(|topic| call.allows(Operation::Describe, Resource::Topic(topic)));
            json::encode(&Vec::from_iter(topics))
        }
        Query::ShortenedTopics => {
            let topics = services.partitions.shortened_topics().into_iter().map(|(topic, _)| topic);
            json::encode(&Vec::from_iter(
                topics.filter(|one| call.allows(Operation::Describe, Resource::Topic(one.as_str()))),
            ))
        }
        Query::UnknownTopics => json::encode(&unknown_topics::persistent(services, call)),
        Query::UnknownSubscriptions(ids) => {
            let ids = visible_groups(call, ids);
            json::encode(&Vec::from_iter(
                ids.iter().flat_map(|id| unknown_topics::of_group(services, call, id.as_str())),
            ))
        }
        Query::TransactionalProducer(id) => json::encode(&services.transactional_producers.find(ProducerId(id))),
        Query::Clients => {
            let mut origins = origins(&services.clients.all());
            for software in origins.iter_mut().filter_map(|(origin, _)| origin.software.as_mut()) {
                software.truncate(shortened(software, QUOTED_BYTES_MAX).len());
            }
            json::encode(&origins)
        }
    }
}

/// Each of these groups once, if the client may describe it.
fn visible_groups(call: &Call<'_>, mut ids: Vec<String>) -> Vec<GroupId> {
    ids.sort_unstable();
    ids.dedup();
    ids.iter().filter(|id| call.allows(Operation::Describe, Resource::Group(id))).map(|id| id.as_str().into()).collect()
}

async fn visible_reports(services: &Services, call: &Call<'_>, ids: Vec<String>) -> Vec<(String, GroupReport)> {
    let ids = visible_groups(call, ids);
    let observer = (&Admin::new(services.router.clone()), services.config.node_id, services.clock.steady());
    observe(&ids, &services.groups, &services.progress, observer).await;
    let visible_report = |(id, mut report): (&GroupId, GroupReport)| {
        report.retain_topics(|topic| call.allows(Operation::Describe, Resource::Topic(topic)));
        (!report.is_empty()).then(|| (id.to_string(), report))
    };
    ids.iter().zip(reports(&ids, &services.groups, &services.progress)).filter_map(visible_report).collect()
}

/// The list is empty for a partition that this broker does not lead, or that the client may not read.
async fn unread_times(services: &Services, call: &Call<'_>, wanted: Vec<UnreadRanges>) -> Vec<Vec<Option<i64>>> {
    let hosted = services.partitions.hosted();
    let mut room = RANGES_MAX;
    let readable = wanted.into_iter().map(|UnreadRanges { partition: (topic, index), mut ranges }| {
        let topic = hosted.topic(&topic).filter(|_| call.allows(Operation::Read, Resource::Topic(&topic)))?;
        let partition = topic.partition(PartitionIndex(index)).ok().filter(|found| found.role().is_elected())?;
        ranges.truncate(room);
        room -= ranges.len();
        Some((partition.clone(), ranges))
    });
    let readable = Vec::from_iter(readable);
    let times = |(partition, ranges): (Arc<Partition>, Vec<_>)| precise_times(&partition, &ranges);
    on_blocking_pool(move || readable.into_iter().map(|one| one.map(times).unwrap_or_default()).collect()).await
}

async fn visible_backlogs(services: &Services, call: &Call<'_>) -> Vec<Backlog> {
    let Some(reporter) = services.reporter.get().and_then(Weak::upgrade) else { return Vec::new() };
    let mut groups = on_blocking_pool(move || reporter.group_lags()).await;
    groups.retain(|(group, _)| call.allows(Operation::Describe, Resource::Group(group.id.as_str())));
    for (group, _) in &mut groups {
        group.partitions.retain(|lag| call.allows(Operation::Describe, Resource::Topic(lag.partition.topic.as_str())));
    }
    backlogs(groups, &Admin::new(services.router.clone()), services.clock.now()).await
}
