//! The roles of a node (`process.roles`): a single broker, which is broker and controller in one, or the controller of a cluster.
//!
//! Invariant: a controller listens only on controller listeners.
//!
//! Source: `KafkaConfig.validateValues`, `QuorumConfig`.

use super::listeners::listener::{Listener, Protocol};
use super::listeners::outgoing::{self, OutgoingConfig};
use super::voters;
use crate::error::Error;
use crate::sources::settings::Settings;
use crate::types::BrokerId;
use std::collections::BTreeMap;
use std::time::Duration;

/// A shorter timeout would not let a leader finish a sync.
const QUORUM_TIMEOUT_MIN: Duration = Duration::from_millis(100);

/// How a controller treats the brokers, and reaches the other controllers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ControllerConfig {
    /// `broker.session.timeout.ms`: how long a broker may be silent before it is fenced.
    pub session_timeout: Duration,
    /// `leader.imbalance.check.interval.seconds`; `None` without `auto.leader.rebalance.enable`.
    pub leader_balance_interval: Option<Duration>,
    /// `unclean.leader.election.enable`.
    pub unclean_leader_election: bool,
    /// `controller.quorum.voters`: the controllers that found a new cluster, with their addresses.
    pub voters: BTreeMap<BrokerId, String>,
    /// `controller.quorum.bootstrap.servers`, if it has several addresses or this node must join a cluster.
    pub bootstrap: Vec<String>,
    /// Whether this node founds a cluster only if all of several bootstrap servers have reported that they have none.
    pub awaits_bootstrap: bool,
    /// `controller.quorum.auto.join.enable`.
    pub joins_as_voter: bool,
    /// `controller.quorum.fetch.timeout.ms`.
    pub quorum_timeout: Duration,
    /// How to connect to other controllers.
    pub to_controllers: OutgoingConfig,
}

impl ControllerConfig {
    /// Whether the settings name other controllers.
    pub fn has_others(&self) -> bool {
        self.voters.len() > 1 || !self.bootstrap.is_empty()
    }
}

/// Whether the node is only a controller.
pub(crate) fn is_controller(settings: &Settings) -> bool {
    settings.list("process.roles") == ["controller"]
}

/// The configuration of a controller; `None` for brokers.
///
/// # Errors
/// A listener is not for controllers, or the voters are invalid.
pub(crate) fn controller(settings: &Settings, listeners: &[Listener]) -> Result<Option<ControllerConfig>, Error> {
    if !is_controller(settings) {
        return Ok(None);
    }
    let names = settings.list("controller.listener.names");
    if names.is_empty() {
        let reason = "a controller needs the name of its listener: set controller.listener.names=CONTROLLER and \
                      listeners=CONTROLLER://HOST:PORT";
        return Err(settings.invalid("process.roles", reason));
    }
    if let Some(other) = listeners.iter().find(|one| !names.iter().any(|name| name.eq_ignore_ascii_case(&one.name))) {
        let reason = format!(
            "{} is not a listener of controllers. With process.roles=controller, listeners may only have those in \
             controller.listener.names ({})",
            other.name,
            names.join(",")
        );
        return Err(settings.invalid("listeners", reason));
    }
    voters::check(settings)?;
    controller_config(settings, listeners).map(Some)
}

/// The configuration of a controller with these listeners.
///
/// # Errors
/// It cannot log in to the other controllers.
pub(crate) fn controller_config(settings: &Settings, listeners: &[Listener]) -> Result<ControllerConfig, Error> {
    let names = settings.list("controller.listener.names");
    let first = names.iter().find_map(|name| listeners.iter().find(|one| one.name.eq_ignore_ascii_case(name)));
    let first = first.expect("a controller has a listener with one of these names");
    let to_controllers = match outgoing::to(settings, &first.name, first.protocol, "sasl.mechanism.controller.protocol")
    {
        // The only controller needs no credentials.
        Err(_) if !voters::has_others(settings) => outgoing::to(settings, &first.name, Protocol::Plaintext, "")?,
        other => other?,
    };
    let is_balanced = settings.boolean("auto.leader.rebalance.enable");
    Ok(ControllerConfig {
        session_timeout: settings.duration_or_zero("broker.session.timeout.ms"),
        leader_balance_interval: is_balanced.then(|| {
            let seconds = settings.number("leader.imbalance.check.interval.seconds");
            Duration::from_secs(u64::try_from(seconds).expect("bounded by the table"))
        }),
        unclean_leader_election: settings.boolean("unclean.leader.election.enable"),
        voters: voters::voters(settings)?,
        bootstrap: voters::bootstrap(settings),
        awaits_bootstrap: settings.is_only_founder && voters::bootstrap(settings).len() > 1,
        joins_as_voter: settings.boolean("controller.quorum.auto.join.enable"),
        quorum_timeout: settings.duration_or_zero("controller.quorum.fetch.timeout.ms").max(QUORUM_TIMEOUT_MIN),
        to_controllers,
    })
}

/// Checks the roles of a broker that is also a controller, and the addresses of its quorum.
///
/// # Errors
/// The settings describe another role, or invalid voters.
pub(crate) fn check(settings: &Settings) -> Result<(), Error> {
    let mut roles = settings.list("process.roles");
    roles.sort_unstable();
    if roles != ["broker", "controller"] {
        let reason = "use broker,controller for a single broker, broker for a member of a cluster, or controller for the \
                      controller of a cluster";
        return Err(settings.invalid("process.roles", reason));
    }
    voters::check(settings)
}
