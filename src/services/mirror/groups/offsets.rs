//! Copies the offsets of one group, and compares those that cannot be copied.
//!
//! Invariants: the start offsets of a share group only advance, and no offset in a promoted topic changes.
//!
//! Choices:
//! * The group coordinator copies group offsets, and marks them with a special expiry time. A copied offset must not
//!   replace one that any client has committed. The coordinator tells them apart by the mark, under the group's lock.
//! * A group offset beyond the copied records is lowered to the end of the copy, not held back. A busy group can stay
//!   ahead of the mirror, and would then never get an offset. The lowered offset is also valid after a forced
//!   promotion.
//! * The mirror does not wait for group offsets that are pending in open transactions. The last committed offsets are
//!   safe, and a busy application may always have a pending one.

use super::Round;
use super::reading::SourceGroup;
use crate::client::admin::{Commits, partition_key};
use crate::client::{Error, Partition};
use crate::config::MirrorState;
use crate::coordinator::{Commit, CommittedOffset};
use crate::types::{GroupId, Offset, PartitionIndex};
use crate::wire::ErrorCode;
use std::collections::{BTreeMap, BTreeSet};

/// The offsets of a group are stored in batches of about this size, well below `max.message.bytes`.
const BATCH_BYTES: usize = 256 << 10;

/// How a group here differs from that of the source.
#[derive(Default)]
pub(super) struct Comparison {
    /// The source has offsets of it in the mirror's topics.
    pub(super) has_offsets: bool,
    /// The topics in which it has its own position here.
    pub(super) moved: BTreeSet<String>,
    /// Why it would not continue where it is at the source.
    pub(super) behind: Option<String>,
    /// A promotion must wait for one of its offsets or settings.
    pub(super) is_awaited: bool,
}

/// The offset of a group here.
#[derive(Clone, Copy)]
struct Present {
    offset: i64,
    /// A client has moved it here.
    is_own: bool,
}

impl Round<'_> {
    pub(super) async fn copy_offsets(&self, group: &SourceGroup) -> Result<Comparison, Error> {
        let image = self.link.local.membership.image();
        let notes = image.mirror(&self.link.config.name);
        let mut offsets = group.offsets.clone()?;
        offsets.retain(|(topic, _), _| {
            self.topics.contains_key(topic)
                || (self.source.image.topics.contains_key(topic) && !notes.is_deleted(topic))
        });
        let mut compared = Comparison { has_offsets: !offsets.is_empty(), ..Comparison::default() };
        if offsets.is_empty() {
            return Ok(compared);
        }
        let present = self.present_offsets(group, &offsets).await?;
        let is_stale = |(partition, here): &(&Partition, &Present)| {
            !here.is_own
                && !offsets.contains_key(*partition)
                && self.state(&partition.0).is_some_and(MirrorState::is_copying)
        };
        compared.behind = present.iter().find(is_stale).map(|((topic, index), _)| {
            format!("the source no longer has its offset in {topic}-{index}. Delete it here with `klamm group offset-delete`")
        });
        compared.is_awaited =
            present.iter().filter(is_stale).any(|((topic, _), _)| self.state(topic) == Some(MirrorState::Promoting));
        let mut wanted = Commits::new();
        for (partition, (offset, metadata)) in offsets {
            let here = present.get(&partition).copied();
            if here.is_some_and(|here| here.is_own) {
                compared.moved.insert(partition.0);
                continue;
            }
            let state = self.state(&partition.0);
            let range = self.ranges.get(&partition);
            compared.is_awaited |= state == Some(MirrorState::Promoting) && range.is_none();
            let copy = range.filter(|_| state.is_some_and(MirrorState::is_copying));
            let copy = copy.map(|range| offset.clamp(range.start, range.end));
            let here = here.map(|here| here.offset);
            let next = if group.is_share_group { copy.max(here) } else { copy.or(here) };
            compared.behind = compared.behind.or_else(|| self.difference(group, &partition, offset, next));
            if let Some(copy) = copy.filter(|_| !group.is_share_group || next > here) {
                // Some clients list the records that they have finished there, relative to the offset.
                wanted.insert(partition, (copy, if copy == offset { metadata } else { String::new() }));
            }
        }
        if !group.is_share_group {
            compared.moved.extend(self.commit(&group.id, wanted).await?);
        } else if self.link.local.groups.summary(&group.id).is_ok_and(|(members, _)| members > 0) {
            compared.moved.extend(present.into_keys().chain(wanted.into_keys()).map(|(topic, _)| topic));
        } else if !wanted.is_empty() {
            let starts = wanted.into_iter().map(|(partition, (start, _))| (partition, start)).collect();
            self.link.local.admin().reset_start_offsets(group.id.as_str(), &starts).await?;
        }
        Ok(compared)
    }

    /// Why a consumer would not continue at the same record `here` as `there`.
    fn difference(&self, group: &SourceGroup, partition: &Partition, there: i64, here: Option<i64>) -> Option<String> {
        let (topic, index) = partition;
        let Some(range) = self.ranges.get(partition) else {
            return Some(format!(
                "its offset in {topic}-{index} cannot be compared now; if that lasts, see the state of that topic"
            ));
        };
        let here = here.map(|here| here.max(range.start));
        let finished = group.finished.get(partition).map_or(there, |bounds| there.max(*bounds.start()));
        if here == Some(finished.max(range.start)) || (group.is_share_group && here > Some(finished)) {
            None
        } else if self.state(topic) == Some(MirrorState::Promoted) {
            Some(format!(
                "it is at {there} in {topic}-{index} of the source, and offsets are not copied after a promotion. When it has stopped there, use \
                 `klamm group export` and `import`"
            ))
        } else if there > range.end {
            Some(format!("it is at {there} in {topic}-{index}, whose copy ends at {}", range.end))
        } else {
            Some(format!(
                "it would repeat finished records of {topic}-{index}. To avoid that, drain it at the source before the promotion"
            ))
        }
    }

    async fn present_offsets(
        &self,
        group: &SourceGroup,
        source: &Commits,
    ) -> Result<BTreeMap<Partition, Present>, Error> {
        let mut present = BTreeMap::new();
        if !group.is_share_group {
            let (_, topics) = self.link.local.groups.summary(&group.id).map_err(|error| failure(&group.id, error))?;
            for (topic, partitions) in topics {
                present.extend(partitions.into_iter().map(|(index, stored)| {
                    ((topic.to_string(), index.0), Present { offset: stored.offset.0, is_own: !stored.is_copied() })
                }));
            }
            return Ok(present);
        }
        let positions = match self.link.local.admin().share_positions(group.id.as_str()).await {
            Err(error) if error.error_code() == Some(ErrorCode::GroupIdNotFound) => BTreeMap::new(),
            other => other?,
        };
        for (partition, position) in positions {
            let partition = partition_key(&partition);
            let Some((Offset(offset), (there, _))) = position.start.zip(source.get(&partition)) else { continue };
            let finished = group.finished.get(&partition).map_or(*there, |bounds| *bounds.end());
            let is_own = offset > finished && self.ranges.get(&partition).is_none_or(|range| offset > range.start);
            present.insert(partition, Present { offset, is_own });
        }
        Ok(present)
    }

    /// Returns the topics in which the group keeps its own offsets.
    async fn commit(&self, id: &GroupId, offsets: Commits) -> Result<Vec<String>, Error> {
        let now = self.link.local.now();
        let mut batches = BTreeMap::<usize, Vec<Commit>>::new();
        let mut bytes = 0;
        for ((topic, index), (offset, metadata)) in offsets {
            let local = &self.topics[&topic].topic;
            bytes += size_of::<Commit>() + id.as_str().len() + topic.len() + metadata.len();
            let committed = CommittedOffset::copied(local.id, Offset(offset), &metadata, now);
            let commit = Commit { topic: local.name.clone(), partition: PartitionIndex(index), committed };
            batches.entry(bytes / BATCH_BYTES).or_default().push(commit);
        }
        let mut moved = Vec::new();
        for commits in batches.into_values() {
            let kept = self.link.local.groups.copy_offsets(id, commits).await.map_err(|error| failure(id, error))?;
            moved.extend(kept.iter().map(ToString::to_string));
        }
        Ok(moved)
    }
}

fn failure(id: &GroupId, error: impl std::fmt::Display) -> Error {
    Error::Usage(format!("group {id}: {error}"))
}
