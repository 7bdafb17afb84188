//! The messages between controllers: the length of a JSON header, the header, then record batches or a part of a snapshot.
//!
//! Entries are sent as the batches of Kafka's log (`kraft/quorum/store/batches.rs`). Later versions may add fields to a header, which this one ignores.

use crate::quorum::engine::{Entry, LogId, Vote, Voter};
use crate::quorum::store::batches::{log_id, to_batch, to_entry};
use crate::quorum::store::leaders::TermLeaders;
use crate::record::BatchView;
use crate::storage::LogOrigin;
use crate::types::{BrokerId, ClusterId, LeaderEpoch, Offset, OffsetAndEpoch, TopicId};
use bytes::{BufMut, Bytes, BytesMut};
use openraft::EntryPayload;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// The term and the index of an entry. A greater position belongs to a more complete log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(in crate::quorum) struct EntryPosition(Term, u64);

/// A vote: its term, the candidate or leader, and whether that has won.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(in crate::quorum) struct Ballot(Term, Option<BrokerId>, bool);

/// Terms are Kafka's leader epochs, which have 32 bits.
type Term = i32;

/// A request with its recipient.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::quorum) struct Header {
    /// The sender's cluster, if it has one yet.
    pub(in crate::quorum) cluster: Option<ClusterId>,
    /// The recipient's log directory. A node that has lost its disk must not respond in place of the voter that it was.
    pub(in crate::quorum) directory: Option<TopicId>,
    pub(in crate::quorum) request: Request,
    /// `None` in a request for the status, which any node may send.
    pub(in crate::quorum) sender: Option<Sender>,
    /// When `klamm cluster recover` last continued the sender's log; 0 if never.
    #[serde(default)]
    pub(in crate::quorum) recovered_at: i64,
    /// The origin of the sender's log.
    #[serde(default)]
    pub(in crate::quorum) origin: LogOrigin,
}

/// The controller that sends a request.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(in crate::quorum) struct Sender {
    pub(in crate::quorum) id: BrokerId,
    pub(in crate::quorum) voter: Voter,
}

#[derive(Debug, Serialize, Deserialize)]
pub(in crate::quorum) enum Request {
    /// Appends the batches after the header. The recipient has `acknowledged` this index before. The response is [`Appended`].
    Append {
        vote: Ballot,
        previous: Option<EntryPosition>,
        committed: Option<EntryPosition>,
        acknowledged: Option<u64>,
    },
    /// Asks for a vote. The response is [`Voted`].
    Vote { vote: Ballot, last: Option<EntryPosition> },
    /// A part of a snapshot follows the header. The response is a [`Ballot`].
    Snapshot { vote: Ballot, id: String, position: usize, size: usize },
    /// Asks for the [`Status`].
    Status,
    /// Asks the leader for the log, and perhaps for a vote. `was_member`: its own log has its directory among the members. The response
    /// is [`Joined`].
    Join { id: BrokerId, voter: Voter, wants_vote: bool, has_log: bool, was_member: Option<bool> },
    /// The leader of this term has resigned, and the recipient should succeed it.
    Succeed { term: u64 },
    /// A former leader asks its successor to remove it from the voters.
    Leave { id: BrokerId, directory: TopicId },
}

#[derive(Debug, Serialize, Deserialize)]
pub(in crate::quorum) enum Appended {
    /// The log ends at this offset.
    Success(Offset),
    /// The log lacks the previous entry.
    Conflict,
    HigherVote(Ballot),
}

#[derive(Debug, Serialize, Deserialize)]
pub(in crate::quorum) struct Voted {
    pub(in crate::quorum) vote: Ballot,
    pub(in crate::quorum) is_granted: bool,
    pub(in crate::quorum) last: Option<EntryPosition>,
}

/// The identity and the state of a controller.
#[derive(Debug, Serialize, Deserialize)]
pub(in crate::quorum) struct Status {
    pub(in crate::quorum) cluster: ClusterId,
    pub(in crate::quorum) id: BrokerId,
    pub(in crate::quorum) voter: Voter,
    /// Whether it has neither voted nor stored an entry.
    pub(in crate::quorum) is_new: bool,
    pub(in crate::quorum) last: Option<EntryPosition>,
    /// Whether it leads, or is in contact with a leader.
    pub(in crate::quorum) has_leader: bool,
    /// The address of the active controller.
    pub(in crate::quorum) leader: Option<String>,
    /// The origin of its log. Earlier versions leave it out.
    pub(in crate::quorum) origin: Option<LogOrigin>,
    /// Whether it needs no other voter.
    #[serde(default)]
    pub(in crate::quorum) is_only_voter: bool,
}

/// The role of a node after its request to join.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::quorum) enum Joined {
    Voter,
    Observer,
}

fn narrow(term: u64) -> Term {
    Term::try_from(term).expect("Kafka's epochs are 32 bits wide")
}

fn widen(number: i32) -> u64 {
    u64::try_from(number).unwrap_or(0)
}

impl From<Vote> for Ballot {
    fn from(vote: Vote) -> Ballot {
        Ballot(
            narrow(vote.leader_id.term),
            vote.leader_id.voted_for.map(crate::quorum::engine::node_id),
            vote.committed,
        )
    }
}

impl From<Ballot> for Vote {
    fn from(Ballot(term, node, committed): Ballot) -> Vote {
        let vote = crate::quorum::engine::vote_for(widen(term), node.map(|id| widen(id.0)));
        Vote { committed: committed && node.is_some(), ..vote }
    }
}

impl From<LogId> for EntryPosition {
    fn from(id: LogId) -> EntryPosition {
        EntryPosition(narrow(id.leader_id.term), id.index)
    }
}

impl From<EntryPosition> for LogId {
    fn from(EntryPosition(term, index): EntryPosition) -> LogId {
        log_id(index.min(i64::MAX as u64), widen(term))
    }
}

/// The `id` of [`Request::Snapshot`], for a snapshot that ends at this position.
pub(super) fn encode_snapshot_id(end: OffsetAndEpoch) -> String {
    format!("{}-{}", end.offset, end.epoch)
}

pub(super) fn decode_snapshot_id(id: &str) -> Option<OffsetAndEpoch> {
    let (offset, epoch) = id.split_once('-')?;
    Some(OffsetAndEpoch { offset: Offset(offset.parse().ok()?), epoch: LeaderEpoch(epoch.parse().ok()?) })
}

pub(in crate::quorum) fn encode(header: &impl Serialize, body: &[u8]) -> Bytes {
    let header = serde_json::to_vec(header).expect("a header has only numbers and texts");
    let mut message = BytesMut::with_capacity(size_of::<u32>() + header.len() + body.len());
    message.put_u32(u32::try_from(header.len()).expect("a header is short"));
    message.put_slice(&header);
    message.put_slice(body);
    message.freeze()
}

/// Splits a message into header and body.
pub(in crate::quorum) fn decode<H: DeserializeOwned>(message: &[u8]) -> Result<(H, &[u8]), String> {
    let parts = message.split_first_chunk().and_then(|(length, rest)| {
        let length = u32::from_be_bytes(*length) as usize;
        rest.split_at_checked(length)
    });
    let (header, body) = parts.ok_or("a message between controllers has an invalid length")?;
    let header = serde_json::from_slice(header).map_err(|error| {
        format!("could not read a message between controllers, which may have different versions: {error}")
    })?;
    Ok((header, body))
}

/// The body of [`Request::Append`].
pub(in crate::quorum) fn encode_entries(entries: &[Entry], leaders: &TermLeaders) -> Vec<u8> {
    let mut body = Vec::new();
    for entry in entries {
        let at = match &entry.payload {
            EntryPayload::Normal(proposal) => proposal.decided_on,
            EntryPayload::Blank | EntryPayload::Membership(_) => Offset::ZERO,
        };
        body.extend_from_slice(&to_batch(entry, at, leaders.appender(&entry.log_id)));
    }
    body
}

/// The entries after `previous`.
pub(super) fn decode_entries(mut body: &[u8], previous: Option<LogId>) -> Result<Vec<Entry>, String> {
    let (first, mut entries) = (previous.map_or(0, |previous| previous.index + 1), Vec::new());
    while !body.is_empty() {
        let batch = BatchView::parse(body).ok().filter(BatchView::verify_crc);
        let batch = batch.ok_or("a message between controllers has a damaged batch")?;
        let entry = to_entry(&batch, first + entries.len() as u64);
        entries.push(entry.ok_or("a message between controllers has an unknown batch")?);
        body = &body[batch.bytes().len()..];
    }
    Ok(entries)
}

/// Adds the leaders that the batches of a valid message announce.
pub(super) fn insert_leaders(mut body: &[u8], leaders: &TermLeaders) {
    while let Ok(batch) = BatchView::parse(body) {
        leaders.insert_announced(&batch);
        body = &body[batch.bytes().len()..];
    }
}
