//! Compares the groups that this broker coordinates with those of the source, and copies their offsets and settings.
//!
//! Invariants:
//! * each copied offset lies within the committed records from the source. So a consumer skips none of them, whenever the topic is promoted;
//! * offsets name neither a topic id nor a history. So they count only if, after they were read, their topic still continues the source;
//! * a round is complete only if no group can have been overlooked. A group that it could not read is unknown.

mod offsets;
mod reading;
pub(super) mod settings;

use super::link::{ComparedGroups, Duty, Link, Source};
use super::local::LocalTopic;
use super::report::{GroupReport, GroupState};
use super::source::SourceImage;
use super::{source_health, status};
use crate::client::admin::Commits;
use crate::client::{Error, Partition};
use crate::config::MirrorState;
use crate::runtime::Watched;
use crate::types::GroupId;
use futures_util::future::join_all;
use offsets::Comparison;
use reading::{ConfiguredGroups, SourceGroup};
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// Their records are replicated together.
const GROUPS_AT_ONCE: usize = 64;
/// For how long a commit at the source counts as a sign of a consumer there. One that assigns its own partitions leaves no other.
const COMMIT_MEMORY: Duration = Duration::from_secs(10 * 60);

/// What a round has found out about the topics, after it has read the offsets.
struct Round<'a> {
    link: &'a Link,
    source: Arc<Source>,
    topics: BTreeMap<String, LocalTopic>,
    /// The committed offsets here, of those partitions in which an offset means the same record on both sides.
    ranges: HashMap<Partition, Range<i64>>,
}

/// What earlier rounds have seen of a group.
#[derive(Default)]
struct History {
    /// Its offsets at the source, in the partitions that have moved or were promoted.
    frozen: Commits,
    /// When one of them has last changed, with its topic.
    last_commit: Option<(Instant, String)>,
}

type Histories = HashMap<GroupId, History>;

/// Never returns.
pub(super) async fn run(link: Arc<Link>) {
    let mut histories = Histories::new();
    let mut configured = ConfiguredGroups::default();
    loop {
        link.pause(&link.needs_groups).await;
        let began = Instant::now();
        let coordinator_epochs = link.local.coordinator_epochs();
        let earlier = link.groups.current();
        let mut reports = Vec::from_iter(earlier.iter().flat_map(|all| &all.reports).map(GroupReport::outdated));
        let result = Box::pin(compare_all(&link, &mut configured, &mut histories, &mut reports)).await;
        let is_complete = result == Ok(true);
        link.record_result(Duty::Groups, result.map(drop));
        let compared = ComparedGroups { began, ended: Instant::now(), coordinator_epochs, is_complete, reports };
        link.groups.send_replace(Some(Arc::new(compared)));
    }
}

/// Handles as many groups as possible, and replaces the `reports`. Returns whether the round is complete, or its first error.
async fn compare_all(
    link: &Link,
    configured: &mut ConfiguredGroups,
    histories: &mut Histories,
    reports: &mut Vec<GroupReport>,
) -> Result<bool, Error> {
    let Some(before) = link.reachable_source() else { return Ok(false) };
    let (mut groups, mut result) = reading::read_all(link, &before, reports).await;
    // Otherwise a group with offsets could pass for one without.
    if result.is_ok() {
        result = configured.add_to(&mut groups, link, &before).await;
    }
    let Some(round) = Round::after_reading(link, &groups).await? else { return Ok(false) };
    result = source_health::check_coordinators(&round.source.image).and(result);
    let mut is_complete = round.source.image.has_coordinators_of(&before.image);
    let mut earlier = std::mem::take(histories);
    reports.clear();
    for some in groups.chunks(GROUPS_AT_ONCE) {
        let copies: Vec<_> = some.iter().map(|group| round.copy(group)).collect();
        for (group, compared) in some.iter().zip(join_all(copies).await) {
            let history = histories.entry(group.id.clone()).or_insert(earlier.remove(&group.id).unwrap_or_default());
            match compared {
                Ok(compared) => {
                    is_complete &= !compared.is_awaited;
                    reports.extend(round.report(group, &compared, history));
                }
                Err(error) => {
                    reports.push(GroupReport::unknown(group.id.as_str(), error.to_string()));
                    result = result.and(Err(error));
                }
            }
        }
    }
    result.map(|()| is_complete)
}

impl Round<'_> {
    async fn copy(&self, group: &SourceGroup) -> Result<Comparison, Error> {
        let mut compared = self.copy_offsets(group).await?;
        if group.is_share_group {
            self.copy_settings(group, &mut compared).await;
        }
        Ok(compared)
    }

    /// `None` if the source does not respond.
    async fn after_reading<'a>(link: &'a Link, groups: &[SourceGroup]) -> Result<Option<Round<'a>>, Error> {
        let before = link.topics();
        let all = groups.iter().flat_map(|group| &group.offsets).flat_map(Commits::keys);
        let exists =
            |(name, index): &&Partition| before.get(name).is_some_and(|one| *index < one.topic.partition_count());
        let used: BTreeSet<&Partition> = all.filter(exists).collect();
        let mut ranges = HashMap::new();
        if !used.is_empty() {
            ranges = link.local.offset_ranges(Vec::from_iter(used)).await?;
            // Afterwards, so that no range of a copy has the records of a producer after a promotion.
            let status = status::gather(&link.local.router).await?.remove(&link.config.name).unwrap_or_default();
            let is_compared = |name: &String| status.topics.get(name).is_some_and(|topic| topic.lag().is_some());
            ranges.retain(|(name, _), _| !before[name].mirrored.is_read_only() || is_compared(name));
        }
        let Some(source) = link.refresh().await else { return Ok(None) };
        let topics = link.topics();
        ranges.retain(|(name, _), _| continues(&source.image, topics.get(name)));
        Ok(Some(Round { link, source, topics, ranges }))
    }

    fn state(&self, topic: &str) -> Option<MirrorState> {
        self.topics.get(topic).map(|local| local.mirrored.state)
    }

    /// `None` if the group has nothing to do with the mirror's topics.
    fn report(&self, group: &SourceGroup, compared: &Comparison, history: &mut History) -> Option<GroupReport> {
        let offsets = group.offsets.as_ref().ok()?;
        let has_moved = |topic: &str| compared.moved.contains(topic);
        let is_frozen = |topic: &str| has_moved(topic) || self.state(topic) == Some(MirrorState::Promoted);
        let changed =
            history.frozen.iter().find(|(partition, old)| offsets.get(*partition).is_some_and(|new| new.0 > old.0));
        if let Some(((topic, _), _)) = changed {
            history.last_commit = Some((Instant::now(), topic.clone()));
        }
        history.last_commit.take_if(|(at, topic)| at.elapsed() > COMMIT_MEMORY || !is_frozen(topic));
        history.frozen.clone_from(offsets);
        history.frozen.retain(|(topic, _), _| is_frozen(topic));
        let reads = Vec::from_iter(group.consumed.iter().filter(|topic| self.state(topic).is_some()).cloned());
        let left = reads.iter().find(|topic| is_frozen(topic)).or(history.last_commit.as_ref().map(|(_, topic)| topic));
        let alarm = left.map(|topic| {
            if has_moved(topic) {
                format!("it reads {topic} in both clusters. Stop its consumers at the source")
            } else {
                format!("it still reads {topic} at the source, and gets no new records there. Move its consumers")
            }
        });
        let state = match compared {
            Comparison { moved, .. } if !moved.is_empty() => GroupState::Moved,
            Comparison { behind: Some(_), .. } => GroupState::Behind,
            Comparison { has_offsets: true, .. } => GroupState::Copied,
            _ if reads.is_empty() => return None,
            _ => GroupState::Behind,
        };
        let members = (!reads.is_empty() && alarm.is_none()).then(|| "it has members at the source".to_owned());
        let foreign = offsets.keys().find(|(topic, _)| !self.link.config.selects_topic(topic));
        let foreign = foreign.map(|(topic, _)| format!("it also has offsets in {topic}, which this mirror leaves out"));
        let is_left_behind = alarm.is_some();
        let remarks = [alarm, compared.behind.clone(), members, foreign].into_iter().flatten().collect();
        Some(GroupReport { id: group.id.to_string(), state, is_unknown: false, is_left_behind, reads, remarks })
    }
}

fn continues(source: &SourceImage, copy: Option<&LocalTopic>) -> bool {
    copy.is_some_and(|local| source.original(local.topic.name.as_str(), &local.mirrored).is_some())
}
