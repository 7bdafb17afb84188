//! A batch whose records are decompressed and indexed, so that some of them can be copied without reading the others.
//!
//! Invariant: a copy is what compaction would leave of the batch. A batch with a wrong CRC is never copied, because it would get a correct one.

use super::rewriter::Rewriter;
use super::varint::Cursor;
use super::{BatchInfo, BatchView, Malformed, RecordView};
use crate::types::TargetCompression;
use crate::types::{Offset, TimestampMs};
use std::ops::Range;

/// The records of a batch, by offset.
#[derive(Debug)]
pub struct UnpackedBatch {
    info: BatchInfo,
    codec: TargetCompression,
    /// The records, each with its length.
    plain: Vec<u8>,
    /// The offset of each record, and its position in `plain`.
    index: Vec<(Offset, usize)>,
}

impl UnpackedBatch {
    /// Reads all records.
    ///
    /// # Errors
    /// The batch is damaged, or decompresses to more than `bytes_max`.
    pub fn new(batch: &BatchView<'_>, bytes_max: usize) -> Result<UnpackedBatch, Malformed> {
        if !batch.verify_crc() {
            return Err(Malformed::Checksum);
        }
        let info = *batch.info();
        let codec = info.attributes.compression()?.target();
        let mut unpacked = UnpackedBatch { info, codec, plain: Vec::new(), index: Vec::new() };
        let mut records = batch.records(bytes_max)?;
        while let Some(record) = records.next_record() {
            let record = record?;
            unpacked.index.push((info.base_offset.plus(record.offset_delta.into()), unpacked.plain.len()));
            record.put(&mut unpacked.plain);
        }
        unpacked.plain.shrink_to_fit();
        Ok(unpacked)
    }

    /// The memory that it takes.
    pub fn size_bytes(&self) -> usize {
        self.plain.capacity() + self.index.capacity() * size_of::<(Offset, usize)>()
    }

    /// A batch with only the records in these ranges, which are in ascending order; `None` if there are none.
    pub fn copy(&self, ranges: impl IntoIterator<Item = Range<Offset>>) -> Option<Vec<u8>> {
        let mut rewriter = Rewriter::new(self.codec, i32::MAX as usize);
        if self.info.attributes.has_delete_horizon() {
            rewriter = rewriter.base_timestamp(self.info.base_timestamp);
        }
        let mut info = BatchInfo { record_count: 0, max_timestamp: TimestampMs::NONE, ..self.info };
        for range in ranges {
            let first = self.index.partition_point(|(offset, _)| *offset < range.start);
            for (_, position) in self.index[first..].iter().take_while(|(offset, _)| *offset < range.end) {
                let record = self.record_at(*position).expect("the record was checked when it was unpacked");
                info.record_count += 1;
                info.max_timestamp = info.max_timestamp.max(record.timestamp(&self.info));
                rewriter.append(&self.info, &record);
            }
        }
        (info.record_count > 0).then(|| rewriter.finish().seal(info).0)
    }

    fn record_at(&self, position: usize) -> Option<RecordView<'_>> {
        let mut cursor = Cursor::new(&self.plain[position..]);
        let length = usize::try_from(cursor.varint()?).ok()?;
        RecordView::parse(cursor.take(length)?).ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{BatchBuilder, Compacted, Compression, RecordAction, compact};

    #[test]
    fn a_copy_equals_the_compacted_batch() {
        for codec in [Compression::None, Compression::Gzip] {
            let mut builder = BatchBuilder::new(Offset(10)).compression(codec);
            for number in 0..6u8 {
                builder.append(TimestampMs(i64::from(number % 4)), Some(&[number][..]), Some(&b"value"[..]), &[]);
            }
            let bytes = builder.build();
            let batch = BatchView::parse(&bytes).unwrap();
            let actions = [0, 1, 0, 1, 1, 0].map(|kept| [RecordAction::Remove, RecordAction::Retain][kept]);
            let Ok(Compacted::Part(expected, _)) = compact(&batch, None, &actions) else {
                panic!("some records remain")
            };
            let unpacked = UnpackedBatch::new(&batch, 1000).unwrap();
            assert_eq!(unpacked.copy([Offset(11)..Offset(12), Offset(13)..Offset(15)]), Some(expected));
            assert_eq!(unpacked.copy(Some(Offset(16)..Offset(20))), None);
        }
    }
}
