//! The leases that a node has granted, and the elections that end their renewal. Pure.

use super::messages::{LeaseRequest, LeaseResponse};
use crate::liveness::timings::LEASE_TIME;
use crate::metadata::ClusterImage;
use crate::types::{BrokerId, LeaderEpoch, Offset};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::Instant;

/// The state of a grantor.
pub(super) struct Grants {
    local: BrokerId,
    image: Arc<ClusterImage>,
    voters: Vec<Vec<BrokerId>>,
    holders: BTreeMap<BrokerId, Holder>,
    /// Until then, any broker may have a lease from an earlier process of this node, or from the voter that it replaces.
    unknown_until: Instant,
}

/// The registered process of a broker.
#[derive(Clone, Copy, Debug)]
struct Holder {
    /// The end of the first image with its latest loss of a partition.
    lost_at: Offset,
    /// When this node saw that image.
    seen_at: Instant,
    resigned_to: Offset,
    lease_end: Instant,
    is_dead: bool,
}

/// A broker that may still lead a partition that it has lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct FormerLeader {
    pub(super) id: BrokerId,
    pub(super) lost_at: Offset,
    /// Whether it has a lease from this node.
    pub(super) has_lease: bool,
}

impl Grants {
    pub(super) fn new(local: BrokerId, image: Arc<ClusterImage>, now: Instant) -> Grants {
        let holders = image.brokers.keys().map(|id| (*id, Holder::new(image.position.offset, now))).collect();
        Grants { local, image, voters: Vec::new(), holders, unknown_until: now + LEASE_TIME }
    }

    /// Advances to a newer image. Those in between may be skipped.
    pub(super) fn observe(&mut self, image: Arc<ClusterImage>, now: Instant) {
        if image.position.offset <= self.image.position.offset {
            return;
        }
        let before = std::mem::replace(&mut self.image, image);
        let image = &self.image;
        for broker in image.brokers.values() {
            if before.brokers.get(&broker.id).is_none_or(|known| known.incarnation != broker.incarnation) {
                self.holders.insert(broker.id, Holder::new(Offset::ZERO, now));
            }
        }
        for id in losers(&before, image) {
            if let Some(holder) = self.holders.get_mut(&id) {
                debug_assert!(holder.lost_at <= image.position.offset, "{holder:?} has a later loss");
                holder.lost_at = image.position.offset;
                holder.seen_at = now;
            }
        }
        // A broker that was unregistered may still run.
        self.holders.retain(|id, holder| image.brokers.contains_key(id) || now < holder.seen_at + LEASE_TIME);
    }

    /// Sets the voters, of which this node is one.
    pub(super) fn set_voters(&mut self, voters: Vec<Vec<BrokerId>>, now: Instant) {
        if self.voters != voters {
            self.voters = voters;
            self.unknown_until = now + LEASE_TIME;
        }
    }

    /// Records a verdict of the active controller. The next request of that broker refutes it.
    pub(super) fn record_death(&mut self, broker: BrokerId) {
        self.holders.entry(broker).and_modify(|holder| holder.is_dead = true);
    }

    /// Grants or refuses a lease. `stored_end` is the end of this node's metadata log before the last image was taken.
    pub(super) fn respond(
        &mut self,
        request: &LeaseRequest,
        stored_end: Offset,
        now: Instant,
    ) -> Option<LeaseResponse> {
        self.image.brokers.get(&request.broker).filter(|broker| broker.incarnation == request.incarnation.0)?;
        let holder = self.holders.get_mut(&request.broker)?;
        holder.is_dead = false;
        holder.resigned_to = holder.resigned_to.max(Offset(request.resigned_to));
        let is_granted = holder.resigned_to >= holder.lost_at;
        if is_granted {
            debug_assert!(holder.lease_end <= now + LEASE_TIME, "a renewal shortens {holder:?}");
            holder.lease_end = now + LEASE_TIME;
        }
        let those =
            |is: &dyn Fn(&Holder) -> bool| self.holders.iter().filter(|(_, one)| is(one)).map(|(id, _)| *id).collect();
        let end = self.image.position.offset;
        Some(LeaseResponse {
            node: self.local,
            is_granted,
            offset: end.0,
            outdated: those(&|holder| holder.resigned_to < holder.lost_at && self.has_lease(holder, now)),
            dead: those(&|holder| holder.is_dead),
            voters: self.voters.clone(),
            has_unapplied: stored_end > end,
            certificate_end_ms: None,
            certificate_notice_ms: None,
        })
    }

    /// The end of the first image with this broker's latest loss of a partition.
    pub(super) fn lost_at(&self, broker: BrokerId) -> Offset {
        self.holders.get(&broker).map_or(self.image.position.offset, |holder| holder.lost_at)
    }

    /// Whether a successor may be waiting for some broker.
    pub(super) fn has_recent_loss(&self, now: Instant) -> bool {
        self.holders.values().any(|holder| now < holder.seen_at + LEASE_TIME)
    }

    /// The other brokers that may still lead a partition that they have lost before `end`, as far as this node can tell alone.
    pub(super) fn former_leaders(&self, end: Offset, now: Instant) -> Vec<FormerLeader> {
        let is_exempt = |id| {
            let broker = self.image.brokers.get(id);
            broker.is_some_and(|broker| !broker.uses_leases() || (broker.fenced && broker.in_controlled_shutdown))
        };
        let mut found = Vec::new();
        for (id, holder) in &self.holders {
            let lost_at = holder.lost_at.min(end);
            if *id != self.local && holder.resigned_to < lost_at && now < holder.seen_at + LEASE_TIME && !is_exempt(id)
            {
                found.push(FormerLeader { id: *id, lost_at, has_lease: self.has_lease(holder, now) });
            }
        }
        found
    }

    fn has_lease(&self, holder: &Holder, now: Instant) -> bool {
        now < holder.lease_end.max(self.unknown_until)
    }
}

impl Holder {
    fn new(lost_at: Offset, now: Instant) -> Holder {
        Holder { lost_at, seen_at: now, resigned_to: Offset::ZERO, lease_end: now, is_dead: false }
    }
}

/// The brokers that may have lost a partition between two images. After several elections in one partition, that can be any broker.
fn losers(before: &ClusterImage, after: &ClusterImage) -> BTreeSet<BrokerId> {
    let mut losers = BTreeSet::new();
    for topic in after.topic_map().changes_since(before.topic_map()).changed {
        let known = before.topic_by_id(topic.id);
        for (index, new) in topic.partitions.iter().enumerate() {
            let old = known.and_then(|known| known.partitions.get(index));
            debug_assert!(
                old.is_none_or(|old| old.leader_epoch < new.leader_epoch || old.leader == new.leader),
                "{old:?} becomes {new:?} without an election"
            );
            if new.leader_epoch.0 - 1 > old.map_or(LeaderEpoch::NONE, |old| old.leader_epoch).0 {
                losers.extend(before.brokers.keys().chain(after.brokers.keys()));
                return losers;
            }
            losers.extend(old.filter(|old| old.leader != new.leader).and_then(|old| old.leader));
        }
    }
    losers
}
