//! The replicas of this broker that are damaged, or may be.
//!
//! | the damaged log | with a good replica | without one |
//! |---|---|---|
//! | is open | `replication` overwrites the damage, or gives the log up | readers get an error there, until the operator skips it |
//! | does not open, or was given up | it is set aside when another replica leads, and copied again | it is offline, until the operator skips the damage |
//!
//! `tier` overwrites damage with the copy in the bucket, whether the log opens or not.

use super::hosted::Partition;
use super::hosted_topics::{HostedPartition, HostedTopic, HostedTopics};
use super::manager::PartitionManager;
use crate::metadata::{PartitionRegistration, directory_id};
use crate::record::BatchView;
use crate::runtime::logging::warn;
use crate::runtime::metrics::Counter;
use crate::storage::{self, ClosedLog, Damage, DataDirectory, UnknownOutcomes};
use crate::types::{Offset, TopicId, TopicPartition};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::Notify;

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

#[derive(Debug, Default)]
pub(super) struct DamageReports {
    /// The offsets to check soon.
    pub(super) suspects: Mutex<BTreeMap<TopicPartition, Range<Offset>>>,
    pub(super) suspected: Notify,
    /// The partitions that have had damage. It may have ended.
    names: Mutex<BTreeSet<TopicPartition>>,
    found: Notify,
    pub(super) repairs: Counter,
}

impl DamageReports {
    pub(super) fn add(&self, name: &TopicPartition) {
        self.names.lock().insert(name.clone());
        self.found.notify_one();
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
        let is_stored_alike = !copy.is_empty() && BatchView::parse_all(copy).all(|batch| batch.info().record_count > 0);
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

    /// Waits until damage has been found.
    pub async fn damage_found(&self) {
        self.background.damage.found.notified().await;
    }

    /// Gives up the damaged records of a replica, opens it again, and returns their offsets. Blocks on the disk.
    ///
    /// # Errors
    /// The files could not be rewritten, the outcome of a transaction is unknown, or the log does not open.
    pub fn skip_damage(
        &self,
        name: &TopicPartition,
        unknown: UnknownOutcomes,
    ) -> Result<Vec<Range<Offset>>, storage::Error> {
        let directory = self.directory.lock();
        let before = self.hosted.load_full();
        let is_damaged = self.damaged().iter().any(|(damaged, _)| damaged == name);
        let (Some(directory), Some((topic, hosted)), true) = (&*directory, find(&before, name), is_damaged) else {
            return Ok(Vec::new());
        };
        let mut known = Ok(Vec::new());
        if let HostedPartition::Online(partition) = hosted {
            if partition.log().is_offline() {
                return Err(storage::Error::Offline(name.clone()));
            }
            partition.deactivate();
            known = directory.close_damaged_log(partition.log(), &before.logs()).map(|()| partition.log().damage());
        }
        let config = self.config_of(&topic.metadata);
        let skipped = known.and_then(|known| directory.skip_damage((name, topic.id), &config, &known, unknown));
        for offsets in skipped.iter().flatten() {
            warn!(topic = %name.topic, partition = %name.partition, offset = %offsets.start, count = offsets.end.0 - offsets.start.0, "skipped damaged records");
        }
        let is_online = self.reopen(directory, topic, name);
        skipped.and_then(|skipped| if is_online { Ok(skipped) } else { Err(storage::Error::Offline(name.clone())) })
    }

    /// The files of a replica whose log did not open. Blocks.
    pub fn closed_log(&self, name: &TopicPartition) -> Option<ClosedLog> {
        let directory = self.directory.lock();
        let hosted = self.hosted.load_full();
        let (topic, HostedPartition::Offline) = find(&hosted, name)? else { return None };
        Some(directory.as_ref()?.closed_log(name, &self.config_of(&topic.metadata)))
    }

    /// Overwrites the damage of such a log with those copies that fit. Returns whether it opens then. Blocks on the disk.
    ///
    /// # Errors
    /// A file cannot be read or written.
    pub fn repair_closed_log(
        &self,
        (name, id): (&TopicPartition, TopicId),
        copies: &[(Damage, Vec<u8>)],
    ) -> Result<bool, storage::Error> {
        let directory = self.directory.lock();
        let hosted = self.hosted.load_full();
        let found = find(&hosted, name).filter(|(topic, _)| topic.id == id);
        let (Some(directory), Some((topic, HostedPartition::Offline))) = (&*directory, found) else { return Ok(false) };
        let count = directory.closed_log(name, &self.config_of(&topic.metadata)).repair(copies)?;
        if count > 0 {
            warn!(topic = %name.topic, partition = %name.partition, count, "repaired damaged records from a good copy; check the disk");
            self.background.damage.repairs.add(count as u64);
        }
        Ok(count > 0 && self.reopen(directory, topic, name))
    }

    /// Returns whether the partition is online.
    fn reopen(&self, directory: &DataDirectory, topic: &HostedTopic, name: &TopicPartition) -> bool {
        let (before, config) = (self.hosted.load_full(), self.config_of(&topic.metadata));
        let (index, mut partitions) = (name.partition.0 as usize, topic.partitions.clone());
        partitions[index] = self.open(directory, &topic.metadata, index, &config);
        let reopened = HostedTopic::new(topic.metadata.clone(), partitions, self.versions.next());
        let is_online = reopened.partition(name.partition).is_ok();
        self.publish(
            directory,
            before.topics().filter(|other| other.id != topic.id).cloned().chain([reopened]).collect(),
        );
        self.log_health.send_replace(());
        self.applied.send_modify(|_| {});
        is_online
    }

    /// Whether another replica leads, and no election relies on the records of this one.
    pub(super) fn can_copy_again(&self, partition: &PartitionRegistration) -> bool {
        partition.leader.is_some()
            && partition.directory(self.local) == Some(directory_id::LOST)
            && !partition.isr.iter().chain(&partition.placement.eligible).any(|id| *id == self.local)
    }
}

fn find<'a>(hosted: &'a HostedTopics, name: &TopicPartition) -> Option<(&'a Arc<HostedTopic>, &'a HostedPartition)> {
    let topic = hosted.topic(name.topic.as_str())?;
    Some((topic, topic.partitions.get(usize::try_from(name.partition.0).ok()?)?))
}
