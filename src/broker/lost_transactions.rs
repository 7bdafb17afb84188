//! Lets the only broker of a cluster abort the transactions that its coordinator has lost, as a single broker does.
//!
//! No other replica has what a power failure took from `__transaction_state`. The next commit of the same producer would commit the records
//! of such a transaction too.

use crate::kraft::membership::{BrokerState, ClusterMembership};
use crate::metadata::ClusterImage;
use crate::partition::PartitionManager;
use crate::server::api::Services;
use crate::types::TRANSACTIONS_TOPIC;
use std::time::Duration;
use tokio::time::timeout;
use tracing::warn;

/// How long to wait for the elections. A damaged partition gets no leader.
const ELECTIONS_WAIT_MAX: Duration = Duration::from_secs(5);

/// Whether this broker is the only one, coordinates all transactions, and may have lost one of them or an epoch of a producer.
pub(super) fn may_exist(member: &ClusterMembership, partitions: &PartitionManager) -> bool {
    let (image, membership) = (member.image(), member.membership());
    let Some(topic) = image.topic(TRANSACTIONS_TOPIC) else { return false };
    // Only the first start knows of a power failure, and it may have ended early. Stored metadata may lack other brokers.
    let may_be_left = || member.state() != BrokerState::Alone && may_be_ahead(partitions);
    image.brokers.keys().all(|id| *id == membership.node_id)
        && topic.partitions.iter().all(|partition| partition.replicas.contains(&membership.node_id))
        && (membership.may_lack_records || may_be_left())
}

/// Whether a partition has something that a coordinator can lack: an open transaction, or an epoch after a producer's first.
fn may_be_ahead(partitions: &PartitionManager) -> bool {
    let online = partitions.online();
    let mut producers = online.iter().flat_map(|partition| partition.producers());
    producers.any(|producer| producer.transaction_start.is_some() || producer.epoch.0 > 0)
}

/// Waits until the broker leads its partitions, and aborts the transactions. The broker must be unfenced. It must serve no clients yet, and
/// its coordinators must not follow the metadata yet, so that they are loaded here.
pub(super) async fn abort(member: &ClusterMembership, services: &Services) {
    let mut images = member.subscribe();
    let elections = async { images.wait_for(|image| has_all_leaders(image)).await.is_ok() };
    if !timeout(ELECTIONS_WAIT_MAX, elections).await.unwrap_or(false) {
        warn!("some partitions have no leader, so transactions may stay open; check with `klamm txn hanging`");
    }
    let end = member.image().position.offset;
    services.partitions.wait_applied(end).await;
    services.transactions.start(services.groups.host()).await;
}

fn has_all_leaders(image: &ClusterImage) -> bool {
    image.topics().all(|topic| topic.partitions.iter().all(|partition| partition.leader.is_some()))
}
