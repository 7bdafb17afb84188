//! What the bytes of a damaged span still prove about it.

use crate::Error;
use crate::record::{BatchView, EndMarker, HEADER_BYTES};
use crate::segment::crc_reader::CRC_START;
use crate::segment::scanner::{CRC_AT, LAST_OFFSET_DELTA_AT, LENGTH_AT, MAGIC_AT, RECORD_COUNT_AT, Scanner, Span};
use crate::types::ProducerId;
use bytes::Buf;
use std::ops::RangeInclusive;

/// The size of a batch with a marker. It grows when the cleaner makes its timestamp relative to the time of its removal.
const MARKER_BYTES: RangeInclusive<u64> = 78..=87;
/// The length of a batch counts from here.
const LENGTH_END: u64 = LENGTH_AT as u64 + 4;

pub(super) enum Remains {
    /// It was only this marker.
    Marker(EndMarker),
    /// It was one batch, and no marker.
    Records,
    /// It may have had markers, the first perhaps of this producer.
    Unknown(Option<ProducerId>),
}

impl Remains {
    pub(super) fn read(span: &Span, scanner: &mut Scanner) -> Result<Remains, Error> {
        let (size, count) = (span.bytes.end - span.bytes.start, span.offsets.end.0 - span.offsets.start.0);
        if count == 1 && size >= *MARKER_BYTES.start() {
            // The last span includes the preallocated space.
            let size = if MARKER_BYTES.contains(&size) { size } else { *MARKER_BYTES.start() };
            let mut bytes = vec![0; CRC_AT];
            (bytes[LENGTH_END as usize - 1], bytes[MAGIC_AT]) = ((size - LENGTH_END) as u8, 2);
            scanner.read(span.bytes.start + CRC_AT as u64..span.bytes.start + size, |piece| bytes.extend(piece))?;
            if correct_one_byte(&mut bytes)
                && let Ok(marker) = BatchView::parse(&bytes).and_then(|batch| EndMarker::read(&batch))
            {
                return Ok(marker.map_or(Remains::Records, Remains::Marker));
            }
        }
        if !MARKER_BYTES.contains(&size) && is_one_batch(span, scanner)? {
            return Ok(Remains::Records);
        }
        let header = scanner.damaged_header_at(span.bytes.start)?;
        let marker = header.filter(|one| one.attributes.is_control() && one.base_sequence.0 < 0);
        Ok(Remains::Unknown(marker.map(|marker| marker.producer_id)))
    }
}

/// Whether the span is as long as its first batch says, in offsets and in bytes. The checksum can stand in for a damaged length.
fn is_one_batch(span: &Span, scanner: &mut Scanner) -> Result<bool, Error> {
    let mut header = Vec::new();
    scanner.read(span.bytes.start..span.bytes.start + HEADER_BYTES as u64, |piece| header.extend(piece))?;
    let [length, stored_crc, delta, count] =
        [LENGTH_AT, CRC_AT, LAST_OFFSET_DELTA_AT, RECORD_COUNT_AT].map(|at| u64::from((&header[at..]).get_u32()));
    let size = span.bytes.end - span.bytes.start;
    if size < HEADER_BYTES as u64 || ![delta + 1, count].contains(&span.offsets.end.0.abs_diff(span.offsets.start.0)) {
        return Ok(false);
    }
    let crc = scanner.checksum(span.bytes.clone())?;
    Ok(LENGTH_END + length == size || u64::from(crc) == stored_crc)
}

/// Whether the checksum matches after a change of at most one byte. With more damage, the chance of a false match is 4 in a million.
fn correct_one_byte(batch: &mut [u8]) -> bool {
    for at in CRC_AT..batch.len() {
        // The last step restores the byte.
        for _ in 0..=u8::MAX {
            let (start, checked) = batch.split_at(CRC_START as usize);
            if start.ends_with(&crc32c::crc32c(checked).to_be_bytes()) {
                return true;
            }
            batch[at] = batch[at].wrapping_add(1);
        }
    }
    false
}
