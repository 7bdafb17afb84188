//! The quotas of a viewer to whom ACLs apply. The broker's router charges what they write.
//!
//! The console marks its Fetch requests to other brokers as exempt from quotas. Brokers accept this mark from any
//! client with `ClusterAction`.

use crate::console::forward::CLIENT_ID;
use crate::console::request::PageRequest;
use crate::error::HttpError;
use crate::system::thread_time;
use axum::http::StatusCode;
use klamm_protocol::quota::{ClientIdentity, QuotaKind};
use std::time::Duration;

/// What a viewer may read and write, and the time that their pages may take.
pub(super) struct Quota(PageRequest);

impl Quota {
    pub(super) fn new(request: &PageRequest) -> Quota {
        Quota(request.clone())
    }

    /// Refuses a new read while the viewer must pause.
    pub(super) fn for_read(request: &PageRequest) -> Result<Quota, HttpError> {
        let quota = Quota::new(request);
        let Some(pause) = quota.charge_read(0) else { return Ok(quota) };
        let sentence = format!("Your consumer_byte_rate is used up. Try again in {} s.", pause.as_secs() + 1);
        Err(HttpError::new(StatusCode::TOO_MANY_REQUESTS, sentence))
    }

    /// Returns how long the viewer must pause afterwards.
    pub(super) fn charge_read(&self, bytes: u64) -> Option<Duration> {
        self.charge(QuotaKind::Fetch, bytes)
    }

    /// How long the viewer must pause before the next write.
    pub(super) fn write_pause(&self) -> Option<Duration> {
        self.charge(QuotaKind::Produce, 0)
    }

    /// Charges the processor time of `work`. Also returns how long the viewer must pause afterwards.
    pub(super) fn charge_time<T>(&self, work: impl FnOnce() -> T) -> (T, Option<Duration>) {
        if self.identity().is_none() {
            return (work(), None);
        }
        let since = thread_time();
        let result = work();
        (result, self.charge_used_time(thread_time().saturating_sub(since)))
    }

    /// Returns how long the viewer must pause afterwards.
    pub(super) fn charge_used_time(&self, time: Duration) -> Option<Duration> {
        self.0.services().quotas.record_time(self.identity()?, time, self.0.now())
    }

    fn charge(&self, kind: QuotaKind, bytes: u64) -> Option<Duration> {
        self.0.services().quotas.record(kind, self.identity()?, bytes, self.0.now())
    }

    fn identity(&self) -> Option<ClientIdentity<'_>> {
        let viewer = &self.0.viewer;
        viewer.user().filter(|_| viewer.is_limited()).map(|user| ClientIdentity { user, client_id: CLIENT_ID })
    }
}
