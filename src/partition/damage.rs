//! The replicas of this broker that are damaged, or may be.
//!
//! | the damaged log | with a good replica in the ISR | without any copy |
//! |---|---|---|
//! | is open | `replication` overwrites the damage, or gives the log up | readers get an error there, until the operator skips it |
//! | does not open, or was given up | it is set aside when another replica leads, and copied again | it is offline, until the operator skips the damage |
//!
//! In between, `recovery` repairs a log from the bucket, or from the intact batches of any replica.

use super::hosted::Partition;
use super::hosted_topics::{HostedPartition, HostedTopic, HostedTopics};
use super::manager::PartitionManager;
use crate::config::LogConfig;
use crate::metadata::{PartitionRegistration, directory_id};
use crate::opening::sync_recovered;
use crate::record::BatchView;
use crate::runtime::Watched;
use crate::runtime::logging::warn;
use crate::runtime::metrics::Counter;
use crate::storage::{
    self, Damage, DataDirectory, Download, LogFiles, SetAside, SetAsideKind, Survey, UnknownOutcomes,
};
use crate::types::{Offset, TopicId, TopicPartition};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::{Notify, watch};

/// The result of an attempt to repair damage.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Repair {
    /// The records are intact again.
    Done,
    /// The other replica is good, but only a copy of its whole log helps, as after compaction.
    DoesNotFit,
    /// The other replica lacks these records, or is damaged too.
    NoCopy,
}

/// A damaged replica, as a repair has found it.
#[derive(Debug)]
pub struct DamagedLog {
    /// Its partition.
    pub name: TopicPartition,
    /// The id of its topic.
    pub topic_id: TopicId,
    /// `None` if the log does not open.
    pub online: Option<Arc<Partition>>,
    /// What it lacks.
    pub survey: Survey,
}

#[derive(Debug, Default)]
pub(super) struct DamageReports {
    /// The offsets to check soon.
    pub(super) suspects: Mutex<BTreeMap<TopicPartition, Range<Offset>>>,
    pub(super) suspected: Notify,
    /// The partitions that have had damage. It may have ended.
    names: Mutex<BTreeSet<TopicPartition>>,
    pub(super) found: watch::Sender<()>,
    pub(super) repairs: Counter,
}

impl DamageReports {
    pub(super) fn add(&self, name: &TopicPartition) {
        self.names.lock().insert(name.clone());
        self.found.send_replace(());
    }
}

impl Partition {
    /// The known damage, in the order of the offsets.
    pub fn damage(&self) -> Vec<Damage> {
        self.log().damage()
    }

    /// Uses the batches of another replica, or of the bucket, that have the damaged offsets, or the first of these. Blocks on the disk.
    pub fn repair(&self, damage: &Damage, copy: &[u8], is_whole: bool) -> Repair {
        if !self.log().is_copy_of(damage, copy) {
            return Repair::NoCopy;
        }
        let is_stored_alike = !copy.is_empty()
            && BatchView::parse_all(copy).all(|batch| batch.info().record_count > 0)
            && !self.log().must_reopen_for(damage, copy);
        let size = (copy.len() as u64).cmp(&damage.size_bytes());
        if !is_whole {
            // Both replicas are damaged, from different offsets on. Compaction gives each its own positions.
            if is_stored_alike && size.is_lt() && self.config().compaction.is_none() {
                // After a failure, the damage is as it was.
                let _ = self.log().repair(damage, copy);
            }
            return Repair::NoCopy;
        }
        if !is_stored_alike || size.is_ne() {
            return Repair::DoesNotFit;
        }
        let (TopicPartition { topic, partition }, offset) = (self.topic_partition(), damage.offsets().start);
        if let Err(error) = self.log().repair(damage, copy) {
            warn!(%topic, %partition, %offset, %error, "could not overwrite damaged records");
            return Repair::DoesNotFit;
        }
        warn!(%topic, %partition, %offset, "repaired damaged records from a good copy; check the disk");
        self.background.damage.repairs.add(1);
        Repair::Done
    }

    /// Takes the damaged log offline, so that it is copied again.
    pub fn give_up_log(&self) {
        self.log().give_up();
        self.wake_all();
    }

    /// Asks for a check of these offsets, unless they begin in known damage.
    #[cold]
    pub fn suspect(&self, offsets: Range<Offset>) {
        if !self.log().damage().iter().any(|damage| damage.offsets().contains(&offsets.start)) {
            self.background.damage.suspects.lock().insert(self.topic_partition().clone(), offsets);
            self.background.damage.suspected.notify_one();
        }
    }

    /// Checks the segment with this offset, and returns where the next one begins. Blocks on the disk.
    pub fn check_segment(&self, offset: Offset) -> Option<Offset> {
        self.complete_check(self.log().check_segment(offset)).flatten()
    }

    /// Reports what a step of a check has found.
    pub(super) fn complete_check<T>(&self, result: Result<T, storage::Error>) -> Option<T> {
        self.report_damage();
        if let Err(error) = &result
            && !self.log().is_offline()
        {
            let TopicPartition { topic, partition } = self.topic_partition();
            warn!(%topic, %partition, %error, "could not check a segment for damage");
        }
        result.ok()
    }

    pub(super) fn report_damage(&self) {
        if !self.log().damage().is_empty() {
            self.background.damage.add(self.topic_partition());
        }
    }
}

impl PartitionManager {
    /// The damaged replicas, each with its partition if the log is online.
    pub fn damaged(&self) -> Vec<(TopicPartition, Option<Arc<Partition>>)> {
        let hosted = self.hosted();
        let describe = |name: &TopicPartition| match find(&hosted, name)?.1 {
            HostedPartition::Online(one) if one.log().damage().is_empty() => None,
            HostedPartition::Online(one) => Some((name.clone(), (!one.log().is_offline()).then(|| one.clone()))),
            HostedPartition::Offline => Some((name.clone(), None)),
            HostedPartition::DiskFull | HostedPartition::NotHosted => None,
        };
        self.background.damage.names.lock().iter().filter_map(describe).collect()
    }

    /// How often damage was repaired from another replica since the start.
    pub fn repair_count(&self) -> u64 {
        self.background.damage.repairs.get()
    }

    /// Changes when damage is found, or records may have been set aside.
    pub fn subscribe_damage(&self) -> watch::Receiver<()> {
        self.background.damage.found.subscribe()
    }

    /// The files of a replica, whether its log opens or not. Blocks.
    pub fn log_files(&self, name: &TopicPartition, topic_id: TopicId) -> Option<LogFiles> {
        let directory = self.directory.lock();
        let hosted = self.hosted.load_full();
        let (topic, replica) = find(&hosted, name).filter(|(topic, _)| topic.id == topic_id)?;
        let directory = directory.as_ref().filter(|_| !matches!(replica, HostedPartition::NotHosted))?;
        Some(directory.log_files(name, &self.config_of(&topic.metadata)))
    }

    /// Examines a replica; `None` unless it is damaged. Blocks on the disk.
    ///
    /// # Errors
    /// A file cannot be read, or the log was given up.
    pub fn survey_damage(&self, name: &TopicPartition) -> Result<Option<DamagedLog>, storage::Error> {
        let hosted = self.hosted.load_full();
        let was_reported = self.background.damage.names.lock().contains(name);
        let (topic, online) = match find(&hosted, name).filter(|_| was_reported) {
            Some((_, HostedPartition::Online(one))) if one.log().is_offline() => {
                return Err(storage::Error::NeedsRestart(name.clone()));
            }
            Some((topic, HostedPartition::Online(one))) if !one.damage().is_empty() => (topic, Some(one.clone())),
            Some((topic, HostedPartition::Offline)) => (topic, None),
            Some(_) | None => return Ok(None),
        };
        let Some(files) = self.log_files(name, topic.id) else { return Ok(None) };
        let survey = files.survey(online.as_ref().map(|one| &**one.log()))?;
        Ok(Some(DamagedLog { name: name.clone(), topic_id: topic.id, online, survey }))
    }

    /// Whether a replica is still as it was found.
    pub fn is_unchanged(&self, damaged: &DamagedLog) -> bool {
        match (find(&self.hosted(), &damaged.name), &damaged.online) {
            (Some((topic, HostedPartition::Offline)), None) => topic.id == damaged.topic_id,
            (Some((_, HostedPartition::Online(now))), Some(found)) => {
                Arc::ptr_eq(now, found) && !now.log().is_offline() && damaged.survey.is_current(now.log())
            }
            _ => false,
        }
    }

    /// Overwrites damage with those copies that fit in its place. Returns whether any did. Blocks on the disk.
    ///
    /// # Errors
    /// A file cannot be read or written, or the replica has changed.
    pub fn overwrite_damage(
        &self,
        damaged: &DamagedLog,
        mut copies: Vec<(Damage, Vec<u8>)>,
    ) -> Result<bool, storage::Error> {
        if let Some(partition) = &damaged.online {
            let done = copies.iter().filter(|(damage, copy)| partition.repair(damage, copy, true) == Repair::Done);
            if done.count() > 0 {
                return Ok(true);
            }
            copies.retain(|(damage, copy)| partition.log().must_reopen_for(damage, copy));
        }
        let files = self.log_files(&damaged.name, damaged.topic_id);
        copies.retain(|(damage, copy)| files.as_ref().is_some_and(|files| files.fits(damage, copy)));
        if copies.is_empty() {
            return Ok(false);
        }
        let overwrite = |directory: &DataDirectory, config: &LogConfig| {
            directory.log_files(&damaged.name, config).overwrite(copies)
        };
        let (count, _) = self.change_closed(damaged, overwrite)?;
        self.report_repairs(&damaged.name, count);
        Ok(count > 0)
    }

    /// Puts copies into a replica, and opens it again. Blocks on the disk.
    ///
    /// # Errors
    /// The files could not be rewritten, or the replica has changed.
    pub fn replace_damage(&self, damaged: &DamagedLog, copies: &[Download]) -> Result<(), storage::Error> {
        self.change_closed(damaged, |directory, config| put_copies(directory, config, damaged, copies))?;
        self.report_repairs(&damaged.name, copies.len());
        Ok(())
    }

    /// The same, but gives up the records that the copies lack. Returns their offsets, and whether the log opens. Blocks on the disk.
    ///
    /// # Errors
    /// The files could not be rewritten, the outcome of a transaction is unknown, or the replica has changed.
    pub fn skip_damage(
        &self,
        damaged: &DamagedLog,
        copies: &[Download],
        unknown: UnknownOutcomes,
    ) -> Result<(Vec<Range<Offset>>, bool), storage::Error> {
        let name = &damaged.name;
        let known = if damaged.online.is_some() && copies.is_empty() { &damaged.survey.damage[..] } else { &[] };
        let (skipped, is_online) = self.change_closed(damaged, |directory, config| {
            put_copies(directory, config, damaged, copies)?;
            self.report_repairs(name, copies.len());
            directory.skip_damage((name, damaged.topic_id), config, known, unknown)
        })?;
        for offsets in &skipped {
            warn!(topic = %name.topic, partition = %name.partition, offset = %offsets.start, count = offsets.end.0 - offsets.start.0, "skipped damaged records");
        }
        Ok((skipped, is_online))
    }

    /// Closes a log for a change of its files, and opens it again. Also returns whether it is online then.
    fn change_closed<T>(
        &self,
        damaged: &DamagedLog,
        change: impl FnOnce(&DataDirectory, &LogConfig) -> Result<T, storage::Error>,
    ) -> Result<(T, bool), storage::Error> {
        let directory = self.directory.lock();
        let before = self.hosted.load_full();
        let found = find(&before, &damaged.name).filter(|_| self.is_unchanged(damaged));
        let (Some(directory), Some((topic, _))) = (&*directory, found) else {
            return Err(storage::Error::ChangedMeanwhile(damaged.name.clone()));
        };
        let closed = damaged.online.iter().try_for_each(|partition| {
            partition.deactivate();
            directory.close_damaged_log(partition.log(), &before.logs())
        });
        let changed = closed.and_then(|()| change(directory, &self.config_of(&topic.metadata)));
        let is_online = self.reopen(directory, topic, &damaged.name);
        Ok((changed?, is_online))
    }

    fn report_repairs(&self, TopicPartition { topic, partition }: &TopicPartition, count: usize) {
        if count > 0 {
            warn!(%topic, %partition, count, "repaired damaged records from a good copy; check the disk");
            self.background.damage.repairs.add(count as u64);
        }
    }

    /// Returns whether the partition is online.
    fn reopen(&self, directory: &DataDirectory, topic: &HostedTopic, name: &TopicPartition) -> bool {
        let (before, config) = (self.hosted.load_full(), self.config_of(&topic.metadata));
        let (index, mut partitions) = (name.partition.0 as usize, topic.partitions.clone());
        partitions[index] = self.open(directory, &topic.metadata, index, &config);
        sync_recovered(&partitions[index..=index]);
        let reopened = HostedTopic::new(topic.metadata.clone(), partitions, self.versions.next());
        let is_online = reopened.partition(name.partition).map(|one| one.log().complete_indexes()).is_ok();
        self.publish(directory, before.with(&[reopened]));
        self.log_health.send_replace(());
        self.applied.send_modify(|_| {});
        is_online
    }

    /// The partitions that may lack records which are set aside here, after a power failure. A kill may have interrupted the start that
    /// followed it. Blocks on the disk.
    pub fn recently_cut(&self) -> Vec<TopicPartition> {
        if self.was_cleanly_stopped() {
            return Vec::new();
        }
        let all = SetAside::directories(&self.config().data_dir).unwrap_or_default().into_iter();
        all.filter(|one| one.kind == SetAsideKind::Missing || one.is_pending()).map(|one| one.partition).collect()
    }

    /// [Settles](SetAside::settle) a pending replica by the state of its partition. Blocks on the disk.
    ///
    /// # Errors
    /// It cannot be renamed.
    pub fn settle_set_aside(&self, aside: &SetAside) -> Result<(), storage::Error> {
        // The change that has set it aside must be complete.
        let hosted = self.directory.lock().as_ref().map(|_| self.hosted.load_full());
        let Some(hosted) = hosted.filter(|_| self.applied.current() > Offset::ZERO) else { return Ok(()) };
        let topic = aside.topic_id().and_then(|id| hosted.topic_by_id(id));
        let partition = topic.and_then(|topic| topic.metadata.partition(aside.partition.partition));
        let is_replaced = partition.is_none_or(|one| one.leader.is_some() && one.isr.len() == one.replicas.len());
        aside.settle(self.disk(), partition.and_then(|one| one.complete_since(self.local)), is_replaced)
    }

    /// Whether another replica leads, and no election relies on the records of this one.
    pub(super) fn can_copy_again(&self, partition: &PartitionRegistration) -> bool {
        partition.leader.is_some()
            && partition.directory(self.local) == Some(directory_id::LOST)
            && !partition.isr.iter().chain(&partition.placement.eligible).any(|id| *id == self.local)
    }
}

fn put_copies(
    directory: &DataDirectory,
    config: &LogConfig,
    damaged: &DamagedLog,
    copies: &[Download],
) -> Result<(), storage::Error> {
    copies.iter().try_for_each(|copy| directory.replace_damage((&damaged.name, damaged.topic_id), config, copy))
}

fn find<'a>(hosted: &'a HostedTopics, name: &TopicPartition) -> Option<(&'a Arc<HostedTopic>, &'a HostedPartition)> {
    let topic = hosted.topic(name.topic.as_str())?;
    Some((topic, topic.partitions.get(usize::try_from(name.partition.0).ok()?)?))
}
