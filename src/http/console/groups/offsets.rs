//! Finds the coordinator of a group, and reads and commits its offsets there. All functions block the calling thread.

use crate::client::Destination;
use crate::client::admin::{Commits, Committer};
use crate::console::brokers;
use crate::console::request::PageRequest;
use crate::error::HttpError;
use crate::types::OFFSETS_TOPIC;
use axum::http::StatusCode;

/// The coordinator of a group; `None` if there cannot be any group yet.
///
/// # Errors
/// The partition that stores the group has no leader, so it is unknown whether the group exists.
pub(in crate::console) fn coordinator(request: &PageRequest, id: &str) -> Result<Option<i32>, HttpError> {
    let image = request.services().image();
    let services = request.services().broker.as_ref().ok_or_else(|| brokers::only_a_controller(request))?;
    let Some(index) = services.groups.partition_of(&id.into()) else { return Ok(None) };
    let partition = image.topic(OFFSETS_TOPIC).and_then(|topic| topic.partition(index));
    if partition.is_none_or(|partition| partition.leader.is_some()) {
        return Ok(brokers::leader(request, OFFSETS_TOPIC, index));
    }
    let sentence = format!("Group {id} is stored in {OFFSETS_TOPIC}-{}, which has no leader. See Overview.", index.0);
    Err(HttpError::new(StatusCode::SERVICE_UNAVAILABLE, sentence))
}

/// The committed offsets of a group.
pub(in crate::console) fn committed(request: &PageRequest, id: &str) -> Result<Commits, HttpError> {
    let Some(broker) = coordinator(request, id)? else { return Ok(Commits::new()) };
    brokers::ask(request, broker, request.admin.committed_with_metadata(id))
}

/// Commits offsets for a group without members.
pub(in crate::console) fn commit(request: &PageRequest, id: &str, commits: &Commits) -> Result<(), HttpError> {
    brokers::change(request, Destination::Group(id), async |admin| {
        admin.commit_with_metadata(id, Committer::ADMINISTRATOR, commits).await
    })
}
