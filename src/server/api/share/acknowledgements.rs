//! What ShareFetch and ShareAcknowledge have in common: the member, its partitions and its acknowledgements.

use super::{Refusal, check_enabled, plain};
use crate::api::errors::{lookup_error, read_error};
use crate::api::records::leaders::{Leaders, find_topic};
use crate::api::{Call, Services};
use crate::coordinator::share::StateError;
use crate::partition::Partition;
use crate::security::{Operation, Resource};
use crate::share_partition::{
    AckError, AckType, Acknowledgement, PartitionId, SessionError, ShareConsumer, ShareError,
};
use crate::types::Offset;
use crate::wire::{CurrentLeader, ErrorCode, TopicRef};
use futures_util::future::join_all;
use kafka_protocol::messages::GroupId;
use kafka_protocol::protocol::StrBytes;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;

/// The length of a UUID as text.
pub(super) const MEMBER_ID_LENGTH_MAX: usize = 36;

/// Offsets from the first to the last one, with one type of acknowledgement for all of them or one for each.
pub(super) type AckBatch = (i64, i64, Vec<i8>);

/// The outcome for each partition, in the order of a response.
pub(super) type Outcomes<T> = BTreeMap<PartitionId, Result<T, Refusal>>;

/// The member that sends a request, if it may read for its group.
pub(super) fn consumer(
    services: &Services,
    call: &Call<'_>,
    group: Option<&GroupId>,
    member: Option<&StrBytes>,
) -> Result<ShareConsumer, Refusal> {
    check_enabled(services)?;
    let invalid = |text: &str| (ErrorCode::InvalidRequest, Some(text.to_owned()));
    let group = group.filter(|group| !group.is_empty()).ok_or_else(|| invalid("Invalid group id in the request."))?;
    call.authorize(Operation::Read, Resource::Group(group.as_str())).map_err(plain)?;
    let member = member.filter(|member| (1..=MEMBER_ID_LENGTH_MAX).contains(&member.len()));
    let member = member.ok_or_else(|| invalid("Invalid member id in the request."))?;
    Ok(ShareConsumer { group: group.as_str().into(), member: member.as_str().into() })
}

pub(super) fn session_refusal(error: SessionError) -> Refusal {
    match error {
        SessionError::NotFound => plain(ErrorCode::ShareSessionNotFound),
        SessionError::WrongEpoch => plain(ErrorCode::InvalidShareSessionEpoch),
        SessionError::TooManySessions => plain(ErrorCode::ShareSessionLimitReached),
        SessionError::TooManyPartitions => {
            (ErrorCode::InvalidRequest, Some("The share session has too many partitions.".into()))
        }
    }
}

/// Finds a partition that the client may read.
pub(super) fn find_partition(
    services: &Services,
    call: &Call<'_>,
    (topic, index): PartitionId,
) -> Result<Arc<Partition>, Refusal> {
    let hosted = services.partitions.hosted();
    let topic = find_topic(call, &hosted, TopicRef::Id(topic), Operation::Read).map_err(plain)?;
    topic.partition(index).cloned().map_err(|error| plain(lookup_error(error)))
}

/// Applies the acknowledgements of a request, and waits until they are stored. `may_renew` is the request's flag for renewals.
pub(super) async fn acknowledge(
    services: &Services,
    call: &Call<'_>,
    consumer: &ShareConsumer,
    (batches, may_renew): (BTreeMap<PartitionId, Vec<AckBatch>>, bool),
) -> Outcomes<()> {
    let last = batches.keys().next_back().copied();
    let acknowledge = |(id, batches): (PartitionId, Vec<AckBatch>)| async move {
        // The partitions begin in order, and each applies its acknowledgements before its first wait.
        call.client.has_taken_effect.store(Some(id) == last, Ordering::Relaxed);
        let outcome = async {
            let partition = find_partition(services, call, id)?;
            let acks = parse(&batches, may_renew).ok_or(plain(ErrorCode::InvalidRequest))?;
            services.shares.acknowledge(consumer, &partition, &acks).await.map_err(|error| share_refusal(&error))
        };
        (id, outcome.await)
    };
    join_all(batches.into_iter().map(acknowledge)).await.into_iter().collect()
}

/// Converts batches, which must be in ascending order and must not overlap.
fn parse(batches: &[AckBatch], may_renew: bool) -> Option<Vec<Acknowledgement>> {
    let mut acks: Vec<Acknowledgement> = Vec::with_capacity(batches.len());
    for (first, last, types) in batches {
        let (mut from, end) = (Offset(*first), Offset(last.checked_add(1)?));
        let is_in_order = acks.last().map_or(Offset::ZERO, |(before, _)| before.end) <= from && from < end;
        if !is_in_order || (types.len() != 1 && usize::try_from(end.0 - from.0) != Ok(types.len())) {
            return None;
        }
        for run in types.chunk_by(i8::eq) {
            let kind = match run[0] {
                0 => AckType::Gap,
                1 => AckType::Accept,
                2 => AckType::Release,
                3 => AckType::Reject,
                4 if may_renew => AckType::Renew,
                _ => return None,
            };
            let to = if types.len() == 1 { end } else { from.plus(i64::try_from(run.len()).ok()?) };
            acks.push((from..to, kind));
            from = to;
        }
    }
    Some(acks)
}

/// Only errors that clients expect for a partition.
pub(super) fn share_refusal(error: &ShareError) -> Refusal {
    let code = match error {
        ShareError::Read(error) => return plain(read_error(error)),
        ShareError::Unreadable(_) => ErrorCode::KafkaStorageError,
        ShareError::State(StateError::FencedLeaderEpoch | StateError::FencedStateEpoch) => {
            ErrorCode::NotLeaderOrFollower
        }
        ShareError::State(StateError::UnknownPartition) | ShareError::NotFetched => ErrorCode::UnknownTopicOrPartition,
        ShareError::State(StateError::Unavailable(_)) => ErrorCode::CoordinatorNotAvailable,
        ShareError::State(StateError::Uninitialized | StateError::Refused(_)) => ErrorCode::UnknownServerError,
        ShareError::Ack(AckError::FirstNotDelivered | AckError::LastNotDelivered) => ErrorCode::InvalidRequest,
        ShareError::Ack(AckError::NotAcquired | AckError::NotOwner | AckError::RenewalDisabled) => {
            ErrorCode::InvalidRecordState
        }
    };
    (code, Some(error.to_string()))
}

/// The leader of a partition, if the error code says that the client has asked another broker (KIP-951).
pub(super) fn other_leader(
    services: &Services,
    call: &Call<'_>,
    id: PartitionId,
    code: i16,
    leaders: &mut Leaders,
) -> Option<CurrentLeader> {
    let has_moved =
        [ErrorCode::NotLeaderOrFollower, ErrorCode::FencedLeaderEpoch].iter().any(|moved| moved.code() == code);
    has_moved.then(|| leaders.name_by_id(services, call, id))?
}

/// Groups the entries of partitions, which are sorted, by topic.
pub(super) fn by_topic<T>(partitions: impl IntoIterator<Item = (PartitionId, T)>) -> Vec<(uuid::Uuid, Vec<T>)> {
    let mut topics: Vec<(uuid::Uuid, Vec<T>)> = Vec::new();
    for ((topic, _), entry) in partitions {
        match topics.last_mut() {
            Some((last, entries)) if *last == topic.0 => entries.push(entry),
            _ => topics.push((topic.0, vec![entry])),
        }
    }
    topics
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn batches_become_ranges_of_one_type() {
        let parsed = parse(&[(0, 3, vec![1, 1, 2, 0]), (7, 9, vec![3])], false).unwrap();
        let expected =
            [(0, 2, AckType::Accept), (2, 3, AckType::Release), (3, 4, AckType::Gap), (7, 10, AckType::Reject)];
        assert_eq!(parsed, expected.map(|(from, to, kind)| (Offset(from)..Offset(to), kind)));
        assert!(parse(&[(0, 0, vec![4])], true).is_some());
    }

    #[test]
    fn batches_that_overlap_descend_or_have_wrong_types_are_refused() {
        for batches in [
            vec![(0, 3, vec![1]), (3, 4, vec![1])],
            vec![(5, 6, vec![1]), (0, 1, vec![1])],
            vec![(3, 2, vec![1])],
            vec![(-1, 2, vec![1])],
            vec![(0, i64::MAX, vec![1])],
            vec![(0, 2, vec![1, 1])],
            vec![(0, 2, vec![])],
            vec![(0, 2, vec![5])],
            vec![(0, 2, vec![4])],
        ] {
            assert_eq!(parse(&batches, false), None, "{batches:?}");
        }
    }
}
