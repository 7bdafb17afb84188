//! The types and settings that openraft is used with.
//!
//! * An entry that cannot be applied stops the broker.
//! * openraft stops at a failed write, so Klamm reserves disk space first. On a full disk, a single voter rejects the
//!   change; a voter in a larger quorum waits for space.
//! * openraft runs no timer, and draws no random number that has an effect. An idle broker sleeps, and a simulation can be repeated.

mod joint_step;
mod leader_id;
mod runtime;
mod watch;

pub(super) use joint_step::JointStep;

use crate::metadata::Endpoint;
use crate::types::{BrokerId, Offset, OffsetAndEpoch};
use bytes::Bytes;
use leader_id::LeaderId;
use openraft::metrics::RaftServerMetrics;
use openraft::type_config::alias::{EntryOf, LogIdOf, SnapshotMetaOf, SnapshotOf, StoredMembershipOf};
use openraft::{Config, SnapshotPolicy, StepDownPolicy};
use runtime::EngineRuntime;
use serde::{Deserialize, Serialize};
use std::fmt;
use uuid::Uuid;

openraft::declare_raft_types!(
    /// The types that openraft works with.
    pub(super) Engine:
        D = Proposal,
        R = Verdict,
        NodeId = u64,
        Node = Voter,
        LeaderId = LeaderId,
        MembershipEdit = JointStep<Voter>,
        AsyncRuntime = EngineRuntime,
);

pub(super) type Entry = EntryOf<Engine>;
pub(super) type LogId = LogIdOf<Engine>;
pub(super) type Vote = openraft::Vote<LeaderId>;
pub(super) type Membership = openraft::Membership<u64, Voter>;
pub(super) type StoredMembership = StoredMembershipOf<Engine>;
pub(super) type SnapshotMeta = SnapshotMetaOf<Engine>;
pub(super) type Snapshot = SnapshotOf<Engine, SnapshotFile>;
pub(super) type ServerMetrics = watch::Receiver<RaftServerMetrics<Engine>>;

/// A snapshot in Kafka's format.
pub(super) struct SnapshotFile {
    /// The position in the log at which it ends.
    pub(super) end: OffsetAndEpoch,
    pub(super) bytes: Vec<u8>,
}

/// A change of the metadata: records that take effect together or not at all.
#[derive(Clone, PartialEq, Eq)]
pub(super) struct Proposal {
    /// The end of the log that the records were decided on. The proposal has no effect anywhere else.
    pub decided_on: Offset,
    /// The record batch for this offset. Its leader epoch is set when it is stored.
    pub batch: Bytes,
}

/// Leaves out the records: openraft logs its entries, and records can have credentials.
impl fmt::Display for Proposal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} bytes at offset {}", self.batch.len(), self.decided_on)
    }
}

impl fmt::Debug for Proposal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, out)
    }
}

/// A member of the quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Voter {
    /// The id of its log directory (KIP-853).
    #[serde(with = "kafka_uuid")]
    pub directory_id: Uuid,
    /// The endpoints at which other nodes reach it; none for a single broker.
    pub endpoints: Vec<VoterEndpoint>,
}

/// A UUID in Kafka's notation.
mod kafka_uuid {
    use crate::types::TopicId;
    use serde::{Deserialize, Deserializer, Serialize, Serializer};
    use uuid::Uuid;

    pub(super) fn serialize<S: Serializer>(id: &Uuid, serializer: S) -> Result<S::Ok, S::Error> {
        TopicId(*id).serialize(serializer)
    }

    pub(super) fn deserialize<'a, D: Deserializer<'a>>(deserializer: D) -> Result<Uuid, D::Error> {
        TopicId::deserialize(deserializer).map(|id| id.0)
    }
}

impl Voter {
    /// The address for other controllers, as HOST:PORT; empty for a single broker.
    pub fn address(&self) -> String {
        match self.endpoints.first() {
            Some(VoterEndpoint { host, port, .. }) if host.contains(':') => format!("[{host}]:{port}"),
            Some(VoterEndpoint { host, port, .. }) => format!("{host}:{port}"),
            None => String::new(),
        }
    }

    /// The endpoint on the listener with this name, or else the first one.
    pub fn endpoint(&self, listener: &str) -> Option<&VoterEndpoint> {
        self.endpoints.iter().find(|endpoint| endpoint.name == listener).or(self.endpoints.first())
    }
}

/// The address of a controller's listener. Brokers find the active controller by it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct VoterEndpoint {
    /// The listener's name.
    pub name: String,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: u16,
}

impl From<Endpoint> for VoterEndpoint {
    fn from(Endpoint { name, host, port, .. }: Endpoint) -> VoterEndpoint {
        VoterEndpoint { name, host, port }
    }
}

/// The end of a log that was handed over to Apache Kafka, with its last leader.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Ending {
    pub(super) offset: Offset,
    pub(super) epoch: i32,
    pub(super) leader: BrokerId,
}

/// The result of applying an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// The proposal was applied. The log with it ends at this offset.
    Applied(Offset),
    /// Another change came first, so the proposal had no effect.
    Stale,
    /// The entry belongs to the quorum itself.
    Internal,
}

/// When snapshots are written, and how many entries they leave in the log.
#[derive(Clone, Copy, Debug)]
pub(super) struct Retention {
    /// Write a snapshot after this many entries …
    pub snapshot_every: u64,
    /// … or when the log has grown by this many bytes, because entries may have thousands of partitions.
    pub snapshot_bytes: u64,
    /// The entries that a snapshot leaves in the log, for followers that are slightly behind.
    pub entries_kept: u64,
    /// Whether another thread writes snapshots. A simulation has only one, so that it can be repeated.
    pub is_in_background: bool,
}

impl Default for Retention {
    fn default() -> Self {
        Retention { snapshot_every: 2000, snapshot_bytes: 16 << 20, entries_kept: 0, is_in_background: true }
    }
}

/// Kafka's id of a member.
pub(super) fn node_id(id: u64) -> BrokerId {
    BrokerId(i32::try_from(id).expect("node ids are 32 bits wide"))
}

/// A vote in an election that is not decided yet.
pub(super) fn vote_for(term: u64, candidate: Option<u64>) -> Vote {
    Vote { leader_id: LeaderId { term, voted_for: candidate }, committed: false }
}

/// The settings of openraft, without its timers and deadlines: `elections.rs` and `PeerSettings::send` have them.
///
/// `Config::validate` would reject these values, which assume those timers.
pub(super) fn settings(retention: Retention) -> Config {
    const MONTH_MS: u64 = 30 * 24 * 60 * 60 * 1000;
    Config {
        cluster_name: "klamm".into(),
        enable_tick: false,
        enable_heartbeat: false,
        enable_elect: false,
        enable_leader_restore: Some(false),
        // A leader never removes itself.
        removed_leader_step_down: StepDownPolicy::Never,
        // Only the deadline of an append.
        heartbeat_interval: MONTH_MS,
        // The deadline of a vote request. The range has one value, so openraft's random draw has no effect.
        election_timeout_min: MONTH_MS - 1,
        // The lease: a leader rejects proposals this long after the last response of a majority. Until then, all nodes would refuse to
        // vote, so `Node::request_vote` overrides it.
        election_timeout_max: MONTH_MS,
        install_snapshot_timeout: MONTH_MS,
        // A follower syncs each entry, and must respond in time.
        max_payload_entries: 32,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(retention.snapshot_every),
        max_in_snapshot_log_to_keep: retention.entries_kept,
        ..Config::default()
    }
}
