//! Checks that a message comes from the controller that it names, and is meant for this one.
//!
//! Invariants:
//! * a controller that still responds at its address keeps it. A second process with a copy of its directory has to stop;
//! * a directory that another one has replaced never returns to the quorum;
//! * logs that were founded separately never mix, even if they have the same cluster ID;
//! * after `klamm cluster recover`, no log from before takes part in the quorum, except that of the survivor.

use super::messages::{Header, Request, Sender, Status};
use crate::quorum::engine::{Voter, node_id};
use crate::quorum::node::{Node, is_voter};
use crate::storage::LogOrigin;
use crate::types::{BrokerId, ClusterId};
use futures_util::future::join_all;
use tokio::time::timeout;

/// How a node continues whose metadata log cannot take part in the quorum.
const START_AGAIN: &str = "Run `klamm cluster rejoin`";

/// Why a controller does not take part in the quorum.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(in crate::quorum) enum Rejection {
    #[error("node {0} belongs to another cluster, {1}")]
    OtherCluster(BrokerId, ClusterId),
    #[error("node {0} belongs to another cluster with the same ID. Run `klamm cluster health`")]
    OtherFounding(BrokerId),
    #[error("node {0} has another data directory than the expected controller")]
    OtherDirectory(BrokerId),
    #[error("the disk of node {0} is full")]
    DiskFull(BrokerId),
    #[error("node {0} could not write its quorum-state")]
    NotStored(BrokerId),
    #[error("node {0} has a metadata log from before `klamm cluster recover`")]
    NotRecovered(BrokerId),
    #[error("node {0} has left this quorum by `klamm cluster recover`")]
    HasLeft(BrokerId),
    #[error("node {recipient} has an active controller, and does not know node {sender} at {address}")]
    UnknownAddress { recipient: BrokerId, sender: BrokerId, address: String },
    #[error("node {0} responded at its previous address a moment ago")]
    StillResponding(BrokerId),
    #[error(
        "two controllers have node.id {id}: the cluster uses the one at {address}, which is running. If this is a copy of it, its \
         settings must name only the controllers of the copy"
    )]
    Duplicate { id: BrokerId, address: String },
    #[error("this node was replaced: controller {0} has another data directory now. Do not run both. {START_AGAIN}")]
    Replaced(BrokerId),
    #[error(
        "this node is no longer a controller of its cluster, which `klamm cluster recover` has continued without it (reported by node \
         {0}). {START_AGAIN}"
    )]
    Recovered(BrokerId),
    #[error(
        "this node's metadata log comes from `klamm cluster recover`, and the cluster was recovered later without it (reported by node \
         {0}). {START_AGAIN}"
    )]
    RecoveredLater(BrokerId),
    #[error(
        "this node lacks metadata that it had acknowledged, as it does after a restore from a backup, so it could vote twice. \
         {START_AGAIN}"
    )]
    LostLog,
}

impl Rejection {
    /// Whether the rejected node must stop.
    pub(in crate::quorum) fn is_final(&self) -> bool {
        matches!(
            self,
            Rejection::Duplicate { .. }
                | Rejection::Replaced(_)
                | Rejection::Recovered(_)
                | Rejection::RecoveredLater(_)
        )
    }
}

impl Node {
    /// Checks the recipient and the sender of a request.
    pub(in crate::quorum) async fn check_header(&self, header: &Header) -> Result<(), Rejection> {
        let Header { cluster, directory, request, sender, recovered_at, origin } = header;
        let (id, log) = (node_id(self.id), self.peers.log.state());
        let is_status = matches!(request, Request::Status);
        if cluster.as_ref().map_or(!is_status, |cluster| *cluster != self.peers.cluster_id) {
            return Err(Rejection::OtherCluster(id, self.peers.cluster_id.clone()));
        }
        let have_logs =
            cluster.is_some() && log.last.is_some() && !matches!(request, Request::Join { has_log: false, .. });
        let own_origin = self.peers.log.origin();
        if have_logs && self.was_founded_separately(header, own_origin.founded_at) {
            if let Some(sender) = sender {
                self.peers.namesakes.record(&sender.voter.address());
            }
            return Err(Rejection::OtherFounding(id));
        }
        if have_logs && *recovered_at != log.recovered_at {
            return Err(match *recovered_at {
                time if time > log.recovered_at => Rejection::NotRecovered(id),
                // The sender may belong to a working majority, which does not ask this node to join.
                _ if !is_status && !matches!(request, Request::Join { .. }) => Rejection::HasLeft(id),
                0 => Rejection::Recovered(id),
                _ => Rejection::RecoveredLater(id),
            });
        }
        let is_for_any = is_status || matches!(request, Request::Join { .. });
        if directory.map_or(!is_for_any, |directory| directory.0 != self.voter.directory_id) {
            return Err(Rejection::OtherDirectory(id));
        }
        if log.is_full {
            return Err(Rejection::DiskFull(id));
        }
        if let Some(sender) = sender.as_ref().filter(|_| !is_for_any) {
            self.check_sender(sender).await?;
        }
        // The log begins as a copy of the sender's, or an earlier version has copied it without its origin.
        let lacks_origin = log.last.is_none() || own_origin == LogOrigin::default();
        let differs = *recovered_at != log.recovered_at || *origin != own_origin;
        if matches!(request, Request::Append { .. } | Request::Snapshot { .. }) && lacks_origin && differs {
            self.peers.log.save_origin(origin, *recovered_at).await.map_err(|_| Rejection::NotStored(id))?;
        }
        Ok(())
    }

    /// Whether the sender's log was founded separately from this one.
    fn was_founded_separately(&self, header: &Header, founded_at: i64) -> bool {
        if header.origin.founded_at == founded_at {
            return false;
        }
        if header.origin.founded_at != 0 && founded_at != 0 {
            return true;
        }
        // A survivor may have lost its origin with its `quorum-state`. Its former voters must still stop.
        if header.recovered_at != self.peers.log.state().recovered_at {
            return false;
        }
        // An earlier version has founded or copied one of the logs. Within one cluster, at least one of them names the other's directory.
        let members = self.members();
        let is_stranger = |voter: &Voter| members.nodes().all(|(_, member)| member.directory_id != voter.directory_id);
        header.directory.is_none_or(|directory| directory.0 != self.voter.directory_id)
            && header.sender.as_ref().is_some_and(|sender| is_stranger(&sender.voter))
    }

    /// Checks the request of a controller to join. `was_member` says whether its log has its own directory among the members.
    pub(super) async fn check_joiner(&self, node: BrokerId, voter: &Voter, was_member: bool) -> Result<(), Rejection> {
        let (members, id) = (self.members(), u64::from(node.0.unsigned_abs()));
        let members = members.membership();
        let Some(known) = members.get_node(&id).filter(|_| self.is_active()) else { return Ok(()) };
        if known.directory_id != voter.directory_id {
            let is_replaced = was_member && (is_voter(members, id) || self.is_responding(members, id));
            return if is_replaced { Err(Rejection::Replaced(node)) } else { Ok(()) };
        }
        if known.address() == voter.address() || self.is_at_known_address(id, voter).await? {
            return Ok(());
        }
        if self.is_responding(members, id) { Err(Rejection::StillResponding(node)) } else { Ok(()) }
    }

    /// Accepts a controller at an unknown address only if the quorum does not work without it.
    async fn check_sender(&self, Sender { id: sender, voter }: &Sender) -> Result<(), Rejection> {
        let (id, address) = (u64::from(sender.0.clamp(0, i32::MAX).unsigned_abs()), voter.address());
        let is_known = id != self.id && self.peers.addresses.candidates(id).contains(&address);
        if !is_known && !self.is_at_known_address(id, voter).await? && self.status().has_leader {
            return Err(Rejection::UnknownAddress { recipient: node_id(self.id), sender: *sender, address });
        }
        self.peers.addresses.record_report(id, voter.clone());
        Ok(())
    }

    /// Whether this process responds at one of the known addresses of the controller `id`.
    ///
    /// # Errors
    /// Another process with the same directory does.
    async fn is_at_known_address(&self, id: u64, voter: &Voter) -> Result<bool, Rejection> {
        let settings = &self.peers.settings;
        let ask = |address: String| async move {
            timeout(settings.heartbeat_interval(), settings.ask_status(&address)).await.ok()?.ok()
        };
        let found: Vec<Status> = if id == self.id {
            vec![self.status()]
        } else {
            join_all(self.peers.addresses.candidates(id).into_iter().map(ask)).await.into_iter().flatten().collect()
        };
        let has_directory = |status: &&Status| status.voter.directory_id == voter.directory_id;
        let addresses: Vec<String> = found.iter().filter(has_directory).map(|status| status.voter.address()).collect();
        match addresses.iter().find(|address| **address != voter.address()) {
            Some(address) => Err(Rejection::Duplicate { id: node_id(id), address: address.clone() }),
            None => Ok(!addresses.is_empty()),
        }
    }
}
