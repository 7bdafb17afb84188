//! Applies the responses of the source to the local logs.
//!
//! Invariant: the checkpoint files are written once for all logs of a response that start again or get gaps.

use super::partition_copy::{Append, Interruption, PartitionCopy, Step};
use super::requests::{Ends, ListedEnds, Response};
use super::{Copier, Exchange, markers};
use crate::config::BrokerConfig;
use crate::mirror::link::Link;
use crate::mirror::plan::{TOMBSTONE_TIME_MIN, tombstone_retention};
use crate::mirror::problem::{Problem, StopCause};
use crate::partition::{FollowerTruncation, Truncation};
use crate::replication::Key;
use crate::runtime::logging::warn;
use crate::runtime::on_blocking_pool;
use crate::types::{PartitionIndex, TimestampMs, TopicPartition};
use crate::wire::ErrorCode;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::FetchResponse;
use std::time::Duration;
use tokio::time::Instant;

const FIRST_RETRY_PAUSE: Duration = Duration::from_millis(100);
const RETRY_PAUSE: Duration = Duration::from_secs(2);
/// The time for a stop to reach the metadata. Afterwards, the partition is compared again.
const STOP_PAUSE: Duration = Duration::from_secs(30);
/// How long an absent store delays an archive that skips no offsets.
const BUCKET_WAIT_MS_MAX: i64 = 10_000;
/// The pause after a small response that has completed its partitions. A fetch for each batch would cost both clusters more than its copy.
const LINGER: Duration = Duration::from_millis(10);
const SMALL_RESPONSE_BYTES: std::ops::Range<usize> = 1..1 << 20;
/// A mirror with a `rate` may catch up with this much unused time.
const BURST: Duration = Duration::from_millis(250);

impl Copier {
    pub(super) async fn handle_exchange(&mut self, Exchange { broker: id, sent_at, result }: Exchange) {
        let broker = self.brokers.entry(id).or_default();
        broker.is_busy = false;
        let (connection, response) = match result {
            Ok(exchanged) => exchanged,
            Err(problem) => return self.fail_broker(id, &problem),
        };
        broker.connection = Some(connection);
        let response = match response {
            Response::Located(located) => {
                // The source would omit the offsets of a partition that leaves the session and returns between two fetches.
                if located.iter().any(|(_, ends)| ends.is_ok()) {
                    broker.session.replace();
                }
                return located.into_iter().for_each(|(key, ends)| self.handle_ends(id, key, ends));
            }
            Response::Fetched(response) => response,
        };
        if let Ok(milliseconds @ 1..) = u64::try_from(response.throttle_time_ms) {
            broker.muted_until = Some(Instant::now() + Duration::from_millis(milliseconds));
            self.throttled_until = self.throttled_until.max(broker.muted_until);
        }
        let is_withheld = response.throttle_time_ms > 0 && response.responses.is_empty();
        broker.withheld_since = is_withheld.then(|| broker.withheld_since.unwrap_or_else(Instant::now));
        match response.error_code.err() {
            None => broker.session.complete(response.session_id),
            Some(ErrorCode::FetchSessionIdNotFound | ErrorCode::InvalidFetchSessionEpoch) => {
                return broker.session.reset();
            }
            Some(code) => return self.fail_broker(id, &code.into()),
        }
        // A throttled response is empty, whatever the partitions have.
        if response.throttle_time_ms <= 0 {
            broker.confirmed_at = Some(sent_at);
        }
        self.handle_fetch(id, &response, sent_at).await;
    }

    pub(super) fn handle_listing(&mut self, ListedEnds { sent_at, ends }: ListedEnds) {
        for (key, end) in ends {
            if let Some(copy) = self.copies.get_mut(&key) {
                copy.record_listed_end(end, sent_at);
            }
        }
    }

    fn fail_broker(&mut self, id: i32, problem: &Problem) {
        self.brokers.remove(&id);
        let keys = self.copies.iter().filter(|(_, copy)| copy.broker() == Some(id)).map(|(key, _)| *key);
        keys.collect::<Vec<_>>().into_iter().for_each(|key| self.interrupt(key, problem.clone().into()));
    }

    /// The partition for a response of this broker, unless it has changed since the request.
    fn find_requested(&mut self, broker: i32, key: Key) -> Option<&mut PartitionCopy> {
        self.mark_due(key, Some(broker));
        self.copies.get_mut(&key).filter(|copy| copy.is_requested && copy.broker() == Some(broker))
    }

    fn handle_ends(&mut self, broker: i32, key: Key, ends: Result<Ends, Problem>) {
        let now = self.link.local.now();
        let config = self.link.local.partitions.config();
        let Some(copy) = self.find_requested(broker, key) else { return };
        let located = ends.map_err(Interruption::from).and_then(|(source, last)| {
            copy.locate(source, last)?;
            check_bucket(copy, &config, now)
        });
        located.unwrap_or_else(|interruption| self.interrupt(key, interruption));
    }

    async fn handle_fetch(&mut self, broker: i32, response: &FetchResponse, sent_at: TimestampMs) {
        let now = self.link.local.now();
        let link = self.link.clone();
        let mut bytes = 0;
        let mut is_behind = false;
        let mut unprepared = Vec::new();
        for topic in &response.responses {
            let Some(id) = self.brokers.get(&broker).and_then(|broker| broker.local_topic(topic)) else { continue };
            for found in &topic.partitions {
                let is_first = bytes == 0;
                bytes += found.records.as_ref().map_or(0, |records| records.len());
                let key = (id, PartitionIndex(found.partition_index));
                let Some(copy) = self.find_requested(broker, key).filter(|copy| copy.step != Step::Locate) else {
                    continue;
                };
                let received = match copy.receive(found, now) {
                    Ok(Some(append)) if append.has_gaps || append.may_lack_markers || copy.missed().is_some() => {
                        Box::pin(bridge_gaps(&link, copy, append)).await.map(Some)
                    }
                    other => other,
                };
                match received {
                    Ok(None) => {}
                    Ok(Some(append)) if append.has_gaps || append.at != copy.end() => unprepared.push((key, append)),
                    Ok(Some(append)) => self.append(key, &append, sent_at),
                    // Only the first batch of a response may exceed the size limits (KIP-74).
                    Err(Interruption::Retry(Problem::Incomplete(_))) if !is_first => {}
                    Err(interruption) => self.interrupt(key, interruption),
                }
                is_behind |= self.copies.get(&key).is_some_and(|copy| copy.end().0 < found.high_watermark);
            }
        }
        self.pace(bytes);
        if let Some(broker) =
            self.brokers.get_mut(&broker).filter(|_| !is_behind && SMALL_RESPONSE_BYTES.contains(&bytes))
        {
            broker.muted_until = broker.muted_until.max(Some(Instant::now() + LINGER));
        }
        if unprepared.is_empty() {
            return;
        }
        let prepared = Box::pin(self.prepare_logs(&unprepared)).await;
        for (key, append) in &unprepared {
            match &prepared {
                Ok(()) => self.append(*key, append, sent_at),
                Err(problem) => self.interrupt(*key, problem.clone().into()),
            }
        }
    }

    /// Starts logs again at other offsets, and lets them have gaps.
    async fn prepare_logs(&mut self, appends: &[(Key, Append<'_>)]) -> Result<(), Problem> {
        let manager = self.link.local.partitions.clone();
        let mut restarts = Vec::new();
        for (key, append) in appends {
            let Some(copy) = self.copies.get_mut(key) else { continue };
            if append.at != copy.end() {
                let truncation = Truncation::FullyAndStartAt(append.at);
                restarts.push(FollowerTruncation { partition: copy.partition.clone(), epoch: copy.epoch, truncation });
            }
        }
        let mut errors = Vec::new();
        if !restarts.is_empty() {
            let manager = manager.clone();
            errors = on_blocking_pool(move || manager.truncate_followers(&restarts)).await;
        }
        let mut with_gaps = Vec::new();
        for (key, append) in appends {
            let replaced = manager.hosted().topic_by_id(key.0).and_then(|topic| topic.partition(key.1).ok().cloned());
            let Some((copy, replaced)) = self.copies.get_mut(key).zip(replaced) else { continue };
            with_gaps.extend(append.has_gaps.then(|| replaced.clone()));
            copy.partition = replaced;
        }
        let allowed = on_blocking_pool(move || manager.allow_gaps(&with_gaps)).await;
        errors.pop().map_or(allowed, |(_, error)| Err(error)).map_err(|error| Problem::Storage(error.to_string()))
    }

    fn append(&mut self, key: Key, Append { at, batches, .. }: &Append<'_>, sent_at: TimestampMs) {
        let Some(copy) = self.copies.get_mut(&key) else { return };
        let now = self.link.local.now();
        let partition = &copy.partition;
        match partition.disk().run_append(|| partition.append_mirrored(copy.epoch, *at, &batches.bytes, now)) {
            Ok(true) => {
                self.copied_bytes += batches.bytes.len() as u64;
                copy.record_append(batches.last, now);
                copy.confirm(sent_at);
            }
            Ok(false) => self.interrupt(key, Problem::Storage("this broker is giving up the partition".into()).into()),
            Err(error) => self.interrupt(key, Problem::Storage(error.to_string()).into()),
        }
    }

    /// Pauses a partition, which is then compared again.
    fn interrupt(&mut self, key: Key, interruption: Interruption) {
        let Some(copy) = self.copies.get_mut(&key) else { return };
        let now = self.link.local.now();
        copy.reset();
        let pause = match interruption {
            Interruption::Retry(problem) => {
                copy.set_problem(problem, now);
                if copy.lasting_problem(now).is_some() {
                    RETRY_PAUSE
                } else {
                    self.link.needs_refresh.notify_one();
                    FIRST_RETRY_PAUSE
                }
            }
            Interruption::Stop(cause) => {
                self.link.stop(key.0, format!("partition {}: {cause}", key.1));
                STOP_PAUSE
            }
        };
        let broker = copy.broker();
        self.delayed.insert(key, Instant::now() + pause);
        self.mark_due(key, broker);
    }

    /// Delays the next requests by the time that these bytes take at the mirror's `rate`.
    fn pace(&mut self, bytes: usize) {
        let Some(rate) = self.link.config.bytes_per_second_max else { return };
        let now = Instant::now();
        let earliest = now.checked_sub(BURST).unwrap_or(now);
        self.paced_until = self.paced_until.max(earliest) + Duration::from_secs_f64(bytes as f64 / rate as f64);
        if self.paced_until > now && bytes > 0 {
            self.throttled_until = self.throttled_until.max(Some(self.paced_until));
        }
    }
}

/// Stops an archive whose log has lost records that its bucket has. The source may no longer have them.
fn check_bucket(copy: &PartitionCopy, config: &BrokerConfig, now: TimestampMs) -> Result<(), Interruption> {
    let uses_bucket = config.tier.backup || copy.partition.config().tiering.is_enabled();
    if !uses_bucket || !copy.mirrored.keeps_records || copy.is_fresh {
        return Ok(());
    }
    let continues = !matches!(copy.step, Step::Skip(_));
    let has_waited = copy.problem.as_ref().is_some_and(|(_, since)| now.0 - since.0 > BUCKET_WAIT_MS_MAX);
    match copy.partition.bucket_end() {
        None if continues && has_waited => Ok(()),
        None => Err(Problem::BucketUnread.into()),
        Some(end) if end > copy.end() => Err(StopCause::BehindBucket(copy.end()).into()),
        Some(_) => Ok(()),
    }
}

/// Raises the alarm before a log skips records, and ends the transactions that the source has removed.
async fn bridge_gaps<'a>(
    link: &Link,
    copy: &mut PartitionCopy,
    mut append: Append<'a>,
) -> Result<Append<'a>, Interruption> {
    if append.has_gaps && !copy.has_checked_tombstones && copy.may_lack_tombstones(TOMBSTONE_TIME_MIN, link.local.now())
    {
        check_tombstones(link, copy).await?;
        copy.has_checked_tombstones = true;
    }
    if let Some(missed) = copy.missed() {
        link.report_gap(copy.partition.topic_partition(), missed.clone())?;
        let TopicPartition { topic, partition } = copy.partition.topic_partition();
        warn!(
            %topic, %partition, log_end = missed.start, offset = missed.end,
            "the source has deleted records before they were mirrored; continuing after them. See `klamm mirror status`"
        );
    }
    if append.may_lack_markers {
        append.batches.bytes = markers::restore(link, copy, &append.batches.bytes).await?.into();
    }
    Ok(append)
}

/// After an outage, records arrive sooner than settings, and the source may have shortened the life of its tombstones meanwhile.
async fn check_tombstones(link: &Link, copy: &PartitionCopy) -> Result<(), Interruption> {
    let source = link.reachable_source().ok_or(Problem::NoLeader)?;
    let topic = copy.partition.topic_partition().topic.as_str();
    let described = source.cluster.admin().topic_settings(&[topic]).await.map_err(Problem::from)?;
    let settings = described.into_iter().next().ok_or(Problem::Missing)?.1.map_err(Problem::from)?;
    if tombstone_retention(&link.config, &settings).is_some_and(|time| copy.may_lack_tombstones(time, link.local.now()))
    {
        return Err(StopCause::MissedTombstones(copy.end()).into());
    }
    Ok(())
}
