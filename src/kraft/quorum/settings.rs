//! How a controller reaches the other controllers of its cluster.

use super::engine::VoterEndpoint;
use super::peers::messages::{self, Header, Request, Status};
use crate::types::BrokerId;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// A large message may take as long as a link of this speed needs for it.
const BYTES_PER_MS_MIN: u64 = 100;
/// The bodies of refusals that stand for a [`FailureKind`]. Earlier versions ignore them.
pub(super) const DISMISSED: &[u8] = b"dismissed";
pub(super) const OTHER_FOUNDING: &[u8] = b"other founding";
const WITHOUT_CLUSTER: &[u8] = b"without cluster";

/// Carries messages to other controllers: over the network, or in a simulation.
pub trait Transport: Send + Sync + 'static {
    /// Delivers a message to the controller at `HOST:PORT`, which handles it with [`Quorum::receive`](super::Quorum::receive). Returns
    /// the response, or why there is none. The caller sets the deadline.
    fn send<'a>(&'a self, address: &'a str, message: Bytes) -> BoxFuture<'a, Result<Bytes, String>>;

    /// Closes the idle connections to an address at which the wrong node may be, so that its name is resolved again.
    fn disconnect(&self, _address: &str) {}
}

/// The response that a [`Transport`] returns for a controller that has no cluster ID yet, and so cannot handle messages.
pub fn without_cluster(address: &str) -> Bytes {
    let reason = format!(
        "the controller at {address} is waiting for its cluster ID, which needs all initial voters or an active one"
    );
    messages::encode(&Err::<(), _>(reason), WITHOUT_CLUSTER)
}

/// Why a request has failed.
#[derive(Debug)]
pub(super) struct SendFailure {
    pub(super) kind: FailureKind,
    pub(super) reason: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum FailureKind {
    /// The recipient has no cluster ID.
    WithoutCluster,
    /// The sender must stop.
    Dismissed,
    /// The recipient belongs to another cluster with the same ID.
    OtherFounding,
    Other,
}

impl From<String> for SendFailure {
    fn from(reason: String) -> SendFailure {
        SendFailure { kind: FailureKind::Other, reason }
    }
}

/// The place of a controller among the others. The default is that of a single broker.
#[derive(Clone, Default)]
pub struct PeerSettings {
    /// `klamm cluster recover` with the options for this node, for log lines.
    pub recover_command: String,
    /// The listeners of this controller. Other controllers use the first one.
    pub endpoints: Vec<VoterEndpoint>,
    /// The voters of a new cluster, with their addresses. They found it together. Later, these addresses win over those in the log.
    pub initial_voters: BTreeMap<BrokerId, String>,
    /// Further addresses of controllers. Without any others, a node with an empty log founds a cluster alone.
    pub bootstrap: Vec<String>,
    /// Whether the founder also needs the report of each address in `bootstrap` that it has no cluster.
    pub awaits_bootstrap: bool,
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
    /// Whether the settings name controllers other than `id`.
    pub fn has_others(&self, id: BrokerId) -> bool {
        self.other_addresses(id).next().is_some()
    }

    /// The configured addresses of controllers other than `id`.
    pub(super) fn other_addresses(&self, id: BrokerId) -> impl Iterator<Item = &String> {
        let voters = self.initial_voters.iter().filter(move |(voter, _)| **voter != id);
        voters.map(|(_, address)| address).chain(&self.bootstrap)
    }

    /// Whether this node writes the first record of a new cluster.
    pub(super) fn is_founder(&self, id: BrokerId) -> bool {
        self.is_first_voter(id) || (self.initial_voters.is_empty() && self.bootstrap.is_empty())
    }

    /// Whether this is the lowest id of the initial voters.
    pub(super) fn is_first_voter(&self, id: BrokerId) -> bool {
        self.initial_voters.keys().next() == Some(&id)
    }

    /// The interval of the leader's heartbeats.
    pub(super) fn heartbeat_interval(&self) -> Duration {
        self.timeout / 4
    }

    /// The pause before a failed step is tried again.
    pub(super) fn retry_pause(&self) -> Duration {
        self.timeout / 16
    }

    /// Asks whichever controller is at this address for its state.
    pub(super) async fn ask_status(&self, address: &str) -> Result<Status, SendFailure> {
        let header = Header {
            cluster: None,
            directory: None,
            request: Request::Status,
            sender: None,
            recovered_at: 0,
            origin: Default::default(),
        };
        self.send(address, &header, &[]).await
    }

    /// Sends a request, and returns the response or the reason for its failure.
    pub(super) async fn send<T: DeserializeOwned>(
        &self,
        address: &str,
        header: &Header,
        body: &[u8],
    ) -> Result<T, SendFailure> {
        self.send_within(address, header, body, || self.timeout).await
    }

    /// As [`send`](PeerSettings::send), with a timeout that may grow meanwhile.
    pub(super) async fn send_within<T: DeserializeOwned>(
        &self,
        address: &str,
        header: &Header,
        body: &[u8],
        timeout: impl Fn() -> Duration,
    ) -> Result<T, SendFailure> {
        let transport =
            self.transport.as_ref().ok_or_else(|| "this node has no listener for controllers".to_owned())?;
        let start = Instant::now() + Duration::from_millis(body.len() as u64 / BYTES_PER_MS_MIN);
        let mut sending = transport.send(address, messages::encode(header, body));
        let mut deadline = start + self.timeout;
        let response = loop {
            match timeout_at(deadline, &mut sending).await {
                Ok(response) => break response?,
                Err(_) if deadline < start + timeout() => deadline += self.retry_pause(),
                Err(_) => return Err(format!("{address} does not respond").into()),
            }
        };
        let (result, kind) = messages::decode::<Result<T, String>>(&response)?;
        result.map_err(|reason| {
            self.disconnect(address);
            let kind = match kind {
                DISMISSED => FailureKind::Dismissed,
                OTHER_FOUNDING => FailureKind::OtherFounding,
                WITHOUT_CLUSTER => FailureKind::WithoutCluster,
                _ => FailureKind::Other,
            };
            SendFailure { kind, reason }
        })
    }

    pub(super) fn disconnect(&self, address: &str) {
        if let Some(transport) = &self.transport {
            transport.disconnect(address);
        }
    }
}
