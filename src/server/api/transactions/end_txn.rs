//! EndTxn (key 26), versions 0–5.
//!
//! Commits or aborts a transaction. The broker responds once the decision is stored, usually after the markers are written to the
//! partitions.
//!
//! Versions:
//! * 2: PRODUCER_FENCED
//! * 5: every transaction has its own epoch, and the response contains the next one (KIP-890)
//!
//! Before version 5, only the closing of its connection shows that a request is outdated. The broker misses that if
//! further requests have filled the socket's buffer, or if the client has sent some, ended TLS and left the
//! socket open.
//!
//! Source: `KafkaApis.handleEndTxnRequest`.

use super::{authorize_transactional_id, error_for_version, producer, with_producer_id};
use crate::api::{Call, Services};
use crate::coordinator::transaction::{ProducerIdAndEpoch, TransactionError, TransactionProtocol};
use crate::record::TransactionEnd;
use crate::wire::ErrorCode;
use kafka_protocol::messages::{EndTxnRequest, EndTxnResponse, ProducerId};

const VERSION_EPOCH_PER_TRANSACTION: i16 = 5;

pub(crate) async fn handle(services: &Services, call: &Call<'_>, request: EndTxnRequest) -> EndTxnResponse {
    let response = EndTxnResponse::default();
    match end(services, call, &request).await {
        Ok(next) if call.version >= VERSION_EPOCH_PER_TRANSACTION => {
            response.with_producer_id(ProducerId(next.id.0)).with_producer_epoch(next.epoch.0)
        }
        Ok(_) => response,
        Err(code) => response.with_error_code(code.code()),
    }
}

async fn end(services: &Services, call: &Call<'_>, request: &EndTxnRequest) -> Result<ProducerIdAndEpoch, ErrorCode> {
    let id = authorize_transactional_id(call, &request.transactional_id)?;
    let producer = producer(request.producer_id, request.producer_epoch);
    let end = if request.committed { TransactionEnd::Commit } else { TransactionEnd::Abort };
    let protocol =
        if call.version >= VERSION_EPOCH_PER_TRANSACTION { TransactionProtocol::V2 } else { TransactionProtocol::V1 };
    let presence = &call.client.presence;
    let attempt = &|new_id| services.transactions.end(&id, producer, end, protocol, new_id, presence.seen_at());
    let ask = |new_id| async move {
        match attempt(new_id).await {
            Err(TransactionError::MayBeLate) => presence.confirm().await,
            done => return done,
        }
        attempt(new_id).await
    };
    with_producer_id(services, ask, |error| error_for_version(call.version, error)).await
}
