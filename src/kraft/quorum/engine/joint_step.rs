//! One entry of a change of the members.
//!
//! Invariant: new voters first appear beside the old ones. openraft would skip that entry if their majorities overlap, but a leader that
//! finds it can still finish or undo the change (`voters.rs`).

use openraft::errors::MembershipError;
use openraft::membership::RaftMembershipEdit;
use openraft::{ChangeMembers, Membership, Node};
use std::collections::BTreeMap;
use std::fmt;

/// The next step towards this change. After a step that leaves two sets of voters, the same change completes it.
#[derive(Debug)]
pub(in crate::quorum) struct JointStep<N: Node>(pub(in crate::quorum) ChangeMembers<u64, N>);

impl<N: Node> RaftMembershipEdit<Membership<u64, N>> for JointStep<N> {
    type Error = <ChangeMembers<u64, N> as RaftMembershipEdit<Membership<u64, N>>>::Error;

    fn apply(
        self,
        members: &Membership<u64, N>,
        retain: bool,
    ) -> Result<Membership<u64, N>, MembershipError<u64, Self::Error>> {
        let goal = self.0.apply(members, retain)?;
        let sets = members.get_joint_config();
        match (sets.last(), &goal.get_joint_config()[..]) {
            (Some(old), [new]) if !sets.contains(new) => {
                let nodes: BTreeMap<u64, N> = goal.nodes().map(|(id, node)| (*id, node.clone())).collect();
                Ok(Membership::new(vec![old.clone(), new.clone()], nodes)?)
            }
            _ => Ok(goal),
        }
    }
}

impl<N: Node> fmt::Display for JointStep<N> {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(out)
    }
}
