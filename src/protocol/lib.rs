//! Kafka's messages and metadata, as pure code without files or sockets.
//!
//! | module | has |
//! |---|---|
//! | [`wire`] | requests and responses as structs and bytes; the encoding of fields |
//! | [`metadata`] | the cluster image, and the records that change it |
//! | [`peers`] | what a broker has found out from other nodes |
//! | [`quota`] | client quotas |
//! | [`client_metrics`] | the metrics that clients push |
//!
//! Network input must not cause a panic, or an allocation beyond documented limits. The `kafka-protocol` crate does not limit the memory of
//! a message, so `protocol/wire/guard` checks requests and responses first (decision 0004). When a broker forwards a client's request to a
//! controller, the guard does not check the response.
//!
//! Klamm has its own codecs for Produce, Fetch and OffsetCommit. `protocol/wire/codec` encodes the fields of stored records and of messages
//! that `kafka-protocol` does not handle.
//!
//! `ClusterImage::apply_record` applies a metadata record to an image. `metadata::Timeline` keeps the cluster's recent events, such as
//! elections, for the console.
//!
//! *Deliberately absent*: conversion of old message formats.

#![forbid(unsafe_code)]

pub mod client_metrics;
pub mod metadata;
pub mod peers;
pub mod quota;
pub mod wire;

use klamm_base::{record, runtime, types};
use klamm_config as config;
