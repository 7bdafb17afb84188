//! What the command line and the console do with records and clusters. The broker itself needs none of it.

#![forbid(unsafe_code)]

pub mod balance;
pub mod filter;
pub mod redrive;
#[cfg(feature = "schemas")]
pub mod schema;

use klamm_base::{record, types};
use klamm_client as client;
use klamm_client::security;
use klamm_config as config;
use klamm_protocol::wire;
