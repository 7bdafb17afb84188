//! Decides whether a copy can have the id of its original. Clients such as franz-go never accept another id for a running topic.
//!
//! Invariant: an id is used only if every registered broker confirms that its process has never had it. A broker that has missed the
//! deletion of an earlier copy would take the old log for the new one.

use super::local::LocalCluster;
use super::query::{self, Query, Reply};
use crate::client::Error;
use crate::client::admin::ask_each;
use crate::partition::TopicCursor;
use crate::types::TopicId;
use indexmap::IndexSet;
use parking_lot::Mutex;
use std::sync::Arc;

/// Beyond this number, the older half is dropped. Their deletions have long taken effect.
const IDS_MAX: usize = 1 << 17;

/// The ids of the topics that this broker has seen since its start.
#[derive(Default)]
pub(super) struct UsedIds(Mutex<IndexSet<TopicId>>);

impl UsedIds {
    /// Runs until the partitions are closed.
    pub(super) async fn collect(self: Arc<Self>, local: Arc<LocalCluster>) {
        let mut applied = local.partitions.subscribe_applied();
        let mut cursor = TopicCursor::default();
        applied.mark_changed();
        while applied.changed().await.is_ok() {
            let mut ids = self.0.lock();
            if ids.len() > IDS_MAX {
                ids.drain(..IDS_MAX / 2);
            }
            ids.extend(local.partitions.changed_topics(&mut cursor).topics.iter().map(|topic| topic.id));
        }
    }

    /// Those of these ids that this broker has or had.
    pub(super) fn find(&self, local: &LocalCluster, ids: &[TopicId]) -> Vec<TopicId> {
        let hosted = local.partitions.hosted();
        let seen = self.0.lock();
        ids.iter().copied().filter(|id| seen.contains(id) || hosted.topic_by_id(*id).is_some()).collect()
    }
}

/// Those of these ids that any broker has or had.
///
/// # Errors
/// A registered broker is fenced or does not respond.
pub(super) async fn in_cluster(local: &LocalCluster, ids: Vec<TopicId>) -> Result<Vec<TopicId>, Error> {
    let image = local.membership.image();
    if let Some(fenced) = image.brokers.values().find(|broker| broker.fenced) {
        return Err(Error::Usage(format!("broker {} is fenced", fenced.id)));
    }
    let query = &Query::UsedIds(ids);
    let ask = |broker| async move {
        let Reply::UsedIds(used) = query::ask(&local.router, broker, query).await? else {
            return Err(Error::no_broker(broker));
        };
        Ok(used)
    };
    ask_each(image.brokers.keys().map(|id| id.0).collect(), ask).await.complete()
}
