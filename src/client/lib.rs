//! A client for Kafka's protocol. The command line uses it with clusters of Klamm and of Apache Kafka, and brokers use its router and
//! connections for requests to themselves and to other nodes.
//!
//! Invariants:
//! * a request is sent in the highest version that both sides support;
//! * every wait has a deadline, at most [`Settings::timeout`] by default;
//! * an error of a broker is returned with Kafka's name for it.
//!
//! A `Router` sends a request to a `Destination`: a broker, a partition's leader, a coordinator or the controller. `ask` sends the request
//! once; `retry` repeats an operation after transient errors, until the router's timeout. A `Topology` finds the broker, and a `Transport`
//! carries the bytes:
//!
//! | router | finds brokers in | transport |
//! |---|---|---|
//! | of the command line (`client/discovery.rs`) | responses to Metadata and FindCoordinator | TCP, from the pool `Connections` |
//! | of a broker (`server/api/routes.rs`) | its `ClusterImage` | to itself in process, with the caller's principal; to other brokers over TCP, with the broker's login |
//!
//! Some requests bypass the router, for example:
//!
//! * Transaction verifications, transaction markers and share state writes within one broker are direct calls, which are faster.
//! * `kraft::membership` sends a broker's registration and heartbeats itself.
//! * Followers fetch over their own connections, and pings and probes have their own connections too.
//!
//! `client::admin` builds on a router. The module's `Admin` has the operations on groups, lag, offsets, records, transactions and sizes,
//! with typed results that the command line and the console render. Some operations on several brokers return a `Partial`: the results that
//! arrived, and an error for each broker that failed. The command line usually fails on a partial result; the console shows it and names
//! the missing brokers.

#![forbid(unsafe_code)]

pub mod admin;
mod chunk;
mod cluster;
mod connection;
mod connections;
mod discovery;
mod epochs;
mod error;
mod frames;
mod library_settings;
mod member;
pub mod net;
mod probe;
mod produce_batch;
mod producer;
pub mod query;
mod reader;
mod registry_settings;
mod replica_logs;
mod router;
mod scram;
pub mod security;
mod settings;
mod tls;
mod tokens;
mod transport;

use klamm_base::{record, runtime, system, types};
use klamm_config as config;
use klamm_protocol::{metadata, wire};

pub use admin::OffsetSpec;
pub use chunk::{Batch, Chunk, Outcome};
pub use cluster::Cluster;
pub use connection::{Connection, Sent, open_socket};
pub use connections::{Connect, Connections};
pub use discovery::IfMissing;
pub use epochs::{epoch_end, epoch_end_request};
pub use error::{DamagedBatch, Error, Refused, check};
pub use member::{Member, MemberState};
pub use probe::{Probe, probe};
pub use produce_batch::ProduceError;
pub use producer::{Message, Producer, ProducerIdentity, record_bytes_max};
pub use reader::{Event, ReadOptions, Reader};
pub use replica_logs::LeaderlessPartition;
pub use router::{Destination, Leaders, Router, Topology};
pub use scram::salted_password;
pub use settings::{Isolation, Settings, compression};
pub use tls::encrypt_unchecked;
pub use transport::{Header, RawRequest, RawResponse, Transport, common_version};

use kafka_protocol::messages::TopicName;
use kafka_protocol::protocol::StrBytes;

/// A topic name and a partition index.
pub type Partition = (String, i32);

/// Converts text to the string type of messages.
pub fn text(from: &str) -> StrBytes {
    StrBytes::from_string(from.to_owned())
}

/// Converts a topic name to the type of messages.
pub fn topic_name(from: &str) -> TopicName {
    TopicName(text(from))
}

/// Formats an address as `HOST:PORT`, with an IPv6 address in brackets.
pub fn address(host: &str, port: impl std::fmt::Display) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

/// The request that describes the metadata quorum.
pub fn quorum_request() -> kafka_protocol::messages::DescribeQuorumRequest {
    use kafka_protocol::messages::describe_quorum_request::{DescribeQuorumRequest, PartitionData, TopicData};
    let topic = TopicData::default().with_topic_name(topic_name("__cluster_metadata"));
    DescribeQuorumRequest::default().with_topics(vec![topic.with_partitions(vec![PartitionData::default()])])
}
