//! Finds the end of the batches in a segment to which a broker may be appending.

use crate::Error;
use crate::record::BatchInfo;
use crate::recovery::tail::{self, Tail};
use crate::segment::headers::{Fault, Headers};
use crate::types::Offset;
use std::fs::File;
use std::path::Path;

/// The last batch of a segment. After it there is preallocated space, a batch that is being stored, or damage.
#[derive(Clone, Copy, Debug)]
pub(super) struct SegmentEnd {
    last: Option<(u64, BatchInfo)>,
    /// Its records may still be on their way.
    is_intact: bool,
    /// They have arrived, and do not match its checksum.
    is_damaged: bool,
    /// Where the contents of the file end, if damage follows the batch.
    damaged_end: Option<u64>,
}

impl SegmentEnd {
    /// Reads the headers from `start` on.
    pub(super) fn find(file: &File, path: &Path, start: u64) -> Result<SegmentEnd, Error> {
        SegmentEnd::find_from_length(file, path, start, length_of(file, path)?)
    }

    /// How much of the file a copy needs: all of it if it is damaged.
    pub(super) fn bytes(&self) -> u64 {
        if self.damaged_end.is_some() { u64::MAX } else { end_of(self.last) }
    }

    /// The offset that the segment has certainly reached. Damage at its end has had at least one record.
    pub(super) fn offset(&self, base_offset: Offset) -> Offset {
        let end = |(_, last): (u64, BatchInfo)| if self.is_intact { last.next_offset() } else { last.base_offset };
        self.last.map_or(base_offset, end).plus((self.is_damaged || self.damaged_end.is_some()).into())
    }

    /// Where a copy up to this end continues: at its last batch, if `file` still has that.
    pub(super) fn resume_position(&self, file: &File) -> u64 {
        let is_there = |last: &(u64, BatchInfo)| {
            Headers::new(file, None, last.0, end_of(self.last)).undated().next().ok().flatten() == Some(*last)
        };
        self.last.filter(is_there).map_or(0, |(position, _)| position)
    }

    /// Whether the file certainly ends here still.
    pub(super) fn is_current(&self, file: &File, length: u64) -> bool {
        let mut headers = Headers::new(file, None, self.last.map_or(0, |(position, _)| position), length).undated();
        if let Some((position, batch)) = &self.last
            && (headers.next().ok().flatten() != self.last || !self.is_intact && headers.is_intact(*position, batch))
        {
            return false;
        }
        let ends_at = |end| end <= length && tail::inspect(file, end, length).is_ok_and(|tail| tail == Tail::Zeros);
        self.damaged_end.is_none_or(ends_at) && matches!(headers.next(), Ok(None) | Err(Fault::Broken { .. }))
    }

    fn find_from_length(file: &File, path: &Path, start: u64, mut length: u64) -> Result<SegmentEnd, Error> {
        loop {
            match SegmentEnd::find_within(file, path, start, length) {
                // The broker rolled the segment during the scan and removed its preallocated space.
                Err(_) if length_of(file, path)? < length => length = length_of(file, path)?,
                result => return result,
            }
        }
    }

    fn find_within(file: &File, path: &Path, start: u64, length: u64) -> Result<SegmentEnd, Error> {
        let headers_from = |start| Headers::new(file, None, start, length).undated();
        let last_batch_from = |start| {
            let (mut headers, mut last) = (headers_from(start), None);
            loop {
                match headers.next() {
                    Ok(Some(batch)) => last = Some(batch),
                    Ok(None) | Err(Fault::Broken { .. }) => return Ok(last),
                    Err(fault @ Fault::Io(_)) => return Err(fault.at(path)),
                }
            }
        };
        let last = last_batch_from(start)?;
        let last_start = last.map_or(0, |(position, _)| position);
        let tail = tail::inspect(file, end_of(last), length).map_err(Error::io("read", path))?;
        let check_last = || last.is_none_or(|(position, batch)| headers_from(position).is_intact(position, &batch));
        let is_intact = check_last();
        let inspect_last = || tail::inspect(file, last_start, length).map_err(Error::io("read", path));
        Ok(SegmentEnd {
            last,
            is_intact,
            // A batch that was completed meanwhile looks damaged too.
            is_damaged: !is_intact && matches!(inspect_last()?, Tail::Damaged { .. }) && !check_last(),
            // Batches appended during the scan look like damage. Leave them out, so that the backup does not chase a busy producer.
            damaged_end: match tail {
                Tail::Damaged { end } if last_batch_from(last_start)? == last => Some(end),
                Tail::Damaged { .. } | Tail::Incomplete | Tail::Zeros => None,
            },
        })
    }
}

fn end_of(last: Option<(u64, BatchInfo)>) -> u64 {
    last.map_or(0, |(position, batch)| position + u64::from(batch.size_bytes))
}

fn length_of(file: &File, path: &Path) -> Result<u64, Error> {
    Ok(file.metadata().map_err(Error::io("inspect", path))?.len())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{BatchBuilder, HEADER_BYTES};
    use crate::system::FileExt;
    use crate::types::TimestampMs;

    fn batch(offset: i64) -> Vec<u8> {
        let mut builder = BatchBuilder::new(Offset(offset));
        builder.append(TimestampMs(1), None, Some(b"value"), &[]);
        builder.build().to_vec()
    }

    #[test]
    fn a_segment_may_shrink_while_it_is_read_and_a_damaged_one_is_copied_whole() {
        let (file, path, batch) = (tempfile::tempfile().unwrap(), Path::new("0.log"), batch(0));
        file.write_all_at(&batch, 0).unwrap();
        assert!(SegmentEnd::find_within(&file, path, 0, 1 << 20).is_err());
        assert_eq!(SegmentEnd::find_from_length(&file, path, 0, 1 << 20).unwrap().bytes(), batch.len() as u64);

        file.set_len(1 << 20).unwrap();
        // After a gap, and with an offset that does not follow.
        for position in [4096, batch.len() as u64] {
            file.write_all_at(&batch, position).unwrap();
            assert_eq!(SegmentEnd::find(&file, path, 0).unwrap().bytes(), u64::MAX);
        }
        let end = SegmentEnd::find(&file, path, 0).unwrap();
        assert!(end.is_current(&file, 1 << 20));
        file.write_all_at(&batch, 4096 + batch.len() as u64).unwrap();
        assert!(!end.is_current(&file, 1 << 20), "an append after the damage");
    }

    #[test]
    fn each_step_of_an_append_outdates_the_end_and_a_copy_repeats_its_last_batch() {
        let (file, size) = (tempfile::tempfile().unwrap(), batch(0).len());
        file.set_len(4096).unwrap();
        let both = [batch(0), batch(1)].concat();
        for (written, resumed_at) in [(HEADER_BYTES, 0), (size, 0), (size + HEADER_BYTES, 0), (2 * size, size)] {
            let end = SegmentEnd::find(&file, Path::new("0.log"), 0).unwrap();
            assert!(end.is_current(&file, 4096));
            file.write_all_at(&both[..written], 0).unwrap();
            assert!(!end.is_current(&file, 4096), "{written}");
            assert_eq!(end.resume_position(&file), resumed_at as u64);
            let reached = SegmentEnd::find(&file, Path::new("0.log"), 0).unwrap().offset(Offset::ZERO);
            assert_eq!(reached.0 as usize, written / size);
        }
    }
}
