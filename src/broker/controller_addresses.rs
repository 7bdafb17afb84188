//! The addresses of a controller and of the others, from its settings.
//!
//! Invariant: the addresses that `klamm format` has stored count only until the node has joined, because a copy has them too.

use super::controller_identity::stored_state;
use super::listeners::Opened;
use super::other_controllers::OtherControllers;
use super::unopened_controller::{Delay, respond_during};
use crate::config::{BrokerConfig, ControllerConfig, Protocol};
use crate::metadata::Endpoint;
use crate::quorum::{self, PeerSettings, VoterEndpoint};
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::sync::Arc;
use std::time::Duration;
use tracing::warn;

const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);

/// Lets the only controller advertise its address in `controller.quorum.voters`, as each of several does, unless another one is set.
pub(super) fn advertise_voter_address(config: &BrokerConfig, settings: &ControllerConfig, endpoints: &mut [Endpoint]) {
    let name = &settings.to_controllers.listener;
    let is_set = config.listeners.iter().any(|listener| listener.name == *name && listener.advertised.is_some());
    let Some((host, port)) = settings.voters.get(&config.node_id).and_then(|own| own.rsplit_once(':')) else { return };
    let host = host.trim_matches(['[', ']']);
    // Brokers on other machines have another address for such a controller.
    let is_local = matches!(host, "" | "localhost")
        || host.parse().is_ok_and(|address: IpAddr| address.is_loopback() || address.is_unspecified());
    if let Some(endpoint) = endpoints.iter_mut().find(|endpoint| endpoint.name == *name && !is_set && !is_local)
        && let Ok(port @ 1..) = port.parse::<u16>()
    {
        endpoint.host = host.into();
        endpoint.port = port;
    }
}

/// The place of this controller among the others. It has these `endpoints`.
pub(super) async fn peer_settings(
    config: &BrokerConfig,
    endpoints: &[Endpoint],
    others: Arc<OtherControllers>,
    listeners: &[Opened],
) -> PeerSettings {
    let settings = config.controller.as_ref().expect("the node is a controller");
    let mut endpoints: Vec<_> = endpoints.iter().cloned().map(VoterEndpoint::from).collect();
    endpoints.sort_by_key(|endpoint| endpoint.name != settings.to_controllers.listener);
    let state = stored_state(config);
    let has_joined = state.as_ref().is_some_and(|state| state.leader_epoch > 0);
    let formatted = state.and_then(|state| state.klamm).map(|owner| owner.initial_voters);
    let mut initial_voters =
        formatted.filter(|voters| !voters.is_empty() && !has_joined).unwrap_or_else(|| settings.voters.clone());
    for (id, address) in &mut initial_voters {
        if let Some(configured) = settings.voters.get(id) {
            address.clone_from(configured);
        }
    }
    let mut peers = PeerSettings {
        endpoints,
        initial_voters,
        bootstrap: settings.bootstrap.clone(),
        joins_as_voter: settings.joins_as_voter || settings.voters.contains_key(&config.node_id),
        has_earlier_cluster: false,
        timeout: settings.quorum_timeout,
        transport: Some(others),
    };
    let Some(address) = settings.single_bootstrap.as_ref().filter(|_| !listeners.is_empty()) else { return peers };
    let resolved = resolve(address, listeners).await;
    peers.bootstrap = resolved.others(address, settings);
    // A broker with its own controller is standalone with Kafka's example file, whatever address that has.
    let must_join = !settings.bootstrap.is_empty() || (config.cluster.is_none() && !resolved.others.is_empty());
    if !peers.bootstrap.is_empty() && !must_join && !has_joined && peers.initial_voters.len() <= 1 {
        let found = respond_during(listeners, Delay::Asking, quorum::ask_cluster_id(config.node_id, &peers)).await;
        if found.is_none_or(|found| config.cluster_id.as_ref().is_some_and(|wanted| *wanted != found)) {
            warn!(
                peer = address,
                "no other controller of this cluster responds at controller.quorum.bootstrap.servers; founding a new cluster. To wait \
                 for that controller instead, set controller.quorum.auto.join.enable=true and empty the data directory"
            );
            peers.bootstrap.clear();
        }
    }
    peers
}

/// What the only address in `controller.quorum.bootstrap.servers` stands for.
#[derive(Default)]
struct Resolved {
    has_this_node: bool,
    others: Vec<SocketAddr>,
}

impl Resolved {
    /// The addresses at which other controllers may be.
    fn others(&self, address: &str, settings: &ControllerConfig) -> Vec<String> {
        if self.has_this_node && self.others.is_empty() {
            return Vec::new();
        }
        // A name for all controllers may always lead to this one. With TLS, certificates are valid only for the name.
        let needs_numbers = self.has_this_node
            && matches!(settings.to_controllers.protocol, Protocol::Plaintext | Protocol::SaslPlaintext);
        let numbers = self.others.iter().filter(|_| needs_numbers).map(ToString::to_string);
        numbers.chain([address.to_owned()]).collect()
    }
}

async fn resolve(address: &str, listeners: &[Opened]) -> Resolved {
    if listeners.iter().any(|listener| listener.bound.advertised == address) {
        return Resolved { has_this_node: true, others: Vec::new() };
    }
    let Ok(Ok(found)) = tokio::time::timeout(LOOKUP_TIMEOUT, tokio::net::lookup_host(address)).await else {
        return Resolved::default();
    };
    let is_local = |found: &SocketAddr| found.ip().is_loopback() || UdpSocket::bind((found.ip(), 0)).is_ok();
    let is_bound = |found: &SocketAddr| {
        let mut bound = listeners.iter().map(|listener| listener.bound.address);
        bound.any(|bound| {
            bound == *found || (bound.ip().is_unspecified() && bound.port() == found.port() && is_local(found))
        })
    };
    let mut others: Vec<SocketAddr> = found.collect();
    let has_this_node = others.iter().any(is_bound);
    // A name of this machine has an address for each version of IP, and perhaps for each interface.
    others.retain(|found| !has_this_node || !is_local(found));
    Resolved { has_this_node, others }
}
