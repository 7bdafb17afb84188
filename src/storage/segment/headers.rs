//! Reads consecutive batch headers in a range of a log file.
//!
//! Invariants:
//! * every returned batch lies completely inside the range, and offsets rise;
//! * the headers are [dated](BatchView::dated), unless the caller opts out. Only a batch that needs this is read as a whole; otherwise at
//!   most [`BLOCK_BYTES`] are read at once;
//! * the records are not checked: this was done when they were appended or recovered.

use crate::Error;
use crate::record::{BatchInfo, BatchView, DECOMPRESSED_BYTES_MAX, HEADER_BYTES};
use crate::runtime::FileReader;
use crate::segment::map::Map;
use crate::types::Offset;
use crate::valid_offset::is_valid_offset;
use bytes::BytesMut;
use std::fs::File;
use std::io;
use std::path::Path;

/// The default distance between two index entries, so that most searches need one read.
const BLOCK_BYTES: usize = 4096;

/// Why no header could be read.
#[derive(Debug)]
pub(crate) enum Fault {
    Io(io::Error),
    /// There is no whole batch at this position.
    Broken {
        position: u64,
        what: String,
    },
}

impl Fault {
    /// Converts the fault into an error of the file at `path`.
    pub(crate) fn at(self, path: &Path) -> Error {
        match self {
            Fault::Io(source) => Error::io("read", path)(source),
            Fault::Broken { position, what } => {
                Error::Corrupt { path: path.to_owned(), what: format!("at position {position}: {what}") }
            }
        }
    }
}

#[derive(Debug)]
pub(crate) struct Headers<'a> {
    file: &'a File,
    /// Most callers choose one. The default would cost each fetch two allocations.
    reader: Option<FileReader>,
    map: Option<&'a Map>,
    map_end: u64,
    position: u64,
    end: u64,
    last_offset: Option<Offset>,
    is_dating: bool,
    /// The last block that was read. Empty while all headers come from the map.
    block: BytesMut,
    block_start: u64,
}

impl<'a> Headers<'a> {
    /// Reads from `position`, the start of a batch, up to `end`, the end of one. Uses the map if there is one.
    pub(crate) fn new(file: &'a File, map: Option<&'a Map>, position: u64, end: u64) -> Headers<'a> {
        Headers {
            file,
            reader: None,
            map,
            map_end: end,
            position,
            end,
            last_offset: None,
            is_dating: true,
            block: BytesMut::new(),
            block_start: 0,
        }
    }

    /// Uses another file reader, and the map only below `map_end`.
    pub(crate) fn by(self, reader: &FileReader, map_end: u64) -> Headers<'a> {
        Headers { reader: Some(reader.clone()), map_end, ..self }
    }

    /// Returns the headers as they are stored, for callers that do not use their timestamps.
    pub(crate) fn undated(self) -> Headers<'a> {
        Headers { is_dating: false, ..self }
    }

    /// The next batch and its position; `None` at the end.
    pub(crate) fn next(&mut self) -> Result<Option<(u64, BatchInfo)>, Fault> {
        let position = self.position;
        if position >= self.end {
            return Ok(None);
        }
        let broken = |what: String| Fault::Broken { position, what };
        let left = self.end - position;
        if left < HEADER_BYTES as u64 {
            return Err(broken(format!("{left} bytes are too few for a batch")));
        }
        let batch = BatchInfo::parse_header(self.header(position)?).map_err(|e| broken(e.to_string()))?;
        if u64::from(batch.size_bytes) > left {
            return Err(broken(format!("the batch has {} bytes, but only {left} are left", batch.size_bytes)));
        }
        if !is_valid_offset(batch.base_offset) {
            return Err(broken(format!("invalid offset {}", batch.base_offset)));
        }
        if batch.last_offset_delta < 0 || self.last_offset.is_some_and(|last| batch.base_offset <= last) {
            return Err(broken(format!("offset {} does not follow the previous batch", batch.base_offset)));
        }
        self.last_offset = Some(batch.last_offset());
        self.position += u64::from(batch.size_bytes);
        if self.is_dating && batch.needs_dating() {
            return Ok(Some((position, self.date(position, &batch)?)));
        }
        Ok(Some((position, batch)))
    }

    /// Dates a stored header that [`next`](Headers::next) has returned.
    pub(super) fn date(&self, position: u64, batch: &BatchInfo) -> Result<BatchInfo, Fault> {
        if batch.needs_dating() { self.date_by_records(position, batch) } else { Ok(*batch) }
    }

    /// The same, even if the header is plausible.
    pub(super) fn date_by_records(&self, position: u64, batch: &BatchInfo) -> Result<BatchInfo, Fault> {
        let unreadable = BatchInfo { max_timestamp: batch.max_timestamp.max(batch.base_timestamp), ..*batch };
        Ok(BatchView::parse(&self.whole(position, batch)?).map_or(unreadable, |whole| whole.dated_by_records()))
    }

    /// Whether a batch that [`next`](Headers::next) has returned is intact.
    pub(crate) fn is_intact(&self, position: u64, batch: &BatchInfo) -> bool {
        self.whole(position, batch).is_ok_and(|bytes| BatchView::parse(&bytes).is_ok_and(|whole| whole.verify_crc()))
    }

    /// The bytes of a batch; none if it is too large to be decompressed. A damaged length may claim the rest of the file.
    #[cold]
    fn whole(&self, position: u64, batch: &BatchInfo) -> Result<Vec<u8>, Fault> {
        let size = batch.size_bytes as usize;
        if size > DECOMPRESSED_BYTES_MAX {
            return Ok(Vec::new());
        }
        let mut bytes = vec![0; size];
        self.reader.clone().unwrap_or_default().read_exact_at(self.file, &mut bytes, position).map_err(Fault::Io)?;
        Ok(bytes)
    }

    fn header(&mut self, position: u64) -> Result<&[u8], Fault> {
        let header_end = position + HEADER_BYTES as u64;
        if let Some(bytes) =
            self.map.filter(|_| header_end <= self.map_end).and_then(|map| map.bytes(position..header_end))
        {
            return Ok(bytes);
        }
        if position < self.block_start || header_end > self.block_start + self.block.len() as u64 {
            let length = usize::try_from(self.end - position).unwrap_or(BLOCK_BYTES).min(BLOCK_BYTES);
            self.block.resize(length, 0);
            self.block_start = position;
            self.reader
                .get_or_insert_default()
                .read_exact_at(self.file, &mut self.block, position)
                .map_err(Fault::Io)?;
        }
        let start = (position - self.block_start) as usize;
        Ok(&self.block[start..start + HEADER_BYTES])
    }
}
