//! Looks at the headers of the batches in a response of the source.

use super::problem::Problem;
use crate::record::{BatchBuilder, BatchInfo, BatchView, Malformed, emptied, legacy};
use crate::types::{LeaderEpoch, Offset, TimestampMs};
use std::borrow::Cow;

/// The logs do not expect offsets near the end of their type.
const OFFSET_MAX: Offset = Offset(i64::MAX / 2);

/// The whole batches at the start of a response.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Batches<'a> {
    pub(super) bytes: Cow<'a, [u8]>,
    pub(super) first: Option<BatchInfo>,
    pub(super) last: Option<BatchInfo>,
    pub(super) highest_epoch: LeaderEpoch,
    /// The source has them in a format from before Kafka 0.11.
    pub(super) are_converted: bool,
}

impl Batches<'_> {
    /// A batch without records, like those that compaction leaves. It moves the end of a log and of its replicas to `end`.
    pub(super) fn empty_before(end: Offset, leader_epoch: LeaderEpoch, now: TimestampMs) -> Batches<'static> {
        let single = BatchBuilder::new(end.plus(-1)).append(now, None, None, &[]).build();
        let header = BatchInfo::parse_header(&single).expect("the builder writes a valid batch");
        let (bytes, info) = emptied(&BatchInfo { leader_epoch, ..header });
        Batches {
            bytes: bytes.into(),
            first: Some(info),
            last: Some(info),
            highest_epoch: leader_epoch,
            are_converted: false,
        }
    }

    /// Finds the batches before the first one that is incomplete, unusable or of another format. `from` is the offset of the fetch.
    /// Messages of an old format become batches with this `epoch`.
    ///
    /// # Errors
    /// The first one is incomplete or unusable.
    pub(super) fn read(mut records: &[u8], from: Offset, epoch: LeaderEpoch) -> Result<Batches<'_>, Problem> {
        let Some(first_size) = legacy::message_size(records) else { return Batches::scan(records, from) };
        if first_size > records.len() {
            return Err(Problem::Incomplete(from));
        }
        let converted = Vec::from_iter(std::iter::from_fn(|| legacy::convert(&mut records, epoch))).concat();
        let found = Some(Batches::scan(&converted, from)?).filter(|found| found.first.is_some());
        Ok(Batches { are_converted: true, ..found.ok_or(Problem::Damaged(from))?.into_owned() })
    }

    fn into_owned(self) -> Batches<'static> {
        let Batches { bytes, first, last, highest_epoch, are_converted } = self;
        Batches { bytes: bytes.into_owned().into(), first, last, highest_epoch, are_converted }
    }

    /// Like [`read`](Batches::read), but an old message is not joined with later ones.
    pub(super) fn read_first(records: &[u8], from: Offset, epoch: LeaderEpoch) -> Result<Batches<'_>, Problem> {
        Batches::read(
            legacy::message_size(records).and_then(|size| records.get(..size)).unwrap_or(records),
            from,
            epoch,
        )
    }

    /// Whether the first one can be the last batch of the copy.
    pub(super) fn begin_with(&self, own: &BatchInfo) -> bool {
        let Some(first) = &self.first else { return false };
        // Compaction changes the offsets that an old message spans. Kafka 4 also converts it, to a batch without an epoch.
        let is_old = self.are_converted || first.leader_epoch == LeaderEpoch::NONE;
        let is_inside = own.base_offset <= first.base_offset && first.next_offset() <= own.next_offset();
        are_same(own, first) || (is_old && is_inside && (!self.are_converted || own.base_offset < first.base_offset))
    }

    fn scan(records: &[u8], from: Offset) -> Result<Batches<'_>, Problem> {
        let highest_epoch = LeaderEpoch::NONE;
        let mut found = Batches { bytes: Cow::default(), first: None, last: None, highest_epoch, are_converted: false };
        let problem = loop {
            let rest = &records[found.bytes.len()..];
            let info = match BatchView::parse(rest) {
                _ if rest.is_empty() || legacy::message_size(rest).is_some() => return Ok(found),
                Err(Malformed::HeaderTruncated(_) | Malformed::Truncated { .. }) => break Problem::Incomplete(from),
                Ok(batch) if (Offset::ZERO..OFFSET_MAX).contains(&batch.info().base_offset) => *batch.info(),
                Ok(_) | Err(_) => break Problem::Damaged(from),
            };
            found.bytes = records[..found.bytes.len() + info.size_bytes as usize].into();
            found.first.get_or_insert(info);
            found.last = Some(info);
            found.highest_epoch = found.highest_epoch.max(info.leader_epoch);
        };
        if found.first.is_some() { Ok(found) } else { Err(problem) }
    }
}

/// Whether two headers are of the same batch. Compaction on either side may have removed records, or marked tombstones for deletion.
fn are_same(one: &BatchInfo, other: &BatchInfo) -> bool {
    let identity =
        |of: &BatchInfo| (of.base_offset, of.last_offset_delta, of.leader_epoch, of.producer_id, of.base_sequence);
    let is_original = |of: &BatchInfo| of.record_count > of.last_offset_delta && !of.attributes.has_delete_horizon();
    identity(one) == identity(other) && (one.crc == other.crc || !is_original(one) || !is_original(other))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(value: &[u8]) -> Vec<u8> {
        BatchBuilder::new(Offset(5)).append(TimestampMs(1), None, Some(value), &[]).build().to_vec()
    }

    #[test]
    fn batches_before_an_old_message_or_a_cut_are_usable() {
        let whole = batch(b"a");
        let old = [&[0; 16][..], &[1; 10]].concat();
        for rest in [&old[..], &whole[..30]] {
            assert_eq!(Batches::scan(&[&whole, rest].concat(), Offset(5)).unwrap().bytes, whole);
        }
        assert_eq!(Batches::read(&old, Offset(6), LeaderEpoch(0)), Err(Problem::Damaged(Offset(6))));
    }

    #[test]
    fn a_batch_equals_its_compacted_form_but_not_other_records() {
        let header = |bytes: &[u8]| BatchInfo::parse_header(bytes).unwrap();
        let original = header(&batch(b"a"));
        assert!(are_same(&original, &header(&emptied(&original).0)));
        assert!(!are_same(&original, &header(&batch(b"b"))));
    }

    #[test]
    fn a_cut_in_the_first_batch_is_a_problem_but_an_empty_response_is_not() {
        let whole = batch(b"a");
        for length in 1..whole.len() {
            assert_eq!(Batches::scan(&whole[..length], Offset(5)), Err(Problem::Incomplete(Offset(5))), "{length}");
        }
        assert_eq!(Batches::scan(&[], Offset(5)).unwrap().first, None);
    }
}
