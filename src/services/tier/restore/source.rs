//! Finds the metadata and the cut of a backup, and derives from the manifests what they lack.

use super::error::{Error, Losses};
use super::plan::State;
use crate::kraft::rebuild::{KEEPS_ALL, closing_acls, config_record};
use crate::metadata::records::{MetadataRecord, RemoveTopicRecord, TopicRecord};
use crate::metadata::{ClusterImage, Topic};
use crate::remote::{self, Backup, ClusterRecord, Cut, Description, Ends, Folder, Manifest, Store};
use crate::tier::history::{History, read_metadata};
use crate::tier::portable;
use crate::types::{
    BrokerId, ClusterId, LeaderEpoch, Offset, OffsetAndEpoch, PartitionIndex, TimestampMs, TopicId, TopicName,
    TopicPartition,
};
use std::sync::Arc;
use uuid::Uuid;

pub(super) const TIERED: (&str, &str) = ("remote.storage.enable", "true");
/// A higher number in a manifest can only be damage.
const PARTITIONS_MAX: i32 = 1_000_000;

pub(super) struct Source {
    pub(super) record: Option<ClusterRecord>,
    pub(super) backup: Option<Backup>,
    pub(super) image: ClusterImage,
    pub(super) cut: Option<(TimestampMs, Ends)>,
    pub(super) notes: Vec<String>,
}

impl Source {
    pub(super) async fn read(store: &Arc<Store>, state: State, losses: &Losses) -> Result<Source, Error> {
        let record = losses.unless_damaged(|| "the list of deleted topics".into(), ClusterRecord::read(store).await)?;
        if matches!(record, Some(None)) {
            match Folder::topics(store).await?.len() {
                0 => return Err(remote::Error::NoBucket.into()),
                _ => losses.add("the bucket has no cluster.json, so deleted topics may return".into())?,
            }
        }
        let record = record.flatten().map(|(record, _)| record);
        let backup = match (&record, state) {
            (_, State::BeforeClaim(count)) => {
                let earlier = record.iter().flat_map(|record| &record.before_claims).nth_back(count.saturating_sub(1));
                Some(earlier.ok_or(Error::NoClaim)?.clone())
            }
            (Some(record), _) => record.backup.clone(),
            (None, _) => newest_backup(store).await?,
        };
        let mut source =
            Source { record, backup, image: ClusterImage::new(ClusterId::random()), cut: None, notes: Vec::new() };
        source.read_image(store, losses).await?;
        source.read_cut(store, state, losses).await?;
        if !matches!(state, State::BeforeClaim(_)) {
            source.add_newer_topics(store, losses).await?;
        }
        Ok(source)
    }

    /// A running cluster may have pruned an object since `cluster.json` was read.
    async fn unless_damaged<T>(
        &self,
        store: &Store,
        losses: &Losses,
        what: &str,
        result: Result<T, remote::Error>,
    ) -> Result<Option<T>, Error> {
        if losses.may_retry
            && matches!(result, Err(remote::Error::Missing(_)))
            && ClusterRecord::expect(store).await.ok() != self.record
        {
            return Err(Error::Outdated);
        }
        losses.unless_damaged(|| what.into(), result)
    }

    async fn read_image(&mut self, store: &Store, losses: &Losses) -> Result<(), Error> {
        let Some(backup) = &self.backup else {
            self.begin_without_metadata();
            return losses
                .add("the brokers had no `backup = true` in [tier], so the bucket has only tiered records".into());
        };
        match self
            .unless_damaged(store, losses, "users, ACLs, quotas and defaults", read_metadata(store, backup).await)
            .await?
        {
            Some(image) => self.image = image,
            None => self.begin_without_metadata(),
        }
        Ok(())
    }

    /// Neither opens a secured broker, nor lets a default delete what the lost one kept.
    fn begin_without_metadata(&mut self) {
        self.apply(&Vec::from_iter(closing_acls()));
        self.image.default_broker_configs.insert("log.retention.ms".into(), "-1".into());
        self.image.position = OffsetAndEpoch { offset: Offset(1), epoch: LeaderEpoch(1) };
    }

    async fn read_cut(&mut self, store: &Store, state: State, losses: &Losses) -> Result<(), Error> {
        const RISK: &str = "groups may be ahead of their output, and transactions incomplete";
        let Some(backup) = &self.backup else { return Ok(()) };
        if let Some(record) = self.record.as_ref().filter(|_| !matches!(state, State::BeforeClaim(_))) {
            let seconds = record.written_at.0.saturating_sub(backup.checked_at.0) / 1000;
            let lateness = format!(
                "the cluster ran for {seconds} s after the last backup of its metadata, so topics and settings may be outdated"
            );
            if record.has_outdated(backup) {
                return losses.add(lateness);
            }
            self.notes.extend((!record.is_within_pause(backup.checked_at, record.written_at)).then_some(lateness));
            if record.backs_up && backup.complete_at.is_none() && state == State::Current {
                return losses.add(format!("the first backup was not complete, so {RISK}"));
            }
        }
        match backup.cut.as_ref().filter(|_| matches!(state, State::Current | State::BeforeClaim(_))) {
            Some(cut) => {
                let ends =
                    self.unless_damaged(store, losses, "a consistent state", Cut::read(store, &cut.key).await).await?;
                self.cut = ends.map(|ends| (cut.at, ends));
                let seconds = backup.checked_at.0.saturating_sub(cut.at.0) / 1000;
                if self.record.as_ref().is_some_and(|record| !record.is_within_pause(cut.at, backup.checked_at)) {
                    self.notes.push(format!("the cluster ran for {seconds} s after its last consistent cut"));
                }
            }
            None => self.notes.push(format!("this is no consistent cut, so {RISK}")),
        }
        Ok(())
    }

    /// Adds the topics and partitions that were created after the metadata was saved, or deleted after the cut.
    async fn add_newer_topics(&mut self, store: &Arc<Store>, losses: &Losses) -> Result<(), Error> {
        let mut found = Vec::new();
        for id in Folder::topics(store).await? {
            let manifest = match self.image.topic_by_id(id) {
                None if self.is_in_cut(id) => any_or_nameless(store, id).await?,
                _ if self.record.as_ref().is_some_and(|record| record.deleted.contains_key(&id)) => None,
                Some(topic) => {
                    let next = Folder {
                        store: store.clone(),
                        topic_id: id,
                        partition: PartitionIndex(topic.partition_count()),
                    };
                    losses
                        .unless_damaged(|| next.path(), next.manifest().await)?
                        .flatten()
                        .map(|(manifest, _)| manifest)
                }
                None if self.backup.is_none() => any_or_nameless(store, id).await?,
                None => Folder::any_manifest(store, id).await?,
            };
            found.extend(manifest.filter(|manifest| self.is_in_cut(id) || self.is_newer(manifest)));
        }
        found.sort_by_key(|manifest| (manifest.generation, written_at(manifest)));
        for manifest in found {
            let (name, topic_id) = (&manifest.topic, manifest.topic_id);
            let description = describe(store, &manifest).await?;
            if self.image.topic_by_id(topic_id).is_none() {
                if manifest.description.is_none() {
                    losses.add(format!("cannot restore the settings of {name}; it keeps all records"))?;
                }
                if let Some(older) = self.image.topic(name.as_str()).map(|topic| topic.id) {
                    self.notes.push(format!("an earlier topic had the name {name}; see `klamm restore --list`"));
                    if self.is_in_cut(topic_id) {
                        continue;
                    }
                    self.apply(&[RemoveTopicRecord { topic_id: older }.into()]);
                }
                self.notes.extend(
                    self.is_in_cut(topic_id)
                        .then(|| format!("{name} was deleted after the last consistent cut, and is back")),
                );
                let settings =
                    description.settings.iter().map(|(setting, value)| config_record(name, &(setting, value)));
                self.apply(&Vec::from_iter(
                    [TopicRecord { name: name.clone(), topic_id }.into()].into_iter().chain(settings),
                ));
            }
            let known = self.image.topic_by_id(topic_id).map_or(0, |topic| Topic::partition_count(topic));
            let led = portable::led_by((BrokerId(0), Uuid::nil()));
            self.apply(&Vec::from_iter(
                (known..description.partitions).map(|index| led.to_record(topic_id, PartitionIndex(index)).into()),
            ));
        }
        Ok(())
    }

    fn is_in_cut(&self, id: TopicId) -> bool {
        self.cut.as_ref().is_some_and(|(_, ends)| ends.contains_key(&id))
    }

    /// Otherwise, it was deleted or given up.
    fn is_newer(&self, manifest: &Manifest) -> bool {
        match (&self.record, &self.backup) {
            (Some(_), Some(backup)) => manifest.generation >= backup.generation,
            (None, Some(backup)) => written_at(manifest) > backup.checked_at || self.image.topics().next().is_none(),
            (_, None) => true,
        }
    }

    pub(super) fn apply(&mut self, records: &[MetadataRecord]) {
        self.image.apply(TimestampMs(0), records).expect("the records were made for this image");
    }
}

/// The topic of a manifest, with all partitions that have objects. If its settings are unknown, it deletes nothing.
pub(super) async fn describe(store: &Arc<Store>, manifest: &Manifest) -> Result<Description, Error> {
    let mut description = manifest.description.clone().unwrap_or_else(|| {
        let settings = KEEPS_ALL.iter().chain(manifest.is_tiered.then_some(&TIERED));
        Description {
            partitions: 1,
            replicas: 0,
            settings: settings.map(|(name, value)| ((*name).into(), (*value).into())).collect(),
        }
    });
    let counts = Folder::of_topic(store, manifest.topic_id)
        .await?
        .into_iter()
        .map(|folder| folder.partition.0.saturating_add(1));
    description.partitions =
        counts.chain([description.partitions]).filter(|count| *count <= PARTITIONS_MAX).fold(1, i32::max);
    Ok(description)
}

/// A manifest of a topic. If it has only parts, an empty one with its id as the name.
pub(super) async fn any_or_nameless(store: &Arc<Store>, id: TopicId) -> Result<Option<Manifest>, Error> {
    if let Some(manifest) = Folder::any_manifest(store, id).await? {
        return Ok(Some(manifest));
    }
    for folder in Folder::of_topic(store, id).await? {
        if folder.has_parts_beyond(Offset::ZERO).await? {
            let topic = TopicName::new(&format!("restored-{id}")).expect("an id has only valid characters");
            let mut manifest =
                Manifest::new(&TopicPartition { topic, partition: folder.partition }, id, Offset::ZERO, TimestampMs(0));
            manifest.is_tiered = true;
            return Ok(Some(manifest));
        }
    }
    Ok(None)
}

fn written_at(manifest: &Manifest) -> TimestampMs {
    manifest.tail.iter().map(|part| part.uploaded.1).fold(manifest.sweep.at, TimestampMs::max)
}

async fn newest_backup(store: &Store) -> Result<Option<Backup>, Error> {
    let mut history = History::list(store).await?;
    let cut = history.cuts.pop().map(|cut| Cut { key: cut.key, at: cut.at, reached_at: cut.at });
    Ok(history.snapshots.last().map(|snapshot| Backup { cut, ..snapshot.to_backup() }))
}
