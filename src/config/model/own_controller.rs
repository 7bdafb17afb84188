//! The controller in the process of a broker, if other nodes can reach it.
//!
//! Invariants:
//! * its clients control the whole cluster. So a listener that strangers can use is open only if the settings ask for other nodes: they
//!   name other controllers, or give the only one an address that is not a loopback one while a listener for clients is unprotected too;
//! * a configuration that starts a single broker never fails because of this listener. The broker runs without it, and warns.
//!
//! Source: `KafkaConfig.validateValues`, for `process.roles=broker,controller`.

use super::broker::BrokerConfig;
use super::cluster::{self, ClusterConfig};
use super::listeners::listener::{HostPort, Listener};
use super::listeners::node_listeners::{ListenersFor, listeners};
use super::listeners::tls_config::ClientAuth;
use super::roles::{self, ControllerConfig};
use super::voters;
use crate::error::Error;
use crate::sources::settings::Settings;

/// How to open an unprotected listener on purpose.
const IN_PRIVATE_NETWORK: &str = "This node also joins no other one. To form a cluster in a private network, set \
    process.roles=broker,controller, controller.quorum.auto.join.enable=true, and controller.quorum.bootstrap.servers to the address of \
    the first controller";
const WITHOUT_OTHERS: &str = "If no other node shall join, listen on localhost";

/// The settings of such a broker, besides those of a standalone one.
#[derive(Debug)]
pub(crate) struct OwnController {
    /// The listeners for other nodes.
    pub(crate) listeners: Vec<Listener>,
    /// How the broker reaches the others.
    pub(crate) cluster: ClusterConfig,
    /// How the controller treats them.
    pub(crate) controller: ControllerConfig,
    /// Whether these settings take effect. Otherwise, the broker is a standalone one.
    pub(crate) is_open: bool,
}

/// A message about the listener for other nodes.
pub(crate) enum Remark {
    /// The user must act.
    Warning(String),
    /// A single broker works as its settings suggest.
    Note(String),
}

/// The settings for other nodes, if there is a listener for them, and a remark about that listener.
///
/// # Errors
/// This node is one of several controllers, and they cannot reach each other.
pub(crate) fn read(
    settings: &Settings,
    for_clients: &[Listener],
) -> Result<(Option<OwnController>, Option<Remark>), Error> {
    let read = read_listeners(settings, for_clients);
    let open = read.iter().flatten().flat_map(|own| &own.listeners).find(|listener| !is_protected(listener));
    let risk = open.map(|open| format!("everyone who reaches {} could control the cluster", open.bind));
    let advice = open.map_or_else(String::new, |open| format!("set the protocol of {} to SASL_SSL", open.name));
    if voters::has_others(settings) {
        let reason = "several controllers are set, so this one needs a listener: set controller.listener.names and listeners, or set \
                      process.roles=broker to join the cluster as a broker only";
        let own = read?.ok_or_else(|| settings.invalid("controller.quorum.bootstrap.servers", reason))?;
        return Ok((
            Some(own),
            risk.map(|risk| Remark::Warning(format!("{risk}. Keep the port private, or {advice}"))),
        ));
    }
    let closed =
        |reason: String| format!("started without the controller's listener, so that no broker can join: {reason}");
    Ok(match (read, risk) {
        (Ok(own), None) => (own, None),
        (Ok(own), Some(risk)) if has_public_address(settings) && !for_clients.iter().all(is_protected) => {
            // Without ACLs and logins, every client can already do everything.
            let has_acls = settings.string("authorizer.class.name").is_some_and(|name| !name.trim().is_empty());
            let remark = if has_acls || for_clients.iter().any(authenticates) { Remark::Warning } else { Remark::Note };
            (own, Some(remark(format!("{risk}. Keep the port private, or {advice}. {WITHOUT_OTHERS}"))))
        }
        (Ok(own), Some(risk)) => {
            let reason = format!("{risk}. Listen on localhost, or {advice}. {IN_PRIVATE_NETWORK}");
            let remark = if has_public_address(settings) { Remark::Warning } else { Remark::Note };
            (own.map(|own| OwnController { is_open: false, ..own }), Some(remark(closed(reason))))
        }
        (Err(error), _) => (None, Some(Remark::Warning(closed(error.to_string())))),
    })
}

impl BrokerConfig {
    /// Makes the only controller a single broker if its listener is unprotected, whatever address the settings give it.
    pub fn close_unprotected_controller(&mut self) {
        let is_unprotected =
            self.listeners.iter().any(|listener| listener.is_for_controllers && !is_protected(listener));
        if is_unprotected && self.cluster.is_some() && !voters::has_others(&self.settings) {
            self.listeners.retain(|listener| !listener.is_for_controllers);
            self.cluster = None;
            self.controller = None;
        }
    }
}

/// Whether the settings give the only controller an address for other machines.
fn has_public_address(settings: &Settings) -> bool {
    let voters = voters::voters(settings).unwrap_or_default().into_values();
    let addresses = voters.chain(settings.list("controller.quorum.bootstrap.servers"));
    let is_public = |address: HostPort| !address.host.is_empty() && !address.is_loopback() && !address.is_wildcard();
    addresses.filter_map(|address| HostPort::parse(&address).ok()).any(is_public)
}

fn read_listeners(settings: &Settings, for_clients: &[Listener]) -> Result<Option<OwnController>, Error> {
    let names = settings.list("controller.listener.names");
    if super::listeners::listener::split(settings.string("listeners").unwrap_or_default(), &names).0.is_empty() {
        return Ok(None);
    }
    let listeners = listeners(settings, ListenersFor::Controllers)?;
    let controller = roles::controller_config(settings, &listeners)?;
    let cluster = cluster::with_others(settings, for_clients, controller.to_controllers.clone())?;
    Ok(Some(OwnController { listeners, cluster, controller, is_open: true }))
}

/// Whether strangers cannot use the listener.
fn is_protected(listener: &Listener) -> bool {
    listener.bind.is_loopback() || authenticates(listener)
}

fn authenticates(listener: &Listener) -> bool {
    let needs_certificate = listener.tls.as_ref().is_some_and(|tls| tls.client_auth == ClientAuth::Required);
    listener.sasl.is_some() || needs_certificate
}
