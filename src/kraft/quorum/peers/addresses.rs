//! The addresses at which this node reaches the other controllers.
//!
//! Invariants:
//! * the address in the settings comes first. If it fails, the next attempt uses the one that the controller has reported, or that in the
//!   log, so that one node can move before the settings of the others change;
//! * addresses in the log count only if the log has the present address of this node. Otherwise this may be a copy, and they may belong to
//!   the original. The first leader of a cluster that has moved removes them ([`Addresses::relocated`]).

use crate::quorum::engine::{Membership, ServerMetrics, StoredMembership, Voter, node_id};
use crate::runtime::Watched;
use crate::types::BrokerId;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

pub(in crate::quorum) struct Addresses {
    id: u64,
    own: Voter,
    configured: BTreeMap<BrokerId, String>,
    /// Has the members in the log, once openraft runs.
    metrics: OnceLock<ServerMetrics>,
    /// The controllers as they have described themselves to this process.
    reported: Mutex<BTreeMap<u64, Voter>>,
    /// The address for the next message, unless it is the first candidate.
    current: Mutex<BTreeMap<u64, String>>,
}

impl Addresses {
    pub(in crate::quorum) fn new(id: u64, own: Voter, configured: BTreeMap<BrokerId, String>) -> Addresses {
        Addresses {
            id,
            own,
            configured,
            metrics: OnceLock::new(),
            reported: Mutex::default(),
            current: Mutex::default(),
        }
    }

    pub(in crate::quorum) fn follow_members(&self, metrics: ServerMetrics) {
        self.metrics.get_or_init(|| metrics);
    }

    /// Whether these members lack the present address of this node.
    pub(in crate::quorum) fn has_moved(&self, members: &Membership) -> bool {
        members.get_node(&self.id).is_none_or(|stored| stored.address() != self.own.address())
    }

    /// All addresses at which a controller may be, the best one first.
    pub(in crate::quorum) fn candidates(&self, id: u64) -> Vec<String> {
        let configured = self.configured.get(&node_id(id)).cloned();
        let reported = self.reported.lock().get(&id).map(Voter::address);
        let members = self.members();
        let stored = self.stored(members.membership(), id).map(Voter::address);
        let mut candidates = Vec::new();
        for address in [configured, reported, stored].into_iter().flatten() {
            if !address.is_empty() && !candidates.contains(&address) {
                candidates.push(address);
            }
        }
        candidates
    }

    /// The address for the next message to a controller.
    pub(in crate::quorum) fn current(&self, id: u64) -> Option<String> {
        let candidates = self.candidates(id);
        let current = self.current.lock().get(&id).filter(|current| candidates.contains(current)).cloned();
        current.or(candidates.into_iter().next())
    }

    /// Sends the next messages to this address, if it is a candidate.
    pub(in crate::quorum) fn prefer(&self, id: u64, address: String) {
        self.current.lock().insert(id, address);
    }

    /// Sends the next messages to the candidate after this one.
    pub(super) fn record_failure(&self, id: u64, address: &str) {
        let next = self.candidates(id).into_iter().skip_while(|candidate| candidate != address).nth(1);
        self.prefer(id, next.unwrap_or_default());
    }

    /// Stores how a controller of this cluster describes itself.
    pub(in crate::quorum) fn record_report(&self, id: u64, voter: Voter) {
        self.reported.lock().insert(id, voter);
    }

    /// A member with the endpoints that this node may pass on to brokers. It has none if they are unknown.
    pub(in crate::quorum) fn describe(&self, members: &Membership, id: u64, member: &Voter) -> Voter {
        let endpoints = if id == self.id {
            if self.own.endpoints.is_empty() { member.endpoints.clone() } else { self.own.endpoints.clone() }
        } else if let Some(stored) = self.stored(members, id) {
            stored.endpoints.clone()
        } else {
            self.reported.lock().get(&id).map(|reported| reported.endpoints.clone()).unwrap_or_default()
        };
        Voter { directory_id: member.directory_id, endpoints }
    }

    /// The members with the present address of this node. If that is new, the others keep only addresses that they have reported.
    pub(in crate::quorum) fn relocated(&self, members: &Membership) -> BTreeMap<u64, Voter> {
        let mut nodes = BTreeMap::from([(self.id, self.own.clone())]);
        if self.has_moved(members) {
            let reported = self.reported.lock();
            for (id, member) in members.nodes().filter(|(id, _)| **id != self.id) {
                let reported = reported.get(id).filter(|reported| reported.directory_id == member.directory_id);
                let unknown = Voter { directory_id: member.directory_id, endpoints: Vec::new() };
                nodes.insert(*id, reported.cloned().unwrap_or(unknown));
            }
        }
        nodes
    }

    fn members(&self) -> Arc<StoredMembership> {
        self.metrics.get().map(|metrics| metrics.peek(|metrics| metrics.membership_config.clone())).unwrap_or_default()
    }

    fn stored<'a>(&self, members: &'a Membership, id: u64) -> Option<&'a Voter> {
        members.get_node(&id).filter(|stored| !stored.endpoints.is_empty() && !self.has_moved(members))
    }
}
