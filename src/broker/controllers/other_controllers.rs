//! Connections of a controller to the others, with the TLS and the login of their listener. Messages of the quorum travel in envelopes.

use crate::client::{Connections, Settings, check};
use crate::config::ControllerConfig;
use crate::kraft::quorum::{Transport, without_cluster};
use crate::types::BrokerId;
use crate::wire::ErrorCode;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use kafka_protocol::messages::EnvelopeRequest;
use kafka_protocol::protocol::Request;
use std::time::Duration;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// The quorum sets shorter deadlines itself, by the size of each message.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(3600);

pub(crate) struct OtherControllers {
    connections: Connections,
    /// The bytes that tell the recipient which quorum a message is for.
    prefix: &'static [u8],
}

/// The settings for connections of a controller to others.
pub(crate) fn connection_settings(id: BrokerId, config: &ControllerConfig) -> Settings {
    Settings::for_broker(format!("controller-{id}"), REQUEST_TIMEOUT, &config.to_controllers)
}

impl OtherControllers {
    pub(crate) fn new(id: BrokerId, config: &ControllerConfig, prefix: &'static [u8]) -> OtherControllers {
        OtherControllers::with_settings(connection_settings(id, config), prefix)
    }

    pub(crate) fn with_settings(settings: Settings, prefix: &'static [u8]) -> OtherControllers {
        OtherControllers { connections: Connections::new(settings), prefix }
    }

    /// Sends one of Kafka's requests.
    pub(crate) async fn ask<R: Request>(&self, address: &str, request: R) -> Result<R::Response, String> {
        let response = self.connections.send(address, REQUEST_TIMEOUT, |_| request).await;
        // Such requests are rare, and a repeated one must not reach the same wrong node.
        self.connections.disconnect(address);
        response.map_err(|error| error.to_string())
    }
}

impl Transport for OtherControllers {
    fn send<'a>(&'a self, address: &'a str, message: Bytes) -> BoxFuture<'a, Result<Bytes, String>> {
        Box::pin(async move {
            let request = EnvelopeRequest::default().with_request_data([self.prefix, &message].concat().into());
            let response = match self.connections.send(address, MESSAGE_TIMEOUT, |_| request).await {
                Err(error) if error.code() == Some(ErrorCode::BrokerNotAvailable.code()) => {
                    return Ok(without_cluster(address));
                }
                response => response.map_err(|error| error.to_string())?,
            };
            let hint = (response.error_code == ErrorCode::ClusterAuthorizationFailed.code())
                .then_some("add the user of the controllers to super.users on all of them");
            if let Err(error) = check(response.error_code, hint, format!("controller at {address}")) {
                self.disconnect(address);
                return Err(error.to_string());
            }
            Ok(response.response_data.unwrap_or_default())
        })
    }

    fn disconnect(&self, address: &str) {
        self.connections.disconnect(address);
    }
}
