//! KRaft: how the nodes of a cluster agree on its metadata.
//!
//! `quorum` keeps the metadata log, `controller` decides what is appended to it, and `membership` is the side of a broker. `liveness`
//! detects failed nodes. `migration` converts data directories from and to Apache Kafka.
//! Each is a layer of its own in `docs/internals/modules.md`.

pub(crate) mod controller;
pub(crate) mod liveness;
pub(crate) mod membership;
pub(crate) mod migration;
pub(crate) mod quorum;
