//! Requests to the other brokers of the cluster, for the records, groups and transactions that they hold.
//!
//! Invariants:
//! * the requests are those of any Kafka client, so the other broker may be Apache Kafka;
//! * they use the login of this broker. The caller checks the viewer's permissions first;
//! * a page waits at most once for a broker that does not respond, and then names it.

pub(super) mod groups;
pub(super) mod partitions;
pub(super) mod transactions;

use super::problem::Problem;
use super::visit::Visit;
use crate::client::Error;
use crate::types::{BrokerId, PartitionIndex, TopicName, TopicPartition};
use crate::wire::{ErrorCode, NONE, name_of};
use axum::http::StatusCode;
use futures_util::future::join_all;
use kafka_protocol::protocol::Request;
use std::time::Duration;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// A change waits for its replicas.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// Lists of groups and transactions omit, without an error, what the brokers' user may not describe. A request for this name, which no ACL
/// is likely to have, shows whether that user may describe all.
const ANY_NAME: &str = "__klamm_console";
const DENIALS: [ErrorCode; 3] = [
    ErrorCode::TopicAuthorizationFailed,
    ErrorCode::GroupAuthorizationFailed,
    ErrorCode::TransactionalIdAuthorizationFailed,
];

/// The leader of a partition, if that is another broker.
pub(super) fn leader(visit: &Visit, topic: &str, partition: PartitionIndex) -> Option<BrokerId> {
    let services = visit.services();
    services.controller.member()?;
    let leader = services.image().topic(topic)?.partition(partition)?.leader;
    leader.filter(|leader| *leader != services.config.node_id)
}

/// The other brokers that lead a partition of an internal topic, and so are coordinators.
fn coordinators(visit: &Visit, topic: &str) -> Vec<BrokerId> {
    let (services, image) = (visit.services(), visit.services().image());
    let partitions = services.controller.member().and(image.topic(topic)).into_iter().flat_map(|of| &of.partitions);
    let mut brokers: Vec<BrokerId> = partitions.filter_map(|partition| partition.leader).collect();
    brokers.retain(|broker| *broker != services.config.node_id);
    brokers.sort_unstable();
    brokers.dedup();
    brokers
}

/// Asks brokers in parallel, and joins their results. The page names those that fail. Blocks the calling thread.
fn collect<T>(
    visit: &Visit,
    brokers: impl IntoIterator<Item = BrokerId>,
    ask: impl AsyncFn(BrokerId) -> Result<Vec<T>, Problem>,
) -> Vec<T> {
    let asked = brokers.into_iter().map(async |broker| {
        ask(broker).await.unwrap_or_else(|problem| {
            visit.failed_brokers.lock().entry(broker).or_insert(problem);
            Vec::new()
        })
    });
    visit.wait(join_all(asked)).into_iter().flatten().collect()
}

async fn send<R: Request>(visit: &Visit, broker: BrokerId, request: R) -> Result<R::Response, Problem> {
    send_within(visit, broker, RESPONSE_TIMEOUT, request).await
}

async fn send_within<R: Request>(
    visit: &Visit,
    broker: BrokerId,
    timeout: Duration,
    request: R,
) -> Result<R::Response, Problem> {
    if let Some(problem) = visit.failed_brokers.lock().get(&broker) {
        return Err(problem.clone());
    }
    let member = visit.services().controller.member().expect("only a broker of a cluster finds other brokers");
    member.send_to_broker(broker, timeout, |_| request).await.map_err(|error| {
        let sentence = match error {
            Error::Unreachable { address, reason } => {
                format!("Could not reach broker {broker} at {address}: {reason}.")
            }
            error => format!("A request to broker {broker} failed: {error}."),
        };
        let problem = Problem::new(StatusCode::BAD_GATEWAY, sentence);
        visit.failed_brokers.lock().insert(broker, problem.clone());
        problem
    })
}

/// Turns an error code in a broker's response into an error of the console.
fn check(broker: BrokerId, code: i16) -> Result<(), Problem> {
    let hint = match code {
        NONE => return Ok(()),
        _ if is_denial(code) => " Add the brokers' user to super.users.",
        _ if code == ErrorCode::NonEmptyGroup.code() => " Stop the group's consumers first.",
        _ => "",
    };
    Err(Problem::new(StatusCode::BAD_GATEWAY, format!("Broker {broker} returned {}.{hint}", name_of(code))))
}

fn is_denial(code: i16) -> bool {
    DENIALS.iter().any(|denial| denial.code() == code)
}

/// A partition in a response; `None` if the topic's name is invalid.
fn partition_of(topic: &str, index: i32) -> Option<TopicPartition> {
    Some(TopicPartition { topic: TopicName::new(topic).ok()?, partition: PartitionIndex(index) })
}

fn partitions_of(topic: &str, indexes: &[i32]) -> Vec<TopicPartition> {
    indexes.iter().filter_map(|index| partition_of(topic, *index)).collect()
}
