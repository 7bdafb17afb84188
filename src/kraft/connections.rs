//! A pool of connections to other nodes, or to the controller in this process.
//!
//! Invariants:
//! * a request never waits behind another one: each uses a connection of its own;
//! * a connection that the other side has closed is not reused;
//! * a name may lead to the wrong node for a while. Such a connection is closed, so that the name is resolved again.

use super::OwnController;
use crate::client::{Connection, Error, Settings, text};
use crate::metadata::records::resource_type;
use crate::types::BrokerId;
use crate::wire::{ApiKey, ErrorCode};
use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::protocol::Request;
use parking_lot::Mutex;
use std::net::SocketAddr;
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
    async fn open(&self, address: &str, timeout: Duration) -> Result<Connection, Error> {
        let settings = Settings { timeout, ..self.settings.clone() };
        let mut connection = match self.own.as_ref().filter(|_| address == OwnController::ADDRESS) {
            None => Connection::open(address, &settings).await?,
            Some(own) => Connection::over(own.connect(address)?, address, &settings).await?,
        };
        connection.use_topic_ids();
        Ok(connection)
    }

    /// Opens a connection to a broker. If its address has a name, checks that no other broker is there.
    ///
    /// # Errors
    /// The broker is unreachable, or authentication failed.
    pub(super) async fn open_to(
        &self,
        broker: BrokerId,
        address: &str,
        timeout: Duration,
    ) -> Result<Connection, Error> {
        let mut connection = self.open(address, timeout).await?;
        if address.parse::<SocketAddr>().is_ok() || !connection.versions().contains_key(&ApiKey::DescribeConfigs.code())
        {
            return Ok(connection);
        }
        // A broker describes only its own settings. Without the permission for that, the connection stays unchecked.
        let resource = DescribeConfigsResource::default()
            .with_resource_type(resource_type::BROKER)
            .with_resource_name(text(&broker.to_string()))
            .with_configuration_keys(Some(vec![text("node.id")]));
        let response = connection.ask(|_| DescribeConfigsRequest::default().with_resources(vec![resource])).await?;
        if response.results.iter().any(|result| result.error_code == ErrorCode::InvalidRequest.code()) {
            let reason = format!("another node than broker {broker} is there");
            return Err(Error::Unreachable { address: address.into(), reason });
        }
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
        let connection = match self.take(address) {
            Some(connection) => connection,
            None => self.open(address, timeout).await?,
        };
        self.ask(connection, timeout, make).await
    }

    /// As [`send`](Connections::send), to the broker at this address.
    pub(super) async fn send_to<R: Request>(
        &self,
        (broker, address): (BrokerId, &str),
        timeout: Duration,
        make: impl FnOnce(i16) -> R,
    ) -> Result<R::Response, Error> {
        let connection = match self.take(address) {
            Some(connection) => connection,
            None => self.open_to(broker, address, timeout).await?,
        };
        self.ask(connection, timeout, make).await
    }

    /// Closes the idle connections to an address.
    pub fn disconnect(&self, address: &str) {
        self.idle.lock().retain(|connection| connection.address() != address);
    }

    async fn ask<R: Request>(
        &self,
        mut connection: Connection,
        timeout: Duration,
        make: impl FnOnce(i16) -> R,
    ) -> Result<R::Response, Error> {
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
