//! A batch with its records.
//!
//! Invariant: a [`BatchView`] covers exactly one whole batch.

use super::header::{BatchInfo, CRC_COVERS, HEADER_BYTES};
use super::malformed::Malformed;
use super::records::Records;
use crate::types::{Offset, TimestampMs};

/// A whole batch in memory.
#[derive(Clone, Copy, Debug)]
pub struct BatchView<'a> {
    bytes: &'a [u8],
    info: BatchInfo,
}

impl<'a> BatchView<'a> {
    /// The whole batches at the start of `bytes`.
    pub fn parse_all(mut bytes: &'a [u8]) -> impl Iterator<Item = BatchView<'a>> {
        std::iter::from_fn(move || BatchView::parse(bytes).ok().inspect(|batch| bytes = &bytes[batch.bytes().len()..]))
    }

    /// Parses the first batch in `bytes`, which may contain more. Does not check the CRC.
    ///
    /// # Errors
    /// As [`BatchInfo::parse_header`], or the batch is incomplete.
    #[inline]
    pub fn parse(bytes: &'a [u8]) -> Result<BatchView<'a>, Malformed> {
        let info = BatchInfo::parse_header(bytes)?;
        match bytes.get(..info.size_bytes as usize) {
            Some(bytes) => Ok(BatchView { bytes, info }),
            None => {
                let present_bytes = bytes.len() as u64;
                Err(Malformed::Truncated { size_bytes: info.size_bytes.into(), present_bytes })
            }
        }
    }

    /// The header.
    pub fn info(&self) -> &BatchInfo {
        &self.info
    }

    /// Whether the CRC is correct.
    pub fn verify_crc(&self) -> bool {
        crc32c::crc32c(&self.bytes[CRC_COVERS..]) == self.info.crc
    }

    /// The whole batch.
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// The records as stored, which may be compressed.
    pub fn payload(&self) -> &'a [u8] {
        &self.bytes[HEADER_BYTES..]
    }

    /// Iterates over the records. Decompression is streamed: it keeps only what the current record needs, and fails after
    /// `decompressed_bytes_max`.
    ///
    /// # Errors
    /// The codec is unknown, the number of records is negative, or the codec rejects the first bytes.
    pub fn records(&self, decompressed_bytes_max: usize) -> Result<Records<'a>, Malformed> {
        Records::open(self.payload(), &self.info, decompressed_bytes_max)
    }

    /// The offset and timestamp of the first record from an offset on that has a timestamp of at least `at`.
    ///
    /// # Errors
    /// The records cannot be read.
    pub fn first_record_since(
        &self,
        at: TimestampMs,
        from: Offset,
    ) -> Result<Option<(Offset, TimestampMs)>, Malformed> {
        let mut records = self.records(super::DECOMPRESSED_BYTES_MAX)?;
        while let Some(record) = records.next_record() {
            let record = record?;
            let offset = self.info().base_offset.plus(record.offset_delta.into());
            let timestamp = record.timestamp(self.info());
            if timestamp >= at && offset >= from {
                return Ok(Some((offset, timestamp)));
            }
        }
        Ok(None)
    }
}
