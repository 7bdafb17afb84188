//! Passes on to the partitions of each broker when the planner has last found their settings equal to the source's.
//!
//! Invariant: a topic whose settings or source fail has no such time, so that outdated settings delete nothing.

use super::link::Link;
use super::query::{self, Query, Reply};
use super::report::{MirrorReport, TopicReport};
use super::{local_report, plan};
use crate::types::TimestampMs;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn run(link: Arc<Link>) {
    loop {
        sleep(link.config.interval).await;
        let (asked_at, now) = (Instant::now(), link.local.now());
        let reports = planners_reports(&link).await.unwrap_or_default();
        let topics =
            reports.into_iter().filter(|report| report.name == link.config.name).flat_map(|report| report.topics);
        let confirmed = |topic: TopicReport| {
            let age_ms = topic
                .settings_age_ms
                .filter(|_| topic.is_at_source && topic.problem.is_none() && topic.skipped_limit().is_none())?;
            // One more interval lets the changed settings reach this broker.
            let age = Duration::from_millis(age_ms.unsigned_abs()) + link.config.interval;
            Some((topic.name, (asked_at.checked_sub(age)?, TimestampMs(now.0 - plan::milliseconds(age)))))
        };
        link.local.partitions.confirm_settings(&link.config.name, topics.filter_map(confirmed).collect());
    }
}

async fn planners_reports(link: &Arc<Link>) -> Option<Vec<MirrorReport>> {
    if link.local.is_planner() {
        return Some(local_report::build(&link.local, std::slice::from_ref(link), None));
    }
    match timeout(RESPONSE_TIMEOUT, query::ask(&link.local.router, link.local.planner()?.0, &Query::Reports))
        .await
        .ok()?
        .ok()?
    {
        Reply::Reports(reports) => Some(reports),
        Reply::Check(_) | Reply::UsedIds(_) | Reply::UnknownMirror => None,
    }
}
