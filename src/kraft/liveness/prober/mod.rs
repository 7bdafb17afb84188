//! The requests that test other brokers. Their results go to [`PeerHealth`], or with the pings to the active controller.
//!
//! Invariant: a process that has not reached a controller probes nobody. Its stored addresses may be those of the cluster from which its
//! directory was copied.

mod examinations;
mod links;
mod probe;
mod suspects;

pub use examinations::Examinations;
pub use links::Links;

use super::{Leases, PeerHealth};
use crate::client::{Error, Probe, probe};
use crate::liveness::timings::{PORT_TIMEOUT, PROBE_TIMEOUT};
use crate::membership::ClusterMembership;
use crate::types::BrokerId;
use futures_util::Stream;
use futures_util::future::join_all;
use futures_util::stream::FuturesUnordered;
use kafka_protocol::messages::{MetadataRequest, MetadataResponse};
use std::sync::Arc;

const ASKED_AT_ONCE_MAX: usize = 3;

/// This broker as an observer of the others.
#[derive(Debug)]
pub struct Prober {
    member: ClusterMembership,
    health: PeerHealth,
    leases: Option<Arc<Leases>>,
}

impl Prober {
    /// The probes also renew the `leases`.
    pub fn new(member: ClusterMembership, leases: Option<Arc<Leases>>) -> Arc<Prober> {
        Arc::new(Prober { member, health: PeerHealth::default(), leases })
    }

    /// The membership of this broker.
    pub fn member(&self) -> &ClusterMembership {
        &self.member
    }

    /// The results so far.
    pub fn health(&self) -> &PeerHealth {
        &self.health
    }

    /// Returns `false` if the ports of all other brokers refuse connections.
    pub async fn may_another_broker_run(&self) -> bool {
        let image = self.member.image();
        let membership = self.member.membership();
        let others = image.brokers.keys().filter(|id| **id != membership.node_id).map(async |id| {
            let Ok(address) = self.member.broker_address(*id) else { return Probe::Unknown };
            probe(&membership.to_brokers.client_id, &address, PORT_TIMEOUT).await
        });
        join_all(others).await.into_iter().any(|found| found != Probe::Refused)
    }

    /// Asks a few brokers for all leaders, others in each round. Returns the responses as they arrive.
    pub fn ask_for_leaders(&self, round: usize) -> impl Stream<Item = Result<MetadataResponse, Error>> + Unpin {
        let image = self.member.image();
        let local = self.member.membership().node_id;
        let others = image.brokers.values().filter(|broker| broker.id != local && !broker.fenced);
        // A broker that does not respond would delay the next round.
        let others: Vec<BrokerId> =
            others.map(|broker| broker.id).filter(|id| !self.health.is_unreachable(*id)).collect();
        let responses = FuturesUnordered::new();
        for place in 0..others.len().min(ASKED_AT_ONCE_MAX) {
            let broker = others[(round * ASKED_AT_ONCE_MAX + place) % others.len()];
            let all_topics = |_| MetadataRequest::default().with_topics(None);
            responses.push(self.member.send_to_broker(broker, PROBE_TIMEOUT, all_topics));
        }
        responses
    }
}
