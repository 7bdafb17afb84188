//! What has lately happened in groups and is not in their log: why members left, and where the first commits were.
//!
//! Invariants:
//! * the memory is bounded: each list drops its oldest entry, and has hashes instead of long names where it can;
//! * no other lock is taken under its lock.

use super::modern::HeartbeatAction;
use crate::types::text::duration;
use crate::types::{GroupId, MemberId, Offset, QUOTED_BYTES_MAX, TopicPartition, shortened};
use parking_lot::Mutex;
use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};
use std::hash::{BuildHasher, RandomState};
use std::time::Duration;
use tokio::time::Instant;

const ENTRIES_MAX: usize = 4096;
/// Several rounds of a member that exceeds the default of `max.poll.interval.ms`.
const WINDOW: Duration = Duration::from_secs(30 * 60);
/// With fewer rounds in the window, a group does not rebalance again and again.
const ROUNDS_MIN: usize = 3;
/// A loop is over after three times its longest pause, within these bounds. Kubernetes doubles the pause before each start.
const QUIET_MIN: Duration = Duration::from_secs(60);
const QUIET_MAX: Duration = Duration::from_secs(10 * 60);
/// A member that leaves sooner may have failed. So may a job that has finished, so more rounds are needed, and in a shorter time.
const BRIEF_STAY: Duration = Duration::from_secs(20);
const BRIEF_ROUNDS_MIN: usize = 6;
const BRIEF_WINDOW: Duration = Duration::from_secs(2 * 60);
/// A member that exceeds its interval at once has had its first records within this time.
const FIRST_POLL_MAX: Duration = Duration::from_secs(60);
const FIRST_COMMITS_KEPT: Duration = Duration::from_secs(24 * 3600);

/// A member that joins.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Joiner<'a> {
    pub(crate) client_id: &'a str,
    pub(crate) rebalance_timeout: Duration,
    pub(crate) is_new: bool,
}

/// Why a member is no longer in its group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Departure {
    /// It has left, perhaps with a reason (KIP-800).
    Left(Option<String>),
    SessionTimeout,
    /// It has not done its part of a rebalance in time.
    RebalanceTimeout,
    /// It is static, and a new process has taken its place.
    Restarted,
}

/// A group that keeps losing members which then join again.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RebalanceLoop {
    /// How often that has happened.
    pub rounds: usize,
    /// The time since the first round.
    pub time: Duration,
    pub last: LostMember,
}

/// A member that may not have ended on purpose.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostMember {
    pub client_id: Box<str>,
    /// What it did, as the rest of a sentence.
    pub reason: String,
}

/// A member that has crashed, has exceeded its interval, or has left soon after joining.
#[derive(Clone, Debug)]
pub struct Loss {
    /// The [count](crate::GroupCoordinator::loss_count) that includes it.
    pub number: u64,
    /// Whether it has left soon after joining, as a short job does too.
    pub is_brief: bool,
    pub member: LostMember,
}

/// The first commit of a group in a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FirstCommit {
    pub offset: Offset,
    /// The records before it if it was at the end, and otherwise 0; `None` if this broker has no replica in sync.
    pub records: Option<i64>,
}

#[derive(Debug, Default)]
pub(crate) struct History {
    hasher: RandomState,
    recent: Mutex<Recent>,
}

#[derive(Debug, Default)]
struct Recent {
    joins: Entries<Join>,
    rounds: Entries<Round>,
    /// Those whose member has left after a brief stay.
    brief_rounds: Entries<Round>,
    round_count: u64,
    first_commits: Entries<(TopicPartition, FirstCommit)>,
}

/// The hash of a group, a time, and what happened then. The oldest comes first.
type Entries<T> = VecDeque<(u64, Instant, T)>;

#[derive(Debug)]
struct Join {
    member: u64,
    /// Whether the member is new. One of a classic group joins again in each rebalance.
    is_first: bool,
    client_id: Box<str>,
    /// The member's `max.poll.interval.ms`.
    rebalance_timeout: Duration,
}

#[derive(Debug)]
struct Round {
    group: GroupId,
    number: u64,
    /// Whether the member has left without a reason long after its first interval, as some clients do at each ordinary stop.
    may_have_closed: bool,
    member: LostMember,
}

impl History {
    pub(crate) fn record_join(&self, group: &GroupId, member: &MemberId, joiner: Joiner<'_>) {
        let Joiner { client_id, rebalance_timeout, is_new } = joiner;
        let client_id = shortened(client_id, QUOTED_BYTES_MAX).into();
        let join = Join { member: self.hasher.hash_one(member), is_first: is_new, client_id, rebalance_timeout };
        push(&mut self.recent.lock().joins, self.hasher.hash_one(group), join);
    }

    /// Counts a round, unless the member has just stopped, as in a deployment or at the end of a job.
    pub(crate) fn record_departure(&self, id: &GroupId, member: &MemberId, departure: &Departure) {
        let (group, member) = (self.hasher.hash_one(id), self.hasher.hash_one(member));
        let Recent { joins, rounds, brief_rounds, round_count, .. } = &mut *self.recent.lock();
        let Some((joined_at, join)) = within(joins, group, WINDOW).rfind(|(_, join)| join.member == member) else {
            return;
        };
        let first = within(joins, group, BRIEF_STAY).find(|(_, join)| join.member == member && join.is_first);
        let explained = explain(departure, joined_at.elapsed(), join.rebalance_timeout);
        let is_late = joined_at.elapsed() > join.rebalance_timeout + FIRST_POLL_MAX;
        let may_have_closed = is_late && *departure == Departure::Left(None);
        let (rounds, reason) = match (explained, first) {
            (Some(reason), _) => (rounds, reason),
            (None, Some((at, _))) => {
                let verb = if *departure == Departure::Restarted { "was restarted" } else { "left" };
                (brief_rounds, format!("{verb} {} after it had joined", duration(at.elapsed())))
            }
            (None, None) => return,
        };
        // Members that were lost together cause one round.
        if within(rounds, group, WINDOW).next_back().is_none_or(|(at, _)| at <= joined_at) {
            let member = LostMember { client_id: join.client_id.clone(), reason };
            *round_count += 1;
            push(rounds, group, Round { group: id.clone(), number: *round_count, may_have_closed, member });
        }
    }

    /// Records a member of the newer protocols that joins or leaves. One that joins states its rebalance timeout.
    pub(crate) fn record_heartbeat(
        &self,
        group: &GroupId,
        member: &MemberId,
        action: HeartbeatAction,
        (client_id, rebalance_timeout): (&str, Option<Duration>),
    ) {
        match action {
            HeartbeatAction::Join => {
                let rebalance_timeout = rebalance_timeout.unwrap_or_default();
                self.record_join(group, member, Joiner { client_id, rebalance_timeout, is_new: true });
            }
            HeartbeatAction::Leave => self.record_departure(group, member, &Departure::Left(None)),
            HeartbeatAction::Stay(_) | HeartbeatAction::LeaveForNow => {}
        }
    }

    pub(crate) fn record_first_commit(&self, group: &GroupId, partition: TopicPartition, commit: FirstCommit) {
        push(&mut self.recent.lock().first_commits, self.hasher.hash_one(group), (partition, commit));
    }

    pub(crate) fn rebalance_loop(&self, group: &GroupId) -> Option<RebalanceLoop> {
        let (recent, group) = (self.recent.lock(), self.hasher.hash_one(group));
        let find = |rounds: &Entries<Round>, window, rounds_min| {
            let rounds = Vec::from_iter(within(rounds, group, window));
            let (at, last) = rounds.last()?;
            let longest_pause = rounds.windows(2).map(|pair| pair[1].0 - pair[0].0).max()?;
            (rounds.len() >= rounds_min && at.elapsed() < (3 * longest_pause).clamp(QUIET_MIN, QUIET_MAX))
                .then(|| RebalanceLoop { rounds: rounds.len(), time: rounds[0].0.elapsed(), last: last.member.clone() })
        };
        find(&recent.rounds, WINDOW, ROUNDS_MIN).or_else(|| find(&recent.brief_rounds, BRIEF_WINDOW, BRIEF_ROUNDS_MIN))
    }

    pub(crate) fn loss_count(&self) -> u64 {
        self.recent.lock().round_count
    }

    pub(crate) fn losses(&self, group: &GroupId) -> Vec<Loss> {
        let (recent, group) = (self.recent.lock(), self.hasher.hash_one(group));
        let mut losses = Vec::new();
        for (rounds, is_brief) in [(&recent.rounds, false), (&recent.brief_rounds, true)] {
            let rounds = within(rounds, group, WINDOW).filter(|(_, round)| !round.may_have_closed);
            losses.extend(rounds.map(|(_, one)| Loss { number: one.number, is_brief, member: one.member.clone() }));
        }
        losses.sort_by_key(|loss| loss.number);
        losses
    }

    pub(crate) fn groups_with_losses(&self) -> HashSet<GroupId> {
        let recent = self.recent.lock();
        let rounds = recent.rounds.iter().chain(&recent.brief_rounds).filter(|(_, at, _)| at.elapsed() < QUIET_MIN);
        rounds.map(|(_, _, round)| round.group.clone()).collect()
    }

    /// The member that was lost last, unless another one has joined since.
    pub(crate) fn lost_member(&self, group: &GroupId) -> Option<LostMember> {
        let (recent, group) = (self.recent.lock(), self.hasher.hash_one(group));
        let (lost_at, round) = within(&recent.rounds, group, WINDOW).next_back()?;
        within(&recent.joins, group, WINDOW).all(|(at, _)| at <= lost_at).then(|| round.member.clone())
    }

    /// A commit that was refused is replaced by the next one.
    pub(crate) fn first_commits(&self, groups: &[GroupId]) -> Vec<BTreeMap<TopicPartition, FirstCommit>> {
        let positions = HashMap::<_, _>::from_iter(groups.iter().map(|group| self.hasher.hash_one(group)).zip(0..));
        let mut found = vec![BTreeMap::new(); groups.len()];
        for (group, at, (partition, commit)) in &self.recent.lock().first_commits {
            if let Some(position) = positions.get(group).filter(|_| at.elapsed() < FIRST_COMMITS_KEPT) {
                found[*position].insert(partition.clone(), commit.clone());
            }
        }
        found
    }
}

/// `None` if nothing points to a fault.
fn explain(departure: &Departure, stay: Duration, rebalance_timeout: Duration) -> Option<String> {
    let limit = format!("max.poll.interval.ms ({})", duration(rebalance_timeout));
    Some(match departure {
        Departure::Left(Some(reason)) if reason.contains("poll") => format!("left, because it exceeded {limit}"),
        // A client starts that timer a moment before its join is complete.
        Departure::Left(None) if stay >= rebalance_timeout.mul_f32(0.9) => {
            format!("left without a reason, as clients do that close or exceed {limit}")
        }
        Departure::Left(_) | Departure::Restarted => return None,
        Departure::SessionTimeout => "sent no heartbeat within session.timeout.ms, as after a crash".into(),
        Departure::RebalanceTimeout => format!("did not take part in a rebalance within {limit}"),
    })
}

fn within<T>(entries: &Entries<T>, group: u64, time: Duration) -> impl DoubleEndedIterator<Item = (Instant, &T)> {
    let recent = entries.iter().filter(move |(own, at, _)| *own == group && at.elapsed() < time);
    recent.map(|(_, at, entry)| (*at, entry))
}

fn push<T>(entries: &mut Entries<T>, group: u64, entry: T) {
    if entries.len() == ENTRIES_MAX {
        entries.pop_front();
    }
    entries.push_back((group, Instant::now(), entry));
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    const MINUTE: Duration = Duration::from_secs(60);
    const NEW: Joiner<'_> = Joiner { client_id: "app", rebalance_timeout: Duration::from_secs(300), is_new: true };

    /// The loop after these rounds, in each of which three members join and depart together.
    async fn after(rounds: usize, stay: Duration, departure: Departure) -> Option<RebalanceLoop> {
        let (history, group) = (History::default(), GroupId::from("g"));
        for round in 0..rounds {
            let members = ["a", "b", "c"].map(|name| MemberId::from(format!("{name}{round}").as_str()));
            members.iter().for_each(|member| history.record_join(&group, member, NEW));
            advance(stay).await;
            members.iter().for_each(|member| history.record_departure(&group, member, &departure));
        }
        let found = history.rebalance_loop(&group);
        advance((3 * stay).clamp(QUIET_MIN, QUIET_MAX)).await;
        assert_eq!(history.rebalance_loop(&group), None);
        found
    }

    #[tokio::test(start_paused = true)]
    async fn three_rounds_are_a_loop() {
        let said = Departure::Left(Some("consumer poll timeout has expired.".into()));
        for departure in [said, Departure::Left(None), Departure::RebalanceTimeout] {
            assert_eq!(after(2, 5 * MINUTE, departure.clone()).await, None);
            let found = after(3, 5 * MINUTE, departure).await.unwrap();
            assert!(found.rounds == 3 && found.last.reason.ends_with("max.poll.interval.ms (5 min)"), "{found:?}");
        }
        assert!(after(3, MINUTE, Departure::SessionTimeout).await.unwrap().last.reason.contains("session.timeout.ms"));
    }

    #[tokio::test(start_paused = true)]
    async fn members_that_leave_at_once_are_a_loop_after_six_rounds() {
        let stay = Duration::from_secs(5);
        assert_eq!(after(5, stay, Departure::Left(None)).await, None);
        let found = after(6, stay, Departure::Left(None)).await.unwrap();
        assert_eq!((found.rounds, found.last.reason.as_str()), (6, "left 5.0 s after it had joined"));
    }

    #[tokio::test(start_paused = true)]
    async fn a_rolling_deployment_is_no_loop_although_all_members_join_again_at_each_step() {
        let (history, group) = (History::default(), GroupId::from("g"));
        let members = Vec::from_iter((0..20).map(|number| MemberId::from(number.to_string().as_str())));
        for step in 0..10 {
            history.record_departure(&group, &members[step], &Departure::Left(None));
            advance(Duration::from_secs(1)).await;
            for member in &members[step + 1..step + 10] {
                history.record_join(&group, member, Joiner { is_new: false, ..NEW });
            }
            history.record_join(&group, &members[step + 10], NEW);
            advance(Duration::from_secs(1)).await;
            assert_eq!(history.rebalance_loop(&group), None);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn jobs_and_deployments_are_no_loop() {
        assert_eq!(after(9, MINUTE, Departure::Left(None)).await, None);
        assert_eq!(after(9, 6 * MINUTE, Departure::Left(Some("the consumer is being closed".into()))).await, None);
        assert_eq!(after(9, WINDOW, Departure::Left(None)).await, None);
    }
}
