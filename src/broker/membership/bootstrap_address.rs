//! Decides what a single address in `controller.quorum.bootstrap.servers` means for a node with the role controller.
//!
//! The node tries the address only once, and founds a cluster if no controller responds, in three cases: it is alone in
//! `controller.quorum.voters`; it was formatted with `--standalone`; or the address is `localhost` with the port of its
//! own listener on another host. In the last case, `controller.quorum.auto.join.enable=true` makes it wait.
//!
//! Invariant: a new node founds a cluster only if the address is its own, or if it is declared to be the only voter. An address that is
//! silent, or has no IP address yet, may belong to an existing cluster.

use super::{connection_settings, fetch_cluster_id};
use crate::Error;
use crate::config::{BrokerConfig, HostPort, SingleBootstrap};
use crate::data_directory::stored_state;
use crate::kraft::quorum::{Found, Quorum};
use crate::runtime::RepeatedErrors;
use crate::runtime::logging::warn;
use crate::system::host_name;
use std::io;
use std::net::{IpAddr, SocketAddr, UdpSocket};
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long a node that has nothing to decide waits for the IP addresses of a name.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(1);
/// How long a node waits for a controller that may not exist.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(500);
const TO_FOUND: &str = "To found a new cluster instead, remove controller.quorum.bootstrap.servers, or set it to the address of this \
    node's own controller listener";

/// The other controllers that the address may lead to.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Others {
    /// Empty if the address is only this node's.
    pub(crate) addresses: Vec<String>,
    pub(crate) plan: Plan,
}

/// What a node does about them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Plan {
    /// Nothing: there are none, or its metadata or its list of voters decides.
    Continue,
    /// It founds a cluster unless one of them responds at once.
    AskOnce,
    /// It waits for them.
    Join,
}

/// Finds out whom the address stands for. A new node waits until it can be resolved.
pub(crate) async fn find_others(config: &BrokerConfig, bootstrap: &SingleBootstrap) -> Others {
    let state = stored_state(config);
    let is_new = match &state {
        Some(state) => state.leader_epoch <= 0,
        None => matches!(Quorum::find(&config.metadata_folder()), Ok(Found::Nothing)),
    };
    let formatted = state.and_then(|state| state.klamm);
    let voters =
        formatted.as_ref().map_or(0, |owner| owner.initial_voters.len()).max(bootstrap.controller.voters.len());
    let takes_over = formatted.is_some_and(|owner| !owner.predecessors.is_empty());
    let resolved = if is_new && voters == 0 && !takes_over {
        wait_until_resolved(bootstrap).await
    } else {
        timeout(LOOKUP_TIMEOUT, resolve(bootstrap)).await.ok().and_then(Result::ok).unwrap_or_default()
    };
    let addresses = resolved.other_addresses(bootstrap);
    let plan = if addresses.is_empty() || !is_new || voters > 1 {
        Plan::Continue
    } else if bootstrap.controller.bootstrap.is_empty() && (voters == 1 || takes_over || is_from_example(bootstrap)) {
        Plan::AskOnce
    } else {
        Plan::Join
    };
    Others { addresses, plan }
}

/// Checks that a node without a listener for controllers founds no cluster beside the one that its settings name. Waits while that is
/// unknown.
///
/// # Errors
/// A controller responds at the address.
pub(crate) async fn expect_no_other_controller(config: &BrokerConfig) -> Result<(), Error> {
    let Some(bootstrap) = &config.single_bootstrap else { return Ok(()) };
    let (address, settings) = (&bootstrap.address, connection_settings(config, bootstrap.outgoing()));
    let mut repeated_errors = RepeatedErrors::default();
    let cluster_id = loop {
        let plan = find_others(config, bootstrap).await.plan;
        if plan == Plan::Continue {
            return Ok(());
        }
        let error = match timeout(PROBE_TIMEOUT, fetch_cluster_id(address, &settings)).await {
            Ok(Ok(cluster_id)) => break cluster_id,
            _ if plan == Plan::AskOnce => return Ok(()),
            Ok(Err(error)) => error.to_string(),
            Err(_) => format!("{address} does not respond"),
        };
        if repeated_errors.is_new(&error) {
            warn!(
                peer = address,
                error,
                "waiting for a controller: the bootstrap address is not this node's, so a cluster may exist. {TO_FOUND}. To join, set \
                 controller.quorum.auto.join.enable=true"
            );
        }
        sleep(RETRY_PAUSE).await;
    };
    Err(Error::Cluster(format!(
        "a controller of cluster {cluster_id} runs at {address} (controller.quorum.bootstrap.servers), but this node would found another \
         cluster, because its controller's listener is not open. To join in a private network, set \
         controller.quorum.auto.join.enable=true; to run alone, remove the address"
    )))
}

/// Whether the address is left from Kafka's example file: `localhost` with the port of a listener that was moved to another interface.
fn is_from_example(bootstrap: &SingleBootstrap) -> bool {
    let has_moved = |bind: &HostPort| !bind.is_loopback() && bootstrap.address == format!("localhost:{}", bind.port);
    bootstrap.listeners.iter().any(|listener| has_moved(&listener.bind))
}

#[derive(Default)]
struct Resolved {
    has_this_node: bool,
    others: Vec<SocketAddr>,
}

impl Resolved {
    fn other_addresses(&self, bootstrap: &SingleBootstrap) -> Vec<String> {
        if self.has_this_node && self.others.is_empty() {
            return Vec::new();
        }
        // A name for all controllers may always lead to this one. With TLS, certificates are valid only for the name.
        let needs_numbers = self.has_this_node && !bootstrap.outgoing().protocol.has_tls();
        let numbers = self.others.iter().filter(|_| needs_numbers).map(ToString::to_string);
        numbers.chain([bootstrap.address.clone()]).collect()
    }
}

async fn wait_until_resolved(bootstrap: &SingleBootstrap) -> Resolved {
    let mut repeated_errors = RepeatedErrors::default();
    loop {
        match resolve(bootstrap).await {
            Ok(resolved) => return resolved,
            Err(error) if repeated_errors.is_new(&error) => {
                warn!(peer = bootstrap.address, %error, "waiting until the bootstrap address can be resolved: a cluster may exist. {TO_FOUND}");
            }
            Err(_) => {}
        }
        sleep(RETRY_PAUSE).await;
    }
}

async fn resolve(bootstrap: &SingleBootstrap) -> io::Result<Resolved> {
    let host_name = host_name();
    let mut own = bootstrap.listeners.iter().flat_map(|listener| {
        [listener.advertised_address(listener.bind.port, &host_name).to_string(), listener.bind.to_string()]
    });
    if own.any(|own| own.eq_ignore_ascii_case(&bootstrap.address)) {
        return Ok(Resolved { has_this_node: true, others: Vec::new() });
    }
    let mut others: Vec<SocketAddr> = tokio::net::lookup_host(&bootstrap.address).await?.collect();
    let mut has_this_node = false;
    for HostPort { host, port } in bootstrap.listeners.iter().map(|listener| &listener.bind) {
        let host = if host.is_empty() { "0.0.0.0" } else { host.as_str() };
        // A listener is bound to the first address of its name.
        let Some(bound) = tokio::net::lookup_host((host, *port)).await?.next() else { continue };
        let accepts = |ip: IpAddr| ip == bound.ip() || (bound.ip().is_unspecified() && is_local(ip));
        has_this_node |= others.iter().any(|found| found.port() == *port && accepts(found.ip()));
    }
    // A name of this machine has an address for each version of IP, and perhaps for each interface.
    others.retain(|found| !has_this_node || !is_local(found.ip()));
    Ok(Resolved { has_this_node, others })
}

fn is_local(ip: IpAddr) -> bool {
    ip.is_loopback() || UdpSocket::bind((ip, 0)).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{Environment, Flags};

    /// The plan of a new combined node. Nothing listens or connects.
    async fn plan(listener: &str, address: &str, more: &[&str]) -> Plan {
        let data = tempfile::tempdir().unwrap();
        let listeners = format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://{listener}");
        let address = format!("controller.quorum.bootstrap.servers={address}");
        let common = ["process.roles=broker,controller", "controller.listener.names=CONTROLLER", &listeners, &address];
        let flags = Flags {
            data_dir: Some(data.path().display().to_string()),
            overrides: common.iter().chain(more).map(|line| (*line).to_owned()).collect(),
            ..Flags::default()
        };
        let config = BrokerConfig::load_in(&Environment::default(), None, &flags).unwrap();
        find_others(&config, config.single_bootstrap.as_ref().unwrap()).await.plan
    }

    #[tokio::test]
    async fn a_new_node_founds_a_cluster_only_at_its_own_address_or_as_the_declared_voter() {
        let advertised = "advertised.listeners=PLAINTEXT://127.0.0.1:9092,CONTROLLER://127.0.0.9:9093";
        let voter = "controller.quorum.voters=1@127.0.0.1:9093";
        for (listener, address, more, expected) in [
            (":9093", "localhost:9093", &[][..], Plan::Continue),
            (":9093", "127.0.0.2:9093", &[], Plan::Continue),
            ("127.0.0.1:9093", "localhost:9093", &[], Plan::Continue),
            ("127.0.0.1:19093", "127.0.0.9:9093", &[advertised], Plan::Continue),
            (":9093", "localhost:9193", &[], Plan::Join),
            ("127.0.0.1:9093", "127.0.0.2:9093", &[], Plan::Join),
            ("127.0.0.1:9093", "127.0.0.1:9193", &[], Plan::Join),
            ("127.0.0.1:9093", "127.0.0.1:9193", &[voter], Plan::AskOnce),
            ("127.0.0.1:9093", "127.0.0.1:9193", &[voter, "controller.quorum.auto.join.enable=true"], Plan::Join),
        ] {
            assert_eq!(plan(listener, address, more).await, expected, "{listener} {address} {more:?}");
        }
    }
}
