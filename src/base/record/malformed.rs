//! The errors of malformed batches and records.

use super::compression::Compression;

/// Why a batch or record cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// There are fewer bytes than a header has.
    #[error("{0} bytes are too few for the header of a record batch")]
    HeaderTruncated(usize),
    /// The length field is too small for a batch.
    #[error("record batch length {0} is less than that of an empty batch")]
    Length(i32),
    /// The batch is longer than the available bytes.
    #[error("the record batch has {size_bytes} bytes, but only {present_bytes} are available")]
    Truncated {
        /// The size of the whole batch according to its length field.
        size_bytes: u64,
        /// The available bytes.
        present_bytes: u64,
    },
    /// The format is not v2.
    #[error("record batch has magic {0} instead of 2")]
    Magic(i8),
    /// The CRC does not match the bytes.
    #[error("the checksum of the record batch is wrong")]
    Checksum,
    /// The compression type does not exist.
    #[error("unknown compression type id {0}")]
    Codec(u8),
    /// The number of records is negative.
    #[error("record batch claims {0} records")]
    Count(i32),
    /// A record is malformed.
    #[error("record {index}: {fault}")]
    Record {
        /// The record's index in the batch.
        index: i32,
        /// What is wrong with it.
        fault: &'static str,
    },
    /// There are bytes after the last record.
    #[error("bytes remain after the last of {0} records")]
    TrailingBytes(i32),
    /// The codec could not decompress the records.
    #[error("could not decompress the record batch as {0:?}")]
    Compressed(Compression),
    /// The records exceed the limit for decompressed bytes.
    #[error("record batch decompresses to more than {0} bytes")]
    DecompressedTooLarge(usize),
}
