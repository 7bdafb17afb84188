//! The simulated transport: it carries the bytes of connections between nodes, and delays or loses them.
//!
//! Invariants:
//! * as with TCP, the bytes of a connection arrive in order and without gaps, until it ends. Connections overtake each other;
//! * bytes continue on their way if their sender gives up or dies, but a dead process sends nothing more.
//!
//! A node's server gets one end of a socket pair, so that it runs the same code as for a client on the network.

use super::world::{NODES, SOURCE, TIMEOUT, World};
use crate::net::connected_pair;
use crate::runtime::LookupError;
use crate::runtime::logging::debug;
use crate::types::BrokerId;
use futures_util::future::BoxFuture;
use std::io;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, DuplexStream};
use tokio::net::TcpStream;
use tokio::sync::{Mutex, mpsc};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

pub(super) const BROKER_PORT: u16 = 9092;
pub(super) const CONTROLLER_PORT: u16 = 9093;
/// The machine of the applications. Its links never fail.
const CLIENT: BrokerId = BrokerId(9);
const BACKLOG_MAX: usize = 1024;
/// The most bytes that travel together.
const PACKET_BYTES_MAX: usize = 16 << 10;

/// One direction between two nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Link {
    Healthy,
    /// Some bytes arrive after the sender has given up.
    Slow,
    /// A connection hangs until the link works again, or fails.
    Cut,
}

/// How the name server answers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum NameServer {
    #[default]
    Healthy,
    /// It takes longer than the timeouts of the nodes.
    Slow,
    Missing,
}

/// The connections that wait for a listener.
pub(super) struct Backlog {
    sender: mpsc::Sender<(TcpStream, SocketAddr)>,
    receiver: Arc<Mutex<mpsc::Receiver<(TcpStream, SocketAddr)>>>,
}

/// One direction of a connection.
#[derive(Clone, Copy, Debug, Hash)]
struct Route {
    from: BrokerId,
    to: BrokerId,
    /// The port of the listener.
    port: u16,
}

impl Backlog {
    pub(super) fn new() -> Backlog {
        let (sender, receiver) = mpsc::channel(BACKLOG_MAX);
        Backlog { sender, receiver: Arc::new(Mutex::new(receiver)) }
    }
}

/// The address of a node. No socket is bound to it.
pub(super) fn host(id: BrokerId) -> IpAddr {
    Ipv4Addr::new(127, 0, 0, id.0.try_into().unwrap()).into()
}

/// The name by which the nodes know each other.
pub(super) fn name(id: BrokerId) -> String {
    format!("node-{id}")
}

pub(super) fn look_up(world: Arc<World>, name: &str) -> BoxFuture<'static, Result<Vec<SocketAddr>, LookupError>> {
    let id = BrokerId(name.strip_prefix("node-").unwrap().parse().unwrap());
    Box::pin(async move {
        let server = *world.name_server.lock();
        match server {
            NameServer::Healthy => {}
            NameServer::Slow => sleep(TIMEOUT * 2).await,
            NameServer::Missing => {
                sleep(TIMEOUT * 5).await;
                return Err(LookupError::Unanswered);
            }
        }
        Ok(vec![(host(id), 0).into()])
    })
}

fn node_at(address: SocketAddr) -> BrokerId {
    NODES.into_iter().chain([SOURCE]).find(|id| host(*id) == address.ip()).expect("nodes connect only to each other")
}

/// Like `broker-1` or `controller-1`, the client id ends with the id of the node.
fn route(client_id: &str, address: SocketAddr) -> Route {
    let from = BrokerId(client_id.rsplit_once('-').unwrap().1.parse().unwrap());
    Route { from, to: node_at(address), port: address.port() }
}

/// The machine of a dead process refuses a probe, and that of a frozen one accepts it. Over a cut link, there is no response.
pub(super) fn probe(world: Arc<World>, client_id: &str, address: SocketAddr) -> BoxFuture<'static, io::Result<()>> {
    let route = route(client_id, address);
    Box::pin(async move {
        travel(&world, route).await.ok_or(io::ErrorKind::TimedOut)?;
        let listens = world.process(route.to).is_some();
        travel(&world, Route { from: route.to, to: route.from, ..route }).await.ok_or(io::ErrorKind::TimedOut)?;
        if listens { Ok(()) } else { Err(io::ErrorKind::ConnectionRefused.into()) }
    })
}

pub(super) fn connect(world: Arc<World>, client_id: &str, address: SocketAddr) -> DuplexStream {
    let route = route(client_id, address);
    let (near, far) = tokio::io::duplex(PACKET_BYTES_MAX);
    if let Some(client) = world.process(route.from).map(|process| process.killed.clone()) {
        tokio::spawn(async move { run_connection(&world, route, far, client).await });
    }
    near
}

pub(super) fn connect_client(world: Arc<World>, to: BrokerId) -> DuplexStream {
    let route = Route { from: CLIENT, to, port: BROKER_PORT };
    let (near, far) = tokio::io::duplex(PACKET_BYTES_MAX);
    tokio::spawn(async move { run_connection(&world, route, far, CancellationToken::new()).await });
    near
}

pub(super) fn accept(world: &World, address: SocketAddr) -> BoxFuture<'static, (TcpStream, SocketAddr)> {
    let backlog = world.process(node_at(address)).map(|process| process.backlogs[&address.port()].receiver.clone());
    Box::pin(async move {
        if let Some(backlog) = backlog
            && let Some(accepted) = backlog.lock().await.recv().await
        {
            return accepted;
        }
        std::future::pending().await
    })
}

async fn run_connection(world: &World, route: Route, client: DuplexStream, killed: CancellationToken) -> Option<()> {
    travel(world, route).await?;
    let (mut server, server_killed) = {
        let process = world.process(route.to)?;
        let (near, far) = connected_pair().unwrap();
        process.backlogs[&route.port].sender.try_send((far, (host(route.from), 0).into())).ok()?;
        (near, process.killed.clone())
    };
    let (requests, to_client) = tokio::io::split(client);
    let (responses, to_server) = server.split();
    let back = Route { from: route.to, to: route.from, ..route };
    tokio::select! {
        biased;
        end = carry(world, route, &killed, requests, to_server) => end,
        end = carry(world, back, &server_killed, responses, to_client) => end,
    }
}

/// Carries bytes until the end of the stream has arrived, or they are lost.
async fn carry(
    world: &World,
    route: Route,
    sender_killed: &CancellationToken,
    mut source: impl AsyncRead + Unpin,
    mut target: impl AsyncWrite + Unpin,
) -> Option<()> {
    let mut packet = Vec::with_capacity(PACKET_BYTES_MAX);
    loop {
        packet.clear();
        let is_end = source.read_buf(&mut packet).await.unwrap_or(0) == 0 || sender_killed.is_cancelled();
        debug!(bytes = packet.len(), "sent a packet on {route:?}");
        travel(world, route).await?;
        if is_end {
            return Some(());
        }
        // If the receiver has left, the other direction ends the connection, after the bytes that are still on their way.
        let _ = target.write_all(&packet).await;
    }
}

/// Waits until a packet has arrived. `None` if it is lost, which ends its connection.
async fn travel(world: &World, route: Route) -> Option<()> {
    let longest = loop {
        match world.link(route.from, route.to) {
            Link::Healthy => break TIMEOUT / 50,
            Link::Slow => break TIMEOUT * 3 / 2,
            Link::Cut => sleep(world.pause(("retransmit", route), TIMEOUT / 2)).await,
        }
        if world.below(("lost", route), 6) == 0 {
            return None;
        }
    };
    sleep(world.pause(route, longest)).await;
    Some(())
}
