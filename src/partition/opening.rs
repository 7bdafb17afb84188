//! Opens, changes and removes the partitions of topics, in parallel.
//!
//! A partition whose log cannot be opened is offline; the others are not affected.

use super::hosted::Partition;
use super::hosted_topics::{HostedPartition, HostedTopic, HostedTopics};
use super::manager::PartitionManager;
use crate::config::LogConfig;
use crate::metadata;
use crate::runtime::logging::{error, info, warn};
use crate::runtime::{Parallel, Watched, in_parallel};
use crate::storage::{self, DataDirectory};
use crate::types::{BrokerId, Offset, PartitionIndex, TopicId, TopicPartition};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Opening fewer empty logs than this is faster than starting a thread for them.
const LOGS_PER_THREAD_MIN: usize = 16;
/// After a wider gap, `klamm cluster recover` could take the number of a partition for the date of a copy.
const DIRECTORY_EVERY: usize = 1000;
/// The interval of progress messages.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(3);

impl PartitionManager {
    /// Opens the partitions of these topics, or changes those that are open in `before`.
    pub(super) fn host(
        &self,
        directory: &DataDirectory,
        topics: &[&Arc<metadata::Topic>],
        before: &HostedTopics,
    ) -> Vec<Arc<HostedTopic>> {
        let configs: Vec<Arc<LogConfig>> = topics.iter().map(|topic| self.config_of(topic)).collect();
        topics.iter().zip(&configs).for_each(|(topic, config)| self.unlist_unless_synced(topic.id, config));
        let jobs: Vec<(usize, usize)> =
            topics.iter().enumerate().flat_map(|(i, topic)| (0..topic.partitions.len()).map(move |p| (i, p))).collect();
        let open = |job: usize| {
            let (i, index) = jobs[job];
            let hosted = before.topic_by_id(topics[i].id).and_then(|topic| topic.partitions.get(index));
            match hosted {
                Some(hosted) if !topics[i].partitions[index].replicas.contains(&self.local) => {
                    self.remove_reassigned(directory, topics[i], index, hosted)
                }
                Some(HostedPartition::Online(partition))
                    if partition.log().has_failed()
                        && !partition.log().damage().is_empty()
                        && self.can_copy_again(&topics[i].partitions[index]) =>
                {
                    partition.deactivate();
                    match directory.keep_as_stray(partition.log(), topics[i].partitions[index].placement.unclean_epoch)
                    {
                        Ok(path) => self.report_damaged(partition.topic_partition(), &path),
                        Err(error) => return offline(partition.topic_partition(), &error),
                    }
                    self.open(directory, topics[i], index, &configs[i])
                }
                Some(HostedPartition::Online(partition)) => {
                    if !partition.log().has_files() && needs_directory(topics[i], index, self.local) {
                        // A later partition has moved away. The next change or start tries again.
                        let _ = partition.log().lock().create_files();
                    }
                    self.update(partition, configs[i].clone(), &topics[i].partitions[index])
                }
                _ => self.open(directory, topics[i], index, &configs[i]),
            }
        };
        let opened = self.open_all(directory, jobs.len(), open);
        if self.applied.current() == Offset::ZERO {
            sync_recovered(&opened);
        }
        let mut opened = opened.into_iter();
        let hosted = |topic: &&Arc<metadata::Topic>| {
            let partitions = opened.by_ref().take(topic.partitions.len()).collect();
            HostedTopic::new((*topic).clone(), partitions, self.versions.next())
        };
        topics.iter().map(hosted).collect()
    }

    /// Calls `open` for all numbers below `count`, on as many threads as are worthwhile.
    fn open_all(
        &self,
        directory: &DataDirectory,
        count: usize,
        open: impl Fn(usize) -> HostedPartition + Sync,
    ) -> Vec<HostedPartition> {
        let is_start = self.applied.current() == Offset::ZERO;
        let recovers = count > 0 && is_start && directory.needs_recovery();
        let threads_min = storage::reading_threads(if is_start { count } else { 0 });
        let threads = threads_min.max(self.config().storage.recovery_threads as usize);
        let threads = threads.min(if recovers { count } else { count / LOGS_PER_THREAD_MIN });
        if threads == 0 || (threads == 1 && !recovers) {
            return (0..count).map(open).collect();
        }
        let since = Instant::now();
        let opened = in_parallel(Parallel { threads, report_interval: PROGRESS_INTERVAL }, count, open, |done| {
            let (checked_bytes, seconds) = (directory.checked_bytes(), since.elapsed().as_secs());
            info!(done, total = count, checked_bytes, seconds, "opening partitions");
        });
        if recovers {
            let (checked_bytes, milliseconds) = (directory.checked_bytes(), since.elapsed().as_millis());
            info!(partitions = count, checked_bytes, milliseconds, threads, "recovered after an unclean shutdown");
        }
        opened
    }

    pub(super) fn open(
        &self,
        directory: &DataDirectory,
        topic: &metadata::Topic,
        index: usize,
        config: &Arc<LogConfig>,
    ) -> HostedPartition {
        let metadata = &topic.partitions[index];
        if !metadata.replicas.contains(&self.local) {
            return HostedPartition::NotHosted;
        }
        let topic_partition = topic_partition(topic, index);
        let open = if needs_directory(topic, index, self.local) {
            DataDirectory::open_log
        } else {
            DataDirectory::open_log_lazily
        };
        let open_log = || open(directory, &topic_partition, topic.id, config.clone(), &self.clock);
        let log = match open_log() {
            Err(error) if error.is_damage() && self.can_copy_again(metadata) => {
                let kept = directory.keep_failed_as_stray(&topic_partition, topic.id, metadata.placement.unclean_epoch);
                kept.iter().flatten().for_each(|path| self.report_damaged(&topic_partition, path));
                kept.and_then(|_| open_log())
            }
            other => other,
        };
        let opened = log.and_then(|log| {
            Partition::new(topic_partition.clone(), topic.id, log, self.background.clone(), metadata, self.local)
        });
        match opened.map(Arc::new) {
            Ok(partition) => {
                partition.begin_syncs();
                partition.report_damage();
                self.request_checkpoint_of_directories();
                HostedPartition::Online(partition)
            }
            Err(source) => {
                directory.mark_failed(&topic_partition);
                if source.is_damage() {
                    self.background.damage.add(&topic_partition);
                }
                offline(&topic_partition, &source)
            }
        }
    }

    fn report_damaged(&self, TopicPartition { topic, partition }: &TopicPartition, path: &Path) {
        self.background.damage.repairs.add(1);
        self.background.damage.found.send_replace(());
        warn!(%topic, %partition, path = %path.display(), "set a damaged replica aside; copying the partition again from its leader");
    }

    fn update(
        &self,
        partition: &Arc<Partition>,
        config: Arc<LogConfig>,
        metadata: &metadata::PartitionRegistration,
    ) -> HostedPartition {
        match partition.apply_config_and_metadata(config, metadata, self.local) {
            Ok(()) => HostedPartition::Online(partition.clone()),
            Err(source) => offline(partition.topic_partition(), &source),
        }
    }

    /// Removes the local replica of a partition that was reassigned to other brokers. Its records are deleted only if the leader is known
    /// to have them, and enough copies remain.
    fn remove_reassigned(
        &self,
        directory: &DataDirectory,
        topic: &metadata::Topic,
        index: usize,
        hosted: &HostedPartition,
    ) -> HostedPartition {
        let topic_partition = topic_partition(topic, index);
        let unclean_epoch = topic.partitions[index].placement.unclean_epoch;
        match hosted {
            HostedPartition::NotHosted => return HostedPartition::NotHosted,
            HostedPartition::Online(partition)
                if record_count(partition) == 0
                    || partition.is_redundant_after(&topic.partitions[index], self.local) =>
            {
                info!(
                    topic = %topic.name, partition = %topic_partition.partition,
                    "partition was reassigned to other brokers; deleting the local replica"
                );
                remove(directory, &topic_partition, topic.id, hosted);
            }
            HostedPartition::Online(partition) => {
                partition.deactivate();
                report_kept(&topic_partition, directory.keep_as_stray(partition.log(), unclean_epoch).map(Some));
                self.set_aside.add(record_count(partition));
            }
            HostedPartition::Offline | HostedPartition::DiskFull => {
                report_kept(
                    &topic_partition,
                    directory.keep_failed_as_stray(&topic_partition, topic.id, unclean_epoch),
                );
            }
        }
        self.background.damage.found.send_replace(());
        self.background.deletions.notify_one();
        self.request_checkpoint_of_directories();
        HostedPartition::NotHosted
    }

    /// Removes all partitions of a deleted topic.
    pub(super) fn remove_topic(directory: &DataDirectory, topic: &HostedTopic) {
        for (index, hosted) in (0..).map(PartitionIndex).zip(&topic.partitions) {
            let topic_partition = TopicPartition { topic: topic.name.clone(), partition: index };
            remove(directory, &topic_partition, topic.id, hosted);
        }
    }
}

impl Partition {
    /// Applies the settings and the metadata of one image. Each can advance the high watermark, so the order matters: a leader must not
    /// combine a smaller ISR with its earlier `min.insync.replicas`, nor a replaced leader its earlier ISR with a lower one.
    pub(super) fn apply_config_and_metadata(
        self: &Arc<Self>,
        config: Arc<LogConfig>,
        metadata: &metadata::PartitionRegistration,
        local: BrokerId,
    ) -> Result<(), storage::Error> {
        if metadata.leader == Some(local) {
            self.set_config(config);
            self.apply_metadata(metadata, local)?;
            // The ISR may have shrunk to this replica.
            self.request_awaited_sync();
            return Ok(());
        }
        self.apply_metadata(metadata, local)?;
        self.set_config(config);
        Ok(())
    }
}

/// Whether a partition gets its directory before its first record. Coordinators must work on a full disk, and `klamm cluster recover`
/// takes the topics and their sizes from the directories.
fn needs_directory(topic: &metadata::Topic, index: usize, local: BrokerId) -> bool {
    let is_last_here = || !topic.partitions[index + 1..].iter().any(|later| later.replicas.contains(&local));
    topic.name.is_internal() || (index + 1).is_multiple_of(DIRECTORY_EVERY) || is_last_here()
}

/// Syncs the recovered records of partitions without other replicas, so that the first reader finds all that were committed.
pub(super) fn sync_recovered(opened: &[HostedPartition]) {
    let online =
        opened.iter().filter_map(|hosted| if let HostedPartition::Online(one) = hosted { Some(one) } else { None });
    let waiting: Vec<_> =
        online.filter(|one| one.acknowledgeable.is_awaiting() && one.leadership().replicas.len() == 1).collect();
    let logs: Vec<_> = waiting.iter().map(|partition| &**partition.log()).collect();
    for (partition, flushed) in waiting.iter().zip(storage::Log::flush_together(&logs)) {
        // A log that fails logs the cause itself.
        let _ = partition.finish_move(flushed);
    }
}

fn remove(directory: &DataDirectory, topic_partition: &TopicPartition, topic_id: TopicId, hosted: &HostedPartition) {
    let removed = match hosted {
        HostedPartition::Online(partition) => {
            partition.deactivate();
            directory.remove_log(partition.log())
        }
        HostedPartition::Offline | HostedPartition::DiskFull => {
            directory.remove_failed_partition(topic_partition, topic_id)
        }
        HostedPartition::NotHosted => Ok(()),
    };
    if let Err(error) = removed {
        let TopicPartition { topic, partition } = topic_partition;
        error!(%topic, %partition, %error, "could not remove the files of a deleted partition");
    }
}

fn record_count(partition: &Partition) -> u64 {
    let positions = partition.positions();
    positions.log_end.offset.0.abs_diff(positions.log_start.0)
}

fn report_kept(topic_partition: &TopicPartition, kept: Result<Option<PathBuf>, storage::Error>) {
    let TopicPartition { topic, partition } = topic_partition;
    match kept {
        Ok(None) => {}
        Ok(Some(path)) => warn!(
            %topic, %partition, path = %path.display(),
            "partition was reassigned to other brokers; set the local replica aside, because they may lack its records after an unclean \
             election, or too few of them are in sync. See `klamm cluster set-aside`"
        ),
        Err(error) => error!(%topic, %partition, %error, "could not set aside the replica of a reassigned partition"),
    }
}

/// Logs why a log could not be opened, and returns the state of its partition.
pub(super) fn offline(topic_partition: &TopicPartition, error: &storage::Error) -> HostedPartition {
    let TopicPartition { topic, partition } = topic_partition;
    error!(%topic, %partition, %error, "could not open log; the partition is offline");
    if error.is_disk_full() { HostedPartition::DiskFull } else { HostedPartition::Offline }
}

fn topic_partition(topic: &metadata::Topic, index: usize) -> TopicPartition {
    let partition = PartitionIndex(i32::try_from(index).expect("a topic has fewer than 2^31 partitions"));
    TopicPartition { topic: topic.name.clone(), partition }
}
