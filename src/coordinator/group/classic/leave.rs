//! LeaveGroup, sent by members and by administrators.

use super::{ClassicGroup, ClassicGroupContext, GroupState};
use crate::GroupError;
use crate::types::MemberId;
use klamm_base::runtime::logging::info;
use std::sync::Arc;

/// A member that leaves. An administrator removes a static member by its instance id alone.
#[derive(Clone, Debug)]
pub struct LeavingMember {
    /// The member id, or none.
    pub member_id: MemberId,
    /// The instance id of a static member.
    pub instance_id: Option<Arc<str>>,
    /// Why it leaves (KIP-800).
    pub reason: Option<String>,
}

impl ClassicGroup {
    /// Removes members and starts a rebalance. Returns an outcome for each.
    pub fn leave(
        &mut self,
        leavers: &[LeavingMember],
        cx: &mut ClassicGroupContext<'_>,
    ) -> Vec<Result<(), GroupError>> {
        let left: Vec<_> = leavers.iter().map(|leaver| self.leave_one(leaver, cx)).collect();
        if left.iter().any(Result::is_ok) && self.state != GroupState::Empty {
            self.rebalance("members left", cx);
        }
        left
    }

    fn leave_one(&mut self, leaver: &LeavingMember, cx: &mut ClassicGroupContext<'_>) -> Result<(), GroupError> {
        let id = if leaver.member_id.is_some() {
            if self.pending_members.remove(&leaver.member_id).is_some() {
                return Ok(());
            }
            self.check_member(&leaver.member_id, leaver.instance_id.as_ref())?;
            leaver.member_id.clone()
        } else {
            let known = leaver.instance_id.as_ref().and_then(|instance| self.static_members.get(instance));
            known.cloned().ok_or(GroupError::UnknownMember)?
        };
        let reason = leaver.reason.as_deref().unwrap_or("no reason given");
        info!(group = %self.id, member = %id, reason, "member left the group");
        self.expel(&id, cx);
        Ok(())
    }
}
