//! The term of a vote, and its candidate if there is one.
//!
//! openraft's own type always names a candidate. A node must also be able to enter a term without voting in it: a leader resigns that
//! way, and `quorum-state` and the messages between controllers can express it.
//!
//! Invariant: within a term, a vote for nobody can become a vote for any candidate, and that one never changes.

use openraft::vote::RaftLeaderId;
use openraft::vote::leader_id_std::CommittedLeaderId;
use std::cmp::Ordering;
use std::fmt;

/// No member has this id: node ids have 32 bits.
const NOBODY: u64 = u64::MAX;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::quorum) struct LeaderId {
    pub(in crate::quorum) term: u64,
    pub(in crate::quorum) voted_for: Option<u64>,
}

impl RaftLeaderId for LeaderId {
    type Term = u64;
    type NodeId = u64;
    type Committed = CommittedLeaderId<u64>;

    /// Term 0 precedes all elections. openraft names the local node in it, which would make the founder of a cluster pass for its leader.
    fn new(term: u64, candidate: u64) -> LeaderId {
        LeaderId { term, voted_for: (term > 0).then_some(candidate) }
    }

    fn term(&self) -> u64 {
        self.term
    }

    fn node_id(&self) -> &u64 {
        self.voted_for.as_ref().unwrap_or(&NOBODY)
    }

    fn to_committed(&self) -> CommittedLeaderId<u64> {
        CommittedLeaderId::new(self.term)
    }
}

impl PartialOrd for LeaderId {
    fn partial_cmp(&self, other: &LeaderId) -> Option<Ordering> {
        match (self.term.cmp(&other.term), self.voted_for, other.voted_for) {
            (Ordering::Equal, Some(own), Some(other)) => (own == other).then_some(Ordering::Equal),
            (by_term, own, other) => Some(by_term.then(own.is_some().cmp(&other.is_some()))),
        }
    }
}

impl PartialEq<CommittedLeaderId<u64>> for LeaderId {
    fn eq(&self, _: &CommittedLeaderId<u64>) -> bool {
        false
    }
}

/// The winner of a term is greater than its candidates.
impl PartialOrd<CommittedLeaderId<u64>> for LeaderId {
    fn partial_cmp(&self, winner: &CommittedLeaderId<u64>) -> Option<Ordering> {
        Some(self.term.cmp(&winner.term).then(Ordering::Less))
    }
}

impl fmt::Display for LeaderId {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.voted_for {
            Some(candidate) => write!(out, "T{}-N{candidate}", self.term),
            None => write!(out, "T{}", self.term),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_term_without_a_vote_admits_one_candidate() {
        let open = LeaderId { term: 2, voted_for: None };
        assert!(LeaderId::new(1, 9) < open && open < LeaderId::new(2, 0) && open <= open);
        assert!(LeaderId::new(2, 1) <= LeaderId::new(2, 1) && LeaderId::new(2, 9) < LeaderId::new(3, 1));
        assert_eq!(LeaderId::new(2, 1).partial_cmp(&LeaderId::new(2, 3)), None);
    }

    #[test]
    fn term_0_has_no_candidate() {
        assert_eq!(LeaderId::new(0, 1).voted_for, None);
    }
}
