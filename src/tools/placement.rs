//! Finds the partitioner of a topic's producers, so that a copy has each key where they will write it.

use crate::record::Partitioner;
use std::cmp::Reverse;

/// The offsets at the end of each partition that a sample covers. Older records may be from a time with fewer partitions.
pub const SAMPLED_OFFSETS: i64 = 200;
/// A few keys may come from another client.
const FIT_PERCENT_MIN: usize = 90;

/// Counts the keys of a topic that each partitioner explains.
#[derive(Debug)]
pub struct KeySample {
    partitions: usize,
    keys: usize,
    hits: [(Partitioner, usize); 3],
}

impl KeySample {
    /// An empty sample of a topic with this many partitions.
    pub fn new(partitions: usize) -> KeySample {
        KeySample { partitions, keys: 0, hits: Partitioner::ALL.map(|partitioner| (partitioner, 0)) }
    }

    /// Adds a record. Clients disagree about empty keys.
    pub fn add(&mut self, partition: i32, key: Option<&[u8]>) {
        let Some(key) = key.filter(|key| !key.is_empty()) else { return };
        self.keys += 1;
        for (partitioner, hits) in &mut self.hits {
            *hits += usize::from(partitioner.partition_of(key, self.partitions).0 == partition);
        }
    }

    /// The partitioner for the copy, and a sentence that explains the choice if there are keys.
    pub fn choose(mut self) -> (Partitioner, Option<String>) {
        self.hits.sort_by_key(|(_, hits)| Reverse(*hits));
        let [(best, most), (_, second), _] = self.hits;
        let (chosen, reason) = if most * 100 < self.keys * FIT_PERCENT_MIN {
            (Partitioner::default(), "but no known one fits the original, so its producers may choose other partitions")
        } else if most == second {
            (best, "but the original does not show which one its producers use")
        } else {
            (best, "which fits the original")
        };
        (chosen, (self.keys > 0).then(|| format!("keys are placed by the partitioner {}, {reason}", chosen.name())))
    }
}
