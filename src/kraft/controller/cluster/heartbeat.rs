//! Heartbeats: whether a broker is fenced, serves or may stop, and which of its directories are available.
//!
//! | the broker is | and | it becomes |
//! |---|---|---|
//! | fenced | has applied its registration and does not want to be fenced | unfenced; partitions without a leader get one |
//! | fenced | wants to shut down | free to stop |
//! | unfenced | wants to be fenced | fenced |
//! | unfenced | wants to shut down and leads partitions | in controlled shutdown: it leaves all ISRs, and its leaderships move |
//! | unfenced | wants to shut down and leads nothing | fenced, and free to stop |
//! | in controlled shutdown | leads nothing, and all others have applied that | fenced, and free to stop |
//!
//! An unfenced broker with a slow or full disk, or a failed link, also names ISRs that it wants to leave ([`IsrExit`]).
//!
//! Source: `BrokerHeartbeatManager.calculateNextBrokerState`, `ReplicationControlManager.processBrokerHeartbeat`.

use super::ClusterSettings;
use super::changes::{BrokerEvent, Changes};
use super::partition_change::PartitionChange;
use super::request_error::RequestError;
use crate::controller::Decision;
use crate::membership::IsrExit;
use crate::metadata::records::{BrokerRegistrationChangeRecord, NoOpRecord};
use crate::metadata::{Broker, ClusterImage, METADATA_VERSION_4_3, PartitionRegistration};
use crate::types::{BrokerId, Offset};
use crate::wire::ErrorCode;
use kafka_protocol::messages::BrokerHeartbeatRequest;
use std::collections::HashSet;
use uuid::Uuid;

/// The state of a broker after a heartbeat.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BrokerState {
    Fenced,
    Unfenced,
    InControlledShutdown,
    /// It is fenced and may stop.
    ShutdownNow,
}

/// The progress of a broker in the metadata log.
#[derive(Clone, Copy, Debug)]
pub(super) struct MetadataProgress {
    /// The offset of the broker's registration.
    pub(super) registered_at: Offset,
    /// Whether all active brokers know that this one has left its ISRs. Only for a broker in controlled shutdown.
    pub(super) is_shutdown_applied: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct HeartbeatReply {
    pub(super) is_caught_up: bool,
    pub(super) state: BrokerState,
    /// Whether the broker's controlled shutdown begins with this decision.
    pub(super) begins_shutdown: bool,
}

/// The registration of the broker that sends a request.
///
/// # Errors
/// `STALE_BROKER_EPOCH`: it is not registered, or another process of it is.
pub(super) fn check_epoch(image: &ClusterImage, id: BrokerId, epoch: i64) -> Result<&Broker, RequestError> {
    let stale = |text: String| RequestError::new(ErrorCode::StaleBrokerEpoch, text);
    let broker = image.brokers.get(&id);
    let broker = broker.ok_or_else(|| stale(format!("No broker registration found for broker id {id}")))?;
    if broker.epoch.0 != epoch {
        return Err(stale(format!("Expected broker epoch {}, but got broker epoch {epoch}", broker.epoch)));
    }
    Ok(broker)
}

/// Decides the next state of a broker.
pub(super) fn decide(
    image: &ClusterImage,
    settings: &ClusterSettings,
    request: &BrokerHeartbeatRequest,
    progress: impl FnOnce(&Broker) -> MetadataProgress,
) -> Result<Decision<HeartbeatReply>, RequestError> {
    let broker = check_epoch(image, BrokerId(request.broker_id.0), request.broker_epoch)?;
    let progress = progress(broker);
    let is_caught_up = request.current_metadata_offset >= progress.registered_at.0;
    let current = current_state(broker);
    let leads = || image.is_a_leader(broker.id);
    let state = match current {
        BrokerState::Fenced if request.want_shut_down => BrokerState::ShutdownNow,
        BrokerState::Fenced if !request.want_fence && is_caught_up => BrokerState::Unfenced,
        BrokerState::InControlledShutdown if request.want_shut_down && progress.is_shutdown_applied && !leads() => {
            BrokerState::ShutdownNow
        }
        BrokerState::Unfenced if request.want_fence && request.want_shut_down => BrokerState::ShutdownNow,
        BrokerState::Unfenced if request.want_fence => BrokerState::Fenced,
        BrokerState::Unfenced if request.want_shut_down && leads() => BrokerState::InControlledShutdown,
        BrokerState::Unfenced if request.want_shut_down => BrokerState::ShutdownNow,
        unchanged => unchanged,
    };
    let mut changes = Changes::new(image, settings);
    if state != current {
        change_state(&mut changes, broker, state);
    }
    if state == BrokerState::Unfenced {
        leave_isrs(&mut changes, broker.id, IsrExit::from_fields(&request.unknown_tagged_fields));
    }
    remove_offline_directories(&mut changes, broker, &request.offline_log_dirs);
    if let Some(cordoned) = &request.cordoned_log_dirs {
        let is_known = broker.cordoned_log_dirs.as_ref().is_some_and(|known| is_same_set(known, cordoned));
        if !is_known && image.metadata_version() >= METADATA_VERSION_4_3 {
            changes.push(BrokerRegistrationChangeRecord {
                cordoned_log_dirs: Some(cordoned.clone()),
                ..change_of(broker)
            });
        }
    }
    let begins_shutdown = state != current && state == BrokerState::InControlledShutdown;
    Ok(changes.with_reply(HeartbeatReply { is_caught_up, state, begins_shutdown }))
}

fn current_state(broker: &Broker) -> BrokerState {
    match (broker.fenced, broker.in_controlled_shutdown) {
        (true, _) => BrokerState::Fenced,
        (false, true) => BrokerState::InControlledShutdown,
        (false, false) => BrokerState::Unfenced,
    }
}

fn change_state(changes: &mut Changes<'_>, broker: &Broker, state: BrokerState) {
    match state {
        BrokerState::Fenced | BrokerState::ShutdownNow => fence(changes, broker),
        BrokerState::Unfenced => {
            changes.push(BrokerRegistrationChangeRecord { fenced: Some(false), ..change_of(broker) });
            changes.update_leaders_and_isrs(BrokerEvent::Joins(broker.id), |partition| partition.leader.is_none());
        }
        BrokerState::InControlledShutdown => {
            changes.push(BrokerRegistrationChangeRecord { in_controlled_shutdown: true, ..change_of(broker) });
            changes.update_leaders_and_isrs(BrokerEvent::Leaves(broker.id), |led| led.isr.contains(&broker.id));
        }
    }
}

/// Moves the leaderships of a broker, removes it from all ISRs and fences it, unless it is fenced already.
pub(super) fn fence(changes: &mut Changes<'_>, broker: &Broker) {
    if broker.fenced {
        return;
    }
    changes.update_leaders_and_isrs(BrokerEvent::Leaves(broker.id), |partition| partition.isr.contains(&broker.id));
    changes.push(BrokerRegistrationChangeRecord { fenced: Some(true), ..change_of(broker) });
}

/// Removes a broker from these ISRs, and explains that in the timeline.
fn leave_isrs(changes: &mut Changes<'_>, broker: BrokerId, exits: impl Iterator<Item = IsrExit>) {
    let before = changes.len();
    exits.for_each(|exit| leave_isr(changes, broker, exit));
    if changes.len() > before {
        let cause = format!(
            "Broker {broker} gave way, because of a failed link, a slow or full disk, or damage. Its log says which."
        );
        changes.push(NoOpRecord { cause: Some(cause), ..NoOpRecord::EMPTY });
    }
}

/// Removes a broker from an ISR at its request, unless it is the last member. Another member leads if it did.
fn leave_isr(changes: &mut Changes<'_>, broker: BrokerId, exit: IsrExit) {
    let Some(topic) = changes.image().topic_by_id(exit.topic) else { return };
    let Some(partition) = changes.partition(topic, exit.index) else { return };
    let isr: Vec<BrokerId> = partition.isr.iter().copied().filter(|id| *id != broker).collect();
    if partition.partition_epoch == exit.partition_epoch && !isr.is_empty() {
        changes.change(topic, exit.index, &PartitionChange { isr: Some(isr), ..PartitionChange::default() });
    }
}

/// Replicas in a directory that went offline leave the ISR. The other directories of the broker continue.
fn remove_offline_directories(changes: &mut Changes<'_>, broker: &Broker, offline: &[Uuid]) {
    let offline: HashSet<&Uuid> = offline.iter().collect();
    let (lost, remaining): (Vec<Uuid>, Vec<Uuid>) = broker.log_dirs.iter().partition(|id| offline.contains(*id));
    if lost.is_empty() {
        return;
    }
    changes.update_leaders_and_isrs(BrokerEvent::Leaves(broker.id), |partition: &PartitionRegistration| {
        partition.directory(broker.id).is_some_and(|directory| lost.contains(&directory))
    });
    // An empty list would mean that nothing changes. A broker without directories stops anyway.
    if !remaining.is_empty() {
        changes.push(BrokerRegistrationChangeRecord { log_dirs: remaining, ..change_of(broker) });
    }
}

fn is_same_set(one: &[Uuid], other: &[Uuid]) -> bool {
    one.iter().collect::<HashSet<_>>() == other.iter().collect::<HashSet<_>>()
}

/// A record that changes nothing about a broker.
fn change_of(broker: &Broker) -> BrokerRegistrationChangeRecord {
    BrokerRegistrationChangeRecord {
        broker_id: broker.id,
        broker_epoch: broker.epoch,
        fenced: None,
        in_controlled_shutdown: false,
        log_dirs: Vec::new(),
        cordoned_log_dirs: None,
    }
}
