//! Builds and sends the heartbeats of a broker.
//!
//! Invariants:
//! * heartbeats do not depend on the disk. The broker finds the active controller by following the metadata log, which it must store. So
//!   while the disk is in trouble, a heartbeat that gets no response also goes to all configured controllers;
//! * the last active broker never asks to be fenced for a stuck disk, because it may still serve consumers.

use super::controllers::{ControllerChannel, ControllerUnavailable};
use super::{DiskReport, IsrExit, MembershipConfig};
use crate::client::Connections;
use crate::metadata::ClusterImage;
use crate::runtime::DiskCondition;
use crate::types::BrokerId;
use crate::wire::extensions::{CLOCKS_TAG, ISR_EXITS_TAG, json};
use futures_util::future::select_all;
use kafka_protocol::messages::{BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long to wait for the response to a heartbeat.
const TIMEOUT: Duration = Duration::from_secs(4);
/// The pause before a heartbeat goes to all controllers, and between the attempts.
const SEARCH_PAUSE: Duration = Duration::from_millis(250);
/// A full disk rarely stops the metadata log. Before this time, an election is the likelier reason for a missing response.
const ELECTION_TIME: Duration = Duration::from_secs(3);
/// The minimum interval at which a broker lets itself be fenced in order to leave ISRs.
const FENCE_INTERVAL: Duration = Duration::from_secs(10);

/// Sends heartbeats, and adds what the state of the disk demands.
pub(super) struct Heartbeats {
    membership: Arc<MembershipConfig>,
    controllers: Arc<ControllerChannel>,
    connections: Connections,
    /// Whether the active controller has ignored the exits in the last heartbeat. Apache Kafka's and older ones do.
    were_exits_ignored: bool,
    fenced_at: Option<Instant>,
}

impl Heartbeats {
    pub(super) fn new(membership: Arc<MembershipConfig>, controllers: Arc<ControllerChannel>) -> Heartbeats {
        membership.clock.await_comparison();
        let connections = Connections::new(membership.to_controllers.clone());
        Heartbeats { membership, controllers, connections, were_exits_ignored: false, fenced_at: None }
    }

    /// Whether the next heartbeat asks to be fenced because of the disk.
    pub(super) fn wants_fence(&self, disk: &DiskReport, image: &ClusterImage) -> bool {
        let local = self.membership.node_id;
        if disk.condition == DiskCondition::Stuck {
            return has_other_active_broker(image, local);
        }
        // A fence ends all memberships in ISRs, and the next heartbeat ends the fence.
        self.were_exits_ignored
            && !disk.exits.is_empty()
            && self.fenced_at.is_none_or(|at| at.elapsed() > FENCE_INTERVAL)
            && !is_last_in_an_isr(image, local)
    }

    /// Sends a heartbeat to the active controller.
    pub(super) async fn send(
        &mut self,
        request: BrokerHeartbeatRequest,
        disk: &DiskReport,
    ) -> Result<BrokerHeartbeatResponse, ControllerUnavailable> {
        let request = request.with_unknown_tagged_fields(IsrExit::to_fields(&disk.exits));
        let MembershipConfig { clock, node_id, .. } = &*self.membership;
        let sent_at = clock.steady();
        let request = request.with_unknown_tagged_field(CLOCKS_TAG, json::encode(&clock.own_time()));
        let response = tokio::select! {
            response = self.controllers.send(TIMEOUT, |_| request.clone()) => response?,
            response = self.send_to_all(&request, disk) => response,
        };
        // After a pause, the times in the response are old.
        if response.error_code == 0 && u128::from(clock.steady().0.abs_diff(sent_at.0)) <= TIMEOUT.as_millis() {
            clock.compare(*node_id, json::decode(&response.unknown_tagged_fields, CLOCKS_TAG));
        }
        let has_exits = response.error_code == 0 && !disk.exits.is_empty();
        self.were_exits_ignored = has_exits && !response.unknown_tagged_fields.contains_key(&ISR_EXITS_TAG);
        if self.were_exits_ignored && request.want_fence {
            self.fenced_at = Some(Instant::now());
        }
        Ok(response)
    }

    /// Waits for the controller that accepts the heartbeat. Never returns while the disk is in order.
    async fn send_to_all(&self, request: &BrokerHeartbeatRequest, disk: &DiskReport) -> BrokerHeartbeatResponse {
        let addresses = &self.membership.controllers;
        let is_responsive = disk.condition == DiskCondition::Responsive;
        if addresses.is_empty() || (is_responsive && !disk.is_full) {
            return std::future::pending().await;
        }
        // Without space for the metadata log, the broker gets no metadata any more.
        let request = &request.clone().with_want_fence(request.want_fence || is_responsive);
        sleep(if is_responsive { ELECTION_TIME } else { SEARCH_PAUSE }).await;
        let attempts = addresses.iter().map(|address| Box::pin(self.send_until_accepted(address, request)));
        select_all(attempts).await.0
    }

    async fn send_until_accepted(&self, address: &str, request: &BrokerHeartbeatRequest) -> BrokerHeartbeatResponse {
        loop {
            match self.connections.send(address, TIMEOUT, |_| request.clone()).await {
                Ok(response) if response.error_code == 0 => return response,
                Ok(_) | Err(_) => sleep(SEARCH_PAUSE).await,
            }
        }
    }
}

fn has_other_active_broker(image: &ClusterImage, local: BrokerId) -> bool {
    image.brokers.values().any(|broker| broker.id != local && broker.is_active())
}

/// Whether a fence could elect a replica that has fewer records than this one.
fn is_last_in_an_isr(image: &ClusterImage, local: BrokerId) -> bool {
    let mut partitions = image.topics().flat_map(|topic| &topic.partitions);
    partitions.any(|partition| partition.replicas.len() > 1 && *partition.isr == [local])
}
