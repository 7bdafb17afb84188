//! What `klamm lag` and `klamm group` say about missing groups and uncertain lags.

use crate::client::admin::{Admin, Group, GroupLag, PartitionLag};
use crate::client::{Error, check};
use crate::types::{GroupKind, TimestampMs};
use crate::units::counted;
use crate::wire::ErrorCode;
use crate::{Failure, printable};
use std::time::Duration;

/// How long a time that the user has not asked for may wait for a quota.
const QUOTA_WAIT: Duration = Duration::from_millis(500);

/// Checks that a group exists.
///
/// # Errors
/// It does not exist.
pub(crate) async fn check_exists(admin: &Admin, group: &str) -> Result<(), Failure> {
    let groups = admin.all_groups().await?;
    if groups.contains_key(group) {
        return Ok(());
    }
    Ok(check(ErrorCode::GroupIdNotFound.code(), None, format!("group {group}"))?)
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
