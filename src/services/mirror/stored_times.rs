//! Updates the times in the settings of mirrored topics from the progress of all leaders. The planner calls it in each round.
//!
//! While the source's topic is compacted, the time at which a tiered copy was complete is saved every 75 s. After a restart or a change of
//! leaders, the copy counts as behind since then. So it can stop too early, and need `klamm mirror resume`.

use super::link::{Link, TopicFindings};
use super::local::LocalTopic;
use super::report::TopicReport;
use super::{plan, status};
use crate::client::Error;
use crate::client::admin::SettingChanges;
use crate::config::{LogConfig, Mirrored};
use std::collections::BTreeMap;

/// A partition that cannot begin keeps its topic new for this long. It is copied whole afterwards.
const BEGIN_MS_MAX: i64 = 30_000;

/// Stores when compacted topics, and tiered copies of such topics, were last complete, for their next leaders.
pub(super) async fn renew_synced(
    link: &Link,
    topics: &BTreeMap<String, LocalTopic>,
    findings: &BTreeMap<String, TopicFindings>,
) -> Result<(), Error> {
    let local = &link.local;
    let now = local.now();
    let mut due = Vec::new();
    for (name, LocalTopic { topic, mirrored }) in topics.iter().filter(|(_, one)| one.mirrored.state.is_copying()) {
        let Ok(config) = LogConfig::resolve(&topic.configs, &local.partitions.config()) else { continue };
        // Not for all tiered copies: with a backup, each change uploads a snapshot of the metadata.
        let is_source_compacted = findings.get(name).is_some_and(|found| found.is_source_compacted);
        let unsynced_ms_max = match &config.compaction {
            Some(compaction) => plan::unsynced_ms_max(compaction.tombstone_retention),
            None if is_source_compacted && config.tiering.is_enabled() => plan::UNCOMPACTED_UNSYNCED_MS_MAX,
            None => continue,
        };
        let next = mirrored.synced_at.0.saturating_add(unsynced_ms_max / 4);
        due.extend((next <= now.0).then_some((name, next)));
    }
    if due.is_empty() {
        return Ok(());
    }
    let status = status::gather(&local.router).await?.remove(&link.config.name).unwrap_or_default();
    let changes = due.into_iter().filter_map(|(name, next)| {
        let report = status.topics.get(name).filter(|report| report.lag().is_some())?;
        let synced_at = Some(now.0 - report.progress.unsynced_ms).filter(|at| *at >= next)?;
        Some((name.clone(), SettingChanges::from([(Mirrored::SYNCED_AT.into(), Some(synced_at.to_string()))])))
    });
    let changes: Vec<_> = changes.collect();
    local.admin().alter_all_topics(&changes).await
}

/// Marks the topics whose partitions have all begun. From then on, `since` skips nothing, and each gap is a loss.
pub(super) async fn remove_starts(link: &Link, topics: &BTreeMap<String, LocalTopic>) -> Result<(), Error> {
    let is_new = |local: &LocalTopic| local.mirrored.state.is_copying() && local.mirrored.is_new();
    if !topics.values().any(is_new) {
        return Ok(());
    }
    let status = status::gather(&link.local.router).await?.remove(&link.config.name).unwrap_or_default();
    let has_begun = |report: &TopicReport| {
        let Some(local) = topics.get(&report.name).filter(|local| is_new(local)) else { return false };
        let is_late = link.local.now().0 - local.mirrored.synced_at.0 > BEGIN_MS_MAX;
        report.lag().is_some() || (is_late && report.progress.measured > 0)
    };
    let begun = status.topics.into_values().filter(has_begun);
    let removal = SettingChanges::from([(Mirrored::START.into(), None)]);
    let changes: Vec<_> = begun.map(|report| (report.name, removal.clone())).collect();
    link.local.admin().alter_all_topics(&changes).await
}
