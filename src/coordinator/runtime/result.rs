//! The result of an operation on any coordinator's state.
//!
//! An operation runs in three steps, all under the lock of its shard:
//!
//! 1. **Decide**: a function reads the state and returns a [`CoordinatorResult`].
//! 2. **Append**: the records go to the log, all or none of them.
//! 3. **Apply**: [`Shard::apply`](super::shard::Shard::apply) updates the state with each record. No other code changes stored state, and
//!    the same code runs at replay.
//!
//! The reply is sent when the records are replicated.
//!
//! Sessions, waiting requests and the rebalances of classic groups are not in the log. They change while an operation decides, and when it
//! completes.
//!
//! Source: `CoordinatorResult`.

/// The records and the reply of an operation, and what follows the append.
#[derive(Debug)]
pub struct CoordinatorResult<R, T, C = ()> {
    /// Appended together.
    pub records: Vec<R>,
    /// The reply to the request, if the append succeeds.
    pub reply: T,
    /// How the operation ends after the append, successful or not. With `()`, a failed append changes nothing and fails the request. Groups
    /// also have sessions and waiting requests; see [`GroupCompletion`](crate::group::completion::GroupCompletion).
    pub completion: C,
}

impl<R, T> CoordinatorResult<R, T> {
    pub fn new(records: Vec<R>, reply: T) -> CoordinatorResult<R, T> {
        CoordinatorResult { records, reply, completion: () }
    }
}
