//! The offsets and times of a partition, for lags and charts: from the replica on this broker if that is in sync, and otherwise from its
//! leader. Records are read by `tools::scan`.
//!
//! All functions block the calling thread.

use super::brokers;
use super::request::PageRequest;
use crate::client::admin::{BatchRead, partition_key};
use crate::client::{Isolation, OffsetSpec};
use crate::error::HttpError;
use crate::lag;
use crate::metadata::Topic;
use crate::partition::{Partition, ReadError};
use crate::record::{BatchInfo, HEADER_BYTES};
use crate::types::{BrokerId, Offset, PartitionIndex, TimestampMs, TopicPartition};
use axum::http::StatusCode;
use klamm_services::applications::unread;
use std::fmt::Display;
use std::ops::Range;
use std::sync::Arc;
use tokio::runtime::Handle;

const DOWNLOAD_WAIT_MAX: std::time::Duration = std::time::Duration::from_secs(10);

/// A partition on any broker.
pub(super) struct AnyPartition {
    pub(super) name: TopicPartition,
    location: Location,
    runtime: Handle,
}

enum Location {
    Local(Arc<Partition>),
    /// With the offsets that the leader has reported.
    Remote(Box<PageRequest>, Range<Offset>),
}

impl AnyPartition {
    /// Those of these partitions that can be read, in the same order.
    pub(super) fn available(request: &PageRequest, names: Vec<TopicPartition>) -> Vec<AnyPartition> {
        let found: Vec<_> = names.into_iter().map(|name| (local_replica(request, &name), name)).collect();
        let elsewhere = found.iter().filter(|(local, _)| local.is_none()).map(|(_, name)| name);
        let offsets = brokers::remote_offsets(request, elsewhere);
        let located = found.into_iter().filter_map(|(local, name)| {
            let remote = || Some(Location::Remote(Box::new(request.clone()), offsets.get(&name)?.clone()));
            Some(AnyPartition {
                location: local.map(Location::Local).or_else(remote)?,
                name,
                runtime: request.running.runtime.clone(),
            })
        });
        located.collect()
    }

    /// The partitions of a topic that can be read.
    pub(super) fn for_topic(request: &PageRequest, topic: &Topic) -> Vec<AnyPartition> {
        let name = |index| TopicPartition { topic: topic.name.clone(), partition: PartitionIndex(index) };
        AnyPartition::available(request, (0..).take(topic.partitions.len()).map(name).collect())
    }

    /// One partition.
    ///
    /// # Errors
    /// It does not exist, or cannot be read.
    pub(super) fn find(
        request: &PageRequest,
        topic: &str,
        partition: PartitionIndex,
    ) -> Result<AnyPartition, HttpError> {
        let image = request.services().image();
        let what = format!("partition {partition} of topic {topic}");
        let found = image.topic(topic).filter(|found| found.partition(partition).is_some());
        let name = TopicPartition { topic: found.ok_or_else(|| HttpError::not_found(&what))?.name.clone(), partition };
        AnyPartition::available(request, vec![name]).pop().ok_or_else(|| {
            let leader = brokers::remote_leader(request, topic, partition);
            let failure = leader.and_then(|id| request.failed_brokers.lock().get(&BrokerId(id)).cloned());
            failure.unwrap_or_else(|| offline(topic, partition.0))
        })
    }

    /// The same partition at its leader, if the replica here does not show this offset yet. A follower's high watermark trails the leader's.
    pub(super) fn reaching(self, request: &PageRequest, offset: Offset) -> AnyPartition {
        if offset < self.offsets().end || matches!(self.location, Location::Remote(..)) {
            return self;
        }
        match brokers::remote_offsets(request, [&self.name]).remove(&self.name) {
            Some(offsets) => AnyPartition { location: Location::Remote(Box::new(request.clone()), offsets), ..self },
            None => self,
        }
    }

    /// Fails if the replica on this broker may have committed records after [`Self::offsets`].
    pub(super) fn check_end(&self) -> Result<(), HttpError> {
        match &self.location {
            Location::Local(partition) if lag::hides_records(partition) => Err(unknown_end(&self.name)),
            Location::Local(_) | Location::Remote(..) => Ok(()),
        }
    }

    pub(super) fn index(&self) -> i32 {
        self.name.partition.0
    }

    /// The offsets that consumers can read. For a partition on another broker, they are those of the lookup.
    pub(super) fn offsets(&self) -> Range<Offset> {
        match &self.location {
            Location::Local(partition) => {
                let positions = partition.positions();
                positions.log_start..positions.high_watermark.offset
            }
            Location::Remote(_, offsets) => offsets.clone(),
        }
    }

    /// Repeats a read while the bucket delivers its records.
    fn with_downloads<T>(
        &self,
        partition: &Partition,
        read: impl Fn() -> Result<T, ReadError>,
    ) -> Result<T, ReadError> {
        match read() {
            Err(ReadError::Downloading) => self.runtime.block_on(
                partition
                    .with_downloads(tokio::time::Instant::now() + DOWNLOAD_WAIT_MAX, || std::future::ready(read())),
            ),
            other => other,
        }
    }

    /// The header of the batch that contains an offset, or of the next batch.
    pub(super) fn header_at(&self, offset: Offset) -> Option<BatchInfo> {
        match &self.location {
            Location::Local(partition) => unread::header_at(partition, offset),
            Location::Remote(request, offsets) => fetch_header(request, &self.name, offset.max(offsets.start)),
        }
    }

    /// The timestamp of the record at an offset, approximated by its batch.
    pub(super) fn timestamp_at(&self, offset: Offset) -> Option<TimestampMs> {
        self.header_at(offset).as_ref().map(unread::first_time)
    }

    /// The offset of the first record with this timestamp or a later one; the end if there is none.
    pub(super) fn offset_at(&self, at: TimestampMs) -> Result<Offset, HttpError> {
        let end = self.offsets().end;
        let found = match &self.location {
            Location::Local(partition) => self
                .with_downloads(partition, || partition.local_offset_for_timestamp(at))
                .map_err(HttpError::conflict)?
                .map(|found| found.offset),
            Location::Remote(request, _) => {
                let key = partition_key(&self.name);
                let offsets =
                    request.admin.offsets([(key.clone(), OffsetSpec::At(at.0.max(0)))], Isolation::ReadUncommitted);
                brokers::ask(request, find_leader(request, &self.name)?, offsets)?.remove(&key).map(Offset)
            }
        };
        Ok(found.unwrap_or(end))
    }
}

/// The replica on this broker, unless it lags behind a leader.
fn local_replica(request: &PageRequest, name: &TopicPartition) -> Option<Arc<Partition>> {
    let services = request.services();
    services
        .partitions
        .find(name.topic.as_str(), name.partition)
        .ok()
        .filter(|partition| !lag::trails_leader(partition, services.config.node_id))
}

pub(super) fn offline(topic: &str, index: i32) -> HttpError {
    let sentence =
        format!("Cannot read partition {index} of topic {topic}: it is offline. See Overview for what to do.");
    HttpError::new(StatusCode::SERVICE_UNAVAILABLE, sentence)
}

pub(super) fn unknown_end(name: &dyn Display) -> HttpError {
    let sentence = format!("The end of {name} is not known yet. See Overview for what to do.");
    HttpError::new(StatusCode::SERVICE_UNAVAILABLE, sentence)
}

/// The header of a batch in a partition that another broker leads.
fn fetch_header(request: &PageRequest, name: &TopicPartition, offset: Offset) -> Option<BatchInfo> {
    let leader = find_leader(request, name).ok()?;
    let read = BatchRead {
        partition: &partition_key(name),
        offset: offset.0,
        bytes_max: HEADER_BYTES as i32,
        isolation: Isolation::ReadUncommitted,
    };
    let found = brokers::ask(request, leader, request.admin.fetch_batches(leader, read)).ok()?;
    BatchInfo::parse_header(&found.bytes).ok()
}

fn find_leader(request: &PageRequest, name: &TopicPartition) -> Result<i32, HttpError> {
    brokers::remote_leader(request, name.topic.as_str(), name.partition).ok_or_else(|| {
        HttpError::new(StatusCode::SERVICE_UNAVAILABLE, format!("The leader of {name} has changed. Try again."))
    })
}
