//! Lets the only broker of a cluster abort the transactions that its coordinator has lost, as a single broker does.
//!
//! No other replica has what a power failure took from `__transaction_state`. The next commit of the same producer would commit the records
//! of such a transaction too.

use crate::kraft::membership::{BrokerState, ClusterMembership};
use crate::partition::PartitionManager;
use crate::server::api::Services;
use crate::types::TRANSACTIONS_TOPIC;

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

/// Aborts the transactions. The broker must lead its partitions. It must serve no clients yet, and its coordinators must not follow the
/// metadata yet, so that they are loaded here.
pub(super) async fn abort(services: &Services) {
    services.transactions.start(services.groups.host()).await;
}
