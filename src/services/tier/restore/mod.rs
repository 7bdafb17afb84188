//! Builds the data directory of a single broker from a backup.
//!
//! Invariants:
//! * the bucket is only read;
//! * the result has a new cluster id, so that no survivor of the old cluster, and no second restore, can join it;
//! * its leader epochs and producer ids lie beyond all that clients can have seen, and no group is ahead of a log;
//! * no broker starts from an unfinished restore, and the next run continues it.

pub mod catalog;
mod error;
mod finish;
pub mod groups;
mod logs;
mod plan;
mod source;
pub mod topic;

pub use error::Error;
pub use plan::State;

use super::bucket_mark::{self, BucketMark, Stage};
use super::context::belongs_in_backup;
use crate::config::{BrokerConfig, DynamicSettings, LogConfig};
use crate::kraft::rebuild::config_record;
use crate::metadata::records::RemoveTopicRecord;
use crate::metadata::{ClusterImage, Topic};
use crate::remote::{Folder, Store};
use crate::runtime::{Clock, Disk};
use crate::storage::{DataDirectory, Tuning};
use crate::types::{BrokerId, PartitionIndex, TimestampMs, TopicId, TopicName, TopicPartition};
use error::Losses;
use futures_util::{StreamExt, TryFutureExt, TryStreamExt, stream};
use logs::Restoring;
use plan::{Plan, Planner};
use source::{Source, TIERED};
use std::collections::{BTreeMap, HashSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::{fs, io};

const PARTITIONS_AT_ONCE: usize = 4;
const PLANS_AT_ONCE: usize = 16;
const ATTEMPTS: usize = 8;
/// The space of a log's directory and its small files.
const LOG_BYTES: u64 = 32 << 10;
const LOCK: &str = ".lock";

type Plans = Vec<(Plan, Arc<LogConfig>)>;

pub struct Restore<'a> {
    pub store: &'a Arc<Store>,
    pub path: &'a Path,
    pub node_id: BrokerId,
    /// Whether damaged and missing objects are left out.
    pub is_partial: bool,
    pub state: State,
    /// Whether all topics that can be tiered become so.
    pub tiers_all: bool,
    /// The topics to leave out.
    pub without: &'a [String],
    /// Gets the bytes that are needed and those that are free, before any download.
    pub announce: &'a dyn Fn(u64, u64),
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
    /// Blocks on the disk.
    pub async fn run(&self) -> Result<Restored, Error> {
        let mut attempts = 0;
        loop {
            attempts += 1;
            let losses =
                Losses { are_allowed: self.is_partial, may_retry: attempts < ATTEMPTS, found: Default::default() };
            match self.attempt(&losses).await {
                Err(Error::Outdated) => {}
                other => return other.map(|restored| Restored { losses: losses.found.into_inner(), ..restored }),
            }
        }
    }

    async fn attempt(&self, losses: &Losses) -> Result<Restored, Error> {
        self.unfinished()?;
        let mut source = Source::read(self.store, self.state, losses).await?;
        self.select_topics(&mut source)?;
        let plans = self.plan(&source, losses).await?;
        self.check_space(&plans).await?;
        // Without `cluster.json`, a claim chooses the id.
        let bucket_id = source.record.as_ref().map_or(TopicId(uuid::Uuid::max()), |record| record.bucket_id);
        let mut directory = self.begin(bucket_id, &plans)?;
        directory.format(&source.image.cluster_id)?;
        // Without one, recovery would accept missing offsets in the logs of an earlier run.
        directory.checkpoint(&[])?;
        let clock = &Clock::system();
        let restore = |(plan, config)| Restoring { directory: &directory, losses, clock, plan, config }.run();
        let logs = stream::iter(plans).map(restore).buffer_unordered(PARTITIONS_AT_ONCE);
        let logs = logs.map_ok(|restored| (restored.plan.name.clone(), restored)).try_collect().await?;
        let restored = self.finish(directory, source, &logs)?;
        self.write_lease(bucket_id, Stage::Restored).map(|()| restored)
    }

    /// The bucket of an interrupted restore; `None` if the directory is empty.
    fn unfinished(&self) -> Result<Option<TopicId>, Error> {
        if self.contents()?.iter().all(|path| path.ends_with(LOCK) || path.ends_with(bucket_mark::FILE_NAME)) {
            return Ok(None);
        }
        let mark = BucketMark::read(self.path).map_err(|error| Error::Directory(self.path.to_owned(), error))?;
        let mark = mark.filter(|mark| mark.stage == Stage::Restoring);
        mark.map(|mark| Some(mark.bucket_id)).ok_or_else(|| Error::NotEmpty(self.path.to_owned()))
    }

    /// Opens the directory. Of an earlier run, it keeps only the logs that are still wanted.
    fn begin(&self, bucket_id: TopicId, plans: &Plans) -> Result<DataDirectory, Error> {
        let open = || DataDirectory::inspect(Disk::system(), self.path, self.node_id, Tuning::default());
        let locked = open()?;
        if self.unfinished()?.is_some_and(|other| other != bucket_id) {
            return Err(Error::NotEmpty(self.path.to_owned()));
        }
        // Only a new directory is private already.
        crate::system::close_to_others(self.path);
        self.write_lease(bucket_id, Stage::Restoring)?;
        let names =
            plans.iter().map(|(plan, _)| plan.name.to_string()).chain([LOCK, bucket_mark::FILE_NAME].map(String::from));
        let kept = HashSet::<PathBuf>::from_iter(names.map(|name| self.path.join(name)));
        for path in self.contents()?.into_iter().filter(|path| !kept.contains(path)) {
            fs::remove_dir_all(&path)
                .or_else(|_| fs::remove_file(&path))
                .map_err(|error| Error::Directory(path, error))?;
        }
        drop(locked);
        Ok(open()?)
    }

    fn write_lease(&self, bucket_id: TopicId, stage: Stage) -> Result<(), Error> {
        let written = BucketMark::new(bucket_id, stage, None).write(&Disk::system(), self.path);
        written.map_err(|error| Error::Directory(self.path.to_owned(), error))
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

    fn select_topics(&self, source: &mut Source) -> Result<(), Error> {
        let image = source.image.clone();
        if let Some(name) = self.without.iter().find(|name| image.topic(name).is_none()) {
            return Err(Error::Selection(format!("the backup has no topic {name}; see `klamm restore --list`")));
        }
        let config_of = log_configs(&image);
        for topic in image.topics() {
            if self.without.iter().any(|name| name == topic.name.as_str()) {
                source.apply(&[RemoveTopicRecord { topic_id: topic.id }.into()]);
                source.notes.push(format!("when the cluster has room, run: klamm restore --topic {}", topic.name));
            } else if self.tiers_all && !topic.name.is_internal() && config_of(topic).compaction.is_none() {
                source.apply(&[config_record(&topic.name, &TIERED)]);
            }
        }
        Ok(())
    }

    /// Compacted logs come first, because a running cluster replaces their objects.
    async fn plan(&self, source: &Source, losses: &Losses) -> Result<Plans, Error> {
        let generation = source.backup.as_ref().map_or(0, |backup| backup.generation);
        let planner = Planner { losses, state: self.state, generation, cut: source.cut.as_ref(), cuts_all: false };
        let config_of = log_configs(&source.image);
        let partitions = source.image.topics().filter(|topic| belongs_in_backup(&topic.name)).flat_map(|topic| {
            let config = Arc::new(config_of(topic));
            (0..topic.partition_count()).map(PartitionIndex).map(move |partition| {
                let folder = Folder { store: self.store.clone(), topic_id: topic.id, partition };
                let config = config.clone();
                planner
                    .plan(folder, TopicPartition { topic: topic.name.clone(), partition })
                    .map_ok(|plan| (plan, config))
            })
        });
        let mut plans: Plans = stream::iter(partitions).buffered(PLANS_AT_ONCE).try_collect().await?;
        plans.sort_by_key(|(_, config)| config.compaction.is_none());
        Ok(plans)
    }

    async fn check_space(&self, plans: &Plans) -> Result<(), Error> {
        let mut needed = 0;
        for (plan, config) in plans {
            let bytes = if config.tiering.is_enabled() { 0 } else { plan.bytes_from(plan.manifest.log_start).await };
            let files = fs::read_dir(self.path.join(plan.name.to_string())).into_iter().flatten().flatten();
            let present = files.filter_map(|file| file.metadata().ok()).map(|file| file.len()).sum();
            // A hundredth is for the indexes.
            needed += (LOG_BYTES + bytes + bytes / 100).saturating_sub(present);
        }
        let existing = self.path.ancestors().find(|path| path.exists()).unwrap_or(Path::new("."));
        let free =
            Disk::system().space(existing).map_err(|error| Error::Directory(existing.to_owned(), error))?.free_bytes;
        if needed > free {
            return Err(Error::NoSpace { needed, free });
        }
        (self.announce)(needed, free);
        Ok(())
    }
}

fn log_configs(image: &ClusterImage) -> impl Fn(&Topic) -> LogConfig {
    let dynamic = DynamicSettings { defaults: image.default_broker_configs.clone(), own: BTreeMap::new() };
    let broker = BrokerConfig::default().with_stored(&dynamic).0;
    move |topic| LogConfig::resolve(&topic.configs, &broker).unwrap_or_default()
}
