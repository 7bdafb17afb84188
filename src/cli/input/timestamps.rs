//! Warns about timestamps with which written records are of no use.

use super::position::now;
use crate::client::Cluster;
use crate::settings;
use crate::types::text::compact_duration;
use std::cell::OnceCell;
use std::ops::Range;
use std::time::Duration;

/// As seconds, the years 1973 to 2286.
const LIKELY_SECONDS: Range<i64> = 100_000_000..10_000_000_000;

/// Checks the timestamps for one topic. Each warning appears once.
pub(crate) struct TimestampCheck {
    topic: String,
    retention: Option<Duration>,
    started_at: i64,
    about_seconds: OnceCell<()>,
    about_sign: OnceCell<()>,
    about_retention: OnceCell<()>,
}

impl TimestampCheck {
    /// `None` if the topic replaces the timestamps.
    pub(crate) async fn for_topic(cluster: &mut Cluster, topic: &str) -> Option<TimestampCheck> {
        if cluster.admin().topic_setting(topic, "message.timestamp.type").await.as_deref() == Some("LogAppendTime") {
            return None;
        }
        let deletes = cluster
            .admin()
            .topic_setting(topic, "cleanup.policy")
            .await
            .is_some_and(|policy| policy.contains("delete"));
        let retention = settings::retention(cluster, topic).await.filter(|_| deletes);
        Some(TimestampCheck {
            topic: topic.to_owned(),
            retention,
            started_at: now(),
            about_seconds: OnceCell::new(),
            about_sign: OnceCell::new(),
            about_retention: OnceCell::new(),
        })
    }

    pub(crate) fn check(&self, timestamp: i64) {
        if LIKELY_SECONDS.contains(&timestamp) && self.about_seconds.set(()).is_ok() {
            eprintln!("klamm: warning: the timestamp {timestamp} is in 1970; if it is in seconds, multiply it by 1000");
        }
        // -1 stands for "no timestamp".
        if timestamp < -1 && self.about_sign.set(()).is_ok() {
            eprintln!(
                "klamm: warning: the timestamp {timestamp} is before 1970, so no search by time finds its record"
            );
        }
        if let Some(kept) = self.retention
            && (0..self.started_at).contains(&timestamp)
            && Duration::from_millis(self.started_at.abs_diff(timestamp)) > kept
            && self.about_retention.set(()).is_ok()
        {
            eprintln!(
                "klamm: warning: records are older than the topic's retention of {}, which can delete them at once; to keep them, \
                 run: klamm topic alter {} retention.ms=-1",
                compact_duration(kept),
                self.topic
            );
        }
    }
}
