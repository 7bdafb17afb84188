//! Produce requests whose records are appended, but not replicated or synced yet.
//!
//! Source: `DelayedProduce`.

use crate::api::errors::unacknowledged;
use crate::api::records::leaders::Leaders;
use crate::api::{Client, Services};
use crate::partition::{Acks, Partition, WaitingRequest};
use crate::types::Offset;
use crate::wire::{ApiKey, ErrorCode};
use bytes::Bytes;
use kafka_protocol::messages::produce_response::{LeaderIdAndEpoch, NodeEndpoint};
use kafka_protocol::messages::{ProduceResponse, ResponseHeader};
use kafka_protocol::protocol::{Decodable, Encodable, HeaderVersion, StrBytes};
use std::sync::Arc;
use tokio::time::Instant;

/// The first version whose response can name leaders.
const VERSION_CURRENT_LEADER: i16 = 10;
const LENGTH_BYTES: usize = 4;

/// A Produce request whose response is delayed: its records are not replicated or synced yet, or an earlier response is delayed.
#[derive(Debug)]
pub struct DelayedProduce {
    /// The response. An error code may still change.
    pub(super) frame: Vec<u8>,
    pub(super) waits: Vec<Wait>,
    pub(super) _counted: Option<WaitingRequest>,
    pub(super) deadline: Instant,
    /// Whether a wait has ended with an error.
    pub(super) has_failed: bool,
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
    /// The position of the partition among those of the response.
    pub(super) position: usize,
    /// The position of the partition's error code in the response.
    pub(super) error_at: usize,
}

impl DelayedProduce {
    /// Whether nothing is left to wait for.
    pub fn is_acknowledged(&self) -> bool {
        self.waits.iter().all(|wait| wait.partition.is_acknowledged(wait.end, wait.acks))
    }

    /// Waits for the replicas and the disk, at most for the timeout of the request, and returns the response.
    pub async fn complete(&mut self, services: &Services, client: &Client) -> Vec<u8> {
        for wait in &self.waits {
            if let Err(e) = wait.partition.wait_until_acknowledged(wait.end, wait.acks, self.deadline).await {
                let code = unacknowledged(e).code();
                services.failures.record(ApiKey::Produce, code);
                self.frame[wait.error_at..wait.error_at + 2].copy_from_slice(&code.to_be_bytes());
                self.has_failed = true;
            }
        }
        if self.has_failed
            && let Some(frame) = self.with_new_leaders(services, client)
        {
            return frame;
        }
        std::mem::take(&mut self.frame)
    }

    /// The response with the leaders of the partitions that have moved during the wait (KIP-951); `None` if it stays as it is.
    #[cold]
    fn with_new_leaders(&self, services: &Services, client: &Client) -> Option<Vec<u8>> {
        let not_leader = ErrorCode::NotLeaderOrFollower.code();
        let moved = self.waits.iter().filter(|wait| self.frame[wait.error_at..].starts_with(&not_leader.to_be_bytes()));
        let moved: Vec<_> = moved.collect();
        if moved.is_empty() || self.version < VERSION_CURRENT_LEADER || !services.config.fast_failover {
            return None;
        }
        let mut encoded = Bytes::copy_from_slice(&self.frame[LENGTH_BYTES..]);
        let header_version = ProduceResponse::header_version(self.version);
        let header = ResponseHeader::decode(&mut encoded, header_version).ok()?;
        let mut response = ProduceResponse::decode(&mut encoded, self.version).ok()?;
        let mut leaders = Leaders::default();
        let mut answers: Vec<_> =
            response.responses.iter_mut().flat_map(|topic| &mut topic.partition_responses).collect();
        for wait in moved {
            let leader = leaders.name_on_listener(services, &client.listener, &wait.partition);
            answers.get_mut(wait.position)?.current_leader = LeaderIdAndEpoch::default()
                .with_leader_id(leader.leader_id.into())
                .with_leader_epoch(leader.leader_epoch);
        }
        for endpoint in leaders.endpoints() {
            if response.node_endpoints.iter().all(|known| known.node_id.0 != endpoint.node_id) {
                let text = |text: &str| StrBytes::from_string(text.to_owned());
                let named =
                    NodeEndpoint::default().with_node_id(endpoint.node_id.into()).with_host(text(endpoint.host));
                response.node_endpoints.push(named.with_port(endpoint.port).with_rack(endpoint.rack.map(text)));
            }
        }
        let mut frame = vec![0; LENGTH_BYTES];
        header.encode(&mut frame, header_version).ok()?;
        response.encode(&mut frame, self.version).ok()?;
        let length = u32::try_from(frame.len() - LENGTH_BYTES).ok()?;
        frame[..LENGTH_BYTES].copy_from_slice(&length.to_be_bytes());
        Some(frame)
    }
}
