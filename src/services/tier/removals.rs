//! Removes deleted topics, and old snapshots and cuts, from the bucket. It runs beside the other work of the custodian.
//!
//! Invariant: each page of deletions follows a read of `cluster.json`, which shows that this cluster still owns the bucket.

use super::context::{Context, Work};
use super::failure::Failure;
use super::history::History;
use crate::remote::{ClusterRecord, Folder};
use crate::runtime::logging::info;
use crate::types::{Offset, TimestampMs, TopicId};
use parking_lot::Mutex;
use std::collections::HashSet;
use tokio::sync::Notify;

#[derive(Default)]
pub(super) struct Removals {
    /// The `cluster.json` that the custodian has last written, and its deleted topics that have folders.
    requested: Mutex<Option<(ClusterRecord, Vec<TopicId>)>>,
    has_request: Notify,
    /// The folders without objects, which some stores keep.
    pub(super) empty: Mutex<HashSet<TopicId>>,
}

impl Removals {
    pub(super) fn request(&self, record: ClusterRecord, with_objects: &HashSet<TopicId>) {
        let topics = record.deleted.keys().copied().filter(|id| with_objects.contains(id)).collect();
        *self.requested.lock() = Some((record, topics));
        self.has_request.notify_one();
    }

    /// Never returns.
    pub(super) async fn run(&self, cx: &Context) {
        let mut pruned_at = None;
        loop {
            self.has_request.notified().await;
            let Some((record, topics)) = self.requested.lock().take() else { continue };
            let mut result = prune(cx, &record, &mut pruned_at).await;
            for id in topics
                .into_iter()
                .filter(|id| cx.is_delay_over(record.deleted[id]) && cx.has_cut_after(record.deleted[id]))
            {
                result = result.and(self.remove_topic(cx, record.generation, id).await);
            }
            cx.record_result(Work::Removals, result);
        }
    }

    async fn remove_topic(&self, cx: &Context, generation: u32, id: TopicId) -> Result<(), Failure> {
        let mut count = 0;
        for folder in Folder::of_topic(&cx.store, id).await? {
            let mut pages = folder.pages(Offset::ZERO);
            while let Some(page) = pages.next().await? {
                if ClusterRecord::expect(&cx.store).await?.generation != generation
                    || cx.local.membership.image().topic_by_id(id).is_some()
                {
                    return Ok(());
                }
                count += page.len();
                cx.store.delete(page.iter().map(|(name, _)| folder.key(name)).collect()).await?;
            }
        }
        if count == 0 {
            self.empty.lock().insert(id);
        } else {
            info!(topic_id = %id, "removed a deleted topic from the bucket");
        }
        Ok(())
    }
}

/// Deletes the snapshots and cuts that were replaced before the delay, except those that `cluster.json` names.
async fn prune(cx: &Context, record: &ClusterRecord, pruned_at: &mut Option<TimestampMs>) -> Result<(), Failure> {
    if record.backup.is_none() || pruned_at.is_some_and(|at| !cx.is_delay_over(at)) {
        return Ok(());
    }
    let History { snapshots, cuts } = History::list(&cx.store).await?;
    let current = ClusterRecord::expect(&cx.store).await?;
    let backups = current.backup.iter().chain(&current.before_claims);
    let named = Vec::from_iter(backups.flat_map(|backup| backup.cut.iter().map(|cut| &cut.key).chain([&backup.key])));
    let published_at = record.backup.as_ref().and_then(|backup| Some(backup.cut.as_ref()?.at));
    let snapshots = snapshots.windows(2).filter(|pair| pair[1].at <= record.written_at);
    let replaced = snapshots.chain(cuts.windows(2).filter(|pair| Some(pair[1].at) <= published_at));
    let keys = replaced.filter(|pair| cx.is_delay_over(pair[1].at) && !named.contains(&&pair[0].key));
    let keys = keys.map(|pair| pair[0].key.clone()).collect();
    if current.generation == record.generation {
        cx.store.delete(keys).await?;
    }
    *pruned_at = Some(cx.now());
    Ok(())
}
