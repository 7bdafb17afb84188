//! Reads the batches of a closed segment sequentially, in large blocks.
//!
//! Invariant: memory holds one block, or one batch if that is larger.

use crate::Error;
use crate::log::Log;
use crate::record::{BatchInfo, BatchView, HEADER_BYTES, Malformed};
use crate::segment::headers::Headers;
use crate::segment::index::{self, Index};
use crate::segment::{self, Segment};
use crate::system::FileExt;
use crate::types::Offset;
use bytes::BytesMut;
use std::fs::File;
use std::path::PathBuf;

/// Measured: smaller blocks cost more calls, larger ones exceed the processor's cache.
const BLOCK_BYTES: usize = 256 << 10;

#[derive(Debug)]
pub(super) struct BatchReader {
    file: File,
    path: PathBuf,
    /// The part of the file from `block_start` on.
    block: BytesMut,
    block_start: u64,
    /// The position of the next batch.
    position: u64,
    end: u64,
    base_offset: Offset,
}

impl BatchReader {
    pub(super) fn open(log: &Log, segment: &Segment) -> Result<BatchReader, Error> {
        let path = segment.path(&log.directory(), segment::LOG);
        let file = File::open(&path).map_err(Error::io("open", &path))?;
        let (base_offset, end) = (segment.base_offset, segment.end());
        Ok(BatchReader { file, path, block: BytesMut::new(), block_start: 0, position: 0, end, base_offset })
    }

    /// Skips to the batch with `offset`, or to an earlier one, if that saves a read. Returns whether it did.
    pub(super) fn skip_to(&mut self, offset: Offset, index: &Index) -> bool {
        let entry = index::relative(self.base_offset, offset).and_then(|relative| index.entry_for(relative));
        let read = self.position.max(self.block_start + self.block.len() as u64);
        let Some(entry) = entry.filter(|entry| u64::from(entry.position) > read) else { return false };
        // Skipped records are lost, so the index is not trusted: the batch must exist and have the offset of the entry.
        let found = Headers::new(&self.file, None, entry.position.into(), self.end).next().ok().flatten();
        let last = found.and_then(|(_, batch)| index::relative(self.base_offset, batch.last_offset()));
        let is_there = last == Some(entry.relative);
        if is_there {
            self.position = entry.position.into();
        }
        is_there
    }

    /// The next batch. Its CRC is not checked.
    ///
    /// # Errors
    /// There is no whole batch, or it cannot be read.
    pub(super) fn next(&mut self) -> Result<Option<BatchView<'_>>, Error> {
        if self.position >= self.end {
            return Ok(None);
        }
        let position = self.position;
        let header = self.bytes(HEADER_BYTES)?;
        let info = BatchInfo::parse_header(header).map_err(|error| self.corrupt(position, &error))?;
        let size = info.size_bytes as usize;
        self.bytes(size)?;
        self.position += size as u64;
        let from = (position - self.block_start) as usize;
        let batch = BatchView::parse(&self.block[from..from + size])
            .expect("its header is valid, and all of its bytes are there");
        Ok(Some(batch))
    }

    /// The next `wanted` bytes.
    fn bytes(&mut self, wanted: usize) -> Result<&[u8], Error> {
        let left = self.end - self.position;
        if wanted as u64 > left {
            return Err(self.corrupt(self.position, &format_args!("expected {wanted} bytes, found {left}")));
        }
        if self.position + wanted as u64 > self.block_start + self.block.len() as u64 {
            let length = wanted.max(BLOCK_BYTES).min(usize::try_from(left).unwrap_or(usize::MAX));
            self.block.resize(length, 0);
            self.block_start = self.position;
            self.file.read_exact_at(&mut self.block, self.position).map_err(Error::io("read", &self.path))?;
        }
        let from = (self.position - self.block_start) as usize;
        Ok(&self.block[from..from + wanted])
    }

    fn corrupt(&self, position: u64, what: &dyn std::fmt::Display) -> Error {
        Error::Corrupt { path: self.path.clone(), what: format!("at position {position}: {what}") }
    }
}

/// The error for a batch whose records cannot be read.
pub(super) fn unreadable(log: &Log, segment: &Segment, batch: &BatchInfo, error: &Malformed) -> Error {
    let path = segment.path(&log.directory(), segment::LOG);
    Error::Corrupt { path, what: format!("at offset {}: {error}", batch.base_offset) }
}
