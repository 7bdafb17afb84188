//! A partition in one file without a name.

use crate::Result;
use memmap2::{MmapMut, MmapOptions};
use rustix::fs::{FallocateFlags, fallocate, sendfile};
use socket2::SockRef;
use std::fs::File;
use std::io::IoSlice;
use std::net::TcpStream;
use std::ops::Range;
use std::path::Path;

const MAP_BYTES: usize = 4 << 30;
/// Smaller batches go through the map.
const WRITE_FROM_BYTES: u64 = 2 << 10;
/// Smaller pieces are copied into the response.
const SENDFILE_FROM_BYTES: u64 = 8 << 10;

pub struct Log {
    file: File,
    map: MmapMut,
    end: u64,
    allocated: u64,
    pub next_offset: i64,
    /// The first offset and the position of each append.
    index: Vec<(i64, u64)>,
}

impl Log {
    pub fn new(folder: &Path) -> Result<Log> {
        let file = tempfile::tempfile_in(folder)?;
        // SAFETY: only this thread has the file, and it touches only allocated bytes.
        let map = unsafe { MmapOptions::new().len(MAP_BYTES).map_mut(&file)? };
        Ok(Log { file, map, end: 0, allocated: 0, next_offset: 0, index: Vec::new() })
    }

    pub fn append(&mut self, pieces: &[IoSlice<'_>]) -> Result<Range<u64>> {
        let range = self.end..self.end + pieces.iter().map(|piece| piece.len() as u64).sum::<u64>();
        if range.end > self.allocated {
            let target = range.end + self.allocated.clamp(64 << 10, 64 << 20);
            fallocate(&self.file, FallocateFlags::empty(), self.allocated, target - self.allocated)?;
            self.allocated = target;
        }
        self.index.push((i64::from_be_bytes(pieces[0][..8].try_into()?), self.end));
        if pieces[0].len() as u64 >= WRITE_FROM_BYTES {
            self.end += rustix::io::pwritev(&self.file, pieces, self.end)? as u64;
        } else {
            for piece in pieces {
                self.map[self.end as usize..][..piece.len()].copy_from_slice(piece);
                self.end += piece.len() as u64;
            }
        }
        if self.end == range.end { Ok(range) } else { Err("a short write".into()) }
    }

    /// Whole appends from an offset on, until they have this size.
    pub fn find(&self, offset: i64, bytes: u64) -> Range<u64> {
        let position = |at: usize| self.index.get(at).map_or(self.end, |entry| entry.1);
        let start = position(self.index.partition_point(|entry| entry.0 < offset));
        start..position(self.index.partition_point(|entry| entry.1 < start + bytes))
    }

    /// Adds bytes to a response, of which `out` has what is not sent yet.
    pub fn send(&self, Range { mut start, end }: Range<u64>, out: &mut Vec<u8>, to: &TcpStream) -> Result<()> {
        if end - start < SENDFILE_FROM_BYTES {
            out.extend_from_slice(&self.map[start as usize..end as usize]);
            return Ok(());
        }
        if !out.is_empty() && SockRef::from(to).send_with_flags(out, libc::MSG_MORE)? < out.len() {
            return Err("a short write".into());
        }
        out.clear();
        while start < end {
            let count = (end - start) as usize;
            sendfile(to, &self.file, Some(&mut start), count)?;
        }
        Ok(())
    }
}
