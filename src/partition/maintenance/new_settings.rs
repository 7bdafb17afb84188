//! Wakes a task that works only for topics with some setting, when it may have more to do.

use crate::config::{BrokerConfig, LogConfig};
use crate::manager::PartitionManager;
use crate::topic_cursor::TopicCursor;
use crate::types::Offset;
use std::sync::Arc;
use tokio::sync::watch;

pub(super) struct NewSettings<'a> {
    partitions: &'a PartitionManager,
    is_wanted: fn(&LogConfig) -> bool,
    applied: watch::Receiver<Offset>,
    cursor: TopicCursor,
    /// The broker's settings, once they have applied to all topics.
    config: Option<Arc<BrokerConfig>>,
}

impl NewSettings<'_> {
    pub(super) fn new(partitions: &PartitionManager, is_wanted: fn(&LogConfig) -> bool) -> NewSettings<'_> {
        let applied = partitions.subscribe_applied();
        NewSettings { partitions, is_wanted, applied, cursor: TopicCursor::default(), config: None }
    }

    /// Waits until an image has changed the broker's settings, or a topic with the wanted ones. It looks at no other topic.
    pub(super) async fn changed(&mut self) {
        loop {
            self.applied.changed().await.expect("the manager holds the sender");
            let config = self.partitions.applied_config.load_full();
            let has_new_defaults = self.config.replace(config.clone()).is_none_or(|old| !Arc::ptr_eq(&old, &config));
            let changed = self.partitions.changed_topics(&mut self.cursor).topics;
            if has_new_defaults || changed.iter().any(|topic| topic.has_config(self.is_wanted)) {
                return;
            }
        }
    }
}
