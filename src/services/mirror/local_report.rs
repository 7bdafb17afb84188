//! Builds the reports of this broker from the metadata and from what the tasks have published.

use super::link::{Duty, Link};
use super::local::{LocalCluster, LocalTopic};
use super::report::{MirrorReport, TopicReport, TopicState};
use crate::config::MirrorState;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Older progress is unknown: the copier waits for the disk.
const PROGRESS_AGE_MS_MAX: i64 = 10_000;

/// The reports of the configured mirrors, and of those that only topics refer to.
pub(super) fn build(local: &LocalCluster, links: &[Arc<Link>]) -> Vec<MirrorReport> {
    let mut mirrors: BTreeMap<String, Vec<LocalTopic>> =
        links.iter().map(|link| (link.config.name.clone(), Vec::new())).collect();
    for topic in local.topics() {
        mirrors.entry(topic.mirrored.mirror.clone()).or_default().push(topic);
    }
    let reports = mirrors.into_iter().map(|(name, topics)| match links.iter().find(|link| link.config.name == name) {
        Some(link) => configured(link, &topics),
        None => unconfigured(local, name, &topics),
    });
    reports.collect()
}

fn configured(link: &Link, local_topics: &[LocalTopic]) -> MirrorReport {
    let now = link.local.now();
    let source = link.source.borrow().clone();
    let state = link.state.lock();
    let mut topics = BTreeMap::new();
    for local in local_topics {
        let mut report = stored(&link.local, local);
        if let Some(progress) = state.progress.get(&local.topic.id).filter(|_| report.state.is_copying()) {
            let age_ms = state.measured_at.map_or(0, |at| now.0 - at.0).max(0);
            report.progress = progress.clone();
            report.progress.unsynced_ms += age_ms;
            if age_ms > PROGRESS_AGE_MS_MAX {
                report.progress.measured = 0;
                report.progress.lag_ms += age_ms;
            }
        }
        topics.insert(report.name.clone(), report);
    }
    for (name, original) in source.iter().flat_map(|source| &source.image.topics) {
        let report =
            topics.entry(name.clone()).or_insert_with(|| TopicReport { name: name.clone(), ..TopicReport::default() });
        report.is_at_source = !state.problems.contains_key(&Duty::Source);
        if report.state.is_copying() || report.state == TopicState::Missing {
            report.partitions = report.partitions.max(original.partitions.len());
        }
    }
    for (name, findings) in &state.findings {
        let Some(report) = topics.get_mut(name) else { continue };
        if report.state != TopicState::Promoted {
            report.problem = report.problem.take().or_else(|| findings.problem.clone());
        }
        report.settings_age_ms = findings.settings_copied_at.map(|at| now.0 - at.0);
        report.skipped_settings.clone_from(&findings.skipped_settings);
        report.late_records = findings.late_records;
    }
    let mut problems: Vec<String> = state.problems.values().cloned().collect();
    if source.is_none() && !state.problems.contains_key(&Duty::Source) {
        problems.push("the source has not responded yet".into());
    } else if source.is_some() && topics.is_empty() {
        problems.push("no topic of the source matches. Check the mirror's `brokers` and `topics`".into());
    }
    MirrorReport {
        name: link.config.name.clone(),
        section: Some(link.config.checksum()),
        problems,
        copied_bytes: state.copied_bytes,
        topics: topics.into_values().collect(),
        groups: state.groups.clone(),
        groups_age_ms: state.groups_copied_at.map(|at| now.0 - at.0),
    }
}

fn unconfigured(local: &LocalCluster, name: String, topics: &[LocalTopic]) -> MirrorReport {
    let is_needed = topics.iter().any(|topic| topic.mirrored.is_read_only());
    let problem = format!("the configuration has no section [mirror.{name}]. Add it, or promote or delete the topics");
    let topics = topics.iter().map(|topic| stored(local, topic)).collect();
    MirrorReport { name, problems: Vec::from_iter(is_needed.then_some(problem)), topics, ..MirrorReport::default() }
}

/// What the metadata and the logs say about a topic.
fn stored(local: &LocalCluster, LocalTopic { topic, mirrored }: &LocalTopic) -> TopicReport {
    let hosted = local.partitions.hosted().topic_by_id(topic.id).cloned();
    let led = hosted.iter().flat_map(|hosted| hosted.online_partitions()).filter(|one| one.role().is_elected());
    let led: Vec<_> = led.collect();
    let open_transactions = led.iter().filter_map(|partition| {
        let positions = partition.positions();
        let first = partition.stable_end();
        let is_copied = partition.epoch_at(first) < Some(mirrored.first_epoch);
        (first < positions.high_watermark.offset && is_copied)
            .then_some((partition.topic_partition().partition.0, first.0))
    });
    let state = match mirrored.state {
        MirrorState::Copying => TopicState::Copying,
        MirrorState::Stopped => TopicState::Stopped,
        MirrorState::Promoting => TopicState::Promoting,
        MirrorState::Promoted => TopicState::Promoted,
    };
    let problem = (state == TopicState::Stopped).then(|| {
        let cause = mirrored.stop_cause.as_deref().unwrap_or("it was stopped by hand");
        format!(
            "{cause}. Keep this copy with `klamm mirror promote --force`. Or discard it: with `klamm mirror reset` if the source has the \
             topic, and otherwise with `klamm topic delete`"
        )
    });
    TopicReport {
        name: topic.name.to_string(),
        state,
        partitions: topic.partitions.len(),
        local_partitions: topic.partitions.len(),
        led: led.len(),
        writable: led.iter().filter(|partition| !partition.leads_mirror()).count(),
        problem,
        is_forced: mirrored.is_forced,
        open_transactions: open_transactions.collect(),
        ..TopicReport::default()
    }
}
