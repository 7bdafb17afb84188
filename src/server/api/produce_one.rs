//! Appends a batch that the broker itself produces.

use super::records::produce;
use super::{Call, Client, Services};
use crate::types::{Offset, PartitionIndex};
use crate::wire::produce_one::{VERSION, answer, request};
use crate::wire::{ApiKey, NONE, name_of};
use std::collections::VecDeque;
use tokio::time::Instant;

/// How long the broker waits for replicas and the disk when no client sets a timeout.
pub(super) const ACKNOWLEDGED_WITHIN_MS: i32 = 30_000;

/// Produces a batch like a client with `acks=all`, and returns its base offset. May block on the disk.
///
/// # Errors
/// The error message of the response.
pub async fn produce_one(
    services: &Services,
    client: &Client,
    client_id: &str,
    topic: &str,
    index: PartitionIndex,
    batch: &[u8],
) -> Result<Offset, String> {
    let body = request(topic, index.0, batch, ACKNOWLEDGED_WITHIN_MS);
    let call = Call {
        client,
        api: ApiKey::Produce,
        version: VERSION,
        correlation_id: 0,
        client_id: Some(client_id),
        received_at: Instant::now(),
        bytes: body.len(),
        fault: None,
    };
    let (mut out, mut waiting) = (Vec::new(), VecDeque::new());
    produce::handle_blocking(services, call, &body, &mut out, &mut waiting).map_err(|e| e.to_string())?;
    if let Some(waiting) = waiting.front_mut() {
        out = waiting.complete(services).await;
    }
    let answer = answer(&out).map_err(|e| e.to_string())?;
    match answer.error_code {
        NONE => Ok(Offset(answer.base_offset)),
        code => Err(answer.message.unwrap_or_else(|| format!("could not append batch: {}", name_of(code)))),
    }
}
