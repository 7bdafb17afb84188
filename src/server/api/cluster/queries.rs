//! Answers the queries of [`extensions`](crate::wire::extensions), which travel in DescribeLogDirs. Both directions are JSON.

use super::{applications, schemas};
use crate::api::{Call, Services};
use crate::mirror::query as mirror;
use crate::runtime::on_blocking_pool;
use crate::security::{Operation, Resource};
use crate::tier::{Tier, query as tier};
use crate::types::Finding;
use crate::wire::ErrorCode;
use crate::wire::extensions::{
    APPLICATIONS_TAG, MIRROR_TAG, RECOVERY_TAG, REGISTRY_TAG, REPORT_TAG, SCHEMA_APPEND_TAG, TIER_TAG,
};
use crate::wire::messages::DescribeLogDirsResponse;
use bytes::Bytes;
use klamm_services::health::shares;
use klamm_services::recovery::query as recovery;
use std::collections::BTreeMap;
use std::sync::Weak;

/// The response to the query among the tagged fields of a request. `None` if the request is to be handled as Apache Kafka would.
pub(super) async fn answer(
    services: &Services,
    call: &Call<'_>,
    fields: &BTreeMap<i32, Bytes>,
) -> Option<DescribeLogDirsResponse> {
    let response = DescribeLogDirsResponse::default();
    let (tag, reply) = if let Some(query) = fields.get(&REPORT_TAG)
        && let Some(report) = report(services, call, query.clone()).await
    {
        (REPORT_TAG, Ok(report))
    } else if let Some(query) = fields.get(&TIER_TAG) {
        let Some(bucket) = services.tier.get() else { return Some(response) };
        (TIER_TAG, Box::pin(describe_bucket(bucket, call, query)).await)
    } else if let Some(query) = fields.get(&RECOVERY_TAG) {
        (RECOVERY_TAG, Box::pin(recover(services, call, query)).await)
    } else if let Some(query) = fields.get(&APPLICATIONS_TAG) {
        (APPLICATIONS_TAG, Box::pin(applications::answer(services, call, query)).await)
    } else if let Some(query) = fields.get(&REGISTRY_TAG) {
        let Some(registry) = services.registry.get().and_then(Weak::upgrade) else { return Some(response) };
        (REGISTRY_TAG, schemas::call(registry, call, query).await)
    } else if let Some(query) = fields.get(&SCHEMA_APPEND_TAG) {
        (SCHEMA_APPEND_TAG, Box::pin(schemas::append(services, call, query)).await)
    } else {
        (MIRROR_TAG, describe_mirrors(services, call, fields.get(&MIRROR_TAG)?).await)
    };
    Some(match reply {
        Ok(reply) => response.with_unknown_tagged_field(tag, reply.into()),
        Err(code) => response.with_error_code(code.code()),
    })
}

/// `None` if this broker has no console, or the client is no broker.
async fn report(services: &Services, call: &Call<'_>, query: Bytes) -> Option<Vec<u8>> {
    call.authorize(Operation::ClusterAction, Resource::Cluster).ok()?;
    let reporter = services.reporter.get()?.upgrade()?;
    on_blocking_pool(move || reporter.report(&query)).await
}

async fn describe_bucket(bucket: &Tier, call: &Call<'_>, query: &[u8]) -> Result<Vec<u8>, ErrorCode> {
    let query = serde_json::from_slice(query).map_err(|_| ErrorCode::InvalidRequest)?;
    let operation = match query {
        tier::Query::Report if !call.allows(Operation::ClusterAction, Resource::Cluster) => Operation::Describe,
        tier::Query::Report | tier::Query::Vouch { .. } | tier::Query::Cut(_) => Operation::ClusterAction,
        tier::Query::Flush | tier::Query::PreviewClaim | tier::Query::Claim | tier::Query::Replace { .. } => {
            Operation::Alter
        }
    };
    call.authorize(operation, Resource::Cluster)?;
    Ok(serde_json::to_vec(&bucket.answer(query).await).expect("a reply is valid JSON"))
}

async fn describe_mirrors(services: &Services, call: &Call<'_>, query: &[u8]) -> Result<Vec<u8>, ErrorCode> {
    call.authorize(Operation::Describe, Resource::Cluster)?;
    let query = serde_json::from_slice(query).map_err(|_| ErrorCode::InvalidRequest)?;
    if let mirror::Query::Check(_) = query {
        // It uses the mirror's login at the source.
        call.authorize(Operation::Alter, Resource::Cluster)?;
    }
    let mut reply = services.mirrors.answer(&query).await;
    if let (mirror::Query::UsedIds(ids), mirror::Reply::UsedIds(used), Some(bucket)) =
        (&query, &mut reply, services.tier.get())
    {
        // A new copy must not continue the objects of a deleted one.
        let listed = bucket.topics().await.ok_or(ErrorCode::RequestTimedOut)?;
        used.extend(ids.iter().filter(|id| listed.contains(id)));
    }
    Ok(serde_json::to_vec(&reply).expect("a reply is valid JSON"))
}

async fn recover(services: &Services, call: &Call<'_>, query: &[u8]) -> Result<Vec<u8>, ErrorCode> {
    use recovery::Query;
    let query = serde_json::from_slice(query).map_err(|_| ErrorCode::InvalidRequest)?;
    let is_for_findings = matches!(query, Query::Findings) && call.allows(Operation::Describe, Resource::Cluster);
    let local = services.local_data(if is_for_findings { visible_findings(services, call) } else { Vec::new() });
    let on_cluster = |operation| call.authorize(operation, Resource::Cluster);
    let on_topic = |operation, topic: &str| {
        on_cluster(Operation::Alter).and_then(|()| call.authorize(operation, Resource::Topic(topic)))
    };
    let on_records = |operation, name| {
        on_cluster(Operation::Alter)?;
        on_topic(operation, local.set_aside(name)?.partition.topic.as_str())
    };
    match &query {
        Query::Findings | Query::List => on_cluster(Operation::Describe)?,
        Query::Check(..) | Query::EarlierReplicas(..) | Query::Copy { .. } | Query::Compare { .. } => {
            on_cluster(Operation::ClusterAction)?
        }
        Query::SkipDamage((topic, _), _) => on_topic(Operation::Delete, topic)?,
        Query::PutBack { partition: (topic, _), .. } => on_topic(Operation::Write, topic)?,
        Query::Read { name, .. } => on_records(Operation::Read, name)?,
        Query::Remove(name) | Query::KeepAsSpare(name) => on_records(Operation::Delete, name)?,
    }
    let reopens_log = matches!(query, Query::SkipDamage(..));
    let reply = local.answer(query).await?;
    if reopens_log {
        services.after_repair()().await;
    }
    Ok(reply.into())
}

fn visible_findings(services: &Services, call: &Call<'_>) -> Vec<Finding> {
    let may_describe = |resource: Resource<'_>| call.allows(Operation::Describe, resource);
    let mut of_shares = shares::check(&services.shares);
    of_shares.retain(|one| may_describe(Resource::Group(&one.group)) && may_describe(Resource::Topic(&one.topic)));
    services.service_findings().into_iter().chain(of_shares.into_iter().map(|one| one.finding)).collect()
}
