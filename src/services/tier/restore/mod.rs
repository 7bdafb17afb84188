//! Builds the data directory of a single broker from a backup.
//!
//! Invariants:
//! * the bucket is only read;
//! * the result has a new cluster id, so that no survivor of the old cluster, and no second restore, can join it;
//! * its leader epochs and producer ids lie beyond all that clients can have seen, and no group is ahead of a log;
//! * no broker starts from an unfinished restore.

mod error;
mod logs;

pub use error::Error;
pub use logs::State;

use super::context::belongs_in_backup;
use super::history::read_metadata;
use super::lease::{Lease, Stage};
use super::portable;
use crate::config::{BrokerConfig, DynamicSettings, LogConfig, Mirrored};
use crate::coordinator::RestoredOffsets;
use crate::kraft::quorum::{Quorum, QuorumConfig};
use crate::metadata::records::{ConfigRecord, resource_type};
use crate::metadata::{ClusterImage, Topic};
use crate::remote::{self, Backup, ClusterRecord, Folder, Store};
use crate::runtime::{Clock, Disk};
use crate::storage::{Bound, DataDirectory, Minimum};
use crate::types::{
    BrokerId, LeaderEpoch, METADATA_FOLDER, OFFSETS_TOPIC, PartitionIndex, TimestampMs, TopicId, TopicName,
    TopicPartition,
};
use error::Losses;
use futures_util::{StreamExt, TryStreamExt, stream};
use logs::{RestoredLog, Restoring, append_own};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

const PARTITIONS_AT_ONCE: usize = 4;
/// More elections than the lost cluster can have held after its last upload. Up to as many are added at random, to tell restores apart.
const EPOCH_GAP: i32 = 100_000;
const MIN_INSYNC_REPLICAS: &str = "min.insync.replicas";

type Logs = BTreeMap<TopicPartition, RestoredLog>;

pub struct Restore<'a> {
    pub store: &'a Arc<Store>,
    pub path: &'a Path,
    pub node_id: BrokerId,
    /// Whether damaged and missing objects are left out.
    pub is_partial: bool,
    pub state: State,
}

pub struct Restored {
    pub topics: Vec<RestoredTopic>,
    pub losses: Vec<String>,
    pub notes: Vec<String>,
}

pub struct RestoredTopic {
    pub name: TopicName,
    pub partitions: usize,
    pub offsets: i64,
    pub local_bytes: u64,
    pub newest: Option<TimestampMs>,
    /// It has all records that were committed before this time; `None` if that is unknown.
    pub complete_at: Option<TimestampMs>,
}

impl Restore<'_> {
    /// Blocks on the disk. After an error, the directory is empty.
    pub async fn run(&self) -> Result<Restored, Error> {
        let check_empty = |own: &str| {
            let is_empty = self.contents()?.iter().all(|path| path.ends_with(own));
            if is_empty { Ok(()) } else { Err(Error::NotEmpty(self.path.to_owned())) }
        };
        check_empty(".lock")?;
        let record = ClusterRecord::expect(self.store).await?;
        let backup = match self.state {
            State::Current | State::SetAside => record.backup.as_ref().ok_or(Error::NoBackup)?,
            State::BeforeClaim(count) => {
                record.before_claims.iter().nth_back(count.saturating_sub(1)).ok_or(Error::NoClaim)?
            }
        };
        let image = read_metadata(self.store, backup).await?;
        let losses = Losses { are_allowed: self.is_partial, found: Default::default() };
        if !matches!(self.state, State::BeforeClaim(_)) {
            self.check_metadata(&record, backup, &image, &losses).await?;
        }
        let directory = DataDirectory::inspect(Disk::system(), self.path, self.node_id, Default::default())?;
        check_empty(".lock")?;
        let lease = |stage| {
            let lease = Lease { bucket_id: record.bucket_id, stage, tokens: None };
            lease.write(&Disk::system(), self.path).map_err(|error| Error::Directory(self.path.to_owned(), error))
        };
        let restored = async {
            lease(Stage::Restoring)?;
            let restored = self.fill(directory, image, backup, losses).await?;
            lease(Stage::Restored).map(|()| restored)
        };
        restored.await.inspect_err(|_| {
            for path in self.contents().unwrap_or_default() {
                let _ = fs::remove_dir_all(&path).or_else(|_| fs::remove_file(&path));
            }
        })
    }

    fn contents(&self) -> Result<Vec<PathBuf>, Error> {
        let paths: io::Result<Vec<_>> =
            fs::read_dir(self.path).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
        match paths {
            Ok(paths) => Ok(paths.into_iter().filter(|path| !path.ends_with("lost+found")).collect()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
            Err(error) => Err(Error::Directory(self.path.to_owned(), error)),
        }
    }

    /// Checks that the metadata is as new as the records.
    async fn check_metadata(
        &self,
        record: &ClusterRecord,
        backup: &Backup,
        image: &ClusterImage,
        losses: &Losses,
    ) -> Result<(), Error> {
        if backup.generation != record.generation || !record.is_within_pause(backup.checked_at, record.written_at) {
            let seconds = record.written_at.0.saturating_sub(backup.checked_at.0) / 1000;
            losses.add(format!("the cluster ran for {seconds} s after the last backup of its metadata, so topics and settings may be outdated"))?;
        }
        for id in Folder::topics(self.store).await?.into_iter().filter(|id| !record.deleted.contains_key(id)) {
            let manifest = match image.topic_by_id(id) {
                None => Folder::any_manifest(self.store, id).await?,
                Some(topic) => {
                    let next = Folder {
                        store: self.store.clone(),
                        topic_id: id,
                        partition: PartitionIndex(topic.partition_count()),
                    };
                    losses
                        .unless_damaged(|| next.path(), next.manifest().await)?
                        .flatten()
                        .map(|(manifest, _)| manifest)
                }
            };
            if let Some(manifest) = manifest.filter(|manifest| manifest.generation >= backup.generation) {
                losses.add(format!(
                    "cannot restore {} from partition {} on: the metadata is older",
                    manifest.topic, manifest.partition
                ))?;
            }
        }
        Ok(())
    }

    async fn fill(
        &self,
        mut directory: DataDirectory,
        image: ClusterImage,
        backup: &Backup,
        losses: Losses,
    ) -> Result<Restored, Error> {
        directory.format(&image.cluster_id)?;
        let clock = Clock::system();
        let logs = self.restore_logs(&directory, &image, &losses, backup.generation).await?;
        let gap = EPOCH_GAP + (TopicId::random().0.as_u128() % EPOCH_GAP as u128) as i32;
        // Partitions of the transaction coordinator have no manifest, and markers must not fence their new epochs.
        let coordinators =
            logs.values().flat_map(|restored| restored.log.producers()).map(|producer| producer.coordinator_epoch);
        let unknown_epoch =
            logs.values().map(|restored| restored.manifest.leader_epoch.0).chain(coordinators).max().unwrap_or(0);
        let epoch_of = |topic: &Topic, partition| {
            let known = logs
                .get(&TopicPartition { topic: topic.name.clone(), partition })
                .map(|restored| restored.manifest.leader_epoch.0);
            let first = Mirrored::from_configs(&topic.configs).map_or(0, |mirrored| mirrored.first_epoch.0);
            LeaderEpoch(known.filter(|epoch| *epoch >= 0).unwrap_or(unknown_epoch).max(first).saturating_add(gap))
        };
        let directory_id = directory.directory_id().expect("it was just formatted").0;
        let mut image = portable::on_one_node(&image, (self.node_id, directory_id), epoch_of);
        let mut notes = adjust_settings(&mut image);
        image.apply(clock.now(), &[image.skip_producer_ids(BrokerId(-1), 2)]).expect("the ids rise");
        notes.extend(logs.values().filter(|_| self.state == State::Current).flat_map(RestoredLog::notes));
        notes.extend(
            (!image.acls.is_empty())
                .then(|| "its ACLs apply only if the configuration has authorizer.class.name".into()),
        );
        notes.extend(self.limit_offsets(&image, &logs, &clock)?);
        let config = QuorumConfig {
            node_id: self.node_id,
            cluster_id: image.cluster_id.clone(),
            directory_id,
            disk: Disk::system(),
        };
        Quorum::create(&self.path.join(METADATA_FOLDER), &config, &image, image.position.epoch)?;
        let all: Vec<_> = logs.values().collect();
        let topics = all
            .chunk_by(|one, next| one.manifest.topic_id == next.manifest.topic_id)
            .map(|logs| summarize(logs, backup))
            .collect();
        directory.close(&all.iter().map(|restored| restored.log.clone()).collect::<Vec<_>>())?;
        Ok(Restored { topics, losses: losses.found.into_inner(), notes })
    }

    async fn restore_logs(
        &self,
        directory: &DataDirectory,
        image: &ClusterImage,
        losses: &Losses,
        generation: u32,
    ) -> Result<Logs, Error> {
        let clock = &Clock::system();
        let dynamic = DynamicSettings { defaults: image.default_broker_configs.clone(), own: BTreeMap::new() };
        let broker = BrokerConfig::default().with_stored(&dynamic).0;
        let partitions = image.topics().filter(|topic| belongs_in_backup(&topic.name)).flat_map(|topic| {
            let config = Arc::new(LogConfig::resolve(&topic.configs, &broker).unwrap_or_default());
            (0..topic.partition_count()).map(PartitionIndex).map(move |partition| Restoring {
                directory,
                losses,
                clock,
                folder: Folder { store: self.store.clone(), topic_id: topic.id, partition },
                name: TopicPartition { topic: topic.name.clone(), partition },
                config: config.clone(),
                state: self.state,
                generation,
            })
        });
        let restored = stream::iter(partitions).map(Restoring::run).buffer_unordered(PARTITIONS_AT_ONCE);
        restored.map_ok(|restored| (restored.log.topic_partition().clone(), restored)).try_collect().await
    }

    /// Commits the end of the log for groups that are ahead of it, so that they skip no new record. Returns a note if there are any.
    fn limit_offsets(&self, image: &ClusterImage, logs: &Logs, clock: &Clock) -> Result<Option<String>, Error> {
        let Some(topic) = image.topic(OFFSETS_TOPIC) else { return Ok(None) };
        let end_of = |name: &TopicPartition| logs.get(name).map(|restored| restored.log.positions().log_end.offset);
        let mut count = 0;
        for (partition, metadata) in (0..).map(PartitionIndex).zip(&topic.partitions) {
            let log = &logs[&TopicPartition { topic: topic.name.clone(), partition }].log;
            let mut offsets = RestoredOffsets::default();
            let mut from = log.log_start();
            while let Some(slice) = log.read(from, 4 << 20, Bound::LogEnd, Minimum::OneBatch)?.slice {
                let mut bytes = Vec::new();
                slice.read_into(&mut bytes).map_err(|error| Error::Directory(self.path.to_owned(), error))?;
                for batch in remote::batches(&bytes) {
                    let applied = batch.and_then(|batch| offsets.apply(&batch).map(|()| batch.info().next_offset()));
                    from =
                        applied.map_err(|error| remote::Error::damaged(&log.topic_partition().to_string(), error))?;
                }
            }
            for batch in offsets.corrections(end_of, clock.now()) {
                append_own(log, batch, metadata.leader_epoch, clock)?;
                count += 1;
            }
        }
        Ok((count > 0).then(|| {
            format!("{count} offsets of groups were ahead of the restored records, and are at their ends now")
        }))
    }
}

/// Lowers `min.insync.replicas`, which would keep the broker from growing. Returns notes on the settings.
fn adjust_settings(image: &mut ClusterImage) -> Vec<String> {
    let mut commands = Vec::new();
    if let Some(value) = image.default_broker_configs.remove(MIN_INSYNC_REPLICAS).filter(|value| value != "1") {
        commands.push(format!("klamm config set broker '' {MIN_INSYNC_REPLICAS}={value}"));
        // Without it, the settings of a joining node could imply 2.
        image.default_broker_configs.insert(MIN_INSYNC_REPLICAS.into(), "1".into());
    }
    for topic in image.clone().topics() {
        let Some(value) = topic.configs.get(MIN_INSYNC_REPLICAS).filter(|value| *value != "1") else { continue };
        commands.push(format!("klamm config set topic {} {MIN_INSYNC_REPLICAS}={value}", topic.name));
        let resource_name = topic.name.to_string();
        let removal = ConfigRecord {
            resource_type: resource_type::TOPIC,
            resource_name,
            name: MIN_INSYNC_REPLICAS.into(),
            value: None,
        };
        image.apply(TimestampMs(0), &[removal.into()]).expect("the topic exists");
    }
    let defaults = image.default_broker_configs.iter().filter(|(name, _)| name.starts_with("log."));
    let defaults = defaults.map(|(name, value)| {
        format!("{name}={value} is a setting of the cluster, and overrides the configuration file")
    });
    defaults
        .chain(
            commands
                .into_iter()
                .map(|command| format!("when all partitions have their replicas again, run: {command}")),
        )
        .collect()
}

fn summarize(logs: &[&RestoredLog], backup: &Backup) -> RestoredTopic {
    let complete_at = |restored: &&RestoredLog| {
        let of_all =
            backup.complete_at.filter(|_| restored.manifest.generation == backup.generation && !restored.has_more);
        restored.manifest.complete_at.max(of_all).filter(|_| restored.is_whole)
    };
    RestoredTopic {
        name: logs[0].log.topic_partition().topic.clone(),
        partitions: logs.len(),
        offsets: logs
            .iter()
            .map(|restored| restored.log.positions().log_end.offset.0 - restored.log.log_start().0)
            .sum(),
        local_bytes: logs.iter().map(|restored| restored.log.size_bytes()).sum(),
        newest: logs.iter().filter_map(|restored| restored.manifest.max_timestamp()).max(),
        complete_at: logs.iter().map(complete_at).min().flatten(),
    }
}
