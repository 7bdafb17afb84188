//! A pool of connections to other nodes, or to the controller in this process.
//!
//! Invariants:
//! * a request never waits behind another one: each uses a connection of its own;
//! * a connection that the other side has closed is not reused.

use super::OwnController;
use crate::client::{Connection, Error, Settings};
use kafka_protocol::protocol::Request;
use parking_lot::Mutex;
use std::time::Duration;

/// How many idle connections are kept. Beyond that, the oldest is closed.
const IDLE_MAX: usize = 16;

/// The settings for connections to a group of nodes, and the idle connections to them.
#[derive(Debug)]
pub struct Connections {
    settings: Settings,
    own: Option<OwnController>,
    idle: Mutex<Vec<Connection>>,
}

impl Connections {
    /// An empty pool.
    pub fn new(settings: Settings) -> Connections {
        Connections { settings, own: None, idle: Mutex::default() }
    }

    /// Connections to controllers. Those to the one in this process do not use the network.
    pub(super) fn to_own_controller(settings: Settings, own: OwnController) -> Connections {
        Connections { own: Some(own), ..Connections::new(settings) }
    }

    /// Opens a connection on which requests name topics by their ids.
    ///
    /// # Errors
    /// The node is unreachable, or authentication failed.
    pub(super) async fn open(&self, address: &str, timeout: Duration) -> Result<Connection, Error> {
        let settings = Settings { timeout, ..self.settings.clone() };
        let mut connection = match self.own.as_ref().filter(|_| address == OwnController::ADDRESS) {
            None => Connection::open(address, &settings).await?,
            Some(own) => Connection::over(own.connect(address)?, address, &settings).await?,
        };
        connection.use_topic_ids();
        Ok(connection)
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
        let mut connection = match self.take(address) {
            Some(connection) => connection,
            None => self.open(address, timeout).await?,
        };
        connection.set_timeout(timeout);
        let response = connection.ask(make).await?;
        let mut idle = self.idle.lock();
        if idle.len() == IDLE_MAX {
            idle.remove(0);
        }
        idle.push(connection);
        Ok(response)
    }

    fn take(&self, address: &str) -> Option<Connection> {
        let mut idle = self.idle.lock();
        while let Some(at) = idle.iter().rposition(|connection| connection.address() == address) {
            let mut connection = idle.remove(at);
            if connection.is_open() {
                return Some(connection);
            }
        }
        None
    }
}
