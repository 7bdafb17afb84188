//! A tagged field of DescribeLogDirs, with which the console and commands ask about applications. Both directions are JSON.

use crate::client::admin::Admin;
use crate::client::{Error, Partition};
use crate::wire::extensions::APPLICATIONS_TAG;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// A group is stuck, or waits too long for a transaction, after this time.
pub const STUCK_MS: u64 = 60_000;

/// The reply is the named type.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Query {
    /// For the coordinator: a [`GroupReport`].
    Group(String),
    /// The ids of the groups that the broker coordinates, and that may be stuck or rebalance again and again.
    TroubledGroups,
    /// A list of each [`Origin`] with its number of connections.
    Clients,
}

/// What a coordinator has observed of a group.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupReport {
    pub stalls: Vec<Stall>,
    /// Those of the last day that were, or may have been, at the end.
    pub first_commits: Vec<FirstCommit>,
    pub rebalances: Option<Rebalances>,
}

/// A partition in which a group with members has unread records, and has not advanced.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Stall {
    pub partition: Partition,
    pub committed: i64,
    /// For how long that has been observed.
    pub for_ms: u64,
    pub next: Next,
}

/// What follows a committed offset, apart from transaction markers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Next {
    /// The record at this offset.
    Record(i64),
    /// An open transaction.
    Transaction { first_offset: i64, producer_id: i64 },
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FirstCommit {
    pub partition: Partition,
    pub offset: i64,
    /// The records before it; `None` if the coordinator could not tell whether it was at the end.
    pub records: Option<i64>,
}

/// A group has lost a member again and again.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Rebalances {
    pub rounds: usize,
    pub for_ms: u64,
    /// Of the last such member.
    pub client_id: String,
    /// What it did, as the rest of a sentence.
    pub reason: String,
}

/// What the connections in one row of a list of clients have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Origin {
    pub address: String,
    /// That of the first request that had one. Earlier releases do not report it.
    #[serde(default)]
    pub client_id: Option<String>,
    pub user: Option<String>,
    pub software: Option<String>,
    pub listener: String,
}

impl Query {
    /// Sends the query to a broker. `None` if that is Apache Kafka or an older Klamm.
    ///
    /// # Errors
    /// The broker does not respond, or refuses the query.
    pub async fn ask<T: DeserializeOwned>(&self, admin: &Admin, broker: i32) -> Result<Option<T>, Error> {
        admin.query(broker, APPLICATIONS_TAG, self).await
    }
}
