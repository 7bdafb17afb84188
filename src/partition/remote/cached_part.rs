//! A downloaded part, in a file without a name. It is served like a closed segment, and vanishes with its last reader or the process.

use crate::record::{BatchInfo, BatchView, HEADER_BYTES, Malformed};
use crate::runtime::{Disk, FileSlice, Presence};
use crate::storage::{FoundRecord, Minimum};
use crate::types::{Offset, TimestampMs};
use std::io::{self, Write};
use std::ops::{Range, RangeInclusive};
use std::path::Path;
use std::sync::Arc;

/// Each batch begins less than this many bytes after the start of its block.
const BLOCK_BYTES: u64 = 8 << 10;

#[derive(Debug)]
pub struct CachedPart {
    whole: FileSlice,
    blocks: Vec<Block>,
}

#[derive(Debug)]
struct Block {
    bytes: Range<u64>,
    end: Offset,
    max_timestamp: TimestampMs,
}

/// The batches in `bytes`, up to the first error.
pub fn batches(mut bytes: &[u8]) -> impl Iterator<Item = Result<BatchView<'_>, Malformed>> {
    std::iter::from_fn(move || {
        let batch = (!bytes.is_empty()).then(|| BatchView::parse(bytes))?;
        bytes = batch.as_ref().map_or(&[][..], |batch| &bytes[batch.bytes().len()..]);
        Some(batch)
    })
}

impl CachedPart {
    /// Blocks on the disk, as all methods do.
    pub(super) fn create(directory: &Path, bytes: &[u8]) -> io::Result<CachedPart> {
        let mut blocks: Vec<Block> = Vec::new();
        let mut length = 0;
        for batch in batches(bytes) {
            let info = batch.map_err(io::Error::other)?.dated();
            let earlier = blocks.pop_if(|last| length - last.bytes.start < BLOCK_BYTES);
            let start = earlier.as_ref().map_or(length, |block| block.bytes.start);
            let max_timestamp = earlier.map_or(info.max_timestamp, |block| block.max_timestamp.max(info.max_timestamp));
            length += u64::from(info.size_bytes);
            blocks.push(Block { bytes: start..length, end: info.next_offset(), max_timestamp });
        }
        let mut file = tempfile::tempfile_in(directory)?;
        file.write_all(bytes)?;
        let file = Arc::new(file);
        let whole = FileSlice {
            file,
            position: 0,
            length,
            disk: Disk::system(),
            presence: Presence::Unknown,
            count: Arc::default(),
        };
        Ok(CachedPart { whole, blocks })
    }

    /// Whole batches with offsets in a range, and whether they end the part; `None` if none fits.
    pub(super) fn read(
        &self,
        offsets: Range<Offset>,
        bytes_max: usize,
        minimum: Minimum,
    ) -> io::Result<Option<(FileSlice, bool)>> {
        let first = self.first_batch(|end, _| end > offsets.start)?;
        let mut limit = first.start.saturating_add(bytes_max as u64);
        if minimum == Minimum::OneBatch {
            limit = limit.max(first.end);
        }
        let end =
            self.first_batch(|end, position| position > limit || (end > offsets.end && position > first.end))?.start;
        Ok((end > first.start).then(|| (self.slice(first.start..end), end == self.whole.length)))
    }

    /// The bytes of the first batch whose next offset and end position pass a test, which all later ones pass too.
    fn first_batch(&self, is_beyond: impl Fn(Offset, u64) -> bool) -> io::Result<Range<u64>> {
        let at = self.blocks.partition_point(|block| !is_beyond(block.end, block.bytes.end));
        let Some(Block { bytes, .. }) = self.blocks.get(at) else { return Ok(self.whole.length..self.whole.length) };
        let headers = self.load(bytes.start..bytes.end.min(bytes.start + BLOCK_BYTES + HEADER_BYTES as u64))?;
        let mut start = bytes.start;
        loop {
            let header = headers.get((start - bytes.start) as usize..).unwrap_or_default();
            let info = BatchInfo::parse_header(header).map_err(io::Error::other)?;
            let end = start + u64::from(info.size_bytes);
            if is_beyond(info.next_offset(), end) {
                return Ok(start..end);
            }
            start = end;
        }
    }

    /// The largest timestamp of its batches.
    pub(super) fn max_timestamp(&self) -> TimestampMs {
        self.blocks.iter().map(|block| block.max_timestamp).max().unwrap_or(TimestampMs::NONE)
    }

    /// The first record from an offset on with a timestamp of at least `at`.
    pub(super) fn first_record_since(&self, at: TimestampMs, from: Offset) -> io::Result<Option<FoundRecord>> {
        for block in self.blocks.iter().filter(|block| block.max_timestamp >= at && block.end > from) {
            for batch in batches(&self.load(block.bytes.clone())?) {
                let found = batch.and_then(|batch| batch.first_record_since(at, from).map(|found| (batch, found)));
                if let (batch, Some((offset, timestamp))) = found.map_err(io::Error::other)? {
                    return Ok(Some(FoundRecord { offset, timestamp, leader_epoch: batch.info().leader_epoch }));
                }
            }
        }
        Ok(None)
    }

    /// The largest timestamp from an offset on, within a range that begins at 0 or later.
    pub(super) fn max_timestamp_from(
        &self,
        from: Offset,
        range: RangeInclusive<TimestampMs>,
    ) -> io::Result<TimestampMs> {
        let (TimestampMs(mut low), TimestampMs(mut high)) = range.into_inner();
        let mut guess = high;
        while low < high {
            match self.first_record_since(TimestampMs(guess), from)? {
                Some(found) => low = found.timestamp.0,
                None => high = guess - 1,
            }
            guess = high - (high - low) / 2;
        }
        Ok(TimestampMs(low))
    }

    fn load(&self, range: Range<u64>) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        self.slice(range).read_into(&mut bytes).map(|()| bytes)
    }

    fn slice(&self, range: Range<u64>) -> FileSlice {
        FileSlice { position: range.start, length: range.end - range.start, ..self.whole.clone() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::BatchBuilder;
    use crate::types::Random;

    #[test]
    fn reads_and_searches_agree_with_a_scan() {
        let mut random = Random::new(60);
        let mut bytes = Vec::new();
        let mut starts = vec![0];
        for offset in 0..300 {
            let mut batch = BatchBuilder::new(Offset(offset));
            let size = random.below(if offset % 7 == 0 { 20_000usize } else { 300 });
            batch.append(TimestampMs(10 * offset), None, Some(&vec![0; size]), &[]);
            bytes.extend_from_slice(&batch.build());
            starts.push(bytes.len() as u64);
        }
        let part = CachedPart::create(&std::env::temp_dir(), &bytes).unwrap();
        for from in 0..300 {
            let end = from + 1 + random.below(300 - from);
            let bytes_max = random.below(40_000u64);
            let fitting =
                starts[from + 1..=end].iter().map(|end| end - starts[from]).rfind(|length| *length <= bytes_max);
            let read = |minimum| {
                let found = part.read(Offset(from as i64)..Offset(end as i64), bytes_max as usize, minimum).unwrap();
                found.inspect(|(slice, _)| assert_eq!(slice.position, starts[from])).map(|(slice, _)| slice.length)
            };
            assert_eq!(read(Minimum::Nothing), fitting);
            assert_eq!(read(Minimum::OneBatch), fitting.or(Some(starts[from + 1] - starts[from])));
            let found = part.first_record_since(TimestampMs(10 * from as i64 - 5), Offset(9)).unwrap();
            assert_eq!(found.unwrap().offset, Offset(from.max(9) as i64));
        }
    }
}
