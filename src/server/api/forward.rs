//! Forwards requests to the active controller of the cluster, with the principal and address of the client (KIP-590).
//!
//! Invariant: if forwarding fails, the client gets an error on which it retries.
//!
//! Source: `ApiKeys.forwardable`, `ForwardingManager`, `KafkaApis.forwardToController`.

use super::configs::alter_configs::{BROKER_LOGGER, has_invalid_change, reword_unknown_brokers};
use super::finish::{Used, finish};
use super::response::AnyResponse;
use super::{Call, ControllerRoute, Handlers, NodeContext, RequestError, complete, handle, respond};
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
    let ControllerRoute::Forwarded(forwarder) = &handlers.to_controller else {
        return Box::pin(respond(handlers, call, body, out)).await;
    };
    if Box::pin(has_invalid_change(handlers, call, body)).await {
        return Box::pin(respond(handlers, call, body, out)).await;
    }
    let forwarded = forwarder.forward(frame.clone(), &call.requester()).await;
    let error = match forwarded {
        Ok(response) => {
            let pause = finish(handlers, call, Used::Nothing, Duration::ZERO);
            return relay(handlers, call, response, pause, out).map(|()| pause);
        }
        Err(error) => error,
    };
    crate::runtime::logging::warn!(api = %call.api, ?error, "could not forward request to the controller");
    // The handler has no controller here, so it changes nothing, and responds as on a controller that is not active.
    let mut response = Box::pin(handle(handlers, call, body)).await;
    if let Ok(response) = &mut response {
        // The client has chosen the right node, and must not look for another.
        let error = if error == ErrorCode::NotController { ErrorCode::RequestTimedOut } else { error };
        let inactive = [ErrorCode::NotController, ErrorCode::NotLeaderOrFollower].map(|error| error.code());
        response.each_code(|code| {
            if inactive.contains(code) {
                *code = error.code();
            }
        });
    }
    complete(handlers, call, response, Duration::ZERO, out)
}

/// Appends the controller's response. If this broker pauses the client, the response has the longer of both throttle times.
fn relay(
    context: &NodeContext,
    call: &Call<'_>,
    response: Bytes,
    pause: Option<Duration>,
    out: &mut Outgoing,
) -> Result<(), RequestError> {
    let may_change = pause.is_some() || matches!(call.api, ApiKey::AlterConfigs | ApiKey::IncrementalAlterConfigs);
    if may_change && let Some(mut decoded) = AnyResponse::decode_forwarded(call, response.clone()) {
        let longer = decoded.throttle_time().max(pause.unwrap_or_default());
        decoded.set_throttle_time(longer);
        reword_unknown_brokers(context, &mut decoded);
        return decoded.encode(out, call);
    }
    let length = i32::try_from(response.len()).map_err(|_| RequestError::UnansweredError(-1))?;
    out.bytes.extend_from_slice(&length.to_be_bytes());
    out.bytes.extend_from_slice(&response);
    Ok(())
}
