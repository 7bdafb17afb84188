//! Listens for and accepts client connections.
//!
//! Invariants:
//! * running out of file descriptors neither stops the listener nor makes it spin;
//! * connections cannot take the last file descriptors: some are reserved for log files, which go offline if they cannot be opened;
//! * sockets keep the kernel's buffer sizes, because setting them disables auto-tuning (measured: a fixed 64 KiB was four times slower on
//!   loopback).

use crate::runtime::logging::{info, warn};
use crate::runtime::{are_descriptors_scarce, are_descriptors_scarce_for_nodes};
use crate::system;
use socket2::{Domain, Protocol, SockRef, Socket, Type};
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::net::{TcpListener, TcpStream};

/// The pause before accepting again when the process is out of file descriptors.
const EXHAUSTED_PAUSE: Duration = Duration::from_millis(100);

/// A bound socket that accepts connections.
#[derive(Debug)]
pub struct Listener {
    socket: TcpListener,
    address: SocketAddr,
    /// Whether the lack of file descriptors has been logged and persists.
    is_exhausted: AtomicBool,
}

impl Listener {
    /// Binds to `address` and listens, with room for `backlog` pending connections. Port 0 selects a free port. Must be called within a
    /// tokio runtime.
    ///
    /// # Errors
    /// Errors of the socket, most often that the address is in use.
    pub fn bind(address: SocketAddr, backlog: u32) -> io::Result<Listener> {
        let socket = Socket::new(Domain::for_address(address), Type::STREAM, Some(Protocol::TCP))?;
        socket.set_reuse_address(system::REUSES_ADDRESSES)?;
        if address.is_ipv6() {
            // Like Java, accept IPv4 connections on the IPv6 wildcard address, whatever the system's default (net.ipv6.bindv6only).
            socket.set_only_v6(false)?;
        }
        socket.set_nonblocking(true)?;
        #[cfg(debug_assertions)]
        if crate::runtime::simulation::current().is_some() {
            let unbound = TcpListener::from_std(socket.into())?;
            return Ok(Listener { socket: unbound, address, is_exhausted: AtomicBool::new(false) });
        }
        socket.bind(&address.into())?;
        socket.listen(i32::try_from(backlog).unwrap_or(i32::MAX))?;
        let socket = TcpListener::from_std(socket.into())?;
        let address = socket.local_addr()?;
        Ok(Listener { socket, address, is_exhausted: AtomicBool::new(false) })
    }

    /// The local address, with the actual port.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Waits for the next connection. While the process is out of file descriptors, clients wait in the backlog.
    pub async fn accept(&self) -> (TcpStream, SocketAddr) {
        self.accept_unless(are_descriptors_scarce).await
    }

    /// Like [`accept`](Listener::accept), but also uses the file descriptors that are reserved for other nodes.
    pub async fn accept_for_nodes(&self) -> (TcpStream, SocketAddr) {
        self.accept_unless(are_descriptors_scarce_for_nodes).await
    }

    async fn accept_unless(&self, are_scarce: fn(&Socket) -> bool) -> (TcpStream, SocketAddr) {
        #[cfg(debug_assertions)]
        if let Some(simulation) = crate::runtime::simulation::current() {
            return simulation.accept(self.address).await;
        }
        loop {
            let accepted = match self.check_reserve(are_scarce) {
                Ok(()) => self.socket.accept().await,
                Err(e) => Err(e),
            };
            match accepted {
                Ok((stream, peer)) => {
                    if self.is_exhausted.swap(false, Ordering::Relaxed) {
                        info!(address = %self.address, "accepting connections again: file descriptors are available");
                    }
                    prepare(&stream, peer);
                    return (stream, peer);
                }
                Err(e) if system::lacks_descriptors(&e) || system::lacks_buffers(&e) => {
                    if !self.is_exhausted.swap(true, Ordering::Relaxed) {
                        warn!(
                            address = %self.address, error = %e,
                            "cannot accept connections: out of file descriptors; raise the limit (ulimit -n)"
                        );
                    }
                    tokio::time::sleep(EXHAUSTED_PAUSE).await;
                }
                // The client disconnected before the connection was accepted.
                Err(_) => tokio::task::yield_now().await,
            }
        }
    }

    /// Fails with the system's own error if only the reserve is left.
    fn check_reserve(&self, are_scarce: fn(&Socket) -> bool) -> io::Result<()> {
        let newest = SockRef::from(&self.socket).try_clone()?;
        if are_scarce(&newest) { Err(system::no_descriptors()) } else { Ok(()) }
    }
}

/// Sets socket options. Errors are ignored, because a socket without them is slower but correct.
fn prepare(stream: &TcpStream, peer: SocketAddr) {
    let _ = stream.set_nodelay(true);
    let _ = SockRef::from(stream).set_keepalive(true);
    if peer.ip().is_loopback() {
        system::tune_for_loopback(stream);
    }
}
