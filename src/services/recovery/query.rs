//! A tagged field of DescribeLogDirs, with which commands examine and repair the data of a broker. Both directions are JSON.

use crate::client::query::{self, Permission, Query as _, typed_reply};
use crate::client::security::{Operation, Resource};
use crate::client::{Connection, Error, Router};
use crate::partition::SetAsideOutline;
use crate::runtime::WrongClock;
use crate::storage::{ReadCursor, SetAsideKind, UnknownOutcomes};
use crate::types::{Finding, Offset, TopicId};
use crate::wire::extensions::RECOVERY_TAG;
use base64::prelude::{BASE64_STANDARD, Engine};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// A topic and the number of a partition.
pub type PartitionName = (String, i32);

/// The reply is the named type, or the cause of a failure.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Query {
    /// [`Findings`].
    Findings,
    /// [`Capacity`](super::capacity::Capacity).
    Capacity,
    /// Another replica, or a command, has got a damaged batch at this offset. `()`.
    Check(PartitionName, Offset),
    /// The names of the replicas of a partition that were set aside.
    EarlierReplicas(PartitionName, TopicId),
    /// For the repair of another replica: an [`Excerpt`](crate::storage::Excerpt) of the current one, or of one that was `set_aside`.
    Copy {
        partition: PartitionName,
        topic_id: TopicId,
        set_aside: Option<String>,
        from: Offset,
        last: Option<ReadCursor>,
    },
    /// For the leader: a [`Comparison`](crate::partition::Comparison) of its log with a part of some records that were set aside.
    Compare { partition: PartitionName, topic_id: TopicId, outline: SetAsideOutline, batches: Batches },
    /// The ranges of offsets that were given up. An empty one at [`UNKNOWN_END`](crate::storage::UNKNOWN_END) stands for a lost end.
    SkipDamage(PartitionName, UnknownOutcomes),
    /// A list of [`Listed`].
    List,
    /// A [`Chunk`] of the records with this name.
    Read { name: String, from: (usize, u64), selection: Selection },
    /// For the leader. The base offsets of the batches that its log still lacks.
    PutBack { partition: PartitionName, topic_id: Option<TopicId>, batches: Batches },
    /// Deletes the records with this name. `()`.
    Remove(String),
    /// All intact records with this name are back. `()`.
    KeepAsSpare(String),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Selection {
    Markers,
    Records,
}

/// What only a broker itself can see.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Findings {
    /// The damaged offsets; none if the log is offline.
    pub damaged: Vec<(PartitionName, Vec<Range<Offset>>)>,
    /// The directories with records that were set aside.
    pub set_aside: Vec<(PartitionName, SetAsideKind)>,
    pub has_bucket: bool,
    pub wrong_clocks: Vec<WrongClock>,
    /// The log ends of partitions without a leader.
    pub copies: Vec<(PartitionName, Offset)>,
    /// Whether such a replica was last in sync in another data directory.
    pub has_new_directory: bool,
    /// The partitions that this broker leads, and in which it accepts no record.
    pub refusing: Vec<(PartitionName, Obstacle)>,
    /// Those that it leads, and in which a transaction has been idle for a while.
    pub idle_transactions: Vec<PartitionName>,
    /// How long no controller has responded.
    pub without_controller_ms: u64,
    /// How long its syncs take, if that is a fault.
    pub slow_sync_ms: Option<u64>,
    /// The partitions that it refuses to lead, because their logs have later leader epochs than the metadata.
    pub refused_leads: Vec<PartitionName>,
    /// The brokers that do not answer its probes.
    pub unreachable: Vec<i32>,
    /// What needs attention, and can be judged without the other brokers.
    pub list: Vec<Finding>,
    pub restart_obstacles: RestartObstacles,
    pub room: Option<Room>,
    /// The topics that `max_size` has shortened, each with the seconds that it reaches back.
    pub shortened: Vec<(String, u64)>,
}

/// The most that the data directory of a broker can take.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Room {
    pub bytes: u64,
    /// Otherwise it is the size of the disk.
    pub is_max_size: bool,
    /// Whether the broker refuses records for lack of it.
    pub is_full: bool,
}

/// Why a node could not rejoin the cluster after a restart, as far as one broker can tell.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct RestartObstacles {
    pub this_node: Vec<String>,
    pub any_node: Vec<String>,
}

/// Why a leader accepts no record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Obstacle {
    DiskFull,
    /// No other node confirms its leadership.
    Unconfirmed,
    /// `max.message.bytes` is less than any batch.
    SizeLimit,
    /// It has yet to continue after the records in the bucket.
    BehindBucket,
}

/// Records that were set aside.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Listed {
    pub name: String,
    pub partition: PartitionName,
    pub topic_id: Option<TopicId>,
    pub kind: SetAsideKind,
    pub offsets: Range<Offset>,
    pub bytes: u64,
}

/// A [`SetAsideChunk`](crate::storage::SetAsideChunk).
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Chunk {
    pub batches: Batches,
    pub damaged: Vec<Range<Offset>>,
    pub next: Option<(usize, u64)>,
}

/// Record batches, in Base64.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Batches(pub Vec<u8>);

impl From<Batches> for String {
    fn from(batches: Batches) -> String {
        BASE64_STANDARD.encode(batches.0)
    }
}

impl TryFrom<String> for Batches {
    type Error = base64::DecodeError;

    fn try_from(text: String) -> Result<Batches, Self::Error> {
        BASE64_STANDARD.decode(text).map(Batches)
    }
}

impl query::Query for Query {
    const TAG: i32 = RECOVERY_TAG;
    type Reply = Result<serde_json::Value, String>;

    fn permission(&self) -> Permission<'_> {
        match self {
            Query::Findings | Query::Capacity | Query::List => Permission::On(Operation::Describe, Resource::Cluster),
            Query::Check(..) | Query::EarlierReplicas(..) | Query::Copy { .. } | Query::Compare { .. } => {
                Permission::On(Operation::ClusterAction, Resource::Cluster)
            }
            Query::SkipDamage((topic, _), _) => Permission::AlterWithTopic(Operation::Delete, topic),
            Query::PutBack { partition: (topic, _), .. } => Permission::AlterWithTopic(Operation::Write, topic),
            Query::Read { name, .. } => Permission::AlterWithSetAside(Operation::Read, name),
            Query::Remove(name) | Query::KeepAsSpare(name) => Permission::AlterWithSetAside(Operation::Delete, name),
        }
    }
}

impl Query {
    /// Sends the query to a broker. `None` if that is Apache Kafka or an older Klamm.
    ///
    /// # Errors
    /// The broker does not respond, refuses the query, or has failed.
    pub async fn ask<T: DeserializeOwned>(&self, router: &Router, broker: i32) -> Result<Option<T>, Error> {
        let peer = format!("broker {broker}");
        let reply = router.query(broker, self, &peer).await?;
        reply.map(|reply| typed_reply(reply.map_err(Error::Usage)?, &peer)).transpose()
    }

    /// The same on a connection.
    ///
    /// # Errors
    /// As [`ask`](Query::ask).
    pub async fn ask_on<T: DeserializeOwned>(&self, connection: &mut Connection) -> Result<Option<T>, Error> {
        let response = connection.ask(|_| self.to_request()).await?;
        let reply = Query::read_reply(&response, connection.address(), "the findings of the broker")?;
        reply.map(|reply| typed_reply(reply.map_err(Error::Usage)?, connection.address())).transpose()
    }
}
