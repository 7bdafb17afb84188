//! The read buffers that connections borrow.
//!
//! Invariants:
//! * each reading thread keeps one idle buffer, which is warm in its cache, and all threads share a few more;
//! * the number of buffers is limited, because a connection can be suspended with one, for example while its append waits for a thread;
//! * only creating and freeing a buffer touch that number, so the usual request shares no counter with other threads.

use parking_lot::Mutex;
use std::cell::RefCell;
use std::sync::atomic::{AtomicUsize, Ordering};

/// The size of a new buffer. Below 512 KiB, large Produce requests cost up to twice the CPU time (measured).
pub(super) const BUFFER_BYTES: usize = 512 << 10;
/// The largest buffer that is pooled.
pub(super) const KEPT_BUFFER_BYTES: usize = 4 << 20;
/// The size of the shared pool. It is not kept per thread: when appends wait for the disk, many threads take turns at reading, and four
/// buffers per thread added up to 38 MB after 10 GB of records.
const SHARED_BYTES: usize = 8 << 20;

type Pooled = (Vec<u8>, Ticket);

thread_local! {
    /// The buffer that this thread used last.
    static WARM: RefCell<Option<Pooled>> = const { RefCell::new(None) };
}

/// The shared pool. Last in, first out, so that buffers that grew for large frames are reused first.
static SHARED: Mutex<Vec<Pooled>> = Mutex::new(Vec::new());
static TICKETS: AtomicUsize = AtomicUsize::new(0);

/// Counts a buffer for as long as it exists.
#[derive(Debug)]
pub(super) struct Ticket(());

impl Drop for Ticket {
    fn drop(&mut self) {
        TICKETS.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Takes an idle buffer, or creates one unless `buffers_max` exist.
pub(super) fn take(buffers_max: usize) -> Option<Pooled> {
    WARM.with_borrow_mut(Option::take).or_else(|| SHARED.lock().pop()).or_else(|| {
        let (existing, ticket) = (TICKETS.fetch_add(1, Ordering::Relaxed), Ticket(()));
        (existing < buffers_max).then(|| (vec![0; BUFFER_BYTES], ticket))
    })
}

/// Returns a buffer, which is freed if it has grown too large or the pool is full.
pub(super) fn keep(buffer: Vec<u8>, ticket: Ticket) {
    if buffer.len() > KEPT_BUFFER_BYTES {
        return;
    }
    if let Some(colder) = WARM.with_borrow_mut(|warm| warm.replace((buffer, ticket))) {
        share(&mut SHARED.lock(), colder);
    }
}

fn share(shared: &mut Vec<Pooled>, colder: Pooled) {
    if shared.iter().map(|(buffer, _)| buffer.len()).sum::<usize>() + colder.0.len() <= SHARED_BYTES {
        shared.push(colder);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pool_stays_small_however_many_threads_read() {
        let mut shared = Vec::new();
        for count in 1..=48 {
            share(&mut shared, (vec![0; BUFFER_BYTES], take(usize::MAX).unwrap().1));
            let held: usize = shared.iter().map(|(buffer, _)| buffer.len()).sum();
            assert_eq!(held, SHARED_BYTES.min(count * BUFFER_BYTES));
        }
    }

    #[test]
    fn a_thread_reuses_its_own_buffer_first_unless_that_has_grown_too_large() {
        let take = || take(usize::MAX).unwrap();
        for (bytes, (_, ticket)) in [(BUFFER_BYTES + 1, take()), (KEPT_BUFFER_BYTES + 1, take())] {
            keep(vec![0; bytes], ticket);
        }
        assert_eq!(take().0.len(), BUFFER_BYTES + 1);
    }
}
