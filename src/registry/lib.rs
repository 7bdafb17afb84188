//! A schema registry with Confluent's REST API, as a state machine without I/O.
//!
//! [`State::apply`] takes the records of the topic `_schemas`. [`State::answer`] decides a request, and returns the records to append
//! with its response. `http` appends them only if the log still ends where the state does, so brokers need no election.
//!
//! Invariants:
//! * the id of a new schema is above all that its context has ever had, and far above if the topic may lack some;
//! * a stored schema is never reformatted, and is served even if it cannot be parsed;
//! * no request reads a file or opens a connection, and each has a limit of size, depth and steps.

#![forbid(unsafe_code)]

mod api;
mod error;
mod formats;
mod guid;
mod records;
mod state;
mod subject;
#[cfg(test)]
mod tests;

pub use api::{BODY_BYTES_MAX, Decision, ID_DISTANCE_MIN, LEVELS, Request, Right};
pub use error::Error;
pub use records::Record;
pub use state::{Counts, InvalidRecord, State};
pub use subject::RESERVED_SUBJECT;
