//! Names the partitioners that place keys.

use crate::record::Partitioner;

/// Parses the value of `--partitioner`.
pub(crate) fn parse_partitioner(name: &str) -> Result<Partitioner, &'static str> {
    Partitioner::from_name(name).ok_or("use the partitioner murmur2 (Java), crc32 (librdkafka) or fnv1a (Sarama)")
}
