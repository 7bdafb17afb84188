//! Makes changes by handing Kafka requests to this broker's handlers, on behalf of the viewer.
//!
//! The changes are thereby checked and logged like those of any client, and a broker of a cluster forwards them to the controllers, with
//! the viewer's principal.

use super::request::PageRequest;
use crate::client::Destination;
use crate::error::HttpError;
use crate::security::Authorizer;
use crate::server::api::Client;
use crate::types::Offset;
use crate::wire::{ErrorCode, NONE, name_of};
use axum::http::StatusCode;
use kafka_protocol::protocol::Request;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::timeout;

/// The client ID of the console's requests.
pub(super) const CLIENT_ID: &str = "klamm-console";
/// The timeout in requests that have one.
pub(super) const TIMEOUT_MS: i32 = 30_000;
/// How long a broker of a cluster waits until its own metadata shows a change.
const APPLIED_WITHIN: Duration = Duration::from_secs(2);

/// The viewer as a client of this broker.
pub(super) fn client(request: &PageRequest) -> Client {
    let authorizer =
        if request.viewer.is_limited() { request.services().authorizer.clone() } else { Arc::new(Authorizer::off()) };
    Client {
        principal: request.viewer.principal(),
        has_quotas: request.viewer.is_limited(),
        ..Client::new("console", request.viewer.peer, authorizer)
    }
}

/// Handles a request that may change metadata, and returns the response as soon as pages show the change.
pub(super) async fn send<R: Request + Send>(
    request: &PageRequest,
    version: i16,
    change: R,
) -> Result<R::Response, HttpError> {
    // The handlers have their own deadlines.
    let router = request.services().router_for(client(request), CLIENT_ID).with_timeout(Duration::MAX);
    let response = router.ask_in_version(Destination::Controller, version, change).await;
    let response = response.map_err(|error| HttpError::conflict(format!("Could not make the change: {error}.")))?;
    wait_until_applied(request).await;
    Ok(response)
}

async fn wait_until_applied(request: &PageRequest) {
    let services = request.services();
    if let Some(quorum) = services.membership.describe_quorum(APPLIED_WITHIN).await {
        // The change is made. If this broker lags, the next refresh of the page shows it.
        let _ = timeout(APPLIED_WITHIN, services.partitions.wait_applied(Offset(quorum.high_watermark))).await;
    }
}

/// Turns an error in a response into one of the console.
pub(super) fn check(request: &PageRequest, code: i16, message: Option<&str>) -> Result<(), HttpError> {
    let denials = [ErrorCode::TopicAuthorizationFailed, ErrorCode::ClusterAuthorizationFailed];
    if denials.iter().any(|denial| denial.code() == code) {
        let principal = request.viewer.principal();
        let sentence = format!("The ACLs do not allow {principal} to make this change. Log in as a user who may.");
        return Err(HttpError::new(StatusCode::FORBIDDEN, sentence));
    }
    match (code, message.filter(|message| !message.is_empty())) {
        (NONE, _) => Ok(()),
        (_, Some(message)) => Err(HttpError::conflict(message)),
        (_, None) => Err(HttpError::conflict(format!("Could not make the change: {}.", name_of(code)))),
    }
}
