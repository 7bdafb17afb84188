//! The transport to this broker: it hands a request to its handler, without a socket.
//!
//! Invariants:
//! * a request is authorized, forwarded and handled like one from a connection;
//! * the transport does not keep a stopped broker alive;
//! * a client over its quota gets the response of a throttled one, but there is no connection to mute;
//! * logins need a connection, and are not supported.

use super::forward::{forward, is_forwarded};
use super::records::produce::Clearance;
use super::records::{fetch, produce};
use super::{Call, Client, Handlers, NodeContext, RequestError, Services, respond};
use crate::client::{Error, Header, RawRequest, RawResponse, common_version};
use crate::runtime::{Next, Outgoing};
use crate::wire::api::NodeRole;
use crate::wire::{ApiKey, parse_header};
use bytes::Bytes;
use kafka_protocol::protocol::StrBytes;
use std::collections::VecDeque;
use std::fmt::Display;
use std::io;
use std::sync::Weak;
use std::time::Duration;
use tokio::time::Instant;

/// Stands for this broker in messages.
const ADDRESS: &str = "this process";
/// The size of the length field of a frame.
const LENGTH_BYTES: usize = size_of::<i32>();
/// The APIs that `server` handles itself.
pub(crate) const NEED_CONNECTION: [ApiKey; 3] = [ApiKey::SaslHandshake, ApiKey::SaslAuthenticate, ApiKey::Envelope];

/// A client of this broker inside its process.
#[derive(Debug)]
pub(crate) struct InProcess {
    pub(crate) context: Weak<NodeContext>,
    /// Empty on a controller.
    pub(crate) services: Weak<Services>,
    pub(crate) client: Client,
    pub(crate) client_id: StrBytes,
}

impl InProcess {
    pub(crate) async fn send(&self, timeout: Duration, request: RawRequest<'_>) -> Result<RawResponse, Error> {
        let handlers = self.handlers().ok_or_else(|| unreachable("the broker has stopped"))?;
        let api = ApiKey::from_code(request.api_key).filter(|api| !NEED_CONNECTION.contains(api));
        let served = api.map(ApiKey::api).filter(|api| api.is_served_by(handlers.role)).map(|api| &api.versions);
        let version = common_version(request.api_key, request.versions, served, ADDRESS)?;
        let correlation_id = 0;
        let frame = request.encode(Header { version, correlation_id, client_id: self.client_id.clone() })?;
        let handled = tokio::time::timeout(timeout, self.handle(&handlers, frame.freeze().slice(LENGTH_BYTES..))).await;
        let frame = handled.map_err(|_| unreachable("there was no response before the timeout"))??;
        Ok(RawResponse { address: StrBytes::from_static_str(ADDRESS), version, correlation_id, frame })
    }

    /// `None` after the node has stopped.
    fn handlers(&self) -> Option<Handlers> {
        let context = self.context.upgrade()?;
        match context.role {
            NodeRole::Broker => Some(self.services.upgrade()?.into_handlers()),
            NodeRole::Controller => Some(Handlers { context, broker: None }),
        }
    }

    async fn handle(&self, handlers: &Handlers, frame: Bytes) -> Result<Bytes, Error> {
        let invalid = |error: &dyn Display| Error::Usage(error.to_string());
        let (header, body) = parse_header(&frame).map_err(|error| invalid(&error))?;
        let call = Call::new(&self.client, &header, Instant::now(), frame.len());
        let mut out = Outgoing::default();
        dispatch(handlers, call, &frame, body, &mut out).await.map_err(|error| invalid(&error))?;
        if out.is_empty() {
            return Err(invalid(&"a Produce request with acks=0 has no response"));
        }
        let response = collect(handlers, out).await.map_err(|error| unreachable(&error.to_string()))?;
        Ok(Bytes::from(response).slice(LENGTH_BYTES..))
    }
}

/// Handles a request to its end, unless it is one of [`NEED_CONNECTION`]. `body` is part of `frame`.
pub(crate) async fn dispatch(
    handlers: &Handlers,
    call: Call<'_>,
    frame: &Bytes,
    body: &[u8],
    out: &mut Outgoing,
) -> Result<(), RequestError> {
    if call.api == ApiKey::Produce {
        Box::pin(append(handlers.services(), call, body, &mut out.bytes)).await
    } else if call.api == ApiKey::Fetch
        && let Some(services) = &handlers.broker
    {
        Box::pin(fetch::handle(services, &call, fetch::parse(call.version, body)?, out)).await;
        Ok(())
    } else if call.fault.is_none() && is_forwarded(handlers, &call, body) {
        Box::pin(forward(handlers, &call, frame.clone(), out)).await.map(drop)
    } else {
        Box::pin(respond(handlers, &call, body, out)).await.map(drop)
    }
}

/// Handles a Produce request, and waits for its replicas.
async fn append(services: &Services, call: Call<'_>, body: &[u8], out: &mut Vec<u8>) -> Result<(), RequestError> {
    let mut clearance = Clearance::default();
    let mut waiting = VecDeque::new();
    loop {
        let handled = produce::handle(services, &[(call, body)], &mut clearance, out, &mut waiting)?;
        let Some(mut blocked) = handled.blocked else { break };
        blocked.wait(services, &mut clearance).await;
    }
    if let Some(delayed) = waiting.front_mut() {
        *out = delayed.complete(services, call.client).await;
    }
    Ok(())
}

/// The bytes of a response, with the slices of segments that a socket would get from their files.
async fn collect(context: &NodeContext, mut out: Outgoing) -> io::Result<Vec<u8>> {
    let mut response = Vec::new();
    loop {
        let before = response.len();
        match out.next() {
            Next::Bytes { bytes, .. } => response.extend_from_slice(bytes),
            Next::File { slice, .. } => {
                context.cold_reads.take().await.run_blocking(|| slice.read_into(&mut response))?
            }
            Next::Nothing => return Ok(response),
        }
        out.advance(response.len() - before);
    }
}

fn unreachable(reason: &str) -> Error {
    Error::Unreachable { address: ADDRESS.into(), reason: reason.into() }
}
