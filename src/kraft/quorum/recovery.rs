//! Makes a stopped controller the only voter of its quorum, after the majority was lost.
//!
//! Invariants:
//! * the log is only extended, and all its entries take effect: the lost majority may have committed any of them;
//! * the new entries have an epoch that the former voters have not reached, so brokers with newer metadata detect its loss;
//! * partitions skip leader epochs too. Otherwise a replica that returns could have other records at the same offset and epoch;
//! * no partition keeps its leader, ISR or eligible leader replicas, and all brokers are fenced: the cluster may have continued beyond this
//!   log. The controller then collects all copies (`controller/cluster/copies.rs`). An only broker is exempt;
//! * voters are removed one at a time, because brokers of Apache Kafka accept no other change;
//! * `quorum-state` has the time of the recovery before the log changes. It keeps the former voters out (`peers/identity.rs`);
//! * each member skips another number of epochs and producer ids. If two are recovered, neither takes the other's records for its own;
//! * an interrupted recovery can be repeated.
//!
//! If one backup is restored or recovered twice, a disk from the first time can have higher leader epochs. Its replicas refuse to follow,
//! and health fails, until the node gets an empty directory.

use super::engine::{Entry, Membership, Proposal, Voter, node_id};
use super::error::Error;
use super::store::batches::{log_id, to_batch};
use super::store::files::{OpenedFiles, read_files_unchecked};
use super::{History, QuorumConfig};
use crate::metadata::records::{MetadataRecord, PartitionRecord};
use crate::metadata::{Broker, ClusterImage, PartitionRegistration};
use crate::rebuild::catch_up;
use crate::record::{BatchBuilder, BatchView};
use crate::storage::{self, DataDirectory, LogOrigin, RecoveryPoint};
use crate::types::{BrokerId, LeaderEpoch, Offset, OffsetAndEpoch, PartitionIndex, TimestampMs};
use openraft::EntryPayload;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// More elections than the lost voters can have had without this one, in the quorum or in a partition.
pub const SKIPPED_EPOCHS: i32 = 10_000;
/// More than any cluster gives out, and few enough for the 53 bits of JavaScript's numbers.
const PRODUCER_IDS_PER_MS: i64 = 1000;
const BATCH_RECORDS_MAX: usize = 2000;

/// The metadata log of a stopped controller, which can become the only voter.
pub struct Recovery {
    directory: PathBuf,
    config: QuorumConfig,
    /// Its state has all entries applied.
    files: OpenedFiles,
    additions: Vec<MetadataRecord>,
}

/// What a recovery may lose if the other voters never return.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Losses {
    /// The end of this node's metadata log.
    pub log_end: Offset,
    /// The partitions whose replicas are all on other voters, as TOPIC-INDEX.
    pub without_replica: Vec<String>,
    /// The partitions whose other replicas were not in sync.
    pub behind: Vec<String>,
    /// The brokers that are not voters.
    pub other_brokers: Vec<BrokerId>,
}

impl Recovery {
    /// Reads the log in a directory. Changes nothing.
    ///
    /// # Errors
    /// The log is damaged or empty, or its cluster was handed over to Apache Kafka.
    pub fn read(directory: &Path, mut config: QuorumConfig) -> Result<Recovery, Error> {
        let mut files = read_files_unchecked(directory, &config)?;
        files.apply_entries()?;
        if files.voters.is_empty() || files.snapshot.ending.is_some() {
            return Err(Error::NoQuorum { path: directory.to_owned() });
        }
        if let Some(id) = files.state.klamm.as_ref().and_then(|owner| owner.voter_directory) {
            config.directory_id = id.0;
        }
        Ok(Recovery { directory: directory.to_owned(), config, files, additions: Vec::new() })
    }

    /// Adds the records of [`catch_up`].
    ///
    /// # Errors
    /// A directory cannot be read.
    pub fn caught_up_with(self, newer: Option<&DataDirectory>) -> Result<Recovery, Error> {
        Ok(Recovery { additions: catch_up(newer, self.image())?, ..self })
    }

    /// The state of this log, for a comparison with those of other controllers.
    pub fn history(&self) -> History {
        let owner = self.files.state.klamm.as_ref();
        let last = self.files.snapshot.applied.map(|id| (id.leader_id.term, id.index));
        History { last, origin: owner.map(|owner| owner.origin.clone()) }
    }

    /// The addresses that the log has for the other voters.
    pub fn other_addresses(&self) -> Vec<String> {
        let others = self.files.snapshot.membership.nodes().filter(|(id, _)| node_id(**id) != self.config.node_id);
        others.map(|(_, voter)| voter.address()).collect()
    }

    /// The voters that the recovery removes.
    pub fn other_voters(&self) -> Vec<BrokerId> {
        self.files.voters.iter().copied().filter(|id| *id != self.config.node_id).collect()
    }

    /// What is lost with the other voters.
    pub fn losses(&self) -> Losses {
        let (image, lost) = (self.image(), self.other_voters());
        let remains = |id: &BrokerId| !lost.contains(id);
        let is_complete = |partition: &PartitionRegistration| {
            partition.isr.iter().chain(partition.placement.eligible.iter()).any(remains)
        };
        let other_brokers =
            image.brokers.keys().copied().filter(|id| remains(id) && *id != self.config.node_id).collect();
        let mut losses =
            Losses { log_end: image.position.offset, without_replica: Vec::new(), behind: Vec::new(), other_brokers };
        for topic in image.topics() {
            for (index, partition) in topic.partitions.iter().enumerate().filter(|(_, one)| !is_complete(one)) {
                let has_replica = partition.replicas.iter().any(remains);
                let list = if has_replica { &mut losses.behind } else { &mut losses.without_replica };
                list.push(format!("{}-{index}", topic.name));
            }
        }
        losses
    }

    /// Makes this node the only voter.
    ///
    /// # Errors
    /// A file cannot be written.
    pub fn apply(self, now: TimestampMs) -> Result<(), Error> {
        let changes = self.voter_changes()?;
        let skips = self.skips();
        let all_records = self.skipping_records(skips, now);
        let (image, own) = (self.image().clone(), self.config.node_id);
        let OpenedFiles { stored, mut state, .. } = self.files;
        let epoch = state.leader_epoch.max(image.position.epoch.0).saturating_add(SKIPPED_EPOCHS.saturating_mul(skips));
        state.vote(epoch, Some(own));
        if let Some(owner) = &mut state.klamm {
            owner.recovered_at = now.0.max(owner.recovered_at.saturating_add(1));
            let point =
                RecoveryPoint { end: image.position.offset, last_epoch: image.position.epoch.0, next_epoch: epoch };
            owner.origin.recoveries.push(point);
        }
        state.write(&self.config.disk, &self.directory)?;
        let (mut log, _) = stored.open(self.config.disk.clone())?;
        let mut append = |payload| {
            // A batch does not contain the index of its entry.
            let entry = Entry { log_id: log_id(0, epoch.unsigned_abs().into()), payload };
            let batch = to_batch(&entry, log.end().offset, own);
            let info = *BatchView::parse(&batch).expect("the batch was just built").info();
            let end = OffsetAndEpoch { offset: info.next_offset(), epoch: info.leader_epoch };
            let appended = log.append(&batch, end).map(|()| end.offset);
            appended.map_err(|source| storage::Error::Io { operation: "write", path: self.directory.clone(), source })
        };
        let mut end = append(EntryPayload::Blank)?;
        for records in all_records.chunks(BATCH_RECORDS_MAX) {
            let mut batch = BatchBuilder::new(end);
            for record in records {
                batch.append(now, None, Some(&record.encode(image.metadata_version())), &[]);
            }
            end = append(EntryPayload::Normal(Proposal { decided_on: end, batch: batch.build() }))?;
        }
        for members in changes {
            append(EntryPayload::Membership(members))?;
        }
        Ok(())
    }

    /// The metadata at the end of the log.
    pub fn image(&self) -> &ClusterImage {
        self.files.snapshot.replay.image()
    }

    /// How many times this node skips the epochs and producer ids: its place among the members, from 1 on.
    fn skips(&self) -> i32 {
        let members = self.files.snapshot.membership.membership();
        let before = members.nodes().filter(|(id, _)| node_id(**id) < self.config.node_id).count();
        i32::try_from(before + 1).expect("a quorum has few members")
    }

    /// The records that skip the producer ids and the epochs of partitions that the lost voters may have used.
    fn skipping_records(&self, skips: i32, now: TimestampMs) -> Vec<MetadataRecord> {
        let (mut image, own) = (self.image().clone(), self.config.node_id);
        // An earlier recovery of the same log has skipped as many, but at another time. This keeps their order.
        image.next_producer_id.0 = image.next_producer_id.0.max(now.0.saturating_mul(PRODUCER_IDS_PER_MS));
        let mut records = Vec::from(image.skip_and_fence_producer_ids(own, skips, TimestampMs(0)));
        image.apply(now, &self.additions).expect("the additions were derived from this image");
        records.extend(self.additions.iter().cloned());
        let is_alone = image.brokers.keys().all(|id| *id == own);
        let others = image.brokers.values().filter(|_| !is_alone);
        records.extend(others.map(|broker| MetadataRecord::from(&Broker { fenced: true, ..broker.clone() })));
        let skipped = SKIPPED_EPOCHS.saturating_mul(skips) + LeaderEpoch::skipped_extra(now);
        for topic in image.topics() {
            for (index, partition) in (0..).map(PartitionIndex).zip(&topic.partitions) {
                let mut record = partition.to_record(topic.id, index);
                skip_epochs(&mut record, skipped);
                record.leader = (is_alone && record.replicas == [own]).then_some(own);
                record.isr = Vec::from_iter(record.leader);
                (record.eligible_leader_replicas, record.last_known_elr) = (None, None);
                records.push(record.into());
            }
        }
        records
    }

    /// The voters with this node, and then without one other after the other.
    fn voter_changes(&self) -> Result<Vec<Membership>, Error> {
        let (id, members) = (self.config.voter_id()?, self.files.snapshot.membership.membership());
        let voters = members.nodes().filter(|(id, _)| self.files.voters.contains(&node_id(**id)));
        let mut nodes: BTreeMap<u64, Voter> = voters.map(|(id, voter)| (*id, voter.clone())).collect();
        nodes.entry(id).or_default().directory_id = self.config.directory_id;
        let mut changes = Vec::new();
        loop {
            changes.push(Membership::from(nodes.clone()));
            let Some(other) = nodes.keys().copied().find(|other| *other != id) else { return Ok(changes) };
            nodes.remove(&other);
        }
    }
}

/// The end of what a node at `position` can share with this log, if it has records that a recovery of this log has given up.
pub(super) fn find_divergence(origin: &LogOrigin, position: OffsetAndEpoch) -> Option<OffsetAndEpoch> {
    let point = origin.recoveries.iter().find(|point| position.epoch.0 < point.next_epoch)?;
    let shared = OffsetAndEpoch { offset: point.end, epoch: LeaderEpoch(point.last_epoch) };
    (position.offset > shared.offset || position.epoch > shared.epoch).then_some(shared)
}

/// Lets a partition continue so many epochs later, and records that it may have lost committed records.
pub(crate) fn skip_epochs(record: &mut PartitionRecord, count: i32) {
    record.leader_epoch.0 = record.leader_epoch.0.saturating_add(count);
    record.partition_epoch.0 = record.partition_epoch.0.saturating_add(count);
    record.unclean_epoch = record.leader_epoch.0;
}
