//! Registration of brokers and controllers.
//!
//! Invariants:
//! * a new process of a broker is fenced, and has left all ISRs before its registration counts;
//! * its broker epoch is the offset at which the decision begins. The registration itself may be a few records later;
//! * a process that registers again keeps its epoch and its state. If nothing has changed, it needs no record.
//!
//! Source: `ClusterControlManager.registerBroker`, `ReplicationControlManager.handleBrokerShutdown`.

use super::changes::{BrokerEvent, Changes};
use super::request_error::RequestError;
use super::{ClusterSettings, directories};
use crate::controller::Decision;
use crate::controller::limits::{REGISTERED_ITEMS_MAX, REGISTRATION_BYTES_MAX};
use crate::controller::{mirrors, share_settings, tiering};
use crate::metadata::records::{
    MetadataRecord, RegisterBrokerRecord, RegisterControllerRecord, UnregisterBrokerRecord, UnregisterControllerRecord,
};
use crate::metadata::{
    Broker, ClusterImage, Endpoint, KRAFT_VERSION, METADATA_VERSION, METADATA_VERSION_4_4, PartitionRegistration,
    SecurityProtocol, SupportedFeature, Topic, directory_id,
};
use crate::types::{BrokerEpoch, BrokerId, PartitionIndex};
use crate::wire::ErrorCode;
use crate::wire::extensions::RETAINED_RECORDS_TAG;
use crate::wire::replica_logs::RetainedRecords;
use kafka_protocol::messages::{BrokerRegistrationRequest, ControllerRegistrationRequest};
use std::collections::HashSet;

/// Decides the registration of a broker. `is_live` says whether the registered process is still running.
pub(super) fn decide_broker(
    image: &ClusterImage,
    settings: &ClusterSettings,
    request: &BrokerRegistrationRequest,
    is_live: impl Fn(&Broker) -> bool,
) -> Result<Decision<BrokerEpoch>, RequestError> {
    let id = BrokerId(request.broker_id.0);
    let registered = image.brokers.get(&id);
    check_identity(image, request)?;
    let known = registered.filter(|broker| broker.incarnation == request.incarnation_id);
    if known.is_none() && registered.is_some_and(is_live) {
        let text = "Another broker is registered with that broker id. If the broker was recently restarted this should \
                    self-resolve once the heartbeat manager expires the broker's session.";
        return Err(RequestError::new(ErrorCode::DuplicateBrokerRegistration, text));
    }
    check_directories(image, id, request)?;
    let endpoints = request
        .listeners
        .iter()
        .map(|listener| endpoint(&listener.name, &listener.host, listener.port, listener.security_protocol));
    let record = RegisterBrokerRecord {
        broker_id: id,
        is_migrating_zk_broker: false,
        incarnation_id: request.incarnation_id,
        broker_epoch: known.map_or(BrokerEpoch(image.position.offset.0), |broker| broker.epoch),
        endpoints: endpoints.collect::<Result<_, _>>()?,
        features: check_features(image, request)?,
        rack: request.rack.as_ref().map(ToString::to_string),
        fenced: known.is_none_or(|broker| broker.fenced),
        in_controlled_shutdown: known.is_some_and(|broker| broker.in_controlled_shutdown),
        log_dirs: request.log_dirs.clone(),
        cordoned_log_dirs: known.and_then(|broker| broker.cordoned_log_dirs.clone()),
    };
    let (epoch, broker) = (record.broker_epoch, Broker::from(&record));
    share_settings::check_broker(image, &broker)
        .and_then(|()| mirrors::check_broker(image, &broker))
        .and_then(|()| crate::controller::contracts::check_broker(image, &broker))
        .and_then(|()| tiering::check_broker(image, &broker))
        .map_err(|text| RequestError::new(ErrorCode::UnsupportedVersion, text))?;
    // A broker finds that its volume has lost records only when it opens its logs, and then corrects its registration.
    let is_correction = known.is_some_and(|broker| broker.fenced)
        && retained_records(request).is_some_and(|retained| retained.incarnation == request.incarnation_id);
    if known == Some(&broker) && !is_correction {
        return Ok((Vec::new(), epoch));
    }
    let record = MetadataRecord::from(record);
    check_size(image, &record)?;
    let mut changes = Changes::new(image, settings);
    if known.is_none() || is_correction {
        remove_replicas(&mut changes, registered, request);
    }
    changes.push(record);
    Ok(changes.with_reply(epoch))
}

/// Checks the ID and the lengths of the lists, which later checks compare with those of other registrations.
pub(super) fn check_bounds(request: &BrokerRegistrationRequest) -> Result<(), RequestError> {
    check_node_id(request.broker_id.0)?;
    if request.listeners.len().max(request.log_dirs.len()) <= REGISTERED_ITEMS_MAX {
        return Ok(());
    }
    let text = format!("A broker can register at most {REGISTERED_ITEMS_MAX} listeners, and as many log directories.");
    Err(RequestError::new(ErrorCode::InvalidRegistration, text))
}

fn check_node_id(id: i32) -> Result<(), RequestError> {
    if id >= 0 {
        return Ok(());
    }
    Err(RequestError::new(ErrorCode::InvalidRegistration, format!("The node ID {id} is negative.")))
}

fn check_size(image: &ClusterImage, registration: &MetadataRecord) -> Result<(), RequestError> {
    if registration.encode(image.metadata_version()).len() <= REGISTRATION_BYTES_MAX {
        return Ok(());
    }
    let text = format!("The registration is larger than {REGISTRATION_BYTES_MAX} bytes.");
    Err(RequestError::new(ErrorCode::InvalidRegistration, text))
}

/// Lets a broker with new addresses wait until each other one has sent a heartbeat or is fenced. In a copy of a cluster, it would otherwise
/// fetch from the brokers of the original, and send clients there.
pub(super) fn check_move(
    image: &ClusterImage,
    request: &BrokerRegistrationRequest,
    has_heartbeat: impl Fn(&Broker) -> bool,
) -> Result<(), RequestError> {
    let id = BrokerId(request.broker_id.0);
    let is_kept = |old: &Endpoint| request.listeners.iter().any(|new| *new.host == *old.host && new.port == old.port);
    let has_moved = image.brokers.get(&id).is_some_and(|broker| !broker.endpoints.iter().all(is_kept));
    let is_doubtful = |other: &&Broker| has_moved && other.id != id && !other.fenced && !has_heartbeat(other);
    let Some(other) = image.brokers.values().find(is_doubtful) else { return Ok(()) };
    let text = format!("The broker has new addresses, and broker {} has not confirmed its own yet.", other.id);
    Err(RequestError::new(ErrorCode::DuplicateBrokerRegistration, text))
}

/// Removes the previous process of a broker from ISRs, and from the eligible leader replicas where it may have lost records.
fn remove_replicas(changes: &mut Changes<'_>, previous: Option<&Broker>, request: &BrokerRegistrationRequest) {
    let id = BrokerId(request.broker_id.0);
    let stopped_cleanly = previous.is_some_and(|broker| broker.epoch.0 == request.previous_broker_epoch);
    let retained = retained_records(request)
        .filter(|retained| previous.is_some_and(|broker| broker.incarnation == retained.incarnation));
    let has_lost_nothing = |topic: &Topic, partition: &PartitionRegistration| match partition.directory(id) {
        // The log has failed, and the page cache may have dropped what could not be written.
        Some(directory_id::LOST) => stopped_cleanly,
        Some(directory) if !directory_id::is_reserved(directory) && !request.log_dirs.contains(&directory) => false,
        _ => stopped_cleanly || retained.as_ref().is_some_and(|retained| retained.includes(topic.id)),
    };
    changes.update_in_topics(BrokerEvent::Crashed(id), |topic, partition| {
        let was_complete = partition.isr.contains(&id) || partition.placement.eligible.contains(&id);
        was_complete && !has_lost_nothing(topic, partition)
    });
    changes.update_leaders_and_isrs(BrokerEvent::Leaves(id), |partition| partition.isr.contains(&id));
    if let Some(previous) = previous.filter(|broker| broker.reports_logs() && broker.log_dirs != request.log_dirs) {
        directories::locate_failed_logs(changes, previous);
    }
}

fn retained_records(request: &BrokerRegistrationRequest) -> Option<RetainedRecords> {
    RetainedRecords::decode(request.unknown_tagged_fields.get(&RETAINED_RECORDS_TAG)?)
}

fn check_identity(image: &ClusterImage, request: &BrokerRegistrationRequest) -> Result<(), RequestError> {
    let (expected, given) = (&*image.cluster_id.0, request.cluster_id.as_str());
    if expected != given {
        let text = format!("Expected cluster ID {expected}, but got cluster ID {given}");
        return Err(RequestError::new(ErrorCode::InconsistentClusterId, text));
    }
    if request.is_migrating_zk_broker {
        let text = "Controller does not support registering ZK brokers.";
        return Err(RequestError::new(ErrorCode::BrokerIdNotRegistered, text));
    }
    Ok(())
}

fn check_directories(
    image: &ClusterImage,
    id: BrokerId,
    request: &BrokerRegistrationRequest,
) -> Result<(), RequestError> {
    let refuse = |text: String| Err(RequestError::new(ErrorCode::InvalidRegistration, text));
    let directories = &request.log_dirs;
    if directories.is_empty() {
        return refuse("No directories specified in request".into());
    }
    if directories.iter().any(|directory| directory_id::is_reserved(*directory)) {
        return refuse("Reserved directory ID in request".into());
    }
    let distinct: HashSet<_> = directories.iter().collect();
    if distinct.len() < directories.len() {
        return refuse("Duplicate directory ID in request".into());
    }
    for other in image.brokers.values().filter(|broker| broker.id != id) {
        if let Some(taken) = other.log_dirs.iter().find(|directory| distinct.contains(directory)) {
            return refuse(format!("Broker {} is already registered with directory {taken}", other.id));
        }
    }
    Ok(())
}

/// Checks that the broker supports the finalized level of every feature. A feature that it does not name counts as level 0.
fn check_features(
    image: &ClusterImage,
    request: &BrokerRegistrationRequest,
) -> Result<Vec<SupportedFeature>, RequestError> {
    let check = |feature: &SupportedFeature, finalized: i16| {
        if (feature.min_level..=feature.max_level).contains(&finalized) {
            return Ok(());
        }
        let text = format!(
            "Unable to register because the broker does not support finalized version {finalized} of {}. The broker \
             wants a version between {} and {}, inclusive.",
            feature.name, feature.min_level, feature.max_level
        );
        Err(RequestError::new(ErrorCode::UnsupportedVersion, text))
    };
    let supported = request.features.iter().map(|feature| {
        let (min_level, max_level) = (feature.min_supported_version, feature.max_supported_version);
        SupportedFeature { name: feature.name.to_string(), min_level, max_level }
    });
    let supported: Vec<_> = supported.collect();
    let features = image.features.iter().map(|(name, level)| (name.as_str(), *level));
    let finalized: Vec<_> = features.filter(|(name, _)| *name != KRAFT_VERSION.0).chain([KRAFT_VERSION]).collect();
    for feature in &supported {
        let level = finalized.iter().find(|(name, _)| *name == feature.name).map(|(_, level)| *level);
        let initial = if feature.name == METADATA_VERSION { image.metadata_version() } else { 0 };
        check(feature, level.unwrap_or(initial))?;
    }
    if !supported.iter().any(|feature| feature.name == METADATA_VERSION) {
        let text = "Request features do not contain 'metadata.version'";
        return Err(RequestError::new(ErrorCode::InvalidRegistration, text));
    }
    for (name, level) in finalized {
        if !supported.iter().any(|feature| feature.name == name) {
            check(&SupportedFeature { name: name.to_owned(), min_level: 0, max_level: 0 }, level)?;
        }
    }
    Ok(supported)
}

fn endpoint(name: &str, host: &str, port: u16, protocol: i16) -> Result<Endpoint, RequestError> {
    let unknown = || RequestError::new(ErrorCode::InvalidRegistration, format!("Unknown security protocol {protocol}"));
    let protocol = SecurityProtocol::from_code(protocol).ok_or_else(unknown)?;
    Ok(Endpoint { name: name.to_owned(), host: host.to_owned(), port, protocol })
}

/// Decides the removal of a broker. It leaves all ISRs first.
pub(super) fn decide_removal(
    image: &ClusterImage,
    settings: &ClusterSettings,
    id: BrokerId,
) -> Result<Decision<()>, RequestError> {
    if settings.permanent_broker == Some(id) {
        let text = format!("Broker ID {id} is running; only a stopped broker can be unregistered");
        return Err(RequestError::new(ErrorCode::InvalidRequest, text));
    }
    let Some(broker) = image.brokers.get(&id) else {
        let text = format!("Broker ID {id} is not currently registered");
        return Err(RequestError::new(ErrorCode::BrokerIdNotRegistered, text));
    };
    let mut changes = Changes::new(image, settings);
    changes.update_leaders_and_isrs(BrokerEvent::Leaves(id), |partition| partition.isr.contains(&id));
    changes.push(UnregisterBrokerRecord { broker_id: id, broker_epoch: broker.epoch });
    Ok(changes.with_reply(()))
}

/// Decides the removal of a controller's registration.
pub(super) fn decide_controller_removal(
    image: &ClusterImage,
    id: BrokerId,
    is_voter: bool,
) -> Result<Decision<()>, RequestError> {
    let (code, text) = if is_voter {
        (ErrorCode::InvalidRequest, format!("Controller ID {id} is a voter; remove it from the quorum first."))
    } else if image.metadata_version() < METADATA_VERSION_4_4 {
        (
            ErrorCode::UnsupportedVersion,
            "The current MetadataVersion is too old to support controller unregistration.".into(),
        )
    } else if !image.controllers.contains_key(&id) {
        (ErrorCode::ControllerIdNotRegistered, format!("Controller ID {id} is not currently registered."))
    } else {
        return Ok((vec![UnregisterControllerRecord { controller_id: id }.into()], ()));
    };
    Err(RequestError::new(code, text))
}

/// Decides the registration of a controller (KIP-919). One that is registered already in the same way needs no record.
pub(super) fn decide_controller(
    image: &ClusterImage,
    request: &ControllerRegistrationRequest,
) -> Result<Decision<()>, RequestError> {
    check_node_id(request.controller_id)?;
    let endpoints = request
        .listeners
        .iter()
        .map(|listener| endpoint(&listener.name, &listener.host, listener.port, listener.security_protocol));
    let features = request.features.iter().map(|feature| SupportedFeature {
        name: feature.name.to_string(),
        min_level: feature.min_supported_version,
        max_level: feature.max_supported_version,
    });
    let record = RegisterControllerRecord {
        controller_id: BrokerId(request.controller_id),
        incarnation_id: request.incarnation_id,
        zk_migration_ready: false,
        endpoints: endpoints.collect::<Result<_, _>>()?,
        features: features.collect(),
    };
    let is_known = image.controllers.get(&record.controller_id) == Some(&record);
    let records: Vec<MetadataRecord> = if is_known { Vec::new() } else { vec![record.into()] };
    records.iter().try_for_each(|record| check_size(image, record))?;
    Ok((records, ()))
}

/// Skips the leader epochs that the partitions of a restored broker may have used since its backup. Otherwise a replica or a consumer from
/// that time could take new records for old ones.
///
/// A partition skips only for the first of its brokers, so that no epoch of another restore lies between two of its own.
pub(in crate::controller) fn skip_used_epochs(
    image: &ClusterImage,
    id: BrokerId,
    has_skipped: impl Fn(&BrokerId) -> bool,
    count: i32,
) -> Vec<MetadataRecord> {
    let mut records = Vec::new();
    for topic in image.topics() {
        for (index, partition) in (0..).map(PartitionIndex).zip(&topic.partitions) {
            // A recovery has skipped them already.
            if partition.replicas.contains(&id)
                && !partition.replicas.iter().any(&has_skipped)
                && !partition.awaits_copies()
            {
                let mut record = partition.to_record(topic.id, index);
                record.leader_epoch.0 = record.leader_epoch.0.saturating_add(count);
                record.partition_epoch.0 += 1;
                records.push(record.into());
            }
        }
    }
    records
}
