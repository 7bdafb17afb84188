//! openraft's entries as record batches of Kafka's metadata log.
//!
//! Invariants:
//! * an entry is a batch. The index of an entry is that of the previous one plus 1, so only snapshots have to store an index;
//! * openraft's term is Kafka's leader epoch;
//! * the batch of an entry depends only on the entry and on the offset at which it is stored, so all voters have the same log.
//!
//! | entry | batch |
//! |---|---|
//! | of a new leader | LeaderChange |
//! | change of the voters | KRaftVersion, KRaftVoters |
//! | change of the metadata | its records; a NoOp if another change came first |
//! | hand-over to Apache Kafka | KRaftVoters with the successors, who are not members of this quorum |

use crate::metadata::records::{MetadataRecord, NoOpRecord};
use crate::metadata::{ControlRecord, KRAFT_VERSION, METADATA_VERSION_MIN, control_batch};
use crate::quorum::engine::{
    Ending, Entry, LogId, Membership, Proposal, SnapshotMeta, StoredMembership, Voter, VoterEndpoint, node_id,
};
use crate::record::{BatchBuilder, BatchView, DECOMPRESSED_BYTES_MAX, HEADER_BYTES, stamp};
use crate::types::{BrokerId, LeaderEpoch, Offset, TimestampMs};
use bytes::Bytes;
use kafka_protocol::messages::voters_record::{self, KRaftVersionFeature};
use kafka_protocol::messages::{self, KRaftVersionRecord, LeaderChangeMessage, SnapshotHeaderRecord, VotersRecord};
use kafka_protocol::protocol::StrBytes;
use openraft::EntryPayload;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The tagged fields that Klamm adds to control records of Kafka, which ignores them.
const JOINT_VOTERS_TAG: i32 = 10_000;
const SUCCESSORS_TAG: i32 = 10_001;
const POSITION_TAG: i32 = 10_000;

/// The members that Kafka's record cannot express.
#[derive(Serialize, Deserialize)]
struct JointVoters {
    /// Two sets during a change of the voters: openraft needs a majority of each.
    sets: Vec<BTreeSet<u64>>,
    /// Controllers that receive the log but do not vote.
    #[serde(default)]
    observers: BTreeMap<BrokerId, Voter>,
}

/// openraft's position in a snapshot.
#[derive(Serialize, Deserialize)]
struct SnapshotPosition {
    index: u64,
    term: u64,
    /// The index and the term of the entry with the voters.
    voters: Option<(u64, u64)>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    ending: Option<Ending>,
}

/// The leader epoch of an entry.
pub(in crate::quorum) fn epoch_of(log_id: &LogId) -> LeaderEpoch {
    LeaderEpoch(i32::try_from(log_id.leader_id.term).expect("Kafka's epochs are 32 bits wide"))
}

/// The batch with which an entry is stored at this offset.
pub(in crate::quorum) fn to_batch(entry: &Entry, at: Offset, leader: BrokerId) -> Bytes {
    let epoch = epoch_of(&entry.log_id);
    match &entry.payload {
        EntryPayload::Blank => {
            let leader_id = messages::BrokerId(leader.0);
            let change = LeaderChangeMessage::default().with_leader_id(leader_id);
            control_batch(at, epoch, TimestampMs(0), &[ControlRecord::LeaderChange(change)]).into()
        }
        EntryPayload::Membership(membership) => {
            control_batch(at, epoch, TimestampMs(0), &voters_records(membership)).into()
        }
        EntryPayload::Normal(Proposal { decided_on, batch }) if *decided_on == at => {
            let mut stamped = Vec::with_capacity(batch.len());
            stamp(&mut stamped, batch, at, epoch, None);
            stamped.extend_from_slice(&batch[HEADER_BYTES..]);
            stamped.into()
        }
        EntryPayload::Normal(_) => no_op(at, epoch),
    }
}

/// A proposal that changes no metadata.
pub(in crate::quorum) fn void_proposal() -> Proposal {
    Proposal { decided_on: Offset::ZERO, batch: no_op(Offset::ZERO, LeaderEpoch(0)) }
}

fn no_op(at: Offset, epoch: LeaderEpoch) -> Bytes {
    let mut batch = BatchBuilder::new(at).leader_epoch(epoch);
    let no_op = MetadataRecord::NoOp(NoOpRecord::EMPTY).encode(METADATA_VERSION_MIN);
    batch.append(TimestampMs(0), None, Some(&no_op), &[]);
    batch.build()
}

/// Whether an entry that was read from the log is a decision. Decisions are made on committed metadata, so all earlier entries are
/// committed.
pub(super) fn is_decision(entry: &Entry) -> bool {
    let is_void = |proposal: &Proposal| proposal.batch == no_op(proposal.decided_on, epoch_of(&entry.log_id));
    matches!(&entry.payload, EntryPayload::Normal(proposal) if !is_void(proposal))
}

/// The entry that was stored as this batch. `None` if the batch is not one of [`to_batch`].
pub(in crate::quorum) fn to_entry(batch: &BatchView<'_>, index: u64) -> Option<Entry> {
    let info = batch.info();
    let term = u64::try_from(info.leader_epoch.0).ok()?;
    let payload = if info.attributes.is_control() && last_leader(batch.bytes()).is_none() {
        match voters(batch)? {
            None => EntryPayload::Blank,
            Some(record) => EntryPayload::Membership(to_membership(&record)?),
        }
    } else {
        EntryPayload::Normal(Proposal { decided_on: info.base_offset, batch: Bytes::copy_from_slice(batch.bytes()) })
    };
    Some(Entry { log_id: log_id(index, term), payload })
}

/// The last batch of a log, which makes controllers of Apache Kafka the voters.
pub(in crate::quorum) fn successors_batch(at: Offset, leader: BrokerId, successors: &Membership) -> Bytes {
    let [_, ControlRecord::Voters(record)] = voters_records(successors) else { unreachable!("the voters come last") };
    let record = ControlRecord::Voters(
        record.with_unknown_tagged_field(SUCCESSORS_TAG, Bytes::copy_from_slice(&leader.0.to_be_bytes())),
    );
    control_batch(at, LeaderEpoch(0), TimestampMs(0), &[record]).into()
}

/// The leader that has written this batch, if it is a [`successors_batch`].
pub(super) fn last_leader(batch: &[u8]) -> Option<BrokerId> {
    let control = BatchView::parse(batch).ok().filter(|batch| batch.info().attributes.is_control());
    let tagged = voters(&control?)??.unknown_tagged_fields.remove(&SUCCESSORS_TAG)?;
    Some(BrokerId(i32::from_be_bytes(*tagged.first_chunk()?)))
}

/// The leader that a batch announces, if it does.
pub(super) fn leader_in(batch: &BatchView<'_>) -> Option<BrokerId> {
    if !batch.info().attributes.is_control() {
        return None;
    }
    control_records(batch)?.into_iter().find_map(|record| match record {
        ControlRecord::LeaderChange(change) => Some(BrokerId(change.leader_id.0)),
        _ => None,
    })
}

/// The id of an entry.
pub(in crate::quorum) fn log_id(index: u64, term: u64) -> LogId {
    LogId::new_term_index(term, index)
}

/// The list of voters among the control records of a batch, if there is one. The outer `None` stands for a damaged batch.
fn voters(batch: &BatchView<'_>) -> Option<Option<VotersRecord>> {
    let found = control_records(batch)?.into_iter().find_map(|record| match record {
        ControlRecord::Voters(record) => Some(record),
        _ => None,
    });
    Some(found)
}

fn control_records(batch: &BatchView<'_>) -> Option<Vec<ControlRecord>> {
    let (mut all, mut found) = (batch.records(DECOMPRESSED_BYTES_MAX).ok()?, Vec::new());
    while let Some(record) = all.next_record() {
        let record = record.ok()?;
        found.push(ControlRecord::decode(record.key?, record.value?)?);
    }
    Some(found)
}

/// The control records for these voters.
fn voters_records(membership: &Membership) -> [ControlRecord; 2] {
    let voter = |(id, voter): (&u64, &Voter)| {
        let versions = KRaftVersionFeature::default().with_max_supported_version(KRAFT_VERSION.1);
        let endpoints = voter.endpoints.iter().map(|endpoint| {
            voters_record::Endpoint::default()
                .with_name(StrBytes::from_string(endpoint.name.clone()))
                .with_host(StrBytes::from_string(endpoint.host.clone()))
                .with_port(endpoint.port)
        });
        voters_record::Voter::default()
            .with_voter_id(messages::BrokerId(node_id(*id).0))
            .with_voter_directory_id(voter.directory_id)
            .with_endpoints(endpoints.collect())
            .with_k_raft_version_feature(versions)
    };
    let voter_ids: BTreeSet<u64> = membership.voter_ids().collect();
    let (voters, observers): (Vec<_>, Vec<_>) = membership.nodes().partition(|(id, _)| voter_ids.contains(id));
    let mut record = VotersRecord::default().with_voters(voters.into_iter().map(voter).collect());
    let sets = membership.get_joint_config().clone();
    if sets.len() != 1 || !observers.is_empty() {
        let observers = observers.into_iter().map(|(id, observer)| (node_id(*id), observer.clone())).collect();
        let joint = serde_json::to_vec(&JointVoters { sets, observers }).expect("it has only numbers and texts");
        record = record.with_unknown_tagged_field(JOINT_VOTERS_TAG, joint.into());
    }
    let version = KRaftVersionRecord::default().with_k_raft_version(KRAFT_VERSION.1);
    [ControlRecord::KRaftVersion(version), ControlRecord::Voters(record)]
}

fn to_membership(record: &VotersRecord) -> Option<Membership> {
    let nodes = record.voters.iter().map(|voter| {
        let id = u64::try_from(voter.voter_id.0).ok()?;
        let endpoints = voter.endpoints.iter().map(|endpoint| VoterEndpoint {
            name: endpoint.name.to_string(),
            host: endpoint.host.to_string(),
            port: endpoint.port,
        });
        Some((id, Voter { directory_id: voter.voter_directory_id, endpoints: endpoints.collect() }))
    });
    let mut nodes: BTreeMap<u64, Voter> = nodes.collect::<Option<_>>()?;
    let sets = match record.unknown_tagged_fields.get(&JOINT_VOTERS_TAG) {
        Some(joint) => {
            let JointVoters { sets, observers } = serde_json::from_slice(joint).ok()?;
            for (id, observer) in observers {
                nodes.insert(u64::try_from(id.0).ok()?, observer);
            }
            sets
        }
        None => vec![nodes.keys().copied().collect()],
    };
    Membership::new(sets, nodes).ok()
}

/// The control records with which a snapshot begins.
pub(in crate::quorum) fn snapshot_header(
    meta: &SnapshotMeta,
    time: TimestampMs,
    ending: Option<Ending>,
) -> Vec<ControlRecord> {
    let mut header = SnapshotHeaderRecord::default().with_last_contained_log_timestamp(time.0);
    if let Some(last) = meta.last_log_id {
        let voters = meta.last_membership.log_id().map(|log_id| (log_id.index, log_id.leader_id.term));
        let position = SnapshotPosition { index: last.index, term: last.leader_id.term, voters, ending };
        let position = serde_json::to_vec(&position).expect("it has only numbers");
        header = header.with_unknown_tagged_field(POSITION_TAG, position.into());
    }
    let mut records = vec![ControlRecord::SnapshotHeader(header)];
    records.extend(voters_records(meta.last_membership.membership()));
    records
}

/// The last entry that a snapshot contains, and the voters. `None` if the snapshot has none, because Kafka has written it.
pub(super) fn snapshot_position(snapshot: &[u8]) -> Option<(LogId, StoredMembership, Option<Ending>)> {
    let records = control_records(&BatchView::parse(snapshot).ok()?)?;
    let (mut position, mut membership) = (None, None);
    for record in records {
        match record {
            ControlRecord::SnapshotHeader(header) => {
                let tagged = header.unknown_tagged_fields.get(&POSITION_TAG)?;
                position = Some(serde_json::from_slice::<SnapshotPosition>(tagged).ok()?);
            }
            ControlRecord::Voters(record) => membership = to_membership(&record),
            _ => {}
        }
    }
    let (position, membership) = (position?, membership?);
    let of_voters = position.voters.map(|(index, term)| log_id(index, term));
    Some((log_id(position.index, position.term), StoredMembership::new(of_voters, membership), position.ending))
}
