//! A node as the grantor of leases. Its broker and its controller share one.

use super::grants::Grants;
use super::messages::{LeaseRequest, LeaseResponse};
use crate::client::security::Expiry;
use crate::liveness::{Liveness, decode, encode};
use crate::metadata::Published;
use crate::quorum::Quorum;
use crate::types::{BrokerId, Offset};
use bytes::Bytes;
use parking_lot::{Mutex, MutexGuard};
use std::sync::Arc;
use tokio::time::Instant;

/// Answers the requests for leases. It never waits for a disk.
pub struct Grantor {
    published: Arc<Published>,
    pub(super) quorum: Option<Quorum>,
    pub(super) liveness: Arc<Liveness>,
    grants: Mutex<Grants>,
}

impl Grantor {
    /// `quorum` is that of this node's controller, if it has one.
    pub fn new(
        local: BrokerId,
        published: Arc<Published>,
        quorum: Option<Quorum>,
        liveness: Arc<Liveness>,
    ) -> Arc<Grantor> {
        let grants = Mutex::new(Grants::new(local, published.image(), Instant::now()));
        Arc::new(Grantor { published, quorum, liveness, grants })
    }

    /// The response to an encoded request. It is empty if that is malformed, or not from a registered process.
    pub fn answer(&self, request: &[u8], certificate: Option<Expiry>) -> Bytes {
        let response = decode(request).and_then(|request| self.respond(&request));
        response.map(|response| encode(&[], &response.with_certificate(certificate))).unwrap_or_default()
    }

    /// Lets the successors of a broker lead at once, because its process has ended.
    pub(crate) fn record_death(&self, broker: BrokerId) {
        self.grants().record_death(broker);
    }

    pub(super) fn respond(&self, request: &LeaseRequest) -> Option<LeaseResponse> {
        let stored_end = self.quorum.as_ref().map_or(Offset::ZERO, Quorum::stored_end);
        let mut grants = self.grants();
        grants.set_voters(self.quorum.as_ref().map(Quorum::voter_sets).unwrap_or_default(), Instant::now());
        grants.respond(request, stored_end, Instant::now())
    }

    /// The grants, as of the newest image.
    pub(super) fn grants(&self) -> MutexGuard<'_, Grants> {
        let mut grants = self.grants.lock();
        grants.observe(self.published.image(), Instant::now());
        grants
    }
}
