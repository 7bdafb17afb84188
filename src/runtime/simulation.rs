//! The places at which a simulation replaces the operating system. Only unit tests have this module.
//!
//! A simulation runs whole nodes on one thread, in paused time. On that thread, connections take its network, no work goes to other
//! threads, and new ids follow from its seed. `broker/tests/simulation` implements it.

use crate::types::BrokerId;
use futures_util::future::BoxFuture;
use std::any::Any;
use std::cell::RefCell;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::DuplexStream;
use tokio::net::TcpStream;
use uuid::Uuid;

thread_local! {
    static CURRENT: RefCell<Option<Arc<dyn Simulation>>> = const { RefCell::new(None) };
}

/// The surroundings of simulated nodes.
pub(crate) trait Simulation: Send + Sync {
    /// Opens a connection for the node that has this client id.
    fn connect(self: Arc<Self>, client_id: &str, address: &str) -> DuplexStream;

    /// Opens a connection and closes it. `ConnectionRefused` means that no process listens.
    fn probe(self: Arc<Self>, _client_id: &str, _address: &str) -> BoxFuture<'static, std::io::Result<()>> {
        Box::pin(std::future::pending())
    }

    /// Waits until the failure detector of this node should lie, and returns the accused node. The active controller then fails over from
    /// that broker, as if it had died or were silent; a follower stops following that leader.
    fn false_accusation(self: Arc<Self>, _accuser: BrokerId) -> BoxFuture<'static, BrokerId> {
        Box::pin(std::future::pending())
    }

    /// Waits for the next connection to an address.
    fn accept(&self, address: SocketAddr) -> BoxFuture<'static, (TcpStream, SocketAddr)>;

    /// How long blocking work of this type waits for its turn.
    fn blocking_delay(&self, work: &'static str) -> Duration;

    /// How long a request waits before it goes to the active controller. tokio wakes the requests that have waited for an election in a
    /// random order, so requests of different APIs need different delays.
    fn request_delay(&self, api_key: i16) -> Duration;

    /// An id in place of a random one.
    fn new_id(&self) -> Uuid;

    /// The number of entries after which a node takes a snapshot of its metadata.
    fn snapshot_interval(&self, node: BrokerId) -> u64;

    /// Receives the `Quorum` of a node, which votes long before the node has started.
    fn observe_quorum(self: Arc<Self>, node: BrokerId, quorum: &dyn Any);
}

/// The simulation that runs on this thread.
pub(crate) fn current() -> Option<Arc<dyn Simulation>> {
    CURRENT.with_borrow(Clone::clone)
}

/// Begins or ends a simulation on this thread.
pub(crate) fn set_current(simulation: Option<Arc<dyn Simulation>>) {
    CURRENT.set(simulation);
}
