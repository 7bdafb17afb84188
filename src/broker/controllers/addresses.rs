//! The addresses of a controller and of the others, from its settings.
//!
//! Invariant: the addresses that `klamm format` has stored count only until the node has joined, because a copy has them too.

use super::other_controllers::OtherControllers;
use super::unopened_controller::{Delay, respond_during};
use crate::Error;
use crate::config::{BrokerConfig, ControllerConfig};
use crate::data_directory::stored_state;
use crate::kraft::quorum::{self, PeerSettings, VoterEndpoint};
use crate::listeners::Opened;
use crate::membership::bootstrap_address::{Plan, expect_no_other_controller, find_others};
use crate::metadata::Endpoint;
use crate::recovery::{command_options, configured_controllers};
use crate::runtime::logging::warn;
use std::net::IpAddr;
use std::sync::Arc;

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
///
/// # Errors
/// Its settings name an existing cluster, which it cannot join without `listeners`.
pub(super) async fn peer_settings(
    config: &BrokerConfig,
    endpoints: &[Endpoint],
    others: Arc<OtherControllers>,
    listeners: &[Opened],
) -> Result<PeerSettings, Error> {
    let settings = config.controller.as_ref().expect("the node is a controller");
    let mut endpoints: Vec<_> = endpoints.iter().cloned().map(VoterEndpoint::from).collect();
    endpoints.sort_by_key(|endpoint| endpoint.name != settings.to_controllers.listener);
    let state = stored_state(config);
    let has_joined = state.as_ref().is_some_and(|state| state.leader_epoch > 0);
    let formatted = state.and_then(|state| state.klamm).map(|owner| owner.initial_voters);
    let is_formatted_to_found = formatted.as_ref().is_some_and(|voters| !voters.is_empty());
    let mut initial_voters =
        formatted.filter(|voters| !voters.is_empty() && !has_joined).unwrap_or_else(|| settings.voters.clone());
    for (id, address) in &mut initial_voters {
        if let Some(configured) = settings.voters.get(id) {
            address.clone_from(configured);
        }
    }
    let mut peers = PeerSettings {
        recover_command: format!(
            "klamm cluster recover {}",
            command_options(&config.data_dir, None, &configured_controllers(config))
        ),
        endpoints,
        initial_voters,
        bootstrap: settings.bootstrap.clone(),
        awaits_bootstrap: settings.awaits_bootstrap && !is_formatted_to_found,
        joins_as_voter: settings.joins_as_voter || settings.voters.contains_key(&config.node_id),
        has_earlier_cluster: false,
        timeout: settings.quorum_timeout,
        transport: Some(others),
    };
    let Some(bootstrap) = &config.single_bootstrap else { return Ok(peers) };
    if listeners.is_empty() {
        return expect_no_other_controller(config).await.map(|()| peers);
    }
    let others = find_others(config, bootstrap).await;
    peers.bootstrap = others.addresses;
    if others.plan == Plan::AskOnce {
        let found = respond_during(listeners, Delay::Asking, quorum::ask_cluster_id(config.node_id, &peers)).await;
        if found.is_none_or(|found| config.cluster_id.as_ref().is_some_and(|wanted| *wanted != found)) {
            warn!(
                peer = bootstrap.address,
                "no other controller of this cluster responds at controller.quorum.bootstrap.servers; founding a new cluster as its \
                 only voter"
            );
            peers.bootstrap.clear();
        }
    }
    Ok(peers)
}
