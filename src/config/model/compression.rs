//! How the log compresses batches, and how the broker validates compressed ones.
//!
//! Source: `BrokerCompressionType`, `LogConfig.getCompression`, KIP-390.

/// How the broker validates compressed batches from producers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum CompressedBatches {
    /// By the header: length, checksum, count, offsets, timestamps. Implausible batches and a sample of the others are checked in full.
    #[default]
    Header,
    /// In full: decompressed, and checked record by record.
    Strict,
}
