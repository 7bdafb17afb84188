//! The first and the last record of a quorum that replaces the controllers of Apache Kafka, or is replaced by them.
//!
//! Invariant: after the record that names the successors, other nodes learn of no later record and no later epoch. The successors elect
//! their own leaders in those epochs.

use super::engine::{Membership, SnapshotMeta, StoredMembership, Vote, Voter, node_id};
use super::error::ProposeError;
use super::store::batches::{log_id, snapshot_header, successors_batch};
use super::store::state_machine::snapshot_of;
use super::{Leader, Quorum};
use crate::metadata::{ClusterImage, SnapshotWriter};
use crate::types::{BrokerId, LeaderEpoch, Offset, TimestampMs};
use std::collections::BTreeMap;

/// Stands for the leader of Kafka's quorum, from which the first snapshot comes.
pub(super) const PREDECESSOR: u64 = i32::MAX as u64;

fn membership(voters: BTreeMap<BrokerId, Voter>) -> Membership {
    let nodes: BTreeMap<u64, Voter> =
        voters.into_iter().map(|(id, voter)| (id.0.unsigned_abs().into(), voter)).collect();
    Membership::from(nodes)
}

impl Quorum {
    /// Begins an empty log with the metadata of another quorum. All voters must get the same arguments. They elect a leader after `epoch`.
    ///
    /// # Errors
    /// The quorum has failed.
    pub async fn begin_with(
        &self,
        image: &ClusterImage,
        epoch: LeaderEpoch,
        voters: BTreeMap<BrokerId, Voter>,
    ) -> Result<(), String> {
        let (end, time) = (image.position, TimestampMs(0));
        let last = Some(log_id(0, end.epoch.0.unsigned_abs().into()));
        let last_membership = StoredMembership::new(last, membership(voters));
        let meta = SnapshotMeta { last_log_id: last, last_membership };
        let bytes = SnapshotWriter::write(image, end.epoch, time, &snapshot_header(&meta, time, None));
        let snapshot = snapshot_of(end, bytes).expect("it has a position");
        // If the others have begun an election, this has no effect, and their leader sends the snapshot.
        let vote = Vote::new_committed(epoch.0.unsigned_abs().into(), PREDECESSOR);
        let installed = self.0.node.raft.install_full_snapshot(vote, snapshot).await;
        installed.map(drop).map_err(|error| error.to_string())
    }

    /// Ends the log at `decided_on` with a record that makes these controllers of Apache Kafka the only voters.
    ///
    /// # Errors
    /// As [`propose`](Quorum::propose).
    pub async fn end_with(
        &self,
        decided_on: Offset,
        successors: BTreeMap<BrokerId, Voter>,
    ) -> Result<(), ProposeError> {
        self.commit(decided_on, successors_batch(decided_on, node_id(self.0.node.id), &membership(successors)))
            .await
            .map(drop)
    }

    /// If the log has ended: its end, and its last leader with the endpoints of this node. Any node can deliver the rest in that name.
    pub fn ending(&self) -> Option<(Offset, Leader)> {
        let (node, ending) = (&self.0.node, self.0.node.ending.get()?);
        Some((ending.offset, Leader { id: ending.leader, epoch: LeaderEpoch(ending.epoch), voter: node.voter.clone() }))
    }
}
