//! The gaps of a scan.
//!
//! Invariant: their number is bounded by that of the partitions, however many records fail.

use super::{Cause, Gap};
use crate::client::Partition;
use std::collections::HashMap;
use std::mem::{Discriminant, discriminant};

/// Beyond this number, a gap is joined with the last one that has its partition and its kind of cause.
const SEPARATE_MAX: usize = 100;

#[derive(Default)]
pub(super) struct Gaps {
    all: Vec<Gap>,
    last: HashMap<(Partition, Discriminant<Cause>), usize>,
}

impl Gaps {
    /// Returns the gap, unless it was joined with an earlier one.
    pub(super) fn add(&mut self, gap: Gap) -> Option<&Gap> {
        let key = (gap.partition.clone(), discriminant(&gap.cause));
        let is_crowded = self.all.len() >= SEPARATE_MAX;
        let is_of_record = matches!(gap.cause, Cause::NotDecoded(_) | Cause::TooExpensive(_));
        if let Some(earlier) = self.last.get(&key).map(|at| &mut self.all[*at].offsets) {
            let touches = gap.offsets.start <= earlier.end && earlier.start <= gap.offsets.end;
            if touches || is_of_record || is_crowded {
                *earlier = earlier.start.min(gap.offsets.start)..earlier.end.max(gap.offsets.end);
                return None;
            }
        }
        self.last.insert(key, self.all.len());
        self.all.push(gap);
        self.all.last()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    pub(super) fn into_vec(self) -> Vec<Gap> {
        self.all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn many_gaps_are_joined_and_still_cover_their_offsets() {
        let mut gaps = Gaps::default();
        for offset in (0..2000).step_by(2) {
            gaps.add(Gap { partition: ("t".into(), 0), offsets: offset..offset + 1, cause: Cause::Deleted });
        }
        let gaps = gaps.into_vec();
        assert_eq!(gaps.len(), SEPARATE_MAX);
        assert!((0..2000).step_by(2).all(|offset| gaps.iter().any(|gap| gap.offsets.contains(&offset))));
    }
}
