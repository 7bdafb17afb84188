//! SyncGroup: the leader sends the assignment, and each member receives its part.

use super::{
    ClassicGroup, ClassicGroupCompletion, ClassicGroupContext, GroupState, ReplySender, SyncReply, SyncRequest,
};
use crate::GroupError;
use crate::types::MemberId;
use bytes::Bytes;
use klamm_base::runtime::logging::{info, warn};
use std::collections::HashMap;

impl ClassicGroup {
    /// Sends a member its assignment: at once if the group is stable, otherwise when the leader has assigned partitions.
    pub fn sync(&mut self, request: SyncRequest, sender: ReplySender<SyncReply>, cx: &mut ClassicGroupContext<'_>) {
        if let Err(error) = self.check_sync(&request) {
            return cx.reply_to_sync(sender, SyncReply::refused(error));
        }
        let id = request.member.member_id;
        self.pending_syncs.remove(&id);
        if self.pending_syncs.is_empty() {
            self.sync_ends_at = None;
        }
        if self.state == GroupState::Stable {
            return cx.reply_to_sync(sender, self.assigned(&id));
        }
        self.members[&id].sync = Some(sender);
        if self.is_leader(&id) {
            let assignments: HashMap<MemberId, Bytes> = request.assignments.into_iter().collect();
            let stored = self.stored(|member| assignments.get(&member.id).cloned().unwrap_or_default());
            cx.append = Some((stored, ClassicGroupCompletion::Assignment));
        }
    }

    fn check_sync(&self, request: &SyncRequest) -> Result<(), GroupError> {
        self.check_claim(&request.member)?;
        let differs = |theirs: &Option<String>, ours: Option<&str>| {
            theirs.as_deref().zip(ours).is_some_and(|(theirs, ours)| theirs != ours)
        };
        if differs(&request.protocol_type, self.protocol_type()) || differs(&request.protocol, self.protocol()) {
            return Err(GroupError::InconsistentProtocol);
        }
        match self.state {
            GroupState::Empty => Err(GroupError::UnknownMember),
            GroupState::PreparingRebalance => Err(GroupError::RebalanceInProgress),
            GroupState::CompletingRebalance | GroupState::Stable => Ok(()),
        }
    }

    pub(super) fn complete_assignment(&mut self, appended: Result<(), GroupError>, cx: &mut ClassicGroupContext<'_>) {
        let generation = self.generation;
        match appended {
            Ok(()) => {
                info!(group = %self.id, %generation, members = self.members.len(), "group is stable");
                self.reply_to_syncs(cx, ClassicGroup::assigned);
            }
            Err(error) => {
                warn!(group = %self.id, %generation, %error, "could not write group assignment; members will join again");
                self.clear_assignments(error, cx);
                self.request_rejoin("could not write the assignment", cx);
            }
        }
    }

    fn assigned(&self, id: &MemberId) -> SyncReply {
        SyncReply {
            error: None,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            assignment: self.members[id].assignment.clone(),
        }
    }
}
