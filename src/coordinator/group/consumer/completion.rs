//! The result of an operation on a consumer group, and what follows the append of its records.

use super::delivery::Delivery;
use super::record::ConsumerGroupRecord;
use crate::group::classic::StoredGroup;
use crate::runtime::result::CoordinatorResult;
use crate::types::MemberId;

pub type ConsumerGroupResult<T> = CoordinatorResult<ConsumerGroupRecord, T, ConsumerGroupCompletion>;

/// How an operation on a consumer group ends.
#[derive(Debug)]
pub enum ConsumerGroupCompletion {
    None,
    Renewal(SessionRenewal),
    /// The records are the group's tombstones. This classic group replaces it in the same append.
    Downgrade(StoredGroup),
}

/// Which of the group's regular expressions were resolved for a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resolved {
    None,
    Some,
    All,
}

/// A request that renews the session of a member, once its records are applied.
#[derive(Debug)]
pub enum SessionRenewal {
    /// The member stays in the group.
    Heartbeat { member: MemberId, delivery: Delivery, waits: u8, resolved: Resolved },
    /// A static member has left and will return.
    TemporaryLeave { member: MemberId },
}
