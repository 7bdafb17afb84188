//! Kafka's wire protocol: converts frames to structs and back, without sockets or clocks.
//!
//! Invariants:
//! * [`api`] alone defines which APIs and versions the broker supports. The header parser, ApiVersions and
//!   `docs/reference/compatibility.md` use it;
//! * [`guard`] checks every request body before the decoder of the `kafka-protocol` crate sees it, and [`decode`] is the only way to
//!   decode one. The frequent requests [`produce`], [`fetch`] and [`offset_commit`] have their own codecs;
//! * [`extensions`] lists the tagged fields that Klamm adds;
//! * `codec` alone defines how fields are encoded, also for the records of the metadata log and of the coordinators;
//! * bytes from the network never cause a panic, or an allocation of more than a documented multiple of their size.
//!
//! Called by `net` and `server` (headers, frames), `server::api` (bodies), and the clients in `cli` and `replication`.

pub mod api;
pub mod api_versions;
mod assignment;
pub mod codec;
pub mod dead_letter_headers;
mod definitions;
pub mod error;
pub mod extensions;
pub mod fetch;
mod frame;
pub mod guard;
pub mod header;
mod malformed;
pub mod offset_commit;
mod partition_fields;
pub mod produce;
mod shape;

pub use api::ApiKey;
pub use assignment::{assigned_partitions, subscription_topics};
pub use definitions::Response;
pub use error::{ErrorCode, NONE, name_of};
pub use extensions::{failed_links, founding, refused_leads, replica_logs, share_status};
pub use frame::{EncodeError, decode, encode_response};
pub use header::{HeaderError, RequestHeader, parse_header};
pub use malformed::Malformed;
pub use partition_fields::{CurrentLeader, NodeEndpoint, TopicRef};
