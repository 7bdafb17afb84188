//! Klamm, a message broker that speaks Apache Kafka's protocol.
//!
//! The public library is [`broker`]: it runs brokers inside another program, such as a test suite. The two hidden modules may change
//! at any time: `cli` is public only for the program, and `internal` only for the tests and the benchmarks.

#![deny(unsafe_code)]
#![warn(missing_docs)]

#[doc(inline)]
pub use klamm_broker as broker;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub use klamm_cli as cli;
#[doc(hidden)]
pub mod internal;
