//! Finds the clients behind the open transactions that a group waits for.

use super::IsVisible;
use crate::client::Destination;
use crate::client::admin::Admin;
use crate::client::security::Resource;
use klamm_services::applications::clients::NamedClient;
use klamm_services::applications::query::{GroupReport, Next, Query};
use std::collections::HashMap;

/// Each costs a request, and a diagnosis names only one transaction. Those that the group has waited for longest come first.
const PRODUCERS_MAX: usize = 3;

/// The clients by their producer id. A partition's leader knows those that began their transaction while it led.
pub(super) async fn clients(
    admin: &Admin,
    report: &GroupReport,
    is_visible: IsVisible<'_>,
) -> HashMap<i64, NamedClient> {
    let mut clients = HashMap::new();
    // Producers are as confidential as the list of connections.
    if !is_visible(Resource::Cluster) {
        return clients;
    }
    let mut waits = Vec::from_iter(report.waits.iter().filter(|wait| wait.next != Next::Record));
    waits.sort_by_key(|wait| (wait.is_overdue, wait.for_ms));
    for wait in waits.into_iter().rev().take(PRODUCERS_MAX) {
        if let Next::Transaction { producer_id, .. } = wait.next
            && !clients.contains_key(&producer_id)
            && let Ok(leader) = admin.router().find(Destination::Leader(&wait.partition.0, wait.partition.1)).await
            && let Ok(Some(Some(client))) = Query::TransactionalProducer(producer_id).ask(admin, leader).await
        {
            clients.insert(producer_id, client);
        }
    }
    clients
}
