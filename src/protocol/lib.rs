//! Kafka's messages and metadata, as pure code without files or sockets.
//!
//! | module | has |
//! |---|---|
//! | [`wire`] | requests and responses as structs and bytes; the encoding of fields |
//! | [`metadata`] | the cluster image, and the records that change it |
//! | [`quota`] | client quotas |
//! | [`client_metrics`] | the metrics that clients push |

#![forbid(unsafe_code)]

pub mod client_metrics;
pub mod metadata;
pub mod quota;
pub mod wire;

use klamm_base::{record, runtime, types};
use klamm_config as config;
