//! KRaft: how the nodes of a cluster agree on its metadata.
//!
//! `quorum` keeps the metadata log, `controller` decides what is appended to it, and `membership` is the side of a broker. `liveness`
//! detects failed nodes. `migration` converts data directories from and to Apache Kafka.
//! Each is a layer of its own in `docs/internals/modules.md`.

#![forbid(unsafe_code)]

pub mod controller;
pub mod liveness;
pub mod membership;
pub mod migration;
pub mod quorum;

use klamm_base::{record, runtime, system, types};
use klamm_client as client;
use klamm_config as config;
use klamm_protocol::{metadata, quota, wire};
use klamm_storage as storage;
