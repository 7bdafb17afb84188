//! A tagged field of DescribeLogDirs, with which the console and commands ask about applications. Both directions are JSON.

use crate::client::admin::{Admin, GroupLag, ask_each};
use crate::client::query::{self, Permission, typed_reply};
use crate::client::security::{Operation, Resource};
use crate::client::{Error, Partition};
use crate::types::TimestampMs;
use crate::wire::extensions::APPLICATIONS_TAG;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// A shorter time without progress is neither a remark nor an alarm.
pub const IDLE_MS_MIN: u64 = 60_000;
/// A group without members counts as abandoned when it is further behind than a nightly job, whether or not its lag grows.
pub(super) const ABANDONED_MS: u64 = 26 * 3_600_000;
/// A growing lag is reported when its oldest record is older than this. Members commit only every few seconds.
pub const BEHIND_MS: u64 = 30_000;
/// The same if its coordinator does not report whether it grows.
const BEHIND_WITHOUT_TREND_MS: u64 = 300_000;

/// The reply is the named type.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Query {
    /// For the coordinator: a list of each of these groups with its [`GroupReport`], unless that is empty.
    Groups(Vec<String>),
    /// A list with the [`Trouble`] of each group that the broker coordinates, and that has an alarm.
    Troubles,
    /// A list of each [`Backlog`] of those groups. It is empty without a console, which samples their lag.
    Backlogs,
    /// The names of the topics that take dead letters.
    DeadLetterTopics,
    /// A list of each [`Origin`] with its number of connections.
    Clients,
    /// The names of the topics that the broker's `max_size` has shortened.
    ShortenedTopics,
    /// A list of each [`UnknownTopic`](super::clients::UnknownTopic) that clients have kept asking this broker for.
    UnknownTopics,
    /// For the coordinator: the same list for what the members of these groups subscribe to, however briefly.
    UnknownSubscriptions(Vec<String>),
    /// For a leader: the [`NamedClient`](super::clients::NamedClient) that last began a transaction with this producer id, or null.
    TransactionalProducer(i64),
    /// For a leader: for each partition, a list with the timestamp of the first record in each range. It is null if only a fetch can tell.
    UnreadTimes(Vec<UnreadRanges>),
}

/// Unread offsets in one partition.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct UnreadRanges {
    pub partition: Partition,
    /// The start and the end of each.
    pub ranges: Vec<(i64, i64)>,
}

/// What a coordinator has observed of a group.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct GroupReport {
    pub waits: Vec<Wait>,
    /// Those of the last day that were, or may have been, at the end.
    pub first_commits: Vec<FirstCommit>,
    pub rebalances: Option<Rebalances>,
    /// The member that was lost in the last half hour, unless another one has joined since.
    pub lost_member: Option<LostMember>,
}

/// A partition in which a group has uncommitted records, and whose commit has not advanced.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Wait {
    pub partition: Partition,
    pub committed: Option<i64>,
    pub records: i64,
    /// For how long that has been observed.
    pub for_ms: u64,
    pub next: Next,
    /// That of the member which has the partition, or had it last.
    pub client_id: Option<String>,
    pub has_left: bool,
    /// Another partition in which that member has advanced meanwhile.
    pub advancing: Option<Partition>,
    /// The part of `for_ms` since a member with this partition has last advanced anywhere.
    pub idle_ms: u64,
    /// Whether that is longer than a healthy member can take.
    pub is_overdue: bool,
    /// The members that the group has lost meanwhile, if they are too many for a healthy one.
    pub losses: Option<Losses>,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Losses {
    pub count: usize,
    pub last: LostMember,
}

/// A group with an alarm.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Trouble {
    pub group: String,
    /// The uncommitted records in the partitions of the alarm.
    pub records: i64,
}

/// What follows a committed offset, apart from transaction markers and aborted records.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Next {
    Record,
    /// An open transaction.
    Transaction {
        first_offset: i64,
        producer_id: i64,
    },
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
    pub last: LostMember,
}

/// A member that may not have ended on purpose.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LostMember {
    pub client_id: String,
    /// What it did, as the rest of a sentence.
    pub reason: String,
}

impl GroupReport {
    pub fn is_empty(&self) -> bool {
        self.waits.is_empty()
            && self.first_commits.is_empty()
            && self.rebalances.is_none()
            && self.lost_member.is_none()
    }

    /// Removes what names any other topic.
    pub fn retain_topics(&mut self, is_visible: impl Fn(&str) -> bool) {
        self.waits.retain(|wait| is_visible(&wait.partition.0));
        self.waits.iter_mut().for_each(|wait| _ = wait.advancing.take_if(|(topic, _)| !is_visible(topic)));
        self.first_commits.retain(|commit| is_visible(&commit.partition.0));
    }
}

impl Wait {
    /// Whether the evidence suffices for an alarm.
    pub fn is_alarm(&self) -> bool {
        self.is_overdue || self.losses.is_some()
    }
}

/// The unread records of a group that falls behind, or was abandoned.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Backlog {
    pub group: String,
    pub members: usize,
    pub records: i64,
    /// The age of the oldest.
    pub age_ms: u64,
    pub is_growing: bool,
}

/// What the connections in one row of a list of clients have in common.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Origin {
    pub address: String,
    /// That of the first request that had one.
    pub client_id: Option<String>,
    pub user: Option<String>,
    pub software: Option<String>,
    pub listener: String,
}

impl Backlog {
    /// `None` if the lag is ordinary. `is_growing` is `None` if that is unknown.
    pub fn new(lag: &GroupLag, is_growing: Option<bool>, now: TimestampMs) -> Option<Backlog> {
        let lag = lag.in_subscribed_topics();
        let age_ms = Some(lag.time(now)?.as_millis() as u64).filter(|age_ms| *age_ms > BEHIND_MS)?;
        let is_reported = if lag.members == 0 {
            age_ms > ABANDONED_MS
        } else {
            is_growing.unwrap_or(age_ms > BEHIND_WITHOUT_TREND_MS)
        };
        is_reported.then(|| Backlog {
            group: lag.id.to_string(),
            members: lag.members,
            records: lag.records(None),
            age_ms,
            is_growing: is_growing == Some(true),
        })
    }
}

impl query::Query for Query {
    const TAG: i32 = APPLICATIONS_TAG;
    type Reply = serde_json::Value;

    fn permission(&self) -> Permission<'_> {
        match self {
            Query::Groups(_)
            | Query::Troubles
            | Query::Backlogs
            | Query::DeadLetterTopics
            | Query::ShortenedTopics
            | Query::UnknownTopics
            | Query::UnknownSubscriptions(_)
            | Query::UnreadTimes(_) => Permission::None,
            Query::Clients => Permission::On(Operation::Describe, Resource::Cluster),
            Query::TransactionalProducer(_) => Permission::DescribeOrClusterAction,
        }
    }
}

/// The topics that `max_size` has shortened, as far as the brokers respond.
pub async fn shortened_topics(admin: &Admin) -> BTreeSet<String> {
    let ask =
        async |broker: i32| Ok(Query::ShortenedTopics.ask::<Vec<String>>(admin, broker).await?.unwrap_or_default());
    ask_each(admin.router().brokers(), ask).await.found.into_iter().collect()
}

impl Query {
    /// Sends the query to a broker. `None` if that is Apache Kafka or an older Klamm.
    ///
    /// # Errors
    /// The broker does not respond, or refuses the query.
    pub async fn ask<T: DeserializeOwned>(&self, admin: &Admin, broker: i32) -> Result<Option<T>, Error> {
        admin.query(broker, self).await?.map(|reply| typed_reply(reply, &format!("broker {broker}"))).transpose()
    }
}
