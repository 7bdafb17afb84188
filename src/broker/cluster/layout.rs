//! The ports, directories and settings of the nodes.

use super::error::ClusterError;
use super::network::{ANY_LOCAL_PORT, Port, Relay, bind};
use crate::builder::{EPHEMERAL, host_and_port};
use crate::config::{BrokerConfig, Flags};
use crate::security::Principal;
use crate::{BuildError, Builder, Error};
use std::io;
use std::net::{Ipv4Addr, SocketAddr, ToSocketAddrs};
use std::path::Path;

/// Those of the listeners for clients, brokers and controllers, each after that of its relay, the console's and the registry's.
const PORTS_PER_NODE: usize = 8;
/// Settings that differ between the nodes, or connect them.
const OWN_SETTINGS: [&str; 14] = [
    "advertised.listeners",
    "broker.id",
    "controller.listener.names",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
    "listeners",
    "log.dir",
    "log.dirs",
    "metadata.log.dir",
    "node.id",
    "process.roles",
    "security.inter.broker.protocol",
];

/// A node of a [`Cluster`](super::Cluster). It keeps its addresses and its data when it restarts.
#[derive(Debug)]
pub struct ClusterNode {
    /// Its ID, from 1 on.
    pub id: i32,
    /// The address to which clients connect, as `host:port`.
    pub address: String,
    /// The address of its console, metrics and health checks.
    pub admin_address: SocketAddr,
    /// The address of its schema registry; `None` without the feature `console`.
    pub registry_address: Option<SocketAddr>,
    /// The address that takes records over HTTP, if the cluster was built with [`ingest`](Builder::ingest).
    pub ingest_address: Option<SocketAddr>,
    pub(super) config: BrokerConfig,
    pub(super) relays: Vec<Relay>,
}

/// Describes the nodes. The ports are theirs while the second result lives.
pub(super) fn lay_out(
    builder: &Builder,
    data: &Path,
    count: u16,
) -> Result<(Vec<ClusterNode>, Vec<Port>), ClusterError> {
    let Flags { listen, advertise, data_dir, overrides, .. } = &builder.flags;
    let names = overrides.iter().filter_map(|setting| setting.split('=').next()).map(str::trim);
    if let Some(name) = names.chain(data_dir.as_ref().map(|_| "log.dirs")).find(|name| OWN_SETTINGS.contains(name)) {
        return Err(ClusterError::Refused(format!("a cluster for tests sets {name} itself: remove the setting")));
    }
    let prefix = format!("{}://", builder.secured.protocol());
    let first = listen.first().map_or("127.0.0.1:0", |address| address.trim_start_matches(&prefix));
    if listen.len() > 1 || advertise.len() > 1 || first.contains("://") {
        let reason = "a cluster for tests has one listener for clients: give it as HOST:PORT. TLS and logins have their own options";
        return Err(ClusterError::Refused(reason.into()));
    }
    let mut ports = reserve_ports(first, count).map_err(|source| {
        BuildError::Broker(Error::Listen { address: format!("{first} and the next {} ports", count - 1), source })
    })?;
    let addresses: Vec<SocketAddr> = ports.iter().map(|port| port.address).collect();
    let by_node = || (1..=count).zip(addresses.as_chunks::<PORTS_PER_NODE>().0);
    let voters: Vec<String> = by_node().map(|(id, [.., controller, _, _, _])| format!("{id}@{controller}")).collect();
    let nodes = by_node().map(|(id, addresses)| describe(builder, data, id, addresses, &voters.join(",")));
    let mut nodes: Vec<ClusterNode> = nodes.collect::<Result<_, _>>()?;
    if let Some(first) = builder.ingest_port {
        for (index, node) in (0..).zip(&mut nodes) {
            let port = nth_address((Ipv4Addr::LOCALHOST, first).into(), index).and_then(bind).and_then(Port::hold);
            let address = format!("127.0.0.1:{first} and the next {} ports", count - 1);
            let port = port.map_err(|source| BuildError::Broker(Error::Listen { address, source }))?;
            node.config.admin.ingest.listen = Some(host_and_port(port.address));
            node.ingest_address = Some(port.address);
            ports.push(port);
        }
    }
    Ok((nodes, ports))
}

/// The nodes take consecutive ports, or any free ones.
fn nth_address(first: SocketAddr, index: u16) -> io::Result<SocketAddr> {
    let port = if first.port() == 0 { Some(0) } else { first.port().checked_add(index) };
    Ok(SocketAddr::new(first.ip(), port.ok_or(io::ErrorKind::AddrNotAvailable)?))
}

fn reserve_ports(first: &str, count: u16) -> io::Result<Vec<Port>> {
    let first = if first.starts_with(':') { format!("0.0.0.0{first}") } else { first.to_owned() };
    let first = first.to_socket_addrs()?.next().ok_or(io::ErrorKind::AddrNotAvailable)?;
    let mut sockets = Vec::new();
    for index in 0..count {
        sockets.push(bind(nth_address(first, index)?)?);
        for _ in 1..PORTS_PER_NODE {
            sockets.push(bind(ANY_LOCAL_PORT)?);
        }
    }
    // Only now, so that all ports differ.
    sockets.into_iter().map(Port::hold).collect()
}

fn describe(
    builder: &Builder,
    data: &Path,
    id: u16,
    addresses: &[SocketAddr; PORTS_PER_NODE],
    voters: &str,
) -> Result<ClusterNode, BuildError> {
    let [to_clients, clients, to_brokers, brokers, to_controllers, controllers, admin_address, registry] = *addresses;
    let protocol = builder.secured.protocol();
    let address = advertised(builder.flags.advertise.first(), to_clients, id);
    let own = [
        format!("listeners={protocol}://{clients},BROKER://{brokers},CONTROLLER://{controllers}"),
        format!("advertised.listeners={protocol}://{address},BROKER://{to_brokers},CONTROLLER://{to_controllers}"),
        format!("listener.security.protocol.map={protocol}:{protocol},BROKER:PLAINTEXT,CONTROLLER:PLAINTEXT"),
        format!("controller.quorum.voters={voters}"),
        "controller.listener.names=CONTROLLER".into(),
        "inter.broker.listener.name=BROKER".into(),
        "process.roles=broker,controller".into(),
        "share.coordinator.state.topic.num.partitions=1".into(),
    ];
    let flags = Flags {
        node_id: Some(id.to_string()),
        data_dir: Some(data.join(format!("node-{id}")).display().to_string()),
        admin_listen: Some(admin_address.to_string()),
        overrides: [&own[..], &builder.flags.overrides].concat(),
        ..Flags::default()
    };
    let mut config = BrokerConfig::parse("the cluster's own settings", EPHEMERAL, &flags)?;
    let registry_address = crate::builder::add_registry(&mut config, registry);
    if let Some(authorizer) = &mut config.authorizer {
        // The nodes do not log in.
        authorizer.super_users.push(Principal::anonymous().name().into());
    }
    let ways = [(to_clients, clients, false), (to_brokers, brokers, true), (to_controllers, controllers, true)];
    let relays =
        ways.map(|(advertised, listener, is_internal)| Relay { node: id.into(), advertised, listener, is_internal });
    Ok(ClusterNode {
        id: id.into(),
        address,
        admin_address,
        registry_address,
        ingest_address: None,
        config,
        relays: relays.into(),
    })
}

/// The address for the clients of a node. `wanted` is HOST, or the HOST:PORT of the first node.
fn advertised(wanted: Option<&String>, bound: SocketAddr, id: u16) -> String {
    let Some(wanted) = wanted else {
        return if bound.ip().is_unspecified() { format!("localhost:{}", bound.port()) } else { bound.to_string() };
    };
    match wanted.rsplit_once(':').and_then(|(host, port)| Some((host, port.parse::<u16>().ok()?))) {
        Some((host, port)) => format!("{host}:{}", u32::from(port) + u32::from(id) - 1),
        None => format!("{wanted}:{}", bound.port()),
    }
}
