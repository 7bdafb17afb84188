//! The APIs with which clients send their metrics (KIP-714). Like in Kafka, they need no permission.

pub(super) mod get_telemetry_subscriptions;
pub(super) mod push_telemetry;

use crate::api::Call;
use crate::client_metrics::{Error, Sender};
use crate::wire::ErrorCode;
use uuid::Uuid;

/// Calls a function with the client of a request.
fn with_sender<T>(call: &Call<'_>, instance: Uuid, work: impl FnOnce(&Sender<'_>) -> T) -> T {
    let software = call.client.software.lock().clone();
    work(&Sender {
        instance,
        client_id: call.client_id.unwrap_or_default(),
        peer: call.client.peer,
        user: call.client.user(),
        software: software.as_ref().map(|software| (&*software.name, &*software.version)),
    })
}

fn error_code(error: &Error) -> ErrorCode {
    match error {
        Error::TooEarly => ErrorCode::ThrottlingQuotaExceeded,
        Error::Terminated => ErrorCode::InvalidRequest,
        Error::UnknownSubscription => ErrorCode::UnknownSubscriptionId,
        Error::UnknownCodec => ErrorCode::UnsupportedCompressionType,
        Error::TooLarge => ErrorCode::TelemetryTooLarge,
        Error::Malformed(_) => ErrorCode::InvalidRecord,
    }
}
