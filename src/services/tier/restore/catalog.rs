//! The topics that have objects in a bucket, also deleted ones.

use super::PLANS_AT_ONCE;
use super::error::Error;
use super::source::any_or_nameless;
use crate::remote::{self, ClusterRecord, Folder, Manifest, Store, intact};
use crate::tier::history::read_metadata;
use crate::types::{TimestampMs, TopicId};
use futures_util::{StreamExt, TryStreamExt, stream};
use std::sync::Arc;

/// The setting with which a topic refuses producers while it is restored.
pub const CLOSED: (&str, &str) = ("max.message.bytes", "0");
/// It has no effect without compaction, so it can say which restore such a topic belongs to.
pub const FINGERPRINT: &str = "delete.retention.ms";

pub struct Catalog {
    pub(super) store: Arc<Store>,
    pub(super) record: Option<ClusterRecord>,
    /// One manifest of each topic, by name and time of deletion.
    pub topics: Vec<Manifest>,
}

/// What the bucket has of a topic.
#[derive(Default)]
pub struct Extent {
    pub partitions: usize,
    pub offsets: i64,
    /// The offsets that retention or a person has deleted, and when that began.
    pub trimmed: i64,
    pub trimmed_at: Option<TimestampMs>,
    pub bytes: u64,
    pub newest: Option<TimestampMs>,
}

impl Catalog {
    pub async fn read(store: &Arc<Store>) -> Result<Catalog, Error> {
        let record = intact(ClusterRecord::read(store).await)?.flatten().map(|(record, _)| record);
        let reads = stream::iter(Folder::topics(store).await?).map(|id| any_or_nameless(store, id));
        let mut found: Vec<_> = reads.buffered(PLANS_AT_ONCE).try_collect().await?;
        if record.is_none() && found.is_empty() {
            return Err(remote::Error::NoBucket.into());
        }
        if let Some(backup) = record.as_ref().and_then(|record| record.backup.as_ref())
            && let Ok(image) = read_metadata(store, backup).await
        {
            // For the topics without any manifest.
            for one in found.iter_mut().flatten() {
                one.topic = image.topic_by_id(one.topic_id).map_or(&one.topic, |topic| &topic.name).clone();
            }
        }
        let catalog = Catalog { store: store.clone(), record, topics: Vec::new() };
        let mut topics = Vec::from_iter(found.into_iter().flatten().filter(|manifest| !manifest.topic.is_internal()));
        topics.sort_by_cached_key(|one| {
            (one.topic.clone(), catalog.deleted_at(one.topic_id).unwrap_or(TimestampMs(i64::MAX)))
        });
        Ok(Catalog { topics, ..catalog })
    }

    pub fn deleted_at(&self, id: TopicId) -> Option<TimestampMs> {
        self.record.as_ref()?.deleted.get(&id).copied()
    }

    /// The topic with this id, or the one that had this name at a time.
    pub fn find(&self, name: &str, at: Option<TimestampMs>) -> Result<&Manifest, Error> {
        let named = self
            .topics
            .iter()
            .filter(|one| (one.topic.as_str() == name && !is_unfinished(one)) || one.topic_id.to_string() == name);
        let found =
            Vec::from_iter(named.filter(|one| self.deleted_at(one.topic_id).is_none_or(|deleted| Some(deleted) > at)));
        let problem = match found[..] {
            [only] => return Ok(only),
            [first, ..] if at.is_some() && self.deleted_at(first.topic_id).is_some() => return Ok(first),
            [] if at.is_some() => format!("the bucket has no topic {name} of that time"),
            [] => format!("the bucket has no topic {name}"),
            _ => format!(
                "{} topics have had the name {name}. Give an id as --topic, or a time before a deletion as --at",
                found.len()
            ),
        };
        Err(Error::Selection(format!("{problem}; see `klamm restore --list`")))
    }

    pub async fn extent(&self, id: TopicId) -> Result<Extent, Error> {
        let folders = Folder::of_topic(&self.store, id).await?;
        let mut extent = Extent { partitions: folders.len(), ..Extent::default() };
        let mut manifests = stream::iter(&folders).map(Folder::expect_manifest).buffered(PLANS_AT_ONCE);
        while let Some(read) = manifests.next().await {
            let Some(manifest) = intact(read)? else { continue };
            let oldest = manifest.start.max(manifest.sweep.done);
            let trimmed_at = manifest.log_starts.iter().find(|(_, start)| *start > oldest).map(|(at, _)| *at);
            extent.offsets += manifest.end.0 - manifest.log_start.0;
            extent.trimmed += manifest.log_start.0 - oldest.0;
            extent.trimmed_at = extent.trimmed_at.into_iter().chain(trimmed_at).min();
            extent.bytes += manifest.bytes();
            extent.newest = extent.newest.max(manifest.max_timestamp());
        }
        Ok(extent)
    }
}

fn is_unfinished(manifest: &Manifest) -> bool {
    let setting = |name| manifest.description.as_ref()?.settings.get(name);
    setting(CLOSED.0).is_some_and(|value| value == CLOSED.1) && setting(FINGERPRINT).is_some()
}
