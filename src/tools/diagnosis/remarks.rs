//! The diagnosis of a group.
//!
//! Invariant: a fact states only what the brokers know. They cannot know what a consumer has read, only what it has committed.

use super::progress::Waits;
use super::{Facts, Remark, Weight, queues, unknown_topics};
use crate::client::Partition;
use crate::client::admin::{Member, ONLY_MARKERS, PartitionLag, partition_key};
use crate::types::text::{counted, list, name};
use crate::types::{GroupKind, Offset, most_similar};
use crate::wire::dead_letter_headers::REDRIVE_GROUP;
use klamm_services::applications::query::LostMember;
use std::collections::{BTreeSet, HashMap, HashSet};

/// A smaller lag is in one partition by chance.
const UNEVEN_RECORDS_MIN: i64 = 100;
/// The topics or members that a remark names.
pub(super) const NAMED_MAX: usize = 3;

/// The remarks about a group, the most important first.
pub fn diagnose(facts: &Facts<'_>) -> Vec<Remark> {
    if facts.group.kind == GroupKind::Share {
        return queues::remarks(facts);
    }
    if facts.group.id.as_str() == REDRIVE_GROUP {
        let fact = "records which dead letters were sent back by a redrive";
        let advice = "It needs no consumers. Its lag is the most that the next redrive can send.";
        return vec![Remark::new("redrive", Weight::Summary, fact, advice)];
    }
    if let Some(obstacle) = &facts.group.obstacle {
        return vec![Remark::new(
            "not_ready",
            Weight::Warning,
            format!("is not ready: {}", obstacle.trim_end_matches('.')),
            "",
        )];
    }
    let partitions = facts.lag.partitions.iter().map(|lag| (partition_key(&lag.partition), lag)).collect();
    let assigned = facts.group.members.iter().flat_map(|member| &member.partitions).map(partition_key).collect();
    let case = Case { facts, partitions, assigned };
    let unknown_topics = unknown_topics::remarks(facts);
    // Other remarks could only say that the group has nothing to read.
    if facts.lag.partitions.is_empty() && !unknown_topics.is_empty() {
        return unknown_topics;
    }
    let mut remarks = Waits::new(facts, &case.partitions).remarks();
    remarks.extend(case.uncommitted());
    let is_explained = remarks.iter().any(|remark| remark.weight != Weight::Hint);
    let after_alarms = remarks.iter().take_while(|remark| remark.is_alarm()).count();
    remarks.splice(after_alarms..after_alarms, unknown_topics);
    remarks.extend(case.state().or_else(|| case.backlog().filter(|_| !is_explained)));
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
            return (uncommitted > 0).then(|| Remark::new("uncommitted", Weight::Warning, fact, causes));
        }
        Some(if uncommitted > 0 {
            Remark::new(
                "never_committed",
                Weight::Warning,
                "has never committed, so its lag counts from the first offset",
                causes,
            )
        } else {
            Remark::new("never_committed", Weight::Hint, "has never committed", "")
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
        Some(if lag.may_lack_partitions && (self.is_stable() || self.facts.group.is_dead()) {
            let fact = "has an unknown lag, because it reads a topic that you may not describe";
            Remark::new("unknown_lag", Weight::Warning, fact, "")
        } else if lag.may_lack_partitions {
            let fact = format!(
                "has an unknown lag, because its coordinator names no assignment in state {}",
                name(&lag.state)
            );
            Remark::new("unknown_lag", Weight::Warning, fact, "Partitions without a commit are missing.")
        } else if lag.is_rebalancing() {
            Remark::new("rebalancing", Weight::Warning, "is rebalancing", "")
        } else if beyond > 0 {
            let fact = format!("is beyond the end of {}, as after a loss of records", counted(beyond, "partition"));
            Remark::new("beyond_end", Weight::Warning, fact, "The lag there omits new records.")
        } else if let unknown @ 1.. = lag.unknown_partitions() {
            let fact = format!("has an unknown lag in {}, because no leader responds", counted(unknown, "partition"));
            Remark::new("unknown_lag", Weight::Summary, fact, "Run `klamm cluster health`.")
        } else if behind.is_empty() && !lag.partitions.is_empty() {
            // Without members, it is unknown which further partitions the group reads.
            let place = if lag.members == 0 { " where it has a commit" } else { "" };
            let markers = if unread == 0 { "" } else { ", apart from transaction markers and aborted records" };
            Remark::new("all_committed", Weight::Summary, format!("has committed all records{place}{markers}"), "")
        } else if lag.members == 0 {
            self.without_members()
        } else if !self.is_stable() {
            Remark::new("rebalancing", Weight::Summary, "is rebalancing", "")
        } else if orphans > 0 {
            let fact = format!("has unread records in {} without a member", counted(orphans, "partition"));
            Remark::new("unassigned", Weight::Hint, fact, "The members may have changed their subscriptions.")
        } else {
            Remark::new(
                "unread",
                Weight::Summary,
                format!("has {}", counted(unread, "uncommitted record")),
                client_report.clone()?,
            )
        })
    }

    fn without_members(&self) -> Remark {
        let Some(LostMember { client_id, reason }) = &self.facts.report.lost_member else {
            let advice = "Start its consumers, unless they call assign(), which joins no group.";
            return Remark::new("no_members", Weight::Summary, "has no members", advice);
        };
        let fact = format!("has no members: the last one, of client {}, {reason}", name(client_id));
        Remark::new(
            "no_members",
            Weight::Hint,
            fact,
            "If a consumer still runs, it hangs or is too slow. Otherwise, start one.",
        )
    }

    /// The lag of a group about which nothing else is known.
    fn backlog(&self) -> Option<Remark> {
        let lag = self.facts.lag;
        let worst = lag.partitions.iter().max_by_key(|lag| lag.records())?;
        let topic = &worst.partition.topic;
        let has_others = lag.partitions.iter().filter(|lag| lag.partition.topic == *topic).count() > 1;
        let is_large = worst.records()? >= UNEVEN_RECORDS_MIN;
        let is_uneven = has_others && worst.records()?.saturating_mul(10) > lag.records(Some(topic)).saturating_mul(9);
        let (kind, fact, advice) = if self.facts.is_growing {
            let advice = "If its consumers are busy, start more of them, up to the number of partitions.";
            ("falling_behind", "is falling behind".into(), advice)
        } else if is_uneven && is_large {
            let fact = format!("has nearly all its lag of topic {topic} in {}", worst.partition);
            ("uneven", fact, "That consumer may be slow, or most records have the same key.")
        } else {
            ("unread", format!("has {}", counted(lag.records(None), "uncommitted record")), "")
        };
        Some(Remark::new(kind, Weight::Summary, fact, advice))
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
            Some(Remark::new("missed", Weight::Warning, fact, advice))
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
        (!empty.is_empty()).then(|| Remark::new("empty_topic", Weight::Hint, fact, advice))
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
        let advice = "A consumer commits that after it has read them all, and also if auto.offset.reset=latest lets it start there.";
        (!topics.is_empty()).then(|| Remark::new("first_commit", Weight::Hint, fact, advice))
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
        (reads_partitions && self.is_stable() && !idle.is_empty())
            .then(|| Remark::new("idle_members", Weight::Hint, fact, advice))
    }
}
