//! Sends openraft's messages to other controllers, and records their responses.
//!
//! Invariants:
//! * each message names the log directory of its recipient, so only that copy of the log can vote or acknowledge;
//! * a node sends entries only while it has the vote that they are sent with;
//! * a follower that gets heartbeats but no entries does not count as responding, so a leader that cannot commit resigns.

use super::addresses::Addresses;
use super::consistency::{self, Contradiction};
use super::messages::{self, Appended, Ballot, Header, Request, Sender, Voted};
use super::namesakes::Namesakes;
use crate::quorum::engine::{Engine, Snapshot, SnapshotFile, Vote, Voter, node_id};
use crate::quorum::settings::{FailureKind, PeerSettings, SendFailure};
use crate::quorum::store::leaders::TermLeaders;
use crate::quorum::store::log_store::LogHandle;
use crate::quorum::supervision::Failure;
use crate::runtime::logging::{info, warn};
use crate::types::{ClusterId, Offset, TopicId};
use openraft::OptionalSend;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{Backoff, RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{AppendEntriesRequest, AppendError, AppendResult, SnapshotResponse, VoteRequest, VoteResponse};
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use uuid::Uuid;

/// Snapshots are sent in parts, because requests have a size limit.
fn snapshot_part_bytes() -> usize {
    const TESTED_BYTES: usize = 1 << 10;
    #[cfg(debug_assertions)]
    if crate::runtime::simulation::current().is_some() {
        return TESTED_BYTES;
    }
    if cfg!(test) { TESTED_BYTES } else { 1 << 20 }
}

/// A controller that is away for less than this may only be restarting.
const RESTART_TIME: Duration = Duration::from_secs(60);
/// How long the report of a slow disk counts. Pings repeat it.
const SLOW_DISK_REPORT_TIME: Duration = Duration::from_secs(1);
/// A slow disk multiplies the timeout by this. A commit waits for a write and a sync on the leader, and then on a follower.
const SLOW_DISK_FACTOR: u32 = 5;

/// The other controllers.
pub(in crate::quorum) struct Peers {
    pub(in crate::quorum) settings: PeerSettings,
    pub(in crate::quorum) cluster_id: ClusterId,
    /// This node.
    pub(in crate::quorum) sender: Sender,
    pub(in crate::quorum) addresses: Addresses,
    pub(in crate::quorum) failure: Failure,
    pub(in crate::quorum) leaders: TermLeaders,
    pub(in crate::quorum) log: LogHandle,
    /// By log directory.
    pub(in crate::quorum) contacts: Mutex<BTreeMap<Uuid, Contact>>,
    /// When a slow disk was last reported between this node and each running controller.
    pub(in crate::quorum) slow_disks: Mutex<BTreeMap<u64, Instant>>,
    pub(in crate::quorum) namesakes: Namesakes,
}

/// The responses of a follower to this node as its leader.
#[derive(Clone, Debug, Default)]
pub(in crate::quorum) struct Contact {
    term: u64,
    pub(in crate::quorum) responded_at: Option<Instant>,
    /// When it last had all committed entries.
    pub(in crate::quorum) caught_up_at: Option<Instant>,
    /// The index of the last entry that it has acknowledged.
    pub(in crate::quorum) matched: Option<u64>,
    /// The index of the last entry that could not be sent to it.
    undelivered: Option<u64>,
    pub(in crate::quorum) log_end: Option<Offset>,
    /// Why the last request has failed.
    pub(in crate::quorum) error: Option<String>,
    /// When that error is to be logged as a warning; `None` afterwards.
    warn_at: Option<Instant>,
}

/// Another controller.
pub(in crate::quorum) struct Peer {
    id: u64,
    voter: Voter,
    peers: Arc<Peers>,
}

impl Peers {
    /// The responses of a follower in this term.
    pub(in crate::quorum) fn contact(&self, voter: &Voter, term: u64) -> Contact {
        let contacts = self.contacts.lock();
        contacts.get(&voter.directory_id).filter(|contact| contact.term == term).cloned().unwrap_or_default()
    }

    pub(in crate::quorum) fn record_slow_disk(&self, id: u64) {
        let mut reports = self.slow_disks.lock();
        reports.retain(|_, time| time.elapsed() < SLOW_DISK_REPORT_TIME);
        reports.insert(id, Instant::now());
    }

    /// How long this node and that controller may be out of contact.
    pub(in crate::quorum) fn timeout(&self, id: Option<u64>) -> Duration {
        let reported_at = id.and_then(|id| self.slow_disks.lock().get(&id).copied());
        let is_slow = reported_at.is_some_and(|time| time.elapsed() < SLOW_DISK_REPORT_TIME);
        self.settings.timeout * if is_slow { SLOW_DISK_FACTOR } else { 1 }
    }

    /// Sends a request to a member of the quorum.
    pub(in crate::quorum) async fn send<T: DeserializeOwned>(
        &self,
        (id, member): (u64, &Voter),
        request: Request,
        body: &[u8],
    ) -> Result<T, String> {
        let unknown = || format!("the address of controller {id} is unknown until it starts and joins");
        let address = self.addresses.current(id).ok_or_else(unknown)?;
        let header = Header { directory: Some(TopicId(member.directory_id)), ..self.header(request) };
        let sent = self.settings.send_within(&address, &header, body, || self.timeout(Some(id))).await;
        self.check_failure(&address, sent).inspect_err(|_| self.addresses.record_failure(id, &address))
    }

    /// The header of a request for any controller of this cluster.
    pub(in crate::quorum) fn header(&self, request: Request) -> Header {
        let (cluster, sender) = (Some(self.cluster_id.clone()), Some(self.sender.clone()));
        Header {
            cluster,
            directory: None,
            request,
            sender,
            recovered_at: self.log.state().recovered_at,
            origin: self.log.origin(),
        }
    }

    /// Sends a request to an address. Stops this node if the response shows that it does not belong to the quorum.
    pub(in crate::quorum) async fn send_to<T: DeserializeOwned>(
        &self,
        address: &str,
        header: &Header,
        body: &[u8],
    ) -> Result<T, String> {
        self.check_failure(address, self.settings.send(address, header, body).await)
    }

    fn check_failure<T>(&self, address: &str, result: Result<T, SendFailure>) -> Result<T, String> {
        result.map_err(|failure| {
            match failure.kind {
                FailureKind::Dismissed => self.failure.report(failure.reason.as_str()),
                FailureKind::OtherFounding => self.namesakes.record(address),
                FailureKind::WithoutCluster | FailureKind::Other => {}
            }
            failure.reason
        })
    }
}

impl Peer {
    fn member(&self) -> (u64, &Voter) {
        (self.id, &self.voter)
    }

    fn check_response(&self, sent: Vote, received: Ballot) -> Result<Vote, String> {
        let own = self.peers.sender.id.0.unsigned_abs().into();
        consistency::check_response(own, sent, received.into()).map_err(|error| error.to_string())?;
        Ok(received.into())
    }

    fn update_contact(&self, vote: &Vote, update: impl FnOnce(&mut Contact)) {
        let (term, mut contacts) = (vote.leader_id.term, self.peers.contacts.lock());
        let contact = contacts.entry(self.voter.directory_id).or_default();
        if contact.term < term {
            *contact = Contact { term, ..Contact::default() };
        }
        if contact.term == term {
            update(contact);
        }
    }

    fn record_undelivered(&self, vote: &Vote, index: Option<u64>) {
        self.update_contact(vote, |contact| contact.undelivered = contact.undelivered.max(index));
    }

    /// Records the result of a request, and logs each new problem once. It becomes a warning when it outlasts a restart.
    fn record<T>(&self, vote: &Vote, result: Result<T, String>) -> Result<T, Unreachable<Engine>> {
        let controller = node_id(self.id);
        self.update_contact(vote, |contact| {
            match (&result, contact.error.take()) {
                (Ok(_), None) => {}
                (Ok(_), Some(_)) => info!(%controller, "a controller follows the metadata log again"),
                (Err(error), before) => {
                    if before.is_none() {
                        contact.warn_at = Some(Instant::now() + RESTART_TIME);
                    }
                    let is_new = before.as_ref() != Some(error);
                    if contact.warn_at.take_if(|at| *at <= Instant::now()).is_some() || (is_new && contact.warn_at.is_none()) {
                        warn!(%controller, error, "could not replicate metadata to a controller for a minute; retrying");
                    } else if is_new {
                        info!(%controller, error, "could not replicate metadata to a controller; retrying");
                    }
                }
            }
            match &result {
                Ok(_) => contact.responded_at = Some(Instant::now()),
                Err(error) => contact.error = Some(error.clone()),
            }
        });
        result.map_err(unreachable)
    }

    async fn append(&self, request: &AppendEntriesRequest<Engine>) -> Result<AppendResult<Engine>, String> {
        let AppendEntriesRequest { vote, prev_log_id, entries, leader_commit } = request;
        let acknowledged = self.peers.contact(&self.voter, vote.leader_id.term).matched;
        let (previous, committed) = (prev_log_id.map(Into::into), leader_commit.map(Into::into));
        let append = Request::Append { vote: (*vote).into(), previous, committed, acknowledged };
        match self.peers.send(self.member(), append, &messages::encode_entries(entries, &self.peers.leaders)).await? {
            Appended::Success(log_end) => {
                let last = request.last_log_id();
                self.update_contact(vote, |contact| {
                    contact.matched = contact.matched.max(last.map(|last| last.index));
                    contact.log_end = Some(log_end);
                    if last >= *leader_commit {
                        contact.caught_up_at = Some(Instant::now());
                    }
                });
                Ok(Ok(last))
            }
            Appended::Conflict => match prev_log_id.filter(|previous| Some(previous.index) > acknowledged) {
                Some(log_id) => Ok(Err(AppendError::Conflict { log_id, hint: None })),
                // openraft cannot continue with a follower whose log has become shorter.
                None => Err("it has lost metadata that it had acknowledged: remove __cluster_metadata-0 from its data directory".into()),
            },
            Appended::HigherVote(higher) => {
                let higher = self.check_response(*vote, higher)?;
                let is_higher = higher > *vote;
                is_higher
                    .then_some(Err(AppendError::HigherVote(higher)))
                    .ok_or_else(|| Contradiction::Vote.to_string())
            }
        }
    }

    async fn send_snapshot(
        &self,
        vote: Vote,
        snapshot: &Snapshot,
    ) -> Result<SnapshotResponse<Engine>, Unreachable<Engine>> {
        let SnapshotFile { end, bytes } = &snapshot.snapshot;
        let last = snapshot.meta.last_log_id.map(|last| last.index);
        let part_bytes = snapshot_part_bytes();
        for (number, part) in bytes.chunks(part_bytes).enumerate() {
            let (id, position) = (messages::encode_snapshot_id(*end), number * part_bytes);
            let request = Request::Snapshot { vote: vote.into(), id, position, size: bytes.len() };
            let received = self.peers.send(self.member(), request, part).await;
            let received = received.inspect_err(|_| self.record_undelivered(&vote, last));
            let received = self.record(&vote, received.and_then(|received| self.check_response(vote, received)))?;
            if received > vote {
                return Ok(SnapshotResponse { vote: received });
            } else if received != vote {
                return Err(unreachable(Contradiction::Vote));
            }
        }
        self.update_contact(&vote, |contact| contact.matched = contact.matched.max(last));
        Ok(SnapshotResponse { vote })
    }
}

fn unreachable(reason: impl ToString) -> Unreachable<Engine> {
    Unreachable::from_string(reason)
}

impl RaftNetworkFactory<Engine> for Arc<Peers> {
    type Network = Peer;

    async fn new_client(&mut self, id: u64, voter: &Voter) -> Peer {
        Peer { id, voter: voter.clone(), peers: self.clone() }
    }
}

impl RaftNetworkV2<Engine> for Peer {
    type SnapshotData = SnapshotFile;

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Engine>,
        _: RPCOption,
    ) -> Result<AppendResult<Engine>, RPCError<Engine>> {
        // The tasks of a former leader continue, and may have read entries of its successor.
        if self.peers.log.state().vote != request.vote {
            return Err(unreachable("this node no longer leads").into());
        }
        let appended = self.append(&request).await;
        let contact = self.peers.contact(&self.voter, request.vote.leader_id.term);
        match (&appended, request.entries.last()) {
            (Err(_), Some(last)) => self.record_undelivered(&request.vote, Some(last.log_id.index)),
            // openraft sends heartbeats beside the entries, and repeats those until they arrive.
            (Ok(_), None) if contact.undelivered > contact.matched => return Ok(appended.map_err(unreachable)?),
            _ => {}
        }
        let is_caught_up = request.last_log_id() >= request.leader_commit && matches!(appended, Ok(Ok(_)));
        if appended.is_ok() && !is_caught_up {
            // The follower does not follow yet, so its last error may come again.
            self.update_contact(&request.vote, |contact| contact.responded_at = Some(Instant::now()));
            return Ok(appended.map_err(unreachable)?);
        }
        Ok(self.record(&request.vote, appended)?)
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Engine>,
        _: RPCOption,
    ) -> Result<VoteResponse<Engine>, RPCError<Engine>> {
        let sent = request.vote;
        let request = Request::Vote { vote: sent.into(), last: request.last_log_id.map(Into::into) };
        let Voted { vote, is_granted, last } =
            self.peers.send(self.member(), request, &[]).await.map_err(unreachable)?;
        let vote = self.check_response(sent, vote).map_err(unreachable)?;
        Ok(VoteResponse { vote, vote_granted: is_granted, last_log_id: last.map(Into::into) })
    }

    async fn full_snapshot(
        &mut self,
        vote: Vote,
        snapshot: Snapshot,
        cancelled: impl Future<Output = ReplicationClosed> + OptionalSend + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Engine>, StreamingError<Engine>> {
        tokio::select! {
            biased;
            closed = cancelled => Err(closed.into()),
            response = self.send_snapshot(vote, &snapshot) => Ok(response?),
        }
    }

    fn backoff(&self) -> Option<Backoff> {
        Some(Backoff::new(std::iter::repeat(self.peers.settings.retry_pause())))
    }
}
