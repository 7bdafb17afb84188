//! Writes a new batch from records of another one.
//!
//! Invariants: records keep their keys, values, headers, offsets and timestamps. Their attributes, which have no meaning yet, become 0.
//! Only a block of the codec and the result up to a limit are kept in memory.
//!
//! Used for recompression ([`recompress`](super::recompress)) and compaction ([`compact`](super::compact)).

use super::encoder::Encoder;
use super::header::crc_of;
use super::{BatchInfo, HEADER_BYTES, RecordView};
use crate::types::TargetCompression;
use crate::types::TimestampMs;
use std::io::{self, Write};

const IN_MEMORY: &str = "compressing into memory does not fail";

/// Writes records into a new batch.
pub(super) struct Rewriter {
    encoder: Encoder<Bounded>,
    /// Records for the encoder, which is faster with several at a time.
    plain: Vec<u8>,
    base_timestamp: Option<TimestampMs>,
}

/// A new batch without its header.
pub(super) struct Rewritten {
    /// The records, after space for the header.
    batch: Vec<u8>,
    /// The size that the batch would have without the limit.
    pub(super) size_bytes: u64,
    base_timestamp: TimestampMs,
}

impl Rewriter {
    const CHUNK_BYTES: usize = 16 << 10;

    /// Keeps at most `bytes_max` of the batch, and only counts further bytes.
    pub(super) fn new(target: TargetCompression, bytes_max: usize) -> Rewriter {
        let mut out = Bounded { kept: Vec::new(), bytes_max, written_bytes: 0 };
        out.write_all(&[0; HEADER_BYTES]).expect(IN_MEMORY);
        let encoder = Encoder::new(target, out).expect(IN_MEMORY);
        Rewriter { encoder, plain: Vec::new(), base_timestamp: None }
    }

    /// Sets the base timestamp. By default it is the timestamp of the first record.
    pub(super) fn base_timestamp(mut self, base: TimestampMs) -> Rewriter {
        self.base_timestamp = Some(base);
        self
    }

    /// Appends a record of `batch`.
    pub(super) fn append(&mut self, batch: &BatchInfo, record: &RecordView<'_>) {
        let timestamp = record.timestamp(batch);
        let base_timestamp = self.base_timestamp.get_or_insert(timestamp);
        let timestamp_delta = timestamp.0.wrapping_sub(base_timestamp.0);
        RecordView { timestamp_delta, ..*record }.put(&mut self.plain);
        if self.plain.len() >= Self::CHUNK_BYTES {
            self.flush();
        }
    }

    fn flush(&mut self) {
        self.encoder.write(&self.plain).expect(IN_MEMORY);
        self.plain.clear();
    }

    pub(super) fn finish(mut self) -> Rewritten {
        self.flush();
        let Bounded { kept, written_bytes, .. } = self.encoder.finish().expect(IN_MEMORY);
        let base_timestamp = self.base_timestamp.unwrap_or(TimestampMs::NONE);
        Rewritten { batch: kept, size_bytes: written_bytes, base_timestamp }
    }
}

impl Rewritten {
    /// Completes the batch with the header `info`. Sets the size, the base timestamp and the CRC.
    ///
    /// # Panics
    /// The batch has exceeded its limit and is incomplete.
    pub(super) fn seal(self, info: BatchInfo) -> (Vec<u8>, BatchInfo) {
        let mut batch = self.batch;
        assert!(batch.len() as u64 == self.size_bytes, "the batch has not exceeded its limit");
        let size_bytes = u32::try_from(self.size_bytes).expect("the limit is less than 4 GiB");
        let mut info = BatchInfo { size_bytes, base_timestamp: self.base_timestamp, ..info };
        info.crc = crc_of(&info.to_header(), &batch[HEADER_BYTES..]);
        batch[..HEADER_BYTES].copy_from_slice(&info.to_header());
        (batch, info)
    }
}

/// Keeps the written bytes up to a limit and counts the rest, so that the total size is known.
struct Bounded {
    kept: Vec<u8>,
    bytes_max: usize,
    written_bytes: u64,
}

impl Write for Bounded {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let room = self.bytes_max.max(HEADER_BYTES) - self.kept.len();
        self.kept.extend_from_slice(&bytes[..bytes.len().min(room)]);
        self.written_bytes += bytes.len() as u64;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
