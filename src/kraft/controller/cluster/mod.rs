//! The decisions of an active controller about the brokers and partitions of a cluster.
//!
//! Invariants:
//! * each decision is a pure function of the image, the request and the [`Sessions`], and returns Kafka's records;
//! * every change of a partition goes through [`partition_change`];
//! * only heartbeat sessions, offsets and reported logs are not in the metadata log. They begin again with each active controller.
//!
//! The methods take Kafka's requests, and return its responses with error codes. They check no permissions. The listener for brokers and
//! other controllers calls them. Source: Kafka's `QuorumController`.

mod activation;
mod best_replica;
mod changes;
mod clocks;
mod copies;
mod detection;
mod directories;
mod duties;
mod elections;
mod failovers;
mod heartbeat;
mod isr;
mod partition_change;
mod reassignment;
pub(super) mod registration;
mod request_error;
mod sessions;

#[cfg(test)]
mod tests;

use super::{Controller, Decided, Decision, Error, MIN_INSYNC_REPLICAS, broker, limits};
use crate::membership::IsrExit;
use crate::metadata::records::MetadataRecord;
use crate::metadata::{CLUSTER_FEATURES, ClusterImage, Feature};
use crate::runtime::RepeatedErrors;
use crate::runtime::logging::info;
use crate::types::{BrokerEpoch, BrokerId, LeaderEpoch, Offset, TimestampMs};
use crate::wire::ErrorCode;
use crate::wire::extensions::{
    ACCEPTED_LOGS_TAG, BACKUP_TAG, CLOCKS_TAG, COPIES_TAG, REPLICA_LOGS_TAG, SYNCED_REPLICAS_TAG, json,
};
use crate::wire::replica_logs::ReplicaLog;
use best_replica::ReportedLogs;
use bytes::Bytes;
use changes::{BrokerEvent, Changes};
use clocks::Clocks;
use detection::Detection;
use heartbeat::{BrokerState, HeartbeatReply, MetadataProgress};
use kafka_protocol::messages::{
    self, AllocateProducerIdsRequest, AllocateProducerIdsResponse, AlterPartitionReassignmentsRequest,
    AlterPartitionReassignmentsResponse, AlterPartitionRequest, AlterPartitionResponse, AssignReplicasToDirsRequest,
    AssignReplicasToDirsResponse, BrokerHeartbeatRequest, BrokerHeartbeatResponse, BrokerRegistrationRequest,
    BrokerRegistrationResponse, ControllerRegistrationRequest, ControllerRegistrationResponse, ElectLeadersRequest,
    ElectLeadersResponse, ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    UnregisterBrokerRequest, UnregisterBrokerResponse, UnregisterControllerRequest, UnregisterControllerResponse,
};
use parking_lot::Mutex;
use request_error::RequestError;
use sessions::Sessions;
use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// The settings of an active controller. The default has Kafka's defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterSettings {
    /// How long a silent broker stays unfenced (`broker.session.timeout.ms`).
    pub session_timeout: Duration,
    /// How often leaderships move back to preferred replicas (`leader.imbalance.check.interval.seconds`); `None` if they do not
    /// (`auto.leader.rebalance.enable`).
    pub leader_balance_interval: Option<Duration>,
    /// How often partitions without a leader are checked (`unclean.leader.election.interval.ms`).
    pub unclean_election_interval: Duration,
    /// `unclean.leader.election.enable`, unless the metadata has another value.
    pub unclean_leader_election: bool,
    /// `min.insync.replicas`, unless the metadata has another value.
    pub min_insync_replicas: usize,
    /// The features that this controller supports.
    pub features: &'static [Feature],
    /// A broker that registers only when it starts, and therefore must not be unregistered while it runs.
    pub permanent_broker: Option<BrokerId>,
}

impl Default for ClusterSettings {
    fn default() -> ClusterSettings {
        ClusterSettings {
            session_timeout: Duration::from_secs(9),
            leader_balance_interval: Some(Duration::from_secs(300)),
            unclean_election_interval: Duration::from_secs(300),
            unclean_leader_election: false,
            min_insync_replicas: 1,
            features: CLUSTER_FEATURES,
            permanent_broker: None,
        }
    }
}

/// The state of an active controller that is not in the metadata log.
pub(super) struct ClusterState {
    pub(super) settings: ClusterSettings,
    sessions: Mutex<Sessions>,
    reported_logs: Mutex<ReportedLogs>,
    clocks: Mutex<Clocks>,
    detection: Detection,
    /// The brokers rejected as duplicates since the last registration. They retry until the session of their previous process has ended.
    duplicates: Mutex<RepeatedErrors>,
    is_restoring: AtomicBool,
    /// The registrations for which this process has skipped leader epochs. Its metadata cannot have gone back since.
    restored: Mutex<BTreeMap<BrokerId, BrokerEpoch>>,
}

impl ClusterState {
    pub(super) fn new(settings: ClusterSettings, local: BrokerId) -> ClusterState {
        let sessions = Mutex::new(Sessions::new(settings.session_timeout, local));
        let detection = Detection::new(local, settings.session_timeout);
        ClusterState {
            settings,
            sessions,
            detection,
            clocks: Mutex::new(Clocks::new(local)),
            reported_logs: Mutex::default(),
            duplicates: Mutex::default(),
            is_restoring: AtomicBool::new(false),
            restored: Mutex::default(),
        }
    }

    /// The changes of partitions that follow from changed settings. With fewer required replicas, a partition may commit records that its
    /// eligible replicas lack, so that these must not lead any more (`getPartitionElrUpdatesForConfigChanges`).
    pub(super) fn update_eligible_replicas(
        &self,
        image: &ClusterImage,
        now: TimestampMs,
        records: &[MetadataRecord],
    ) -> Vec<MetadataRecord> {
        let is_relevant = |record: &MetadataRecord| matches!(record, MetadataRecord::Config(config) if config.name == MIN_INSYNC_REPLICAS);
        if !records.iter().any(is_relevant) {
            return Vec::new();
        }
        let mut configured = image.clone();
        configured.apply(now, records).expect("the records were decided on this image");
        let mut changes = Changes::new(&configured, &self.settings);
        changes.update_leaders_and_isrs(BrokerEvent::None, |partition| !partition.placement.eligible.is_empty());
        changes.with_reply(()).0
    }
}

impl Controller {
    /// Elects leaders for partitions without one, among the replicas that are in sync.
    ///
    /// # Errors
    /// The quorum could not commit the change.
    pub async fn elect_missing_leaders(&self) -> Result<Decided<()>, Error> {
        self.decide(|image| {
            let mut changes = Changes::new(image, &self.cluster.settings);
            changes.update_leaders_and_isrs(BrokerEvent::None, |partition| partition.leader.is_none());
            Ok(changes.with_reply(()))
        })
        .await
    }

    /// Lets registrations wait while the restore of this controller is not [recorded](Controller::record_copy).
    pub fn set_restoring(&self, is_restoring: bool) {
        self.cluster.is_restoring.store(is_restoring, Ordering::Release);
    }

    /// BrokerRegistration: registers a process of a broker, which is fenced until its heartbeats show that it has applied that.
    pub async fn broker_registration(&self, request: BrokerRegistrationRequest) -> BrokerRegistrationResponse {
        let (id, now) = (BrokerId(request.broker_id.0), self.clock.steady());
        let (backup, mut mismatch) = (json::decode(&request.unknown_tagged_fields, BACKUP_TAG), None);
        let decided = self.answer(|image| {
            registration::check_bounds(&request)?;
            if self.cluster.is_restoring.load(Ordering::Acquire) {
                return Err(RequestError::not_controller());
            }
            mismatch = backup.and_then(|backup| image.backup_mismatch(&backup));
            if let Some(reason) = mismatch.clone() {
                return Err(RequestError::new(ErrorCode::InvalidRegistration, reason));
            }
            let sessions = self.sessions(image);
            registration::check_move(image, &request, |broker| sessions.has_heartbeat(broker))?;
            let is_live = |broker: &_| sessions.is_live(broker, now);
            let (mut records, epoch) = registration::decide_broker(image, &self.cluster.settings, &request, is_live)?;
            // With many partitions, the skip can take so long that the broker repeats its request.
            let is_repeated = image.brokers.get(&id).is_some_and(|known| known.incarnation == request.incarnation_id);
            if request.unknown_tagged_fields.contains_key(&BACKUP_TAG) && !is_repeated {
                let mut registered = image.clone();
                registered.apply(now, &records).expect("the records were decided on this image");
                let mut restored = self.cluster.restored.lock();
                let is_registered = |id: &BrokerId, epoch: &mut BrokerEpoch| {
                    image.brokers.get(id).is_some_and(|broker| broker.epoch >= *epoch)
                };
                // A decision can fail to commit.
                restored.retain(is_registered);
                let has_skipped = |id: &BrokerId| restored.contains_key(id);
                let count = LeaderEpoch::skipped_after_restore(self.clock.now());
                records.extend(registration::skip_used_epochs(&registered, id, has_skipped, count));
                restored.entry(id).or_insert(epoch);
            }
            records.extend(backup.and_then(|backup| image.note_restore(backup)));
            Ok((records, epoch))
        });
        match decided.await {
            Ok(Decided { reply: BrokerEpoch(epoch), end }) => {
                self.cluster.sessions.lock().register(id, BrokerEpoch(epoch), Offset(end.0 - 1));
                self.cluster.duplicates.lock().end();
                info!(broker = %id, broker_epoch = epoch, "registered broker");
                BrokerRegistrationResponse::default().with_broker_epoch(epoch)
            }
            Err(error) => {
                let is_duplicate = error.code == ErrorCode::DuplicateBrokerRegistration;
                let is_repeated = is_duplicate && !self.cluster.duplicates.lock().is_new(&id);
                // Brokers retry during an election.
                if error.code != ErrorCode::NotController && !is_repeated {
                    info!(broker = %id, error = %error, "rejected the registration of a broker");
                }
                BrokerRegistrationResponse::default()
                    .with_error_code(error.code.code())
                    .with_broker_epoch(-1)
                    .with_unknown_tagged_fields(
                        mismatch.iter().map(|reason| (BACKUP_TAG, json::encode(reason))).collect(),
                    )
            }
        }
    }

    /// BrokerHeartbeat: extends the session of a broker, and unfences it, fences it or lets it stop.
    pub async fn broker_heartbeat(&self, request: BrokerHeartbeatRequest) -> BrokerHeartbeatResponse {
        let id = BrokerId(request.broker_id.0);
        let image = self.image();
        if self.is_active() && heartbeat::check_epoch(&image, id, request.broker_epoch).is_ok() {
            // This must not wait for other decisions, or the session could end meanwhile.
            self.sessions(&image).touch(&image, id, Offset(request.current_metadata_offset), self.clock.steady());
        }
        let decided = self.answer(|image| {
            heartbeat::decide(image, &self.cluster.settings, &request, |broker| {
                let mut sessions = self.sessions(image);
                let registered_at = sessions.registered_at(image, broker);
                let is_shutdown_applied = broker.in_controlled_shutdown && {
                    let shutdown_at = sessions.shutdown_at(image, broker);
                    sessions.lowest_applied(image).is_none_or(|applied| shutdown_at <= applied)
                };
                MetadataProgress { registered_at, is_shutdown_applied }
            })
        });
        match decided.await {
            Ok(Decided { reply: HeartbeatReply { is_caught_up, state, begins_shutdown }, end }) => {
                if begins_shutdown {
                    self.cluster.sessions.lock().begin_shutdown(id, Offset(end.0 - 1));
                }
                if state == BrokerState::ShutdownNow {
                    self.cluster.sessions.lock().end(id);
                }
                let mut fields = IsrExit::confirmation(&request.unknown_tagged_fields);
                let time = json::decode(&request.unknown_tagged_fields, CLOCKS_TAG);
                let clocks = time.and_then(|time| self.cluster.clocks.lock().exchange(&image, &self.clock, (id, time)));
                fields.extend(clocks.map(|clocks| (CLOCKS_TAG, json::encode(&clocks))));
                BrokerHeartbeatResponse::default()
                    .with_is_caught_up(is_caught_up)
                    .with_is_fenced(matches!(state, BrokerState::Fenced | BrokerState::ShutdownNow))
                    .with_should_shut_down(state == BrokerState::ShutdownNow)
                    .with_unknown_tagged_fields(fields)
            }
            Err(error) => BrokerHeartbeatResponse::default().with_error_code(error.code.code()),
        }
    }

    /// AlterPartition: changes the ISRs of partitions that the sender leads, or reports the state of its replicas.
    pub async fn alter_partition(&self, request: AlterPartitionRequest) -> AlterPartitionResponse {
        if let Some(logs) = request.unknown_tagged_fields.get(&REPLICA_LOGS_TAG) {
            return match self.compare_logs(&request, logs).await {
                Ok(field) => AlterPartitionResponse::default().with_unknown_tagged_field(REPLICA_LOGS_TAG, field),
                Err(error) => AlterPartitionResponse::default().with_error_code(error.code.code()),
            };
        }
        let settings = &self.cluster.settings;
        if let Some(copies) = json::decode::<Vec<_>>(&request.unknown_tagged_fields, COPIES_TAG) {
            return self.answer_report(&request, |image, id| copies::decide(image, settings, id, &copies)).await;
        }
        if let Some(synced) = json::decode::<Vec<_>>(&request.unknown_tagged_fields, SYNCED_REPLICAS_TAG) {
            return self
                .answer_report(&request, |image, id| reassignment::decide_synced(image, settings, id, &synced))
                .await;
        }
        match self.answer(|image| isr::decide(image, settings, &request)).await {
            Ok(decided) => AlterPartitionResponse::default().with_topics(decided.reply),
            Err(error) => AlterPartitionResponse::default().with_error_code(error.code.code()),
        }
    }

    /// AssignReplicasToDirs: stores in which directories a broker keeps its replicas.
    pub async fn assign_replicas_to_dirs(&self, request: AssignReplicasToDirsRequest) -> AssignReplicasToDirsResponse {
        match self.answer(|image| directories::decide(image, &self.cluster.settings, &request)).await {
            Ok(decided) => AssignReplicasToDirsResponse::default().with_directories(decided.reply),
            Err(error) => AssignReplicasToDirsResponse::default().with_error_code(error.code.code()),
        }
    }

    /// AllocateProducerIds: allocates a block of producer ids to a broker.
    pub async fn allocate_producer_ids_for(&self, request: AllocateProducerIdsRequest) -> AllocateProducerIdsResponse {
        let decided = self.answer(|image| {
            let broker = heartbeat::check_epoch(image, BrokerId(request.broker_id.0), request.broker_epoch)?;
            Ok(broker::decide_producer_ids(image, broker.id)?)
        });
        match decided.await {
            Ok(Decided { reply: ids, .. }) => AllocateProducerIdsResponse::default()
                .with_producer_id_start(messages::ProducerId(ids.start))
                .with_producer_id_len(i32::try_from(ids.end - ids.start).expect("a block has 1000 ids")),
            Err(error) => AllocateProducerIdsResponse::default().with_error_code(error.code.code()),
        }
    }

    /// UnregisterBroker: removes a broker from the cluster.
    pub async fn unregister_broker(&self, request: UnregisterBrokerRequest) -> UnregisterBrokerResponse {
        let id = BrokerId(request.broker_id.0);
        match self.answer(|image| registration::decide_removal(image, &self.cluster.settings, id)).await {
            Ok(_) => UnregisterBrokerResponse::default().with_error_message(None),
            Err(error) => UnregisterBrokerResponse::default()
                .with_error_code(error.code.code())
                .with_error_message(error.message()),
        }
    }

    /// UnregisterController: removes the registration of a former controller.
    pub async fn unregister_controller(&self, request: UnregisterControllerRequest) -> UnregisterControllerResponse {
        let id = BrokerId(request.controller_id);
        let is_voter = || self.quorum.members().iter().any(|member| member.id == id && member.is_voter);
        match self.answer(|image| registration::decide_controller_removal(image, id, is_voter())).await {
            Ok(_) => UnregisterControllerResponse::default().with_error_message(None),
            Err(error) => UnregisterControllerResponse::default()
                .with_error_code(error.code.code())
                .with_error_message(error.message()),
        }
    }

    /// ElectLeaders: elects preferred leaders, or any leaders for partitions without one.
    pub async fn elect_leaders(&self, request: ElectLeadersRequest) -> ElectLeadersResponse {
        let accepted =
            request.unknown_tagged_fields.get(&ACCEPTED_LOGS_TAG).and_then(|field| ReplicaLog::decode(field));
        let decided = self.answer_user(|image| {
            let logs = accepted.clone().unwrap_or_else(|| self.cluster.reported_logs.lock().current(image));
            elections::decide(image, &self.cluster.settings, &request, &logs)
        });
        match decided.await {
            Ok(decided) => ElectLeadersResponse::default()
                .with_unknown_tagged_fields(accepted.iter().map(|_| (ACCEPTED_LOGS_TAG, Bytes::new())).collect())
                .with_replica_election_results(decided.reply),
            Err(error) => ElectLeadersResponse::default()
                .with_error_code(error.code.code())
                .with_replica_election_results(elections::refuse_all(&request, &error)),
        }
    }

    /// AlterPartitionReassignments: moves partitions to other brokers, or cancels that.
    pub async fn alter_partition_reassignments(
        &self,
        request: AlterPartitionReassignmentsRequest,
    ) -> AlterPartitionReassignmentsResponse {
        let response = AlterPartitionReassignmentsResponse::default()
            .with_allow_replication_factor_change(request.allow_replication_factor_change)
            .with_error_message(None);
        match self.answer_user(|image| Ok(reassignment::decide(image, &self.cluster.settings, &request))).await {
            Ok(decided) => response.with_responses(decided.reply),
            Err(error) => response.with_error_code(error.code.code()).with_error_message(error.message()),
        }
    }

    /// ListPartitionReassignments: returns the reassignments in progress.
    pub async fn list_partition_reassignments(
        &self,
        request: ListPartitionReassignmentsRequest,
    ) -> ListPartitionReassignmentsResponse {
        let response = ListPartitionReassignmentsResponse::default().with_error_message(None);
        match self.answer(|image| Ok((Vec::new(), reassignment::list(image, &request)))).await {
            Ok(decided) => response.with_topics(decided.reply),
            Err(error) => response.with_error_code(error.code.code()).with_error_message(error.message()),
        }
    }

    /// ControllerRegistration: stores the endpoints and features of a controller.
    pub async fn controller_registration(
        &self,
        request: ControllerRegistrationRequest,
    ) -> ControllerRegistrationResponse {
        match self.answer(|image| registration::decide_controller(image, &request)).await {
            Ok(_) => ControllerRegistrationResponse::default().with_error_message(None),
            Err(error) => ControllerRegistrationResponse::default()
                .with_error_code(error.code.code())
                .with_error_message(error.message()),
        }
    }

    /// As [`answer`](Controller::answer), for a report that a broker has sent in its current epoch.
    async fn answer_report(
        &self,
        request: &AlterPartitionRequest,
        decide: impl Fn(&ClusterImage, BrokerId) -> Decision<()>,
    ) -> AlterPartitionResponse {
        let decided = self.answer(|image| {
            let broker = heartbeat::check_epoch(image, BrokerId(request.broker_id.0), request.broker_epoch)?;
            Ok(decide(image, broker.id))
        });
        AlterPartitionResponse::default().with_error_code(decided.await.map_or_else(|error| error.code.code(), |_| 0))
    }

    /// As [`answer`](Controller::answer), within the limits for a user's request.
    async fn answer_user<T>(
        &self,
        mut decide: impl FnMut(&ClusterImage) -> Result<Decision<T>, RequestError>,
    ) -> Result<Decided<T>, RequestError> {
        self.answer(|image| Ok(limits::check_size(image, decide(image)?)?)).await
    }

    /// Decides a request as the active controller, and commits the records.
    async fn answer<T>(
        &self,
        mut decide: impl FnMut(&ClusterImage) -> Result<Decision<T>, RequestError>,
    ) -> Result<Decided<T>, RequestError> {
        if !self.is_active() {
            return Err(RequestError::not_controller());
        }
        let decided = self.decide(|image| match decide(image) {
            Ok((records, reply)) => Ok((records, Ok(reply))),
            Err(error) => Ok((Vec::new(), Err(error))),
        });
        let Decided { reply, end } = decided.await?;
        Ok(Decided { reply: reply?, end })
    }

    /// Whether this node leads the metadata quorum, and the log has its first records.
    pub fn is_active(&self) -> bool {
        self.quorum.is_active() && !self.image().features.is_empty()
    }

    /// The sessions of the brokers in this image.
    fn sessions(&self, image: &ClusterImage) -> parking_lot::MutexGuard<'_, Sessions> {
        let mut sessions = self.cluster.sessions.lock();
        sessions.activate(image, self.clock.steady(), self.quorum.previous_leader());
        sessions
    }
}
