//! Builds batches for internal topics, transaction markers and tests.
//!
//! Invariants: a batch with base offset 0 that is not a control batch passes [`validate_produced`](super::validate_produced). Records are
//! numbered from 0 without gaps.

use super::header::crc_of;
use super::{Attributes, BatchInfo, Compression, HEADER_BYTES, Headers, RecordView};
use crate::types::{LeaderEpoch, Offset, ProducerEpoch, ProducerId, Sequence, TimestampMs};
use bytes::Bytes;
use std::borrow::Cow;

/// Builds a batch from records.
#[derive(Clone, Debug)]
pub struct BatchBuilder {
    info: BatchInfo,
    compression: Compression,
    records: Vec<u8>,
}

impl BatchBuilder {
    /// An empty batch without compression or producer, with timestamps of type `CreateTime`.
    pub fn new(base_offset: Offset) -> BatchBuilder {
        BatchBuilder {
            info: BatchInfo {
                base_offset,
                size_bytes: HEADER_BYTES as u32,
                leader_epoch: LeaderEpoch::NONE,
                crc: 0,
                attributes: Attributes(0),
                last_offset_delta: -1,
                base_timestamp: TimestampMs::NONE,
                max_timestamp: TimestampMs::NONE,
                producer_id: ProducerId::NONE,
                producer_epoch: ProducerEpoch::NONE,
                base_sequence: Sequence::NONE,
                record_count: 0,
            },
            compression: Compression::None,
            records: Vec::new(),
        }
    }

    /// Makes room for so many bytes of records.
    #[must_use]
    pub fn reserve(mut self, bytes: usize) -> Self {
        self.records.reserve(bytes);
        self
    }

    /// Sets the codec.
    #[must_use]
    pub fn compression(mut self, compression: Compression) -> Self {
        self.compression = compression;
        self.info.attributes.0 = (self.info.attributes.0 & !0b111) | compression.id();
        self
    }

    /// Sets the idempotent producer, and the sequence of the first record.
    #[must_use]
    pub fn producer(mut self, id: ProducerId, epoch: ProducerEpoch, sequence: Sequence) -> Self {
        self.info.producer_id = id;
        self.info.producer_epoch = epoch;
        self.info.base_sequence = sequence;
        self
    }

    /// Sets the leader epoch.
    #[must_use]
    pub fn leader_epoch(mut self, epoch: LeaderEpoch) -> Self {
        self.info.leader_epoch = epoch;
        self
    }

    /// Makes the batch part of a transaction.
    #[must_use]
    pub fn transactional(mut self) -> Self {
        self.info.attributes.0 |= Attributes::TRANSACTIONAL;
        self
    }

    /// Makes the batch a control batch.
    #[must_use]
    pub fn control(mut self) -> Self {
        self.info.attributes.0 |= Attributes::CONTROL;
        self
    }

    /// Adds a record.
    pub fn append(
        &mut self,
        timestamp: TimestampMs,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[(&str, Option<&[u8]>)],
    ) -> &mut Self {
        self.append_with_raw_headers(timestamp, key, value, headers)
    }

    /// Adds a record whose header names need not be UTF-8.
    pub fn append_with_raw_headers(
        &mut self,
        timestamp: TimestampMs,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        headers: &[(impl AsRef<[u8]>, Option<&[u8]>)],
    ) -> &mut Self {
        if self.info.record_count == 0 {
            self.info.base_timestamp = timestamp;
        }
        self.info.max_timestamp = self.info.max_timestamp.max(timestamp);
        self.info.last_offset_delta += 1;
        self.info.record_count += 1;

        let mut written = Vec::new();
        let headers = Headers::written(headers, &mut written);
        let timestamp_delta = timestamp.0.wrapping_sub(self.info.base_timestamp.0);
        let offset_delta = self.info.last_offset_delta;
        RecordView { offset_delta, timestamp_delta, key, value, headers }.put(&mut self.records);
        self
    }

    /// Gives the next record this distance from the base offset, as in a compacted batch.
    pub(super) fn skip_to(&mut self, offset_delta: i32) {
        self.info.last_offset_delta = offset_delta - 1;
    }

    /// The number of records.
    pub fn record_count(&self) -> i32 {
        self.info.record_count
    }

    /// The size of the records before compression.
    pub fn records_bytes(&self) -> usize {
        self.records.len()
    }

    /// Chooses a codec if the batch exceeds `bytes_max` without one: its own, or else gzip or Zstandard. Returns whether the batch fits.
    pub fn compress_to_fit(&mut self, bytes_max: usize) -> bool {
        if HEADER_BYTES + self.records.len() <= bytes_max {
            return true;
        }
        let mut codecs = [self.compression, Compression::Gzip, Compression::Zstd].into_iter();
        let fits = |codec: &Compression| {
            *codec != Compression::None && HEADER_BYTES + codec.compress(&self.records).len() <= bytes_max
        };
        let Some(codec) = codecs.find(fits) else { return false };
        *self = std::mem::replace(self, BatchBuilder::new(Offset::ZERO)).compression(codec);
        true
    }

    /// Builds the batch with its CRC.
    ///
    /// # Panics
    /// The batch has no records, or exceeds 2 GiB.
    pub fn build(&self) -> Bytes {
        assert!(self.info.record_count > 0, "a batch holds at least one record");
        let payload = match self.compression {
            Compression::None => Cow::Borrowed(&self.records[..]),
            codec => Cow::Owned(codec.compress(&self.records)),
        };
        let size = HEADER_BYTES + payload.len();
        assert!(size <= i32::MAX as usize, "a batch is smaller than 2 GiB");
        let mut info = BatchInfo { size_bytes: size as u32, ..self.info };
        info.crc = crc_of(&info.to_header(), &payload);
        let mut batch = Vec::with_capacity(size);
        batch.extend_from_slice(&info.to_header());
        batch.extend_from_slice(&payload);
        batch.into()
    }
}
