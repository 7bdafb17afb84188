//! Suggests a topic or group for a mistyped name.

use crate::client::{Cluster, Error};
use crate::failure::Failure;
use crate::terminal::printable;
use crate::tools::diagnosis::explain_missing_group;
use crate::types::most_similar;
use crate::wire::ErrorCode;
use std::time::Duration;
use tokio::time::timeout;

/// A suggestion is not worth a longer wait.
const TIMEOUT: Duration = Duration::from_secs(2);

/// Adds a suggestion to the error for an unknown topic or group.
pub(super) async fn add_suggestion(cluster: &Cluster, failure: &mut Failure) {
    let Failure::Client(Error::Refused(refused)) = failure else { return };
    let suggestion = match refused.what.split_once(' ') {
        Some(("topic", name)) if refused.code == ErrorCode::UnknownTopicOrPartition.code() => {
            similar_topic(cluster, name).await
        }
        Some(("group", name)) if refused.code == ErrorCode::GroupIdNotFound.code() => {
            let hints = [similar_group(cluster, name).await, clients_without_group(cluster).await];
            hints.into_iter().flatten().reduce(|similar, clients| format!("{similar}. {clients}"))
        }
        _ => None,
    };
    refused.message = suggestion.or(refused.message.take());
}

/// A phrase that names a similar topic, unless this one exists.
pub(crate) async fn similar_topic(cluster: &Cluster, name: &str) -> Option<String> {
    let topics = timeout(TIMEOUT, cluster.metadata(None)).await.ok()?.ok()?.topics;
    let similar = most_similar(name, topics.iter().filter_map(|topic| Some(topic.name.as_ref()?.as_str())))?;
    Some(format!("the most similar topic is {}", printable(similar)))
}

/// A phrase that names a similar group, unless this one exists.
pub(crate) async fn similar_group(cluster: &Cluster, name: &str) -> Option<String> {
    let groups = timeout(TIMEOUT, cluster.admin().all_groups()).await.ok()?.ok()?;
    let similar = most_similar(name, groups.keys().map(String::as_str))?;
    Some(format!("the most similar group is {}", printable(similar)))
}

/// Names the clients that may have failed to create a group, because their topics do not exist.
async fn clients_without_group(cluster: &Cluster) -> Option<String> {
    // The brokers leave out what the user may not describe.
    timeout(TIMEOUT, explain_missing_group(&cluster.admin(), &|_| true)).await.ok()?
}
