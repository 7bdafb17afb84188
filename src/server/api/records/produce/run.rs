//! Checks the batches of a run of Produce requests.
//!
//! Invariants:
//! * batches are appended when the whole run is checked. They are appended earlier if 8 MiB were recompressed (the size of the requests
//!   does not limit this), if the run moves to a blocking thread, or if a request begins a transaction;
//! * a request that is appended in part is always finished in the same run;
//! * a request that must wait ends the run. After the wait it is parsed again, because its bytes may have moved; every other request
//!   is parsed once.

use super::VERSION_ZSTD;
use super::append::{CheckedBatch, append, count_rejected};
use super::blocked::{Blocked, VerifiedPartitions, Waited};
use super::recompression::Allowance;
use crate::api::errors::{invalid_batch, lookup_error};
use crate::api::records::leaders::find_topic;
use crate::api::{Call, RequestError, Services};
use crate::config::{CompressedBatches, LogConfig};
use crate::contracts::{Knowledge, Suspect};
use crate::coordinator::transaction::TransactionError;
use crate::partition::{Acks, HostedTopic, HostedTopics, LeaderBatch, Partition, TransactionRole};
use crate::record::{self, BatchInfo, Compression, InvalidBatch, RecordObserver, Rules, Strictness};
use crate::refusals::Cause;
use crate::runtime::logging::debug;
use crate::security::{Operation, Resource};
use crate::types::{PartitionIndex, TimestampMs};
use crate::wire::produce::{self, Explanation, PartitionResponse};
use crate::wire::{ErrorCode, TopicRef};
use arc_swap::Guard;
use std::borrow::Cow;
use std::ops::Range;
use std::sync::Arc;
use std::time::Instant;

/// The client id that may write to internal topics (`AdminUtils.ADMIN_CLIENT_ID`).
const ADMIN_CLIENT: &str = "__admin_client";
/// How many recompressed bytes a run holds before it appends them; one more batch may exceed this.
const RECOMPRESSED_BYTES_MAX: usize = 8 << 20;
/// How many invalid records the responses of a run list. A compressed record takes about two bytes, and its message a hundred times that.
const RECORD_ERRORS_MAX: usize = 10_000;

/// A request whose batches are checked.
pub(super) struct CheckedRequest<'a> {
    pub(super) call: &'a Call<'a>,
    pub(super) acks: i16,
    pub(super) timeout_ms: i32,
    /// Its part of the run's partitions.
    pub(super) partitions: Range<usize>,
    /// Its part of the run's batches.
    pub(super) batches: Range<usize>,
}

/// A run of requests that are checked, and appended together.
pub(super) struct Run<'a> {
    pub(super) services: &'a Services,
    /// The request that is being checked.
    pub(super) call: &'a Call<'a>,
    pub(super) transactional_id: Option<&'a str>,
    pub(super) hosted: &'a HostedTopics,
    pub(super) now: TimestampMs,
    pub(super) allowance: Allowance,
    /// The topic of the last batch. Batches of one topic are usually adjacent.
    topic: Option<(TopicRef<'a>, Result<&'a HostedTopic, ErrorCode>)>,
    /// The partition of the last batch, if it belongs to that topic.
    pub(super) target: Option<Target<'a>>,
    /// The batches that passed the checks.
    pub(super) batches: Vec<CheckedBatch<'a>>,
    /// How many of them, from the front, are appended.
    pub(super) appended: usize,
    /// How many of them belong to the requests before the current one.
    earlier_batches: usize,
    /// Those that have not passed a contract with `report`, each with its position.
    pub(super) suspects: Vec<(usize, Suspect)>,
    /// What the current request has got from a wait for `_schemas`.
    pub(super) knowledge: Option<Knowledge>,
    /// The size of copies held by batches that are not appended yet: recompressed or corrected ones.
    copied_bytes: usize,
    /// The number of invalid records that were found.
    record_errors: usize,
    /// The verified partitions of the next request.
    pub(super) verified: &'a mut Option<VerifiedPartitions>,
    /// The positions of partitions in which the current request begins a transaction.
    pub(super) verified_roles: Vec<(usize, Result<TransactionRole, TransactionError>)>,
    /// Why the run ended before the next request.
    pub(super) blocked: Option<Blocked>,
}

pub(super) struct Target<'a> {
    index: i32,
    pub(super) partition: &'a Arc<Partition>,
    config: Guard<Arc<LogConfig>>,
    pub(super) is_internal: bool,
}

/// How far a request was checked.
pub(super) enum CheckOutcome {
    /// Every batch is checked, or its partition has an error.
    Done,
    /// All partitions have an error.
    Rejected,
    /// Not all batches could be checked.
    Stopped(Stopped),
}

/// Why a request cannot be checked on this thread, or not yet.
pub(super) enum Stopped {
    /// The request must wait.
    Blocked(Blocked),
    /// The batch of the partition at `at`, and all behind it, must be checked on a blocking thread.
    TooLargeForWorker { at: usize },
}

/// Why a batch is not appended.
pub(super) enum Unfit {
    /// The response, and the cause if a retry cannot succeed.
    Rejected(PartitionResponse, Option<Cause>),
    Stopped(Stopped),
}

impl Unfit {
    #[cold]
    pub(super) fn rejected(code: ErrorCode, message: Option<String>) -> Unfit {
        Unfit::Rejected(PartitionResponse::error(code.code()).explained(message), lasting_cause(code))
    }
}

impl<'a> Run<'a> {
    pub(super) fn new(
        services: &'a Services,
        frames: &'a [(Call<'a>, &'a [u8])],
        hosted: &'a HostedTopics,
        allowance: Allowance,
        Waited { verified, knowledge }: &'a mut Waited,
    ) -> Run<'a> {
        Run {
            services,
            call: &frames[0].0,
            transactional_id: None,
            hosted,
            now: services.clock.now(),
            allowance,
            topic: None,
            target: None,
            batches: Vec::with_capacity(frames.len()),
            appended: 0,
            earlier_batches: 0,
            suspects: Vec::new(),
            knowledge: *knowledge,
            copied_bytes: 0,
            record_errors: 0,
            verified,
            verified_roles: Vec::new(),
            blocked: None,
        }
    }

    /// Parses requests and checks their batches, up to the first request that must wait.
    ///
    /// # Errors
    /// [`RequestError`]: a request is malformed. Those before it are checked.
    #[inline(always)]
    pub(super) fn check_all(
        &mut self,
        frames: &'a [(Call<'a>, &'a [u8])],
        partitions: &mut Vec<produce::Partition<'a>>,
        requests: &mut Vec<CheckedRequest<'a>>,
    ) -> Result<(), RequestError> {
        for (position, (call, body)) in frames.iter().enumerate() {
            let (partitions_from, batches_from) = (partitions.len(), self.batches.len());
            let produce::Request { transactional_id, acks, timeout_ms } =
                produce::Request::parse(call.version, body, partitions)?;
            (self.call, self.transactional_id) = (call, transactional_id);
            self.earlier_batches = batches_from;
            let mut progress = match transactional_id {
                Some(id) => self.verify_transaction(id, partitions, partitions_from),
                None => CheckOutcome::Done,
            };
            if matches!(progress, CheckOutcome::Done) {
                progress = self.check_request(acks, partitions, partitions_from);
            }
            let (partitions_to, batches_to) = (partitions.len(), self.batches.len());
            requests.push(CheckedRequest {
                call,
                acks,
                timeout_ms,
                partitions: partitions_from..partitions_to,
                batches: batches_from..batches_to,
            });
            if let CheckOutcome::Stopped(reason) = progress {
                return self.leave_worker(reason, &frames[position + 1..], partitions, requests);
            }
            if transactional_id.is_some() {
                *self.verified = None;
            }
            self.knowledge = None;
        }
        Ok(())
    }

    /// Ends the run before the last request, or finishes this request and those in `frames` on a blocking thread.
    #[cold]
    fn leave_worker(
        &mut self,
        reason: Stopped,
        frames: &'a [(Call<'a>, &'a [u8])],
        partitions: &mut Vec<produce::Partition<'a>>,
        requests: &mut Vec<CheckedRequest<'a>>,
    ) -> Result<(), RequestError> {
        let blocked = match reason {
            Stopped::Blocked(blocked) => blocked,
            Stopped::TooLargeForWorker { at } => match self.services.recompression.try_take() {
                Some(permit) => {
                    return permit.run_blocking(|| self.continue_blocking(at, frames, partitions, requests));
                }
                None => Blocked::Recompression,
            },
        };
        let request = requests.pop().expect("the request was just added");
        self.batches.truncate(request.batches.start);
        self.suspects.retain(|(position, _)| *position < request.batches.start);
        self.blocked = Some(blocked);
        Ok(())
    }

    /// Finishes the last request from the partition at `at` on, and then the requests in `frames`.
    fn continue_blocking(
        &mut self,
        at: usize,
        frames: &'a [(Call<'a>, &'a [u8])],
        partitions: &mut Vec<produce::Partition<'a>>,
        requests: &mut Vec<CheckedRequest<'a>>,
    ) -> Result<(), RequestError> {
        // The batches that are already checked need not wait for the recompression of the others.
        let end = if self.may_wait_for_contract(&partitions[at..]) { self.earlier_batches } else { self.batches.len() };
        self.append_up_to(end, partitions);
        self.allowance = Allowance::BlockingThread;
        let request = requests.last_mut().expect("the request was just added");
        if let CheckOutcome::Stopped(reason) = self.check_request(request.acks, partitions, at) {
            return self.leave_worker(reason, frames, partitions, requests);
        }
        request.batches.end = self.batches.len();
        *self.verified = None;
        self.knowledge = None;
        let checked = self.check_all(frames, partitions, requests);
        self.append(partitions);
        checked
    }

    /// Checks the batches of a request, from the partition at `from` on.
    #[inline(always)]
    fn check_request(&mut self, acks: i16, partitions: &mut [produce::Partition<'a>], from: usize) -> CheckOutcome {
        self.batches.reserve(partitions.len() - from);
        for at in from..partitions.len() {
            match self.check(acks, at, &partitions[at]) {
                Ok(()) => {}
                Err(Unfit::Rejected(answer, cause)) => self.reject(&mut partitions[at], answer, cause),
                Err(Unfit::Stopped(reason)) => return CheckOutcome::Stopped(reason),
            }
            // A worker thread recompresses far less than this.
            if self.copied_bytes > RECOMPRESSED_BYTES_MAX && !matches!(self.allowance, Allowance::Worker { .. }) {
                let can_wait = self.knowledge.is_none() && !self.is_appended_in_part();
                if can_wait && self.may_wait_for_contract(&partitions[at + 1..]) {
                    return CheckOutcome::Stopped(self.wait_for_schemas());
                }
                self.append(partitions);
            }
        }
        CheckOutcome::Done
    }

    #[cold]
    fn reject(&mut self, data: &mut produce::Partition<'a>, mut answer: PartitionResponse, cause: Option<Cause>) {
        if let Some(explanation) = &mut answer.explanation {
            self.record_errors += explanation.record_errors.len();
            if self.record_errors > RECORD_ERRORS_MAX {
                explanation.record_errors = Vec::new();
            }
        }
        let (code, peer) = (answer.error_code, self.call.client.peer);
        let reason = answer.explanation.as_ref().and_then(|explanation| explanation.message.as_deref());
        match data.topic {
            TopicRef::Name(topic) => {
                debug!(topic, partition = data.index, error = code, reason, %peer, "rejected batch")
            }
            TopicRef::Id(id) => {
                debug!(topic_id = ?id, partition = data.index, error = code, reason, %peer, "rejected batch")
            }
        }
        if let Some(target) = self.target.as_ref().filter(|target| target.index == data.index) {
            count_rejected(target.partition, code, data.records);
            if let Some((cause, detail)) = cause.zip(answer.explanation.as_deref().and_then(detail)) {
                let topic = target.partition.topic_partition().topic.as_str();
                self.call.record_refusal(Resource::Topic(topic), cause, detail);
            }
        }
        data.answer = answer;
    }

    /// Checks one batch, and queues it for appending.
    #[inline(always)]
    fn check(&mut self, acks: i16, at: usize, data: &produce::Partition<'a>) -> Result<(), Unfit> {
        let acks = match acks {
            0 => Acks::None,
            1 => Acks::Leader,
            -1 => Acks::All,
            _ => return Err(Unfit::rejected(ErrorCode::InvalidRequiredAcks, None)),
        };
        self.find(data).map_err(|code| Unfit::rejected(code, None))?;
        let Some(Target { partition, config, is_internal, .. }) = &self.target else {
            unreachable!("the partition was just found")
        };
        if *is_internal && self.call.client_id != Some(ADMIN_CLIENT) {
            let text = format!("Cannot append to internal topic {}", partition.topic_partition().topic);
            return Err(Unfit::rejected(ErrorCode::InvalidTopicException, Some(text)));
        }
        let Some(bytes) = data.records else {
            return Err(Unfit::rejected(ErrorCode::InvalidRecord, Some("The record set is null.".into())));
        };
        if let Some(contract) = config.contract {
            return self.check_with_contract((at, acks), bytes, contract);
        }
        let (bytes, info) = self.validate(at, bytes, None)?;
        self.queue(at, acks, bytes, &info)
    }

    /// Validates a batch for the target, and returns it as it is to be stored.
    #[inline(always)]
    pub(super) fn validate(
        &mut self,
        at: usize,
        bytes: &'a [u8],
        observer: Option<&dyn RecordObserver>,
    ) -> Result<(Cow<'a, [u8]>, BatchInfo), Unfit> {
        let Some(Target { partition, config, .. }) = &self.target else { unreachable!("the partition was found") };
        let mut rules = Rules {
            message_bytes_max: config.message_bytes_max,
            record_bytes_max: config.record_bytes_max,
            timestamp_type: config.timestamp_type,
            timestamp_before_max: config.timestamp_before_max,
            timestamp_after_max: config.timestamp_after_max,
            now: self.now,
            strictness: Strictness::Full,
            compacted: config.compaction.map(|_| partition.topic_partition()),
            observer,
        };
        match config.compression {
            Some(codec) if record::must_recompress(bytes, codec) => {
                check_codec(self.call.version, &BatchInfo::parse_header(bytes).expect("the batch has a codec"))?;
                let plain_bytes = (record::batch_codec(bytes) == Some(Compression::None)).then_some(bytes.len());
                if !self.allowance.take(plain_bytes) {
                    return Err(Unfit::Stopped(Stopped::TooLargeForWorker { at }));
                }
                let (bytes, info) = record::recompress(bytes, &rules, codec).map_err(|e| invalid(&e))?;
                Ok((bytes.into(), info))
            }
            Some(_) | None => {
                let sampler = &self.call.client.sampler;
                if self.services.config.compressed_batches == CompressedBatches::Header {
                    rules.strictness = sampler.next_strictness(bytes);
                }
                match &record::validate_produced(bytes, &rules) {
                    Ok(info) => {
                        check_codec(self.call.version, info)?;
                        let bytes = record::corrected(bytes, info);
                        if let Cow::Owned(_) = bytes {
                            sampler.record_fault();
                        }
                        Ok((bytes, *info))
                    }
                    Err(e) => {
                        sampler.record_rejection(e);
                        Err(invalid(e))
                    }
                }
            }
        }
    }

    /// The partition of the batch that is being checked.
    pub(super) fn target_partition(&self) -> &'a Arc<Partition> {
        self.target.as_ref().expect("the partition was found").partition
    }

    /// Whether batches of the current request are appended, so that it can no longer wait.
    pub(super) fn is_appended_in_part(&self) -> bool {
        self.appended > self.earlier_batches
    }

    /// Queues a checked batch for appending.
    #[inline(always)]
    pub(super) fn queue(&mut self, at: usize, acks: Acks, bytes: Cow<'a, [u8]>, info: &BatchInfo) -> Result<(), Unfit> {
        let Some(Target { partition, config, .. }) = &self.target else { unreachable!("the partition was found") };
        check_size(info, partition, config)?;
        let mut batch = LeaderBatch::new(bytes, *info);
        if info.attributes.is_transactional() {
            batch.role = self.transactional_role(at)?;
        }
        if let Cow::Owned(bytes) = &batch.bytes {
            self.copied_bytes += bytes.len();
        }
        self.batches.push(CheckedBatch { at, partition, acks, batch, end: None });
        Ok(())
    }

    /// Finds the partition of a batch, and makes it the target.
    #[inline(always)]
    pub(super) fn find(&mut self, data: &produce::Partition<'a>) -> Result<(), ErrorCode> {
        if self.topic.as_ref().is_none_or(|(topic, _)| *topic != data.topic) {
            let found = find_topic(self.call, self.hosted, data.topic, Operation::Write);
            self.topic = Some((data.topic, found));
            self.target = None;
        }
        if self.target.as_ref().is_none_or(|target| target.index != data.index) {
            let (_, topic) = self.topic.as_ref().expect("the topic was just looked up");
            let topic = (*topic)?;
            let partition = topic.partition(PartitionIndex(data.index)).map_err(lookup_error)?;
            // All partitions of a topic have the same settings.
            let config = self.target.take().map_or_else(|| partition.config(), |target| target.config);
            let is_internal = topic.name.is_internal();
            self.target = Some(Target { index: data.index, partition, config, is_internal });
        }
        Ok(())
    }

    /// Whether there are checked batches that are not appended yet.
    pub(super) fn has_pending_batches(&self) -> bool {
        self.appended < self.batches.len()
    }

    /// Appends the checked batches, and fills in the response of their partitions.
    #[inline(always)]
    pub(super) fn append(&mut self, partitions: &mut [produce::Partition<'a>]) {
        self.append_up_to(self.batches.len(), partitions);
    }

    #[inline(always)]
    fn append_up_to(&mut self, end: usize, partitions: &mut [produce::Partition<'a>]) {
        if self.appended >= end {
            return;
        }
        let since = Instant::now();
        let appended = std::mem::replace(&mut self.appended, end)..end;
        append(&mut self.batches[appended.clone()], partitions, self.now);
        self.services.append_speed.record(since, Instant::now());
        if !self.suspects.is_empty() {
            self.report_suspects();
        }
        if std::mem::take(&mut self.copied_bytes) > 0 {
            self.batches[appended].iter_mut().for_each(|checked| checked.batch.bytes = Cow::Borrowed(&[]));
        }
    }
}

/// The cause of a rejection that the producer cannot overcome by a retry.
fn lasting_cause(code: ErrorCode) -> Option<Cause> {
    match code {
        ErrorCode::MessageTooLarge => Some(Cause::TooLarge),
        ErrorCode::RecordListTooLarge => Some(Cause::LargerThanSegment),
        ErrorCode::InvalidTimestamp => Some(Cause::InvalidTimestamp),
        ErrorCode::InvalidRecord | ErrorCode::CorruptMessage | ErrorCode::UnsupportedCompressionType => {
            Some(Cause::InvalidBatch)
        }
        _ => None,
    }
}

/// The most specific message of a rejection.
fn detail(explanation: &Explanation) -> Option<&str> {
    let of_record = explanation.record_errors.iter().find_map(|(_, message)| message.as_deref());
    of_record.or(explanation.message.as_deref())
}

/// Rejects codecs that the version of the request does not allow.
fn check_codec(version: i16, info: &BatchInfo) -> Result<(), Unfit> {
    if version < VERSION_ZSTD && info.attributes.compression() == Ok(Compression::Zstd) {
        let message = format!("Produce requests with version {version} are not allowed to use ZStandard compression");
        return Err(Unfit::rejected(ErrorCode::UnsupportedCompressionType, Some(message)));
    }
    Ok(())
}

/// Rejects a batch that is larger than a segment. The append would reject all batches of the partition with it.
fn check_size(info: &BatchInfo, partition: &Partition, config: &LogConfig) -> Result<(), Unfit> {
    if info.size_bytes <= config.segment_bytes {
        return Ok(());
    }
    let message = format!(
        "Message batch size is {} bytes in append to partition {}, which exceeds the maximum configured segment size of {}.",
        info.size_bytes,
        partition.topic_partition(),
        config.segment_bytes
    );
    Err(Unfit::rejected(ErrorCode::RecordListTooLarge, Some(message)))
}

#[cold]
fn invalid(e: &InvalidBatch) -> Unfit {
    let record_errors = e.records().iter().map(|r| (r.index, Some(r.message.clone()))).collect();
    let explanation = Explanation { record_errors, message: Some(e.to_string()), current_leader: None };
    let code = invalid_batch(e);
    let response =
        PartitionResponse { explanation: Some(Box::new(explanation)), ..PartitionResponse::error(code.code()) };
    Unfit::Rejected(response, if e.lacks_key() { Some(Cause::MissingKey) } else { lasting_cause(code) })
}
