//! The transport to this broker: it hands a request to its handler, without a socket.
//!
//! Invariants:
//! * a request is authorized, forwarded and handled like one from a connection;
//! * the transport does not keep a stopped broker alive;
//! * Produce, Fetch and logins need a connection, and are not supported.

use super::forward::{forward, is_forwarded};
use super::{Call, Client, Services, respond};
use crate::client::{Error, Header, RawRequest, RawResponse, common_version};
use crate::runtime::Outgoing;
use crate::wire::{ApiKey, parse_header};
use bytes::Bytes;
use kafka_protocol::protocol::StrBytes;
use std::fmt::Display;
use std::sync::Weak;
use std::time::Duration;
use tokio::time::Instant;

/// Stands for this broker in messages.
const ADDRESS: &str = "this process";
/// The size of the length field of a frame.
const LENGTH_BYTES: usize = size_of::<i32>();
/// The APIs that `server` handles itself.
const NEED_CONNECTION: [ApiKey; 5] =
    [ApiKey::Produce, ApiKey::Fetch, ApiKey::SaslHandshake, ApiKey::SaslAuthenticate, ApiKey::Envelope];

/// A client of this broker inside its process.
#[derive(Debug)]
pub(in crate::server) struct InProcess {
    pub(in crate::server) services: Weak<Services>,
    pub(in crate::server) client: Client,
    pub(in crate::server) client_id: StrBytes,
}

impl InProcess {
    pub(in crate::server) async fn send(
        &self,
        timeout: Duration,
        request: RawRequest<'_>,
    ) -> Result<RawResponse, Error> {
        let services = self.services.upgrade().ok_or_else(|| unreachable("the broker has stopped"))?;
        let api = ApiKey::from_code(request.api_key).filter(|api| !NEED_CONNECTION.contains(api));
        let served = api.map(ApiKey::api).filter(|api| api.is_served_by(services.role)).map(|api| &api.versions);
        let version = common_version(request.api_key, request.versions, served, ADDRESS)?;
        let correlation_id = 0;
        let frame = request.encode(Header { version, correlation_id, client_id: self.client_id.clone() })?;
        let handled = tokio::time::timeout(timeout, self.handle(&services, frame.freeze().slice(LENGTH_BYTES..))).await;
        let frame = handled.map_err(|_| unreachable("there was no response before the timeout"))??;
        Ok(RawResponse { address: StrBytes::from_static_str(ADDRESS), version, correlation_id, frame })
    }

    async fn handle(&self, services: &Services, frame: Bytes) -> Result<Bytes, Error> {
        let invalid = |error: &dyn Display| Error::Usage(error.to_string());
        let (header, body) = parse_header(&frame).map_err(|error| invalid(&error))?;
        let call = Call::new(&self.client, &header, Instant::now(), frame.len());
        let mut out = Outgoing::default();
        let handled = if is_forwarded(services, &call, body) {
            Box::pin(forward(services, &call, frame.clone(), &mut out)).await
        } else {
            Box::pin(respond(services, &call, body, &mut out)).await
        };
        handled.map_err(|error| invalid(&error))?;
        Ok(Bytes::from(std::mem::take(&mut out.bytes)).slice(LENGTH_BYTES..))
    }
}

fn unreachable(reason: &str) -> Error {
    Error::Unreachable { address: ADDRESS.into(), reason: reason.into() }
}
