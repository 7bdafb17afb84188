//! Handles the messages of other controllers.
//!
//! Invariants:
//! * only a message for this cluster and this log directory changes the vote or the log (`identity.rs`);
//! * openraft gets only messages that a correct member can have sent (`consistency.rs`).

use super::consistency::{Contradiction, check_entries, check_members, check_one_leader, check_vote};
use super::identity::Rejection;
use super::messages::{self, Appended, Ballot, Header, Request, Voted};
use crate::quorum::engine::{Engine, LogId, Vote};
use crate::quorum::error::VoterError;
use crate::quorum::node::Node;
use crate::quorum::settings::{DISMISSED, OTHER_FOUNDING};
use crate::quorum::store::state_machine::snapshot_of;
use crate::runtime::logging::error;
use bytes::Bytes;
use openraft::entry::RaftEntry;
use openraft::raft::{AppendEntriesRequest, AppendError};
use serde::Serialize;
use std::fmt::Display;
use std::sync::atomic::Ordering;
use tokio::time::Instant;

/// Encodes a response, or the reason for a refusal.
pub(in crate::quorum) fn response<T: Serialize>(result: Result<T, impl Display>) -> Bytes {
    messages::encode(&result.map_err(|error| error.to_string()), &[])
}

fn rejected(rejection: &Rejection) -> Bytes {
    let kind = match rejection {
        Rejection::OtherFounding(_) => OTHER_FOUNDING,
        _ if rejection.is_final() => DISMISSED,
        _ => &[],
    };
    messages::encode(&Err::<(), _>(rejection.to_string()), kind)
}

impl Node {
    /// Handles a message, and returns the response.
    pub(in crate::quorum) async fn receive(&self, message: &[u8]) -> Bytes {
        let (header, body) = match messages::decode::<Header>(message) {
            Ok(decoded) => decoded,
            Err(reason) => return response::<()>(Err(reason)),
        };
        if let Err(rejection) = self.check_header(&header).await {
            return rejected(&rejection);
        }
        match header.request {
            Request::Append { vote, previous, committed, acknowledged } => {
                let positions = (previous.map(Into::into), committed.map(Into::into));
                response(self.append(vote.into(), positions, acknowledged, body).await)
            }
            Request::Vote { vote, last } => response(self.vote_for(vote.into(), last.map(Into::into)).await),
            Request::Snapshot { vote, id, position, size } => {
                response(self.receive_snapshot(vote.into(), id, (position, size), body).await)
            }
            Request::Status => response(Ok::<_, String>(self.status())),
            Request::Join { id, voter, wants_vote, has_log, was_member } => {
                if let Err(rejection) = self.check_joiner(id, &voter, was_member.unwrap_or(has_log)).await {
                    return rejected(&rejection);
                }
                if !has_log && let Err(error) = self.reset_observer(id, &voter).await {
                    return response::<()>(Err(error));
                }
                response(self.admit(id, voter, wants_vote).await)
            }
            Request::Succeed { term } => response(self.succeed(term).await),
            Request::Leave { id, directory } => response(match self.remove_voter(id, directory.0).await {
                // A broker has repeated the same request here.
                Err(VoterError::NotFound(_)) => Ok(()),
                other => other,
            }),
        }
    }

    async fn vote_for(&self, vote: Vote, last: Option<LogId>) -> Result<Voted, String> {
        if vote.committed || vote.leader_id.voted_for.is_none() {
            return Err(Contradiction::Vote.to_string());
        }
        check_vote(self.id, vote).and_then(|()| check_entries(vote, last)).map_err(|error| error.to_string())?;
        let voted = self.request_vote(vote, last).await.map_err(|error| error.to_string())?;
        Ok(Voted { vote: voted.vote.into(), is_granted: voted.vote_granted, last: voted.last_log_id.map(Into::into) })
    }

    /// Checks that the sender may lead this node, and that its log has these entries together with those that are committed here.
    /// `acknowledged` is an index that this node has acknowledged to it.
    async fn check_leader(&self, vote: Vote, entries: Vec<LogId>, acknowledged: Option<u64>) -> Result<(), String> {
        if !vote.committed {
            return Err("the sender is not the leader".into());
        }
        check_vote(self.id, vote).map_err(|error| error.to_string())?;
        let state = self.raft.with_raft_state(|state| (*state.vote_ref(), state.local_committed().copied())).await;
        let (own_vote, committed) = state.map_err(|error| error.to_string())?;
        if vote.leader_id.term < own_vote.leader_id.term {
            // openraft responds with the higher vote.
            return Ok(());
        }
        check_one_leader(vote, own_vote).map_err(|error| error.to_string())?;
        let last = self.peers.log.state().last.max(committed);
        if last.is_some_and(|last| Some(last.index) < acknowledged) && self.has_vote(self.members().membership()) {
            self.failure.report(Rejection::LostLog.to_string());
        }
        let checked = check_entries(vote, entries.into_iter().chain(committed));
        if checked.is_err() && !self.role.was_contradicted.swap(true, Ordering::Relaxed) {
            error!(
                "this node cannot follow the active controller, which lacks metadata that is committed here. Another node was \
                 restored from a backup, or belongs to a copy of the cluster. Stop all nodes, and run `{}`",
                self.peers.settings.recover_command
            );
        }
        checked.map_err(|error| error.to_string())
    }

    async fn append(
        &self,
        vote: Vote,
        (prev_log_id, leader_commit): (Option<LogId>, Option<LogId>),
        acknowledged: Option<u64>,
        body: &[u8],
    ) -> Result<Appended, String> {
        let entries = messages::decode_entries(body, prev_log_id)?;
        for members in entries.iter().filter_map(|entry| entry.get_membership()) {
            check_members(&members).map_err(|error| error.to_string())?;
        }
        let positions = entries.iter().map(|entry| entry.log_id).chain(prev_log_id).chain(leader_commit).collect();
        let _appending = self.role.appending.lock().await;
        self.check_leader(vote, positions, acknowledged).await?;
        messages::insert_leaders(body, &self.peers.leaders);
        let mut request = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit };
        request.leader_commit = self.verified_commit(&request).await?;
        let appended = match self.raft.append_entries(request).await.map_err(|error| error.to_string())? {
            Ok(_) => Appended::Success(self.peers.log.state().end),
            Err(AppendError::Conflict { .. }) => Appended::Conflict,
            Err(AppendError::HigherVote(higher)) => return Ok(Appended::HigherVote(higher.into())),
        };
        *self.role.followed.lock() = Some((vote, Instant::now()));
        self.publish_leader();
        self.limit_log().await;
        Ok(appended)
    }

    /// The last committed entry that this log shares with the sender after the request; `None` if openraft will refuse the request.
    ///
    /// openraft keeps the position of any request, even of a refused one, and later commits the entries of other requests up to it.
    /// Nothing would have checked those against it.
    async fn verified_commit(&self, request: &AppendEntriesRequest<Engine>) -> Result<Option<LogId>, String> {
        let (vote, previous) = (request.vote, request.prev_log_id);
        let is_accepted = self.raft.with_raft_state(move |state| {
            let is_stored = previous.is_some_and(|previous| state.log_ids.get(previous.index) == Some(previous));
            vote >= *state.vote_ref() && (is_stored || previous.as_ref() <= state.local_committed())
        });
        let is_accepted = is_accepted.await.map_err(|error| error.to_string())?;
        Ok(request.leader_commit.min(request.last_log_id()).filter(|_| is_accepted))
    }

    async fn receive_snapshot(
        &self,
        vote: Vote,
        id: String,
        (position, size): (usize, usize),
        part: &[u8],
    ) -> Result<Ballot, String> {
        // Each part counts as a heartbeat, because a leader may send no other messages meanwhile.
        if let Appended::HigherVote(higher) = self.append(vote, (None, None), None, &[]).await? {
            return Ok(higher);
        }
        let (id, whole) = {
            let mut received = self.role.snapshot.lock();
            if position == 0 {
                *received = (id, Vec::new());
            } else if (&received.0, received.1.len()) != (&id, position) {
                return Err("a part of the metadata snapshot is missing".into());
            }
            received.1.extend_from_slice(part);
            if received.1.len() < size {
                return Ok(vote.into());
            }
            std::mem::take(&mut *received)
        };
        let snapshot = messages::decode_snapshot_id(&id).and_then(|end| snapshot_of(end, whole));
        let snapshot = snapshot.ok_or("the metadata snapshot is damaged")?;
        let members = &snapshot.meta.last_membership;
        check_members(members.membership()).map_err(|error| error.to_string())?;
        if members.log_id().map(|id| id.index) > snapshot.meta.last_log_id.map(|id| id.index) {
            return Err(Contradiction::Log.to_string());
        }
        let _appending = self.role.appending.lock().await;
        self.check_leader(vote, snapshot.meta.last_log_id.into_iter().chain(*members.log_id()).collect(), None).await?;
        // Later entries have later offsets. Otherwise the stored snapshot would stay, and pass for this one.
        let is_behind = Some(snapshot.snapshot.end.offset) <= self.peers.log.snapshot_end();
        let committed = self
            .raft
            .with_raft_state(|state| state.local_committed().copied())
            .await
            .map_err(|error| error.to_string())?;
        if is_behind && snapshot.meta.last_log_id > committed {
            return Err(Contradiction::Log.to_string());
        }
        let installed = self.raft.install_full_snapshot(vote, snapshot).await;
        installed.map(|installed| installed.vote.into()).map_err(|error| error.to_string())
    }
}
