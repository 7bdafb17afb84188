//! ShareFetch (key 78), versions 1–2 (KIP-932).
//!
//! Applies the request's acknowledgements, and then acquires records for the member, or waits for some for up to `max_wait_ms`. The
//! response has whole batches, and names the offsets in them that the member holds.
//!
//! Unlike Kafka, the broker checks the fetch quota before it acquires, and always sends what it has acquired. A client above its quota gets
//! no records, and its locks last longer by the time for which it is muted.
//!
//! Versions:
//! * 2: an exact limit of records (KIP-1206), renewal of locks (KIP-1222)
//!
//! Source: `KafkaApis.handleShareFetchRequest`, `DelayedShareFetch`.

use super::acknowledgements::{
    AckBatch, Outcomes, acknowledge, by_topic, consumer, find_partition, other_leader, session_refusal, share_refusal,
};
use super::{Refusal, code_and_message};
use crate::api::groups::conversions::text;
use crate::api::records::leaders::Leaders;
use crate::api::response::{milliseconds, throttle_ms};
use crate::api::{Call, Services, TopicAccess};
use crate::context::response_memory::ResponseKind;
use crate::partition::Partition;
use crate::quota::QuotaKind;
use crate::runtime::logging::warn;
use crate::share_partition::{
    AcquireMode, AcquiredRange, AcquiredRecords, CLOSING_EPOCH, FetchBudget, FetchLimits, OPENING_EPOCH, PartitionId,
    SessionError, ShareConsumer,
};
use crate::types::{PartitionIndex, TopicId};
use crate::wire::ErrorCode;
use bytes::Bytes;
use kafka_protocol::messages::share_fetch_response::{
    self as response, NodeEndpoint, PartitionData, ShareFetchableTopicResponse,
};
use kafka_protocol::messages::{BrokerId, ShareFetchRequest, ShareFetchResponse};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

const WHOLE_BATCHES: i8 = 0;
const RECORD_LIMIT: i8 = 1;

pub(crate) async fn handle(services: &Services, call: &Call<'_>, request: ShareFetchRequest) -> ShareFetchResponse {
    // Boxed to keep the tasks of all connections small.
    let outcome = Box::pin(respond(services, call, request)).await;
    let (code, message) = code_and_message(&outcome);
    outcome.unwrap_or_default().with_error_code(code).with_error_message(message)
}

async fn respond(
    services: &Services,
    call: &Call<'_>,
    mut request: ShareFetchRequest,
) -> Result<ShareFetchResponse, Refusal> {
    let consumer = consumer(services, call, request.group_id.as_ref(), request.member_id.as_ref())?;
    let (epoch, limits) = (request.share_session_epoch, limits(services, call, &request)?);
    let (added, batches) = take_partitions(&mut request);
    if epoch == OPENING_EPOCH {
        open_session(services, call, &consumer, !batches.is_empty(), limits.deadline).await?;
    }
    let removed = request.forgotten_topics_data.iter();
    let removed: Vec<_> = removed
        .flat_map(|topic| topic.partitions.iter().map(|index| (TopicId(topic.topic_id), PartitionIndex(*index))))
        .collect();
    services.shares.update_session(&consumer, epoch, &added, &removed).map_err(session_refusal)?;
    let acknowledged = acknowledge(services, call, &consumer, (batches, request.is_renew_ack)).await;
    let pause = services.quotas.has(QuotaKind::Fetch).then(|| charge(services, call, 0)).flatten();
    let mut fetched = Outcomes::new();
    match pause {
        _ if epoch == CLOSING_EPOCH => services.shares.close_session(&consumer).await,
        Some(pause) => services.shares.extend_locks(&consumer, pause),
        None if request.is_renew_ack => {}
        // As in Kafka, this limit returns nothing, and any other at least one batch.
        None if request.max_bytes == 0 => sleep_until(limits.deadline).await,
        None => fetched = fetch(services, call, &consumer, limits).await,
    }
    // Only the first response of a session names partitions without news.
    fetched
        .retain(|_, outcome| epoch == OPENING_EPOCH || outcome.as_ref().map_or(true, |found| !found.ranges.is_empty()));
    Ok(response(services, call, fetched, acknowledged, request.batch_size)
        .with_throttle_time_ms(pause.map_or(0, throttle_ms))
        .with_acquisition_lock_timeout_ms(throttle_ms(services.shares.lock_duration(&consumer.group))))
}

fn limits(services: &Services, call: &Call<'_>, request: &ShareFetchRequest) -> Result<FetchLimits, Refusal> {
    let fields = [
        ("MaxBytes", request.max_bytes),
        ("MinBytes", request.min_bytes),
        ("MaxRecords", request.max_records),
        ("MaxWaitMs", request.max_wait_ms),
    ];
    if request.is_renew_ack && fields.iter().any(|(_, value)| *value != 0) {
        let wrong: String = fields
            .iter()
            .filter(|(_, value)| *value != 0)
            .map(|(name, _)| format!("{name} must be set to 0, "))
            .collect();
        return Err((ErrorCode::InvalidRequest, Some(format!("{wrong}if isRenewAck is true."))));
    }
    let of_quota =
        services.quotas.most_in_windows(QuotaKind::Fetch, call.identity()).and_then(|most| u32::try_from(most).ok());
    let bytes = u32::try_from(request.max_bytes)
        .unwrap_or(0)
        .min(services.config.answers.fetch_bytes_max)
        .min(of_quota.unwrap_or(u32::MAX));
    // The batches of a queue are always copied.
    let allowance = services.response_memory.budget(ResponseKind::ForConsumer).allowance();
    let bytes = bytes.min(u32::try_from(allowance).unwrap_or(u32::MAX));
    let mode = match request.share_acquire_mode {
        WHOLE_BATCHES => AcquireMode::WholeBatches,
        RECORD_LIMIT => AcquireMode::RecordLimit,
        mode => return Err((ErrorCode::InvalidRequest, Some(format!("ShareAcquireMode must be 0 or 1, not {mode}.")))),
    };
    Ok(FetchLimits {
        budget: FetchBudget { records: request.max_records.into(), bytes: bytes as usize, mode, has_batch: false },
        bytes_min: u32::try_from(request.min_bytes).unwrap_or(0).min(bytes),
        deadline: Instant::now() + milliseconds(request.max_wait_ms),
    })
}

/// The partitions that a request names, and the acknowledgements of those that have some.
fn take_partitions(request: &mut ShareFetchRequest) -> (Vec<PartitionId>, BTreeMap<PartitionId, Vec<AckBatch>>) {
    let (mut named, mut batches) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
    for topic in request.topics.drain(..) {
        for partition in topic.partitions {
            let id = (TopicId(topic.topic_id), PartitionIndex(partition.partition_index));
            named.push(id);
            for batch in partition.acknowledgement_batches {
                batches.entry(id).or_default().push((batch.first_offset, batch.last_offset, batch.acknowledge_types));
            }
        }
    }
    (named, batches)
}

async fn open_session(
    services: &Services,
    call: &Call<'_>,
    consumer: &ShareConsumer,
    has_acks: bool,
    deadline: Instant,
) -> Result<(), Refusal> {
    if has_acks {
        return Err((
            ErrorCode::InvalidRequest,
            Some("A request that opens a share session cannot have acknowledgements.".into()),
        ));
    }
    let opened = services.shares.open_session(consumer, call.client.peer, deadline).await;
    if opened == Err(SessionError::TooManySessions) {
        warn!(group = %consumer.group, member = %consumer.member, "refused a share consumer; raise group.share.max.share.sessions");
    }
    opened.map_err(session_refusal)
}

/// Charges bytes to the client's fetch quota. Returns how long it must pause, if it exceeds the quota.
fn charge(services: &Services, call: &Call<'_>, bytes: u64) -> Option<Duration> {
    services.quotas.record(QuotaKind::Fetch, call.identity(), bytes, services.clock.now())
}

async fn fetch(
    services: &Services,
    call: &Call<'_>,
    consumer: &ShareConsumer,
    mut limits: FetchLimits,
) -> Outcomes<AcquiredRecords> {
    let (mut outcomes, mut found, mut partitions) = (Outcomes::new(), Vec::new(), Vec::new());
    for id in &services.shares.rotate_session(consumer, &limits) {
        match find_partition(services, call, *id) {
            Ok(partition) => {
                found.push(*id);
                partitions.push(partition);
            }
            Err(refusal) => drop(outcomes.insert(*id, Err(refusal))),
        }
    }
    // A client must learn soon that a leader has moved. Other errors may last, and must not make it fetch without a pause.
    if outcomes.values().any(|outcome| matches!(outcome, Err((ErrorCode::NotLeaderOrFollower, _)))) {
        limits.deadline = Instant::now();
    }
    let results = services.shares.fetch(consumer, &partitions, limits).await;
    let bytes_of = |result: &Result<AcquiredRecords, _>| {
        result.iter().flat_map(|found| &found.batches).map(|batch| batch.len() as u64).sum()
    };
    let sent: Vec<(&Arc<Partition>, u64)> = partitions.iter().zip(results.iter().map(bytes_of)).collect();
    for (partition, bytes) in &sent {
        partition.usage().fetched.add(1);
        partition.usage().sent_bytes.add(*bytes);
    }
    let bytes = sent.iter().map(|(_, bytes)| bytes).sum();
    let by_topic = || sent.iter().map(|(partition, bytes)| (&partition.topic_partition().topic, *bytes));
    call.client.activity.record(TopicAccess::Reads, call.received_at, call.client_id, bytes, by_topic);
    if services.quotas.has(QuotaKind::Fetch) {
        // The next request pays for it, after its acknowledgements.
        charge(services, call, bytes);
    }
    outcomes
        .extend(found.into_iter().zip(results.into_iter().map(|result| result.map_err(|error| share_refusal(&error)))));
    outcomes
}

fn response(
    services: &Services,
    call: &Call<'_>,
    mut fetched: Outcomes<AcquiredRecords>,
    acknowledged: Outcomes<()>,
    batch_size: i32,
) -> ShareFetchResponse {
    for id in acknowledged.keys() {
        fetched.entry(*id).or_insert_with(|| Ok(AcquiredRecords::default()));
    }
    let mut leaders = Leaders::default();
    let partitions = fetched.into_iter().map(|(id, outcome)| {
        let (code, message) = code_and_message(&outcome);
        let (ack_code, ack_message) = acknowledged.get(&id).map(code_and_message).unwrap_or_default();
        let AcquiredRecords { mut batches, ranges } = outcome.unwrap_or_default();
        let mut data = PartitionData::default()
            .with_partition_index(id.1.0)
            .with_error_code(code)
            .with_error_message(message)
            .with_acknowledge_error_code(ack_code)
            .with_acknowledge_error_message(ack_message)
            .with_records(Some(if batches.len() == 1 { batches.remove(0) } else { Bytes::from(batches.concat()) }))
            .with_acquired_records(joined(ranges, batch_size));
        if let Some(leader) = other_leader(services, call, id, code, &mut leaders) {
            (data.current_leader.leader_id, data.current_leader.leader_epoch) = (leader.leader_id, leader.leader_epoch);
        }
        (id, data)
    });
    let topics = by_topic(partitions).into_iter();
    let topics = topics
        .map(|(id, partitions)| ShareFetchableTopicResponse::default().with_topic_id(id).with_partitions(partitions));
    let endpoints = leaders.endpoints().into_iter().map(|node| {
        let endpoint = NodeEndpoint::default().with_node_id(BrokerId(node.node_id)).with_host(text(node.host));
        endpoint.with_port(node.port).with_rack(node.rack.map(text))
    });
    ShareFetchResponse::default().with_responses(topics.collect()).with_node_endpoints(endpoints.collect())
}

/// Joins adjacent ranges with the same delivery count, until they have `batch_size` records.
fn joined(ranges: Vec<AcquiredRange>, batch_size: i32) -> Vec<response::AcquiredRecords> {
    let mut joined: Vec<response::AcquiredRecords> = Vec::new();
    for AcquiredRange { offsets, deliveries } in ranges {
        let has_room = |last: &response::AcquiredRecords| {
            batch_size <= 0 || last.last_offset - last.first_offset + 1 < batch_size.into()
        };
        match joined.last_mut() {
            Some(last)
                if (last.last_offset + 1, last.delivery_count) == (offsets.start.0, deliveries) && has_room(last) =>
            {
                last.last_offset = offsets.end.0 - 1;
            }
            _ => {
                let range = response::AcquiredRecords::default()
                    .with_first_offset(offsets.start.0)
                    .with_last_offset(offsets.end.0 - 1);
                joined.push(range.with_delivery_count(deliveries));
            }
        }
    }
    joined
}
