//! Keeps the partitions of this broker in step with the cluster image, and finds them for requests.
//!
//! Invariants:
//! * the hosted partitions are one immutable value, replaced as a whole: a lookup takes no lock;
//! * the data directory follows the metadata: the directory of an unknown topic is renamed to `-stray`, as in Kafka. Under
//!   `max_size`, that of a topic whose deletion is proven goes, because it would take the place of live records;
//! * the dynamic broker settings are those of the applied image. New ones are published, and applied to all open logs, before further
//!   partitions are opened;
//! * an image counts as applied when its partitions accept appends with its settings.
//!
//! Source: `kafka.server.ReplicaManager`, `BrokerMetadataPublisher`.

use super::availability::Availability;
use super::chores::CHORES;
use super::hosted::{Background, Partition};
use super::hosted_topics::{HostedTopic, HostedTopics};
use super::maintenance::backup_pause::BackupPause;
use super::maintenance::flushes::FlushQueue;
use super::maintenance::max_size::report::SizeReport;
use super::maintenance::rounds::RoundQueue;
use super::replicas::isr_queue::{IsrChanges, IsrCriteria};
use super::replicas::machine::Machine;
use super::topic_cursor::{ChangedTopics, Plan, TopicCursor, TopicVersions};
use super::{Error, LookupError};
use crate::config::{BrokerConfig, DynamicSettings, LogConfig};
use crate::metadata::{self, ClusterImage, Timeline};
use crate::runtime::logging::{error, warn};
use crate::runtime::metrics::Counter;
use crate::runtime::{Clock, Disk, Space, Watched};
use crate::storage::{self, DataDirectory, FoundPartition, Provenance, RegistrationFile};
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, PartitionIndex, TimestampMs, TopicId};
use arc_swap::{ArcSwap, Guard};
use parking_lot::Mutex;
use std::collections::{HashMap, HashSet};
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

/// For each topic of a mirror: when its settings were last equal to the source's. Only the timestamp counts a machine's sleep.
pub(super) type ConfirmedSettings = HashMap<String, (tokio::time::Instant, crate::types::TimestampMs)>;

/// The partitions of this broker, and its data directory.
#[derive(Debug)]
pub struct PartitionManager {
    pub(super) local: BrokerId,
    /// The configuration, with the dynamic broker settings.
    config: watch::Sender<Arc<BrokerConfig>>,
    /// The same as of the last applied image, when it holds for all logs.
    pub(super) applied_config: ArcSwap<BrokerConfig>,
    pub(super) clock: Clock,
    pub(super) disk: Disk,
    pub(super) reserve: Arc<storage::DiskReserve>,
    /// The result of the last round of `max_size`.
    pub(super) size_report: watch::Sender<Option<Arc<SizeReport>>>,
    may_have_lost_records: AtomicBool,
    /// The start has taken a loss of power for a kill, and the controllers still believe that.
    pub(super) has_unreported_loss: AtomicBool,
    provenance: Provenance,
    /// `None` after [`close`](PartitionManager::close).
    pub(super) directory: Mutex<Option<DataDirectory>>,
    /// `None` on a single broker.
    pub(super) registration: Mutex<Option<RegistrationFile>>,
    pub(super) hosted: ArcSwap<HostedTopics>,
    /// The newest image, from [`resign`](PartitionManager::resign). Never held while waiting for the disk.
    pub(super) resigned_with: Mutex<Option<Arc<ClusterImage>>>,
    pub(super) versions: TopicVersions,
    pub(super) plans: [Mutex<Plan>; CHORES],
    /// The position of the applied image.
    pub(super) applied: watch::Sender<Offset>,
    /// Changes when a log fails or works again.
    pub(super) log_health: watch::Sender<()>,
    pub(super) background: Arc<Background>,
    /// The offsets that were set aside at a truncation or a reassignment.
    pub(super) set_aside: Counter,
    /// Held during a query for the [space](PartitionManager::space). No other lock is taken meanwhile.
    pub(super) space_query: Mutex<()>,
    /// Retention and compaction delete nothing: the broker was restored from a bucket, and has not claimed it.
    pub holds_retention: AtomicBool,
    /// The pause in the transactions for which `klamm backup` asks.
    pub backup_pause: BackupPause,
    /// The applied metadata shows each unclean election.
    pub(super) has_unclean_epochs: AtomicBool,
    /// By mirror and topic.
    pub(super) confirmed_settings: Mutex<HashMap<String, ConfirmedSettings>>,
}

impl PartitionManager {
    /// Creates a manager for a data directory. It opens no partition before the first [`apply`](PartitionManager::apply).
    pub fn new(config: Arc<BrokerConfig>, directory: DataDirectory, clock: Clock) -> PartitionManager {
        if let Some(previous) = directory.last_written() {
            clock.continue_from(previous);
        }
        let background = Background {
            flushes: Arc::new(FlushQueue::new(config.storage.flush_delay)),
            rounds: directory.journal().map(|journal| {
                Arc::new(RoundQueue::new(journal, directory.disk().clone(), config.storage.flush_delay))
            }),
            recovery_points: Arc::default(),
            deletions: Arc::default(),
            isr: Arc::default(),
            availability: Arc::new(Availability::new(
                directory.disk().clone(),
                directory.disk_reserve(),
                clock.clone(),
            )),
            chores: Arc::default(),
            damage: Arc::default(),
        };
        PartitionManager {
            local: config.node_id,
            applied_config: ArcSwap::new(config.clone()),
            config: watch::Sender::new(config),
            clock,
            disk: directory.disk().clone(),
            reserve: directory.disk_reserve(),
            size_report: watch::Sender::new(None),
            provenance: directory.provenance(),
            may_have_lost_records: AtomicBool::new(directory.may_have_lost_records()),
            has_unreported_loss: AtomicBool::new(false),
            log_health: directory.log_failures(),
            directory: Mutex::new(Some(directory)),
            registration: Mutex::new(None),
            hosted: ArcSwap::default(),
            resigned_with: Mutex::default(),
            versions: TopicVersions::default(),
            plans: Default::default(),
            applied: watch::Sender::new(Offset::ZERO),
            background: Arc::new(background),
            set_aside: Counter::default(),
            space_query: Mutex::default(),
            holds_retention: AtomicBool::new(false),
            backup_pause: BackupPause::default(),
            has_unclean_epochs: AtomicBool::new(false),
            confirmed_settings: Mutex::default(),
        }
    }

    /// The broker's configuration, with the dynamic settings of the applied image.
    pub fn config(&self) -> Arc<BrokerConfig> {
        self.config.current()
    }

    /// Subscribes to the broker's configuration.
    pub fn subscribe_config(&self) -> watch::Receiver<Arc<BrokerConfig>> {
        self.config.subscribe()
    }

    /// The topics and partitions as of the last applied image.
    pub fn hosted(&self) -> Guard<Arc<HostedTopics>> {
        self.hosted.load()
    }

    /// The topics whose metadata or logs were replaced since the last call with this cursor. These are all topics while the disk is
    /// full, when replicas stop and resume without new metadata.
    pub fn changed_topics(&self, cursor: &mut TopicCursor) -> ChangedTopics {
        cursor.advance(&self.versions, &self.hosted, self.is_disk_full())
    }

    /// The current time.
    pub fn now(&self) -> TimestampMs {
        self.clock.now()
    }

    /// The size and the free space of the data directory's file system.
    ///
    /// # Errors
    /// The operating system could not determine them, or the data directory was replaced. Health checks and metrics then report a failed
    /// directory.
    pub fn space(&self) -> io::Result<Space> {
        self.disk.directory_space(&self.config().data_dir, &self.space_query)
    }

    /// Finds a partition by topic name and number.
    ///
    /// # Errors
    /// [`LookupError`] if this broker has no online replica of it.
    pub fn find(&self, topic: &str, index: PartitionIndex) -> Result<Arc<Partition>, LookupError> {
        self.hosted.load().topic(topic).ok_or(LookupError::Unknown)?.partition(index).cloned()
    }

    /// The partitions whose logs are online.
    pub fn online(&self) -> Vec<Arc<Partition>> {
        self.hosted.load().partitions().filter(|partition| !partition.log().is_offline()).cloned().collect()
    }

    /// Waits until the image with this end of the metadata log, or a later one, is applied.
    pub async fn wait_applied(&self, end: Offset) {
        let mut applied = self.applied.subscribe();
        applied.wait_for(|at| *at >= end).await.expect("the manager holds the sender");
    }

    /// Whether the previous process stopped cleanly, with all logs online and synced.
    pub fn was_cleanly_stopped(&self) -> bool {
        self.provenance.is_clean()
    }

    /// Whether this process has started from a copy of a cleanly stopped data directory.
    pub fn was_moved(&self) -> bool {
        self.provenance == Provenance::Moved
    }

    /// Whether this process has started after a power failure or a restore.
    pub fn may_have_lost_records(&self) -> bool {
        self.may_have_lost_records.load(Ordering::Relaxed)
    }

    /// Frees another part of the startup reserve. Returns `false` if the disk is not full, or nothing is left. Blocks on the disk.
    pub fn release_startup_reserve(&self) -> bool {
        self.directory.lock().as_ref().is_some_and(|directory| directory.release_startup_reserve().unwrap_or(false))
    }

    /// Marks the data directory as in use. Must be called once, before the first [`apply`](PartitionManager::apply).
    ///
    /// # Errors
    /// The data directory could not be changed.
    pub fn begin(&self) -> Result<(), Error> {
        Ok(self.directory.lock().as_ref().map_or(Ok(()), DataDirectory::begin)?)
    }

    /// Renames the directories of partitions that the metadata does not assign to this broker: leftovers of an interrupted deletion, or copies
    /// from elsewhere. A directory without a topic id belongs to the topic of its name. Must be called once, before the first
    /// [`apply`](PartitionManager::apply).
    ///
    /// # Errors
    /// The data directory could not be read or changed.
    pub fn rename_stray_partitions(&self, image: &ClusterImage, timeline: &Timeline) -> Result<(), Error> {
        let directory = self.directory.lock();
        let Some(directory) = &*directory else { return Ok(()) };
        let may_be_older = std::cell::LazyCell::new(|| directory.may_have_older_metadata() || image.awaits_copies());
        // The mere absence of a topic proves nothing: the controllers may have lost a part of their log.
        let is_deleted = |id| image.topic_by_id(id).is_none() && timeline.has_deleted(id);
        let is_limited = self.reserve.size_limit().is_set();
        // With other replicas, elections know of the loss.
        directory.mark_missing_directories(|name| {
            let topic = image.topic(name.topic.as_str());
            let partition = topic.and_then(|topic| topic.partition(name.partition));
            partition.is_some_and(|partition| partition.replicas[..] == [self.local])
        })?;
        for found in directory.partitions()? {
            let topic = topic_of_directory(image, &found).filter(|topic| found.belongs_to(topic.id));
            let unclean_epoch = match topic.map(|topic| topic.partition(found.topic_partition.partition)) {
                Some(Some(partition)) if partition.replicas.contains(&self.local) => continue,
                Some(Some(partition)) => partition.placement.unclean_epoch,
                None if is_limited && found.topic_id.is_some_and(is_deleted) => {
                    directory.remove_deleted_partition(&found)?;
                    continue;
                }
                Some(None) | None if *may_be_older => Some(LeaderEpoch(i32::MAX)),
                Some(None) => continue,
                None => None,
            };
            directory.rename_stray_partition(&found, unclean_epoch)?;
            self.background.damage.found.send_replace(());
        }
        if is_limited {
            directory.remove_deleted_spares(is_deleted)?;
            self.background.deletions.notify_one();
        }
        Ok(directory.accept_metadata()?)
    }

    /// The partitions that await their copies, and have one here although the metadata assigns none. Blocks on the disk.
    ///
    /// # Errors
    /// The data directory could not be read.
    pub fn unassigned_copies(&self, image: &ClusterImage) -> Result<Vec<(TopicId, PartitionIndex)>, Error> {
        let found = self.directory.lock().as_ref().map(DataDirectory::partitions).transpose()?;
        let unassigned = found.iter().flatten().filter_map(|found| {
            let topic = topic_of_directory(image, found).filter(|topic| found.belongs_to(topic.id))?;
            let index = found.topic_partition.partition;
            topic
                .partition(index)
                .filter(|one| one.awaits_copies() && !one.replicas.contains(&self.local))
                .map(|_| (topic.id, index))
        });
        Ok(unassigned.collect())
    }

    /// Opens, changes and removes partitions until they match the image. A partition that fails is logged and goes offline; the others are
    /// not affected. Blocks on the disk.
    pub fn apply(&self, image: &ClusterImage) {
        let directory = self.directory.lock();
        let Some(directory) = &*directory else { return };
        let before = self.hosted.load_full();
        self.has_unclean_epochs.store(image.records_unclean_elections(), Ordering::Relaxed);
        let changes = image.topic_map().changes_since(&before.applied);
        // Deleted topics go first: a new topic may have the same name, and needs the directory.
        let mut remaining = HostedTopics::clone(&before);
        let gone = image.deleted_since(&before.applied).into_iter();
        let deleted = Vec::from_iter(gone.filter_map(|topic| remaining.remove(topic.id)));
        if !deleted.is_empty() {
            self.hosted.store(Arc::new(remaining.clone()));
            deleted.iter().for_each(|topic| self.versions.record_deletion(topic));
            deleted.iter().for_each(|topic| Self::remove_topic(directory, topic));
            self.free_for_limit(directory, &deleted);
            if let Err(e) = directory.sync_removals() {
                error!(error = %e, "could not sync deletions; a power failure may restore deleted partitions");
            }
            // The files use disk space until all of their readers have closed them.
            self.background.deletions.notify_one();
            self.request_checkpoint_of_directories();
        }
        let has_machine_changed = self.apply_machine(image);
        let has_new_settings = self.apply_dynamic_settings(image) || has_machine_changed;
        if has_new_settings {
            let changed = HashSet::<_>::from_iter(changes.changed.iter().map(|topic| topic.id));
            remaining.topics().filter(|topic| !changed.contains(&topic.id)).for_each(|topic| self.configure(topic));
        }
        // Those of other brokers count too. That only makes the first segments of a log smaller.
        self.reserve.size_limit().set_partition_count(remaining.cluster_partition_count_with(&changes.changed));
        let opened = self.host(directory, &changes.changed, &before);
        if directory.may_have_lost_records() && !self.may_have_lost_records.swap(true, Ordering::Relaxed) {
            self.has_unreported_loss.store(true, Ordering::Relaxed);
        }
        let mut hosted = remaining.with(&opened);
        hosted.applied = image.topic_map().clone();
        let is_registered = !has_new_settings && self.is_registration_current(&opened, &deleted);
        self.save_boot_record(directory, &hosted);
        if !is_registered {
            self.save_registration(&hosted);
        }
        self.store_hosted(hosted);
        if self.config().roles().contains(&"controller") && image.brokers.keys().eq([&self.local]) {
            directory.save_applied(image.position);
        }
        self.applied_config.store(self.config());
        self.applied.send_replace(image.position.offset);
    }

    /// Under `max_size`, removes the spare replicas of deleted topics too, and has the directory measured again.
    fn free_for_limit(&self, directory: &DataDirectory, deleted: &[Arc<HostedTopic>]) {
        if !self.reserve.size_limit().is_set() {
            return;
        }
        if let Err(error) = directory.remove_deleted_spares(|id| deleted.iter().any(|topic| topic.id == id)) {
            warn!(%error, "could not remove the replicas of a deleted topic that were set aside");
        }
        self.reserve.size_limit().wake_retention();
    }

    /// Tries again to open the partitions that failed because the disk was full, and restores the disk space that is reserved for the next
    /// start. Blocks on the disk.
    pub fn reopen_after_full_disk(&self) {
        let directory = self.directory.lock();
        let Some(directory) = &*directory else { return };
        directory.refill_startup_reserve();
        let before = self.hosted.load_full();
        let failed = Vec::from_iter(before.topics().filter(|topic| topic.has_full_disk()).map(|topic| &topic.metadata));
        if failed.is_empty() {
            return;
        }
        self.publish(directory, before.with(&self.host(directory, &failed, &before)));
        self.log_health.send_replace(());
        // The fetchers look up their partitions again.
        self.applied.send_modify(|_| {});
    }

    /// Makes opened topics visible, after the data directory has recorded that they are in use.
    pub(super) fn publish(&self, directory: &DataDirectory, hosted: HostedTopics) {
        self.save_boot_record(directory, &hosted);
        self.save_registration(&hosted);
        self.store_hosted(hosted);
    }

    fn save_boot_record(&self, directory: &DataDirectory, hosted: &HostedTopics) {
        if let Err(e) = directory.save_boot_record(|| hosted.logs()) {
            warn!(error = %e, "could not record that the logs are in use; recovery after a crash may tolerate too much damage");
        }
    }

    /// Notes which brokers share this machine. Returns whether that has changed, so that other records may have to wait for the disk.
    fn apply_machine(&self, image: &ClusterImage) -> bool {
        let machine = Machine::find(image, self.local).map(Arc::new);
        self.background.isr.machine.swap(machine.clone()) != machine
    }

    /// Applies the dynamic broker settings of an image. Returns whether they have changed.
    fn apply_dynamic_settings(&self, image: &ClusterImage) -> bool {
        let dynamic = DynamicSettings {
            defaults: image.default_broker_configs.clone(),
            own: image.broker_configs.get(&self.local).cloned().unwrap_or_default(),
        };
        let config = self.config();
        if *config.dynamic() == dynamic {
            return false;
        }
        let (config, invalid) = config.with_stored(&dynamic);
        for error in invalid {
            // The controller rejects invalid settings. Since then, the configuration file has changed, or a host name no longer resolves.
            error!(error, "ignoring an invalid dynamic broker setting; change or delete it");
        }
        self.config.send_replace(Arc::new(config));
        true
    }

    /// Applies a new configuration to all open partitions, and to those that are opened later.
    pub fn reconfigure(&self, config: BrokerConfig) {
        // The lock excludes a concurrent `apply`.
        let directory = self.directory.lock();
        self.config.send_replace(Arc::new(config));
        let hosted = self.hosted.load();
        hosted.topics().for_each(|topic| self.configure(topic));
        if directory.is_some() {
            self.save_registration(&hosted);
        }
    }

    fn configure(&self, topic: &HostedTopic) {
        let config = self.config_of(&topic.metadata);
        self.unlist_unless_synced(topic.id, &config);
        for partition in topic.online_partitions() {
            partition.set_config(config.clone());
        }
    }

    /// The settings of a topic. Its partitions share the value, so that a request for many of them reads it from the processor's cache.
    pub(super) fn config_of(&self, topic: &metadata::Topic) -> Arc<LogConfig> {
        let broker = self.config();
        let config = LogConfig::resolve(&topic.configs, &broker).unwrap_or_else(|e| {
            // The controller rejects invalid settings, but another version of Klamm may have accepted this one.
            error!(topic = %topic.name, error = %e, "invalid topic configuration; using the broker's defaults");
            broker.log.clone()
        });
        Arc::new(config.with_mirror(&topic.configs).with_topic(topic.name.as_str(), &topic.configs))
    }

    /// Takes the partitions whose ISR may have to change; waits until there is one.
    pub async fn partitions_to_sync(&self) -> Vec<Arc<Partition>> {
        self.background.isr.take().await
    }

    /// Counters of the ISR changes of partitions led by this broker.
    pub fn isr_changes(&self) -> &IsrChanges {
        &self.background.isr.changes
    }

    /// Sets which followers may be in the ISRs of partitions led by this broker.
    pub fn set_isr_criteria(&self, criteria: IsrCriteria) {
        let isr = &self.background.isr;
        if **isr.criteria() != criteria {
            isr.set_criteria(criteria);
            // High watermarks no longer wait for a follower that was fenced.
            self.online().iter().for_each(|partition| partition.recheck_high_watermark());
        }
    }

    /// Subscribes to the position of the applied image.
    pub fn subscribe_applied(&self) -> watch::Receiver<Offset> {
        self.applied.subscribe()
    }

    /// Notifies when a log fails or works again.
    pub fn subscribe_log_health(&self) -> watch::Receiver<()> {
        self.log_health.subscribe()
    }

    /// Starts a check of the data directory after one of its own files could not be written: the whole disk may have failed.
    pub(super) fn suspect_directory(&self) {
        self.log_health.send_replace(());
    }

    /// Checks whether the data directory can be written. A full disk is no error. Blocks on the disk.
    ///
    /// # Errors
    /// The disk has failed.
    pub fn check_directory(&self) -> Result<(), storage::Error> {
        DataDirectory::check(&self.disk, &self.config().data_dir)
    }

    /// Rejects further appends, then flushes and closes all logs, so that the next start needs no recovery. In a cluster, the next
    /// registration needs the `broker_epoch` of this one. Blocks on the disk.
    ///
    /// # Errors
    /// A file could not be written. The next start recovers the logs.
    pub fn close(&self, broker_epoch: Option<BrokerEpoch>) -> Result<(), storage::Error> {
        // First, because a truncation that is still running replaces a log.
        let mut directory = self.directory.lock();
        let hosted = self.hosted.swap(Arc::default());
        hosted.partitions().for_each(|partition| partition.deactivate());
        self.background.rounds.iter().for_each(|rounds| rounds.stop());
        match directory.take() {
            Some(mut directory) => {
                broker_epoch.into_iter().for_each(|epoch| directory.set_broker_epoch(epoch));
                directory.close(&hosted.logs()).inspect_err(|_| self.remove_registration())
            }
            None => Ok(()),
        }
    }

    /// Unlocks the data directory, and leaves its files as a killed process would.
    pub fn abandon(&self) {
        let mut directory = self.directory.lock();
        self.hosted.swap(Arc::default()).partitions().for_each(|partition| partition.deactivate());
        self.background.rounds.iter().for_each(|rounds| rounds.stop());
        *directory = None;
    }
}

#[cfg(debug_assertions)]
impl PartitionManager {
    /// A manager with default settings, for the tests of other crates.
    pub fn for_test(root: &std::path::Path, local: BrokerId, clock: Clock) -> PartitionManager {
        let mut config = BrokerConfig::default();
        config.node_id = local;
        let partitions = PartitionManager::new(Arc::new(config), DataDirectory::open(root, local).unwrap(), clock);
        partitions.begin().unwrap();
        partitions
    }
}

/// The topic with the name of a directory. Some file systems that ignore case list all names in lower case; the topic id then decides.
fn topic_of_directory<'a>(image: &'a ClusterImage, found: &FoundPartition) -> Option<&'a Arc<metadata::Topic>> {
    let name = found.topic_partition.topic.as_str();
    let index = found.topic_partition.partition.0;
    let by_id = found.topic_id.and_then(|id| image.topic_by_id(id)).filter(|topic| {
        topic.name.as_str() != name
            && topic.name.as_str().eq_ignore_ascii_case(name)
            && found.path.with_file_name(format!("{}-{index}", topic.name)).exists()
    });
    by_id.or_else(|| image.topic(name))
}
