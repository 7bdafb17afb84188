//! Responses on their way to a client: bytes in memory, interleaved with slices of files.
//!
//! Invariants: splices are ordered by their position, and sent data is never accessed again. Handlers fill the queue and `net` sends it.
//! The queue itself only checks whether slices are in memory, and reads them into memory on request.

use super::{FileSlice, Presence};
use std::collections::VecDeque;
use std::io;

/// The queue of responses for one connection.
#[derive(Debug, Default)]
pub struct Outgoing {
    /// The bytes of the responses. Handlers append here.
    pub bytes: Vec<u8>,
    sent: usize,
    splices: VecDeque<Splice>,
    /// The bytes of the first slice that are known to be in memory.
    present_bytes: u64,
}

/// A slice of a file that is sent before the byte at index `at`.
#[derive(Debug)]
struct Splice {
    at: usize,
    slice: FileSlice,
}

/// The positions of slices between the bytes of the responses.
#[derive(Debug)]
pub struct Splices<'a>(&'a mut VecDeque<Splice>);

impl Splices<'_> {
    /// Inserts a slice before the byte at index `at`, after all earlier slices.
    pub fn put(&mut self, at: usize, slice: FileSlice) {
        self.0.push_back(Splice { at, slice });
    }
}

/// A position in the queue.
#[derive(Clone, Copy, Debug)]
pub struct Mark {
    bytes: usize,
    splices: usize,
}

/// The next part to send.
#[derive(Debug)]
pub enum Next<'a> {
    /// Bytes up to the next slice.
    Bytes {
        /// The unsent bytes.
        bytes: &'a [u8],
        /// Whether a slice follows them.
        more: bool,
    },
    /// A slice of a file.
    File {
        /// The unsent part of the slice.
        slice: &'a FileSlice,
        /// The bytes at its start that [`prepare`](Outgoing::prepare) found in memory.
        present_bytes: u64,
    },
    /// Everything was sent.
    Nothing,
}

impl Outgoing {
    /// The capacity that is kept when everything was sent.
    const KEPT_BYTES: usize = 64 << 10;

    /// Appends a slice after the bytes that were appended so far.
    #[cfg(debug_assertions)]
    pub fn splice(&mut self, slice: FileSlice) {
        self.splices.push_back(Splice { at: self.bytes.len(), slice });
    }

    /// The bytes of the responses, and their slices, for code that needs to borrow both.
    pub fn parts(&mut self) -> (&mut Vec<u8>, Splices<'_>) {
        (&mut self.bytes, Splices(&mut self.splices))
    }

    /// The current end of the queue. Valid until something is sent.
    pub fn mark(&self) -> Mark {
        Mark { bytes: self.bytes.len(), splices: self.splices.len() }
    }

    /// The number of bytes appended since `mark`, including slices.
    pub fn bytes_since(&self, mark: Mark) -> u64 {
        (self.bytes.len() - mark.bytes) as u64 + self.splices.range(mark.splices..).map(|s| s.slice.length).sum::<u64>()
    }

    /// Removes everything that was appended since `mark`.
    pub fn take_back(&mut self, mark: Mark) {
        self.bytes.truncate(mark.bytes);
        self.splices.truncate(mark.splices);
        self.present_bytes = 0;
    }

    /// Whether everything was sent.
    pub fn is_empty(&self) -> bool {
        self.sent == self.bytes.len() && self.splices.is_empty()
    }

    /// The number of unsent bytes, including slices.
    pub fn waiting_bytes(&self) -> u64 {
        (self.bytes.len() - self.sent) as u64 + self.splices.iter().map(|s| s.slice.length).sum::<u64>()
    }

    /// The next part to send.
    pub fn next(&self) -> Next<'_> {
        let end = self.splices.front().map_or(self.bytes.len(), |s| s.at);
        match self.splices.front() {
            _ if self.sent < end => Next::Bytes { bytes: &self.bytes[self.sent..end], more: !self.splices.is_empty() },
            Some(splice) => Next::File { slice: &splice.slice, present_bytes: self.present_bytes },
            None => Next::Nothing,
        }
    }

    /// Checks whether the next part is in memory, unless that is known. If not, call [`bring_in`](Outgoing::bring_in) before sending.
    #[inline(always)]
    pub fn prepare(&mut self) -> bool {
        if self.present_bytes == 0
            && let Next::File { slice, .. } = self.next()
        {
            self.present_bytes = slice.present_bytes();
            return self.present_bytes > 0;
        }
        true
    }

    /// Reads the next part into memory and waits for the disk.
    ///
    /// # Errors
    /// Errors of reading the file.
    pub fn bring_in(&mut self) -> io::Result<()> {
        if let Next::File { slice, .. } = self.next() {
            self.present_bytes = slice.bring_in()?;
        }
        Ok(())
    }

    /// Call this after waiting for the client: data may have been evicted from memory in the meantime.
    pub fn invalidate_presence(&mut self) {
        self.present_bytes = 0;
        self.splices.iter_mut().for_each(|splice| splice.slice.presence = Presence::Unknown);
    }

    /// Removes `count` sent bytes from the part that [`next`](Outgoing::next) returned.
    #[inline(always)]
    pub fn advance(&mut self, count: usize) {
        let end = self.splices.front().map_or(self.bytes.len(), |s| s.at);
        if self.sent < end {
            self.sent += count;
            assert!(self.sent <= end, "sent more than was offered");
        } else if let Some(splice) = self.splices.front_mut() {
            splice.slice.position += count as u64;
            splice.slice.length -= count as u64;
            self.present_bytes = self.present_bytes.saturating_sub(count as u64);
            if splice.slice.length == 0 {
                self.splices.pop_front();
                self.present_bytes = 0;
            }
        }
        if self.is_empty() {
            self.sent = 0;
            self.bytes.clear();
            self.bytes.shrink_to(Self::KEPT_BYTES);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::runtime::Disk;
    use std::sync::Arc;

    #[test]
    fn slices_are_sent_between_the_surrounding_bytes() {
        let file = Arc::new(tempfile::tempfile().unwrap());
        let mut out = Outgoing::default();
        out.bytes.extend_from_slice(b"head");
        out.splice(FileSlice {
            file,
            position: 7,
            length: 5,
            disk: Disk::system(),
            presence: Presence::Certain,
            count: Default::default(),
        });
        out.bytes.extend_from_slice(b"tail");
        assert_eq!(out.waiting_bytes(), 13);
        assert!(matches!(out.next(), Next::Bytes { bytes: b"head", more: true }));
        out.advance(3);
        assert!(matches!(out.next(), Next::Bytes { bytes: b"d", more: true }));
        out.advance(1);
        out.advance(2);
        assert!(matches!(out.next(), Next::File { slice: FileSlice { position: 9, length: 3, .. }, .. }));
        out.advance(3);
        assert!(matches!(out.next(), Next::Bytes { bytes: b"tail", more: false }));
        out.advance(4);
        assert!(out.is_empty() && matches!(out.next(), Next::Nothing));
    }

    #[test]
    fn removed_responses_are_not_sent() {
        let file = || Arc::new(tempfile::tempfile().unwrap());
        let (disk, presence) = (Disk::system(), Presence::Certain);
        let slice = || FileSlice {
            file: file(),
            position: 0,
            length: 5,
            disk: disk.clone(),
            presence,
            count: Default::default(),
        };
        let mut out = Outgoing::default();
        out.bytes.extend_from_slice(b"kept");
        out.splice(slice());
        let mark = out.mark();
        out.bytes.extend_from_slice(b"not");
        out.splice(slice());
        assert_eq!(out.bytes_since(mark), 8);
        out.take_back(mark);
        assert_eq!((out.bytes_since(mark), out.waiting_bytes()), (0, 9));
    }

    #[test]
    fn slices_are_checked_again_after_waiting_for_a_client() {
        let file = Arc::new(tempfile::tempfile().unwrap());
        let slice = FileSlice {
            file,
            position: 0,
            length: 5,
            disk: Disk::system(),
            presence: Presence::Certain,
            count: Default::default(),
        };
        let mut out = Outgoing::default();
        out.splice(slice);
        assert!(out.prepare());
        assert!(matches!(out.next(), Next::File { present_bytes: 5, .. }));
        out.invalidate_presence();
        assert!(!out.prepare(), "the file has no such bytes");
        assert!(matches!(out.next(), Next::File { present_bytes: 0, .. }));
    }
}
