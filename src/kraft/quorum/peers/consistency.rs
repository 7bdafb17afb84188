//! Checks votes and log positions from other controllers before openraft gets them.
//!
//! openraft asserts what holds among correct members of one quorum. A copy of a node, a node that was restored from a backup, or any other
//! client of the listener can violate that.

use crate::quorum::engine::{LogId, Membership, Vote};

/// Leaves room for further elections: epochs have 32 bits.
const TERM_MAX: u64 = i32::MAX as u64 - 1_000_000;
const INDEX_MAX: u64 = i64::MAX as u64;

/// Why a message cannot come from a correct member of this quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(in crate::quorum) enum Contradiction {
    #[error(
        "a message names node {0} in an election that it did not start: another process has or had the same node.id"
    )]
    OwnVote(u64),
    #[error("a message between controllers has an invalid vote")]
    Vote,
    #[error(
        "the metadata logs of two controllers contradict each other: a node was restored from a backup, or belongs to a copy of the \
         cluster"
    )]
    Log,
    #[error("two controllers have won the same election: one of them belongs to a copy of the cluster")]
    TwoLeaders,
    #[error("a message between controllers has a quorum without voters")]
    NoVoters,
}

/// Checks a vote that another node has reported or asks for. `own` is this node.
pub(super) fn check_vote(own: u64, vote: Vote) -> Result<(), Contradiction> {
    if vote.leader_id.voted_for == Some(own) {
        return Err(Contradiction::OwnVote(own));
    }
    if vote.leader_id.term > TERM_MAX { Err(Contradiction::Vote) } else { Ok(()) }
}

/// Checks the vote in the response to a request with the vote `sent`.
pub(super) fn check_response(own: u64, sent: Vote, received: Vote) -> Result<(), Contradiction> {
    if received == sent { Ok(()) } else { check_vote(own, received).and(check_one_leader(sent, received)) }
}

/// Checks that two votes do not name different winners of one election.
pub(super) fn check_one_leader(one: Vote, other: Vote) -> Result<(), Contradiction> {
    let have_won = one.committed && other.committed && one.leader_id.term == other.leader_id.term;
    if have_won && one != other { Err(Contradiction::TwoLeaders) } else { Ok(()) }
}

/// Checks that one log can have all these entries, on a node with this vote.
pub(super) fn check_entries(vote: Vote, entries: impl IntoIterator<Item = LogId>) -> Result<(), Contradiction> {
    let mut positions: Vec<(u64, u64)> = entries.into_iter().map(|id| (id.index, id.leader_id.term)).collect();
    positions.sort_unstable();
    positions.dedup();
    let is_ordered = positions.is_sorted_by(|(index, term), (next, next_term)| index < next && term <= next_term);
    let is_in_range = positions.last().is_none_or(|(index, term)| *index <= INDEX_MAX && *term <= vote.leader_id.term);
    if is_ordered && is_in_range { Ok(()) } else { Err(Contradiction::Log) }
}

pub(super) fn check_members(members: &Membership) -> Result<(), Contradiction> {
    let sets = members.get_joint_config();
    if sets.is_empty() || sets.iter().any(|set| set.is_empty()) { Err(Contradiction::NoVoters) } else { Ok(()) }
}
