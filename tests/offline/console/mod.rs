//! The console: as programs use it. `interop` has the tests in a browser. `src/broker/tests/console.rs` tests it with damaged logs.

mod administration;
mod advice;
mod certificates;
mod client_metrics;
pub mod cluster;
mod events;
pub mod findings;
mod forms;
mod guards;
pub mod json;
mod other_brokers;
pub mod permissions;
mod queries;
mod queues;
mod reading;
mod records;
mod secured_cluster;
mod speed;
mod unknown_topics;
mod whole_cluster;

use crate::support::console::{record, start, topic_with};
