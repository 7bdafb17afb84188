//! Makes changes by handing Kafka requests to this broker's handlers, on behalf of the viewer.
//!
//! The changes are thereby checked and logged like those of any client, and a broker of a cluster forwards them to the controllers, with
//! the viewer's principal.

use super::problem::Problem;
use super::visit::Visit;
use crate::client::text;
use crate::handlers::{Call, Client, forward, is_forwarded, respond};
use crate::runtime::Outgoing;
use crate::security::Authorizer;
use crate::types::Offset;
use crate::wire::{ErrorCode, NONE, name_of, parse_header};
use axum::http::StatusCode;
use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::{RequestHeader, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, Request};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// The client ID of the console's requests.
pub(super) const CLIENT_ID: &str = "klamm-console";
/// The timeout in requests that have one.
pub(super) const TIMEOUT_MS: i32 = 30_000;
/// How long a broker of a cluster waits until its own metadata shows a change.
const APPLIED_WITHIN: Duration = Duration::from_secs(2);

/// The viewer as a client of this broker.
pub(super) fn client(visit: &Visit) -> Client {
    let authorizer =
        if visit.viewer.is_limited() { visit.services().authorizer.clone() } else { Arc::new(Authorizer::off()) };
    Client { principal: visit.viewer.principal(), ..Client::new("console", visit.viewer.peer, authorizer) }
}

/// Handles a request that may change metadata, and returns the response as soon as pages show the change.
pub(super) async fn send<R: Request>(visit: &Visit, version: i16, request: R) -> Result<R::Response, Problem> {
    let failed = |error: &dyn std::fmt::Display| Problem::refused(format!("Could not make the change: {error}."));
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_client_id(Some(text(CLIENT_ID)));
    let mut frame = BytesMut::new();
    let encoded = header.encode(&mut frame, R::header_version(version));
    encoded.and_then(|()| request.encode(&mut frame, version)).map_err(|error| failed(&error))?;
    let (frame, client, services) = (frame.freeze(), client(visit), visit.services());
    let (header, body) = parse_header(&frame).map_err(|error| failed(&error))?;
    let (call, mut out) = (Call::new(&client, &header, Instant::now(), frame.len()), Outgoing::default());
    let handled = match is_forwarded(services, &call, body) {
        true => Box::pin(forward(services, &call, frame.clone(), &mut out)).await,
        false => Box::pin(respond(services, &call, body, &mut out)).await,
    };
    handled.map_err(|error| failed(&error))?;
    wait_until_applied(visit).await;
    let mut response = Bytes::from(std::mem::take(&mut out.bytes)).slice(size_of::<i32>()..);
    let header = ResponseHeader::decode(&mut response, R::Response::header_version(version));
    header.and_then(|_| R::Response::decode(&mut response, version)).map_err(|error| failed(&error))
}

async fn wait_until_applied(visit: &Visit) {
    let services = visit.services();
    let end = match services.controller.member() {
        Some(member) => member.describe_quorum(APPLIED_WITHIN).await.map(|quorum| Offset(quorum.high_watermark)),
        None => Some(services.image().position.offset),
    };
    if let Some(end) = end {
        // The change is made. If this broker lags, the next refresh of the page shows it.
        let _ = timeout(APPLIED_WITHIN, services.partitions.wait_applied(end)).await;
    }
}

/// Turns an error in a response into one of the console.
pub(super) fn check(visit: &Visit, code: i16, message: Option<&str>) -> Result<(), Problem> {
    let denials = [ErrorCode::TopicAuthorizationFailed, ErrorCode::ClusterAuthorizationFailed];
    if denials.iter().any(|denial| denial.code() == code) {
        let principal = visit.viewer.principal();
        let sentence = format!("The ACLs do not allow {principal} to make this change. Log in as a user who may.");
        return Err(Problem::new(StatusCode::FORBIDDEN, sentence));
    }
    match (code, message.filter(|message| !message.is_empty())) {
        (NONE, _) => Ok(()),
        (_, Some(message)) => Err(Problem::refused(message)),
        (_, None) => Err(Problem::refused(format!("Could not make the change: {}.", name_of(code)))),
    }
}
