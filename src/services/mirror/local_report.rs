//! Builds the reports of this broker from the metadata and from what the tasks have published.

use super::link::{Duty, Link};
use super::local::{LocalCluster, LocalTopic};
use super::plan::milliseconds;
use super::report::{GroupReport, MirrorReport, TopicReport, TopicState};
use super::source_health;
use crate::config::MirrorState;
use crate::runtime::Watched;
use crate::types::TopicName;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Older progress is unknown: the copier waits for the disk.
const PROGRESS_AGE_MS_MAX: i64 = 10_000;
/// A comparison of the groups that is later than this makes them unknown.
const GROUPS_DELAY_MAX: Duration = Duration::from_secs(3);

/// The reports of the configured mirrors, and of those that only the metadata has. Groups count if they were compared after `fresh_since`.
pub(super) fn build(local: &LocalCluster, links: &[Arc<Link>], fresh_since: Option<Instant>) -> Vec<MirrorReport> {
    let mut mirrors: BTreeMap<String, Vec<LocalTopic>> =
        links.iter().map(|link| (link.config.name.clone(), Vec::new())).collect();
    mirrors.extend(local.membership.image().noted_mirrors().map(|name| (name.to_owned(), Vec::new())));
    for topic in local.topics() {
        mirrors.entry(topic.mirrored.mirror.clone()).or_default().push(topic);
    }
    let reports = mirrors.into_iter().map(|(name, topics)| match links.iter().find(|link| link.config.name == name) {
        Some(link) => configured(link, &topics, fresh_since),
        None => unconfigured(local, name, &topics),
    });
    reports.collect()
}

fn configured(link: &Link, local_topics: &[LocalTopic], fresh_since: Option<Instant>) -> MirrorReport {
    let now = link.local.now();
    let source = link.source.current();
    let image = link.local.membership.image();
    let notes = image.mirror(&link.config.name);
    let has_ended = notes.has_ended();
    let state = link.state.lock();
    let mut deleted = Vec::new();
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
        if let Some(findings) = state.findings.get(&report.name).filter(|_| report.state.is_copying()) {
            let safety = findings.source_safety;
            let original = source.as_ref().and_then(|source| source.image.topics.get(&report.name));
            report.risk = original
                .and_then(|original| source_health::below_min_isr(&report.name, original, safety.min_isr))
                .or_else(|| safety.weakness(&link.config, image.brokers.len(), local.replicas()));
        }
        topics.insert(report.name.clone(), report);
    }
    for (name, original) in source.iter().flat_map(|source| &source.image.topics) {
        if notes.is_deleted(name) {
            deleted.push(name.clone());
            continue;
        }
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
        // A promotion waits for this time.
        let is_checked = report.state != TopicState::Promoting || findings.completeness == Some(Ok(()));
        report.settings_age_ms = findings.settings_copied_at.filter(|_| is_checked).map(|at| now.0 - at.0);
        report.incomplete = findings.completeness.clone().and_then(Result::err);
        report.skipped_settings.clone_from(&findings.skipped_settings);
        report.late_records = findings.late_records;
        report.late_records_age_ms = findings.late_records_at.map(|at| now.0 - at.0);
    }
    let mut problems: Vec<String> = state.problems.values().cloned().collect();
    if source.is_none() && !state.problems.contains_key(&Duty::Source) {
        problems.push("the source has not responded yet".into());
    } else if source.is_some() && topics.is_empty() && !has_ended {
        problems.push("no topic of the source matches. Check the mirror's `brokers` and `topics`".into());
    }
    let entries = link.config.topics.included.unmatched(topics.keys().chain(&deleted).map(String::as_str));
    let is_expected = |entry: &&str| TopicName::new(entry).is_ok() && link.config.selects_topic(entry);
    let unmatched = entries.into_iter().find(is_expected).filter(|_| source.is_some() && !has_ended).map(str::to_owned);
    problems.extend(
        unmatched
            .iter()
            .map(|name| format!("the source lists no topic {name}. Check `topics`, and the user's permissions")),
    );
    let (groups, groups_age_ms) = groups(link, fresh_since);
    MirrorReport {
        source_id: link.source_id(),
        deleted,
        has_ended,
        unmatched,
        name: link.config.name.clone(),
        section: Some(link.config.checksum()),
        problems,
        copied_bytes: state.copied_bytes,
        topics: topics.into_values().collect(),
        groups,
        groups_age_ms,
    }
}

/// The groups, and the age of their last comparison if that was complete.
fn groups(link: &Link, fresh_since: Option<Instant>) -> (Vec<GroupReport>, Option<i64>) {
    let Some(last) = link.groups.current() else { return (Vec::new(), None) };
    let is_overdue = last.ended.elapsed() > link.config.interval + (last.ended - last.began) + GROUPS_DELAY_MAX;
    if is_overdue || Some(last.began) < fresh_since || last.coordinator_epochs != link.local.coordinator_epochs() {
        return (last.reports.iter().map(GroupReport::outdated).collect(), None);
    }
    (last.reports.clone(), last.is_complete.then(|| milliseconds(last.began.elapsed())))
}

fn unconfigured(local: &LocalCluster, name: String, topics: &[LocalTopic]) -> MirrorReport {
    let is_needed = topics.iter().any(|topic| topic.mirrored.is_read_only());
    let problem = format!(
        "the configuration has no section [mirror.{name}]. Add it, promote the topics with --force, or delete them"
    );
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
    let named = TopicReport { name: topic.name.to_string(), mirror: mirrored.mirror.clone(), ..TopicReport::default() };
    let problem = (state == TopicState::Stopped).then(|| {
        let cause = mirrored.stop_cause.as_deref().unwrap_or("it was stopped by hand");
        let [keep, reset] = ["promote --force", "reset"].map(|words| named.command(words));
        format!("{cause}. Keep this copy with {keep}. Or discard it: with {reset} if the source has the topic, else with `klamm topic delete`")
    });
    let damaged = led.iter().find(|partition| state.is_copying() && !partition.damage().is_empty());
    let damage = damaged.map(|one| format!("{} is damaged here; run `klamm cluster health`", one.topic_partition()));
    TopicReport {
        state,
        partitions: topic.partitions.len(),
        local_partitions: topic.partitions.len(),
        led: led.len(),
        writable: led.iter().filter(|partition| !partition.leads_mirror()).count(),
        problem: problem.or(damage),
        gaps: local.membership.image().mirror(&mirrored.mirror).gaps(topic.name.as_str()).collect(),
        is_forced: mirrored.is_forced,
        open_transactions: open_transactions.collect(),
        ..named
    }
}
