//! Renders what Klamm's brokers report about share groups, for `klamm group describe` and `klamm lag`.

use super::Table;
use crate::types::text::compact_duration;
use crate::wire::share_status::ShareStatus;

/// Adds the numbers of Klamm's brokers to a table. Each row has the sums of its statuses.
pub(crate) fn add_columns(table: &mut Table, rows: &[Vec<&ShareStatus>]) {
    let mut add = |name, number: fn(&ShareStatus) -> u64| {
        table.column(
            name,
            rows.iter().map(|row| row.iter().map(|status| number(status)).reduce(u64::saturating_add).into()),
        );
    };
    add("in flight", |status| status.in_flight.max(0) as u64);
    add("waiting", |status| status.waiting.max(0) as u64);
    add("redelivered", |status| status.totals.redelivered);
    add("dead letters", |status| status.totals.dead_letters);
}

/// Why the oldest record of a partition is not finished, and what else needs attention.
pub(crate) fn explain(status: &ShareStatus, now_ms: i64) -> Option<String> {
    let due = status.next_due_ms.and_then(|due| u64::try_from(due - now_ms).ok()).map(std::time::Duration::from_millis);
    let parts = [
        status.oldest.as_ref().map(ToString::to_string),
        due.map(|wait| format!("the next waiting record is due in {}", compact_duration(wait))),
        status.dead_letter_error.clone(),
        status.delay_exceeds_retention.then(|| "retention can delete a delayed record before it is due".to_owned()),
    ];
    Some(parts.into_iter().flatten().collect::<Vec<_>>().join("; ")).filter(|text| !text.is_empty())
}
