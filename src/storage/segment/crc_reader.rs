//! Checks the CRCs of batches in a file with bounded memory.

use super::headers::{Fault, Headers};
use crate::Error;
use crate::system::FileExt;
use bytes::BytesMut;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::path::Path;

/// Checks that a part of a file still consists of whole batches with the right checksums.
pub(crate) fn expect_intact(file: &File, path: &Path, part: Range<u64>) -> Result<(), Error> {
    let mut headers = Headers::new(file, None, part.start, part.end);
    let mut bytes = CrcReader::new(file, part.end);
    while let Some((position, batch)) = headers.next().map_err(|fault| fault.at(path))? {
        let end = position + u64::from(batch.size_bytes);
        if bytes.crc(position + CRC_START, end).map_err(Error::io("read", path))? != batch.crc {
            let what = format!("the batch at offset {} has a wrong checksum", batch.base_offset);
            return Err(Fault::Broken { position, what }.at(path));
        }
    }
    Ok(())
}

/// The position in a batch from which on the CRC covers its bytes.
pub(crate) const CRC_START: u64 = 21;
const READ_BYTES: u64 = 256 << 10;

/// Computes CRCs in blocks, because a damaged length field may claim anything up to the end of the file.
pub(crate) struct CrcReader<'a> {
    file: &'a File,
    end: u64,
    block: BytesMut,
    block_start: u64,
}

impl CrcReader<'_> {
    pub(crate) fn new(file: &File, end: u64) -> CrcReader<'_> {
        CrcReader { file, end, block: BytesMut::new(), block_start: 0 }
    }

    pub(crate) fn crc(&mut self, start: u64, end: u64) -> io::Result<u32> {
        let (mut position, mut crc) = (start, 0);
        while position < end {
            let piece = self.at(position, end - position)?;
            let piece = &piece[..piece.len().min(usize::try_from(end - position).unwrap_or(usize::MAX))];
            crc = crc32c::crc32c_append(crc, piece);
            position += piece.len() as u64;
        }
        Ok(crc)
    }

    /// At least one byte from `position` on, which must lie below the end. Blocks grow from the `wanted` size, so that a small
    /// log does not fill the page cache with its preallocated zeros.
    fn at(&mut self, position: u64, wanted: u64) -> io::Result<&[u8]> {
        let block_end = self.block_start + self.block.len() as u64;
        if position < self.block_start || position >= block_end {
            let bytes = wanted.max(2 * self.block.len() as u64).min(READ_BYTES);
            self.block.resize(bytes.min(self.end - position) as usize, 0);
            self.block_start = position;
            self.file.read_exact_at(&mut self.block, position)?;
        }
        Ok(&self.block[(position - self.block_start) as usize..])
    }
}
