//! Reuses the memory of large parts. The allocator would keep freed buffers for each thread, which triples their memory.

use bytes::Bytes;
use parking_lot::Mutex;
use std::sync::Arc;

const REUSED_BYTES: std::ops::RangeInclusive<usize> = 2 << 20..=8 << 20;
/// As many as are uploaded and downloaded at once.
const FREE_MAX: usize = 7;

#[derive(Clone, Debug, Default)]
pub struct Buffers(Arc<Mutex<Vec<Vec<u8>>>>);

struct Lent(Vec<u8>, Buffers);

impl Buffers {
    /// An empty buffer with room for this many bytes.
    pub fn take(&self, length: usize) -> Vec<u8> {
        if !REUSED_BYTES.contains(&length) {
            return Vec::with_capacity(length);
        }
        self.0.lock().pop().unwrap_or_else(|| Vec::with_capacity(*REUSED_BYTES.end()))
    }

    /// Shares a buffer, which returns here after its last use.
    pub fn share(&self, buffer: Vec<u8>) -> Bytes {
        if buffer.capacity() == *REUSED_BYTES.end() {
            Bytes::from_owner(Lent(buffer, self.clone()))
        } else {
            buffer.into()
        }
    }
}

impl AsRef<[u8]> for Lent {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

impl Drop for Lent {
    fn drop(&mut self) {
        let Lent(buffer, Buffers(free)) = self;
        buffer.clear();
        let mut free = free.lock();
        if free.len() < FREE_MAX {
            free.push(std::mem::take(buffer));
        }
    }
}
