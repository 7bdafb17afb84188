//! Klamm, a message broker that speaks Apache Kafka's protocol.
//!
//! The public library is [`broker`]: it runs brokers inside another program, such as a test suite. All other modules are internal and may
//! change at any time; the hidden ones are public only for the program, the tests and the benchmarks.

#![deny(unsafe_code)]
#![warn(missing_docs)]
// The command line and the console are the only users of some items in lower modules.
#![cfg_attr(not(all(feature = "cli", feature = "console")), allow(dead_code, unused_imports))]

pub mod broker;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod cli;
#[doc(hidden)]
pub mod client;
#[doc(hidden)]
pub mod config;
mod coordinator;
mod http;
mod kraft;
#[doc(hidden)]
pub mod metadata;
mod net;
mod partition;
#[doc(hidden)]
pub mod quota;
#[doc(hidden)]
pub mod record;
mod replication;
#[doc(hidden)]
pub mod runtime;
#[doc(hidden)]
pub mod security;
mod server;
mod share_partition;
#[doc(hidden)]
pub mod storage;
#[doc(hidden)]
pub mod tools;
#[doc(hidden)]
pub mod types;
#[doc(hidden)]
pub mod wire;
