//! The choices of a topic about the batches in its log: their timestamps and their compression.

/// The source of a record's timestamp (`message.timestamp.type`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampType {
    /// The producer: the batch keeps its timestamp.
    CreateTime,
    /// The broker: each batch gets the time of its append.
    LogAppendTime,
}

/// The compression of batches in the log, regardless of the producer's (`compression.type` and the levels).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TargetCompression {
    /// `uncompressed`.
    None,
    /// `gzip`.
    Gzip {
        /// `compression.gzip.level`: 1 to 9, or −1 for zlib's own default.
        level: i32,
    },
    /// `snappy`, which has no levels.
    Snappy,
    /// `lz4`.
    Lz4 {
        /// `compression.lz4.level`: 1 to 17.
        level: i32,
    },
    /// `zstd`.
    Zstd {
        /// `compression.zstd.level`: −131072 to 22.
        level: i32,
    },
}
