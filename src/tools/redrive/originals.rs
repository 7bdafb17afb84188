//! Finds dead letters with the same original. Each group that rejects a record writes one, and a group can write it twice.

use super::outcome::{Outcome, Reason, Step};
use std::collections::HashSet;
use std::hash::{BuildHasher, RandomState};

/// The originals that a preview or run has sent, as hashes of 128 bits.
#[derive(Default)]
pub(super) struct Originals {
    hashers: [RandomState; 2],
    sent: HashSet<[u64; 2]>,
}

impl Originals {
    /// Call it last, when no other check can keep the first dead letter of an original from being sent.
    pub(super) fn skip_duplicates(&mut self, step: &mut Step) {
        for entry in &mut step.entries {
            let Outcome::Send(letter) = &entry.outcome else { continue };
            let Some(origin) = &letter.origin else { continue };
            // The content counts too, because a new topic with the same name reuses offsets.
            let identity = (&origin.partition, origin.offset, &letter.key, &letter.value);
            if !self.sent.insert(self.hashers.each_ref().map(|hasher| hasher.hash_one(identity))) {
                entry.outcome = Outcome::Skip(Reason::Duplicate);
            }
        }
    }
}
