//! How a controller reaches the other controllers of its cluster.

use super::engine::VoterEndpoint;
use super::messages::{self, Header};
use crate::types::BrokerId;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

/// A large message may take as long as a link of this speed needs for it.
const BYTES_PER_MS_MIN: u64 = 100;

/// Carries messages to other controllers: over the network, or in a simulation.
pub trait Transport: Send + Sync + 'static {
    /// Delivers a message to the controller at `HOST:PORT`, which handles it with [`Quorum::receive`](super::Quorum::receive). Returns
    /// the response, or why there is none. The caller sets the deadline.
    fn send<'a>(&'a self, address: &'a str, message: Bytes) -> BoxFuture<'a, Result<Bytes, String>>;
}

/// The place of a controller among the others. The default is that of a single broker.
#[derive(Clone, Default)]
pub struct PeerSettings {
    /// The listeners of this controller. Other controllers use the first one.
    pub endpoints: Vec<VoterEndpoint>,
    /// The voters of a new cluster, with their addresses. They found it together.
    pub initial_voters: BTreeMap<BrokerId, String>,
    /// Further addresses of controllers. Without any others, a node with an empty log founds a cluster alone.
    pub bootstrap: Vec<String>,
    /// Whether this node asks to become a voter when it starts.
    pub joins_as_voter: bool,
    /// Whether the cluster exists already although the log is empty, so that nobody may found one: in a takeover from Apache Kafka, or
    /// on a broker that gets the role controller.
    pub has_earlier_cluster: bool,
    /// How long the leader and the other voters may be out of contact before another leader is elected.
    pub timeout: Duration,
    /// The way to other controllers.
    pub transport: Option<Arc<dyn Transport>>,
}

impl PeerSettings {
    /// The configured addresses of controllers other than `id`.
    pub(super) fn other_addresses(&self, id: BrokerId) -> impl Iterator<Item = &String> {
        let voters = self.initial_voters.iter().filter(move |(voter, _)| **voter != id);
        voters.map(|(_, address)| address).chain(&self.bootstrap)
    }

    /// Whether this node writes the first record of a new cluster.
    pub(super) fn is_founder(&self, id: BrokerId) -> bool {
        self.initial_voters.first_key_value().map_or(self.bootstrap.is_empty(), |(lowest, _)| *lowest == id)
    }

    /// The interval of the leader's heartbeats.
    pub(super) fn heartbeat_interval(&self) -> Duration {
        self.timeout / 4
    }

    /// The pause before a failed step is tried again.
    pub(super) fn retry_pause(&self) -> Duration {
        self.timeout / 16
    }

    /// Sends a request, and returns the response or the reason for its failure.
    pub(super) async fn send<T: DeserializeOwned>(
        &self,
        address: &str,
        header: &Header,
        body: &[u8],
    ) -> Result<T, String> {
        let transport = self.transport.as_ref().ok_or("this node has no listener for controllers")?;
        let limit = self.timeout + Duration::from_millis(body.len() as u64 / BYTES_PER_MS_MIN);
        let response = tokio::time::timeout(limit, transport.send(address, messages::encode(header, body))).await;
        messages::decode::<Result<T, String>>(&response.map_err(|_| format!("{address} does not respond"))??)?.0
    }
}
