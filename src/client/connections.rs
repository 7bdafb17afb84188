//! A pool of connections to nodes: the transport over TCP.
//!
//! Invariants:
//! * a request never waits behind another one: each uses a connection of its own;
//! * a connection is not reused if the other side has closed it, or if its request failed or was cancelled.

use super::transport::{RawRequest, RawResponse};
use super::{Connection, Error, Settings};
use kafka_protocol::messages::MetadataRequest;
use kafka_protocol::protocol::Request;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use std::{fmt, io};
use tokio::net::TcpStream;
use tokio::time::Instant;

const DEFAULT_IDLE_MAX: usize = 16;
/// How long a node keeps further idle connections. The next burst of requests would have to open them again.
const SURPLUS_TIME: Duration = Duration::from_secs(30);

/// Opens a socket to a node in this process.
pub type Connect = Arc<dyn Fn() -> io::Result<TcpStream> + Send + Sync>;

/// The settings for connections to a group of nodes, and the idle connections to them.
pub struct Connections {
    settings: Settings,
    /// The node in this process, with the name that stands for its address.
    own_node: Option<(&'static str, Connect)>,
    /// With the time of their last use, oldest first.
    idle: Mutex<Vec<(Connection, Instant)>>,
    idle_max: usize,
    surplus_time: Duration,
}

impl fmt::Debug for Connections {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Connections").field("idle", &self.idle).finish_non_exhaustive()
    }
}

impl Connections {
    /// An empty pool.
    pub fn new(settings: Settings) -> Connections {
        Connections {
            settings,
            own_node: None,
            idle: Mutex::default(),
            idle_max: DEFAULT_IDLE_MAX,
            surplus_time: SURPLUS_TIME,
        }
    }

    /// Reaches `address` with `connect` instead of the network.
    #[must_use]
    pub fn with_own_node(self, address: &'static str, connect: Connect) -> Connections {
        Connections { own_node: Some((address, connect)), ..self }
    }

    /// Sets how many idle connections are kept. Beyond that, the oldest is closed at once.
    pub(super) fn with_idle_max(self, idle_max: usize) -> Connections {
        Connections { idle_max, surplus_time: Duration::ZERO, ..self }
    }

    /// Opens a connection.
    ///
    /// # Errors
    /// The node is unreachable, or authentication failed.
    pub async fn open(&self, address: &str, timeout: Duration) -> Result<Connection, Error> {
        let settings = Settings { timeout, ..self.settings.clone() };
        let Some((_, connect)) = self.own_node.as_ref().filter(|(own, _)| address == *own) else {
            let mut connection = Connection::open(address, &settings).await?;
            if let Some(expected) = &settings.cluster_id {
                let request = MetadataRequest::default().with_topics(Some(Vec::new()));
                let found = Box::pin(connection.ask(|_| request)).await?.cluster_id.unwrap_or_default().to_string();
                if found != *expected {
                    return Err(Error::OtherCluster { address: address.into(), found });
                }
            }
            return Ok(connection);
        };
        let stream =
            connect().map_err(|error| Error::Unreachable { address: address.into(), reason: error.to_string() })?;
        Connection::over(stream, address, &settings).await
    }

    /// Takes an idle connection out of the pool, and sets its timeout.
    pub fn take(&self, address: &str, timeout: Duration) -> Option<Connection> {
        let mut idle = self.idle.lock();
        while let Some(at) = idle.iter().rposition(|(connection, _)| connection.address() == address) {
            let (mut connection, _) = idle.remove(at);
            if connection.is_open() {
                connection.set_timeout(timeout);
                return Some(connection);
            }
        }
        None
    }

    pub(super) async fn take_or_open(&self, address: &str, timeout: Duration) -> Result<Connection, Error> {
        match self.take(address, timeout) {
            Some(connection) => Ok(connection),
            None => self.open(address, timeout).await,
        }
    }

    /// Sends the request that `make` builds for the negotiated version, and returns the response.
    ///
    /// # Errors
    /// There is no valid response within `timeout`.
    pub async fn send<R: Request>(
        &self,
        address: &str,
        timeout: Duration,
        make: impl FnOnce(i16) -> R,
    ) -> Result<R::Response, Error> {
        let connection = self.take_or_open(address, timeout).await?;
        self.ask(connection, make).await
    }

    /// Sends a request that identifies topics by ID on a connection, which then joins the pool.
    ///
    /// # Errors
    /// There is no valid response in time.
    pub async fn ask<R: Request>(
        &self,
        mut connection: Connection,
        make: impl FnOnce(i16) -> R,
    ) -> Result<R::Response, Error> {
        connection.use_topic_ids();
        let response = connection.ask(make).await?;
        self.put_back(connection);
        Ok(response)
    }

    /// Sends a request of any type on a connection, which then joins the pool.
    ///
    /// # Errors
    /// There is no response in time.
    pub async fn ask_raw(&self, mut connection: Connection, request: RawRequest<'_>) -> Result<RawResponse, Error> {
        let response = connection.ask_raw(request).await?;
        self.put_back(connection);
        Ok(response)
    }

    /// Closes the idle connections to an address.
    pub fn disconnect(&self, address: &str) {
        self.idle.lock().retain(|(connection, _)| connection.address() != address);
    }

    fn put_back(&self, connection: Connection) {
        let mut idle = self.idle.lock();
        let now = Instant::now();
        idle.push((connection, now));
        let surplus = &idle[..idle.len().saturating_sub(self.idle_max)];
        let unused = surplus.partition_point(|(_, used_at)| now - *used_at >= self.surplus_time);
        idle.drain(..unused);
    }
}
