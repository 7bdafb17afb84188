//! The broker's listeners: opens them, and describes them to clients and to the cluster.

use super::Error;
use crate::config::{self, ADMIN, BrokerConfig, HostPort, Protocol};
use crate::http::Admin;
use crate::kraft::controller::BrokerRegistration;
use crate::metadata::{Endpoint, SecurityProtocol};
use crate::net::Listener;
use crate::runtime::logging::{info, warn};
use crate::security::{ListenerSecurity, TlsError};
use crate::system::host_name;
use futures_util::future::join_all;
use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::Arc;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// A listener with its actual address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BoundListener {
    /// The name of the listener.
    pub name: String,
    /// The local address, with the actual port.
    pub address: SocketAddr,
    /// The address to which clients connect, as `host:port`.
    pub advertised: String,
}

/// The security settings of each client listener, followed by those of the admin listener if it uses TLS.
pub(super) fn listener_security(config: &BrokerConfig) -> Result<Arc<[Arc<ListenerSecurity>]>, Error> {
    let known = |name: &str, security: Result<ListenerSecurity, TlsError>| match security {
        Ok(security) => Ok(Arc::new(security)),
        Err(source) => Err(Error::Security { listener: name.into(), source }),
    };
    let of_clients = config.listeners.iter().map(|listener| known(&listener.name, ListenerSecurity::new(listener)));
    let of_operators = config.admin.tls.clone().map(|tls| known(ADMIN, ListenerSecurity::encrypted(ADMIN, tls)));
    of_clients.chain(of_operators).collect()
}

/// An open listener, which does not accept connections yet.
pub(super) struct Opened {
    pub(super) socket: Listener,
    pub(super) bound: BoundListener,
    pub(super) security: Arc<ListenerSecurity>,
    config: config::Listener,
}

/// Opens the listeners: those for clients, and those of a broker's own controller.
pub(super) async fn bind(
    config: &BrokerConfig,
    listener_security: &[Arc<ListenerSecurity>],
) -> Result<(Vec<Opened>, Vec<Opened>), Error> {
    let host_name = host_name();
    let (mut listeners, mut for_nodes) = (Vec::new(), Vec::new());
    for (wanted, security) in config.listeners.iter().zip(listener_security) {
        let is_of_own_controller = wanted.is_for_controllers && config.cluster.is_some();
        let socket = match listen_on(&wanted.bind, config.network.listen_backlog).await {
            Ok(socket) => socket,
            Err(error) if is_of_own_controller && !config.controller.as_ref().is_some_and(|own| own.has_others()) => {
                warn!(
                    address = %wanted.bind, %error,
                    "could not open the controller's listener; started without it, so that no broker can join"
                );
                continue;
            }
            Err(source) => return Err(Error::Listen { address: wanted.bind.to_string(), source }),
        };
        let address = socket.address();
        let advertised = wanted.advertised_address(address.port(), &host_name).to_string();
        let bound = BoundListener { name: wanted.name.clone(), address, advertised };
        let opened = Opened { socket, bound, security: security.clone(), config: wanted.clone() };
        if is_of_own_controller { for_nodes.push(opened) } else { listeners.push(opened) }
    }
    Ok((listeners, for_nodes))
}

/// Closes each new connection until `work` is done, so that clients try their next address at once. The ports stay open, because other
/// nodes take a refused connection for the death of the process.
pub(super) async fn disconnect_clients_during<T>(listeners: &[Opened], work: impl Future<Output = T>) -> T {
    let closing = listeners.iter().map(|listener| async {
        loop {
            drop(listener.socket.accept().await);
        }
    });
    tokio::select! {
        biased;
        done = work => done,
        _ = join_all(closing), if !listeners.is_empty() => unreachable!("a listener never stops accepting"),
    }
}

/// Opens the admin listener. If its address is in use and was not configured explicitly, the broker starts without it.
pub(super) async fn serve_admin(
    config: &BrokerConfig,
    listener_security: &[Arc<ListenerSecurity>],
    stop: &CancellationToken,
) -> Result<Option<Admin>, Error> {
    for warning in config.admin.masks.iter().filter_map(|mask| mask.warning.as_ref()) {
        warn!("{warning}");
    }
    let has_console = cfg!(feature = "console");
    let of_admin = config.admin.listen.as_ref().zip(config.admin.key_only_for_console().map(|key| ("admin", key)));
    let of_registry = config.admin.registry_listen.as_ref().zip(Some(("registry", "listen")));
    let of_ingest = config.admin.ingest.listen.as_ref().zip(Some(("ingest", "listen")));
    if !has_console && let Some((address, (section, key))) = of_admin.or(of_registry).or(of_ingest) {
        let reason = format!("[{section}] {key} needs Klamm's feature `console`: turn it on, or remove the setting");
        return Err(Error::Listen {
            address: address.to_string(),
            source: io::Error::new(io::ErrorKind::Unsupported, reason),
        });
    }
    let Some(wanted) = &config.admin.listen else { return Ok(None) };
    let listened = bind_http(wanted).await;
    match listened.and_then(|listener| Admin::serve(listener, config, listener_security, stop.clone())) {
        Ok(admin) => {
            let console = if has_console { "console at /" } else { "built without console" };
            info!(address = %admin.address(), "admin listener ready: {console}, metrics at /metrics, health at /healthz");
            Ok(Some(admin))
        }
        Err(error) if !config.admin.is_required => {
            info!(
                address = %wanted, %error,
                "could not open the admin address; started without console and metrics. Set another one in [admin] listen"
            );
            Ok(None)
        }
        Err(source) => Err(Error::Listen { address: wanted.to_string(), source }),
    }
}

/// Opens the listener of the schema registry, or that for records. A node that is only a controller has neither.
#[cfg(feature = "console")]
pub(super) async fn serve_http<T>(
    (wanted, name): (Option<&HostPort>, &str),
    config: &BrokerConfig,
    listener_security: &[Arc<ListenerSecurity>],
    serve: fn(tokio::net::TcpListener, &BrokerConfig, &[Arc<ListenerSecurity>]) -> io::Result<T>,
) -> Result<Option<T>, Error> {
    let is_broker = config.listeners.iter().any(|listener| !listener.is_for_controllers);
    let Some(wanted) = wanted.filter(|_| is_broker) else { return Ok(None) };
    let bound = bind_http(wanted).await;
    let served = bound.and_then(|listener| Ok((listener.local_addr()?, serve(listener, config, listener_security)?)));
    let (address, served) = served.map_err(|source| Error::Listen { address: wanted.to_string(), source })?;
    info!(%address, "{name} ready");
    Ok(Some(served))
}

async fn bind_http(wanted: &HostPort) -> io::Result<tokio::net::TcpListener> {
    let host = if wanted.host.is_empty() { "0.0.0.0" } else { &wanted.host };
    tokio::net::TcpListener::bind((host, wanted.port)).await
}

/// Opens a listener. Without a host, it accepts connections on all IPv6 and IPv4 addresses, or on all IPv4 addresses without IPv6.
async fn listen_on(wanted: &HostPort, backlog: u32) -> io::Result<Listener> {
    if wanted.host.is_empty() {
        let both = Listener::bind((Ipv6Addr::UNSPECIFIED, wanted.port).into(), backlog);
        return both.or_else(|_| Listener::bind((Ipv4Addr::UNSPECIFIED, wanted.port).into(), backlog));
    }
    let address = tokio::net::lookup_host((wanted.host.as_str(), wanted.port)).await?.next();
    Listener::bind(address.ok_or(io::ErrorKind::AddrNotAvailable)?, backlog)
}

/// Describes a node that others reach on these listeners.
pub(super) fn registration(config: &BrokerConfig, listeners: &[Opened]) -> BrokerRegistration {
    let endpoints = listeners.iter().map(|Opened { bound: listener, config: wanted, .. }| {
        let (host, port) = listener.advertised.rsplit_once(':').expect("an advertised address has a port");
        Endpoint {
            name: listener.name.clone(),
            host: host.trim_matches(['[', ']']).into(),
            port: port.parse().expect("an advertised port is a number"),
            protocol: match wanted.protocol {
                Protocol::Plaintext => SecurityProtocol::Plaintext,
                Protocol::Ssl => SecurityProtocol::Ssl,
                Protocol::SaslPlaintext => SecurityProtocol::SaslPlaintext,
                Protocol::SaslSsl => SecurityProtocol::SaslSsl,
            },
        }
    });
    BrokerRegistration {
        id: config.node_id,
        incarnation: Uuid::new_v4(),
        endpoints: endpoints.collect(),
        rack: config.rack.clone(),
        log_dirs: Vec::new(),
        features: Vec::new(),
    }
}
