//! The APIs of share groups (KIP-932), and the conversions that they share.

mod acknowledgements;
pub(super) mod alter_share_group_offsets;
mod dead_letter_topic;
pub(super) mod delete_share_group_offsets;
pub(super) mod describe_share_group_offsets;
mod lag;
pub(super) mod share_acknowledge;
pub(super) mod share_fetch;
pub(super) mod share_group_describe;
pub(super) mod share_group_heartbeat;
pub(super) mod share_group_state;

pub(crate) use dead_letter_topic::check_dead_letter_topic;

use super::Services;
use super::errors::{ApiError, TOPIC_AUTHORIZATION_FAILED, group_error, unavailable};
use crate::coordinator::DetailedGroupError;
use crate::coordinator::share::StateError;
use crate::metadata::SHARE_VERSION;
use crate::wire::ErrorCode;
use kafka_protocol::protocol::StrBytes;

/// An error code, with a message if the code does not say everything.
type Refusal = ApiError<Option<String>>;

/// Checks that share groups are enabled. Downgrading the feature `share.version` to 0 turns them off.
fn check_enabled(services: &Services) -> Result<(), Refusal> {
    match services.image().features.get(SHARE_VERSION) {
        Some(1..) => Ok(()),
        _ => Err(plain(ErrorCode::UnsupportedVersion)),
    }
}

fn plain(code: ErrorCode) -> Refusal {
    (code, None)
}

/// An error with Kafka's standard message, for the APIs in which Kafka sends it.
fn standard(code: ErrorCode) -> Refusal {
    let message = match code {
        ErrorCode::ClusterAuthorizationFailed => "Cluster authorization failed.",
        ErrorCode::GroupAuthorizationFailed => "Group authorization failed.",
        ErrorCode::TopicAuthorizationFailed => TOPIC_AUTHORIZATION_FAILED,
        ErrorCode::InvalidGroupId => "The group id is invalid.",
        ErrorCode::UnknownTopicOrPartition => "This server does not host this topic-partition.",
        ErrorCode::UnsupportedVersion => "The version of API is not supported.",
        _ => return plain(code),
    };
    (code, Some(message.into()))
}

fn group_refusal(DetailedGroupError { error, message }: DetailedGroupError) -> Refusal {
    (group_error(error), Some(message))
}

fn state_error(error: StateError) -> ErrorCode {
    match error {
        StateError::Unavailable(error) => unavailable(error),
        StateError::FencedLeaderEpoch => ErrorCode::FencedLeaderEpoch,
        StateError::FencedStateEpoch => ErrorCode::FencedStateEpoch,
        StateError::UnknownPartition => ErrorCode::UnknownTopicOrPartition,
        StateError::Uninitialized => ErrorCode::InvalidRequest,
        StateError::Refused(_) => ErrorCode::UnknownServerError,
    }
}

/// The code and the message of an outcome, for a response.
fn code_and_message<T>(outcome: &Result<T, Refusal>) -> (i16, Option<StrBytes>) {
    match outcome {
        Ok(_) => (0, None),
        Err((code, message)) => (code.code(), message.clone().map(StrBytes::from_string)),
    }
}
