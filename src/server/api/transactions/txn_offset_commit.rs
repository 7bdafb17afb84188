//! TxnOffsetCommit (key 28), versions 0–6.
//!
//! Commits offsets of a group as part of a transaction. They take effect when the transaction is committed.
//!
//! Versions:
//! * 2: leader epochs
//! * 3: the member that consumes (KIP-447)
//! * 4: TRANSACTION_ABORTABLE
//! * 5: adds the group's partition to the transaction; earlier versions need AddOffsetsToTxn (KIP-890)
//! * 6: topic ids, STALE_MEMBER_EPOCH and GROUP_ID_NOT_FOUND (KIP-1319)
//!
//! Source: `KafkaApis.handleTxnOffsetCommitRequest`, `GroupCoordinatorService.commitTransactionalOffsets`.

use super::{authorize_transactional_id, producer};
use crate::api::errors::{group_error, transaction_error};
use crate::api::groups::conversions::claim;
use crate::api::names::check_partition;
use crate::api::{Call, Services};
use crate::coordinator::transaction::{TransactionError, TransactionProtocol};
use crate::coordinator::{Commit, CommittedOffset, GroupError, Unavailable};
use crate::security::{Operation, Resource};
use crate::types::{GroupId, LeaderEpoch, OFFSETS_TOPIC, Offset, TimestampMs, TopicId, TopicPartition};
use crate::wire::error::code_of;
use crate::wire::{ErrorCode, TopicRef};
use kafka_protocol::messages::{
    TxnOffsetCommitRequest, TxnOffsetCommitResponse,
    txn_offset_commit_request::TxnOffsetCommitRequestPartition,
    txn_offset_commit_response::{TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic},
};

const VERSION_ABORTABLE: i16 = 4;
const VERSION_ADDS_PARTITION: i16 = 5;
const VERSION_TOPIC_IDS: i16 = 6;

/// Why an offset is not committed.
#[derive(Clone, Copy)]
enum CommitError {
    Group(GroupError),
    Transaction(TransactionError),
}

impl From<GroupError> for CommitError {
    fn from(error: GroupError) -> CommitError {
        CommitError::Group(error)
    }
}

impl CommitError {
    fn code(self, version: i16) -> ErrorCode {
        use CommitError::{Group, Transaction};
        match self {
            // On this error, producers look for the coordinator again, or wait.
            Group(GroupError::Unavailable(_))
            | Transaction(TransactionError::Unavailable(_) | TransactionError::Concurrent) => {
                ErrorCode::CoordinatorNotAvailable
            }
            Group(GroupError::StaleMemberEpoch | GroupError::UnknownGroup) if version < VERSION_TOPIC_IDS => {
                ErrorCode::IllegalGeneration
            }
            Group(error) => group_error(error),
            Transaction(TransactionError::ProducerFenced) => ErrorCode::InvalidProducerEpoch,
            Transaction(TransactionError::NotAdded) if version < VERSION_ABORTABLE => ErrorCode::InvalidTxnState,
            Transaction(error) => transaction_error(error),
        }
    }
}

pub(crate) async fn handle(
    services: &Services,
    call: &Call<'_>,
    request: TxnOffsetCommitRequest,
) -> TxnOffsetCommitResponse {
    let now = services.clock.now();
    let id = authorize_transactional_id(call, &request.transactional_id)
        .and_then(|id| call.authorize(Operation::Read, Resource::Group(&request.group_id)).map(|()| id));
    let mut commits = Vec::new();
    let mut outcomes: Vec<Result<(), ErrorCode>> = Vec::new();
    for topic in &request.topics {
        let named = match call.version {
            ..VERSION_TOPIC_IDS => TopicRef::Name(&topic.name),
            VERSION_TOPIC_IDS.. => TopicRef::Id(TopicId(topic.topic_id)),
        };
        for partition in &topic.partitions {
            let found = id.clone().and_then(|_| {
                let (TopicPartition { topic, partition: index }, topic_id) =
                    check_partition(services, call, Operation::Read, named, partition.partition_index)?;
                commits.push(Commit { topic, partition: index, committed: committed(topic_id, partition, now) });
                Ok(())
            });
            outcomes.push(found);
        }
    }
    if let Ok(id) = id
        && !commits.is_empty()
    {
        let producer = producer(request.producer_id, request.producer_epoch);
        let claim = claim(&request.member_id, &request.group_instance_id, request.generation_id_or_member_epoch);
        let protocol =
            if call.version >= VERSION_ADDS_PARTITION { TransactionProtocol::V2 } else { TransactionProtocol::V1 };
        let (group, count) = (GroupId::from(request.group_id.as_str()), commits.len());
        let partition = services.groups.partition_of(&group);
        let partition = partition.and_then(|index| services.partitions.find(OFFSETS_TOPIC, index).ok());
        let role = match partition {
            Some(partition) => services.transactions.admit_one(&id, producer, &partition, protocol).await,
            None => Err(Unavailable::NotCoordinator.into()),
        };
        let committed = services
            .groups
            .commit_in_transaction(&group, &claim, producer, commits, |_| role.map_err(CommitError::Transaction));
        let committed = match committed.await {
            Ok(committed) => committed.into_iter().map(|outcome| outcome.map_err(CommitError::Group)).collect(),
            Err(error) => vec![Err(error); count],
        };
        let waiting = outcomes.iter_mut().filter(|outcome| outcome.is_ok());
        waiting
            .zip(committed)
            .for_each(|(outcome, committed)| *outcome = committed.map_err(|error| error.code(call.version)));
    }
    let mut outcomes = outcomes.iter();
    let topics = request.topics.into_iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(&mut outcomes).map(|(partition, outcome)| {
            TxnOffsetCommitResponsePartition::default()
                .with_partition_index(partition.partition_index)
                .with_error_code(code_of(outcome))
        });
        let partitions = partitions.collect();
        let answer = TxnOffsetCommitResponseTopic::default().with_name(topic.name).with_topic_id(topic.topic_id);
        answer.with_partitions(partitions)
    });
    TxnOffsetCommitResponse::default().with_topics(topics.collect())
}

fn committed(topic_id: TopicId, partition: &TxnOffsetCommitRequestPartition, now: TimestampMs) -> CommittedOffset {
    CommittedOffset {
        offset: Offset(partition.committed_offset),
        leader_epoch: Some(LeaderEpoch(partition.committed_leader_epoch)).filter(|epoch| *epoch != LeaderEpoch::NONE),
        metadata: partition.committed_metadata.as_deref().unwrap_or_default().into(),
        committed_at: now,
        expires_at: None,
        was_beyond_end: false,
        committed_in: None,
        topic_id: Some(topic_id),
    }
}
