//! Limits retention and compaction where the settings of a topic may be outdated: in a mirror, and after a restore.
//!
//! Invariant: a log is cleaned by the settings that were checked here, even if they change meanwhile.

use crate::config::LogConfig;
use crate::hosted::{AgedEnd, Partition};
use crate::manager::{ConfirmedSettings, PartitionManager};
use crate::storage::Cleanable;
use crate::types::Offset;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::time::Instant;

impl PartitionManager {
    /// Replaces the confirmations of a mirror. Its other topics keep all records.
    pub fn confirm_settings(&self, mirror: &str, topics: ConfirmedSettings) {
        self.confirmed_settings.lock().insert(mirror.to_owned(), topics);
    }

    /// What may be removed from a partition now; `None` if only the records below its log start.
    ///
    /// A copy gets records sooner than settings, and time passes without either. So it cleans only what was due before a confirmation.
    pub fn cleanable(&self, partition: &Partition) -> Option<Cleanable> {
        let config = Arc::clone(&partition.config());
        let mirrored = config.mirrored.clone();
        if self.holds_retention.load(Ordering::Relaxed) || mirrored.as_ref().is_some_and(|one| one.is_cleanup_paused())
        {
            return None;
        }
        let Some(mirrored) = mirrored.filter(|mirrored| mirrored.is_read_only()) else {
            return Some(Cleanable::all(config));
        };
        let topic = partition.topic_partition().topic.as_str();
        let (confirmed_at, as_of) = *self.confirmed_settings.lock().get(&mirrored.mirror)?.get(topic)?;
        Some(Cleanable { end: end_before(partition, &config, confirmed_at)?, as_of, config })
    }
}

/// A high watermark that the partition had before a confirmation, and with these settings.
fn end_before(partition: &Partition, config: &Arc<LogConfig>, confirmed_at: Instant) -> Option<Offset> {
    let mut end = partition.aged_end.lock();
    let rules = |config: &LogConfig| (config.retention, config.retention_bytes, config.compaction);
    if end.settings.as_deref().map(rules) != Some(rules(config)) {
        // Somebody may have changed them here.
        *end = AgedEnd { settings: Some(config.clone()), ..AgedEnd::default() };
    }
    if let Some((offset, _)) = end.next.take_if(|(_, at)| *at < confirmed_at) {
        end.aged = Some(offset);
    }
    end.next.get_or_insert((partition.log().high_watermark(), Instant::now()));
    end.aged
}
