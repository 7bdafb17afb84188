//! Ends the alarm for records that were set aside as missing, if the leader of their partition turns out to have them all.
//!
//! A replica that is damaged, truncated or moved after an unproven election may have had more than the leader. Only a comparison shows
//! whether it did. The same holds if such an election comes later, before the replica has been copied again.

use super::query::{Batches, Query};
use super::repair::Repairs;
use crate::client::admin::partition_key;
use crate::partition::{Comparison, PartitionManager, SetAsideOutline};
use crate::runtime::logging::{info, warn};
use crate::runtime::on_blocking_pool;
use crate::storage::{self, SetAside, SetAsideKind};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const PAUSE_MIN: Duration = Duration::from_secs(1);
const PAUSE_MAX: Duration = Duration::from_secs(60);

impl Repairs {
    /// Compares each directory once. Never returns.
    pub async fn find_spares(self) {
        let (mut found, mut compared) = (self.partitions.subscribe_damage(), BTreeSet::new());
        let (mut since, mut applied) = (Instant::now(), self.partitions.subscribe_applied());
        loop {
            let partitions = self.partitions.clone();
            let listed = on_blocking_pool(move || list_settled(&partitions)).await;
            let has_pending = listed.as_ref().map_or(true, |all| all.iter().any(SetAside::is_pending));
            let must_wait = self.compare_all(listed.unwrap_or_default(), &mut compared).await || has_pending;
            tokio::select! {
                biased;
                _ = found.changed() => since = Instant::now(),
                _ = applied.changed(), if has_pending => {}
                () = sleep((since.elapsed() / 4).min(PAUSE_MAX)), if must_wait => {}
            }
            sleep(PAUSE_MIN).await;
        }
    }

    /// Returns whether a comparison must be repeated.
    async fn compare_all(&self, mut all: Vec<SetAside>, compared: &mut BTreeSet<String>) -> bool {
        all.retain(|aside| aside.kind == SetAsideKind::Missing && !compared.contains(&aside.name));
        let mut must_wait = false;
        for aside in all {
            let report =
                |error: &_| warn!(%error, "could not compare records that were set aside with their partition");
            if matches!(self.compare(&aside).await.inspect_err(report), Ok(Comparison::Undecided)) {
                must_wait = true;
            } else {
                compared.insert(aside.name);
            }
        }
        must_wait
    }

    /// Renames the directory if it is spare.
    async fn compare(&self, aside: &SetAside) -> Result<Comparison, storage::Error> {
        let Some(topic_id) = on_disk(aside, SetAside::topic_id).await else { return Ok(Comparison::Lacks) };
        let topic = self.partitions.hosted().topic_by_id(topic_id).cloned();
        let Some(leader) = topic.and_then(|topic| topic.metadata.partition(aside.partition.partition)?.leader) else {
            return Ok(Comparison::Undecided);
        };
        let Some(last) = on_disk(aside, SetAside::last_batch).await? else { return Ok(Comparison::Lacks) };
        let start = on_disk(aside, SetAside::deleted_end).await;
        let last_epoch = on_disk(aside, move |aside| aside.confirmed_epoch(&last)).await;
        let mut next = Some((0, 0));
        while let Some(from) = next {
            let read = move |aside: &SetAside| {
                aside.read(from, |batch| batch.record_count > 0 && batch.last_offset() >= start)
            };
            let chunk = on_disk(aside, read).await?;
            let damaged = chunk.damaged.into_iter().filter(|offsets| offsets.end > start).collect();
            let query = Query::Compare {
                partition: partition_key(&aside.partition),
                topic_id,
                outline: SetAsideOutline { last_offset: last.last_offset(), last_epoch, damaged },
                batches: Batches(chunk.batches),
            };
            match query.ask(&self.router, leader.0).await.ok().flatten().unwrap_or(Comparison::Undecided) {
                Comparison::HasAll => next = chunk.next,
                other @ (Comparison::Lacks | Comparison::Undecided) => return Ok(other),
            }
        }
        let disk = self.partitions.disk().clone();
        on_disk(aside, move |aside| aside.keep_as_spare(&disk)).await?;
        info!(path = aside.name, "the partition has all records that were set aside; they are spare");
        Ok(Comparison::HasAll)
    }
}

/// The directories that were set aside, after an attempt to settle the [pending](SetAside::is_pending) ones. Blocks on the disk.
pub(super) fn list_settled(partitions: &PartitionManager) -> Result<Vec<SetAside>, storage::Error> {
    let list = || SetAside::directories(&partitions.config().data_dir);
    let all = list()?;
    for aside in all.iter().filter(|aside| aside.is_pending()) {
        if let Err(error) = partitions.settle_set_aside(aside) {
            warn!(%error, "could not record whether a replica that was set aside is spare");
        }
    }
    if all.iter().any(SetAside::is_pending) { list() } else { Ok(all) }
}

async fn on_disk<T: Send + 'static>(aside: &SetAside, work: impl FnOnce(&SetAside) -> T + Send + 'static) -> T {
    let aside = aside.clone();
    on_blocking_pool(move || work(&aside)).await
}
