//! Tells the other nodes of the cluster from clients. No limit or quota applies to nodes.
//!
//! Invariant: a node uses a listener for nodes, and has ClusterAction on the cluster. Its client id proves nothing: it only sets a node
//! apart from administrators, and from all clients if there is no authorizer.

use super::{Call, Client, NodeContext};
use crate::security::{Operation, Resource};
use crate::wire::ApiKey;
use crate::wire::api::NodeRole;

/// The first version of AddPartitionsToTxn that only brokers send.
pub(super) const ADD_PARTITIONS_FOR_BROKERS: i16 = 4;

impl Client {
    /// Whether the listener and the permissions are those of a node.
    pub(crate) fn may_be_node(&self, context: &NodeContext) -> bool {
        let config = &context.config;
        let is_for_nodes = context.role == NodeRole::Controller
            || (config.cluster.is_some() && config.inter_broker_listener() == self.listener);
        is_for_nodes
            && !self.is_forwarded
            && self.authorizer.allows(&self.principal, self.host(), Operation::ClusterAction, Resource::Cluster)
    }
}

impl Call<'_> {
    /// Whether a node has sent this request for itself.
    pub(crate) fn is_from_node(&self, context: &NodeContext) -> bool {
        (self.is_between_brokers() || self.client_id.is_some_and(is_node_client_id)) && self.client.may_be_node(context)
    }

    fn is_between_brokers(&self) -> bool {
        (self.api == ApiKey::AddPartitionsToTxn && self.version >= ADD_PARTITIONS_FOR_BROKERS)
            || matches!(
                self.api,
                ApiKey::WriteTxnMarkers
                    | ApiKey::InitializeShareGroupState
                    | ApiKey::ReadShareGroupState
                    | ApiKey::WriteShareGroupState
                    | ApiKey::DeleteShareGroupState
                    | ApiKey::ReadShareGroupStateSummary
            )
    }
}

/// Whether Klamm's nodes use this client id, or Apache Kafka's for replication and markers.
pub(crate) fn is_node_client_id(client_id: &str) -> bool {
    let Some(("broker" | "controller", rest)) = client_id.split_once('-') else { return false };
    let (node_id, purpose) = rest.split_once('-').unwrap_or((rest, ""));
    node_id.parse::<u32>().is_ok() && (matches!(purpose, "" | "txn-marker-sender") || purpose.starts_with("fetcher-"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn similar_client_ids_are_not_those_of_nodes() {
        for id in ["broker-1", "controller-100", "broker-2-fetcher-0", "broker-2-txn-marker-sender"] {
            assert!(is_node_client_id(id), "{id}");
        }
        for id in ["", "broker", "broker-", "broker-app", "broker-1-monitor", "producer-1"] {
            assert!(!is_node_client_id(id), "{id}");
        }
    }
}
