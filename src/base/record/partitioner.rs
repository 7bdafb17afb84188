//! Assigns records to partitions by their keys, exactly as Java's clients do.
//!
//! Source: `Utils.murmur2`, `BuiltInPartitioner`.

use crate::types::PartitionIndex;

/// The partition for a key, in a topic with this number of partitions.
pub fn partition_of(key: &[u8], partitions: usize) -> PartitionIndex {
    PartitionIndex(((murmur2(key) & 0x7fff_ffff) as usize % partitions.max(1)) as i32)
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
