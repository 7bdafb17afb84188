//! Makes a stopped controller the only voter of its quorum, after the majority was lost.
//!
//! Invariants:
//! * the log is only extended, and all its entries take effect: the lost majority may have committed any of them;
//! * the new entries have an epoch that the former voters have not reached, so brokers with newer metadata detect its loss;
//! * partitions skip leader epochs too. Otherwise a replica that returns could have other records at the same offset and epoch;
//! * after a restore, no partition with several replicas has an ISR or eligible leader replicas: any of them may have fallen behind since.
//!   Unclean elections are off, because they would choose the restored node, which is ready first;
//! * voters are removed one at a time, because brokers of Apache Kafka accept no other change;
//! * `quorum-state` has the time of the recovery before the log changes. It keeps the former voters out (`peers/identity.rs`);
//! * each member skips another number of epochs and producer ids. If two are recovered, neither takes the other's records for its own;
//! * an interrupted recovery can be repeated.

use super::QuorumConfig;
use super::engine::{Entry, Membership, Proposal, Voter, node_id};
use super::error::Error;
use super::store::batches::{log_id, to_batch};
use super::store::files::{OpenedFiles, read_files_unchecked};
use crate::metadata::records::{ConfigRecord, MetadataRecord, PartitionRecord, resource_type};
use crate::metadata::{ClusterImage, PartitionRegistration, UNCLEAN_ELECTION};
use crate::record::{BatchBuilder, BatchView};
use crate::storage::{self, LogOrigin, RecoveryPoint};
use crate::types::{BrokerId, LeaderEpoch, Offset, OffsetAndEpoch, PartitionIndex, TimestampMs};
use openraft::EntryPayload;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// More elections than the lost voters can have had without this one, in the quorum or in a partition.
const SKIPPED_EPOCHS: i32 = 10_000;
const BATCH_RECORDS_MAX: usize = 2000;

/// The metadata log of a stopped controller, which can become the only voter.
pub struct Recovery {
    directory: PathBuf,
    config: QuorumConfig,
    /// Its state has all entries applied.
    files: OpenedFiles,
    /// Whether the cluster has continued beyond the end of this log.
    is_restored: bool,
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
        for stored in files.entries.values() {
            files.snapshot.apply(&stored.entry, files.leaders.appender(&stored.entry.log_id))?;
        }
        if files.voters.is_empty() || files.snapshot.ending.is_some() {
            return Err(Error::NoQuorum { path: directory.to_owned() });
        }
        if let Some(id) = files.state.klamm.as_ref().and_then(|owner| owner.voter_directory) {
            config.directory_id = id.0;
        }
        Ok(Recovery { directory: directory.to_owned(), config, files, is_restored: false })
    }

    /// Declares the log outdated. Each partition then waits for all its replicas, and the best log is elected.
    pub fn mark_restored(&mut self) {
        self.is_restored = true;
    }

    /// Where a restore turns unclean elections off: a topic, or `None` for the default of the cluster, with the value that it has now.
    /// A default without a value is included, because the controllers' own settings then apply.
    pub fn unclean_settings(&self) -> Vec<(Option<&str>, Option<&str>)> {
        let image = self.image();
        let topics = image.topics().map(|topic| (Some(topic.name.as_str()), &topic.configs));
        let all = [(None, &image.default_broker_configs)].into_iter().chain(topics);
        let values = all.map(|(topic, configs)| (topic, configs.get(UNCLEAN_ELECTION).map(String::as_str)));
        let may_allow = |(topic, value): &(Option<&str>, Option<&str>)| {
            self.is_restored && value.map_or(topic.is_none(), |value| value.eq_ignore_ascii_case("true"))
        };
        values.filter(may_allow).collect()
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
        let settings = self.unclean_settings().into_iter().map(|(topic, _)| forbid_unclean_elections(topic));
        let all_records: Vec<_> = settings.chain(self.skipping_records(skips)).collect();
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

    fn image(&self) -> &ClusterImage {
        self.files.snapshot.replay.image()
    }

    /// How many times this node skips the epochs and producer ids: its place among the members, from 1 on.
    fn skips(&self) -> i32 {
        let members = self.files.snapshot.membership.membership();
        let before = members.nodes().filter(|(id, _)| node_id(**id) < self.config.node_id).count();
        i32::try_from(before + 1).expect("a quorum has few members")
    }

    /// The records that skip the producer ids and the epochs of partitions that the lost voters may have used.
    fn skipping_records(&self, skips: i32) -> Vec<MetadataRecord> {
        let image = self.image();
        let epochs = SKIPPED_EPOCHS.saturating_mul(skips);
        let mut records = vec![image.skip_producer_ids(self.config.node_id, skips)];
        for topic in image.topics() {
            for (index, partition) in (0..).map(PartitionIndex).zip(&topic.partitions) {
                let mut record = partition.to_record(topic.id, index);
                record.leader_epoch.0 = record.leader_epoch.0.saturating_add(epochs);
                record.partition_epoch.0 = record.partition_epoch.0.saturating_add(epochs);
                // The log of an only replica is not compared, so it could not be elected again.
                if self.is_restored && record.replicas.len() > 1 {
                    clear_complete_replicas(&mut record);
                }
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
            changes.push(Membership::new(vec![nodes.keys().copied().collect()], nodes.clone()));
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

/// The record for a topic, or for the default of the cluster.
fn forbid_unclean_elections(topic: Option<&str>) -> MetadataRecord {
    let record = ConfigRecord {
        resource_type: if topic.is_some() { resource_type::TOPIC } else { resource_type::BROKER },
        resource_name: topic.unwrap_or_default().into(),
        name: UNCLEAN_ELECTION.into(),
        value: Some("false".into()),
    };
    record.into()
}

/// Leaves no replica that could be elected without a comparison of all logs.
fn clear_complete_replicas(record: &mut PartitionRecord) {
    record.leader = None;
    record.isr.clear();
    record.eligible_leader_replicas = None;
    record.last_known_elr = None;
}
