//! Checks a bucket against its manifests. Changes nothing, and can run beside its brokers.

use super::context::belongs_in_backup;
use super::history::read_metadata;
use crate::remote::{ClusterRecord, Cut, Error, Folder, Manifest, Part, Store, offsets_of};
use crate::types::{PartitionIndex, TopicId};
use futures_util::{StreamExt, stream};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

const PARTITIONS_AT_ONCE: usize = 4;
const DOWNLOADS_AT_ONCE: usize = 2;
/// A running leader may replace objects during the check.
const ATTEMPTS: usize = 3;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Depth {
    Sizes,
    Checksums,
}

#[derive(Debug, Default)]
pub struct Verified {
    pub topics: Vec<VerifiedTopic>,
    pub problems: Vec<String>,
    pub notes: Vec<String>,
}

#[derive(Debug, Default)]
pub struct VerifiedTopic {
    pub name: String,
    pub id: String,
    pub partitions: usize,
    pub parts: usize,
    pub bytes: u64,
    /// Objects that wait for a sweep, are being uploaded, or were set aside.
    pub unused_bytes: u64,
}

/// # Errors
/// The store does not respond, or the bucket has a newer format.
pub async fn verify(store: &Arc<Store>, depth: Depth) -> Result<Verified, Error> {
    let mut verified = Verified::default();
    let record = verified.unless_damaged(ClusterRecord::expect(store).await)?;
    let mut image = None;
    if let Some((record, backup)) = record.as_ref().and_then(|record| Some((record, record.backup.as_ref()?))) {
        let is_current = record.is_within_pause(backup.checked_at, record.written_at);
        if let Some(cut) = &backup.cut {
            verified.unless_damaged(Cut::read(store, &cut.key).await)?;
        }
        image = verified.unless_damaged(read_metadata(store, backup).await)?.filter(|_| is_current);
    }
    let expected = image.iter().flat_map(|image| image.topics()).filter(|topic| belongs_in_backup(&topic.name));
    let expected: BTreeMap<TopicId, _> = expected.map(|topic| (topic.id, topic)).collect();
    for topic_id in Folder::topics(store).await?.into_iter().chain(expected.keys().copied()).collect::<BTreeSet<_>>() {
        if record.as_ref().is_some_and(|record| record.deleted.contains_key(&topic_id)) {
            verified
                .notes
                .push(format!("topics/{topic_id} belongs to a deleted topic, and is removed after delete_delay"));
            continue;
        }
        let known = expected.get(&topic_id);
        let mut partitions: BTreeSet<_> =
            Folder::of_topic(store, topic_id).await?.iter().map(|folder| folder.partition).collect();
        partitions.extend((0..known.map_or(0, |topic| topic.partition_count())).map(PartitionIndex));
        if known.is_none() && is_empty(store, topic_id).await? {
            continue;
        }
        let name = known.map(|topic| topic.name.to_string()).unwrap_or_default();
        let mut topic =
            VerifiedTopic { name, id: topic_id.to_string(), partitions: partitions.len(), ..VerifiedTopic::default() };
        let check = |partition| verify_folder(Folder { store: store.clone(), topic_id, partition }, depth);
        let mut checks = stream::iter(partitions).map(check).buffered(PARTITIONS_AT_ONCE);
        while let Some(checked) = checks.next().await {
            let Some(checked) = verified.unless_damaged(checked)? else { continue };
            verified.problems.extend(checked.problems);
            verified.notes.extend(checked.notes);
            for one in checked.topics {
                topic.name = one.name;
                topic.parts += one.parts;
                topic.bytes += one.bytes;
                topic.unused_bytes += one.unused_bytes;
            }
        }
        if image.is_some() && known.is_none() {
            verified.notes.push(format!("topics/{topic_id} has topic {}, which the metadata lacks", topic.name));
        }
        verified.topics.push(topic);
    }
    verified.topics.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(verified)
}

/// Some stores keep folders without objects.
async fn is_empty(store: &Arc<Store>, topic_id: TopicId) -> Result<bool, Error> {
    for folder in Folder::of_topic(store, topic_id).await? {
        if !folder.list().await?.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn verify_folder(folder: Folder, depth: Depth) -> Result<Verified, Error> {
    let mut manifest = folder.expect_manifest().await?;
    for _ in 1..ATTEMPTS {
        let verified = verify_manifest(&folder, &manifest, depth).await?;
        let current = if verified.problems.is_empty() { None } else { Some(folder.expect_manifest().await?) };
        match current.filter(|current| *current != manifest) {
            Some(current) => manifest = current,
            None => return Ok(verified),
        }
    }
    verify_manifest(&folder, &manifest, depth).await
}

async fn verify_manifest(folder: &Folder, manifest: &Manifest, depth: Depth) -> Result<Verified, Error> {
    let mut verified = Verified::default();
    let mut listed = folder.list().await?;
    for (name, other) in verified.unless_damaged(folder.read_set_aside(&listed).await)?.unwrap_or_default() {
        verified.notes.push(format!(
            "{} has records of {}-{} that were set aside",
            folder.key(&name),
            other.topic,
            other.partition
        ));
    }
    let kept = verified.unless_damaged(folder.read_kept(&listed).await)?.unwrap_or_default();
    let name = format!("{}-{}", manifest.topic, manifest.partition);
    if let Some(list) = kept.last() {
        verified.notes.push(format!("{} lists parts of {name} that no manifest has", folder.key(list)));
    } else if listed.keys().any(|name| Folder::is_part_beyond(name, manifest.end)) {
        verified.notes.push(format!(
            "{name} has parts beyond its manifest: they were set aside, an upload is unfinished, or the manifest is an old version"
        ));
    }
    let live = manifest.log_start..manifest.end;
    let mut parts = manifest.tail.clone();
    for run in manifest.runs_in(&live) {
        listed.remove(&run.name);
        parts.extend(verified.unless_damaged(folder.index(run).await)?.unwrap_or_default());
    }
    parts.retain(|part| part.overlaps(&live));
    let check = async |part: &Part| {
        folder.check_size(part, listed.get(&part.name).copied())?;
        if depth == Depth::Checksums { folder.download(part).await.map(drop) } else { Ok(()) }
    };
    for checked in stream::iter(&parts).map(&check).buffered(DOWNLOADS_AT_ONCE).collect::<Vec<_>>().await {
        verified.unless_damaged(checked)?;
    }
    parts.iter().for_each(|part| _ = listed.remove(&part.name));
    verified.topics.push(VerifiedTopic {
        name: manifest.topic.to_string(),
        parts: parts.len(),
        bytes: parts.iter().map(|part| part.bytes).sum(),
        unused_bytes: listed.iter().filter(|(name, _)| offsets_of(name).is_some()).map(|(_, bytes)| bytes).sum(),
        ..VerifiedTopic::default()
    });
    Ok(verified)
}

impl Verified {
    fn unless_damaged<T>(&mut self, result: Result<T, Error>) -> Result<Option<T>, Error> {
        match result {
            Err(error) if error.is_damage() => {
                self.problems.push(error.to_string());
                Ok(None)
            }
            other => other.map(Some),
        }
    }
}
