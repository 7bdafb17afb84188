//! A broker as the holder of leases, and as the successor of other holders.

use super::grantor::Grantor;
use super::held::Held;
use super::messages::{LeaseRequest, LeaseResponse};
use crate::client::security::Expiry;
use crate::liveness::timings::{LEASE_POLL_MAX, LEASE_POLL_MIN, LEASE_TIME};
use crate::liveness::{decode, encode};
use crate::membership::ClusterMembership;
use crate::metadata::Broker;
use crate::peers::Proof;
use crate::types::{Backoff, BrokerId, Offset, TimestampMs, TopicId};
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout_at};

/// The leases of this broker.
pub struct Leases {
    pub(super) member: ClusterMembership,
    grantor: Arc<Grantor>,
    proof: Arc<Proof>,
    held: Mutex<Held>,
    /// The end of the last image whose losses the partitions respect.
    resigned_to: AtomicI64,
    /// Sends the next requests to the voters at once.
    pub(super) voters_due: Notify,
    /// The same for the other brokers.
    pub(in crate::liveness) brokers_due: Notify,
    responded: Notify,
    /// From the last response of each grantor.
    certificate_ends: Mutex<BTreeMap<BrokerId, Option<Expiry>>>,
}

impl Leases {
    /// From now on, the partitions with this `proof` need leases. [`renew`](Leases::renew) gets them.
    pub fn new(member: ClusterMembership, grantor: Arc<Grantor>, proof: Arc<Proof>) -> Arc<Leases> {
        let leases = Leases {
            resigned_to: AtomicI64::new(member.image().position.offset.0),
            member,
            grantor,
            proof,
            held: Mutex::new(Held::new()),
            voters_due: Notify::new(),
            brokers_due: Notify::new(),
            responded: Notify::new(),
            certificate_ends: Mutex::default(),
        };
        leases.publish();
        Arc::new(leases)
    }

    /// This node as the grantor of other brokers' leases.
    pub fn grantor(&self) -> &Grantor {
        &self.grantor
    }

    /// When the certificates of the voters that are no brokers expire, as far as they have reported that.
    pub fn controller_certificates(&self) -> Vec<(BrokerId, Expiry)> {
        let (voters, image) = (self.member.published().voters(), self.member.image());
        let ends = self.certificate_ends.lock();
        let only_controllers = voters.iter().filter(|id| !image.brokers.contains_key(id));
        only_controllers.filter_map(|id| Some((*id, (*ends.get(id)?)?))).collect()
    }

    /// Records that this broker has given up the partitions that it has lost before `end`, and reports that to their successors.
    pub fn record_resignation(&self, end: Offset) {
        self.resigned_to.fetch_max(end.0, Ordering::SeqCst);
        if self.grantor.grants().has_recent_loss(Instant::now()) {
            self.voters_due.notify_waiters();
            self.brokers_due.notify_waiters();
        }
    }

    /// Waits until no other broker leads a partition that it has lost before `end`; at most for the time of a lease.
    pub async fn wait_for_former_leaders(&self, end: Offset) {
        let have_stopped = || {
            let former = self.grantor.grants().former_leaders(end, Instant::now());
            former.iter().all(|former| self.held.lock().has_stopped(former))
        };
        self.poll_voters(have_stopped).await;
    }

    /// Waits for the leases of the voters; at most for the time of a lease.
    pub async fn wait_for_proof(&self) {
        self.poll_voters(|| self.proof.now() < self.held.lock().majority_end()).await;
    }

    /// A request after `prefix`, and the time to [`record`](Leases::record) with its response.
    pub(in crate::liveness) fn encode_request(&self, prefix: &[u8]) -> (Bytes, TimestampMs) {
        (encode(prefix, &self.request()), self.proof.now())
    }

    /// Records a response. Returns whether it has a lease that also counts towards a majority of the voters.
    pub(in crate::liveness) fn record(&self, response: &[u8], sent_at: TimestampMs) -> bool {
        let Some(response) = decode::<LeaseResponse>(response) else { return false };
        let is_complete = response.is_granted && !response.has_unapplied;
        self.certificate_ends.lock().insert(response.node, response.certificate());
        self.held.lock().record(response, sent_at);
        self.renew_locally();
        is_complete
    }

    /// Renews the lease of the voter in this process, and updates the proof.
    pub(super) fn renew_locally(&self) {
        let sent_at = self.proof.now();
        if let Some(response) = self.grantor.quorum.as_ref().and_then(|_| self.grantor.respond(&self.request())) {
            self.held.lock().record(response, sent_at);
        }
        self.publish();
        self.responded.notify_waiters();
    }

    fn request(&self) -> LeaseRequest {
        let membership = self.member.membership();
        // Before the image, which is published first. Records that change nothing make no new one.
        let known_end = self.member.metadata_end().0;
        let lost_at = self.grantor.grants().lost_at(membership.node_id);
        let resigned_to = self.resigned_to.load(Ordering::SeqCst);
        LeaseRequest {
            broker: membership.node_id,
            incarnation: TopicId(membership.incarnation),
            resigned_to: if lost_at.0 <= resigned_to { resigned_to.max(known_end) } else { resigned_to },
        }
    }

    fn publish(&self) {
        let held = self.held.lock();
        let image = self.member.image();
        let others = image.brokers.values().filter(|broker| broker.id != self.member.membership().node_id);
        let end = |broker: &Broker| if broker.uses_leases() { held.end_from(broker.id) } else { Proof::NOT_NEEDED };
        let from_controllers = if self.are_needed() { held.majority_end() } else { Proof::NOT_NEEDED };
        self.proof.set(from_controllers, others.map(|broker| (broker.id, end(broker))).collect());
    }

    fn are_needed(&self) -> bool {
        #[cfg(debug_assertions)]
        if crate::runtime::simulation::has_planted(crate::runtime::simulation::PlantedFault::ActsWithoutProof) {
            return false;
        }
        let voters = self.member.published().voters();
        let image = self.member.image();
        !voters.is_empty() && voters.iter().all(|id| image.grants_leases(*id))
    }

    async fn poll_voters(&self, is_done: impl Fn() -> bool) {
        let mut next = Instant::now();
        let deadline = next + LEASE_TIME;
        let mut backoff = Backoff::new(LEASE_POLL_MIN, LEASE_POLL_MAX);
        loop {
            let responded = self.responded.notified();
            let now = Instant::now();
            if now >= deadline || !self.are_needed() || is_done() {
                return;
            }
            if now >= next {
                self.voters_due.notify_waiters();
                next = now + backoff.next_pause();
            }
            let _ = timeout_at(next.min(deadline), responded).await;
        }
    }
}

impl fmt::Debug for Leases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Leases").field("proof", &self.proof).finish_non_exhaustive()
    }
}
