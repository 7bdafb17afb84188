//! The broker's lifecycle in its cluster: registration, heartbeats, controlled shutdown.
//!
//! Invariants:
//! * all later requests to controllers and leaders carry the broker epoch of the registration (KIP-903);
//! * the broker leads no partition and is in no ISR until it has asked to be unfenced and a controller has agreed;
//! * without a controller, the broker continues to serve with the metadata that it has, and to send heartbeats;
//! * a broker whose disk is stuck asks to be fenced until the disk responds again.
//!
//! Source: `BrokerLifecycleManager`, `ClusterControlManager` (KIP-631).

use super::controllers::{ControllerChannel, ControllerUnavailable};
use super::heartbeats::Heartbeats;
use super::{DiskReport, MembershipConfig, join_errors};
use crate::metadata::{Broker, Published};
use crate::runtime::logging::{debug, info, warn};
use crate::runtime::{RepeatedErrors, Watched, take_current};
use crate::types::{BrokerEpoch, Offset};
use crate::wire::extensions::{BACKUP_TAG, json};
use crate::wire::{ErrorCode, name_of};
use kafka_protocol::messages::{self, BrokerHeartbeatRequest, BrokerHeartbeatResponse};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// How long to wait for the response to one request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(4);
/// The heartbeat interval while the state of the broker is about to change.
const TRANSITION_INTERVAL: Duration = Duration::from_millis(50);
/// How long the controllers may keep the session of an earlier process with this node id: `broker.session.timeout.ms` with a margin.
const SESSION_MAX: Duration = Duration::from_secs(60);

/// The state that the broker asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum DesiredState {
    /// Registered but fenced, while it reads the metadata and opens its logs.
    Fenced,
    /// Unfenced: it may lead and follow.
    Unfenced,
    /// Controlled shutdown.
    Shutdown,
    /// Controlled shutdown because the data directory has failed.
    ShutdownAfterFailure,
}

/// The state in which the controllers see this broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrokerState {
    /// It is not registered.
    Unknown,
    /// It is fenced, and its metadata is not up to date.
    CatchingUp,
    /// It is fenced, and its metadata is up to date.
    Fenced,
    /// It may lead and follow.
    Serving,
    /// It leads no partition and may stop.
    Free,
    /// No controller was available since the broker has started. It serves with the metadata that it has stored.
    Alone,
}

/// Registers the broker and sends heartbeats.
pub(super) struct Lifecycle {
    pub(super) membership: Arc<MembershipConfig>,
    pub(super) controllers: Arc<ControllerChannel>,
    pub(super) applied: watch::Receiver<Offset>,
    pub(super) published: Arc<Published>,
    pub(super) desired_state: watch::Receiver<DesiredState>,
    pub(super) disk: watch::Receiver<DiskReport>,
    pub(super) contact: watch::Sender<Option<Instant>>,
    pub(super) state: watch::Sender<BrokerState>,
    pub(super) epoch: watch::Sender<Option<BrokerEpoch>>,
}

impl Lifecycle {
    /// Lets the broker serve with its stored metadata, as if it had not been restarted. Other brokers may have been elected meanwhile, so
    /// partitions with other replicas take no records.
    pub(super) fn serve_alone(&self) {
        let MembershipConfig { node_id, may_lack_records, .. } = *self.membership;
        let image = self.published.image();
        // On another host, this may be a copy, which must not send clients to the original.
        let has_host = |host: &str| self.membership.endpoints.iter().any(|endpoint| endpoint.host == host);
        let registered = image.brokers.get(&node_id).filter(|own| own.endpoints.iter().any(|at| has_host(&at.host)));
        let Some(registered) = registered else { return };
        if may_lack_records {
            warn!("no controller is available; waiting for one, because the logs may lack records");
        } else {
            warn!(
                "no controller is available; serving with the stored metadata of the cluster, and taking no records for replicated partitions"
            );
            self.epoch.send_replace(Some(registered.epoch));
            self.state.send_replace(BrokerState::Alone);
        }
    }

    /// Runs until the broker may stop, or must stop; then returns the reason. The channels stay open until the caller has published it.
    pub(super) async fn run(&mut self) -> Option<String> {
        let mut epoch = match self.register().await {
            Ok(epoch) => epoch,
            Err(reason) => return Some(reason),
        };
        self.epoch.send_replace(Some(epoch));
        self.state.send_replace(BrokerState::CatchingUp);
        let mut repeated_errors = RepeatedErrors::default();
        let mut controllers = self.controllers.subscribe();
        let mut applied = self.applied.clone();
        let mut heartbeats = Heartbeats::new(self.membership.clone(), self.controllers.clone());
        let mut reports = self.disk.clone();
        loop {
            controllers.mark_unchanged();
            let reported = take_current(&mut applied);
            let disk = take_current(&mut reports);
            self.desired_state.mark_unchanged();
            let desired = self.desired(&heartbeats, &disk);
            let response = tokio::select! {
                response = heartbeats.send(self.heartbeat(epoch, desired), &disk) => response,
                // The disk may be the reason why there is no response.
                true = async { reports.wait_for(|report| report.condition != disk.condition).await.is_ok() } => continue,
            };
            // The wait has marked the report as seen.
            if reports.current() != disk {
                reports.mark_changed();
            }
            match response.map(|response| state_in(&response)) {
                Ok(Ok(state)) => {
                    repeated_errors.end();
                    self.contact.send_replace(Some(Instant::now()));
                    self.set_state(state, desired);
                    if state == BrokerState::Free {
                        return None;
                    }
                }
                Ok(Err(code)) if code == ErrorCode::StaleBrokerEpoch.code() && self.is_replaced(epoch) => {
                    if self.contact.current().is_some() {
                        return Some(join_errors::stale_epoch_error(self.membership.node_id));
                    }
                    // Before the first heartbeat, no session protects a registration from a late request of the previous process.
                    epoch = match self.register().await {
                        Ok(epoch) => epoch,
                        Err(reason) => return Some(reason),
                    };
                    self.epoch.send_replace(Some(epoch));
                }
                Ok(Err(code)) if repeated_errors.is_new(&name_of(code)) => {
                    warn!(error = name_of(code), "a controller rejected this broker's heartbeat");
                }
                Ok(Err(code)) => debug!(error = name_of(code), "a controller rejected this broker's heartbeat"),
                Err(error) if matches!(desired, DesiredState::Shutdown | DesiredState::ShutdownAfterFailure) => {
                    warn!(%error, "could not reach a controller; stopping without a controlled shutdown");
                    return None;
                }
                Err(error) if repeated_errors.is_new(&error) => {
                    warn!(%error, "could not send a heartbeat to the controllers; check them and the network");
                }
                Err(error) => debug!(%error, "could not send a heartbeat to the controllers"),
            }
            let next = self.desired(&heartbeats, &disk);
            let is_settled = matches!(
                (self.state.current(), next),
                (BrokerState::Serving, DesiredState::Unfenced) | (BrokerState::Fenced, DesiredState::Fenced)
            );
            let pause = if is_settled { self.membership.heartbeat_interval } else { TRANSITION_INTERVAL };
            // A broker in controlled shutdown waits until all others have reported the new leaders.
            let is_stopping = |broker: &Broker| broker.in_controlled_shutdown && !broker.fenced;
            let is_awaited = || !is_settled || self.published.image().brokers.values().any(is_stopping);
            let progress = async { applied.wait_for(|applied| *applied > reported && is_awaited()).await.is_ok() };
            tokio::select! {
                () = sleep(pause) => {}
                true = progress => {}
                _ = controllers.changed() => {}
                Ok(()) = reports.changed() => {}
                // The sender is dropped with the broker.
                changed = self.desired_state.changed() => if changed.is_err() { return None },
            }
        }
    }

    /// The state to ask for in the next heartbeat.
    fn desired(&self, heartbeats: &Heartbeats, disk: &DiskReport) -> DesiredState {
        let desired = self.desired_state.current();
        let gives_way = desired == DesiredState::Unfenced && heartbeats.wants_fence(disk, &self.published.image());
        if gives_way { DesiredState::Fenced } else { desired }
    }

    /// Whether the metadata shows that this registration has ended. A controller alone may say so because its metadata log is older; the
    /// observer detects that.
    fn is_replaced(&self, epoch: BrokerEpoch) -> bool {
        let registered = self.published.image().brokers.get(&self.membership.node_id).map(|broker| broker.epoch);
        self.applied.current().0 >= epoch.0 && registered != Some(epoch)
    }

    fn set_state(&self, state: BrokerState, desired: DesiredState) {
        let before = self.state.send_replace(state);
        match (before, state) {
            _ if before == state => {}
            (_, BrokerState::Serving) => info!("the controllers unfenced this broker"),
            (BrokerState::Serving, _) if desired == DesiredState::Fenced => {
                warn!("the controllers fenced this broker at its request, because of its disk or a failed link");
            }
            (BrokerState::Serving, BrokerState::Fenced | BrokerState::CatchingUp) => {
                warn!(
                    "the controllers fenced this broker because its heartbeats were late; it leads no partitions until it is unfenced"
                );
            }
            _ => debug!(?state, "the controllers changed the state of this broker"),
        }
    }

    async fn register(&self) -> Result<BrokerEpoch, String> {
        let since = Instant::now();
        let mut is_logged = false;
        let mut repeated_errors = RepeatedErrors::default();
        loop {
            let result = self
                .controllers
                .send(REQUEST_TIMEOUT, |_| self.membership.registration(self.membership.retained()))
                .await;
            let code = match result {
                Ok(response) if response.error_code == 0 => {
                    let epoch = BrokerEpoch(response.broker_epoch);
                    info!(broker_epoch = %epoch, "registered this broker with the controllers");
                    return Ok(epoch);
                }
                Ok(response) => match json::decode::<String>(&response.unknown_tagged_fields, BACKUP_TAG) {
                    Some(mismatch) => return Err(join_errors::backup_error(&mismatch)),
                    None => response.error_code,
                },
                Err(ControllerUnavailable(reason)) => {
                    if repeated_errors.is_new(&reason) {
                        warn!(error = reason, "could not register this broker with the controllers; retrying");
                    }
                    continue;
                }
            };
            let is_duplicate = code == ErrorCode::DuplicateBrokerRegistration.code();
            // A controller whose quorum has failed stops. If it is this node's, its reason must be the last line.
            // One whose disk is full may get space again, or a successor.
            let has_failed =
                [ErrorCode::UnknownServerError.code(), ErrorCode::KafkaStorageError.code()].contains(&code);
            if !(is_duplicate || has_failed) || since.elapsed() > SESSION_MAX {
                return Err(join_errors::registration_error(code, &self.membership));
            }
            if is_duplicate && !is_logged {
                match join_errors::other_broker_with_id(&self.published.image(), &self.membership) {
                    Some(address) => warn!(
                        address,
                        "another broker has registered with this node.id. Give each node its own node.id. If this one replaces the \
                         other, it continues when that session has expired"
                    ),
                    None => info!(
                        "waiting until the controllers close the session of the previous process with this node.id"
                    ),
                }
                is_logged = true;
            }
            // The controller detects the end of the previous process within a moment, or else when its session expires.
            let is_early = since.elapsed() < Duration::from_secs(1);
            sleep(if is_early { TRANSITION_INTERVAL } else { Duration::from_millis(500) }).await;
        }
    }

    fn heartbeat(&self, epoch: BrokerEpoch, desired: DesiredState) -> BrokerHeartbeatRequest {
        let offline =
            if desired == DesiredState::ShutdownAfterFailure { vec![self.membership.directory_id] } else { Vec::new() };
        BrokerHeartbeatRequest::default()
            .with_broker_id(messages::BrokerId(self.membership.node_id.0))
            .with_broker_epoch(epoch.0)
            .with_current_metadata_offset(self.applied.current().0)
            .with_want_fence(desired == DesiredState::Fenced)
            .with_want_shut_down(matches!(desired, DesiredState::Shutdown | DesiredState::ShutdownAfterFailure))
            .with_offline_log_dirs(offline)
    }
}

/// The state of the broker after a heartbeat, or Kafka's error code.
fn state_in(response: &BrokerHeartbeatResponse) -> Result<BrokerState, i16> {
    if response.error_code != 0 {
        return Err(response.error_code);
    }
    Ok(match response {
        BrokerHeartbeatResponse { should_shut_down: true, .. } => BrokerState::Free,
        BrokerHeartbeatResponse { is_fenced: false, .. } => BrokerState::Serving,
        BrokerHeartbeatResponse { is_caught_up: true, .. } => BrokerState::Fenced,
        _ => BrokerState::CatchingUp,
    })
}
