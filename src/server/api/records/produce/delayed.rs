//! Produce requests whose records are appended, but not replicated or synced yet.
//!
//! Source: `DelayedProduce`.

use crate::partition::{Acks, Partition};
use crate::server::api::Services;
use crate::server::api::errors::unacknowledged;
use crate::types::Offset;
use crate::wire::ApiKey;
use std::sync::Arc;
use tokio::time::Instant;

/// A Produce request whose response is delayed: its records are not replicated or synced yet, or an earlier response is delayed.
#[derive(Debug)]
pub struct DelayedProduce {
    /// The response. An error code may still change.
    pub(super) frame: Vec<u8>,
    pub(super) waits: Vec<Wait>,
    pub(super) deadline: Instant,
    /// The version of the request.
    pub version: i16,
    /// When the request arrived.
    pub received_at: Instant,
    /// When the delay began.
    pub since: Instant,
    /// The size of the request, which counts towards the connection's limit of unanswered bytes.
    pub request_bytes: usize,
}

/// Records of one partition that must be acknowledged.
#[derive(Debug)]
pub(super) struct Wait {
    pub(super) partition: Arc<Partition>,
    pub(super) end: Offset,
    pub(super) acks: Acks,
    /// The position of the partition's error code in the response.
    pub(super) error_at: usize,
}

impl DelayedProduce {
    /// Waits for the replicas and the disk, at most for the timeout of the request, and returns the response.
    pub async fn complete(&mut self, services: &Services) -> Vec<u8> {
        for wait in &self.waits {
            if let Err(e) = wait.partition.wait_until_acknowledged(wait.end, wait.acks, self.deadline).await {
                let code = unacknowledged(e).code();
                services.failures.note(ApiKey::Produce, code);
                self.frame[wait.error_at..wait.error_at + 2].copy_from_slice(&code.to_be_bytes());
            }
        }
        std::mem::take(&mut self.frame)
    }
}
