//! The limits on what one request of a user, or one registration, may add to the metadata log.
//!
//! Invariants:
//! * a request that exceeds a limit changes nothing, and its validation fails in the same way;
//! * the limits never apply to what the controller must do about brokers, such as fencing one that leads 50,000 partitions.
//!
//! Source: `QuorumController.MAX_RECORDS_PER_USER_OP`, `KafkaRaftClient.MAX_BATCH_SIZE_BYTES`.

use super::{Decision, Error, TopicError};
use crate::metadata::ClusterImage;
use crate::types::BrokerId;

/// How many records one request may cause.
pub(super) const RECORDS_MAX: usize = 10_000;
/// The size of these records. They are one batch, which every node must receive in one piece.
const RECORD_BYTES_MAX: usize = 8 << 20;
/// The size of a node's registration. It is in every snapshot, and shares its batch with the changes of that node's partitions.
pub(super) const REGISTRATION_BYTES_MAX: usize = 1 << 20;
/// How many listeners, and how many log directories, a broker may register.
pub(super) const REGISTERED_ITEMS_MAX: usize = 1000;
/// Apache Kafka's nodes stop reading the metadata log at a longer string.
const STRING_BYTES_MAX: usize = i16::MAX as usize;

/// Returns the decision about a user's request if it is within the limits.
///
/// # Errors
/// [`Error::RequestTooLarge`].
pub(super) fn check_size<T>(image: &ClusterImage, decision: Decision<T>) -> Result<Decision<T>, Error> {
    if decision.0.len() > RECORDS_MAX {
        return Err(Error::RequestTooLarge);
    }
    check_bytes(image, decision)
}

/// As [`check_size`], with any number of records.
pub(super) fn check_bytes<T>(image: &ClusterImage, decision: Decision<T>) -> Result<Decision<T>, Error> {
    let sizes = decision.0.iter().map(|record| record.encode(image.metadata_version()).len());
    if sizes.sum::<usize>() > RECORD_BYTES_MAX {
        return Err(Error::RequestTooLarge);
    }
    Ok(decision)
}

/// As [`check_size`], for new topics. The limits protect the nodes that fetch the log. While there is none, a request may have the
/// largest number of partitions, although their topics and settings are records too.
pub(super) fn check_new_topics<T>(
    image: &ClusterImage,
    local: BrokerId,
    decision: Decision<T>,
) -> Result<Decision<T>, Error> {
    let mut nodes = image.brokers.keys().chain(image.controllers.keys());
    if nodes.any(|id| *id != local) { check_size(image, decision) } else { Ok(decision) }
}

/// Checks the length of a setting's value. Strings in requests have the same limit, but APPEND joins them.
pub(super) fn check_config_value(value: &str) -> Result<(), TopicError> {
    if value.len() <= STRING_BYTES_MAX {
        return Ok(());
    }
    Err(TopicError::InvalidConfig(format!(
        "The configuration value cannot be added because it exceeds the maximum value size of {STRING_BYTES_MAX} bytes."
    )))
}
