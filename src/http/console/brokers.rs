//! The brokers from which a page gets its data with the admin client, and their errors.
//!
//! Invariants:
//! * requests to other brokers use the login of this one, and reads from this one have no ACLs. The caller checks the viewer's
//!   permissions first;
//! * a page names each broker whose data it lacks;
//! * the functions that send requests block the calling thread.

use super::forward::{CLIENT_ID, client};
use super::request::PageRequest;
use crate::client::admin::{Admin, LeaderIds, Partial, ask_each, partition_key};
use crate::client::{Destination, Error};
use crate::error::HttpError;
use crate::metadata::ClusterImage;
use crate::types::{BrokerId, Offset, PartitionIndex, TopicPartition};
use crate::wire::{ErrorCode, name_of};
use axum::http::StatusCode;
use std::collections::{BTreeSet, HashMap};
use std::ops::Range;
use std::time::Duration;

/// How long a change waits for its replicas.
pub(super) const CHANGE_TIMEOUT: Duration = Duration::from_secs(10);
/// Stands for the missing coordinator among the brokers that a page could not ask.
const NO_BROKER: BrokerId = BrokerId(-1);
const DENIALS: [ErrorCode; 3] = [
    ErrorCode::TopicAuthorizationFailed,
    ErrorCode::GroupAuthorizationFailed,
    ErrorCode::TransactionalIdAuthorizationFailed,
];

/// The leader of a partition, which may be this broker.
pub(super) fn leader(request: &PageRequest, topic: &str, partition: PartitionIndex) -> Option<i32> {
    Some(request.services().image().topic(topic)?.partition(partition)?.leader?.0)
}

/// The leader of a partition, if that is another broker.
pub(super) fn remote_leader(request: &PageRequest, topic: &str, partition: PartitionIndex) -> Option<i32> {
    leader(request, topic, partition).filter(|leader| *leader != request.services().config.node_id.0)
}

/// The other brokers that hold replicas, but are fenced or not registered. One that was removed permanently has no replicas.
pub(super) fn down(image: &ClusterImage, node_id: BrokerId) -> BTreeSet<i32> {
    let replicas = image.topics().flat_map(|topic| &topic.partitions).flat_map(|partition| partition.replicas.iter());
    let is_down = |id| image.brokers.get(id).is_none_or(|broker| broker.fenced);
    replicas.filter(|id| **id != node_id && is_down(*id)).map(|id| id.0).collect()
}

/// The leaders of an internal topic.
pub(super) fn coordinators(request: &PageRequest, topic: &str) -> BTreeSet<i32> {
    let image = request.services().image();
    let partitions = image.topic(topic).into_iter().flat_map(|topic| &topic.partitions);
    partitions.filter_map(|partition| Some(partition.leader?.0)).collect()
}

/// Asks the leaders of an internal topic in parallel, and joins their results.
pub(super) fn ask_coordinators<T>(
    request: &PageRequest,
    topic: &str,
    ask: impl AsyncFn(i32) -> Result<Vec<T>, Error>,
) -> Vec<T> {
    collect(request, ask_each(coordinators(request, topic).into_iter().collect(), |broker| ask(broker)))
}

/// Makes the page say that some of its `items` may be missing, if partitions of their internal topic have no leader.
pub(super) fn report_missing_coordinators(request: &PageRequest, topic: &str, items: &str) {
    let image = request.services().image();
    if image.topic(topic).is_some_and(|found| found.partitions.iter().any(|partition| partition.leader.is_none())) {
        let sentence = format!("{items} may be missing, because partitions of {topic} have no leader.");
        request.failed_brokers.lock().insert(NO_BROKER, HttpError::new(StatusCode::SERVICE_UNAVAILABLE, sentence));
    }
}

/// Waits for the results of several brokers. The page names those that fail.
pub(super) fn collect<T>(request: &PageRequest, responses: impl Future<Output = Partial<T>>) -> T {
    record_failures(request, request.wait(responses))
}

/// Makes the page name the brokers that have failed, and returns the results of the others.
pub(super) fn record_failures<T>(request: &PageRequest, results: Partial<T>) -> T {
    for (broker, error) in results.errors {
        request.failed_brokers.lock().entry(BrokerId(broker)).or_insert_with(|| read_error(request, broker, &error));
    }
    results.found
}

/// Waits for the result of one broker. The page names the broker if it does not respond.
pub(super) fn ask<T>(
    request: &PageRequest,
    broker: i32,
    response: impl Future<Output = Result<T, Error>>,
) -> Result<T, HttpError> {
    request.wait(response).map_err(|error| {
        let is_unreachable = error.code().is_none();
        let error = read_error(request, broker, &error);
        if is_unreachable {
            request.failed_brokers.lock().insert(BrokerId(broker), error.clone());
        }
        error
    })
}

/// The offsets that consumers can read in each of these partitions that another broker leads.
pub(super) fn remote_offsets<'a>(
    request: &PageRequest,
    partitions: impl IntoIterator<Item = &'a TopicPartition>,
) -> HashMap<TopicPartition, Range<Offset>> {
    let mut leaders = LeaderIds::new();
    let mut names = HashMap::new();
    for name in partitions {
        if let Some(leader) = remote_leader(request, name.topic.as_str(), name.partition) {
            leaders.insert(partition_key(name), leader);
            names.insert(partition_key(name), name);
        }
    }
    if leaders.is_empty() {
        return HashMap::new();
    }
    let found = collect(request, request.admin.offset_ranges(&leaders)).into_iter();
    found
        .filter_map(|(key, range)| Some((names.remove(&key)?.clone(), Offset(range.start)..Offset(range.end))))
        .collect()
}

/// The admin client for changes. This broker authorizes and logs them in the viewer's name.
pub(super) fn admin_for_changes(request: &PageRequest) -> Admin {
    Admin::new(request.services().router_for(client(request), CLIENT_ID).with_timeout(2 * CHANGE_TIMEOUT))
}

/// Makes a change at the coordinator of a group or a transactional ID.
pub(super) fn change<T>(
    request: &PageRequest,
    coordinator: Destination<'_>,
    change: impl AsyncFnOnce(&Admin) -> Result<T, Error>,
) -> Result<T, HttpError> {
    let broker = request.wait(request.services().router.find(coordinator));
    let broker = broker.map_err(|_| HttpError::conflict("No coordinator is available."))?;
    request.wait(change(&admin_for_changes(request))).map_err(|error| change_error(broker, &error))
}

/// Turns the error of a change into one of the console.
pub(super) fn change_error(broker: i32, error: &Error) -> HttpError {
    match error.error_code() {
        Some(ErrorCode::NonEmptyGroup | ErrorCode::UnknownMemberId) => HttpError::conflict("The group has members."),
        Some(code) if !DENIALS.contains(&code) => {
            HttpError { status: StatusCode::CONFLICT, ..http_error(broker, error) }
        }
        _ => http_error(broker, error),
    }
}

/// Turns the error of a page's request to a broker into one of the console.
pub(super) fn read_error(request: &PageRequest, broker: i32, error: &Error) -> HttpError {
    if request.services().broker.is_none() { only_a_controller(request) } else { http_error(broker, error) }
}

/// Says where to find what a controller cannot show, because it has no login for the listeners of brokers.
pub(super) fn only_a_controller(request: &PageRequest) -> HttpError {
    let image = request.services().image();
    let mut running = image.brokers.values().filter(|broker| !broker.fenced);
    let example =
        running.find_map(|broker| Some(format!(", such as {} on {}", broker.id, broker.endpoints.first()?.host)));
    let message = format!(
        "This node is only a controller, and has no login for brokers. For records, groups, rates and sizes, open the console of any broker{}.",
        example.unwrap_or_default()
    );
    HttpError::new(StatusCode::BAD_GATEWAY, message)
}

fn http_error(broker: i32, error: &Error) -> HttpError {
    let sentence = match error {
        Error::Unreachable { address, reason } => format!("Could not reach broker {broker} at {address}: {reason}."),
        Error::Refused(refused) if DENIALS.iter().any(|denial| denial.code() == refused.code) => {
            format!("Broker {broker} returned {}. Add the brokers' user to super.users.", name_of(refused.code))
        }
        Error::Refused(refused) => format!("Broker {broker} returned {}.", name_of(refused.code)),
        Error::Unsupported { .. }
        | Error::Unreadable { .. }
        | Error::OtherCluster { .. }
        | Error::Damaged(_)
        | Error::Usage(_) => {
            format!("A request to broker {broker} failed: {error}.")
        }
    };
    HttpError::new(StatusCode::BAD_GATEWAY, sentence)
}
