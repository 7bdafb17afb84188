//! Metrics of share groups, for the partitions that this broker leads. They are sums by group and topic.

use super::super::RunningBroker;
use super::Page;
use crate::share_partition::LedSharePartition;
use crate::wire::share_status::{ShareStatus, ShareTotals};
use std::collections::BTreeMap;
use std::fmt;

/// The name of a metric, its help, and its value for one partition.
type Row<Item, Value> = (&'static str, &'static str, fn(&Item) -> Value);

const GAUGES: [Row<ShareStatus, i64>; 4] = [
    ("lag", "Records that a share group has not finished", |status| status.lag),
    ("in_flight", "Records that the members of a share group hold", |status| status.in_flight),
    ("waiting", "Records that wait for their time, a backoff or their key", |status| status.waiting),
    ("held", "Failed records whose dead letters are not written yet", |status| status.held),
];

const COUNTERS: [Row<ShareTotals, u64>; 10] = [
    ("delivered", "Deliveries of records, including repeated ones", |totals| totals.delivered),
    ("redelivered", "Repeated deliveries of records", |totals| totals.redelivered),
    ("accepted", "Records that members accepted", |totals| totals.accepted),
    ("released", "Records that members released, or held when they disconnected", |totals| totals.released),
    ("rejected", "Records that members rejected", |totals| totals.rejected),
    ("expired", "Records whose locks expired", |totals| totals.expired),
    ("dead_letters", "Dead letters that were written", |totals| totals.dead_letters),
    ("dropped", "Failed records that got no dead letter", |totals| totals.dropped),
    ("deleted", "Unfinished records that retention removed", |totals| totals.deleted),
    ("invalid_times", "Records that had no delay because their delivery time was invalid", |totals| {
        totals.invalid_times
    }),
];

pub(super) fn write(page: &mut Page<'_>, running: &RunningBroker) -> fmt::Result {
    let shares = running.context.services.broker.as_ref().map(|broker| &broker.shares);
    let sessions = shares.map_or(0, |shares| shares.session_count());
    page.gauge("klamm_share_sessions", "Share consumers that fetch from this broker", sessions)?;
    let waiting_bytes = shares.map_or(0, |shares| shares.waiting_bytes());
    page.gauge("klamm_share_waiting_bytes", "Memory for the waiting records of all share groups", waiting_bytes)?;
    let led = shares.map(|shares| shares.led(None)).unwrap_or_default();
    let mut by_topic: BTreeMap<_, Vec<&LedSharePartition>> = BTreeMap::new();
    for one in &led {
        by_topic.entry([("group", one.group.as_str()), ("topic", one.partition.topic.as_str())]).or_default().push(one);
    }
    for (name, help, value) in GAUGES {
        let sum = |all: &[&LedSharePartition]| {
            all.iter().filter_map(|one| one.status.as_ref()).map(value).reduce(|a, b| a + b)
        };
        let samples = by_topic.iter().filter_map(|(labels, all)| Some((*labels, sum(all)?)));
        page.gauges(&format!("klamm_share_{name}"), help, samples)?;
    }
    for (name, help, value) in COUNTERS {
        let samples = by_topic.iter().map(|(labels, all)| (*labels, all.iter().map(|one| value(&one.totals)).sum()));
        page.counters(&format!("klamm_share_{name}"), help, samples)?;
    }
    Ok(())
}
