//! The diagnosis of a group.
//!
//! Invariant: a fact states only what the brokers know. They cannot know what a consumer has read, only what it has committed.

use super::{Facts, Remark, Weight};
use crate::client::Partition;
use crate::client::admin::{Member, ONLY_MARKERS, PartitionLag, partition_key};
use crate::types::text::{counted, duration, list, name};
use crate::types::{GroupKind, Offset, most_similar};
use crate::wire::dead_letter_headers::REDRIVE_GROUP;
use klamm_services::applications::query::{LostMember, Next, STUCK_MS, Stall};
use std::collections::{BTreeSet, HashMap, HashSet};
use std::time::Duration;

/// Transactions that end sooner are part of ordinary work.
const TRANSACTION_MS_MIN: u64 = 10_000;
/// The topics or members that a remark names.
const NAMED_MAX: usize = 3;

/// The remarks about a group, the most important first.
pub fn diagnose(facts: &Facts<'_>) -> Vec<Remark> {
    if facts.group.kind == GroupKind::Share {
        return Vec::new();
    }
    if facts.group.id.as_str() == REDRIVE_GROUP {
        let fact = "records which dead letters were sent back by a redrive";
        let advice = "It needs no consumers. Its lag is the most that the next redrive can send.";
        return vec![remark(Weight::Summary, fact, advice)];
    }
    if let Some(obstacle) = &facts.group.obstacle {
        return vec![remark(Weight::Warning, format!("is not ready: {}", obstacle.trim_end_matches('.')), "")];
    }
    let partitions = facts.lag.partitions.iter().map(|lag| (partition_key(&lag.partition), lag)).collect();
    let assigned = facts.group.members.iter().flat_map(|member| &member.partitions).map(partition_key).collect();
    let case = Case { facts, partitions, assigned };
    let causes = [case.without_progress(), case.open_transaction(), case.rebalances(), case.uncommitted()];
    let mut remarks = Vec::from_iter(causes.into_iter().flatten());
    let is_explained = remarks.iter().any(|remark| remark.weight != Weight::Hint);
    remarks.extend(case.state().or_else(|| case.trend().filter(|_| !is_explained)));
    remarks.extend(case.missed());
    remarks.extend([case.empty_topics(), case.first_commit(), case.idle_members()].into_iter().flatten());
    remarks
}

struct Case<'a> {
    facts: &'a Facts<'a>,
    partitions: HashMap<Partition, &'a PartitionLag>,
    assigned: HashSet<Partition>,
}

impl Case<'_> {
    fn is_stable(&self) -> bool {
        self.facts.group.state == "Stable"
    }

    /// The stalls that still hold, the longest first.
    fn stalls(&self, ms_min: u64) -> Vec<&Stall> {
        let holds = |stall: &&Stall| {
            let unread = self.partitions.get(&stall.partition).and_then(|lag| lag.unread());
            let is_subscribed = !self.is_stable() || self.assigned.contains(&stall.partition);
            stall.for_ms >= ms_min && is_subscribed && unread.is_some_and(|unread| unread.start.0 == stall.committed)
        };
        let mut stalls = Vec::from_iter(self.facts.report.stalls.iter().filter(holds));
        stalls.sort_by_key(|stall| std::cmp::Reverse(stall.for_ms));
        stalls
    }

    /// A commit locates no record. A consumer may hang before it, far behind it or in another partition, so the advice names none.
    fn without_progress(&self) -> Option<Remark> {
        let mut stalls = self.stalls(STUCK_MS);
        stalls.retain(|stall| matches!(stall.next, Next::Record(_)));
        let Stall { partition: (topic, index), for_ms, .. } = stalls.first()?;
        let others = if stalls.len() > 1 {
            format!(", nor in {}", counted(stalls.len() - 1, "other partition"))
        } else {
            String::new()
        };
        let fact = format!(
            "has records waiting in {topic}-{index}: its commit there has not advanced for {}{others}",
            time(*for_ms)
        );
        let advice = "A consumer may hang, fail, be busy in other partitions, or not commit. Check its log.";
        Some(remark(Weight::Alarm("group_stuck"), fact, advice))
    }

    fn open_transaction(&self) -> Option<Remark> {
        self.stalls(TRANSACTION_MS_MIN).into_iter().find_map(|Stall { partition: (topic, index), for_ms, next, .. }| {
            let Next::Transaction { first_offset, producer_id } = next else { return None };
            let id = self.facts.transactional_ids.get(producer_id);
            let id = id.map(|id| format!(" (transactional ID {})", name(id))).unwrap_or_default();
            let fact = format!(
                "waits for an open transaction: producer {producer_id}{id} has kept it open for {}, from offset {first_offset} of \
                 {topic}-{index} on",
                time(*for_ms)
            );
            let advice = "Consumers with isolation.level=read_committed cannot read past it. Check that producer, and see `klamm txn list`.";
            Some(remark(if *for_ms < STUCK_MS { Weight::Warning } else { Weight::Alarm("group_waits") }, fact, advice))
        })
    }

    fn rebalances(&self) -> Option<Remark> {
        let found = self.facts.report.rebalances.as_ref()?;
        let fact = format!(
            "rebalances again and again: it has lost a member {} in {}. The last one, of client {}, {}",
            counted(found.rounds, "time"),
            time(found.for_ms),
            name(&found.last.client_id),
            found.last.reason
        );
        let advice = "Check that consumer's log. If it is only slow, lower its max.poll.records, or raise its max.poll.interval.ms.";
        Some(remark(Weight::Alarm("group_rebalances"), fact, advice))
    }

    fn uncommitted(&self) -> Option<Remark> {
        let lag = self.facts.lag;
        let uncommitted = lag.uncommitted_partitions();
        // The commits in topics that the reader may not describe are hidden too.
        let may_hide_commits = lag.unknown_partitions() > 0 || lag.partitions.len() < self.assigned.len();
        let causes = "A consumer may hang before its first commit, may have started at the end, or may never commit.";
        if may_hide_commits || lag.partitions.is_empty() || lag.partitions.iter().any(|lag| lag.committed.is_some()) {
            let fact = format!(
                "has no commit in {}; the lag there counts from the first offset",
                counted(uncommitted, "partition")
            );
            return (uncommitted > 0).then(|| remark(Weight::Warning, fact, causes));
        }
        Some(if uncommitted > 0 {
            remark(Weight::Warning, "has never committed, so its lag counts from the first offset", causes)
        } else {
            remark(Weight::Hint, "has never committed", "")
        })
    }

    /// What holds whatever the cause of a lag is.
    fn state(&self) -> Option<Remark> {
        let Facts { lag, client_report, .. } = self.facts;
        let unread = lag.records(None);
        let beyond = lag.partitions.iter().filter(|lag| lag.end.is_some() && lag.committed > lag.end).count();
        let has_records = |lag: &&PartitionLag| lag.unread().is_some() && lag.unread_since != Some(ONLY_MARKERS);
        let behind = Vec::from_iter(lag.partitions.iter().filter(has_records));
        let orphans = behind.iter().filter(|lag| !self.assigned.contains(&partition_key(&lag.partition))).count();
        Some(if lag.is_rebalancing() {
            remark(
                Weight::Warning,
                "is rebalancing; until that is complete, its lag omits partitions without a commit",
                "",
            )
        } else if beyond > 0 {
            let fact = format!("is beyond the end of {}, as after a loss of records", counted(beyond, "partition"));
            remark(Weight::Warning, fact, "The lag there omits new records.")
        } else if let unknown @ 1.. = lag.unknown_partitions() {
            let fact = format!("has an unknown lag in {}, because no leader responds", counted(unknown, "partition"));
            remark(Weight::Summary, fact, "Run `klamm cluster health`.")
        } else if behind.is_empty() {
            remark(Weight::Summary, if unread == 0 { "has no lag" } else { "has no lag but transaction markers" }, "")
        } else if lag.members == 0 {
            self.without_members()
        } else if !self.is_stable() {
            remark(Weight::Summary, "is rebalancing", "")
        } else if orphans > 0 {
            let fact = format!("has unread records in {} without a member", counted(orphans, "partition"));
            remark(Weight::Hint, fact, "The members may have changed their subscriptions.")
        } else {
            remark(Weight::Summary, format!("has {}", counted(unread, "unread record")), client_report.clone()?)
        })
    }

    fn without_members(&self) -> Remark {
        let unless_running = "If a consumer still runs, it hangs or is too slow. Otherwise, start one.";
        match &self.facts.report.lost_member {
            Some(LostMember { client_id, reason }) => {
                let fact = format!("has no members: the last one, of client {}, {reason}", name(client_id));
                remark(Weight::Hint, fact, unless_running)
            }
            None if self.stalls(STUCK_MS).is_empty() => {
                remark(Weight::Summary, "has no members", "Start its consumers.")
            }
            None => {
                let advice = format!("A consumer leaves when it exceeds max.poll.interval.ms. {unless_running}");
                remark(Weight::Hint, "has no members", advice)
            }
        }
    }

    fn trend(&self) -> Option<Remark> {
        let lag = self.facts.lag;
        let unread = lag.records(None);
        let worst = lag.partitions.iter().max_by_key(|lag| lag.records())?;
        let topic = &worst.partition.topic;
        let has_others = lag.partitions.iter().filter(|lag| lag.partition.topic == *topic).count() > 1;
        let is_uneven = has_others && worst.records()?.saturating_mul(10) > lag.records(Some(topic)).saturating_mul(9);
        let (fact, advice) = match (self.stalls(0).first(), self.facts.earlier_lag) {
            (Some(Stall { partition: (topic, index), for_ms: for_ms @ TRANSACTION_MS_MIN.., .. }), _) => {
                (format!("has not advanced in {topic}-{index} for {}", time(*for_ms)), "")
            }
            _ if is_uneven => (
                format!("has nearly all its lag in {}", worst.partition),
                "That consumer may be slow, or most records have the same key.",
            ),
            (_, Some(before)) if unread < before => ("is catching up".into(), ""),
            (_, Some(before)) if unread > before => (
                "is falling behind".into(),
                "If its consumers are busy, start more of them, up to the number of partitions.",
            ),
            (_, Some(_)) => ("has a steady lag".into(), ""),
            (_, None) => (format!("has {}", counted(unread, "unread record")), ""),
        };
        Some(remark(Weight::Summary, fact, advice))
    }

    /// The records that were deleted before their commit, by their cause.
    fn missed(&self) -> impl Iterator<Item = Remark> {
        let Facts { lag, shortened, .. } = self.facts;
        let (of_max_size, others): (Vec<_>, Vec<_>) = (lag.partitions.iter())
            .filter_map(|lag| Some((lag, self.facts.missed(lag)?)))
            .partition(|(lag, _)| shortened.contains(lag.partition.topic.as_str()));
        let causes = [
            (of_max_size, "were deleted", "max_size has shortened the topic.", "Raise max_size"),
            (
                others,
                "expired",
                "Retention, max_size or a trim has deleted them before their commit.",
                "Keep records longer",
            ),
        ];
        causes.into_iter().filter_map(|(partitions, verb, cause, remedy)| {
            let records = counted(partitions.iter().map(|(_, missed)| missed).sum::<i64>(), "record");
            let fact =
                format!("has missed up to {records} that {verb} unread, as in {}", partitions.first()?.0.partition);
            let advice =
                format!("{cause} Consumers continue according to their auto.offset.reset. {remedy}, or read sooner.");
            Some(remark(Weight::Warning, fact, advice))
        })
    }

    fn empty_topics(&self) -> Option<Remark> {
        let Facts { lag, topics, .. } = self.facts;
        let by_topic = lag.partitions.chunk_by(|one, next| one.partition.topic == next.partition.topic);
        let empty = by_topic.filter_map(|partitions| {
            let topic = partitions[0].partition.topic.as_str();
            let is_empty = partitions.iter().all(|lag| lag.end == Some(Offset::ZERO));
            (is_empty && topics.get(topic) == Some(&partitions.len())).then_some(topic)
        });
        let empty = Vec::from_iter(empty.take(NAMED_MAX));
        let similar = empty.iter().find_map(|topic| {
            most_similar(topic, topics.keys().map(String::as_str).filter(|other| !empty.contains(other)))
        });
        let advice = match similar {
            Some(similar) => format!("The most similar topic is {similar}."),
            None => "Check the name of the topic in producers and consumers.".into(),
        };
        let fact = format!("reads {}, which never had a record", list(&empty));
        (!empty.is_empty()).then(|| remark(Weight::Hint, fact, advice))
    }

    fn first_commit(&self) -> Option<Remark> {
        let at_end = self.facts.report.first_commits.iter().filter_map(|commit| {
            let lag =
                self.partitions.get(&commit.partition).filter(|lag| lag.committed >= Some(Offset(commit.offset)))?;
            // If it is the end now, it was the end then.
            let is_end_now = lag.end == Some(Offset(commit.offset));
            let by_start = || Some(commit.offset - self.facts.starts.get(&commit.partition).filter(|_| is_end_now)?);
            Some((&commit.partition.0, commit.records.or_else(by_start).filter(|records| *records > 0)?))
        });
        let (topics, records): (BTreeSet<&String>, Vec<i64>) = at_end.unzip();
        let fact = format!(
            "made its first commit at the end of {}, after {}",
            list(topics.iter().take(NAMED_MAX)),
            counted(records.iter().sum::<i64>(), "record")
        );
        let advice = "That is normal with auto.offset.reset=earliest. With latest, it never got them: to read them, stop the consumers, \
                      and reset the offsets to the start.";
        (!topics.is_empty()).then(|| remark(Weight::Hint, fact, advice))
    }

    fn idle_members(&self) -> Option<Remark> {
        let Facts { group, lag, .. } = self.facts;
        // The members of Kafka Connect's groups have no partitions, and those of Kafka Streams may be standbys.
        let reads_partitions =
            group.kind == GroupKind::Consumer || group.kind == GroupKind::Classic && !lag.partitions.is_empty();
        let idle: Vec<&Member> = group.members.iter().filter(|member| member.partitions.is_empty()).collect();
        let clients = BTreeSet::from_iter(idle.iter().map(|member| name(&member.client_id)));
        let fact = format!(
            "has {} with no partition (client {})",
            counted(idle.len(), "member"),
            list(clients.iter().take(NAMED_MAX))
        );
        let advice = "Such a member gets no records. Each partition goes to only one member, and a topic that does not exist has none.";
        (reads_partitions && self.is_stable() && !idle.is_empty()).then(|| remark(Weight::Hint, fact, advice))
    }
}

fn remark(weight: Weight, fact: impl Into<String>, advice: impl Into<String>) -> Remark {
    Remark { weight, fact: fact.into(), advice: advice.into() }
}

fn time(milliseconds: u64) -> String {
    duration(Duration::from_millis(milliseconds))
}
