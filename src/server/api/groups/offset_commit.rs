//! OffsetCommit (key 8), versions 2–10.
//!
//! Each partition succeeds or fails on its own. The broker responds once the offsets are stored safely.
//!
//! Versions:
//! * 5: no retention time; versions up to 4 may set one for the commit
//! * 6: leader epochs (KIP-320)
//! * 7: static members (KIP-345)
//! * 9: members of the consumer protocol (KIP-848)
//! * 10: topic ids
//!
//! Source: `KafkaApis.handleOffsetCommitRequest`.

use crate::api::errors::group_error;
use crate::api::names::check_partition;
use crate::api::response::AnyResponse;
use crate::api::{Call, RequestError, Services};
use crate::coordinator::{Claim, Commit, CommittedOffset, Committers, GroupError};
use crate::security::{Operation, Resource};
use crate::types::{Generation, GroupId, LeaderEpoch, MemberId, Offset, TimestampMs, TopicId, TopicPartition};
use crate::wire::ErrorCode;
use crate::wire::offset_commit::{Partition, Request};
use std::sync::atomic::Ordering;

/// The first version whose clients understand STALE_MEMBER_EPOCH (KIP-848) and GROUP_ID_NOT_FOUND.
const VERSION_MEMBER_EPOCH: i16 = 9;

pub(crate) async fn handle<'a>(
    services: &Services,
    call: &Call<'_>,
    body: &'a [u8],
) -> Result<AnyResponse<'a>, RequestError> {
    let request = Request::parse(call.version, body)?;
    let group = GroupId::from(request.group);
    let allowed = call.authorize(Operation::Read, Resource::Group(request.group));
    let now = services.clock.now();
    let expires_at = request.retention_ms.map(|time| TimestampMs(now.0.saturating_add(time)));
    let mut commits = Vec::with_capacity(request.partitions.len());
    let commit = |partition: &Partition<'_>| {
        allowed?;
        let (TopicPartition { topic, partition: index }, topic_id) =
            check_partition(services, call, Operation::Read, partition.topic, partition.index)?;
        commits.push(Commit { topic, partition: index, committed: committed(topic_id, partition, now, expires_at) });
        Ok(())
    };
    let mut outcomes: Vec<Result<(), ErrorCode>> = request.partitions.iter().map(commit).collect();
    if !commits.is_empty() {
        let claim = Claim {
            member_id: MemberId::from(request.member_id),
            instance_id: request.instance_id.map(Into::into),
            generation: Generation(request.generation),
        };
        let count = commits.len();
        let committers = if call.version < VERSION_MEMBER_EPOCH { Committers::Classic } else { Committers::All };
        let before_wait = || call.client.has_taken_effect.store(true, Ordering::Relaxed);
        let committed = services.groups.commit(&group, &claim, committers, commits, before_wait).await;
        let committed = committed.unwrap_or_else(|error| vec![Err(error); count]);
        let code = |error| match error {
            GroupError::UnknownGroup if call.version < VERSION_MEMBER_EPOCH => ErrorCode::IllegalGeneration,
            GroupError::StaleMemberEpoch if call.version < VERSION_MEMBER_EPOCH => ErrorCode::UnsupportedVersion,
            error => group_error(error),
        };
        let waiting = outcomes.iter_mut().filter(|outcome| outcome.is_ok());
        waiting.zip(committed).for_each(|(outcome, committed)| *outcome = committed.map_err(code));
    }
    Ok(AnyResponse::CommittedOffsets(request.answered(outcomes)))
}

fn committed(
    topic_id: TopicId,
    partition: &Partition<'_>,
    now: TimestampMs,
    expires_at: Option<TimestampMs>,
) -> CommittedOffset {
    CommittedOffset {
        offset: Offset(partition.offset),
        leader_epoch: Some(LeaderEpoch(partition.leader_epoch)).filter(|epoch| *epoch != LeaderEpoch::NONE),
        metadata: partition.metadata.unwrap_or_default().into(),
        committed_at: now,
        expires_at,
        was_beyond_end: false,
        committed_in: None,
        topic_id: Some(topic_id),
    }
}
