//! The request for a lease and its response, as JSON: in an Envelope for a controller, and in a probe for a broker.

use crate::client::security::Expiry;
use crate::types::{BrokerId, TimestampMs, TopicId};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// For the certificate of a grantor that reports no notice.
const DEFAULT_NOTICE: Duration = Duration::from_secs(7 * 24 * 3600);

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct LeaseRequest {
    pub(super) broker: BrokerId,
    pub(super) incarnation: TopicId,
    /// The broker has given up each partition that it lost before this offset of the metadata log.
    pub(super) resigned_to: i64,
}

/// A process that is not registered at the grantor gets no response: it may belong to another cluster.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct LeaseResponse {
    /// The grantor.
    pub(super) node: BrokerId,
    pub(super) is_granted: bool,
    /// The end of the grantor's metadata.
    pub(super) offset: i64,
    /// The brokers that have lost a partition, and may still lead it with a lease from the grantor.
    pub(super) outdated: Vec<BrokerId>,
    /// The brokers whose death the grantor has detected as the active controller.
    pub(super) dead: Vec<BrokerId>,
    /// The voters: one set, or two during a change. Empty if the grantor has no vote.
    pub(super) voters: Vec<Vec<BrokerId>>,
    /// Whether the grantor's log continues after `offset`, possibly with an election.
    pub(super) has_unapplied: bool,
    /// When the certificate of the grantor's listener expires, in milliseconds since 1970. No tool can ask a controller for that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) certificate_end_ms: Option<i64>,
    /// How long before that warnings begin. Earlier releases do not send it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) certificate_notice_ms: Option<u64>,
}

impl LeaseResponse {
    pub(super) fn with_certificate(self, expiry: Option<Expiry>) -> LeaseResponse {
        let certificate_notice_ms = expiry.map(|expiry| expiry.notice.as_millis() as u64);
        LeaseResponse { certificate_end_ms: expiry.map(|expiry| expiry.end.0), certificate_notice_ms, ..self }
    }

    pub(super) fn certificate(&self) -> Option<Expiry> {
        let notice = self.certificate_notice_ms.map_or(DEFAULT_NOTICE, Duration::from_millis);
        Some(Expiry { end: TimestampMs(self.certificate_end_ms?), notice })
    }
}
