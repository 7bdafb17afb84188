//! What only a broker can see of the applications that use it. `klamm_tools::diagnosis` puts it into words.

mod progress;
pub mod query;

pub use progress::Progress;

use crate::client::admin::{Admin, partition_key};
use crate::coordinator::GroupCoordinator;
use crate::types::{GroupId, TimestampMs};
use query::{FirstCommit, GroupReport, Rebalances};
use std::time::Duration;
use tokio::time::timeout;

/// A report does not wait longer for the leaders of the group's partitions.
const OBSERVATION_TIMEOUT: Duration = Duration::from_secs(1);

/// The report about a group that this broker coordinates. `now` is a steady time.
pub async fn report(
    id: &GroupId,
    groups: &GroupCoordinator,
    progress: &Progress,
    (admin, now): (&Admin, TimestampMs),
) -> GroupReport {
    // The last sample can be ten seconds old, and a broker without a console takes none.
    let observe = async {
        let group = admin.describe_group(id.as_str()).await.ok()?;
        progress.observe(admin, &[admin.lag(&group).await.ok()?], now).await;
        Some(())
    };
    if groups.summary(id).is_ok_and(|(members, _)| members > 0) {
        let _ = timeout(OBSERVATION_TIMEOUT, observe).await;
    } else {
        progress.record_absence(id, now);
    }
    let first_commits = groups.first_commits(id).into_iter().map(|(partition, commit)| FirstCommit {
        partition: partition_key(&partition),
        offset: commit.offset.0,
        records: commit.records,
    });
    GroupReport {
        stalls: progress.stalls(id, now),
        first_commits: first_commits.filter(|commit| commit.records != Some(0)).collect(),
        rebalances: groups.rebalance_loop(id).map(|found| Rebalances {
            rounds: found.rounds,
            for_ms: found.time.as_millis() as u64,
            client_id: found.client_id,
            reason: found.reason,
        }),
    }
}
