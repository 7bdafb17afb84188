//! InitProducerId (key 22), versions 0–5.
//!
//! Returns a new producer id with epoch 0 to an idempotent producer. A transactional producer gets the producer id of its transactional
//! id, with an epoch that fences earlier producers.
//!
//! Versions:
//! * 3: a producer may state its current id and epoch (KIP-360)
//! * 4: PRODUCER_FENCED
//!
//! Source: `KafkaApis.handleInitProducerIdRequest`, `TransactionCoordinator.handleInitProducerId`.

use super::{authorize_transactional_id, new_producer_id, producer, with_producer_id};
use crate::api::errors::transaction_error;
use crate::api::{Call, Services};
use crate::coordinator::transaction::ProducerIdAndEpoch;
use crate::security::{Operation, Resource};
use crate::types::ProducerEpoch;
use crate::wire::ErrorCode;
use kafka_protocol::messages::{InitProducerIdRequest, InitProducerIdResponse, ProducerId as WireProducerId};

/// The first version whose clients understand PRODUCER_FENCED.
const VERSION_PRODUCER_FENCED: i16 = 4;

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: InitProducerIdRequest,
) -> InitProducerIdResponse {
    let answer = InitProducerIdResponse::default();
    match producer_id(services, call, &request).await {
        Ok(producer) => answer.with_producer_id(WireProducerId(producer.id.0)).with_producer_epoch(producer.epoch.0),
        Err(code) => answer.with_error_code(code.code()).with_producer_id(WireProducerId(-1)).with_producer_epoch(-1),
    }
}

async fn producer_id(
    services: &Services,
    call: &Call<'_>,
    request: &InitProducerIdRequest,
) -> Result<ProducerIdAndEpoch, ErrorCode> {
    // An id without an epoch, or an epoch without an id.
    if (request.producer_id.0 == -1) != (request.producer_epoch == -1) {
        return Err(ErrorCode::InvalidRequest);
    }
    let Some(id) = &request.transactional_id else {
        // A client that may write to any topic may also write idempotently (KIP-679).
        if !call.allows_some_writes() {
            call.authorize(Operation::IdempotentWrite, Resource::Cluster)?;
        }
        return Ok(ProducerIdAndEpoch { id: new_producer_id(services).await?, epoch: ProducerEpoch(0) });
    };
    let id = authorize_transactional_id(call, id)?;
    let expected = producer(request.producer_id, request.producer_epoch);
    let expected = Some(expected).filter(|expected| *expected != ProducerIdAndEpoch::NONE);
    with_producer_id(
        services,
        |new_id| services.transactions.begin(&id, request.transaction_timeout_ms, expected, new_id),
        |error| match transaction_error(error) {
            ErrorCode::ProducerFenced if call.version < VERSION_PRODUCER_FENCED => ErrorCode::InvalidProducerEpoch,
            code => code,
        },
    )
    .await
}
