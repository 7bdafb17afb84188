//! How operations on groups end after their records have been appended, or could not be.
//!
//! Each kind of group returns records and completions of its own, which are wrapped here.
//!
//! Completions update sessions and reply to waiting requests, which the log does not store. They append nothing.

use super::classic::{ClassicGroupCompletion, ClassicGroupContext};
use super::consumer::{ConsumerGroupCompletion, ConsumerGroupResult, SessionRenewal};
use super::schema::Record;
use super::streams::StreamsCompletion;
use crate::runtime::result::CoordinatorResult;
use crate::runtime::shard::Unavailable;
use crate::types::GroupId;

/// The result of an operation on a group of any kind.
pub type GroupResult<T> = CoordinatorResult<Record, T, GroupCompletion>;

/// What an operation on a group does after the append.
#[derive(Debug)]
pub enum GroupCompletion {
    None,
    /// Renews the session of a consumer group member.
    Renewal(SessionRenewal),
    /// Renews the session of a streams group member.
    Streams(StreamsCompletion),
    /// Lets the members of a group that has become a classic one join again.
    Downgrade,
    /// Replies to waiting members of a classic group.
    Classic(ClassicGroupCompletion),
}

impl GroupCompletion {
    /// The outcome of the request. A failed append fails it, unless its client waits for a reply of the completion.
    pub fn outcome(&self, appended: Result<(), Unavailable>) -> Result<(), Unavailable> {
        match self {
            GroupCompletion::None
            | GroupCompletion::Renewal(_)
            | GroupCompletion::Streams(_)
            | GroupCompletion::Downgrade => appended,
            GroupCompletion::Classic(_) => Ok(()),
        }
    }
}

impl<T> GroupResult<T> {
    /// The result of an operation that has nothing to do after the append.
    pub(super) fn without_completion(records: Vec<Record>, reply: T) -> GroupResult<T> {
        CoordinatorResult { records, reply, completion: GroupCompletion::None }
    }

    /// The result of an operation on a classic group, which has left its record in `cx`.
    pub(super) fn for_classic_group(id: &GroupId, reply: T, cx: &mut ClassicGroupContext<'_>) -> GroupResult<T> {
        let Some((stored, completion)) = cx.append.take() else { return Self::without_completion(Vec::new(), reply) };
        let record = Record::Group { group: id.clone(), stored: Some(stored) };
        CoordinatorResult { records: vec![record], reply, completion: GroupCompletion::Classic(completion) }
    }

    /// The result of an operation on a consumer group.
    pub(super) fn for_consumer_group(id: &GroupId, result: ConsumerGroupResult<T>) -> GroupResult<T> {
        let mut records = Record::for_consumer_group(id, result.records);
        let completion = match result.completion {
            ConsumerGroupCompletion::None => GroupCompletion::None,
            ConsumerGroupCompletion::Renewal(renewal) => GroupCompletion::Renewal(renewal),
            ConsumerGroupCompletion::Downgrade(stored) => {
                records.push(Record::Group { group: id.clone(), stored: Some(stored) });
                GroupCompletion::Downgrade
            }
        };
        CoordinatorResult { records, reply: result.reply, completion }
    }
}
