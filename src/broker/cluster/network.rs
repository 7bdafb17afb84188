//! The network of a cluster for tests. Each listener of a node is behind a relay, which can stop passing bytes.
//!
//! Invariant: a connection that has lost bytes never passes one again.

use crate::net::Listener;
use crate::system;
use socket2::{Domain, Socket, Type};
use std::collections::BTreeSet;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, copy_bidirectional_with_sizes, sink};
use tokio::net::TcpStream;
use tokio::sync::watch;

pub(super) const ANY_LOCAL_PORT: SocketAddr = SocketAddr::new(std::net::IpAddr::V4(Ipv4Addr::LOCALHOST), 0);
const BACKLOG: u32 = 1024;
const BUFFER_BYTES: usize = 64 << 10;
/// A request begins with its length, API, version and correlation id, and the length of its client id.
const CLIENT_ID_AT: usize = 14;

/// The nodes that are cut off.
pub(super) type CutOff = watch::Sender<BTreeSet<i32>>;

/// A port that a node keeps through its restarts.
#[derive(Debug)]
pub(super) struct Port {
    pub(super) address: SocketAddr,
    _held: Option<Socket>,
}

impl Port {
    /// Takes the port of a socket from [`bind`].
    pub(super) fn hold(socket: Socket) -> io::Result<Port> {
        let address = socket.local_addr()?.as_socket().ok_or(io::ErrorKind::AddrNotAvailable)?;
        Ok(Port { address, _held: system::hold_port(socket) })
    }
}

/// Binds a socket, without listening.
pub(super) fn bind(address: SocketAddr) -> io::Result<Socket> {
    let socket = Socket::new(Domain::for_address(address), Type::STREAM, None)?;
    socket.set_reuse_address(system::REUSES_ADDRESSES)?;
    socket.bind(&address.into()).map(|()| socket)
}

/// The way to one listener.
#[derive(Clone, Debug)]
pub(super) struct Relay {
    pub(super) node: i32,
    pub(super) advertised: SocketAddr,
    pub(super) listener: SocketAddr,
    /// Whether the peers are other nodes.
    pub(super) is_internal: bool,
}

impl Relay {
    /// Accepts connections until the current runtime ends.
    pub(super) fn open(self, cut_off: CutOff) -> io::Result<()> {
        let listener = Listener::bind(self.advertised, BACKLOG)?;
        tokio::spawn(async move {
            loop {
                let (peer, _) = listener.accept().await;
                tokio::spawn(self.clone().pass(peer, cut_off.subscribe()));
            }
        });
        Ok(())
    }

    async fn pass(self, mut peer: TcpStream, mut cut_off: watch::Receiver<BTreeSet<i32>>) -> io::Result<()> {
        let (sender, first) = if self.is_internal { read_sender(&mut peer).await? } else { (None, Vec::new()) };
        let is_cut = |nodes: &BTreeSet<i32>| {
            sender != Some(self.node) && sender.iter().chain([&self.node]).any(|id| nodes.contains(id))
        };
        let mut node = TcpStream::connect(self.listener).await?;
        node.set_nodelay(true)?;
        let passing = async {
            node.write_all(&first).await?;
            copy_bidirectional_with_sizes(&mut peer, &mut node, BUFFER_BYTES, BUFFER_BYTES).await
        };
        tokio::select! {
            biased;
            _ = cut_off.wait_for(is_cut) => {}
            passed = passing => return passed.map(drop),
        }
        // Neither side learns when the other one gives up.
        let discard = |mut stream: TcpStream| async move { copy(&mut stream, &mut sink()).await };
        tokio::select! {
            _ = cut_off.wait_for(|nodes| !is_cut(nodes)) => Ok(()),
            _ = futures_util::future::join(discard(peer), discard(node)) => Ok(()),
        }
    }
}

/// Reads the first request up to its client id, such as `broker-2`. Returns that node, and the bytes.
async fn read_sender(peer: &mut TcpStream) -> io::Result<(Option<i32>, Vec<u8>)> {
    let mut bytes = vec![0; CLIENT_ID_AT];
    peer.read_exact(&mut bytes).await?;
    let length = i16::from_be_bytes([bytes[CLIENT_ID_AT - 2], bytes[CLIENT_ID_AT - 1]]);
    bytes.resize(CLIENT_ID_AT + usize::try_from(length).unwrap_or(0), 0);
    peer.read_exact(&mut bytes[CLIENT_ID_AT..]).await?;
    let sender = String::from_utf8_lossy(&bytes[CLIENT_ID_AT..]).split('-').find_map(|word| word.parse().ok());
    Ok((sender, bytes))
}
