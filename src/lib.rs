//! Klamm, a message broker that speaks Apache Kafka's protocol.
//!
//! The public library is [`broker`]: it runs brokers inside another program, such as a test suite. All other modules are internal and may
//! change at any time.

#![deny(unsafe_code)]
#![warn(missing_docs)]
// The command line and the console are the only users of some items in lower modules.
#![cfg_attr(not(all(feature = "cli", feature = "console")), allow(dead_code, unused_imports))]

#[doc(hidden)]
pub mod admin;
#[doc(hidden)]
pub mod adoption;
#[doc(hidden)]
pub mod balance;
pub mod broker;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod cli;
#[doc(hidden)]
pub mod client;
#[doc(hidden)]
pub mod config;
#[doc(hidden)]
pub mod controller;
#[doc(hidden)]
pub mod coordinator;
#[doc(hidden)]
pub mod filter;
#[doc(hidden)]
pub mod handlers;
#[doc(hidden)]
pub mod kraft;
#[doc(hidden)]
pub mod metadata;
#[doc(hidden)]
pub mod metrics;
#[doc(hidden)]
pub mod net;
#[doc(hidden)]
pub mod partition;
#[doc(hidden)]
pub mod quorum;
#[doc(hidden)]
pub mod quota;
#[doc(hidden)]
pub mod record;
#[doc(hidden)]
pub mod redrive;
#[doc(hidden)]
pub mod replication;
#[doc(hidden)]
pub mod runtime;
#[cfg(feature = "schemas")]
#[doc(hidden)]
pub mod schema;
#[doc(hidden)]
pub mod security;
#[doc(hidden)]
pub mod server;
#[doc(hidden)]
pub mod share;
#[doc(hidden)]
pub mod storage;
#[doc(hidden)]
pub mod types;
#[doc(hidden)]
pub mod wire;
