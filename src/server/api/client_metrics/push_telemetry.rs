//! PushTelemetry (key 72), version 0 (KIP-714).
//!
//! Receives the metrics of a client. Apache Kafka passes them to a plug-in; Klamm keeps the figures that its console and its metrics show.
//!
//! Source: `ClientMetricsManager.processPushTelemetryRequest`.

use super::{error_code, with_sender};
use crate::api::{Call, Services};
use crate::client_metrics::{Error, Push};
use crate::record::Compression;
use crate::runtime::logging::info;
use crate::wire::ErrorCode;
use crate::wire::error::code_of;
use kafka_protocol::messages::{PushTelemetryRequest, PushTelemetryResponse};

pub(crate) fn handle(services: &Services, call: &Call<'_>, request: PushTelemetryRequest) -> PushTelemetryResponse {
    PushTelemetryResponse::default().with_error_code(code_of(&push(services, call, &request)))
}

fn push(services: &Services, call: &Call<'_>, request: &PushTelemetryRequest) -> Result<(), ErrorCode> {
    call.fault.map_or(Ok(()), Err)?;
    // Kafka reserves the ids 0 and 1.
    if request.client_instance_id.as_u128() <= 1 {
        return Err(ErrorCode::InvalidRequest);
    }
    let push = Push {
        subscription_id: request.subscription_id,
        is_last: request.terminating,
        compression: Compression::from_id(request.compression_type.cast_unsigned()),
        metrics: &request.metrics,
    };
    let bytes_max = services.config.answers.telemetry_bytes_max as usize;
    let pushed = with_sender(call, request.client_instance_id, |sender| {
        services.client_metrics.push(sender, &push, &services.image(), bytes_max, call.received_at)
    });
    if let Err(error @ (Error::TooLarge | Error::Malformed(_))) = &pushed {
        info!(peer = %call.client.peer, %error,
            "refused the metrics of a client; subscribe to fewer metrics, or exclude the client with the setting match");
    }
    pushed.map_err(|error| error_code(&error))
}
