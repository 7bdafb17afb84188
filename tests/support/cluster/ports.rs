//! Ports that must be known before a node starts, or stay free while it is down.
//!
//! * They are below the range that the system assigns to connections and to listeners on port 0.
//! * A process uses each port once, and takes its ports from blocks that no other test process has.

use std::net::{Ipv4Addr, SocketAddr, UdpSocket};
use std::ops::Range;
use std::sync::Mutex;

use socket2::{Domain, Socket, Type};

const PORTS: Range<u16> = 10_000..20_000;
const BLOCK: u16 = 100;

/// A free TCP port on loopback that no other test gets.
pub fn reserve_port() -> u16 {
    static UNUSED: Mutex<Range<u16>> = Mutex::new(0..0);
    let mut unused = UNUSED.lock().expect("earlier reservations have succeeded");
    loop {
        if let Some(port) = unused.find(|port| is_free(*port)) {
            return port;
        }
        *unused = lock_block();
    }
}

/// The lock is the UDP port with the block's first number, which the system releases when the process ends.
fn lock_block() -> Range<u16> {
    let lock = |first: u16| Some((first, UdpSocket::bind((Ipv4Addr::LOCALHOST, first)).ok()?));
    let (first, socket) = PORTS.step_by(BLOCK.into()).find_map(lock).expect("a block of ports is free");
    std::mem::forget(socket);
    first..first + BLOCK
}

/// Binds without listening: a child that another thread is starting inherits the socket for a moment, and would block the node.
fn is_free(port: u16) -> bool {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).expect("a socket can be made");
    socket.set_reuse_address(true).expect("a socket takes SO_REUSEADDR");
    socket.bind(&SocketAddr::from((Ipv4Addr::LOCALHOST, port)).into()).is_ok()
}
