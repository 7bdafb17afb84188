//! Forwards requests to the active controller of the cluster, with the principal and address of the client (KIP-590).
//!
//! Invariant: if forwarding fails, the client gets an error on which it retries.
//!
//! Source: `ApiKeys.forwardable`, `ForwardingManager`, `KafkaApis.forwardToController`.

use super::configs::alter_configs::{BROKER_LOGGER, has_invalid_group};
use super::finish::{Used, finish};
use super::response::AnyResponse;
use super::{Call, ControllerRoute, Handlers, NodeContext, RequestError, respond};
use crate::runtime::Outgoing;
use crate::wire::api::HandledBy;
use crate::wire::{self, ApiKey, ErrorCode, parse_header};
use bytes::Bytes;
use kafka_protocol::messages::{AlterConfigsRequest, IncrementalAlterConfigsRequest};
use std::time::Duration;

/// Whether the active controller handles this request.
pub fn is_forwarded(context: &NodeContext, call: &Call<'_>, body: &[u8]) -> bool {
    call.api.api().handled_by == HandledBy::Controller
        && matches!(context.to_controller, ControllerRoute::Forwarded(_))
        && !has_loggers(call, body)
}

/// Whether a request changes log levels of this broker. Also true for a malformed request, which the local handler rejects.
fn has_loggers(call: &Call<'_>, body: &[u8]) -> bool {
    match call.api {
        ApiKey::AlterConfigs => wire::decode::<AlterConfigsRequest>(call.version, body)
            .map_or(true, |request| request.resources.iter().any(|resource| resource.resource_type == BROKER_LOGGER)),
        ApiKey::IncrementalAlterConfigs => wire::decode::<IncrementalAlterConfigsRequest>(call.version, body)
            .map_or(true, |request| request.resources.iter().any(|resource| resource.resource_type == BROKER_LOGGER)),
        _ => false,
    }
}

/// Forwards a request unchanged to the active controller, and appends its response to `out`.
///
/// # Errors
/// [`RequestError`]: the connection must be closed.
pub async fn forward(
    handlers: &Handlers,
    call: &Call<'_>,
    frame: Bytes,
    out: &mut Outgoing,
) -> Result<Option<Duration>, RequestError> {
    let (_, body) = parse_header(&frame).expect("the header was parsed before");
    let mut call = *call;
    if let ControllerRoute::Forwarded(forwarder) = &handlers.to_controller
        && !Box::pin(has_invalid_group(handlers, &call, body)).await
    {
        let forwarded = forwarder.forward(frame.clone(), &call.requester()).await;
        match forwarded {
            Ok(response) => {
                let pause = finish(handlers, &call, Used::Nothing, Duration::ZERO);
                return relay(&call, response, pause, out).map(|()| pause);
            }
            Err(error) => {
                tracing::warn!(api = %call.api, ?error, "could not forward request to the controller");
                call.fault = Some(if error == ErrorCode::NotController { ErrorCode::RequestTimedOut } else { error });
            }
        }
    }
    // Only the handler can give an error the shape of the response. It has no controller, so it changes no metadata.
    Box::pin(respond(handlers, &call, body, out)).await
}

/// Appends the controller's response. If this broker pauses the client, the response has the longer of both throttle times.
fn relay(call: &Call<'_>, response: Bytes, pause: Option<Duration>, out: &mut Outgoing) -> Result<(), RequestError> {
    if let Some(pause) = pause
        && let Some(mut decoded) = AnyResponse::decode_forwarded(call, response.clone())
    {
        let longer = pause.max(decoded.throttle_time());
        decoded.set_throttle_time(longer);
        return decoded.encode(out, call);
    }
    let length = i32::try_from(response.len()).map_err(|_| RequestError::UnansweredError(-1))?;
    out.bytes.extend_from_slice(&length.to_be_bytes());
    out.bytes.extend_from_slice(&response);
    Ok(())
}
