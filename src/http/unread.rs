//! Notices when records are removed that a group with members has not read. Runs only on a broker with `max_size`.
//!
//! Invariant: groups are checked right after each round of `max_size`, because a consumer soon resets its offset, and hides the loss.

use super::{RunningBroker, blocking, history, snapshot};
use crate::client::admin::{GroupLag, PartitionLag};
use crate::runtime::logging::warn;
use crate::types::{GroupKind, TopicPartition};
use crate::wire::assigned_partitions;
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};

const CHECK_PAUSE: Duration = Duration::from_secs(1);

/// Never returns.
pub(super) async fn watch(running: Arc<RunningBroker>) {
    let mut rounds = running.context.services.partitions.subscribe_size_report();
    loop {
        // Other brokers remove records too.
        let _ = timeout(history::INTERVAL, rounds.changed()).await;
        let groups = blocking(running.clone(), |running| read_positions(running)).await;
        let mut starts = groups.clone();
        starts.iter_mut().flat_map(|group| &mut group.partitions).for_each(|lag| lag.committed = None);
        // This asks the leaders. After an error, their starts stay unknown.
        let _ = running.admin_client().add_ends(&mut starts).await;
        let now = running.context.services.clock.now();
        let missed = &running.context.services.checks.missed_records;
        missed.recent(now);
        for (group, starts) in groups.iter().zip(&starts) {
            for (lag, PartitionLag { start, .. }) in group.partitions.iter().zip(&starts.partitions) {
                // Many clients do not commit past the marker that ends a transaction.
                let Some((committed, start)) = lag.committed.zip(*start).filter(|(at, start)| at.0 < start.0 - 1)
                else {
                    continue;
                };
                let (group, TopicPartition { topic, partition }) = (&group.id, &lag.partition);
                if missed.note(group, topic, now) {
                    warn!(
                        %group, %topic, %partition, offset = %committed, log_start = %start,
                        "records were deleted before a group had read them; raise max_size or the retention, or speed up its consumers"
                    );
                }
            }
        }
        sleep(CHECK_PAUSE).await;
    }
}

/// The committed offsets of the partitions that members have now.
fn read_positions(running: &RunningBroker) -> Vec<GroupLag> {
    let Some(services) = &running.context.services.broker else { return Vec::new() };
    let mut groups = snapshot::monitored_groups(running);
    groups.retain(|group| group.members > 0);
    for group in &mut groups {
        let members = services.groups.describe(&group.id).ok().flatten().map(|found| found.members).unwrap_or_default();
        let mut assigned =
            HashSet::<_>::from_iter(members.iter().flat_map(|member| assigned_partitions(&member.assignment)));
        if group.kind == GroupKind::Streams {
            assigned.extend(services.groups.partitions_of_tasks(&group.id));
        }
        let positions = group.partitions.drain(..).filter(|lag| assigned.contains(&lag.partition));
        group.partitions = positions.map(|lag| PartitionLag::new(lag.partition, lag.committed)).collect();
    }
    groups
}
