//! Reads frames from a blocking socket.

use crate::Result;
use std::io::Read;
use std::net::TcpStream;
use std::ops::Range;

const BUFFER_BYTES: usize = 4 << 20;
/// More would not stay in the processor's cache.
const READ_BYTES: usize = 512 << 10;

pub struct Connection {
    pub stream: TcpStream,
    pub input: Vec<u8>,
    unread: Range<usize>,
}

impl Connection {
    pub fn new(stream: TcpStream) -> Result<Connection> {
        stream.set_nodelay(true)?;
        Ok(Connection { stream, input: vec![0; BUFFER_BYTES], unread: 0..0 })
    }

    /// Reads once. Returns whether the connection is still open.
    pub fn fill(&mut self) -> bool {
        if self.unread.start > 0 {
            self.input.copy_within(self.unread.clone(), 0);
            self.unread = 0..self.unread.len();
        }
        let end = self.frame_end().unwrap_or(0).max(READ_BYTES);
        let count = self.stream.read(&mut self.input[self.unread.end..end]).unwrap_or(0);
        self.unread.end += count;
        count > 0
    }

    pub fn next_frame(&mut self) -> Option<Range<usize>> {
        let end = self.frame_end().filter(|end| *end <= self.unread.end)?;
        Some(std::mem::replace(&mut self.unread.start, end) + 4..end)
    }

    fn frame_end(&self) -> Option<usize> {
        Some(self.unread.start + 4 + u32::from_be_bytes(*self.input[self.unread.clone()].first_chunk()?) as usize)
    }
}
