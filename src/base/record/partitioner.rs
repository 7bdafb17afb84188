//! Assigns records to partitions by their keys, exactly as the common clients do.
//!
//! Source: `Utils.murmur2`, `BuiltInPartitioner`; librdkafka's partitioners `consistent` and `fnv1a`.

use crate::types::PartitionIndex;

/// The hash with which a client chooses the partition of a key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Partitioner {
    /// The default of Java, kafka-python, KafkaJS and franz-go.
    #[default]
    Murmur2,
    /// The default of librdkafka.
    Crc32,
    /// The default of Sarama.
    Fnv1a,
}

impl Partitioner {
    /// All of them, the default first.
    pub const ALL: [Partitioner; 3] = [Partitioner::Murmur2, Partitioner::Crc32, Partitioner::Fnv1a];

    /// The partitioner with this name, which may be librdkafka's.
    pub fn from_name(name: &str) -> Option<Partitioner> {
        match name.trim_end_matches("_random") {
            "consistent" => Some(Partitioner::Crc32),
            name => Partitioner::ALL.into_iter().find(|known| known.name() == name),
        }
    }

    /// Its name in options and messages.
    pub fn name(self) -> &'static str {
        match self {
            Partitioner::Murmur2 => "murmur2",
            Partitioner::Crc32 => "crc32",
            Partitioner::Fnv1a => "fnv1a",
        }
    }

    /// The partition for a key, in a topic with this number of partitions.
    pub fn partition_of(self, key: &[u8], partitions: usize) -> PartitionIndex {
        let hash = match self {
            Partitioner::Murmur2 => murmur2(key) & 0x7fff_ffff,
            Partitioner::Crc32 => crc32(key),
            Partitioner::Fnv1a => fnv1a(key).cast_signed().unsigned_abs(),
        };
        PartitionIndex((hash as usize % partitions.max(1)) as i32)
    }
}

/// The partition that Java's clients choose for a key.
pub fn partition_of(key: &[u8], partitions: usize) -> PartitionIndex {
    Partitioner::Murmur2.partition_of(key, partitions)
}

fn crc32(key: &[u8]) -> u32 {
    let mut crc = flate2::Crc::new();
    crc.update(key);
    crc.sum()
}

fn fnv1a(key: &[u8]) -> u32 {
    key.iter().fold(0x811c_9dc5, |hash, byte| (hash ^ u32::from(*byte)).wrapping_mul(0x0100_0193))
}

fn murmur2(key: &[u8]) -> u32 {
    const M: u32 = 0x5bd1_e995;
    let mut hash = 0x9747_b28c ^ key.len() as u32;
    let (words, rest) = key.as_chunks::<4>();
    for word in words {
        let word = u32::from_le_bytes(*word).wrapping_mul(M);
        hash = hash.wrapping_mul(M) ^ (word ^ (word >> 24)).wrapping_mul(M);
    }
    if !rest.is_empty() {
        rest.iter().enumerate().for_each(|(at, byte)| hash ^= u32::from(*byte) << (8 * at));
        hash = hash.wrapping_mul(M);
    }
    hash = (hash ^ (hash >> 13)).wrapping_mul(M);
    hash ^ (hash >> 15)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_assigned_as_by_kafkas_clients() {
        // From `UtilsTest.testMurmur2`.
        for (key, hash) in
            [("21", -973_932_308_i32), ("foobar", -790_332_482), ("a-little-bit-long-string", -985_981_536)]
        {
            assert_eq!(murmur2(key.as_bytes()), hash as u32, "{key}");
            assert_eq!(partition_of(key.as_bytes(), 1009), PartitionIndex((hash & 0x7fff_ffff) % 1009));
        }
    }
}
