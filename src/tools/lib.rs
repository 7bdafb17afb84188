//! What the command line and the console do with records and clusters. The broker itself needs only `schema::Checker`, for contracts.
//!
//! `tools::schema` converts records to and from JSON. `schema::Registry` fetches and caches schemas from a schema registry, and
//! `schema::SchemaFile` reads them from files. `protox` and `prost-reflect` handle Protobuf, behind a guard that limits a record's nesting
//! depth and its number of messages and values. For Avro, Klamm has its own codec, because the limits of the `apache-avro` crate are global
//! to the process.
//!
//! `tools::scan` is the one reader of records. It ends with a verdict that says whether any are missing.
//!
//! `tools::filter` applies conditions to a record's JSON, with the JSONPaths of `base`.
//!
//! `balance` plans the moves that balance a cluster, and does no I/O: `cli` and `http` give it an `Overview` of the cluster.
//!
//! `health` turns what the brokers report into the one list of findings that both show, and `diagnosis` explains one group.

#![forbid(unsafe_code)]

pub mod balance;
pub mod capacity;
pub mod diagnosis;
pub mod filter;
pub mod health;
mod latest;
pub mod losses;
pub mod primitive;
pub mod record_json;
#[cfg(feature = "schemas")]
pub mod redrive;
pub mod reset;
pub mod scan;
#[cfg(feature = "schemas")]
pub mod schema;
#[cfg(feature = "schemas")]
pub mod write;

use klamm_base::{record, runtime, types};
use klamm_client as client;
#[cfg(feature = "schemas")]
use klamm_client::security;
#[cfg(feature = "schemas")]
use klamm_config as config;
use klamm_protocol::{peers, wire};
use klamm_storage as storage;
