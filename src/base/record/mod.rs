//! Record batches, format v2 (`org.apache.kafka.common.record.DefaultRecordBatch`, KIP-98).
//!
//! | bytes | field | | bytes | field |
//! |---|---|---|---|---|
//! | 0–7 | base offset | | 27–34 | base timestamp |
//! | 8–11 | length of what follows | | 35–42 | max timestamp |
//! | 12–15 | partition leader epoch | | 43–50 | producer id |
//! | 16 | magic, 2 | | 51–52 | producer epoch |
//! | 17–20 | CRC-32C of all that follows | | 53–56 | base sequence |
//! | 21–22 | attributes | | 57–60 | record count |
//! | 23–26 | last offset delta | | 61– | records, compressed as one |
//!
//! Invariants:
//! * batches are stored as their producers sent them, except for the 61 bytes of the header. Only two operations write new batches:
//!   recompression for a topic's `compression.type` (`recompress`), and compaction ([`compact()`]);
//! * no input causes a panic or an overflow, or an allocation above the caller's limit, whatever its length fields contain;
//! * the headers of a record are a list: keys may repeat, and their order is preserved.
//!
//! The produce path validates batches, the log parses and recovers them, and coordinators build them for internal topics. This module does
//! no I/O and uses no clock.

mod batch;
mod builder;
pub mod compact;
mod compression;
mod dating;
mod encoder;
mod framing;
mod header;
mod kept;
pub mod legacy;
mod malformed;
mod marker;
mod partitioner;
pub mod recompress;
mod records;
mod rewriter;
mod salvage;
mod sampling;
mod unpacked;
mod validate;
mod varint;

pub use batch::BatchView;
pub use builder::BatchBuilder;
pub use compact::{Compacted, RecordAction, compact, emptied};
pub use compression::{Compression, DECOMPRESSED_BYTES_MAX};
pub use dating::is_long_before;
#[cfg(debug_assertions)]
pub use dating::with_max_timestamp;
pub use header::{Attributes, BatchInfo, HEADER_BYTES, corrected, stamp};
pub use kept::KeptRecords;
pub use malformed::Malformed;
pub use marker::{EndMarker, TransactionEnd};
pub use partitioner::{Partitioner, partition_of};
pub use recompress::{batch_codec, must_recompress, recompress};
pub use records::{Headers, RecordHead, RecordView, Records};
pub use salvage::{fillers, record_size, without_producer};
pub use sampling::Sampler;
pub use unpacked::UnpackedBatch;
pub use validate::{InvalidBatch, RecordObserver, Rules, Strictness, validate_produced};

#[cfg(test)]
mod tests;
