//! Connections to the other brokers of the cluster.
//!
//! Invariants:
//! * a name may lead to the wrong node for a while. Such a connection is closed, so that the name is resolved again;
//! * each request of the router has a connection of its own, so their number is limited for each broker.

use super::ClusterMembership;
use crate::client::{Connection, Error, RawRequest, RawResponse, Transport, address, text};
use crate::metadata::records::resource_type;
use crate::system::descriptor_limit;
use crate::types::BrokerId;
use crate::wire::{ApiKey, ErrorCode};
use futures_util::future::BoxFuture;
use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::protocol::Request;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The requests to one broker may take this share of the file descriptors.
const DESCRIPTORS_PER_REQUEST: usize = 64;
const REQUESTS_MIN: usize = 8;
/// Far below the number of local ports.
const REQUESTS_MAX: usize = 1024;

/// The permits for requests, by broker.
#[derive(Debug, Default)]
pub(super) struct RequestPermits(Mutex<HashMap<BrokerId, Arc<Semaphore>>>);

impl RequestPermits {
    async fn take(&self, broker: BrokerId, timeout: Duration) -> Result<OwnedSemaphorePermit, Error> {
        let count = || (descriptor_limit() / DESCRIPTORS_PER_REQUEST).clamp(REQUESTS_MIN, REQUESTS_MAX);
        let permits = self.0.lock().entry(broker).or_insert_with(|| Arc::new(Semaphore::new(count()))).clone();
        let permit = tokio::time::timeout(timeout, permits.acquire_owned()).await.ok().and_then(Result::ok);
        permit.ok_or_else(|| Error::Unreachable {
            address: format!("broker {broker}"),
            reason: "too many earlier requests wait for it".into(),
        })
    }
}

impl ClusterMembership {
    /// The address of another broker, on the listener for connections between brokers.
    ///
    /// # Errors
    /// The broker is not registered, or does not have this listener. Or this broker has moved, and may be a copy whose metadata has
    /// the addresses of the original cluster.
    pub(crate) fn broker_address(&self, broker: BrokerId) -> Result<String, Error> {
        let image = self.image();
        let listener = &self.membership().listener;
        let own = image.brokers.get(&self.membership().node_id);
        if own.is_some_and(|own| self.membership().endpoints.iter().all(|endpoint| !own.endpoints.contains(endpoint))) {
            let reason = "the controllers have not registered the new address of this broker yet".into();
            return Err(Error::Unreachable { address: format!("broker {broker}"), reason });
        }
        let endpoints = image.brokers.get(&broker).into_iter().flat_map(|known| &known.endpoints);
        let endpoint = endpoints.into_iter().find(|endpoint| endpoint.name == *listener);
        let endpoint = endpoint.ok_or_else(|| Error::Unreachable {
            address: format!("broker {broker}"),
            reason: format!(
                "it is not registered with a listener {listener} for connections between brokers (inter.broker.listener.name)"
            ),
        })?;
        Ok(address(&endpoint.host, endpoint.port))
    }

    /// Opens a connection to another broker, on which requests name topics by their ids. If its address has a name, checks that no other
    /// broker is there.
    ///
    /// # Errors
    /// The broker is unreachable, or authentication failed.
    pub async fn connect(&self, broker: BrokerId, timeout: Duration) -> Result<Connection, Error> {
        let address = self.broker_address(broker)?;
        let mut connection = self.0.brokers.open(&address, timeout).await?;
        connection.use_topic_ids();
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
            return Err(Error::Unreachable { address, reason });
        }
        Ok(connection)
    }

    /// An idle connection to another broker, or a new one.
    async fn take_connection(&self, broker: BrokerId, timeout: Duration) -> Result<Connection, Error> {
        match self.0.brokers.take(&self.broker_address(broker)?, timeout) {
            Some(connection) => Ok(connection),
            None => Box::pin(self.connect(broker, timeout)).await,
        }
    }

    /// Sends the request that `make` builds for the negotiated version to another broker.
    ///
    /// # Errors
    /// The broker does not respond.
    pub async fn send_to_broker<R: Request>(
        &self,
        broker: BrokerId,
        timeout: Duration,
        make: impl FnOnce(i16) -> R,
    ) -> Result<R::Response, Error> {
        // Boxed to keep the tasks of all connections small.
        Box::pin(async move { self.0.brokers.ask(self.take_connection(broker, timeout).await?, make).await }).await
    }
}

impl Transport for ClusterMembership {
    fn send<'a>(
        &'a self,
        broker: i32,
        timeout: Duration,
        request: RawRequest<'a>,
    ) -> BoxFuture<'a, Result<RawResponse, Error>> {
        Box::pin(async move {
            let _permit = self.0.request_permits.take(BrokerId(broker), timeout).await?;
            let connection = self.take_connection(BrokerId(broker), timeout).await?;
            self.0.brokers.ask_raw(connection, request).await
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn requests_to_a_silent_broker_are_limited_and_delay_none_to_others() {
        let (permits, second) = (RequestPermits::default(), Duration::from_secs(1));
        let mut taken = Vec::new();
        while let Ok(permit) = permits.take(BrokerId(1), second).await {
            taken.push(permit);
            assert!(taken.len() <= (descriptor_limit() / DESCRIPTORS_PER_REQUEST).max(REQUESTS_MIN));
        }
        assert!(permits.take(BrokerId(2), second).await.is_ok());
        taken.pop();
        assert!(permits.take(BrokerId(1), second).await.is_ok());
    }
}
