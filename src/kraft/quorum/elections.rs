//! The timers of the quorum: when the leader sends heartbeats or resigns, and when a follower starts an election. openraft decides who
//! wins, so a mistake here can delay an election but cannot lose data.
//!
//! Invariants:
//! * a voter starts an election only if a majority has no leader and would vote for it (pre-vote, as in KIP-996). A node that returns
//!   therefore does not disturb a healthy leader;
//! * a leader without a majority resigns;
//! * a quorum of one node has no timers.
//!
//! Choices:
//! * After detecting the loss of their leader, voters become candidates in a fixed order. They all detect the loss at
//!   almost the same time, and random pauses would be longer than the election.
//! * While pings report a controller's disk as slow, the quorum waits five times as long for that controller. That
//!   controller is running, and only waits for its syncs. An election would need syncs too.

use super::engine::{Engine, Membership, StoredMembership, Vote, vote_for};
use super::node::{Node, is_majority, is_voter};
use super::peers::messages::{Request, Status};
use futures_util::StreamExt;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use openraft::errors::Fatal;
use openraft::rt::WatchReceiver;
use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// A pause in a hand-over, in which the last messages of the leader arrive. Controllers with openraft 0.9 refuse votes for 1 ms after one.
const HAND_OVER_PAUSE: Duration = Duration::from_millis(2);
/// How long after the reported loss of a leader the voters elect in a fixed order, and how often they ask each other.
const SUCCESSION_TIME: Duration = Duration::from_millis(800);
const SUCCESSION_PAUSE: Duration = Duration::from_millis(10);
/// How long a voter waits for one that comes first in that order. It may be unable to lead.
const PRECEDENCE_TIME: Duration = Duration::from_millis(300);

impl Node {
    /// Leads or follows, and changes between both. Ends with openraft.
    pub(super) async fn run_elections(&self) {
        let (mut previous, mut failed_elections) = (self.vote(), 0);
        loop {
            let vote = self.vote();
            if vote.leader_id.voted_for == Some(self.id) {
                self.role.was_candidate.store(true, Ordering::Relaxed);
            }
            if std::mem::replace(&mut previous, vote) != vote {
                failed_elections = if vote.committed { 0 } else { failed_elections + 1 };
                *self.role.elected_at.lock() = self.has_won(vote).then(Instant::now);
            }
            self.publish_leader();
            self.role.changed.notify_waiters();
            let members = self.members();
            tokio::select! {
                biased;
                is_running = self.wait_for_change(vote, &members) => if !is_running { return },
                () = self.lead(vote, members.membership()), if self.has_won(vote) => {}
                () = self.follow(vote, members.membership(), failed_elections), if !self.has_won(vote) => {}
            }
        }
    }

    /// Waits for another vote or other members, and returns whether openraft still runs. Its metrics also change with each message of the
    /// leader, which must not restart the timers.
    async fn wait_for_change(&self, vote: Vote, members: &StoredMembership) -> bool {
        let mut metrics = self.raft.server_metrics();
        metrics.wait_until(|metrics| metrics.vote != vote || *metrics.membership_config != *members).await.is_ok()
    }

    async fn lead(&self, vote: Vote, members: &Membership) {
        let activation = async {
            let is_current_term = |epoch: i32| u64::try_from(epoch) == Ok(vote.leader_id.term);
            let _ = self.published.subscribe().wait_for(|image| is_current_term(image.position.epoch.0)).await;
            self.publish_leader();
            std::future::pending::<()>().await;
        };
        let heartbeats = async {
            while members.nodes().count() > 1 {
                // A resignation that was interrupted must be repeated: heartbeats would keep the others from electing a leader.
                // A transfer of the leadership has this one round to finish.
                let has_resigned = self.role.resigned_term.load(Ordering::Relaxed) >= vote.leader_id.term;
                sleep(self.peers.settings.heartbeat_interval()).await;
                let elected_at = *self.role.elected_at.lock();
                if !has_resigned && (self.has_majority(members) || self.is_recent(elected_at)) {
                    self.publish_leader();
                    // The majority may have been missing for a moment since the last round, which only the waiting tasks have seen.
                    self.role.changed.notify_waiters();
                    let _ = self.raft.trigger().heartbeat().await;
                } else {
                    self.resign(vote).await;
                }
            }
        };
        futures_util::future::join(activation, heartbeats).await;
    }

    async fn follow(&self, vote: Vote, members: &Membership, failed_elections: u32) {
        let settings = &self.peers.settings;
        if self.is_only_voter() {
            // The metrics show a vote only when it is on disk. So a leader's entries can appear before its vote, which restarts this.
            let is_newest = self.raft.with_raft_state(move |state| *state.vote_ref() == vote).await.unwrap_or(false);
            if is_newest && (failed_elections == 0 || vote.leader_id.voted_for != Some(self.id)) {
                let _ = self.start_election().await;
            }
            return std::future::pending().await;
        }
        if failed_elections > 0 {
            // An election is in progress. Slow disks and links need more time for it.
            sleep(settings.retry_pause() * (1 << failed_elections.min(5))).await;
        }
        for attempt in 0..u64::MAX {
            while let Some(time) = self.followed_at(vote).filter(|_| self.follows(vote)) {
                // A slow disk extends the timeout, but only as long as it is reported.
                let extension = Instant::now() + settings.retry_pause();
                let end = if self.is_recent(Some(time)) { time + settings.timeout } else { extension };
                let _ = timeout_at(end, self.wait_until(|| self.followed_at(vote).is_none())).await;
            }
            self.publish_leader();
            if self.is_first_successor(vote, members).await {
                let _ = self.start_election().await;
                sleep(settings.retry_pause()).await;
            }
            sleep(self.jitter(vote, attempt)).await;
            let has_leader = || self.follows(vote);
            if !has_leader() && self.may_lead(members) && self.wins_pre_vote(members).await && !has_leader() {
                let _ = self.start_election().await;
            }
            sleep(settings.retry_pause()).await;
        }
    }

    /// The pre-vote after a reported loss. It needs no random pause: the voter with the longest log and the lowest id goes first.
    async fn is_first_successor(&self, vote: Vote, members: &Membership) -> bool {
        let Some(lost_at) = self.role.lost_at.lock().filter(|_| vote.committed) else { return false };
        let is_survivor = |id: u64| id != self.id && Some(id) != vote.leader_id.voted_for && is_voter(members, id);
        while lost_at.elapsed() < SUCCESSION_TIME && !self.follows(vote) && self.may_lead(members) {
            let last = self.status().last;
            let requests = members.nodes().filter(|(id, _)| is_survivor(**id)).map(|(id, voter)| async move {
                let status = timeout(PRECEDENCE_TIME, self.peers.send::<Status>((*id, voter), Request::Status, &[]));
                status.await.ok()?.ok().filter(|status| !status.has_leader).map(|status| (*id, status.last))
            });
            let leaderless: Vec<_> = join_all(requests).await.into_iter().flatten().collect();
            let grants = |id| id == self.id || leaderless.iter().any(|(other, end)| *other == id && *end <= last);
            let has_precedence = leaderless.iter().all(|(id, end)| *end < last || (*end == last && *id > self.id));
            if is_majority(members, grants) && (has_precedence || lost_at.elapsed() >= PRECEDENCE_TIME) {
                return !self.follows(vote);
            }
            sleep(SUCCESSION_PAUSE).await;
        }
        false
    }

    async fn start_election(&self) -> Result<(), Fatal<Engine>> {
        const WITH_PRE_VOTE_OF_OPENRAFT: bool = false;
        self.raft.trigger().elect(WITH_PRE_VOTE_OF_OPENRAFT).await
    }

    fn may_lead(&self, members: &Membership) -> bool {
        self.has_vote(members)
            && !self.failure.has_failed()
            && !self.role.is_stopping.load(Ordering::Relaxed)
            && !self.role.has_stuck_disk.load(Ordering::Relaxed)
            && !self.peers.log.state().is_full
    }

    /// A pause that differs between the voters, so that they do not split the vote. A simulation can repeat it.
    fn jitter(&self, vote: Vote, attempt: u64) -> Duration {
        let seed = (self.voter.directory_id, vote.leader_id.term, attempt);
        let thousandths = BuildHasherDefault::<DefaultHasher>::default().hash_one(seed) % 1000;
        self.peers.settings.retry_pause() * thousandths as u32 / 1000
    }

    async fn wins_pre_vote(&self, members: &Membership) -> bool {
        let last = self.status().last;
        let others = members.nodes().filter(|(id, _)| **id != self.id && is_voter(members, **id));
        let mut responses = FuturesUnordered::new();
        for (id, voter) in others {
            responses.push(async move { (*id, self.peers.send::<Status>((*id, voter), Request::Status, &[]).await) });
        }
        let (mut granted, mut patience) = (BTreeSet::from([self.id]), self.peers.settings.timeout);
        while let Ok(Some((id, status))) = timeout(patience, responses.next()).await {
            match status {
                Ok(status) if !status.has_leader && status.last <= last => drop(granted.insert(id)),
                // This voter may agree in a moment, so do not wait long for one that is down.
                Ok(_) => patience = self.peers.settings.heartbeat_interval(),
                Err(_) => {}
            }
            if is_majority(members, |id| granted.contains(&id)) {
                return true;
            }
        }
        false
    }

    fn deactivate(&self, vote: Vote) {
        self.role.resigned_term.fetch_max(vote.leader_id.term, Ordering::Relaxed);
        self.publish_leader();
    }

    /// Ends the leadership. openraft can only pass it to a given node, so this node enters the next term without voting in it.
    async fn resign(&self, vote: Vote) {
        self.deactivate(vote);
        let beyond_the_log = super::store::batches::log_id(u64::MAX, vote.leader_id.term);
        sleep(HAND_OVER_PAUSE).await;
        let _ = self.request_vote(vote_for(vote.leader_id.term + 1, None), Some(beyond_the_log)).await;
    }

    /// If this node leads, lets the most complete follower lead instead. Returns when that is done, or has taken too long.
    pub(super) async fn transfer_leadership(&self) {
        let (vote, members) = (self.vote(), self.members());
        let (term, members) = (vote.leader_id.term, members.membership());
        let successor = || {
            let is_fit = |id: u64| id != self.id && is_voter(members, id) && self.is_responding(members, id);
            let fit = members.nodes().filter(|(id, _)| is_fit(**id));
            let progress = fit.map(|(id, voter)| ((*id, voter), self.peers.contact(voter, term)));
            progress.max_by_key(|(_, contact)| (contact.matched, contact.responded_at))
        };
        if !self.has_won(vote) || successor().is_none() {
            return;
        }
        self.deactivate(vote);
        let caught_up = async {
            let last = || self.peers.log.state().last.map(|last| last.index);
            while successor().is_some_and(|(_, contact)| contact.matched < last()) {
                sleep(HAND_OVER_PAUSE).await;
            }
        };
        let _ = timeout(self.peers.settings.heartbeat_interval(), caught_up).await;
        let successor = successor();
        let succession = async {
            self.resign(vote).await;
            if let Some((member, _)) = successor
                && self.peers.send::<()>(member, Request::Succeed { term }, &[]).await.is_ok()
            {
                // The successor may need the vote of this node.
                self.wait_until(|| self.leader().is_some()).await;
            }
        };
        let _ = timeout(self.peers.settings.timeout, succession).await;
    }

    /// Starts an election at the request of the leader of this term.
    pub(super) async fn succeed(&self, term: u64) -> Result<(), String> {
        sleep(HAND_OVER_PAUSE).await;
        if self.vote().leader_id.term != term || !self.may_lead(self.members().membership()) {
            return Err("this node cannot lead now".into());
        }
        self.start_election().await.map_err(|error| error.to_string())
    }
}
