//! Whether a broker joins a cluster, and how it connects to controllers and other brokers.
//!
//! Invariants:
//! * `process.roles=broker,controller` means a broker with its own controller (`own_controller.rs`);
//! * brokers reach each other on one listener, which has the same name on all of them.

use super::listeners::listener::{self, Listener, Protocol};
use super::listeners::outgoing::{self, OutgoingConfig};
use crate::error::Error;
use crate::sources::settings::Settings;
use std::time::Duration;

/// The cluster that a broker joins.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterConfig {
    /// Whether `process.roles` is set to `broker`, not only the addresses of controllers.
    pub is_explicit: bool,
    /// The controllers, as HOST:PORT: `controller.quorum.bootstrap.servers`, or else those in `controller.quorum.voters`. Empty if this
    /// node is the controller.
    pub controllers: Vec<String>,
    /// How to connect to controllers: on the first listener in `controller.listener.names`.
    pub to_controllers: OutgoingConfig,
    /// How to connect to other brokers: on `inter.broker.listener.name`, or on the listener with the name in
    /// `security.inter.broker.protocol`.
    pub to_brokers: OutgoingConfig,
    /// `broker.heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
    /// Replication.
    pub replicas: ReplicasConfig,
}

/// Settings of replication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReplicasConfig {
    /// `replica.lag.time.max.ms`: a follower that has not caught up for longer leaves the ISR.
    pub lag_max: Duration,
    /// `num.replica.fetchers`: connections that fetch from each leader.
    pub fetchers: u32,
    /// `replica.fetch.wait.max.ms`.
    pub fetch_wait: Duration,
    /// `replica.fetch.min.bytes`.
    pub fetch_bytes_min: i32,
    /// `replica.fetch.max.bytes`: for one partition.
    pub partition_bytes_max: i32,
    /// `replica.fetch.response.max.bytes`.
    pub fetch_bytes_max: i32,
    /// `replica.fetch.backoff.ms`.
    pub backoff: Duration,
    /// `replica.selector.class`: whether consumers read from a follower in their rack.
    pub selects_by_rack: bool,
    /// `replication.quota.window.num` and `replication.quota.window.size.seconds`: the windows for throttled replication.
    pub quota_windows: (u32, Duration),
}

/// The cluster to join. `None`: a single broker, or a controller.
///
/// # Errors
/// Settings that describe none of them.
pub(crate) fn from_settings(settings: &Settings, listeners: &[Listener]) -> Result<Option<ClusterConfig>, Error> {
    if super::roles::is_controller(settings) {
        return Ok(None);
    }
    let roles = settings.list("process.roles");
    let bootstrap = settings.list("controller.quorum.bootstrap.servers");
    let voters = settings.list("controller.quorum.voters");
    let is_member = match settings.assigned("process.roles") {
        Some(_) => roles == ["broker"],
        None => {
            !bootstrap.is_empty() || !(voters.is_empty() || voters.iter().any(|voter| is_this_node(settings, voter)))
        }
    };
    if !is_member {
        return super::roles::check(settings).map(|()| None);
    }
    let controllers =
        if bootstrap.is_empty() { super::voters::voters(settings)?.into_values().collect() } else { bootstrap };
    let is_explicit = settings.assigned("process.roles").is_some();
    if controllers.is_empty() {
        let reason = "a node with only the role broker needs the addresses of its controllers: set \
                      controller.quorum.bootstrap.servers, or process.roles=broker,controller for a single broker";
        return Err(settings.invalid("process.roles", reason));
    }
    let to_controllers = to_controllers(settings, listeners)?;
    with_others(settings, listeners, to_controllers)
        .map(|cluster| Some(ClusterConfig { is_explicit, controllers, ..cluster }))
}

/// The settings of a broker with others, without the addresses of controllers.
///
/// # Errors
/// Other brokers cannot reach this one, or it cannot log in to them.
pub(super) fn with_others(
    settings: &Settings,
    listeners: &[Listener],
    to_controllers: OutgoingConfig,
) -> Result<ClusterConfig, Error> {
    Ok(ClusterConfig {
        is_explicit: true,
        controllers: Vec::new(),
        to_controllers,
        to_brokers: to_brokers(settings, listeners)?,
        heartbeat_interval: settings.duration_or_zero("broker.heartbeat.interval.ms"),
        replicas: replicas(settings)?,
    })
}

pub(super) fn replicas(settings: &Settings) -> Result<ReplicasConfig, Error> {
    let number = |name| i32::try_from(settings.number(name)).expect("an INT");
    Ok(ReplicasConfig {
        lag_max: settings.duration_or_zero("replica.lag.time.max.ms"),
        fetchers: number("num.replica.fetchers").unsigned_abs().max(1),
        fetch_wait: settings.duration_or_zero("replica.fetch.wait.max.ms"),
        fetch_bytes_min: number("replica.fetch.min.bytes"),
        partition_bytes_max: number("replica.fetch.max.bytes"),
        fetch_bytes_max: number("replica.fetch.response.max.bytes"),
        backoff: settings.duration_or_zero("replica.fetch.backoff.ms"),
        selects_by_rack: selects_by_rack(settings)?,
        quota_windows: (
            u32::try_from(settings.number("replication.quota.window.num")).expect("bounded by the table"),
            Duration::from_secs(
                u64::try_from(settings.number("replication.quota.window.size.seconds")).expect("bounded by the table"),
            ),
        ),
    })
}

fn is_this_node(settings: &Settings, voter: &str) -> bool {
    voter.split_once('@').is_some_and(|(id, _)| id.parse() == Ok(settings.number("node.id")))
}

/// Whether `replica.selector.class` is Kafka's selector by rack. Klamm implements Kafka's own selectors.
fn selects_by_rack(settings: &Settings) -> Result<bool, Error> {
    const BY_RACK: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
    const LEADER: &str = "org.apache.kafka.common.replica.LeaderSelector";
    let name = "replica.selector.class";
    match settings.string(name).unwrap_or_default().trim() {
        BY_RACK => Ok(true),
        LEADER | "" => Ok(false),
        other => {
            let reason = format!("Klamm cannot load the Java class {other}: use {BY_RACK}");
            Err(settings.invalid(name, reason))
        }
    }
}

/// How to connect to controllers. Their listener is not one of this broker's, so only the protocol map has its protocol.
fn to_controllers(settings: &Settings, listeners: &[Listener]) -> Result<OutgoingConfig, Error> {
    let names = "controller.listener.names";
    let listener = settings.list(names).first().map(|name| name.to_uppercase());
    let map = settings.string("listener.security.protocol.map").unwrap_or_default();
    let mapped = listener.as_ref().and_then(|name| listener::mapped_protocol(name, map));
    let listener = listener.unwrap_or_else(|| "CONTROLLER".into());
    let is_secured = listeners.iter().any(|listener| listener.protocol != Protocol::Plaintext)
        || listener::suggested_protocol(&listener) != Protocol::Plaintext;
    let Some(protocol) = mapped.or((!is_secured || settings.assigned(names).is_none()).then_some(Protocol::Plaintext))
    else {
        let reason = format!(
            "the security protocol of the controllers' listener {listener} is unknown: add it to \
             listener.security.protocol.map, for instance as {listener}:SASL_SSL"
        );
        return Err(settings.invalid(names, reason));
    };
    outgoing::to(settings, &listener, protocol, "sasl.mechanism.controller.protocol")
}

/// How to connect to other brokers. Their listener has the same name as one of this broker's.
fn to_brokers(settings: &Settings, listeners: &[Listener]) -> Result<OutgoingConfig, Error> {
    let by_name = "inter.broker.listener.name";
    let by_protocol = "security.inter.broker.protocol";
    let named = settings.string(by_name).map(str::to_uppercase);
    let wanted = match (named, settings.assigned(by_protocol)) {
        (Some(_), Some(_)) => {
            let reason = format!("Only one of {by_name} and {by_protocol} should be set.");
            return Err(settings.invalid(by_protocol, reason));
        }
        (named, None) => named,
        // The listener has the name of its protocol.
        (None, Some(protocol)) => Some(protocol.text.trim().to_owned()),
    };
    let found = listeners.iter().find(|listener| match &wanted {
        Some(wanted) => listener.name == *wanted,
        None => listener.protocol == Protocol::Plaintext,
    });
    let Some(found) = found else {
        let reason = "other brokers need a listener to reach this one: set inter.broker.listener.name to a listener that all \
                      brokers have";
        return Err(settings.invalid(by_name, reason));
    };
    let mechanism = "sasl.mechanism.inter.broker.protocol";
    let way = outgoing::to(settings, &found.name, found.protocol, mechanism)?;
    if let (Some(login), Some(sasl)) = (&way.login, &found.sasl)
        && !sasl.mechanisms.contains_key(&login.mechanism)
    {
        let reason = format!(
            "other brokers log in with {}, too: add it to sasl.enabled.mechanisms of listener {}",
            login.mechanism.name(),
            found.name
        );
        return Err(settings.invalid(mechanism, reason));
    }
    Ok(way)
}
