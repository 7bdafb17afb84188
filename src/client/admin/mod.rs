//! The admin client: operations on groups, offsets, records, transactions and sizes, with typed results. The command line and the console
//! render them.
//!
//! Invariants:
//! * the requests are those of any Kafka client, so each broker may be Apache Kafka;
//! * an operation on several brokers asks them in parallel, and returns what the others know if one fails ([`Partial`]);
//! * an [`Admin`] waits at most once for a broker that does not respond. Create one for each page or round of a command.

mod committed;
mod first_records;
mod groups;
mod lag;
mod offsets;
mod positions;
mod producers;
mod records;
mod share_groups;
mod sizes;
mod streams_groups;
mod topic_settings;
mod topics;
mod transactions;

pub use committed::{Commits, Committer};
pub use groups::{Group, ListedGroup, Member, Task};
pub use lag::{GroupLag, ONLY_MARKERS, PartitionLag};
pub use offsets::{OffsetSpec, Position};
pub use positions::DescribedLag;
pub use producers::Suspects;
pub use records::BatchRead;
pub use records::fetch_request;
pub use share_groups::ShareStatuses;
pub use sizes::ReportResponse;
pub use topic_settings::{GroupSetting, SettingChanges, TopicSetting};
pub use transactions::{OPEN_STATES, Transaction};

use super::query::Query;
use super::router::retry;
use super::{Cluster, Destination, Error, Isolation, Partition, Router, topic_name};
use crate::types::{PartitionIndex, TopicName, TopicPartition};
use crate::wire::ErrorCode;
use futures_util::future::join_all;
use kafka_protocol::messages;
use kafka_protocol::protocol::Request;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

/// Lists of groups and transactions omit, without an error, what the user may not describe. A request for this name, which no ACL is
/// likely to have, shows whether the user may describe all.
const ANY_NAME: &str = "__klamm_console";
/// The time in which all brokers normally learn of a new leader or coordinator.
const MOVE_TIME: Duration = Duration::from_secs(2);

/// The leader of each partition; −1 for none.
pub type LeaderIds = HashMap<Partition, i32>;

/// The admin client. Clones share the list of unreachable brokers, and the leaders that they have found.
#[derive(Clone)]
pub struct Admin {
    router: Router,
    unreachable: Arc<Mutex<HashMap<i32, Error>>>,
    /// The leaders that were looked up. They may have moved since.
    last_leaders: Arc<Mutex<LeaderIds>>,
    /// How long a fetch waits for the client's quota; `None` for the router's timeout.
    quota_wait: Option<Duration>,
}

/// The result of requests to several brokers.
#[must_use = "brokers may have failed"]
pub struct Partial<T> {
    pub found: T,
    /// The first error of each broker that has failed.
    pub errors: BTreeMap<i32, Error>,
}

impl<T> Partial<T> {
    /// The result, unless a broker has failed.
    pub fn complete(self) -> Result<T, Error> {
        self.errors.into_values().next().map_or(Ok(self.found), Err)
    }
}

/// Asks brokers in parallel, and joins their results.
pub async fn ask_each<T, F>(brokers: Vec<i32>, ask: impl Fn(i32) -> F) -> Partial<Vec<T>>
where
    F: Future<Output = Result<Vec<T>, Error>>,
{
    let requests: Vec<F> = brokers.iter().map(|broker| ask(*broker)).collect();
    let results = join_all(requests).await;
    let mut all = Partial { found: Vec::new(), errors: BTreeMap::new() };
    for (broker, result) in brokers.into_iter().zip(results) {
        match result {
            Ok(found) => all.found.extend(found),
            Err(error) => drop(all.errors.insert(broker, error)),
        }
    }
    all
}

/// A partition in the form that requests take.
pub fn partition_key(partition: &TopicPartition) -> Partition {
    (partition.topic.to_string(), partition.partition.0)
}

impl Cluster {
    /// An admin client for this cluster.
    pub fn admin(&self) -> Admin {
        Admin::new(self.router())
    }

    /// Looks up offsets at the leaders of the partitions.
    ///
    /// # Errors
    /// A partition does not exist or has no leader.
    pub async fn offsets(
        &self,
        specs: impl IntoIterator<Item = (Partition, OffsetSpec)>,
        isolation: Isolation,
    ) -> Result<HashMap<Partition, i64>, Error> {
        self.admin().offsets(specs, isolation).await
    }
}

impl Admin {
    pub fn new(router: Router) -> Admin {
        Admin { router, unreachable: Arc::default(), last_leaders: Arc::default(), quota_wait: None }
    }

    /// A clone whose fetches wait at most this long for the client's quota.
    #[must_use]
    pub fn with_quota_wait(&self, wait: Duration) -> Admin {
        Admin { quota_wait: Some(wait), ..self.clone() }
    }

    /// The router that carries its requests.
    pub fn router(&self) -> &Router {
        &self.router
    }

    /// Sends a [query](Router::query), unless the broker has already failed to respond.
    pub async fn query<Q: Query>(&self, broker: i32, query: &Q) -> Result<Option<Q::Reply>, Error> {
        let to = Destination::Broker(broker);
        self.check_reachable(to)?;
        let reply = self.router.query(broker, query, &format!("broker {broker}")).await;
        reply.inspect_err(|error| self.record_failure(to, error))
    }

    /// Makes later operations try the brokers again that did not respond.
    pub fn clear_unreachable(&self) {
        self.unreachable.lock().clear();
    }

    async fn ask<R: Request>(
        &self,
        to: Destination<'_>,
        make: impl FnOnce(i16) -> R + Send,
    ) -> Result<R::Response, Error> {
        self.check_reachable(to)?;
        self.router.ask(to, make).await.inspect_err(|error| self.record_failure(to, error))
    }

    fn check_reachable(&self, to: Destination<'_>) -> Result<(), Error> {
        let Destination::Broker(broker) = to else { return Ok(()) };
        self.unreachable.lock().get(&broker).cloned().map_or(Ok(()), Err)
    }

    fn record_failure(&self, to: Destination<'_>, error: &Error) {
        if let (Destination::Broker(broker), Error::Unreachable { .. }) = (to, error) {
            self.unreachable.lock().insert(broker, error.clone());
        }
    }
}

/// Whether a coordinator has refused a request because it is starting or moving.
fn is_transient(error: &Error) -> bool {
    matches!(error, Error::Refused(_)) && error.is_retriable()
}

/// Repeats an operation for a short time while a leader or coordinator is moving. Each attempt must look them up again.
async fn follow_moves<T, F: Future<Output = Result<T, Error>>>(attempt: impl Fn() -> F) -> Result<T, Error> {
    retry(MOVE_TIME, attempt, is_moving).await
}

fn is_moving(error: &Error) -> bool {
    matches!(
        error.error_code(),
        Some(
            ErrorCode::NotLeaderOrFollower
                | ErrorCode::OffsetNotAvailable
                | ErrorCode::NotCoordinator
                | ErrorCode::CoordinatorLoadInProgress
        )
    )
}

/// The topics of these partitions, each once.
fn topics_of<'a>(partitions: impl Iterator<Item = &'a Partition>) -> Vec<&'a str> {
    let topics: BTreeSet<&str> = partitions.map(|(topic, _)| topic.as_str()).collect();
    topics.into_iter().collect()
}

/// Builds the topics of a request. `partition` builds the entry for a partition's index and value, and `topic` joins the entries.
fn by_topic<'a, V, P, T>(
    values: impl IntoIterator<Item = (&'a Partition, V)>,
    partition: impl Fn(i32, V) -> P,
    topic: impl Fn(messages::TopicName, Vec<P>) -> T,
) -> Vec<T> {
    let mut topics: BTreeMap<&str, Vec<P>> = BTreeMap::new();
    for ((name, index), value) in values {
        topics.entry(name).or_default().push(partition(*index, value));
    }
    topics.into_iter().map(|(name, partitions)| topic(topic_name(name), partitions)).collect()
}

/// A partition in a response; `None` if the topic's name is invalid.
fn topic_partition(topic: &str, index: i32) -> Option<TopicPartition> {
    Some(TopicPartition { topic: TopicName::new(topic).ok()?, partition: PartitionIndex(index) })
}

fn topic_partitions(topic: &str, indexes: &[i32]) -> Vec<TopicPartition> {
    indexes.iter().filter_map(|index| topic_partition(topic, *index)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::check;
    use std::cell::Cell;

    #[tokio::test(start_paused = true)]
    async fn a_leader_that_moves_is_awaited_briefly_and_a_missing_one_is_not() {
        for (error, failures, is_ok) in [
            (ErrorCode::NotLeaderOrFollower, 3, true),
            (ErrorCode::NotCoordinator, 3, true),
            (ErrorCode::NotLeaderOrFollower, 100, false),
            (ErrorCode::LeaderNotAvailable, 1, false),
        ] {
            let attempts = Cell::new(0);
            let attempt = || {
                attempts.set(attempts.get() + 1);
                let code = if attempts.get() <= failures { error.code() } else { 0 };
                std::future::ready(check(code, None, "t-0"))
            };
            assert_eq!(follow_moves(attempt).await.is_ok(), is_ok, "{error:?}");
        }
    }

    #[tokio::test]
    async fn a_broker_that_fails_does_not_hide_the_results_of_the_others() {
        let ask = async |broker| if broker == 2 { Err(Error::no_leader("t", 0)) } else { Ok(vec![broker]) };
        let all = ask_each(vec![1, 2, 3], ask).await;
        assert_eq!(all.found, [1, 3]);
        assert_eq!(Vec::from_iter(all.errors.keys()), [&2]);
        assert_eq!(all.complete(), Err(Error::no_leader("t", 0)));
    }
}
