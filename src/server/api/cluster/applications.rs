//! Answers the queries about groups and clients.

use crate::api::{Call, Services};
use crate::client::admin::Admin;
use crate::clients::origins;
use crate::security::{Operation, Resource};
use crate::types::{GroupId, QUOTED_BYTES_MAX, shortened};
use crate::wire::ErrorCode;
use crate::wire::extensions::json;
use klamm_services::applications::query::Query;
use klamm_services::applications::report;
use std::collections::BTreeSet;

pub(super) async fn answer(services: &Services, call: &Call<'_>, query: &[u8]) -> Result<Vec<u8>, ErrorCode> {
    let now = services.clock.steady();
    let reply = match serde_json::from_slice(query).map_err(|_| ErrorCode::InvalidRequest)? {
        Query::Group(id) => {
            call.authorize(Operation::Describe, Resource::Group(&id))?;
            let (id, admin) = (GroupId::from(id.as_str()), Admin::new(services.router.clone()));
            let mut report = report(&id, &services.groups, &services.progress, (&admin, now)).await;
            let is_visible = |topic: &str| call.allows(Operation::Describe, Resource::Topic(topic));
            report.stalls.retain(|stall| is_visible(&stall.partition.0));
            report.first_commits.retain(|commit| is_visible(&commit.partition.0));
            json::encode(&report)
        }
        Query::TroubledGroups => {
            let groups = [services.progress.stalled_groups(now), services.groups.rebalancing_groups()].concat();
            let ids = groups.iter().map(GroupId::as_str);
            json::encode(&BTreeSet::from_iter(ids.filter(|id| call.allows(Operation::Describe, Resource::Group(id)))))
        }
        Query::Clients => {
            call.authorize(Operation::Describe, Resource::Cluster)?;
            let mut origins = origins(&services.clients.all());
            for software in origins.iter_mut().filter_map(|(origin, _)| origin.software.as_mut()) {
                software.truncate(shortened(software, QUOTED_BYTES_MAX).len());
            }
            json::encode(&origins)
        }
    };
    Ok(reply.into())
}
