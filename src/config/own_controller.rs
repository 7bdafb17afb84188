//! The controller in the process of a broker, if other nodes can reach it.
//!
//! Invariants:
//! * unless other controllers are configured, its listener is open only on loopback addresses or with authentication, because its clients
//!   control the whole cluster;
//! * a configuration that starts a standalone broker never fails because of this listener. The broker runs without it, and warns.
//!
//! Source: `KafkaConfig.validateValues`, for `process.roles=broker,controller`.

use super::cluster::{self, ClusterConfig};
use super::error::Error;
use super::listener::{HostPort, Listener};
use super::node_listeners::{ListenersFor, listeners};
use super::outgoing::OutgoingConfig;
use super::roles::{self, ControllerConfig};
use super::settings::Settings;
use super::tls_config::ClientAuth;
use super::voters;

/// How to open an unprotected listener on purpose.
const IN_PRIVATE_NETWORK: &str = "This node also joins no other one. To form a cluster in a private network, set \
    process.roles=broker,controller, controller.quorum.auto.join.enable=true, and controller.quorum.bootstrap.servers to the address of \
    the first controller";

/// The settings of such a broker, besides those of a standalone one.
#[derive(Debug)]
pub(super) struct OwnController {
    /// The listeners for other nodes.
    pub(super) listeners: Vec<Listener>,
    /// How the broker reaches the others.
    pub(super) cluster: ClusterConfig,
    /// How the controller treats them.
    pub(super) controller: ControllerConfig,
}

/// The settings for other nodes, if there is a listener for them, and a warning about that listener.
///
/// # Errors
/// This node is one of several controllers, and they cannot reach each other.
pub(super) fn read(
    settings: &Settings,
    for_clients: &[Listener],
) -> Result<(Option<OwnController>, Option<String>), Error> {
    let read = read_listeners(settings, for_clients);
    let open = read.iter().flatten().flat_map(|own| &own.listeners).find(|listener| !is_protected(listener));
    let risk = open.map(|open| format!("everyone who reaches {} could control the cluster", open.bind));
    let advice = open.map_or_else(String::new, |open| format!("set the protocol of {} to SASL_SSL", open.name));
    if voters::has_others(settings) {
        let reason = "several controllers are set, so this one needs a listener: set controller.listener.names and listeners, or set \
                      process.roles=broker to join the cluster as a broker only";
        let own = read?.ok_or_else(|| settings.invalid("controller.quorum.bootstrap.servers", reason))?;
        return Ok((Some(own), risk.map(|risk| format!("{risk}. Keep the port private, or {advice}"))));
    }
    let reason = match (read, risk) {
        (Ok(own), None) => return Ok((own, None)),
        (Ok(_), Some(risk)) => format!("{risk}. Listen on localhost, or {advice}. {IN_PRIVATE_NETWORK}"),
        (Err(error), _) => error.to_string(),
    };
    Ok((None, Some(format!("started without the controller's listener, so that no broker can join: {reason}"))))
}

/// For a broker that runs without its controller's listener: how to reach its only bootstrap server, if that may be another node.
pub(super) fn other_controller(settings: &Settings, for_clients: &[Listener]) -> Option<(String, OutgoingConfig)> {
    let OwnController { listeners, controller, .. } = read_listeners(settings, for_clients).ok()??;
    let address = controller.single_bootstrap?;
    let parsed = HostPort::parse(&address).ok()?;
    let is_own = parsed.is_loopback() && listeners.iter().any(|listener| listener.bind.port == parsed.port);
    (!is_own).then_some((address, controller.to_controllers))
}

fn read_listeners(settings: &Settings, for_clients: &[Listener]) -> Result<Option<OwnController>, Error> {
    let names = settings.list("controller.listener.names");
    if super::listener::split(settings.text("listeners").unwrap_or_default(), &names).0.is_empty() {
        return Ok(None);
    }
    let listeners = listeners(settings, ListenersFor::Controllers)?;
    let controller = roles::of_cluster(settings, &listeners)?;
    let cluster = cluster::with_others(settings, for_clients, controller.to_controllers.clone())?;
    Ok(Some(OwnController { listeners, cluster, controller }))
}

/// Whether strangers cannot use the listener.
fn is_protected(listener: &Listener) -> bool {
    let needs_certificate = listener.tls.as_ref().is_some_and(|tls| tls.client_auth == ClientAuth::Required);
    listener.bind.is_loopback() || listener.sasl.is_some() || needs_certificate
}
