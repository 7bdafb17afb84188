//! Envelope (key 58), version 0: a request that a broker forwards to the controller for a client (KIP-590).
//!
//! The controller handles the request as if the client had sent it: with its permissions, its quotas and its address. The sender needs
//! ClusterAction on the cluster. Klamm's controllers also use envelopes for the messages of their quorum, for pings and for leases.
//!
//! Source: `EnvelopeUtils.handleEnvelopeRequest`.

use super::{Call, Client, Handlers, RequestError, respond};
use crate::kraft::controller::Controller;
use crate::kraft::liveness;
use crate::runtime::Outgoing;
use crate::security::{Operation, Principal, Resource};
use crate::wire::api::{
    FORCE_TAKEOVER, HandledBy, LEASE_MESSAGE, NodeRole, PING_MESSAGE, QUORUM_MESSAGE, TAKEOVER_MESSAGE,
};
use crate::wire::{self, ApiKey, ErrorCode, parse_header};
use bytes::{Buf, Bytes};
use kafka_protocol::messages::{DefaultPrincipalData, EnvelopeRequest, EnvelopeResponse};
use kafka_protocol::protocol::Decodable;
use std::net::{IpAddr, SocketAddr};
use std::sync::atomic::Ordering;

/// Handles the request in the envelope, and appends the response to `out`.
///
/// # Errors
/// [`RequestError`]: the connection must be closed.
pub async fn open(handlers: &Handlers, call: &Call<'_>, body: &[u8], out: &mut Outgoing) -> Result<(), RequestError> {
    let request: EnvelopeRequest = wire::decode(call.version, body)?;
    let response = match answer(handlers, call, &request).await {
        Ok(response) => EnvelopeResponse::default().with_response_data(Some(response)),
        Err(code) => {
            handlers.failures.record(ApiKey::Envelope, code.code());
            EnvelopeResponse::default().with_response_data(None).with_error_code(code.code())
        }
    };
    Ok(wire::encode_response(&mut out.bytes, call.correlation_id, call.version, &response)?)
}

async fn answer(handlers: &Handlers, call: &Call<'_>, request: &EnvelopeRequest) -> Result<Bytes, ErrorCode> {
    call.authorize(Operation::ClusterAction, Resource::Cluster)?;
    let controller = handlers.controller().map_err(|_| ErrorCode::NotController)?;
    if let Some(ping) = request.request_data.strip_prefix(PING_MESSAGE) {
        return Box::pin(answer_ping(controller, call.client, ping)).await.ok_or(ErrorCode::InvalidRequest);
    }
    if let Some(lease) = request.request_data.strip_prefix(LEASE_MESSAGE) {
        let grantor = controller.grantor().ok_or(ErrorCode::InvalidRequest)?;
        // The connection moves to the thread for pings.
        call.client.has_pinged.store(true, Ordering::Relaxed);
        return Ok(grantor.answer(lease, handlers.checks.certificate_expiry(&call.client.listener)));
    }
    if let Some(response) = Box::pin(between_controllers(controller, &request.request_data)).await {
        return response.ok_or(ErrorCode::NotController);
    }
    let principal = principal(request.request_principal.clone().unwrap_or_default());
    let principal = principal.ok_or(ErrorCode::PrincipalDeserializationFailure)?;
    let host = address(&request.client_host_address).ok_or(ErrorCode::InvalidRequest)?;
    let (header, body) = parse_header(&request.request_data).map_err(|_| ErrorCode::UnsupportedVersion)?;
    let api = header.api_key.api();
    if api.handled_by != HandledBy::Controller {
        return Err(ErrorCode::InvalidRequest);
    }
    if !api.is_served_by(NodeRole::Controller) {
        return Err(ErrorCode::UnsupportedVersion);
    }
    if !controller.is_active() {
        return Err(ErrorCode::NotController);
    }
    let Call { client: broker, received_at, .. } = *call;
    let client = Client::new(&broker.listener, SocketAddr::new(host, 0), handlers.authorizer.clone());
    let client = Client { principal, is_forwarded: true, ..client };
    let forwarded = Call::new(&client, &header, received_at, request.request_data.len());
    let mut out = Outgoing::default();
    // The broker mutes the client, which finds the same time in its response.
    let _pause = respond(handlers, &forwarded, body, &mut out).await.map_err(|error| {
        crate::runtime::logging::debug!(api = %forwarded.api, %error, "could not handle a forwarded request");
        ErrorCode::UnsupportedVersion
    })?;
    // The broker repeats the request at the next controller. Only a change of the voters ends the leadership on purpose.
    if !controller.is_active() && !matches!(forwarded.api, ApiKey::AddRaftVoter | ApiKey::RemoveRaftVoter) {
        return Err(ErrorCode::NotController);
    }
    let mut response = Bytes::from(out.bytes);
    // The response is in the envelope without its length.
    response.advance(size_of::<i32>());
    Ok(response)
}

/// Answers the first ping of a connection at once, and later ones when the next is due.
async fn answer_ping(controller: &Controller, client: &Client, message: &[u8]) -> Option<Bytes> {
    controller.liveness()?;
    let ping = liveness::decode(message)?;
    controller.record_ping(&ping, client.link(controller));
    if client.has_pinged.swap(true, Ordering::Relaxed) {
        controller.delay_pong(&ping).await;
    }
    Some(liveness::encode(&[], &controller.pong(&ping)?))
}

/// Handles one of Klamm's own messages. The inner `None` means that this node has no recipient for it.
async fn between_controllers(controller: &Controller, contents: &Bytes) -> Option<Option<Bytes>> {
    let kind = contents.get(..QUORUM_MESSAGE.len())?;
    let message = contents.slice(kind.len()..);
    Some(match (kind, controller.takeover()) {
        (QUORUM_MESSAGE, _) => Some(controller.quorum().receive(message).await),
        (TAKEOVER_MESSAGE, Some(takeover)) => Some(takeover.receive(message).await),
        (FORCE_TAKEOVER, Some(takeover)) => Some(takeover.force().await.err().unwrap_or_default().into()),
        (TAKEOVER_MESSAGE | FORCE_TAKEOVER, None) => None,
        _ => return None,
    })
}

/// The principal that a broker with Kafka's `DefaultKafkaPrincipalBuilder` sends.
fn principal(mut bytes: Bytes) -> Option<Principal> {
    const VERSION: i16 = 0;
    if bytes.remaining() < size_of::<i16>() || bytes.get_i16() != VERSION {
        return None;
    }
    let data = DefaultPrincipalData::decode(&mut bytes, VERSION).ok()?;
    (data._type.as_str() == Principal::USER).then(|| Principal::user(&data.name))
}

fn address(bytes: &[u8]) -> Option<IpAddr> {
    match bytes.len() {
        4 => <[u8; 4]>::try_from(bytes).ok().map(IpAddr::from),
        16 => <[u8; 16]>::try_from(bytes).ok().map(IpAddr::from),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_principal_is_read_as_a_jvm_broker_writes_it() {
        let alice = b"\0\0\x05User\x06alice\0\0";
        assert_eq!(principal(Bytes::from_static(alice)), Some(Principal::user("alice")));
        for length in 0..alice.len() - 1 {
            assert_eq!(principal(Bytes::from_static(&alice[..length])), None, "{length}");
        }
        assert_eq!(principal(Bytes::from_static(b"\0\x01\x05User\x06alice\0\0")), None, "another version");
    }

    #[test]
    fn an_address_has_four_or_sixteen_bytes() {
        assert_eq!(address(&[127, 0, 0, 1]), Some("127.0.0.1".parse().unwrap()));
        assert_eq!(address(&[0; 16]), Some("::".parse().unwrap()));
        assert_eq!(address(&[0; 5]), None);
    }
}
