//! GetTelemetrySubscriptions (key 71), version 0 (KIP-714).
//!
//! Gives a client its instance id, and says which metrics it must push, and how often.
//!
//! Kafka asks for the change of each counter since the last push. Klamm asks for its total, which stays right when a push is lost or the
//! client turns to another broker.
//!
//! Source: `ClientMetricsManager.processGetTelemetrySubscriptionRequest`.

use super::{error_code, with_sender};
use crate::api::groups::conversions::text;
use crate::api::{Call, Services};
use crate::types::TopicId;
use kafka_protocol::messages::{GetTelemetrySubscriptionsRequest, GetTelemetrySubscriptionsResponse};

/// zstd, lz4, gzip and snappy, in the order of preference.
const CODECS: [i8; 4] = [4, 3, 1, 2];

pub(crate) fn handle(
    services: &Services,
    call: &Call<'_>,
    request: GetTelemetrySubscriptionsRequest,
) -> GetTelemetrySubscriptionsResponse {
    let response = GetTelemetrySubscriptionsResponse::default();
    let instance = Some(request.client_instance_id).filter(|id| !id.is_nil()).unwrap_or_else(|| TopicId::random().0);
    let image = services.image();
    let found =
        with_sender(call, instance, |sender| services.client_metrics.subscribe(sender, &image, call.received_at));
    match call.fault.map_or_else(|| found.map_err(|error| error_code(&error)), Err) {
        Err(code) => response.with_error_code(code.code()),
        Ok(subscription) => response
            .with_client_instance_id(instance)
            .with_subscription_id(subscription.id)
            .with_accepted_compression_types(CODECS.into())
            .with_push_interval_ms(subscription.interval.as_millis() as i32)
            .with_telemetry_max_bytes(services.config.answers.telemetry_bytes_max.cast_signed())
            .with_requested_metrics(subscription.metrics.iter().map(|name| text(name)).collect()),
    }
}
