//! The topics whose deletion this broker has seen, and has not yet entered in `cluster.json`. The file `klamm.deleted` has their ids.
//!
//! Invariant: only these leave the bucket, and those whose deletion is in the metadata log. A topic that the metadata merely lacks
//! may have been lost with a metadata log.

use super::context::Context;
use crate::metadata::ClusterImage;
use crate::runtime::logging::warn;
use crate::runtime::on_blocking_pool;
use crate::types::TopicId;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::Notify;

const FILE_NAME: &str = "klamm.deleted";

pub(super) struct Deletions {
    path: PathBuf,
    /// The last image that was looked at, and the topics.
    state: Mutex<(Arc<ClusterImage>, BTreeSet<TopicId>)>,
    entered: Notify,
}

impl Deletions {
    pub(super) fn read(cx: &Context) -> Deletions {
        let path = cx.local.partitions.config().data_dir.join(FILE_NAME);
        let ids =
            std::fs::read_to_string(&path).unwrap_or_default().lines().filter_map(|line| line.parse().ok()).collect();
        Deletions { path, state: Mutex::new((cx.local.membership.image(), ids)), entered: Notify::new() }
    }

    /// The topics as of the current metadata.
    pub(super) fn pending(&self, cx: &Context) -> BTreeSet<TopicId> {
        let (seen, ids) = &mut *self.state.lock();
        let before = std::mem::replace(seen, cx.local.membership.image());
        ids.extend(seen.deleted_since(before.topic_map()).into_iter().map(|topic| topic.id));
        ids.clone()
    }

    pub(super) fn remove(&self, entered: &BTreeSet<TopicId>) {
        self.state.lock().1.retain(|id| !entered.contains(id));
        self.entered.notify_one();
    }

    /// Keeps the file up to date, for a restart while the store is down.
    pub(super) async fn save_changes(&self, cx: &Context) {
        let mut images = cx.local.membership.published().subscribe();
        let mut saved = self.state.lock().1.clone();
        loop {
            let ids = self.pending(cx);
            if ids != saved {
                let text: String = ids.iter().map(|id| id.to_string() + "\n").collect();
                let disk = cx.local.partitions.disk().clone();
                let path = self.path.clone();
                match on_blocking_pool(move || disk.sync_data(&disk.write_file(&path, text.as_bytes())?)).await {
                    Ok(()) => saved = ids,
                    Err(error) => {
                        warn!(path = %self.path.display(), %error, "could not save the ids of deleted topics")
                    }
                }
            }
            tokio::select! {
                biased;
                _ = images.changed() => {}
                () = self.entered.notified() => {}
            }
        }
    }
}
