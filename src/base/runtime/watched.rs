//! Reads a watch channel without handing out its lock.
//!
//! The guard of tokio's `borrow` lives until the end of the statement. If that statement reads the channel again, and a sender arrives in
//! between, the two threads deadlock. `.clippy.toml` therefore forbids `borrow` elsewhere.
#![expect(clippy::disallowed_methods, reason = "no guard leaves this module")]

use tokio::sync::watch::{Receiver, Sender};

/// Either end of a watch channel.
pub trait Watched<T> {
    /// A part of the current value. `part` runs under the lock, so it may not capture anything.
    fn peek<P>(&self, part: fn(&T) -> P) -> P;

    /// A copy of the current value.
    fn current(&self) -> T
    where
        T: Clone,
    {
        self.peek(T::clone)
    }
}

impl<T> Watched<T> for Sender<T> {
    fn peek<P>(&self, part: fn(&T) -> P) -> P {
        part(&self.borrow())
    }
}

impl<T> Watched<T> for Receiver<T> {
    fn peek<P>(&self, part: fn(&T) -> P) -> P {
        part(&self.borrow())
    }
}

/// A copy of the current value, which is then marked as seen.
pub fn take_current<T: Clone>(receiver: &mut Receiver<T>) -> T {
    receiver.borrow_and_update().clone()
}
