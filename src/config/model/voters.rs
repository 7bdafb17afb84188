//! The controllers that a node is configured with, and the settings that follow from them.
//!
//! Invariant: a node with the role controller has other controllers only if `controller.quorum.voters` names another node, or
//! `controller.quorum.bootstrap.servers` has several addresses, or one that it shall join. Kafka's own file names the node itself, and
//! starts a single broker.

use super::listeners::listener::{self, HostPort};
use crate::error::Error;
use crate::sources::assignment::Assignment;
use crate::sources::settings::Settings;
use crate::tables::broker_table::setting;
use crate::types::BrokerId;
use std::collections::BTreeMap;

pub(crate) const VOTERS: &str = "controller.quorum.voters";

/// Parses a list of `ID@HOST:PORT`.
///
/// # Errors
/// An item has another form.
pub fn parse_voters(items: &[String]) -> Result<BTreeMap<BrokerId, String>, String> {
    let mut voters = BTreeMap::new();
    for item in items {
        let parts = item.split_once('@').filter(|(_, address)| address.contains(':'));
        let parsed = parts.and_then(|(id, address)| Some((BrokerId(id.parse().ok()?), address.to_owned())));
        let (id, address) = parsed.ok_or_else(|| format!("'{item}' in {VOTERS} is not of the form ID@HOST:PORT"))?;
        voters.insert(id, address);
    }
    Ok(voters)
}

/// `controller.quorum.voters`.
pub(crate) fn voters(settings: &Settings) -> Result<BTreeMap<BrokerId, String>, Error> {
    parse_voters(&settings.list(VOTERS)).map_err(|reason| settings.invalid(VOTERS, reason))
}

/// The addresses of other controllers in `controller.quorum.bootstrap.servers`, for a controller.
pub(crate) fn bootstrap(settings: &Settings) -> Vec<String> {
    let list = settings.list("controller.quorum.bootstrap.servers");
    let joins = settings.only_joins || settings.boolean("controller.quorum.auto.join.enable");
    if list.len() > 1 || joins { list } else { Vec::new() }
}

pub(crate) fn node_id(settings: &Settings) -> BrokerId {
    BrokerId(i32::try_from(settings.number("node.id")).expect("an INT"))
}

/// Whether a controller is one of several.
pub(crate) fn has_others(settings: &Settings) -> bool {
    let has_other_voter = voters(settings).is_ok_and(|voters| voters.keys().any(|id| *id != node_id(settings)));
    has_other_voter || !bootstrap(settings).is_empty()
}

/// Checks the voters of a controller.
pub(crate) fn check(settings: &Settings) -> Result<(), Error> {
    let voters = voters(settings)?;
    let own = node_id(settings);
    let Some(other) = voters.keys().find(|id| **id != own) else { return Ok(()) };
    let is_shared = |address: &&String| voters.values().filter(|other| other == address).count() > 1;
    let reason = if !voters.contains_key(&own) {
        format!(
            "{VOTERS} names node {other}, but this is node {own}: add this node, leave it out for a single broker, or set \
             process.roles=broker to join a cluster"
        )
    } else if voters.len() < settings.list(VOTERS).len() || voters.values().any(|address| is_shared(&address)) {
        "each controller needs its own ID and its own address".into()
    } else {
        return Ok(());
    };
    Err(settings.invalid(VOTERS, reason))
}

/// Completes the settings of a voter. Its own address gives it a listener, or one to advertise. If there are three or more and they are also
/// brokers, new topics survive the loss of one.
pub(crate) fn with_defaults(mut settings: Settings) -> Settings {
    let voters = voters(&settings).unwrap_or_default();
    let roles = settings.list("process.roles");
    let has_role = |role: &str| roles.iter().any(|given| given == role);
    let is_broker_by_default = settings.assigned("process.roles").is_none()
        && !settings.list("controller.quorum.bootstrap.servers").is_empty();
    let is_voter = has_role("controller") && !is_broker_by_default;
    let (Some(address), Some(given), true) =
        (voters.get(&node_id(&settings)), settings.assigned(VOTERS).cloned(), is_voter)
    else {
        return settings;
    };
    if voters.len() == 1 && !needs_advertised_address(&settings, address) {
        return settings;
    }
    let set = |settings: &mut Settings, name, text: String| {
        let place = settings.assigned(name).unwrap_or(&given).place.clone();
        settings.set(name, Some(Assignment { setting: setting(name), scope: String::new(), text, place }));
    };
    if settings.list("controller.listener.names").is_empty() {
        set(&mut settings, "controller.listener.names", "CONTROLLER".into());
    }
    let names = settings.list("controller.listener.names");
    let own = format!("{}://{address}", names[0]);
    for name in ["listeners", "advertised.listeners"] {
        let is_used = has_role("broker") || settings.assigned(name).is_some();
        let text = settings.string(name).filter(|_| is_used).unwrap_or_default().to_owned();
        if listener::split(&text, &names).0.is_empty() {
            set(&mut settings, name, if text.is_empty() { own.clone() } else { format!("{text},{own}") });
        }
    }
    if voters.len() >= 3 && has_role("broker") {
        settings.imply("default.replication.factor", "3", &given);
        settings.imply("min.insync.replicas", "2", &given);
    }
    settings
}

/// Whether the controller listens on all addresses, and `address` is one that others can use.
fn needs_advertised_address(settings: &Settings, address: &str) -> bool {
    let is_any = |text: &str| HostPort::parse(text).ok().map(|parsed| parsed.host.is_empty() || parsed.is_wildcard());
    let names = settings.list("controller.listener.names");
    let (bound, _) = listener::split(settings.string("listeners").unwrap_or_default(), &names[..names.len().min(1)]);
    bound.split_once("://").and_then(|(_, bound)| is_any(bound)) == Some(true) && is_any(address) == Some(false)
}
