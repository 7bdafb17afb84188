//! What `klamm lag` and `klamm group` say beside their tables.

use crate::client::admin::{Admin, DescribedLag, GroupLag, PartitionLag, ShareStatuses};
use crate::client::{Error, check};
use crate::tools::diagnosis::{Detail, Facts, Remark, Weight, diagnose};
use crate::types::text::counted;
use crate::types::{GroupKind, TimestampMs};
use crate::wire::ErrorCode;
use crate::{Failure, printable};
use klamm_services::applications::unread::add_times;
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

/// The diagnosis of a group.
pub(crate) struct Diagnosis {
    pub(crate) remarks: Vec<Remark>,
    /// Empty unless it is a share group.
    pub(crate) statuses: ShareStatuses,
}

/// The diagnoses of groups, in their order. Call it before the times are added.
pub(crate) async fn diagnoses(admin: &Admin, groups: &[DescribedLag], detail: Detail) -> Vec<Diagnosis> {
    let mut all = Vec::from_iter(groups.iter().map(|one| Facts::new(&one.group, &one.lag)));
    // The brokers leave out what the user may not describe.
    Facts::gather_all(admin, &mut all, detail, &|_| true).await;
    let shared = groups.iter().filter(|one| one.group.kind == GroupKind::Share);
    let shared = Vec::from_iter(shared.map(|one| one.group.id.clone()));
    let leaders = if shared.is_empty() { Vec::new() } else { admin.router().brokers() };
    let mut statuses = admin.share_statuses_at(leaders, &shared).await.found;
    let diagnosis = |mut facts: Facts<'_>| {
        facts.share_statuses = statuses.remove(&facts.group.id).unwrap_or_default();
        Diagnosis { remarks: diagnose(&facts), statuses: facts.share_statuses }
    };
    all.into_iter().map(diagnosis).collect()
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
/// Call it after all other requests, because a broker does not read from a throttled connection.
pub(crate) async fn add_times_if_allowed(admin: &Admin, lags: Vec<&mut PartitionLag>) -> Result<(), Error> {
    match add_times(&admin.with_quota_wait(QUOTA_WAIT), lags).await {
        Ok(()) | Err(Error::Refused(_) | Error::Damaged(_)) => Ok(()),
        Err(error) => Err(error),
    }
}
