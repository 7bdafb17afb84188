//! The remarks about members that make no progress, that are busy, or that come and go.
//!
//! Invariant: no remark names a record. A consumer may hang before its commit, far behind it, or in another partition.

use super::remarks::NAMED_MAX;
use super::{Facts, Remark, Weight};
use crate::client::Partition;
use crate::client::admin::PartitionLag;
use crate::types::text::{counted, duration, encoded, list, name};
use klamm_services::applications::query::{IDLE_MS_MIN, Losses, LostMember, Next, Wait};
use std::cmp::Reverse;
use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

/// Transactions that end sooner are part of ordinary work.
const TRANSACTION_MS_MIN: u64 = 10_000;

/// The partitions of a group whose commits have not advanced.
pub(super) struct Waits<'a> {
    facts: &'a Facts<'a>,
    /// Those with the most records first.
    all: Vec<&'a Wait>,
}

impl<'a> Waits<'a> {
    /// Leaves out the partitions in which the lag and the coordinator's report disagree, because a commit came between them.
    pub(super) fn new(facts: &'a Facts<'a>, lags: &HashMap<Partition, &PartitionLag>) -> Waits<'a> {
        let committed = |wait: &Wait| Some(lags.get(&wait.partition)?.committed?.0);
        let mut all = Vec::from_iter(facts.report.waits.iter().filter(|wait| committed(wait) == wait.committed));
        all.sort_by_key(|wait| Reverse(wait.records));
        Waits { facts, all }
    }

    /// The most important first. At most one of them is about members that fail.
    pub(super) fn remarks(&self) -> Vec<Remark> {
        let failing = self.lost_members().or_else(|| self.without_progress(true));
        let rebalances = self.rebalances().filter(|_| failing.is_none());
        let slow = failing.or_else(|| self.without_progress(false)).or_else(|| self.busy());
        let mut remarks = Vec::from_iter([slow, self.open_transaction(), rebalances].into_iter().flatten());
        remarks.sort_by_key(|remark| !remark.is_alarm());
        remarks
    }

    fn at_records(&self, is_wanted: impl Fn(&Wait) -> bool) -> Vec<&Wait> {
        self.all.iter().copied().filter(|wait| wait.next == Next::Record && is_wanted(wait)).collect()
    }

    fn lost_members(&self) -> Option<Remark> {
        let waits = self.at_records(|wait| wait.losses.is_some());
        let Losses { count, last } =
            waits.iter().filter_map(|wait| wait.losses.as_ref()).min_by_key(|one| one.count)?;
        let fact = format!(
            "keeps losing members: it has lost one {}, and no commit in {} has advanced. {}",
            counted(*count, "time"),
            partitions(&waits),
            last_one(last)
        );
        Some(Remark::new("lost_members", Weight::Alarm("group_rebalances"), fact, "Check that consumer's log."))
    }

    /// Without a commit, a consumer may have started at the end. So such a partition is named only with an alarm.
    fn without_progress(&self, is_overdue: bool) -> Option<Remark> {
        let is_idle = |wait: &Wait| wait.committed.is_some() && wait.idle_ms >= IDLE_MS_MIN;
        let waits = self.at_records(|wait| if is_overdue { wait.is_overdue } else { is_idle(wait) });
        let idle_ms = waits.iter().map(|wait| wait.idle_ms).min()?;
        let records: i64 = waits.iter().map(|wait| wait.records).sum();
        let has_left = waits.iter().all(|wait| wait.has_left);
        let owned = waits.iter().filter(|wait| wait.has_left == has_left);
        let clients = BTreeSet::from_iter(owned.filter_map(|wait| wait.client_id.as_deref()));
        let owner = match list(clients.iter().take(NAMED_MAX).map(|client| name(client))) {
            clients if clients.is_empty() => String::new(),
            clients if has_left => format!(". Its member, of client {clients}, has left"),
            clients => format!(" for client {clients}"),
        };
        let fact = format!(
            "has made no progress in {}: no commit there has advanced for {}, and {} {}{owner}",
            partitions(&waits),
            time(idle_ms),
            counted(records, "uncommitted record"),
            if records == 1 { "waits" } else { "wait" }
        );
        let (weight, advice) = if is_overdue {
            (Weight::Alarm("group_stuck"), "A consumer may hang, fail, or not commit. Check its log.")
        } else {
            (Weight::Warning, "Until its max.poll.interval.ms has passed, a slow consumer looks like one that hangs.")
        };
        Some(Remark::new("no_progress", weight, fact, advice))
    }

    fn busy(&self) -> Option<Remark> {
        let waits = self.at_records(|wait| wait.committed.is_some() && wait.for_ms >= IDLE_MS_MIN && !wait.has_left);
        let (wait, (topic, index)) = waits.into_iter().find_map(|wait| Some((wait, wait.advancing.as_ref()?)))?;
        let fact = format!(
            "is busy: client {} advances in {topic}-{index}, while {} has waited for {}",
            name(wait.client_id.as_deref()?),
            partitions(&[wait]),
            time(wait.for_ms)
        );
        Some(Remark::new("busy", Weight::Hint, fact, "Consumers finish what they have fetched of one partition first."))
    }

    fn open_transaction(&self) -> Option<Remark> {
        let at_transaction =
            self.all.iter().filter(|wait| wait.next != Next::Record && wait.for_ms >= TRANSACTION_MS_MIN);
        let wait = at_transaction.max_by_key(|wait| (wait.is_overdue, wait.for_ms))?;
        let Next::Transaction { first_offset, producer_id } = wait.next else { return None };
        let id = self.facts.transactional_ids.get(&producer_id);
        let link = id.map(|id| ("Open the transaction", format!("transactions?q={}", encoded(id))));
        let id = id.map(|id| format!(" (transactional ID {})", name(id))).unwrap_or_default();
        let fact = format!(
            "has not advanced past an open transaction: producer {producer_id}{id} has kept it open for {}, from offset {first_offset} of {} on",
            time(wait.for_ms),
            partitions(&[wait])
        );
        let client = self.facts.transactional_clients.get(&producer_id);
        let advice = client.map(|client| format!("Client {client} began it. ")).unwrap_or_default()
            + "Consumers with isolation.level=read_committed cannot read past it. Check that producer, and see `klamm txn list`.";
        let weight = if wait.is_overdue { Weight::Alarm("group_waits") } else { Weight::Warning };
        Some(Remark { link, ..Remark::new("open_transaction", weight, fact, advice) })
    }

    /// No alarm, because the commits advance, or there is nothing to commit.
    fn rebalances(&self) -> Option<Remark> {
        let found = self.facts.report.rebalances.as_ref()?;
        let fact = format!(
            "rebalances again and again: it has lost a member {} in {}. {}",
            counted(found.rounds, "time"),
            time(found.for_ms),
            last_one(&found.last)
        );
        let advice = "Check that consumer's log. If it is only slow, lower its max.poll.records, or raise its max.poll.interval.ms.";
        Some(Remark::new("rebalances", Weight::Warning, fact, advice))
    }
}

fn partitions(waits: &[&Wait]) -> String {
    let named =
        list(waits.iter().take(NAMED_MAX).map(|Wait { partition: (topic, index), .. }| format!("{topic}-{index}")));
    match waits.len().saturating_sub(NAMED_MAX) {
        0 => named,
        others => format!("{named} and {}", counted(others, "other")),
    }
}

fn last_one(LostMember { client_id, reason }: &LostMember) -> String {
    format!("The last one, of client {}, {reason}", name(client_id))
}

fn time(milliseconds: u64) -> String {
    duration(Duration::from_millis(milliseconds))
}
