//! Finds the latest record of each key. As in compaction, each partition counts on its own.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, RandomState};

/// The last offset of each key. It stores hashes of 128 bits, so long keys take no more memory.
#[derive(Debug, Default)]
pub struct LatestOffsets {
    hashers: [RandomState; 2],
    offsets: HashMap<[u64; 2], i64>,
}

impl LatestOffsets {
    /// Adds the next record of a partition.
    pub fn add(&mut self, partition: impl Hash, key: Option<&[u8]>, offset: i64) {
        if let Some(key) = key {
            self.offsets.insert(self.hash(partition, key), offset);
        }
    }

    /// Whether no record has replaced this one. That holds for all records without a key.
    pub fn is_latest(&self, partition: impl Hash, key: Option<&[u8]>, offset: i64) -> bool {
        key.is_none_or(|key| self.offsets.get(&self.hash(partition, key)) == Some(&offset))
    }

    /// The number of keys.
    pub fn key_count(&self) -> usize {
        self.offsets.len()
    }

    fn hash(&self, partition: impl Hash, key: &[u8]) -> [u64; 2] {
        self.hashers.each_ref().map(|hasher| hasher.hash_one((&partition, key)))
    }
}
