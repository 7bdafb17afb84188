//! This broker's work on its bucket. Without a bucket, there are no such metrics.

use super::super::RunningBroker;
use super::Page;
use crate::tier::report::TopicReport;
use std::fmt;

pub(super) fn write(page: &mut Page<'_>, running: &RunningBroker) -> fmt::Result {
    let Some(tier) = running.context.services.broker.as_ref().and_then(|broker| broker.tier.get()) else {
        return Ok(());
    };
    let report = tier.report();
    let store = tier.store();
    let labels = [("url", report.url.as_str())];
    for (name, help, counter) in [
        ("klamm_tier_uploaded_bytes", "Bytes that were written to the bucket", &store.uploaded_bytes),
        ("klamm_tier_downloaded_bytes", "Bytes that were read from the bucket", &store.downloaded_bytes),
        ("klamm_tier_requests", "Requests to the store, without their retries", &store.requests),
        ("klamm_tier_failed_requests", "Requests to the store that failed despite retries", &store.failures),
    ] {
        page.counters(name, help, [(labels, counter.get())])?;
    }
    let led = report.topics.values().filter(|topic| topic.led > 0);
    let ages = led.map(|topic| if topic.backed_up == topic.led { seconds(topic.backup_age_ms) } else { f64::INFINITY });
    let age = ages.fold(seconds(report.metadata_age_ms.unwrap_or(0)), f64::max);
    let failing = report.topics.values().filter(|topic| topic.problem.is_some()).count();
    let mut gauge =
        |name, help, value: Option<f64>| page.gauges(name, help, value.into_iter().map(|value| (labels, value)));
    gauge("klamm_tier_writable", "1 if this broker may write to the bucket", Some(report.may_write.into()))?;
    gauge(
        "klamm_tier_problems",
        "Failing topics, plus 1 if the bucket as a whole fails",
        Some((failing + report.problems.len()) as f64),
    )?;
    gauge("klamm_tier_cache_bytes", "Downloaded records in the data directory", Some(report.cache_bytes as f64))?;
    gauge(
        "klamm_tier_monthly_dollars",
        "What the partitions led here would cost in S3",
        Some(report.monthly_dollars()),
    )?;
    let help = "The age of the oldest backup of the partitions led here; infinite if one has none";
    gauge("klamm_tier_backup_age_seconds", help, report.has_backup.then_some(age))?;
    let mut of_topics = |name, help, value: fn(&TopicReport) -> f64| {
        page.gauges(name, help, report.topics.iter().map(|(name, topic)| ([("topic", name.as_str())], value(topic))))
    };
    of_topics("klamm_tier_bucket_bytes", "The size in the bucket of the partitions led here", |topic| {
        topic.bucket_bytes as f64
    })?;
    of_topics("klamm_tier_pending_bytes", "Their committed records that the bucket lacks", |topic| {
        topic.pending_bytes as f64
    })?;
    of_topics("klamm_tier_upload_lag_seconds", "How long their records have been due for an upload", |topic| {
        seconds(topic.lag_ms)
    })
}

fn seconds(milliseconds: u64) -> f64 {
    milliseconds as f64 / 1000.0
}
