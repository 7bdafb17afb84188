//! Turns the errors of a redrive into those of the console.

use super::gaps::gap_error;
use super::send::record_error;
use crate::client::{self, DamagedBatch, Destination, Partition, Refused};
use crate::console::brokers;
use crate::console::html::text::counted;
use crate::console::partition::unknown_end;
use crate::console::request::PageRequest;
use crate::error::HttpError;
use crate::tools::redrive::{Error, GROUP};
use crate::tools::scan::{Cause, Gap};
use crate::wire::ErrorCode;
use axum::http::StatusCode;

/// Blocks the calling thread.
pub(super) fn http_error(request: &PageRequest, error: Error) -> HttpError {
    let broker = |destination| request.wait(request.services().router.find(destination)).unwrap_or(-1);
    let not_stored = |cause: &client::Error| brokers::change_error(broker(Destination::Group(GROUP)), cause).cause();
    match &error {
        Error::InvalidCondition(reason) => HttpError::invalid("where", reason),
        Error::OwnTopic => HttpError::invalid("to", "Dead letters cannot be sent to their own topic."),
        Error::TooManyConditions => {
            HttpError::invalid("where", "Too many different conditions are stored. Send the rest without a condition.")
        }
        Error::TooManyMissing { offset } => {
            HttpError::invalid("to", format!("Stopped at offset {offset}, because {error}."))
        }
        Error::Objection(objection) => {
            HttpError::invalid("force", format!("Stopped, because {objection}. To send anyway, tick this box."))
        }
        Error::Denied(sentence) => HttpError::forbidden(sentence),
        Error::Request(client::Error::Refused(refused))
        | Error::Read { cause: client::Error::Refused(refused), .. }
            if refused.code == ErrorCode::OffsetNotAvailable.code() =>
        {
            unknown_end(&refused.what)
        }
        Error::Request(client::Error::Damaged(batch)) | Error::Read { cause: client::Error::Damaged(batch), .. } => {
            read_error(request, &batch.partition, batch.offset, Cause::Damage(DamagedBatch::clone(batch)))
        }
        Error::Request(cause) => {
            HttpError::new(StatusCode::BAD_GATEWAY, format!("A request of the redrive failed: {cause}."))
        }
        Error::Read { partition, offset, cause } => read_error(request, partition, *offset, cause.clone().into()),
        Error::NotSent { sent, offset, cause } => {
            let sent = counted(*sent, "dead letter");
            HttpError::conflict(format!("Sent {sent}, but not the one at offset {offset}: {}", refusal(cause)))
        }
        Error::CannotStore(cause) => HttpError::conflict(format!(
            "Sent nothing, because group {GROUP} could not store the progress: {}.",
            not_stored(cause)
        )),
        Error::NotStored(cause) => HttpError::conflict(format!(
            "Could not store which dead letters were sent, so another redrive would repeat them: {}.",
            not_stored(cause)
        )),
    }
}

fn read_error(request: &PageRequest, partition: &Partition, offset: i64, cause: Cause) -> HttpError {
    gap_error(request, &Gap { partition: partition.clone(), offsets: offset..offset + 1, cause })
}

/// Why a record was not acknowledged.
fn refusal(error: &client::Error) -> String {
    match error {
        client::Error::Refused(Refused { what, code, .. }) if *code == ErrorCode::TopicAuthorizationFailed.code() => {
            format!("{what}: TOPIC_AUTHORIZATION_FAILED: grant the brokers' user Write on the topic")
        }
        client::Error::Refused(Refused { message: Some(message), .. }) => record_error(message).to_owned(),
        _ => error.to_string(),
    }
}
