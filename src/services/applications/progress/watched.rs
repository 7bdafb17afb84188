//! What the observations of one group add up to. It sends no request.
//!
//! Invariants:
//! * each time counts from one observation to a later one, so the truth is at least as long;
//! * a member that advances in any partition is busy, and its other partitions only wait, unless a member has timed out there;
//! * a partition without a commit raises no alarm by time alone, because its consumer may have started at the end.

use crate::applications::query::{ABANDONED_MS, IDLE_MS_MIN, Losses, Next, Wait};
use crate::client::Partition;
use crate::client::admin::{GroupLag, ONLY_MARKERS, PartitionLag, partition_key};
use crate::types::{Offset, TimestampMs};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::ops::Range;
use std::sync::Arc;

/// That of Java, librdkafka and kafka-python.
pub(super) const POLL_INTERVAL_MS_DEFAULT: u64 = 300_000;
/// A member that hangs leaves as its interval runs out. Its last commit and the observations can make that look so much earlier.
const EARLY_MS_MAX: u64 = 30_000;
/// It can also have worked for a while before without a commit, and some clients let their session expire instead of leaving.
const LATE_MS_MAX: u64 = 90_000;
/// A longer time between two observations counts only if the same member had the partition at both.
const UNOBSERVED_MS_MAX: u64 = 60_000;
/// How long a group is remembered without members or observations. Kubernetes waits up to five minutes between two starts.
const KEPT_MS: u64 = 600_000;

/// One sight of a group.
pub(super) struct Observation<'a> {
    pub(super) lag: &'a GroupLag,
    /// `None` if no partition needed it, or a request has failed.
    pub(super) look: Option<Look>,
    /// Whether the group has members, or has lately lost one.
    pub(super) is_active: bool,
    /// The members that the coordinator has lost so far, in all groups.
    pub(super) loss_count: u64,
    pub(super) now: TimestampMs,
}

/// What requests have shown about a group.
#[derive(Default)]
pub(super) struct Look {
    pub(super) is_stable: bool,
    /// Their ids.
    pub(super) members: HashSet<String>,
    pub(super) owners: HashMap<Partition, Arc<Owner>>,
    pub(super) unread: HashMap<Partition, Unread>,
}

/// The member that has a partition.
#[derive(Debug)]
pub(super) struct Owner {
    pub(super) id: String,
    pub(super) client_id: String,
    /// Its `max.poll.interval.ms`.
    pub(super) interval_ms: u64,
}

/// What lies between a commit and the end of its partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Unread {
    Unchecked,
    OnlyMarkers,
    Found(Next),
}

#[derive(Debug, Default)]
pub(super) struct Watched {
    /// All commits at the last observation.
    commits: HashMap<Partition, Commit>,
    positions: BTreeMap<Partition, Position>,
    has_members: bool,
    /// Their ids at the last [`Look`].
    members: HashSet<String>,
    observed_at: i64,
    active_at: i64,
}

#[derive(Clone, Copy, Debug)]
struct Commit {
    offset: i64,
    /// The first observation with this offset.
    since: i64,
}

/// A partition with uncommitted records, since its commit has last changed.
#[derive(Debug)]
struct Position {
    committed: Option<i64>,
    /// The uncommitted offsets at `since`.
    offsets: Range<i64>,
    /// Their number at the last observation.
    records: i64,
    unread: Unread,
    since: i64,
    /// The last observation with a [`Look`].
    seen_at: i64,
    loss_count: u64,
    /// The member that has the partition, or had it last.
    owner: Option<Arc<Owner>>,
    has_left: bool,
    /// When a commit of that member has last changed, also before these records came.
    owner_committed_at: Option<i64>,
    /// The partition in which that member has last advanced meanwhile.
    advancing: Option<Partition>,
    idle: Idle,
}

/// What has happened since a member that had the partition has last advanced anywhere.
#[derive(Debug, Default)]
struct Idle {
    /// The time with members. After one has timed out, also that without any.
    ms: u64,
    /// The part of it with the present member.
    owned_ms: u64,
    departures: usize,
    /// Whether a member has left as its interval ran out.
    has_timed_out: bool,
}

impl Look {
    /// A group keeps the commits of topics that it no longer reads. During a rebalance, the assignment is unknown.
    pub(super) fn may_read(&self, partition: &Partition) -> bool {
        !self.is_stable || self.owners.contains_key(partition)
    }
}

impl Watched {
    pub(super) fn has_uncommitted_records(&self) -> bool {
        !self.positions.is_empty()
    }

    /// A member that hangs leaves its group for good, so that is remembered until the group counts as abandoned.
    pub(super) fn is_kept(&self, now: TimestampMs) -> bool {
        let has_timed_out = self.positions.values().any(|position| position.idle.has_timed_out);
        let absence_ms_max = if has_timed_out { ABANDONED_MS } else { KEPT_MS };
        between(self.observed_at, now.0) < KEPT_MS && between(self.active_at, now.0) <= absence_ms_max
    }

    /// The ranges whose content the next observation must find out. `None` if no partition waits, so that it needs no [`Look`].
    pub(super) fn unchecked(&self, lag: &GroupLag) -> Option<BTreeMap<Partition, Range<i64>>> {
        let lags = by_partition(lag);
        let mut waiting = Vec::from_iter(self.positions.iter());
        waiting.retain(|(name, at)| at.unread != Unread::OnlyMarkers && at.holds(lags.get(*name).copied()));
        let unchecked = waiting.iter().filter(|(_, at)| at.unread != Unread::Found(Next::Record));
        (!waiting.is_empty()).then(|| unchecked.map(|(name, at)| ((*name).clone(), at.offsets.clone())).collect())
    }

    pub(super) fn add(&mut self, observation: &Observation<'_>) {
        let Observation { lag, look, now, .. } = observation;
        // The observations of the console and of a command can overtake each other.
        if now.0 < self.observed_at {
            return;
        }
        let lags = by_partition(lag);
        let owner_of = |name: &Partition| Some(look.as_ref()?.owners.get(name)?.id.as_str());
        let (mut commits, mut advanced_by, mut committed_at) = (HashMap::new(), HashMap::new(), HashMap::new());
        for (name, offset) in lags.iter().filter_map(|(name, lag)| Some((name, lag.committed?.0))) {
            let known = self.commits.get(name).copied().filter(|known| known.offset == offset);
            advanced_by.extend(known.is_none().then(|| (owner_of(name), name)));
            let commit = known.unwrap_or(Commit { offset, since: now.0 });
            let latest = committed_at.entry(owner_of(name)).or_insert(commit.since);
            *latest = commit.since.max(*latest);
            commits.insert(name.clone(), commit);
        }
        look.iter().for_each(|look| self.mark_timeouts(look));
        self.positions.retain(|name, position| {
            position.holds(lags.get(name).copied()) && look.as_ref().is_none_or(|look| look.may_read(name))
        });
        let has_newcomer = look.as_ref().is_some_and(|look| !look.members.is_subset(&self.members));
        for (name, position) in &mut self.positions {
            look.iter().for_each(|look| position.add_look(name, look, now.0));
            // Without a commit, a restart looks like a timeout. Only a restart brings a new member, so the first one is excused.
            if has_newcomer && position.committed.is_none() && position.idle.departures < 2 {
                position.idle.has_timed_out = false;
            }
            let owner = owner_of(name);
            if owner.is_some() {
                position.owner_committed_at = committed_at.get(&owner).copied();
            }
            // Where the assignment is unknown, any commit may be that of its member.
            let any = || advanced_by.values().next().filter(|_| owner.is_none());
            if let Some(advanced) = advanced_by.get(&owner).or_else(any) {
                position.advancing = owner.map(|_| (*advanced).clone());
                // The successor of a member that hung works elsewhere until it reaches the same record.
                if !position.idle.has_timed_out {
                    position.idle = Idle::default();
                }
            }
            position.records = lags.get(name).and_then(|lag| lag.records()).unwrap_or(position.records);
        }
        for (name, lag) in lags.iter().filter(|_| observation.is_active) {
            if !self.positions.contains_key(name) {
                self.positions.extend(Position::new(lag, observation).map(|position| (name.clone(), position)));
            }
        }
        self.commits = commits;
        look.iter().for_each(|look| self.members.clone_from(&look.members));
        self.has_members = lag.members > 0;
        self.observed_at = now.0;
        self.active_at = if observation.is_active { now.0 } else { self.active_at };
    }

    /// A member that has timed out has held up all its partitions, also those whose records came later. The description of a group omits
    /// the partitions that a member has failed to give up, so those without a member count too.
    fn mark_timeouts(&mut self, look: &Look) {
        let timed_out = self.positions.values().filter(|position| position.is_deserted(look) && position.has_run_out());
        let ids = HashSet::<_>::from_iter(timed_out.filter_map(|position| Some(position.owner.as_ref()?.id.clone())));
        for position in self.positions.values_mut().filter(|_| !ids.is_empty()) {
            position.idle.has_timed_out |= position.owner.as_ref().is_none_or(|owner| ids.contains(&owner.id));
        }
    }

    /// `losses` gives the members that were lost after the coordinator had counted so many, if they are enough for an alarm.
    pub(super) fn waits(&self, losses: impl Fn(u64) -> Option<Losses>) -> Vec<Wait> {
        let wait = |(partition, at): (&Partition, &Position)| {
            let Unread::Found(next) = at.unread else { return None };
            let losses = losses(at.loss_count).filter(|_| next == Next::Record);
            (self.has_members || at.idle.has_timed_out || losses.is_some()).then(|| Wait {
                partition: partition.clone(),
                committed: at.committed,
                records: at.records,
                for_ms: between(at.since, at.seen_at),
                next,
                client_id: at.owner.as_ref().map(|owner| owner.client_id.clone()),
                has_left: at.has_left,
                advancing: at.advancing.clone(),
                idle_ms: at.idle.ms,
                is_overdue: at.is_overdue(next),
                losses,
            })
        };
        self.positions.iter().filter_map(wait).collect()
    }
}

impl Position {
    /// `None` if there is nothing to commit.
    fn new(lag: &PartitionLag, observation: &Observation<'_>) -> Option<Position> {
        let unread = lag.unread().filter(|_| lag.unread_since != Some(ONLY_MARKERS))?;
        Some(Position {
            committed: lag.committed.map(|offset| offset.0),
            offsets: unread.start.0..unread.end.0,
            records: lag.records()?,
            unread: Unread::Unchecked,
            since: observation.now.0,
            seen_at: observation.now.0,
            loss_count: observation.loss_count,
            owner: None,
            has_left: false,
            owner_committed_at: None,
            advancing: None,
            idle: Idle::default(),
        })
    }

    /// Whether the same records are still uncommitted. The lag lacks a partition that has neither a commit nor a member.
    fn holds(&self, lag: Option<&PartitionLag>) -> bool {
        let Some(lag) = lag else { return self.committed.is_none() };
        let is_same = |unread: Range<Offset>| self.unread != Unread::OnlyMarkers || unread.end.0 == self.offsets.end;
        lag.committed.map(|offset| offset.0) == self.committed && lag.unread().is_some_and(is_same)
    }

    fn add_look(&mut self, name: &Partition, look: &Look, now: i64) {
        let elapsed_ms = between(std::mem::replace(&mut self.seen_at, now), now);
        let unread = look.unread.get(name).copied().unwrap_or(self.unread);
        // The records of a transaction become readable only with its end.
        if ![Unread::Unchecked, unread].contains(&std::mem::replace(&mut self.unread, unread)) {
            (self.since, self.idle) = (now, Idle::default());
            return;
        }
        let is_first = self.owner.is_none();
        let stays = self.owner.as_ref().is_some_and(|owner| look.members.contains(&owner.id));
        if self.is_deserted(look) {
            self.has_left = true;
            self.idle.departures += 1;
        }
        let new = look.owners.get(name).filter(|new| self.owner.as_ref().is_none_or(|owner| owner.id != new.id));
        // At the first look, the member is taken to have had the partition since the observation before.
        let is_owned = if new.is_some() { is_first } else { stays };
        if is_owned || self.idle.has_timed_out || (!look.members.is_empty() && elapsed_ms <= UNOBSERVED_MS_MAX) {
            self.idle.ms += elapsed_ms;
        }
        self.idle.owned_ms = if is_owned { self.idle.owned_ms + elapsed_ms } else { 0 };
        if let Some(new) = look.owners.get(name) {
            self.advancing.take_if(|_| !is_owned);
            (self.owner, self.has_left) = (Some(new.clone()), false);
        }
        // A later member that stays without a commit has started at the end.
        self.idle.has_timed_out &= self.committed.is_some() || self.idle.owned_ms <= self.interval_ms() + LATE_MS_MAX;
    }

    /// Whether its member has left since the last look.
    fn is_deserted(&self, look: &Look) -> bool {
        !self.has_left && self.owner.as_ref().is_some_and(|owner| !look.members.contains(&owner.id))
    }

    /// Whether its member has been without progress for about its interval. The hang may have begun before these records came.
    fn has_run_out(&self) -> bool {
        let (interval_ms, owned_ms) = (self.interval_ms(), self.idle.owned_ms);
        let about_interval = interval_ms - EARLY_MS_MAX.min(interval_ms / 2)..=interval_ms + LATE_MS_MAX;
        let quiet_ms = self.owner_committed_at.map(|at| between(at, self.seen_at));
        about_interval.contains(&owned_ms)
            || (self.committed.is_some()
                && (owned_ms > interval_ms || quiet_ms.is_some_and(|quiet_ms| about_interval.contains(&quiet_ms))))
    }

    fn interval_ms(&self) -> u64 {
        self.owner.as_ref().map_or(POLL_INTERVAL_MS_DEFAULT, |owner| owner.interval_ms)
    }

    /// A healthy member may take its whole interval for one poll, and its successor after a restart takes it again.
    fn is_overdue(&self, next: Next) -> bool {
        let Idle { ms, owned_ms, departures, has_timed_out } = self.idle;
        let limit_ms = self.interval_ms().max(IDLE_MS_MIN);
        match next {
            Next::Transaction { .. } => between(self.since, self.seen_at) >= limit_ms,
            Next::Record if has_timed_out => ms >= limit_ms,
            Next::Record => self.committed.is_some() && (owned_ms >= limit_ms || (departures >= 2 && ms >= limit_ms)),
        }
    }
}

fn by_partition(lag: &GroupLag) -> HashMap<Partition, &PartitionLag> {
    lag.partitions.iter().map(|lag| (partition_key(&lag.partition), lag)).collect()
}

fn between(earlier_ms: i64, later_ms: i64) -> u64 {
    u64::try_from(later_ms.saturating_sub(earlier_ms)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::{GroupKind, PartitionIndex, TopicName, TopicPartition};

    /// A group that reads two partitions with 1,000 records each, and is observed every ten seconds.
    #[derive(Default)]
    struct Group {
        watched: Watched,
        commits: [Option<i64>; 2],
        ends: [i64; 2],
        owners: [Option<&'static str>; 2],
        seconds: i64,
    }

    impl Group {
        fn new(commit: Option<i64>, owners: [&'static str; 2]) -> Group {
            let mut group =
                Group { commits: [commit; 2], ends: [1000; 2], owners: owners.map(Some), ..Group::default() };
            group.observe();
            group
        }

        fn observe(&mut self) {
            let now = TimestampMs(self.seconds * 1000);
            let mut look = Look { is_stable: self.owners != [None; 2], ..Look::default() };
            let mut partitions = Vec::new();
            for (index, (commit, owner)) in (0..).zip(self.commits.into_iter().zip(self.owners)) {
                let name = TopicPartition { topic: TopicName::new("t").unwrap(), partition: PartitionIndex(index) };
                let lag = PartitionLag::new(name, commit.map(Offset));
                let lag = PartitionLag { start: Some(Offset(0)), end: Some(Offset(self.ends[index as usize])), ..lag };
                partitions.extend((commit.is_some() || owner.is_some()).then_some(lag));
                look.unread.insert(("t".into(), index), Unread::Found(Next::Record));
                let Some(id) = owner else { continue };
                let owner = Owner { id: id.into(), client_id: id.into(), interval_ms: POLL_INTERVAL_MS_DEFAULT };
                look.owners.insert(("t".into(), index), Arc::new(owner));
                look.members.insert(id.into());
            }
            let members = look.members.len();
            let lag = GroupLag {
                id: "g".into(),
                kind: GroupKind::Classic,
                state: String::new(),
                members,
                partitions,
                may_lack_partitions: false,
            };
            if !self.watched.is_kept(now) {
                self.watched = Watched::default();
            }
            let look = self.watched.unchecked(&lag).map(|_| look);
            self.watched.add(&Observation { lag: &lag, look, is_active: members > 0, loss_count: 0, now });
        }

        /// The partitions that are overdue after so many further seconds.
        fn after(&mut self, seconds: i64) -> Vec<i32> {
            for _ in 0..seconds / 10 {
                self.seconds += 10;
                self.observe();
            }
            let waits = self.watched.waits(|_| None);
            waits.into_iter().filter(|wait| wait.is_overdue).map(|wait| wait.partition.1).collect()
        }
    }

    const NONE: [i32; 0] = [];

    #[test]
    fn a_member_that_advances_anywhere_is_busy_but_covers_for_no_other() {
        for (owners, overdue) in [(["a", "a"], &NONE[..]), (["a", "b"], &[1])] {
            let mut group = Group::new(Some(0), owners);
            for commit in 1..10 {
                group.commits[0] = Some(commit);
                group.after(100);
            }
            assert_eq!(group.after(0), overdue);
        }
    }

    #[test]
    fn a_partition_that_has_waited_for_a_busy_member_gives_the_next_one_its_whole_interval() {
        let mut group = Group::new(Some(0), ["a", "a"]);
        for commit in 1..10 {
            group.commits[0] = Some(commit);
            group.after(100);
        }
        (group.commits[0], group.owners[1]) = (Some(1000), Some("b"));
        assert_eq!([group.after(290), group.after(20)], [vec![], vec![1]]);
    }

    #[test]
    fn a_member_that_hangs_is_overdue_after_its_interval_also_if_it_has_left_just_before() {
        for commit in [Some(5), None] {
            let mut group = Group::new(commit, ["a", "a"]);
            assert_eq!(group.after(280), NONE);
            group.owners = [None; 2];
            assert_eq!([group.after(10), group.after(20), group.after(7200)], [vec![], vec![0, 1], vec![0, 1]]);
            group.commits = [Some(6); 2];
            assert_eq!(group.after(10), NONE);
        }
    }

    #[test]
    fn a_successor_that_advances_elsewhere_does_not_end_the_alarm() {
        let mut group = Group::new(Some(0), ["a", "b"]);
        for commit in 1..=29 {
            group.commits[0] = Some(commit);
            group.after(10);
        }
        (group.commits[0], group.owners[1]) = (Some(1000), Some("a"));
        assert_eq!(group.after(20), [1]);
    }

    #[test]
    fn a_member_that_times_out_has_also_held_up_a_partition_whose_records_came_later() {
        let mut group = Group::new(Some(0), ["a", "a"]);
        group.commits[1] = Some(1000);
        group.after(10);
        group.after(50);
        group.ends[1] = 1001;
        group.after(240);
        (group.commits[0], group.owners) = (Some(1), [Some("b"); 2]);
        assert_eq!(group.after(80), [1]);
    }

    #[test]
    fn a_member_that_hangs_after_its_last_commit_is_overdue_once_later_records_have_waited() {
        let mut group = Group::new(Some(999), ["a", "a"]);
        group.commits = [Some(1000); 2];
        group.after(100);
        group.ends[1] = 1001;
        group.after(190);
        group.owners = [None; 2];
        assert_eq!([group.after(100), group.after(30)], [vec![], vec![1]]);
    }

    #[test]
    fn a_member_without_a_commit_that_stays_or_leaves_at_another_time_may_have_started_at_the_end() {
        for stay in [200, 400, 4000] {
            let mut group = Group::new(None, ["a", "a"]);
            assert_eq!(group.after(stay), NONE);
            group.owners = [None; 2];
            assert_eq!(group.after(400), NONE);
        }
    }

    #[test]
    fn a_member_without_a_commit_may_be_restarted_once_as_its_interval_runs_out() {
        let mut group = Group::new(None, ["a", "a"]);
        group.after(310);
        group.owners = [Some("b"); 2];
        assert_eq!([group.after(10), group.after(290)], [NONE, NONE]);
        group.owners = [Some("c"); 2];
        assert_eq!(group.after(10), [0, 1]);
    }

    #[test]
    fn one_restart_during_a_slow_poll_raises_nothing_but_the_second_does() {
        let mut group = Group::new(Some(0), ["a", "a"]);
        group.after(200);
        group.owners = [Some("b"); 2];
        assert_eq!(group.after(250), NONE);
        group.owners = [Some("c"); 2];
        assert_eq!(group.after(10), [0, 1]);
    }

    #[test]
    fn a_group_that_was_stopped_on_purpose_raises_nothing() {
        let mut group = Group::new(Some(0), ["a", "a"]);
        group.after(100);
        group.owners = [None; 2];
        assert_eq!(group.after(500), NONE);
        group.owners = [Some("b"); 2];
        assert_eq!(group.after(250), NONE);
    }
}
