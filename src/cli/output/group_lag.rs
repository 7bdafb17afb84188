//! What `klamm lag` and `klamm group` say about missing groups and uncertain lags.

use crate::cli::units::counted;
use crate::cli::{Failure, printable};
use crate::client::admin::{Admin, Group, GroupLag, PartitionLag};
use crate::client::{Error, check};
use crate::types::{GroupKind, TimestampMs};
use crate::wire::ErrorCode;
use std::time::Duration;

/// How long a time that the user has not asked for may wait for a quota.
const QUOTA_WAIT: Duration = Duration::from_millis(500);

/// Checks that a group exists.
///
/// # Errors
/// It does not exist. The message suggests a group with a similar name.
pub(crate) async fn check_exists(admin: &Admin, group: &str) -> Result<(), Failure> {
    let groups = admin.all_groups().await?;
    if groups.contains_key(group) {
        return Ok(());
    }
    let message = nearest(group, groups.keys()).map(|name| format!("the most similar group is {name}"));
    Ok(check(ErrorCode::GroupIdNotFound.code(), message.as_deref(), format!("group {group}"))?)
}

/// The most similar name, if at most a third of the characters differ.
fn nearest<'a>(name: &str, known: impl Iterator<Item = &'a String>) -> Option<&'a str> {
    /// A comparison takes quadratic time, and a group ID can have 32,767 bytes.
    const BYTES_MAX: usize = 255;
    let known = known.filter(|known| name.len().max(known.len()) <= BYTES_MAX);
    let distances = known.map(|known| (strsim::damerau_levenshtein(name, known), known.as_str()));
    let (distance, nearest) = distances.min()?;
    (distance <= name.chars().count().div_ceil(3)).then_some(nearest)
}

/// Says on standard error why a streams group cannot run.
pub(crate) fn report_obstacle(group: &Group) {
    if let Some(obstacle) = &group.obstacle {
        eprintln!("klamm: {}", printable(format_args!("group {} is not ready: {obstacle}", group.id)));
    }
}

/// Says on standard error in how many partitions the lag does not count from a committed offset, or is unknown.
pub(crate) fn report_gaps(lag: &GroupLag) {
    let group = printable(&lag.id);
    if let count @ 1.. = lag.uncommitted_partitions() {
        eprintln!(
            "klamm: group {group} has no commit in {}; the lag there counts from the first offset",
            counted(count, "partition")
        );
    }
    if lag.is_rebalancing() {
        eprintln!(
            "klamm: group {group} is rebalancing; until that is complete, its lag omits partitions without a commit"
        );
    }
    let is_beyond_end = |partition: &&PartitionLag| {
        lag.kind != GroupKind::Share && partition.end.is_some() && partition.committed > partition.end
    };
    if let count @ 1.. = lag.partitions.iter().filter(is_beyond_end).count() {
        eprintln!(
            "klamm: group {group} is beyond the end of {}, as after a loss of records; the lag there omits new records",
            counted(count, "partition")
        );
    }
    if let count @ 1.. = lag.partitions.iter().filter(|lag| lag.is_offline()).count() {
        eprintln!("klamm: the lag of group {group} lacks {} without a leader", counted(count, "partition"));
    }
}

/// The lag in seconds; `None` unless the times were added.
pub(crate) fn seconds(lag: &PartitionLag, now: TimestampMs) -> Option<u64> {
    lag.unread_since.and(lag.time(now)).map(|time| time.as_secs())
}

/// Adds the times of the first unread records, or leaves them unknown if a broker refuses or throttles the fetch.
///
/// Call it after all other requests. A broker does not read from a throttled connection, so the remaining groups are skipped.
pub(crate) async fn add_times_if_allowed(admin: &Admin, groups: Vec<&mut GroupLag>) -> Result<(), Error> {
    let admin = admin.with_quota_wait(QUOTA_WAIT);
    for lag in groups {
        match admin.add_times(lag).await {
            Err(error) if error.error_code() == Some(ErrorCode::ThrottlingQuotaExceeded) => break,
            Ok(()) | Err(Error::Refused(_) | Error::Damaged(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn very_long_names_are_not_compared() {
        let known = ["x".repeat(300)];
        assert_eq!(nearest(&"x".repeat(301), known.iter()), None);
    }

    #[test]
    fn a_similar_name_is_suggested() {
        let known = ["billing".to_owned(), "audit".to_owned()];
        let nearest = |name| nearest(name, known.iter());
        assert_eq!(
            (nearest("biling"), nearest("Billing"), nearest("adit")),
            (Some("billing"), Some("billing"), Some("audit"))
        );
        assert_eq!((nearest("payments"), nearest("")), (None, None));
    }
}
