//! What a page asks of each broker, and what the broker reports.
//!
//! Invariants:
//! * brokers of different versions exchange these types as JSON. Fields may be added, with a default, but keep their names and meanings;
//! * a report is not filtered by permissions. The page does that.

use crate::client_metrics::ClientReport;
use crate::history::TopicRates;
use crate::server::RecentBreach;
use crate::types::Finding;
use klamm_services::applications::query::Origin;
use klamm_services::health::shares::ShareFinding;
use klamm_services::recovery::query::{Findings, RestartObstacles};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

/// The parts of a [`Report`] that a page needs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::console) struct Query {
    /// [`Report::topics`], for all topics.
    pub all_topics: bool,
    /// [`Report::topic`], and this topic in [`Report::topics`].
    pub topic: Option<String>,
    /// [`Report::load`] and the findings.
    pub overview: bool,
    /// [`Report::restart_obstacles`].
    pub restart: bool,
    /// [`Report::growing_groups`].
    pub trends: bool,
    /// [`Report::lags`] of this group.
    pub group: Option<String>,
    /// [`Report::software`] of these addresses.
    pub addresses: BTreeSet<String>,
    /// [`Report::clients`] that contain this string, which is in lower case.
    pub clients: Option<String>,
    /// [`Report::reporting_clients`] that contain this string, which is in lower case. With [`Query::addresses`], only those there.
    pub reporting_clients: Option<String>,
    /// The limit for each list of clients.
    pub clients_max: Option<usize>,
}

/// The measurements of one broker. Parts that the query does not ask for are empty.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::console) struct Report {
    /// The time of the last value of each series. All series have the oldest value first.
    pub sampled_at_ms: i64,
    /// The topics with a replica on the broker.
    pub topics: HashMap<String, TopicFigures>,
    pub topic: TopicDetails,
    pub load: Load,
    /// What needs attention on the broker itself.
    pub findings: Vec<Finding>,
    pub share_findings: Vec<ShareFinding>,
    /// The state of its data, or why that is unknown, without the list in [`Report::findings`]. Only for an overview.
    pub data: Option<Result<Findings, String>>,
    pub restart_obstacles: RestartObstacles,
    /// The groups that the broker coordinates, and whose lag is growing.
    pub growing_groups: HashSet<String>,
    /// Those whose lag grows while they have members. `None` unless the query asks for trends.
    pub groups_falling_behind: Option<HashSet<String>>,
    /// The series of a group's lag in records.
    pub lags: Vec<i64>,
    /// The software at each address at which all clients use the same.
    pub software: BTreeMap<String, String>,
    /// The number of connections from each origin.
    pub clients: Vec<(Origin, usize)>,
    /// The clients that push their metrics to the broker.
    pub reporting_clients: Vec<ClientReport>,
    /// Whether a list of clients has exceeded the query's limit.
    pub is_truncated: bool,
}

/// A broker's share of a topic. Counts and sizes are those of the partitions that it leads, so that each is counted once.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::console) struct TopicFigures {
    /// The partitions whose logs are online.
    pub online: usize,
    pub offline: usize,
    pub records: i64,
    pub size_bytes: u64,
    pub is_compacted: bool,
    pub rates: TopicRates,
}

/// What only the page of a topic shows.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::console) struct TopicDetails {
    /// The size of each partition that the broker leads; `None` if its log is offline.
    pub sizes: BTreeMap<i32, Option<u64>>,
    pub rates: Vec<TopicRates>,
    /// How far back the topic reaches, if `max_size` has shortened it.
    pub reach_seconds: Option<u64>,
    /// The busiest first.
    pub clients: Vec<TopicClient>,
    pub producers: Vec<TopicProducer>,
    pub breaches: Vec<RecentBreach>,
}

/// A connection that used a topic in the last minute.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::console) struct TopicClient {
    pub role: String,
    pub client_id: String,
    pub address: String,
    pub software: Option<String>,
    pub bytes_per_second: u64,
}

/// The load of a broker, with a series for each chart.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::console) struct Load {
    pub connections: usize,
    pub records: Vec<u64>,
    pub written_bytes: Vec<u64>,
    pub sent_bytes: Vec<u64>,
    pub produce_micros: Vec<u64>,
    pub fetch_micros: Vec<u64>,
}

/// A client that wrote to a topic in the last day.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::console) struct TopicProducer {
    pub client_id: String,
    pub user: Option<String>,
    pub address: String,
    pub software: Option<String>,
    pub written_ms: i64,
}
