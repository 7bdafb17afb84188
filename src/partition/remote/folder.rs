//! The objects of one partition.
//!
//! Invariant: the name of each object but the manifest begins with its offsets, and is never used for other contents.

use super::document;
use super::error::Error;
use super::manifest::{Manifest, Part, Replaced, Run, check_chain};
use super::store::{Condition, Pages, Store, TOPICS, Version};
use crate::types::{Offset, PartitionIndex, TimestampMs, TopicId};
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

const SET_ASIDE: &str = ".set-aside.json";
const DISPLACED: &str = ".displaced.json";
const REPLACED: &str = ".replaced.json";
const KEPT: &str = ".kept.json";
const ALL_OFFSETS: Range<Offset> = Offset::ZERO..Offset(i64::MAX);

#[derive(Clone, Debug)]
pub struct Folder {
    pub store: Arc<Store>,
    pub topic_id: TopicId,
    pub partition: PartitionIndex,
}

#[derive(Serialize, Deserialize)]
struct Index {
    name: String,
    parts: Vec<Part>,
}

/// The offsets in the name of an object; `None` for the manifest, and for objects that are not Klamm's.
pub fn offsets_of(name: &str) -> Option<Range<Offset>> {
    let (stem, ending) = name.split_at(name.find('.')?);
    let is_known =
        [".log", ".index.json", SET_ASIDE, KEPT, DISPLACED, REPLACED].contains(&ending) || ending.ends_with(".tmp");
    if !is_known || !stem.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit()) {
        return None;
    }
    let mut numbers = name.split('-').map(|word| word.parse().ok().filter(|_| word.len() == 20).map(Offset));
    Some(numbers.next()??..numbers.next()??)
}

impl Folder {
    pub const MANIFEST: &str = "manifest.json";

    /// The topics that have objects.
    pub async fn topics(store: &Store) -> Result<Vec<TopicId>, Error> {
        Ok(store.list(TOPICS).await?.folders.iter().filter_map(|name| name.parse().ok()).collect())
    }

    /// The partitions of a topic that have objects.
    pub async fn of_topic(store: &Arc<Store>, topic_id: TopicId) -> Result<Vec<Folder>, Error> {
        let names = store.list(&format!("{TOPICS}/{topic_id}")).await?.folders;
        let numbers = names.iter().filter_map(|name| name.parse().ok().map(PartitionIndex));
        Ok(numbers.map(|partition| Folder { store: store.clone(), topic_id, partition }).collect())
    }

    /// Any readable manifest of a topic.
    pub async fn any_manifest(store: &Arc<Store>, topic_id: TopicId) -> Result<Option<Manifest>, Error> {
        for folder in Folder::of_topic(store, topic_id).await? {
            match folder.manifest().await {
                Ok(Some((manifest, _))) => return Ok(Some(manifest)),
                Err(error) if !error.is_damage() => return Err(error),
                Ok(None) | Err(_) => {}
            }
        }
        Ok(None)
    }

    /// A new name for an object with these offsets.
    pub fn new_name(offsets: Range<Offset>, ending: &str) -> String {
        let (high, low) = TopicId::random().0.as_u64_pair();
        format!("{:020}-{:020}-{:016x}{ending}", offsets.start.0, offsets.end.0, high ^ low)
    }

    /// A new name for a part. Its time tells it from those that it replaces, if the manifest is lost.
    pub fn new_part_name(offsets: Range<Offset>, at: TimestampMs) -> String {
        Folder::new_name(offsets, &format!("-{:x}.log", at.0.max(0)))
    }

    /// That time; `None` in release 0.3.0.
    pub fn part_time(name: &str) -> Option<TimestampMs> {
        i64::from_str_radix(name.strip_suffix(".log")?.split('-').nth(3)?, 16).ok().map(TimestampMs)
    }

    pub fn path(&self) -> String {
        format!("{TOPICS}/{}/{}", self.topic_id, self.partition)
    }

    pub fn key(&self, name: &str) -> String {
        format!("{}/{name}", self.path())
    }

    /// The names and sizes of all objects.
    pub async fn list(&self) -> Result<BTreeMap<String, u64>, Error> {
        Ok(self.store.list(&self.path()).await?.objects.into_iter().collect())
    }

    /// The objects that begin at this offset or later, and the manifest.
    pub fn pages(&self, from: Offset) -> Pages {
        self.store.pages(self.path(), if from > Offset::ZERO { format!("{:020}", from.0) } else { String::new() })
    }

    /// The selected objects among those that begin in a range.
    pub async fn select(
        &self,
        starts: Range<Offset>,
        is_selected: impl Fn(&str) -> bool,
    ) -> Result<BTreeMap<String, u64>, Error> {
        let (mut pages, mut selected) = (self.pages(starts.start), BTreeMap::new());
        while pages.position().and_then(offsets_of).is_none_or(|last| last.start < starts.end)
            && let Some(page) = pages.next().await?
        {
            selected.extend(page.into_iter().filter(|(name, _)| is_selected(name)));
        }
        Ok(selected)
    }

    /// Whether an object keeps others: a manifest that was set aside, or a list of parts.
    pub fn is_protector(name: &str) -> bool {
        (name.ends_with(SET_ASIDE) || name.ends_with(KEPT)) && offsets_of(name).is_some()
    }

    /// All manifests that were set aside.
    pub async fn all_set_aside(&self) -> Result<Vec<(String, Manifest)>, Error> {
        self.read_set_aside(&self.select(ALL_OFFSETS, Folder::is_protector).await?).await
    }

    pub async fn save_replaced(&self, manifest: &Manifest, at: TimestampMs) -> Result<Replaced, Error> {
        let name = Folder::new_name(manifest.log_start..manifest.end, REPLACED);
        self.upload(&name, document::encode(&Manifest { replaced: Vec::new(), ..manifest.clone() })).await?;
        Ok(Replaced { name, compacted_to: manifest.compacted_to, end: manifest.end, at })
    }

    pub async fn read_replaced(&self, Replaced { name, .. }: &Replaced) -> Result<Manifest, Error> {
        Ok(self.read_manifest(name).await?.ok_or_else(|| Error::Missing(self.key(name)))?.0)
    }

    pub async fn manifest(&self) -> Result<Option<(Manifest, Version)>, Error> {
        self.read_manifest(Folder::MANIFEST).await
    }

    /// The manifest, which must exist.
    pub async fn expect_manifest(&self) -> Result<Manifest, Error> {
        Ok(self.manifest().await?.ok_or_else(|| self.missing_manifest())?.0)
    }

    pub fn missing_manifest(&self) -> Error {
        Error::Missing(self.key(Folder::MANIFEST))
    }

    pub async fn write_manifest(&self, manifest: &Manifest, condition: Condition) -> Result<Version, Error> {
        let key = self.key(Folder::MANIFEST);
        manifest.check().map_err(|what| Error::damaged(&format!("the next version of {key}"), what))?;
        self.store.put(&key, document::encode(manifest), condition).await
    }

    /// Keeps a copy of a manifest, which protects its objects. Returns its key.
    pub async fn set_aside(&self, manifest: &Manifest) -> Result<String, Error> {
        let bytes = document::encode(manifest);
        let crc = crc32c::crc32c(&bytes);
        let key = self.key(&format!(
            "{:020}-{:020}-{}-{crc:08x}{SET_ASIDE}",
            manifest.start.0, manifest.end.0, manifest.sequence
        ));
        self.store.put(&key, bytes, Condition::Always).await.map(|_| key)
    }

    /// The manifests in a listing that were set aside, each with its name.
    pub async fn read_set_aside(&self, listed: &BTreeMap<String, u64>) -> Result<Vec<(String, Manifest)>, Error> {
        let mut found = Vec::new();
        for name in listed.keys() {
            if name.ends_with(SET_ASIDE) && offsets_of(name).is_some() {
                found.extend(self.read_manifest(name).await?.map(|(manifest, _)| (name.clone(), manifest)));
            }
        }
        Ok(found)
    }

    /// Keeps a copy of the last manifest of a generation. Unlike one that is set aside, it protects no objects.
    pub async fn save_displaced(&self, manifest: &Manifest) -> Result<(), Error> {
        let name = format!("{:020}-{:020}-{}{DISPLACED}", manifest.start.0, manifest.end.0, manifest.generation);
        self.upload(&name, document::encode(manifest)).await
    }

    /// The last manifest of a generation, or of an earlier one if that has written none.
    pub async fn displaced(&self, generation: u32) -> Result<Manifest, Error> {
        let generation_of = |name: &String| name.strip_suffix(DISPLACED)?.rsplit_once('-')?.1.parse::<u32>().ok();
        let names = self
            .select(ALL_OFFSETS, Folder::is_displaced)
            .await?
            .into_keys()
            .filter(|name| generation_of(name).is_some_and(|found| found <= generation));
        let name = names.max_by_key(generation_of).unwrap_or_else(|| format!("{generation}{DISPLACED}"));
        Ok(self.read_manifest(&name).await?.ok_or_else(|| Error::Missing(self.key(&name)))?.0)
    }

    pub fn is_displaced(name: &str) -> bool {
        name.ends_with(DISPLACED)
    }

    pub fn is_part_beyond(name: &str, end: Offset) -> bool {
        name.ends_with(".log") && offsets_of(name).is_some_and(|offsets| offsets.end > end)
    }

    /// Whether a part begins at this offset or later. The earlier ones are not listed.
    pub async fn has_parts_beyond(&self, end: Offset) -> Result<bool, Error> {
        let first = self.pages(end).next().await?;
        Ok(first.iter().flatten().any(|(name, _)| Folder::is_part_beyond(name, end)))
    }

    /// Protects objects that no manifest has. Returns the key of their list, if there are any.
    pub async fn keep(&self, names: &[String]) -> Result<Option<String>, Error> {
        let ranges = names.iter().filter_map(|name| offsets_of(name));
        let Some(all) = ranges.reduce(|one, other| one.start.min(other.start)..one.end.max(other.end)) else {
            return Ok(None);
        };
        let bytes = document::encode(&names);
        let key = self.key(&format!("{:020}-{:020}-{:08x}{KEPT}", all.start.0, all.end.0, crc32c::crc32c(&bytes)));
        self.store.put(&key, bytes, Condition::Always).await.map(|_| Some(key))
    }

    /// The names of the kept objects in a listing, and of their lists.
    pub async fn read_kept(&self, listed: &BTreeMap<String, u64>) -> Result<Vec<String>, Error> {
        let mut kept = Vec::new();
        for name in listed.keys() {
            if name.ends_with(KEPT)
                && offsets_of(name).is_some()
                && let Some((bytes, _)) = self.store.get(&self.key(name)).await?
            {
                kept.extend(document::decode::<Vec<String>>(&self.key(name), &bytes)?);
                kept.push(name.clone());
            }
        }
        Ok(kept)
    }

    async fn read_manifest(&self, name: &str) -> Result<Option<(Manifest, Version)>, Error> {
        let key = self.key(name);
        let Some((bytes, version)) = self.store.get(&key).await? else { return Ok(None) };
        let manifest: Manifest = document::decode(&key, &bytes)?;
        if manifest.topic_id != self.topic_id || manifest.partition != self.partition {
            return Err(Error::damaged(&key, format!("it belongs to {}-{}", manifest.topic, manifest.partition)));
        }
        manifest.check().map_err(|what| Error::damaged(&key, what))?;
        Ok(Some((manifest, version)))
    }

    /// The parts of a run.
    pub async fn index(&self, run: &Run) -> Result<Vec<Part>, Error> {
        self.read_index(&run.name, run.start..run.end).await
    }

    /// The last parts in an index, which must cover exactly these offsets.
    pub async fn read_index(&self, wanted: &str, offsets: Range<Offset>) -> Result<Vec<Part>, Error> {
        let key = self.key(wanted);
        let bytes = self.store.expect(&key).await?;
        let Index { name, mut parts } = document::decode(&key, &bytes)?;
        if name != wanted {
            return Err(Error::damaged(&key, "it belongs to another run"));
        }
        parts.retain(|part| part.end > offsets.start);
        check_chain(offsets, parts.iter().map(Part::link)).map_err(|what| Error::damaged(&key, what))?;
        Ok(parts)
    }

    /// Makes a run of at least one part.
    pub async fn write_index(&self, parts: Vec<Part>) -> Result<Run, Error> {
        let run = Run::new(Folder::new_name(parts[0].start..parts[parts.len() - 1].end, ".index.json"), &parts);
        let index = document::encode(&Index { name: run.name.clone(), parts });
        self.store.put(&self.key(&run.name), index, Condition::Always).await?;
        // It becomes the only list of parts that no disk may have.
        self.index(&run).await?;
        Ok(run)
    }

    /// The parts of a manifest with offsets in a range.
    pub async fn parts(&self, manifest: &Manifest, offsets: Range<Offset>) -> Result<Vec<Part>, Error> {
        let mut parts = Vec::new();
        for run in manifest.runs_in(&offsets) {
            parts.extend(self.index(run).await?);
        }
        parts.extend_from_slice(&manifest.tail);
        parts.retain(|part| part.overlaps(&offsets));
        Ok(parts)
    }

    pub async fn download(&self, part: &Part) -> Result<Bytes, Error> {
        self.store.get_checked(&self.key(&part.name), part.crc32c).await
    }

    pub async fn upload(&self, name: &str, bytes: Bytes) -> Result<(), Error> {
        self.store.put(&self.key(name), bytes, Condition::Always).await.map(drop)
    }

    /// Compares a part with the size of its object.
    pub fn check_size(&self, part: &Part, found: Option<u64>) -> Result<(), Error> {
        match found {
            Some(bytes) if bytes == part.bytes => Ok(()),
            Some(bytes) => {
                Err(Error::damaged(&self.key(&part.name), format!("it has {bytes} bytes instead of {}", part.bytes)))
            }
            None => Err(Error::Missing(self.key(&part.name))),
        }
    }
}
