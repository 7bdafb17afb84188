//! Klamm, a message broker that speaks Apache Kafka's protocol.
//!
//! The public library is [`broker`]: it runs brokers inside another program, such as a test suite. The two hidden modules may change
//! at any time: `cli` is public only for the program, and `internal` only for the tests and the benchmarks.

#![deny(unsafe_code)]
#![warn(missing_docs)]
// The command line and the console are the only users of some items in lower modules.
#![cfg_attr(not(all(feature = "cli", feature = "console")), allow(dead_code, unused_imports))]

#[doc(inline)]
pub use klamm_broker as broker;
#[cfg(feature = "cli")]
#[doc(hidden)]
pub mod cli;
#[doc(hidden)]
pub mod internal;

use klamm_base::{record, runtime, system, types};
use klamm_client as client;
use klamm_config as config;
use klamm_kraft as kraft;
use klamm_partition::remote;
use klamm_protocol::{client_metrics, wire};
use klamm_services::{mirror, tier};
use klamm_storage as storage;
use klamm_tools as tools;
