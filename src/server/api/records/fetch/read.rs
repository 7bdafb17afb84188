//! Reads the partitions of a Fetch request once.
//!
//! Invariants: worker threads read only from memory. If data must come from the disk, a blocking thread reads it, given a permit.
//! Batches that are copied instead of sent from their file are charged to a budget, and the reading ends early when that is spent.

use super::super::leaders::{find_topic, find_topic_for_broker};
use super::preferred_read_replica::{VERSION_RACK, preferred_read_replica, rack_of};
use super::throttle;
use crate::api::errors::{lookup_error, read_error};
use crate::api::{Call, Services, milliseconds};
use crate::context::fetch_sessions::{Context, Key, SessionPartition};
use crate::context::response_memory::{FREE_BYTES, ResponseBudget, ResponseCharge, ResponseKind};
use crate::metadata::ClusterImage;
use crate::partition::{
    Bound, Fetcher, HostedTopic, HostedTopics, Minimum, Partition, Read, ReadError, ReadOutcome, Replica, SessionWait,
    Slice,
};
use crate::quota::QuotaKind;
use crate::runtime::ReadMode;
use crate::security::{Operation, Resource};
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, PartitionIndex, TopicName};
use crate::wire::ErrorCode;
use crate::wire::fetch::{Request, TopicKey};
use std::sync::Arc;
use tokio::time::Instant;

const VERSION_STORAGE_ERROR: i16 = 6;
const READ_COMMITTED: i8 = 1;
const CONSUMER: i32 = -1;
/// Kafka's replica id for debugging consumers. They read like other consumers.
const DEBUGGING_CONSUMER: i32 = -2;

/// The parameters of a request that apply to all its partitions.
pub(super) struct Limits {
    pub(super) version: i16,
    pub(super) is_follower: bool,
    /// Whether the read counts for quotas, rates and the list of clients. Those of followers and of a broker's console do not.
    pub(super) is_consumer: bool,
    /// The follower that fetches.
    pub(super) follower: Option<Fetcher>,
    /// The rack of a consumer that may be redirected to a follower.
    pub(super) rack: Option<Box<str>>,
    replica: Replica,
    pub(super) bound: Bound,
    pub(super) bytes_max: usize,
    pub(super) bytes_min: u32,
    pub(super) deadline: Instant,
}

impl Limits {
    pub(super) fn new(services: &Services, call: &Call<'_>, request: &Request) -> Limits {
        let bytes_max = u32::try_from(request.max_bytes).unwrap_or(0).min(services.config.answers.fetch_bytes_max);
        let wait = milliseconds(request.max_wait_ms);
        let is_follower = !matches!(request.replica_id, CONSUMER | DEBUGGING_CONSUMER);
        // Any client can send the field, so it needs the permission of a broker.
        let is_internal = request.is_internal && call.allows(Operation::ClusterAction, Resource::Cluster);
        let epoch = Some(BrokerEpoch(request.replica_epoch)).filter(|epoch| epoch.0 >= 0);
        let follower = Fetcher { id: BrokerId(request.replica_id), epoch };
        Limits {
            version: request.version,
            is_follower,
            is_consumer: !is_follower && !is_internal,
            follower: is_follower.then_some(follower),
            rack: rack_of(services, request).filter(|_| !is_follower),
            replica: if !is_follower && request.version >= VERSION_RACK { Replica::Any } else { Replica::Leader },
            bound: match request.isolation_level {
                _ if is_follower => Bound::LogEnd,
                READ_COMMITTED => Bound::LastStable,
                _ => Bound::HighWatermark,
            },
            bytes_max: bytes_max as usize,
            bytes_min: u32::try_from(request.min_bytes).unwrap_or(0).min(bytes_max),
            deadline: Instant::now() + wait,
        }
    }

    pub(super) fn response_kind(&self) -> ResponseKind {
        if self.is_follower { ResponseKind::ForFollower } else { ResponseKind::ForConsumer }
    }

    /// Limits the response to the bytes that the quota allows in all its windows together. A larger one could never be sent.
    pub(super) fn bound_by_quota(&mut self, services: &Services, call: &Call<'_>) {
        if !self.is_consumer {
            return;
        }
        let Some(most) = services.quotas.most_in_windows(QuotaKind::Fetch, call.identity()) else { return };
        self.bytes_max = self.bytes_max.min(usize::try_from(most).unwrap_or(usize::MAX));
        self.bytes_min = self.bytes_min.min(u32::try_from(self.bytes_max).unwrap_or(u32::MAX));
    }
}

pub(super) fn length(slice: &Slice) -> usize {
    usize::try_from(slice.length()).expect("the limit of a read fits into usize")
}

/// The result for one partition.
pub(super) struct FetchedPartition {
    /// The position of the partition in the session.
    pub(super) at: usize,
    pub(super) code: i16,
    pub(super) high_watermark: i64,
    pub(super) last_stable: i64,
    pub(super) log_start: i64,
    pub(super) slice: Option<Slice>,
    /// For a slice in memory, unless the response is still small.
    _charge: Option<ResponseCharge>,
    /// The producer id and first offset of aborted transactions among the records.
    pub(super) aborted: Vec<(i64, i64)>,
    /// The bytes that the client could read, within the partition's limit.
    pub(super) available: usize,
    /// The client has all records that it may read, and the partition needs no further fetches of it.
    pub(super) is_caught_up: bool,
    pub(super) diverging: Option<(i32, i64)>,
    /// The log start offset has moved beyond that of the follower since the last response. DeleteRecords may be waiting for it.
    has_new_start: bool,
    /// The follower from which the consumer should read.
    pub(super) preferred_replica: Option<BrokerId>,
    pub(super) partition: Option<Arc<Partition>>,
}

impl FetchedPartition {
    fn failed(at: usize, code: ErrorCode, partition: Option<Arc<Partition>>) -> FetchedPartition {
        let (high_watermark, last_stable, log_start) = (-1, -1, -1);
        FetchedPartition {
            at,
            code: code.code(),
            high_watermark,
            last_stable,
            log_start,
            slice: None,
            _charge: None,
            aborted: Vec::new(),
            available: 0,
            is_caught_up: false,
            diverging: None,
            has_new_start: false,
            preferred_replica: None,
            partition,
        }
    }

    pub(super) fn bytes(&self) -> usize {
        self.slice.as_ref().map_or(0, length)
    }

    /// The topic, and the number of bytes read.
    pub(super) fn topic_and_bytes(&self) -> Option<(&TopicName, u64)> {
        Some((&self.partition.as_ref()?.topic_partition().topic, self.bytes() as u64))
    }

    /// Counts the read.
    pub(super) fn count_read(&self) {
        let Some(partition) = &self.partition else { return };
        partition.usage().fetched.add(1);
        if self.code == ErrorCode::KafkaStorageError.code() {
            partition.usage().fetches_failed.add(1);
        }
    }

    /// Counts the bytes that are sent.
    pub(super) fn count_sent(&self) {
        if let Some(partition) = self.partition.as_ref().filter(|_| self.slice.is_some()) {
            partition.usage().sent_bytes.add(self.bytes() as u64);
        }
    }

    /// Whether the response must not wait for more records.
    pub(super) fn is_urgent(&self) -> bool {
        self.code != 0 || self.diverging.is_some() || self.has_new_start || self.preferred_replica.is_some()
    }
}

/// The data must be read from the disk.
#[derive(Debug)]
struct NotInMemory;

/// Reads the partitions that are due once: on the worker thread if all data is in memory, otherwise on a blocking thread.
pub(super) async fn read_once(
    services: &Services,
    call: &Call<'_>,
    limits: &Limits,
    context: &Context,
) -> Vec<FetchedPartition> {
    let read_all = |read_mode| read_all(services, call, limits, context, read_mode);
    match read_all(ReadMode::Memory) {
        Ok(found) => found,
        Err(NotInMemory) => {
            let permit = services.cold_reads.take().await;
            permit.run_blocking(|| read_all(ReadMode::Disk)).expect("a read from the disk finds all data")
        }
    }
}

/// Reads the partitions that are due, in the order of the response.
fn read_all(
    services: &Services,
    call: &Call<'_>,
    limits: &Limits,
    context: &Context,
    read_mode: ReadMode,
) -> Result<Vec<FetchedPartition>, NotInMemory> {
    let hosted = services.partitions.hosted();
    let due = context.due();
    let count = due.map_or(context.partition_count(), |due| due.positions.len());
    let image = (limits.follower.is_some() || limits.rack.is_some()).then(|| services.image());
    let is_throttled = limits.follower.is_some() && throttle::is_rate_exceeded(services);
    let budget = services.response_memory.budget(limits.response_kind());
    let mut reader = Reader {
        services,
        call,
        hosted: &hosted,
        image,
        limits,
        read_mode,
        is_throttled,
        wait: due.map(|due| &due.wait),
        topic: None,
        bytes_left: limits.bytes_max,
        budget,
        copied_bytes: 0,
        copied_bytes_max: budget.allowance(),
        is_first: true,
    };
    // `collect` into a `Result` would not reserve the memory in advance.
    let mut found = Vec::with_capacity(count);
    for i in 0..count {
        let at = due.map_or(i, |due| due.positions[i]);
        let (key, known) = context.partition(at);
        found.push(reader.read(at, key, known)?);
    }
    Ok(found)
}

struct Reader<'a> {
    services: &'a Services,
    call: &'a Call<'a>,
    hosted: &'a HostedTopics,
    /// The metadata, for followers and for consumers that may be redirected to them.
    image: Option<Arc<ClusterImage>>,
    limits: &'a Limits,
    read_mode: ReadMode,
    /// Whether the follower must wait for data of throttled replicas.
    is_throttled: bool,
    /// The session, if it already existed.
    wait: Option<&'a SessionWait>,
    /// The topic of the last partition. Partitions of one topic are usually adjacent.
    topic: Option<(&'a TopicKey, Result<&'a HostedTopic, ErrorCode>)>,
    bytes_left: usize,
    budget: &'a Arc<ResponseBudget>,
    copied_bytes: usize,
    copied_bytes_max: usize,
    is_first: bool,
}

impl<'a> Reader<'a> {
    fn read(
        &mut self,
        at: usize,
        (topic, index): &'a Key,
        known: &SessionPartition,
    ) -> Result<FetchedPartition, NotInMemory> {
        if self.topic.as_ref().is_none_or(|(known, _)| *known != topic) {
            let found = match self.limits.is_follower {
                false => find_topic(self.call, self.hosted, topic.as_ref(), Operation::Read),
                true => find_topic_for_broker(self.call, self.hosted, topic.as_ref()),
            };
            self.topic = Some((topic, found));
        }
        let (_, found) = self.topic.as_ref().expect("the topic was just looked up");
        let partition = found.and_then(|topic| topic.partition(PartitionIndex(*index)).cloned().map_err(lookup_error));
        match partition {
            Ok(partition) => self.read_partition(at, partition, known),
            Err(code) => Ok(self.failed(at, code, None)),
        }
    }

    fn charge(&mut self, bytes: usize) -> Option<ResponseCharge> {
        self.copied_bytes += bytes;
        let charge = (self.copied_bytes > FREE_BYTES).then(|| self.budget.charge(bytes))?;
        if self.budget.is_spent() {
            self.copied_bytes_max = 0;
        }
        Some(charge)
    }

    /// Whether a follower fetches with the epoch of an earlier registration, from before its last restart.
    fn is_outdated(&self, follower: Fetcher) -> bool {
        let known = self.image.as_ref().and_then(|image| image.brokers.get(&follower.id));
        known.zip(follower.epoch).is_some_and(|(broker, epoch)| epoch < broker.epoch)
    }

    /// A leader without proof serves the records that it has committed. What follows them is for its successor to say.
    #[inline]
    fn read_for_consumer(&self, partition: &Partition, read: &Read) -> Result<ReadOutcome, ReadError> {
        // The largest offset asks for the end of this very log.
        if !self.services.partitions.proof().is_complete()
            && self.limits.is_consumer
            && (partition.positions().bound(read.bound).offset.0..i64::MAX).contains(&read.from.0)
            && self.call.client.refuse_without_proof(partition)
        {
            return Err(ReadError::NotLeader);
        }
        partition.read(read).or_else(|e| match e {
            ReadError::Downloading => Ok(partition.no_records()),
            e => Err(self.consumer_error(e, partition, read)),
        })
    }

    /// Keeps a consumer from resetting its position because of a former leader, whose successor may have the offset. A reader that sends
    /// its last fetched epoch asks about this very log, and gets the error unchanged.
    #[cold]
    fn consumer_error(&self, error: ReadError, partition: &Partition, read: &Read) -> ReadError {
        let is_beyond_end = matches!(error, ReadError::OutOfRange { end, .. } if read.from > end);
        let may_exist = is_beyond_end
            && read.last_fetched_epoch.is_none()
            && partition.leadership().replicas.len() > 1
            && self.services.may_be_replaced();
        if may_exist { ReadError::NotLeader } else { error }
    }

    /// A failed partition, with an error code that the client's version understands. Old clients do not understand KAFKA_STORAGE_ERROR;
    /// NOT_LEADER_OR_FOLLOWER makes them look for another leader.
    fn failed(&self, at: usize, code: ErrorCode, partition: Option<Arc<Partition>>) -> FetchedPartition {
        let code = match code {
            ErrorCode::KafkaStorageError if self.limits.version < VERSION_STORAGE_ERROR => {
                ErrorCode::NotLeaderOrFollower
            }
            code => code,
        };
        FetchedPartition::failed(at, code, partition)
    }

    fn read_partition(
        &mut self,
        at: usize,
        partition: Arc<Partition>,
        known: &SessionPartition,
    ) -> Result<FetchedPartition, NotInMemory> {
        if let Some(wait) = self.wait {
            wait.watch(&partition, at, self.limits.bound);
        }
        let wanted = &known.wanted;
        let epoch = |epoch: i32, since: i16| (self.limits.version >= since && epoch >= 0).then_some(LeaderEpoch(epoch));
        let from = Offset(wanted.fetch_offset);
        let rack = self.image.as_ref().zip(self.limits.rack.as_deref());
        let preferred_replica =
            rack.and_then(|(image, rack)| preferred_read_replica(self.call, image, &partition, from, rack));
        let wanted_bytes = usize::try_from(wanted.max_bytes).unwrap_or(0).min(self.bytes_left);
        let memory_bytes = self.copied_bytes_max.saturating_sub(self.copied_bytes);
        let mut read = Read {
            from,
            current_epoch: epoch(wanted.current_leader_epoch, 9),
            last_fetched_epoch: epoch(wanted.last_fetched_epoch, 12),
            replica: self.limits.replica,
            bound: self.limits.bound,
            bytes_max: wanted_bytes.min(memory_bytes),
            minimum: if self.is_first { Minimum::OneBatch } else { Minimum::Nothing },
            read_mode: self.read_mode,
        };
        let is_late = |follower: Fetcher| self.is_throttled && throttle::must_wait(&partition, follower.id);
        let waits = self.limits.follower.is_some_and(is_late);
        if preferred_replica.is_some() || waits {
            (read.bytes_max, read.minimum) = (0, Minimum::Nothing);
        }
        let read = match self.limits.follower {
            None => self.read_for_consumer(&partition, &read),
            Some(follower) if self.is_outdated(follower) => Err(ReadError::NotLeader),
            Some(follower) => partition.read_for_follower(&read, follower, Offset(wanted.log_start_offset)),
        };
        let found = match read {
            Ok(ReadOutcome::NotInMemory) => return Err(NotInMemory),
            Ok(ReadOutcome::Records(read)) => {
                let bytes = read.slice.as_ref().map_or(0, length);
                let available = if waits { 0 } else { usize::try_from(read.available_bytes).unwrap_or(usize::MAX) };
                // Waiting for `min_bytes` would not make the response longer.
                let is_cut = available.min(wanted_bytes) > memory_bytes.max(bytes);
                self.bytes_left = self.bytes_left.saturating_sub(bytes);
                self.is_first &= bytes == 0;
                FetchedPartition {
                    at,
                    code: 0,
                    high_watermark: read.positions.high_watermark.offset.0,
                    last_stable: read.positions.last_stable.offset.0,
                    log_start: read.positions.log_start.0,
                    aborted: read.aborted.iter().map(|(producer, first)| (producer.0, first.0)).collect(),
                    _charge: matches!(read.slice, Some(Slice::Memory(_))).then(|| self.charge(bytes)).flatten(),
                    slice: read.slice,
                    available: if is_cut {
                        usize::MAX
                    } else {
                        available.min(usize::try_from(wanted.max_bytes).unwrap_or(0)).max(bytes)
                    },
                    is_caught_up: from >= read.positions.bound(self.limits.bound).offset
                        && !self.limits.follower.is_some_and(|follower| partition.needs_fetches_of(follower.id)),
                    diverging: None,
                    has_new_start: self.limits.is_follower
                        && known.log_start >= 0
                        && read.positions.log_start.0 > known.log_start.max(wanted.log_start_offset),
                    preferred_replica,
                    partition: Some(partition),
                }
            }
            Ok(ReadOutcome::Diverging(end, positions)) => FetchedPartition {
                at,
                code: 0,
                high_watermark: positions.high_watermark.offset.0,
                last_stable: positions.last_stable.offset.0,
                log_start: positions.log_start.0,
                slice: None,
                _charge: None,
                aborted: Vec::new(),
                available: 0,
                is_caught_up: false,
                diverging: Some((end.epoch.0, end.end.0)),
                has_new_start: false,
                preferred_replica: None,
                partition: Some(partition),
            },
            Err(e) => {
                if let ReadError::Failed(e) | ReadError::Corrupt(e) = &e {
                    let name = partition.topic_partition();
                    crate::runtime::logging::warn!(topic = %name.topic, partition = name.partition.0, error = %e, "could not read from log");
                }
                self.failed(at, read_error(&e), Some(partition))
            }
        };
        Ok(found)
    }
}
