//! The records that a scan could not examine, as sentences and as errors.

use crate::client::{self, Partition};
use crate::console::brokers;
use crate::console::request::PageRequest;
use crate::error::HttpError;
use crate::tools::scan::{Cause, Gap};
use crate::types::PartitionIndex;
use crate::wire::ErrorCode;
use axum::http::StatusCode;
use std::ops::Range;

/// The error of a request that needs the records in a gap. Its message also describes the gap on a page.
pub(super) fn gap_error(request: &PageRequest, gap: &Gap) -> HttpError {
    let Gap { partition, offsets, cause } = gap;
    let unavailable = StatusCode::SERVICE_UNAVAILABLE;
    let (status, state, reason) = match cause {
        Cause::Damage(batch) => return damaged(partition, offsets, &batch.fault),
        Cause::Failed(error) if error.error_code() == Some(ErrorCode::CorruptMessage) => {
            return damaged(partition, offsets, &error.to_string());
        }
        Cause::AccessWithdrawn(sentence) => return HttpError::forbidden(sentence),
        Cause::TopicReplaced => return HttpError::conflict("The topic was deleted, or created again."),
        Cause::TooManyKeys => {
            let advice = "Choose one partition, or use klamm consume --latest-per-key";
            return HttpError::conflict(format!("Not all keys could be compared. {advice}."));
        }
        Cause::NoLeader => (unavailable, "could not be read", "it has no leader. See Overview for what to do".into()),
        Cause::Failed(error) => (unavailable, "could not be read", failure(request, partition, error)),
        Cause::OpenTransaction { .. } => {
            let reason = format!("{cause}. Wait until it ends, or see Transactions");
            (StatusCode::CONFLICT, "is held back", reason)
        }
        Cause::RegistryUnavailable(_) => (StatusCode::BAD_GATEWAY, "could not be checked", cause.to_string()),
        Cause::NotDecoded(_) | Cause::TooExpensive(_) => {
            (StatusCode::CONFLICT, "could not be checked", cause.to_string())
        }
        Cause::Deleted | Cause::Compacted => (StatusCode::CONFLICT, "could not be read", cause.to_string()),
    };
    HttpError::new(status, sentence(partition, state, offsets, &reason))
}

/// The error of a scan that could not look up its topic.
pub(super) fn lookup_error(request: &PageRequest, error: &client::Error) -> HttpError {
    if request.services().broker.is_none() {
        return brokers::only_a_controller(request);
    }
    HttpError::new(StatusCode::SERVICE_UNAVAILABLE, format!("Could not look up the records: {error}."))
}

fn damaged(partition: &Partition, offsets: &Range<i64>, fault: &str) -> HttpError {
    HttpError::new(StatusCode::INTERNAL_SERVER_ERROR, sentence(partition, "is damaged", offsets, fault))
}

fn failure(request: &PageRequest, (topic, index): &Partition, error: &client::Error) -> String {
    if error.error_code() == Some(ErrorCode::OffsetNotAvailable) {
        return "its end is not known yet. See Overview for what to do".into();
    }
    match brokers::leader(request, topic, PartitionIndex(*index)) {
        Some(leader) => brokers::read_error(request, leader, error).cause(),
        None => error.to_string(),
    }
}

fn sentence((_, index): &Partition, state: &str, offsets: &Range<i64>, reason: &str) -> String {
    let place = match (offsets.start, offsets.end) {
        (0, i64::MAX) => String::new(),
        (start, end) if end == i64::MAX || end <= start => format!(" from offset {start} on"),
        (start, end) if start + 1 == end => format!(" at offset {start}"),
        (start, end) => format!(" at offsets {start} to {}", end - 1),
    };
    format!("Partition {index} {state}{place}: {}.", reason.trim_end_matches('.'))
}
