//! This broker's part of each mirror. Without a mirror, there are no such metrics.

use super::super::RunningBroker;
use super::Page;
use crate::mirror::report::{MirrorReport, TopicReport, TopicState};
use std::fmt;

pub(super) fn write(page: &mut Page<'_>, running: &RunningBroker) -> fmt::Result {
    let reports = running.context.services.broker.as_ref().map(|broker| broker.mirrors.reports()).unwrap_or_default();
    if reports.is_empty() {
        return Ok(());
    }
    let mirrors = || reports.iter().map(|report| ([("mirror", report.name.as_str())], report));
    let help = "The parts of a mirror that fail, such as reaching the source or copying offsets";
    page.gauges("klamm_mirror_problems", help, mirrors().map(|(labels, report)| (labels, report.problems.len())))?;
    let help = "Bytes of records that were copied from the source";
    page.counters("klamm_mirror_copied_bytes", help, mirrors().map(|(labels, report)| (labels, report.copied_bytes)))?;
    let help = "Groups that still read at the source, although they have moved or their topics were promoted";
    let left_behind = |report: &MirrorReport| report.groups.iter().filter(|group| group.is_left_behind).count();
    page.gauges(
        "klamm_mirror_groups_left_behind",
        help,
        mirrors().map(|(labels, report)| (labels, left_behind(report))),
    )?;
    let mut of_topics = |name, help, value: fn(&TopicReport) -> Option<f64>| {
        let topics = reports.iter().flat_map(|report| report.topics.iter().map(move |topic| (report, topic)));
        let samples = topics.filter_map(|(report, topic)| {
            Some(([("mirror", report.name.as_str()), ("topic", topic.name.as_str())], value(topic)?))
        });
        page.gauges(name, help, samples)
    };
    of_topics(
        "klamm_mirror_lag_records",
        "Offsets that the partitions led here lack, as far as that is known",
        |topic| (topic.progress.measured > 0).then_some(topic.progress.lag as f64),
    )?;
    of_topics("klamm_mirror_lag_seconds", "How far the slowest partition led here is behind the source", |topic| {
        topic.state.is_copying().then_some(topic.progress.lag_ms as f64 / 1000.0)
    })?;
    of_topics("klamm_mirror_topic_failing", "1 if the topic is not copied, or awaits promotion", |topic| {
        (topic.state != TopicState::Promoted)
            .then_some(f64::from(topic.state != TopicState::Copying || topic.cause().is_some()))
    })?;
    of_topics("klamm_mirror_cleanup_paused", "1 if a forced promotion has paused retention and compaction", |topic| {
        (topic.state == TopicState::Promoted).then_some(f64::from(topic.is_forced))
    })?;
    of_topics(
        "klamm_mirror_missed_records",
        "Offsets that were deleted before their copy, until that is accepted",
        |topic| Some(topic.missed() as f64),
    )?;
    of_topics("klamm_mirror_late_records", "Offsets at the source that a promoted topic lacks", |topic| {
        (topic.state == TopicState::Promoted).then_some(topic.late_records as f64)
    })
}
