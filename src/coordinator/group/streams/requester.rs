//! The sender of a heartbeat, with its state before and its metadata after the request.

use super::member::{MemberMetadata, StreamsMember};
use super::message::StreamsHeartbeat;
use crate::group::modern::HeartbeatAction;
use crate::types::{MemberEpoch, MemberId};
use std::sync::Arc;

/// The member that sends a request.
pub(super) struct Requester<'a> {
    pub request: &'a StreamsHeartbeat,
    /// The epoch that it has confirmed.
    pub epoch: MemberEpoch,
    /// The previous id of a static member that has returned with a new one.
    pub former: Option<&'a MemberId>,
    /// Its state; `None` if it is new.
    pub known: Option<&'a StreamsMember>,
    /// Its metadata after the request.
    pub metadata: Arc<MemberMetadata>,
}

impl<'a> Requester<'a> {
    pub(super) fn new(
        request: &'a StreamsHeartbeat,
        epoch: MemberEpoch,
        known: Option<&'a StreamsMember>,
    ) -> Requester<'a> {
        let metadata = request.metadata(known.map(|known| &known.metadata));
        Requester { request, epoch, former: None, known, metadata }
    }

    pub(super) fn id(&self) -> &'a MemberId {
        &self.request.member_id
    }

    /// Whether this is its current or its former id.
    pub(super) fn is(&self, id: &MemberId) -> bool {
        id == self.id() || Some(id) == self.former
    }

    pub(super) fn joins(&self) -> bool {
        self.request.action == HeartbeatAction::Join
    }
}
