//! The diagnosis of a share group.
//!
//! Invariant: no remark says that records were processed. A group also has no unfinished records after it has given them all up.

use super::{Facts, Remark, Weight, unknown_topics};
use crate::client::admin::PartitionLag;
use crate::types::IsoTime;
use crate::types::text::counted;
use crate::wire::share_status::ShareTotals;
use std::time::{Duration, UNIX_EPOCH};

pub(super) fn remarks(facts: &Facts<'_>) -> Vec<Remark> {
    let mut remarks = unknown_topics::remarks(facts);
    remarks.extend(without_unfinished(facts));
    // The statuses can have topics that the reader may not describe.
    let statuses = facts.lag.partitions.iter().filter_map(|lag| facts.share_statuses.get(&lag.partition));
    remarks.extend(given_up(statuses.map(|status| status.totals).collect()));
    remarks
}

/// `None` unless the lag is known in all partitions.
fn without_unfinished(facts: &Facts<'_>) -> Option<Remark> {
    let is_finished = |stored: &PartitionLag| {
        // The leader is ahead of the stored state.
        let status = facts.share_statuses.get(&stored.partition).filter(|status| status.start_offset >= 0);
        status.map(|status| status.lag).or(stored.unfinished) == Some(0)
    };
    let partitions = &facts.lag.partitions;
    (!partitions.is_empty() && partitions.iter().all(is_finished))
        .then(|| Remark::new("no_unfinished", Weight::Summary, "has no unfinished records", ""))
}

fn given_up(mut totals: Vec<ShareTotals>) -> Option<Remark> {
    totals.retain(|totals| totals.dropped > 0);
    let records = totals.iter().map(|totals| totals.dropped).reduce(u64::saturating_add)?;
    // The minimum is `None` if an older broker leads one of the partitions.
    let since = match totals.iter().map(|totals| totals.since_ms).min()? {
        Some(ms) => IsoTime::format_utc(UNIX_EPOCH + Duration::from_millis(ms.try_into().unwrap_or(0)), 0),
        None => "the last change of leader".to_owned(),
    };
    let verb = if records == 1 { "was" } else { "were" };
    let fact = format!(
        "has skipped failed records without a dead letter: {} {verb} given up since {since}",
        counted(records, "record")
    );
    let advice = "A record fails when a member rejects it, or when it reaches share.delivery.count.limit. To keep such records, give the \
                  group a working dead-letter topic. The count begins again when a partition gets a new leader.";
    Some(Remark::new("given_up", Weight::Warning, fact, advice))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_count_from_the_earliest_partition_that_has_given_some_up() {
        let fact = |totals: &[(u64, Option<i64>)]| {
            let totals =
                totals.iter().map(|&(dropped, since_ms)| ShareTotals { dropped, since_ms, ..ShareTotals::default() });
            given_up(totals.collect()).map(|remark| remark.fact.split_once(": ").unwrap().1.to_owned())
        };
        assert_eq!(fact(&[(0, Some(0))]), None);
        let three = fact(&[(0, Some(0)), (2, Some(120_000)), (1, Some(60_000))]);
        assert_eq!(three.unwrap(), "3 records were given up since 1970-01-01T00:01:00Z");
        assert_eq!(fact(&[(1, None)]).unwrap(), "1 record was given up since the last change of leader");
    }
}
