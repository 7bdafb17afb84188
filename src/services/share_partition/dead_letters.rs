//! Writes dead letters: a record in another topic for each record that a share group has given up (KIP-1191).
//!
//! Invariants:
//! * a call succeeds only when the dead letters are on all in-sync replicas. After a failure they may be written twice;
//! * no size, timestamp or missing key of a record makes the topic refuse its dead letter, which would hold up all later ones.
//!
//! Source: `ShareGroupDLQStateManager`.

use super::context::ShareContext;
use super::window::Failure;
use super::{ShareError, batches};
use crate::config::{DeadLetterSettings, LogConfig};
use crate::kraft::controller::NewTopic;
use crate::metadata::Topic;
use crate::partition::{Bound, Partition, ReadError};
use crate::record::{BatchBuilder, Compression, DECOMPRESSED_BYTES_MAX, RecordView};
use crate::runtime::logging::warn;
use crate::types::{GroupId, Offset, PartitionIndex, TimestampMs, TopicPartition};
use crate::wire::dead_letter_headers as header;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

const ACKNOWLEDGED_WITHIN: Duration = Duration::from_secs(10);
/// A batch of dead letters ends before it exceeds this size, or that which the topic allows.
const BATCH_BYTES_MAX: usize = 512 << 10;
/// More than the header of a batch and the headers that a dead letter adds, without the names in them.
const OVERHEAD_BYTES: usize = 512;

/// Where records have failed.
pub(super) struct DeadLetterSource<'a> {
    pub group: &'a GroupId,
    pub partition: &'a Arc<Partition>,
}

/// Writes one batch of dead letters for the first of these records. Returns the offset up to which the records have one.
///
/// # Errors
/// The reason, for the operator.
pub(super) async fn write(
    cx: &ShareContext,
    source: &DeadLetterSource<'_>,
    settings: &DeadLetterSettings,
    failed: &[(Range<Offset>, Failure)],
) -> Result<Offset, String> {
    let topic = find_topic(cx, source, &settings.topic).await?;
    let config = LogConfig::resolve(&topic.configs, &cx.partitions.config()).map_err(|error| error.to_string())?;
    let pending =
        failed.iter().flat_map(|(offsets, failure)| (offsets.start.0..offsets.end.0).map(|at| (Offset(at), *failure)));
    let mut letters = Letters {
        source,
        config: &config,
        copies_records: settings.copies_records,
        batch: BatchBuilder::new(Offset::ZERO),
        pending: pending.collect(),
        done: 0,
        is_too_large: false,
    };
    let read = letters.add_records(cx).await;
    if settings.copies_records {
        read.map_err(|error| error.to_string())?;
    } else {
        letters.add_without_records(Offset(i64::MAX), cx.clock.now());
    }
    let count = topic.partition_count();
    let target = TopicPartition {
        topic: topic.name.clone(),
        partition: PartitionIndex(source.partition.topic_partition().partition.0 % count),
    };
    let router = cx.router.with_timeout(ACKNOWLEDGED_WITHIN);
    let appended = router.produce(&topic.name, topic.id, target.partition, letters.batch.build()).await;
    appended.map_err(|error| format!("Could not write dead letters to {target}: {error}"))?;
    let (offset, _) = letters.pending[letters.done - 1];
    if letters.is_too_large {
        let (group, TopicPartition { topic, partition }) = (source.group, source.partition.topic_partition());
        warn!(%group, %topic, %partition, %offset, "wrote a dead letter without content; the record exceeds max.message.bytes of the dead-letter topic");
    }
    Ok(offset.plus(1))
}

/// The dead-letter topic, if it may be used. Creates it if the broker's settings allow that.
async fn find_topic(cx: &ShareContext, source: &DeadLetterSource<'_>, name: &str) -> Result<Arc<Topic>, String> {
    if source.partition.topic_partition().topic.as_str() == name {
        return Err(format!(
            "Cannot write dead letters to {name}: the group reads this topic, so each failure would cause another."
        ));
    }
    let found = cx.membership.image().topic(name).cloned();
    cx.partitions.config().check_dead_letter_topic(name, found.as_ref().map(|topic| &topic.configs))?;
    if let Some(topic) = found {
        return Ok(topic);
    }
    let configs = DeadLetterSettings::TOPIC_CONFIGS.map(|(name, value)| (name.to_owned(), Some(value.to_owned())));
    let new = NewTopic { configs: configs.into_iter().collect(), ..NewTopic::automatic(name, &cx.partitions.config()) };
    let failed = |error: &dyn std::fmt::Display| format!("Could not create {name}: {error}");
    let created = cx.membership.create_topics(vec![new]).await.map_err(|error| failed(&error))?;
    cx.partitions.wait_applied(created.end).await;
    let refusal = created.reply.into_iter().find_map(|(_, made)| made.err());
    cx.membership
        .image()
        .topic(name)
        .cloned()
        .ok_or_else(|| refusal.map_or_else(|| failed(&"it was deleted"), |error| failed(&error)))
}

/// A batch of dead letters that is being built.
struct Letters<'a> {
    source: &'a DeadLetterSource<'a>,
    /// The settings of the dead-letter topic.
    config: &'a LogConfig,
    copies_records: bool,
    batch: BatchBuilder,
    /// The failed records in ascending order.
    pending: Vec<(Offset, Failure)>,
    /// How many of them are in the batch.
    done: usize,
    /// Whether the batch is one dead letter whose content did not fit.
    is_too_large: bool,
}

/// How long an attempt waits for a record that only the bucket has.
const DOWNLOAD_WAIT_MAX: std::time::Duration = std::time::Duration::from_secs(60);

/// What a dead letter has of its record.
#[derive(Clone, Copy)]
enum Content<'a> {
    Record(RecordView<'a>),
    Timestamp(TimestampMs),
    Nothing,
}

impl Letters<'_> {
    fn next_offset(&self) -> Option<Offset> {
        self.pending.get(self.done).map(|(offset, _)| *offset)
    }

    /// Reads the records and adds their dead letters. A record that was deleted or is damaged gets one without its content.
    async fn add_records(&mut self, cx: &ShareContext) -> Result<(), ShareError> {
        let now = cx.clock.now();
        while let Some(from) = self.next_offset() {
            // The record was delivered, but the high watermark of a new leader may still be below it.
            let partition = self.source.partition;
            let bound = if from < partition.local_start() { Bound::HighWatermark } else { Bound::LogEnd };
            let is_cached = || {
                std::future::ready(if partition.awaits_download(from, bound) {
                    Err(ReadError::Downloading)
                } else {
                    Ok(())
                })
            };
            partition.with_downloads(tokio::time::Instant::now() + DOWNLOAD_WAIT_MAX, is_cached).await?;
            let read = match batches::read(partition, (from, bound), 0, &cx.cold_reads).await {
                Err(ShareError::Read(ReadError::OutOfRange { log_start, .. })) => {
                    self.add_without_records(log_start.max(from.plus(1)), now);
                    continue;
                }
                read => read?,
            };
            let batch = read.all.first();
            let view = batch.map(|batch| read.view(batch)).filter(|view| view.verify_crc());
            if let Some((info, mut records)) =
                view.and_then(|view| Some((*view.info(), view.records(DECOMPRESSED_BYTES_MAX).ok()?)))
            {
                while let Some(Ok(record)) = records.next_record() {
                    let offset = info.base_offset.plus(record.offset_delta.into());
                    self.add_without_records(offset, now);
                    if self.next_offset() != Some(offset) {
                        continue;
                    }
                    let original = record.timestamp(&info);
                    if self.copies_records {
                        self.add(self.allowed_timestamp(original, now), Content::Record(record));
                        self.shrink_if_too_large(
                            info.attributes.compression().unwrap_or(Compression::None),
                            original,
                            now,
                        );
                    } else {
                        self.add(now, Content::Timestamp(original));
                    }
                }
            }
            self.add_without_records(batch.map_or(from.plus(1), |batch| batch.offsets.end), now);
        }
        Ok(())
    }

    /// The timestamp of a copy: that of its record, unless the topic could refuse it.
    fn allowed_timestamp(&self, original: TimestampMs, now: TimestampMs) -> TimestampMs {
        let limit = if original < now { self.config.timestamp_before_max } else { self.config.timestamp_after_max };
        let distance = Duration::from_millis(original.0.abs_diff(now.0));
        if distance.saturating_add(ACKNOWLEDGED_WITHIN) <= limit { original } else { now }
    }

    /// Makes the first dead letter fit the topic: compressed as its record was, or else without its content. It then stays alone.
    fn shrink_if_too_large(&mut self, codec: Compression, original: TimestampMs, now: TimestampMs) {
        let bytes_max = self.config.message_bytes_max as usize;
        if self.done != 1 || self.batch.records_bytes() + OVERHEAD_BYTES <= bytes_max {
            return;
        }
        self.pending.truncate(1);
        let codec = self.config.compression.map_or(codec, Compression::from);
        let compressed = std::mem::replace(&mut self.batch, BatchBuilder::new(Offset::ZERO)).compression(codec);
        if compressed.build().len() <= bytes_max {
            self.batch = compressed;
            return;
        }
        self.is_too_large = true;
        self.done = 0;
        self.add(now, Content::Timestamp(original));
    }

    /// Adds dead letters with headers only, for the records below `end`.
    fn add_without_records(&mut self, end: Offset, now: TimestampMs) {
        while self.next_offset().is_some_and(|offset| offset < end) {
            self.add(now, Content::Nothing);
        }
    }

    /// Adds the next dead letter. If the batch is full, the other records are left for the next one.
    fn add(&mut self, timestamp: TimestampMs, content: Content<'_>) {
        let (offset, Failure { deliveries, is_rejected }) = self.pending[self.done];
        let TopicPartition { topic, partition } = self.source.partition.topic_partition();
        let message =
            if is_rejected { "Offset rejected by client." } else { "Offset delivery count exceeded the threshold." };
        let mut own = vec![
            (header::TOPIC, topic.to_string()),
            (header::PARTITION, partition.to_string()),
            (header::OFFSET, offset.to_string()),
            (header::GROUP, self.source.group.to_string()),
            (header::DELIVERY_COUNT, deliveries.to_string()),
            (header::MESSAGE, message.to_owned()),
        ];
        let record = match content {
            Content::Record(record) => Some(record),
            Content::Timestamp(original) => {
                own.push((header::TIMESTAMP, original.0.to_string()));
                None
            }
            Content::Nothing => None,
        };
        let original = record.into_iter().flat_map(|record| record.headers);
        let original = original.filter(|(name, _)| !name.starts_with(header::PREFIX.as_bytes()));
        let headers: Vec<_> =
            original.chain(own.iter().map(|(name, value)| (name.as_bytes(), Some(value.as_bytes())))).collect();
        let placeholder;
        let (mut key, mut value) = record.map_or((None, None), |record| (record.key, record.value));
        // A compacted topic refuses a record without a key, and soon removes one without a value.
        if key.is_none() && self.config.compaction.is_some() {
            placeholder = format!("{}{topic}:{partition}:{offset}:{}", header::PLACEHOLDER, self.source.group);
            key = Some(placeholder.as_bytes());
            value = value.or(key);
        }
        let size = |bytes: Option<&[u8]>| bytes.map_or(0, <[u8]>::len) + 5;
        let bytes = size(key)
            + size(value)
            + headers.iter().map(|(name, value)| size(Some(name)) + size(*value)).sum::<usize>();
        let bytes_max = BATCH_BYTES_MAX.min(self.config.message_bytes_max as usize);
        if self.done > 0 && self.batch.records_bytes() + bytes + OVERHEAD_BYTES > bytes_max {
            return self.pending.truncate(self.done);
        }
        self.batch.append_with_raw_headers(timestamp, key, value, &headers);
        self.done += 1;
    }
}
