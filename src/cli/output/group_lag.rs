//! What `klamm lag` and `klamm group` say beside their tables.

use crate::client::admin::{Admin, Group, GroupLag, PartitionLag};
use crate::client::{Error, check};
use crate::tools::diagnosis::{Facts, Remark, Weight, diagnose};
use crate::types::text::counted;
use crate::types::{GroupKind, TimestampMs};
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

/// The diagnosis of a group. Call it before the times are added.
pub(crate) async fn diagnosis(admin: &Admin, group: &Group, lag: &GroupLag) -> Vec<Remark> {
    // The brokers leave out what the user may not describe.
    let mut facts = Facts::gather(admin, group, lag, &|_| true).await;
    if group.kind == GroupKind::Share {
        facts.share_statuses = admin.share_statuses(group.id.as_str()).await;
    }
    diagnose(&facts)
}

/// Prints the remarks with a wanted weight on standard error, and says if the lag is incomplete.
pub(crate) fn report(lag: &GroupLag, remarks: &[Remark], is_wanted: impl Fn(Weight) -> bool) {
    let group = printable(&lag.id);
    for remark in remarks.iter().filter(|remark| is_wanted(remark.weight)) {
        eprintln!("klamm: {}", printable(remark.text(&format!("group {}", lag.id))));
    }
    if let count @ 1.. = lag.partitions.iter().filter(|lag| lag.is_offline()).count() {
        eprintln!(
            "klamm: the lag of group {group} lacks {} without a leader or coordinator; see `klamm cluster health`",
            counted(count, "partition")
        );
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
