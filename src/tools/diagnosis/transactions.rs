//! Finds the producers behind the open transactions that groups wait for.

use super::{Facts, IsVisible};
use crate::client::Destination;
use crate::client::admin::Admin;
use crate::client::security::Resource;
use klamm_services::applications::clients::NamedClient;
use klamm_services::applications::query::{Next, Query, Wait};
use std::collections::HashMap;

/// Each costs a request, and a diagnosis names only one transaction. Those that a group has waited for longest come first.
const PRODUCERS_PER_GROUP_MAX: usize = 3;
const PRODUCERS_MAX: usize = 32;

/// Adds the transactional ids, and the clients. A partition's leader knows those that began their transaction while it led.
pub(super) async fn add_producers(admin: &Admin, all: &mut [&mut Facts<'_>], is_visible: IsVisible<'_>) {
    let mut waits = Vec::from_iter(all.iter().flat_map(|facts| longest_waits(facts).take(PRODUCERS_PER_GROUP_MAX)));
    if waits.is_empty() {
        return;
    }
    let mut open = admin.coordinated_transactions().await.found;
    open.retain(|one| is_visible(Resource::TransactionalId(one.id.as_str())));
    let ids = HashMap::<_, _>::from_iter(open.into_iter().map(|one| (one.producer_id.0, one.id.to_string())));
    let mut clients = HashMap::new();
    // Producers are as confidential as the list of connections.
    if is_visible(Resource::Cluster) {
        waits.sort_by_key(|(_, wait)| (wait.is_overdue, wait.for_ms));
        for (producer_id, wait) in waits.into_iter().rev() {
            if clients.len() < PRODUCERS_MAX && !clients.contains_key(&producer_id) {
                clients.insert(producer_id, find_client(admin, producer_id, wait).await);
            }
        }
    }
    for facts in all {
        for producer_id in Vec::from_iter(longest_waits(facts).map(|(producer_id, _)| producer_id)) {
            facts.transactional_ids.extend(ids.get(&producer_id).map(|id| (producer_id, id.clone())));
            facts
                .transactional_clients
                .extend(clients.get(&producer_id).cloned().flatten().map(|one| (producer_id, one)));
        }
    }
}

/// The waits of a group for transactions, each with the id of the producer.
fn longest_waits<'a>(facts: &'a Facts<'_>) -> impl Iterator<Item = (i64, &'a Wait)> {
    let mut waits = Vec::from_iter(facts.report.waits.iter().filter_map(|wait| match wait.next {
        Next::Transaction { producer_id, .. } => Some((producer_id, wait)),
        Next::Record => None,
    }));
    waits.sort_by_key(|(_, wait)| (wait.is_overdue, wait.for_ms));
    waits.into_iter().rev()
}

async fn find_client(admin: &Admin, producer_id: i64, wait: &Wait) -> Option<NamedClient> {
    let leader = admin.router().find(Destination::Leader(&wait.partition.0, wait.partition.1)).await.ok()?;
    Query::TransactionalProducer(producer_id).ask(admin, leader).await.ok()??
}
