//! Produce (key 0), versions 3–13.
//!
//! ApiVersions advertises it from version 0, because old versions of librdkafka require that (KAFKA-18659).
//!
//! Versions:
//! * 5: log start offset
//! * 7: zstd (KIP-110)
//! * 8: record errors (KIP-467)
//! * 10: current leader (KIP-951)
//! * 11: TRANSACTION_ABORTABLE
//! * 12: adds partitions to transactions (KIP-890)
//! * 13: topic ids
//!
//! The broker handles all Produce requests that a connection has received as one run: it checks every batch, appends the batches of
//! each partition together under one lock, and responds in order. If records are not replicated yet, or not synced yet where
//! `flush.messages` asks for it, the response is [delayed](DelayedProduce), and so are those behind it. The broker appends later requests in
//! the meantime.
//!
//! With `acks=0` there is no response. An error closes the connection, the only signal that Kafka has.
//!
//! Rare work ends a run, or takes it off the worker thread:
//! * a request that begins a transaction waits until the coordinator has verified its partitions (`transaction.rs`);
//! * batches that the topic's `compression.type` converts to another codec are recompressed on a blocking thread, unless they are
//!   small (`recompression.rs`);
//! * so are those of a topic with a contract, and a bad record waits for `_schemas` before it is refused (`contract.rs`);
//! * while the disk is slow, appends run on blocking threads (`append_speed.rs`).
//!
//! Source: `KafkaApis.handleProduceRequest`, `ReplicaManager.appendRecords`.

mod append;
mod blocked;
mod contract;
mod delayed;
mod recompression;
mod run;
mod transaction;

use super::leaders::Leaders;
use crate::api::finish::{Used, finish, is_limited};
use crate::api::{Call, RequestError, Services, TopicAccess, milliseconds, throttle_ms};
use crate::quota::QuotaKind;
use crate::wire::produce::{self, Head};
use crate::wire::{ApiKey, ErrorCode};
use append::CheckedBatch;
use blocked::Waited;
use delayed::Wait;
use recompression::Allowance;
use run::{CheckedRequest, Run};
use std::collections::VecDeque;
use std::time::Duration;
use tokio::time::Instant;

pub use blocked::{Blocked, Clearance};
pub use delayed::DelayedProduce;

/// The first version that allows zstd (KIP-110).
const VERSION_ZSTD: i16 = 7;
/// The first version whose clients abort a transaction on TRANSACTION_ABORTABLE.
const VERSION_ABORTABLE: i16 = 11;
/// The first version that adds the partitions of its batches to the transaction.
const VERSION_ADDS_PARTITIONS: i16 = 12;

/// How long a request without a timeout waits for the disk. In Kafka it succeeds, because the timeout applies only to followers.
const SYNC_TIMEOUT: Duration = Duration::from_secs(30);

/// The result of a run of Produce requests.
#[derive(Default)]
pub struct Handled {
    /// How many requests were handled.
    pub count: usize,
    /// How long the client must pause.
    pub pause: Option<Duration>,
    /// Why the next request was not handled.
    pub blocked: Option<Blocked>,
}

/// Handles a run of Produce requests, each with its body: checks and appends the batches, charges the client's quotas, and responds.
/// The run ends before a request that must wait. `clearance` contains what the first one has already waited for.
///
/// Responses go to `out`, or to `waiting` if they, or earlier ones, are delayed.
///
/// # Errors
/// [`RequestError`]: a request has no response, and the connection must be closed. The requests before it are handled.
pub fn handle(
    services: &Services,
    frames: &[(Call<'_>, &[u8])],
    clearance: &mut Clearance<'_>,
    out: &mut Vec<u8>,
    waiting: &mut VecDeque<DelayedProduce>,
) -> Result<Handled, RequestError> {
    let Clearance { permit, waited } = clearance;
    let disk = services.partitions.disk();
    // While the disk is stuck, partitions refuse records without touching it.
    let is_slow = (services.append_speed.is_slow() || disk.has_late_writes()) && !disk.is_stuck();
    if permit.is_none() && !is_slow {
        return handle_run(services, frames, waited, Allowance::WORKER, out, waiting);
    }
    let permit = permit.take().or_else(|| Some((services.append_speed.permits().try_take()?, Allowance::WORKER)));
    let Some((permit, allowance)) = permit else {
        return Ok(Handled { blocked: Some(Blocked::SlowDisk), ..Handled::default() });
    };
    permit.run_blocking(|| handle_run(services, frames, waited, allowance, out, waiting))
}

fn handle_run(
    services: &Services,
    frames: &[(Call<'_>, &[u8])],
    waited: &mut Waited,
    allowance: Allowance,
    out: &mut Vec<u8>,
    waiting: &mut VecDeque<DelayedProduce>,
) -> Result<Handled, RequestError> {
    let Some((first, _)) = frames.first() else { return Ok(Handled::default()) };
    let since = is_limited(services, first, QuotaKind::Produce).then(std::time::Instant::now);
    let hosted = services.partitions.hosted();
    let (mut partitions, mut requests) = (Vec::with_capacity(frames.len()), Vec::with_capacity(frames.len()));
    let mut run = Run::new(services, frames, &hosted, allowance, waited);
    let checked = run.check_all(frames, &mut partitions, &mut requests);
    run.append(&mut partitions);
    // A request that counts against a quota is alone in its run.
    let spent = since.map(|since| since.elapsed()).unwrap_or_default();
    let pause = requests.iter().filter_map(|request| finish(services, request.call, used(request), spent)).max();
    let bytes = run.batches.iter().map(|checked| u64::from(checked.batch.info.size_bytes)).sum();
    first.client.activity.record(TopicAccess::Writes, first.received_at, first.client_id, bytes, || {
        run.batches
            .iter()
            .map(|checked| (&checked.partition.topic_partition().topic, u64::from(checked.batch.info.size_bytes)))
    });
    let last = requests.len().saturating_sub(1);
    for (at, request) in requests.iter().enumerate() {
        let batches = &run.batches[request.batches.clone()];
        let leaders = name_leaders(services, request.call, &mut partitions, batches);
        for checked in batches.iter().filter(|checked| partitions[checked.at].answer.error_code == 0) {
            let Call { client, client_id, .. } = *request.call;
            services.producers.record(checked.partition.topic_id(), client, client_id, run.now);
        }
        let partitions = &partitions[request.partitions.clone()];
        partitions.iter().for_each(|partition| services.failures.record(ApiKey::Produce, partition.answer.error_code));
        if request.acks == 0 {
            if let Some(failed) = partitions.iter().find(|partition| partition.answer.error_code != 0) {
                return Err(RequestError::UnansweredError(failed.answer.error_code));
            }
            continue;
        }
        // Only the last response has a throttle time, as the client pauses after it.
        let pause = pause.filter(|_| at == last).unwrap_or_default();
        respond(request, &leaders, pause, partitions, batches, out, waiting);
    }
    let (count, blocked) = (requests.len(), run.blocked.take());
    drop(run);
    if count > 0 {
        waited.knowledge = None;
    }
    checked.map(|()| Handled { count, pause, blocked })
}

fn used(request: &CheckedRequest<'_>) -> Used {
    let bytes = request.call.bytes as u64;
    if request.acks == 0 { Used::ProducedUnanswered(bytes) } else { Used::Produced(bytes) }
}

fn respond(
    request: &CheckedRequest<'_>,
    leaders: &Leaders,
    pause: Duration,
    partitions: &[produce::Partition<'_>],
    batches: &[CheckedBatch<'_>],
    out: &mut Vec<u8>,
    waiting: &mut VecDeque<DelayedProduce>,
) {
    let Call { version, correlation_id, .. } = *request.call;
    let endpoints = leaders.endpoints();
    let head = Head { version, correlation_id, throttle_ms: throttle_ms(pause), node_endpoints: &endpoints };
    let must_wait = |checked: &CheckedBatch<'_>| {
        checked.end.is_some_and(|end| !checked.partition.is_acknowledged(end, checked.acks))
    };
    if waiting.is_empty() && !batches.iter().any(must_wait) {
        produce::encode(out, &head, partitions, |_| {});
        return;
    }
    let (mut encoded, mut errors_at) = (Vec::new(), Vec::with_capacity(partitions.len()));
    produce::encode(&mut encoded, &head, partitions, |error_at| errors_at.push(error_at));
    let wait = |checked: &CheckedBatch<'_>| {
        let position = checked.at - request.partitions.start;
        let error_at = errors_at[position];
        Some(Wait { partition: checked.partition.clone(), end: checked.end?, acks: checked.acks, position, error_at })
    };
    let waits = batches.iter().filter_map(wait).collect();
    let (since, received_at, request_bytes) = (Instant::now(), request.call.received_at, request.call.bytes);
    let has_no_followers = || batches.iter().all(|checked| checked.partition.leadership().isr.len() == 1);
    let is_unset = request.timeout_ms <= 0 && has_no_followers();
    let deadline = since + if is_unset { SYNC_TIMEOUT } else { milliseconds(request.timeout_ms) };
    waiting.push_back(DelayedProduce {
        waits,
        _counted: batches
            .iter()
            .filter(|checked| must_wait(checked))
            .find_map(|checked| checked.partition.count_waiting_request()),
        frame: encoded,
        deadline,
        has_failed: false,
        version,
        received_at,
        since,
        request_bytes,
    });
}

/// Names the current leader of partitions that this broker does not lead (KIP-951).
fn name_leaders(
    services: &Services,
    call: &Call<'_>,
    partitions: &mut [produce::Partition<'_>],
    batches: &[CheckedBatch<'_>],
) -> Leaders {
    let not_leader = ErrorCode::NotLeaderOrFollower.code();
    let mut leaders = Leaders::default();
    for checked in batches {
        let answer = &mut partitions[checked.at].answer;
        // Without proof, this broker cannot say who leads.
        if answer.error_code == not_leader && !call.client.refuse_without_proof(checked.partition) {
            let leader = leaders.name(services, call, checked.partition);
            answer.explanation.get_or_insert_default().current_leader = Some(leader);
        }
    }
    leaders
}
