//! Answers the queries about groups, dead letters and clients.

use crate::api::topics::unknown_topics;
use crate::api::{Call, Services};
use crate::client::admin::Admin;
use crate::clients::origins;
use crate::runtime::on_blocking_pool;
use crate::security::{Operation, Resource};
use crate::types::{GroupId, ProducerId, QUOTED_BYTES_MAX, shortened};
use crate::wire::extensions::json;
use bytes::Bytes;
use klamm_services::applications::query::{Backlog, Query};
use klamm_services::applications::{backlogs, dead_letter_topics, report, troubles};
use std::sync::Weak;

pub(super) async fn answer(services: &Services, call: &Call<'_>, query: Query) -> Bytes {
    let now = services.clock.steady();
    match query {
        Query::Group(id) => {
            let (id, admin) = (GroupId::from(id.as_str()), Admin::new(services.router.clone()));
            let mut report = report(&id, &services.groups, &services.progress, (&admin, now)).await;
            let is_visible = |topic: &str| call.allows(Operation::Describe, Resource::Topic(topic));
            report.retain_topics(is_visible);
            json::encode(&report)
        }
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
        Query::UnknownSubscriptions(id) => json::encode(&unknown_topics::of_group(services, call, &id)),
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

async fn visible_backlogs(services: &Services, call: &Call<'_>) -> Vec<Backlog> {
    let Some(reporter) = services.reporter.get().and_then(Weak::upgrade) else { return Vec::new() };
    let mut groups = on_blocking_pool(move || reporter.group_lags()).await;
    groups.retain(|(group, _)| call.allows(Operation::Describe, Resource::Group(group.id.as_str())));
    for (group, _) in &mut groups {
        group.partitions.retain(|lag| call.allows(Operation::Describe, Resource::Topic(lag.partition.topic.as_str())));
    }
    backlogs(groups, &Admin::new(services.router.clone()), services.clock.now()).await
}
