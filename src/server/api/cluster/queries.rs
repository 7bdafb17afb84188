//! Answers Klamm's own [queries](Query), which travel in DescribeLogDirs.
//!
//! Invariant: a service gets a query only from [`admit`], which has checked its permission. The console's query for a report is the
//! exception: it is never refused, but handled as an ordinary DescribeLogDirs.

use super::{applications, schemas};
use crate::api::{Call, Services};
use crate::client::query::{Permission, Query};
use crate::mirror::query as mirror;
use crate::runtime::on_blocking_pool;
use crate::security::{Operation, Resource};
use crate::types::Finding;
use crate::wire::ErrorCode;
use crate::wire::extensions::{
    APPLICATIONS_TAG, MIRROR_TAG, RECOVERY_TAG, REGISTRY_TAG, REPORT_TAG, SCHEMA_APPEND_TAG, TIER_TAG, json,
};
use bytes::Bytes;
use kafka_protocol::messages::DescribeLogDirsResponse;
use klamm_services::health::shares;
use klamm_services::recovery::query as recovery;
use std::collections::BTreeMap;
use std::sync::Weak;

/// The tags that [`dispatch`] answers.
const TAGS: [i32; 6] = [TIER_TAG, RECOVERY_TAG, APPLICATIONS_TAG, REGISTRY_TAG, SCHEMA_APPEND_TAG, MIRROR_TAG];

/// The response to the query among the tagged fields of a request. `None` if the request is to be handled as Apache Kafka would.
pub(super) async fn answer(
    services: &Services,
    call: &Call<'_>,
    fields: &BTreeMap<i32, Bytes>,
) -> Option<DescribeLogDirsResponse> {
    let response = DescribeLogDirsResponse::default();
    if let Some(query) = fields.get(&REPORT_TAG)
        && let Some(report) = report(services, call, query.clone()).await
    {
        return Some(response.with_unknown_tagged_field(REPORT_TAG, report.into()));
    }
    let (tag, field) = TAGS.into_iter().find_map(|tag| Some((tag, fields.get(&tag)?)))?;
    Some(match Box::pin(dispatch(services, call, tag, field)).await {
        Ok(Some(reply)) => response.with_unknown_tagged_field(tag, reply),
        Ok(None) => response,
        Err(code) => response.with_error_code(code.code()),
    })
}

/// `None` if this broker has no console, or the client is no broker.
async fn report(services: &Services, call: &Call<'_>, query: Bytes) -> Option<Vec<u8>> {
    call.authorize(Operation::ClusterAction, Resource::Cluster).ok()?;
    let reporter = services.reporter.get()?.upgrade()?;
    on_blocking_pool(move || reporter.report(&query)).await
}

/// The reply of the service with this tag. `None` if this broker lacks the service.
async fn dispatch(services: &Services, call: &Call<'_>, tag: i32, field: &[u8]) -> Result<Option<Bytes>, ErrorCode> {
    Ok(Some(match tag {
        TIER_TAG => {
            let Some(bucket) = services.tier.get() else { return Ok(None) };
            json::encode(&bucket.answer(admit(services, call, field)?).await)
        }
        RECOVERY_TAG => recover(services, call, admit(services, call, field)?).await?,
        APPLICATIONS_TAG => applications::answer(services, call, admit(services, call, field)?).await,
        REGISTRY_TAG => {
            let Some(registry) = services.registry.get().and_then(Weak::upgrade) else { return Ok(None) };
            let request = admit(services, call, field)?;
            json::encode(&registry.answer_client(request, call.client.principal.clone(), call.client.peer).await)
        }
        SCHEMA_APPEND_TAG => json::encode(&schemas::append(services, admit(services, call, field)?).await?),
        MIRROR_TAG => json::encode(&describe_mirrors(services, admit(services, call, field)?).await?),
        _ => return Ok(None),
    }))
}

/// Parses a query, and checks that the client may send it.
fn admit<Q: Query>(services: &Services, call: &Call<'_>, field: &[u8]) -> Result<Q, ErrorCode> {
    let on_cluster = |operation| call.authorize(operation, Resource::Cluster);
    Q::PREREQUISITE.map_or(Ok(()), on_cluster)?;
    let query: Q = serde_json::from_slice(field).map_err(|_| ErrorCode::InvalidRequest)?;
    match query.permission() {
        Permission::None => {}
        Permission::On(operation, resource) => call.authorize(operation, resource)?,
        Permission::DescribeOrClusterAction if call.allows(Operation::ClusterAction, Resource::Cluster) => {}
        Permission::DescribeOrClusterAction => on_cluster(Operation::Describe)?,
        Permission::AlterWithTopic(operation, topic) => {
            on_cluster(Operation::Alter)?;
            call.authorize(operation, Resource::Topic(topic))?;
        }
        Permission::AlterWithSetAside(operation, name) => {
            on_cluster(Operation::Alter)?;
            let records = services.local_data(Vec::new()).set_aside(name)?;
            call.authorize(operation, Resource::Topic(records.partition.topic.as_str()))?;
        }
    }
    Ok(query)
}

async fn describe_mirrors(services: &Services, query: mirror::Query) -> Result<mirror::Reply, ErrorCode> {
    let mut reply = services.mirrors.answer(&query).await;
    if let (mirror::Query::UsedIds(ids), mirror::Reply::UsedIds(used), Some(bucket)) =
        (&query, &mut reply, services.tier.get())
    {
        // A new copy must not continue the objects of a deleted one.
        let listed = bucket.topics().await.ok_or(ErrorCode::RequestTimedOut)?;
        used.extend(ids.iter().filter(|id| listed.contains(id)));
    }
    Ok(reply)
}

async fn recover(services: &Services, call: &Call<'_>, query: recovery::Query) -> Result<Bytes, ErrorCode> {
    let findings =
        if matches!(query, recovery::Query::Findings) { visible_findings(services, call) } else { Vec::new() };
    let reopens_log = matches!(query, recovery::Query::SkipDamage(..));
    let reply = services.local_data(findings).answer(query).await?;
    if reopens_log {
        services.after_repair()().await;
    }
    Ok(reply)
}

fn visible_findings(services: &Services, call: &Call<'_>) -> Vec<Finding> {
    let may_describe = |resource: Resource<'_>| call.allows(Operation::Describe, resource);
    let mut of_shares = shares::check(&services.shares);
    of_shares.retain(|one| may_describe(Resource::Group(&one.group)) && may_describe(Resource::Topic(&one.topic)));
    services.service_findings().into_iter().chain(of_shares.into_iter().map(|one| one.finding)).collect()
}
