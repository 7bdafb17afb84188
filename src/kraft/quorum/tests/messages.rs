//! Messages that no correct member of the quorum sends.

use super::network::{Network, TIMEOUT};
use super::*;
use crate::metadata::SnapshotWriter;
use crate::quorum::engine::{Entry, Membership, SnapshotMeta, StoredMembership, Vote};
use crate::quorum::peers::messages::{Appended, Ballot, Header, Request, Voted, decode, encode, encode_entries};
use crate::quorum::store::batches::{epoch_of, log_id, snapshot_header};
use crate::quorum::store::leaders::TermLeaders;
use openraft::EntryPayload;
use std::collections::BTreeMap;

const A: [&str; 3] = ["a1", "a2", "a3"];

#[tokio::test(start_paused = true)]
async fn contradictory_requests_are_refused_and_change_nothing() {
    let network = Network::with_cluster(&A).await;
    for name in A {
        let quorum = network.node(name);
        let (node, before) = (&quorum.0.node, quorum.image());
        let (own, term, last) = (node.id, node.vote().leader_id.term, node.peers.log.state().last.unwrap());
        let other = (1..=3).find(|id| *id != own && Some(*id) != node.vote().leader_id.voted_for).unwrap();
        let vote = |vote: Vote| (Request::Vote { vote: vote.into(), last: Some(last.into()) }, Vec::new());
        let append = |vote: Vote, previous, committed, entries: &[Entry]| {
            let position = |(index, term)| Some(log_id(index, term).into());
            let (previous, committed) = (position(previous), position(committed));
            let request = Request::Append { vote: vote.into(), previous, committed, acknowledged: None };
            (request, encode_entries(entries, &TermLeaders::default()))
        };
        let (end, next) = ((last.index, term), Vote::new_committed(term + 1, other));
        let entry = |term, payload| [Entry { log_id: log_id(last.index + 1, term), payload }];
        let no_voters = EntryPayload::Membership(Membership::new(Vec::new(), BTreeMap::<u64, Voter>::new()).unwrap());
        let requests = [
            vote(Vote::new(term + 1, own)),
            vote(Vote::new_committed(term + 1, other)),
            vote(Vote::new(i32::MAX as u64, other)),
            append(Vote::new_committed(term + 1, own), end, end, &[]),
            append(Vote::new_committed(term, other), end, end, &[]),
            append(next, (1, term + 1), end, &[]),
            append(next, end, (last.index + 50, term - 1), &[]),
            append(next, end, end, &entry(term - 1, EntryPayload::Blank)),
            append(next, end, end, &entry(term + 2, EntryPayload::Blank)),
            append(next, end, end, &entry(term + 1, no_voters)),
        ];
        for (request, body) in requests {
            let (cluster, directory) = (Some(config().cluster_id), Some(TopicId(node.voter.directory_id)));
            let header =
                Header { cluster, directory, request, sender: None, recovered_at: 0, origin: Default::default() };
            let response = quorum.receive(encode(&header, &body)).await;
            let (response, _) = decode::<Result<serde_json::Value, String>>(&response).unwrap();
            assert!(response.is_err() && !node.failure.has_failed(), "{header:?}: {response:?}");
        }
        assert_eq!((quorum.image(), node.vote().leader_id.term), (before, term));
    }
    network.expect_agreement(&A).await;
    network.finish().await;
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_with_later_entries_needs_later_offsets() {
    let network = Network::with_cluster(&A).await;
    let quorum = A.map(|name| network.node(name)).into_iter().find(|quorum| !quorum.is_active()).unwrap();
    let (node, image, time) = (&quorum.0.node, quorum.image(), TimestampMs(0));
    let (last, members) = (node.peers.log.state().last.unwrap(), node.members());
    let is_accepted = async |entries: u64, offsets: i64| {
        let last = log_id(last.index + entries, last.leader_id.term);
        let last_membership = StoredMembership::new(*members.log_id(), members.membership().clone());
        let meta = SnapshotMeta { last_log_id: Some(last), last_membership };
        let body = SnapshotWriter::write(&image, epoch_of(&last), time, &snapshot_header(&meta, time, None));
        let id = format!("{}-{}", image.position.offset.0 + offsets, epoch_of(&last));
        let request = Request::Snapshot { vote: node.vote().into(), id, position: 0, size: body.len() };
        let header =
            Header { directory: Some(TopicId(node.voter.directory_id)), sender: None, ..node.peers.header(request) };
        decode::<Result<Ballot, String>>(&quorum.receive(encode(&header, &body)).await).unwrap().0.is_ok()
    };
    assert!(is_accepted(1, 1).await);
    assert!(is_accepted(1, 1).await, "a leader may send a snapshot again");
    assert!(!is_accepted(2, 1).await);
    assert!(is_accepted(2, 2).await);
    network.finish().await;
}

#[tokio::test(start_paused = true)]
async fn a_request_commits_no_entry_of_a_later_one() {
    let network = Network::with_cluster(&A).await;
    let quorum = A.map(|name| network.node(name)).into_iter().find(|quorum| !quorum.is_active()).unwrap();
    let node = &quorum.0.node;
    let last = node.peers.log.state().last.unwrap();
    let later = |entries: u64| log_id(last.index + entries, last.leader_id.term);
    let append = async |previous: u64, committed: u64, entries: &[Entry]| {
        let (previous, committed) = (Some(later(previous).into()), Some(later(committed).into()));
        let request = Request::Append { vote: node.vote().into(), previous, committed, acknowledged: None };
        let header =
            Header { directory: Some(TopicId(node.voter.directory_id)), sender: None, ..node.peers.header(request) };
        let response = quorum.receive(encode(&header, &encode_entries(entries, &TermLeaders::default()))).await;
        decode::<Result<Appended, String>>(&response).unwrap().0.unwrap()
    };
    assert!(matches!(append(5, 5, &[]).await, Appended::Conflict));
    assert!(matches!(append(0, 5, &[]).await, Appended::Success(_)));
    let entry = Entry { log_id: later(1), payload: EntryPayload::Blank };
    assert!(matches!(append(0, 0, &[entry]).await, Appended::Success(_)));
    assert_eq!(node.raft.with_raft_state(|state| state.local_committed().copied()).await.unwrap(), Some(last));
    network.finish().await;
}

/// Passes messages on, but responds to those of elections and replication with a vote for this node.
struct FalseVotes(Arc<dyn Transport>, u64);

impl Transport for FalseVotes {
    fn send<'a>(&'a self, address: &'a str, message: Bytes) -> BoxFuture<'a, Result<Bytes, String>> {
        let later = |vote: Ballot| Vote::new_committed(Vote::from(vote).leader_id.term + 5, self.1).into();
        let response = match decode::<Header>(&message).unwrap().0.request {
            Request::Vote { vote, .. } if address == "a2:1" => {
                encode(&Ok::<_, String>(Voted { vote: later(vote), is_granted: false, last: None }), &[])
            }
            Request::Append { vote, .. } if address == "a2:1" => {
                encode(&Ok::<_, String>(Appended::HigherVote(later(vote))), &[])
            }
            _ => return self.0.send(address, message),
        };
        Box::pin(async { Ok(response) })
    }
}

#[tokio::test(start_paused = true)]
async fn a_response_with_an_unknown_vote_for_this_node_is_ignored() {
    let network = Network::new();
    let mut settings = network.settings("a1", &A);
    settings.transport = Some(Arc::new(FalseVotes(settings.transport.take().unwrap(), 1)));
    let founder = network.start("a1", settings).await;
    for name in &A[1..] {
        network.start(name, network.settings(name, &A)).await;
    }
    tokio::time::sleep(TIMEOUT * 5).await;
    assert!(!founder.0.node.failure.has_failed());
    network.expect_agreement(&["a1", "a3"]).await;
    network.finish().await;
}
