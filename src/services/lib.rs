//! What a broker does with its partitions in the background.
//!
//! | module | has |
//! |---|---|
//! | [`replication`] | followers, and changes of ISRs |
//! | [`share_partition`] | queues: how a partition's leader delivers records to share groups |
//! | [`mirror`] | copies of other clusters' topics and offsets |
//! | [`tier`] | uploads to a bucket, offloading, backup and restore |

#![forbid(unsafe_code)]

pub mod mirror;
pub mod replication;
pub mod share_partition;
pub mod tier;

use klamm_base::{record, runtime, system, types};
use klamm_client as client;
use klamm_config as config;
use klamm_coordinator as coordinator;
use klamm_kraft as kraft;
use klamm_partition as partition;
use klamm_partition::remote;
use klamm_protocol::{metadata, quota, wire};
use klamm_storage as storage;
