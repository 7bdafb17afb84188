//! Handles the messages of other controllers.
//!
//! Invariant: only a message for this cluster and this log directory changes the vote or the log.

use super::engine::{LogId, Vote};
use super::error::VoterError;
use super::messages::{self, Appended, Ballot, Header, Request, Voted};
use super::node::Node;
use super::state_machine::snapshot_of;
use bytes::Bytes;
use openraft::raft::{AppendEntriesRequest, AppendEntriesResponse, VoteRequest};
use serde::Serialize;
use std::fmt::Display;
use tokio::time::Instant;

/// Encodes a response, or the reason for a refusal.
pub(super) fn response<T: Serialize>(result: Result<T, impl Display>) -> Bytes {
    messages::encode(&result.map_err(|error| error.to_string()), &[])
}

impl Node {
    /// Handles a message, and returns the response.
    pub(super) async fn receive(&self, message: &[u8]) -> Bytes {
        let checked = messages::decode(message).and_then(|(header, body)| Ok((self.check(header)?, body)));
        let (request, body) = match checked {
            Ok(checked) => checked,
            Err(reason) => return response::<()>(Err(reason)),
        };
        match request {
            Request::Append { vote, previous, committed } => {
                response(self.append(vote.into(), previous.map(Into::into), committed.map(Into::into), body).await)
            }
            Request::Vote { vote, last } => {
                let voted = self.raft.vote(VoteRequest::new(vote.into(), last.map(Into::into))).await;
                response(voted.map(|voted| Voted {
                    vote: voted.vote.into(),
                    is_granted: voted.vote_granted,
                    last: voted.last_log_id.map(Into::into),
                }))
            }
            Request::Snapshot { vote, id, position, size } => {
                response(self.receive_snapshot(vote.into(), id, (position, size), body).await)
            }
            Request::Status => response(Ok::<_, String>(self.status())),
            Request::Join { id, voter, wants_vote, has_log } => {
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

    fn check(&self, Header { cluster, directory, request }: Header) -> Result<Request, String> {
        let (id, own) = (self.id, &self.peers.cluster_id);
        if cluster.map_or(!matches!(request, Request::Status), |cluster| cluster != *own) {
            return Err(format!("node {id} belongs to another cluster, {own}"));
        }
        let is_for_any = matches!(request, Request::Status | Request::Join { .. });
        if directory.map_or(!is_for_any, |directory| directory.0 != self.voter.directory_id) {
            return Err(format!("node {id} has another data directory than the expected controller"));
        }
        if self.peers.log.state().is_full {
            return Err(format!("the disk of node {id} is full"));
        }
        Ok(request)
    }

    async fn append(
        &self,
        vote: Vote,
        prev_log_id: Option<LogId>,
        leader_commit: Option<LogId>,
        body: &[u8],
    ) -> Result<Appended, String> {
        if !vote.committed || self.has_won(vote) {
            return Err("the sender is not the leader".into());
        }
        let entries = messages::decode_entries(body, prev_log_id, &self.peers.leaders)?;
        let request = AppendEntriesRequest { vote, prev_log_id, entries, leader_commit };
        let appended = match self.raft.append_entries(request).await.map_err(|error| error.to_string())? {
            AppendEntriesResponse::HigherVote(higher) => return Ok(Appended::HigherVote(higher.into())),
            AppendEntriesResponse::Success => Appended::Success(self.peers.log.state().end),
            AppendEntriesResponse::Conflict => Appended::Conflict,
            AppendEntriesResponse::PartialSuccess(_) => unreachable!("openraft appends all entries or none"),
        };
        *self.role.followed.lock() = Some((vote, Instant::now()));
        self.publish_leader();
        self.limit_log().await;
        Ok(appended)
    }

    async fn receive_snapshot(
        &self,
        vote: Vote,
        id: String,
        (position, size): (usize, usize),
        part: &[u8],
    ) -> Result<Ballot, String> {
        // Each part counts as a heartbeat, because the leader sends no other messages meanwhile.
        if let Appended::HigherVote(higher) = self.append(vote, None, None, &[]).await? {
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
        let snapshot = snapshot_of(id, whole).ok_or("the metadata snapshot is damaged")?;
        let installed = self.raft.install_full_snapshot(vote, snapshot).await;
        installed.map(|installed| installed.vote.into()).map_err(|error| error.to_string())
    }
}
