//! What a classic group does after it has appended its record, or failed to.

use super::member::Member;
use crate::types::MemberId;

/// The operation that a classic group completes.
#[derive(Debug)]
pub enum ClassicGroupCompletion {
    /// The last member has left.
    Empty,
    /// The leader has assigned partitions.
    Assignment,
    /// A static member has returned with a new id to a stable group.
    StaticMember(Box<ReturningMember>),
}

/// A static member that takes the place of its former id without a rebalance.
#[derive(Debug)]
pub struct ReturningMember {
    pub(super) former: MemberId,
    /// The leader before the member returned.
    pub(super) former_leader: Option<MemberId>,
    pub(super) member: Member,
    pub(super) may_skip_assignment: bool,
}
