//! Accepts connections, and applies the limits for clients to them.
//!
//! | listener | at a limit |
//! |---|---|
//! | only for nodes | has no limits |
//! | only for clients | connections wait in the backlog for the limits of the broker, and are closed for those of an address, as in Kafka |
//! | for both | a node must not wait behind clients, so each connection is accepted and examined. A client then gets its [`Penalty`] |
//!
//! An address whose limit is 0 is refused on all of them, because operators use that to keep hosts out.

mod excess;
mod limits;

pub(crate) use excess::Excess;
pub(crate) use limits::{Admission, Limits};

use crate::Server;
use crate::net::Listener;
use crate::runtime::are_descriptors_scarce;
use crate::runtime::logging::warn;
use excess::{ExcessPlaces, Penalty};
use limits::Reservation;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::sleep;

const CONNECTIONS: &str = "max.connections";
const CONNECTIONS_OF_ADDRESS: &str = "max.connections.per.ip";
const RATE: &str = "max.connection.creation.rate";
const RATE_OF_ADDRESS: &str = "connection_creation_rate";
const DESCRIPTORS: &str = "file descriptors (ulimit -n)";

/// Accepts the connections of one listener.
pub(crate) struct Acceptor<'a> {
    server: &'a Server,
    listener: &'a Listener,
    name: &'a str,
    places: ExcessPlaces,
}

/// A new connection.
pub(crate) struct Accepted {
    pub(crate) socket: TcpStream,
    pub(crate) peer: SocketAddr,
    /// Present if it counts towards the limits.
    pub(crate) admission: Option<Admission>,
    /// Present if it exceeds a limit, unless it comes from a node.
    pub(crate) excess: Option<Excess>,
}

impl<'a> Acceptor<'a> {
    pub(crate) fn new(server: &'a Server, listener: &'a Listener, name: &'a str) -> Acceptor<'a> {
        Acceptor { server, listener, name, places: ExcessPlaces::default() }
    }

    /// Waits for a connection that is not refused at once.
    pub(crate) async fn accept(&mut self) -> Accepted {
        let config = &self.server.handlers.config;
        loop {
            let accepted = if config.is_only_for_nodes(self.name) {
                self.accept_node().await
            } else if config.cluster.is_some() && config.inter_broker_listener() == self.name {
                self.accept_node_or_client().await
            } else {
                self.accept_client().await
            };
            if let Some(accepted) = accepted {
                return accepted;
            }
        }
    }

    async fn accept_node(&self) -> Option<Accepted> {
        let (socket, peer) = self.listener.accept_for_nodes().await;
        let address = peer.ip().to_canonical();
        if self.server.limits.address_max(address) == 0 {
            self.warn(CONNECTIONS_OF_ADDRESS, Some(address));
            return None;
        }
        Some(Accepted { socket, peer, admission: None, excess: None })
    }

    async fn accept_client(&self) -> Option<Accepted> {
        let reservation = match self.try_reserve() {
            Some(reservation) => reservation,
            None => self.server.limits.reserve().await,
        };
        let (socket, peer) = self.listener.accept().await;
        let admission = self.admit(peer, reservation)?;
        match self.check_rates(peer) {
            None => {}
            Some(Penalty::Delay(pause)) => sleep(pause).await,
            Some(Penalty::CloseAfter(pause)) => {
                let stop = self.server.stop.clone();
                self.server.tasks.spawn(async move {
                    stop.run_until_cancelled(sleep(pause)).await;
                    drop((socket, admission));
                });
                return None;
            }
        }
        Some(Accepted { socket, peer, admission: Some(admission), excess: None })
    }

    async fn accept_node_or_client(&mut self) -> Option<Accepted> {
        let Accepted { socket, peer, .. } = self.accept_node().await?;
        let admission = if are_descriptors_scarce(&socket) {
            self.warn(DESCRIPTORS, None);
            None
        } else {
            self.try_reserve().and_then(|reservation| self.admit(peer, reservation))
        };
        let excess = match admission {
            Some(_) => self.check_rates(peer).map(Excess::of_rate),
            None => Some(self.places.take(peer.ip().to_canonical()).await),
        };
        Some(Accepted { socket, peer, admission, excess })
    }

    fn try_reserve(&self) -> Option<Reservation> {
        let reservation = self.server.limits.try_reserve();
        if reservation.is_none() {
            self.warn(CONNECTIONS, None);
        }
        reservation
    }

    fn admit(&self, peer: SocketAddr, reservation: Reservation) -> Option<Admission> {
        let address = peer.ip().to_canonical();
        let admission = self.server.limits.admit(address, reservation);
        if admission.is_none() {
            self.warn(CONNECTIONS_OF_ADDRESS, Some(address));
        }
        admission
    }

    fn check_rates(&self, peer: SocketAddr) -> Option<Penalty> {
        let handlers = &self.server.handlers;
        let address = peer.ip().to_canonical();
        if let Some(pause) = handlers.quotas.record_connection(address, handlers.clock.now()) {
            self.warn(RATE_OF_ADDRESS, Some(address));
            return Some(Penalty::CloseAfter(pause));
        }
        let wait = self.server.limits.pace();
        if wait == Some(Duration::ZERO) {
            return None;
        }
        self.warn(RATE, None);
        Some(wait.map_or(Penalty::CloseAfter(Duration::ZERO), Penalty::Delay))
    }

    /// Logs at most once a minute that the broker or an address has reached a limit.
    fn warn(&self, name: &str, address: Option<IpAddr>) {
        if self.server.login_warnings.is_new(address.unwrap_or(Ipv4Addr::UNSPECIFIED.into()), name) {
            let address = address.map(|address| address.to_string());
            warn!(
                name,
                listener = self.name,
                address,
                "reached a connection limit; new clients wait or are disconnected"
            );
        }
    }
}
