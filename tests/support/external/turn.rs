//! Limits the tests that run Apache Kafka at the same time to one for each core, so that the other tests can use more threads.

use std::cell::OnceCell;
use std::sync::{Condvar, Mutex};
use std::thread;

static RUNNING: Mutex<usize> = Mutex::new(0);
static ENDED: Condvar = Condvar::new();

struct Turn;

thread_local! {
    static TURN: OnceCell<Turn> = const { OnceCell::new() };
}

/// Waits for this test's turn, unless it has it already. The turn lasts until the test's thread ends.
pub fn take() {
    // Only the thread of a test has a name. The threads that it starts must not wait for it.
    if thread::current().name().is_some() {
        TURN.with(|turn| {
            turn.get_or_init(wait);
        });
    }
}

fn wait() -> Turn {
    let cores = thread::available_parallelism().map_or(1, usize::from);
    let running = RUNNING.lock().expect("no thread panics with the lock");
    *ENDED.wait_while(running, |running| *running >= cores).expect("no thread panics with the lock") += 1;
    Turn
}

impl Drop for Turn {
    fn drop(&mut self) {
        *RUNNING.lock().expect("no thread panics with the lock") -= 1;
        ENDED.notify_one();
    }
}
