//! Follows the controllers' metadata log as an observer. The responses also name the active controller.
//!
//! Invariants:
//! * it fetches from the active controller. Without one, it tries all known addresses: each controller names the current leader;
//! * if the controllers have deleted the log at its position, it loads a snapshot and starts a new image;
//! * it publishes nothing from controllers whose log lacks metadata that this broker has applied, in this process or the previous one;
//! * it takes neither metadata nor a leader from a cluster that was founded separately with the same ID;
//! * an [`ObserverError`] stops the broker; unavailable controllers do not.
//!
//! Source: `KafkaRaftClient` (KIP-595, KIP-630), `MetadataLoader`.

mod error;
mod snapshot;

use super::active_controller::ActiveController;
use super::controllers::{ControllerChannel, describe_controllers};
use super::log_reader::LogReader;
use super::tail::Tail;
use super::{StoredLog, join_errors};
use crate::client::{Connection, Error, Settings, address, check};
use crate::metadata::{ClusterImage, Published, Replay};
use crate::runtime::RepeatedErrors;
use crate::runtime::logging::{debug, error, info, warn};
use crate::types::{BrokerId, LeaderEpoch, Offset, OffsetAndEpoch, TimestampMs};
use crate::wire::{ErrorCode, founding};
use error::{FetchFailure, ObserverError};
use kafka_protocol::messages::fetch_response::{NodeEndpoint, PartitionData};
use std::collections::HashSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

/// How long to wait for a response before trying another controller (`controller.quorum.fetch.timeout.ms`).
const FETCH_TIMEOUT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(20);
/// The pause after all known controllers were tried.
const ROUND_PAUSE: Duration = Duration::from_millis(200);
/// For this time after the loss of the active controller, rounds follow each other without that pause.
const ELECTION_TIME: Duration = Duration::from_secs(1);
/// A leader that is cut off from the other controllers resigns sooner than this (`KafkaRaftClient`: after 1.5 ×
/// `controller.quorum.fetch.timeout.ms`).
const RESIGNS_WITHIN: Duration = Duration::from_secs(10);

/// The state of the observer.
pub(super) struct Observer {
    identity: LogReader,
    /// Addresses to try while no controller is known to be active: those of the configuration, then those that controllers reported.
    addresses: Vec<String>,
    settings: Settings,
    controllers: Arc<ControllerChannel>,
    published: Arc<Published>,
    /// The offset of the last applied record.
    applied: watch::Sender<Offset>,
    /// The highest leader epoch seen so far.
    epoch: i32,
    /// Since when a controller has claimed to lead with an older epoch.
    outdated_since: Option<Instant>,
    /// The position that the controllers' log must contain before any of it is read: the one that the previous process has applied.
    required: Option<OffsetAndEpoch>,
    replay: Replay,
    stored: StoredLog,
    tail: Tail,
    high_watermark: i64,
    repeated_errors: RepeatedErrors,
}

impl Observer {
    /// `applied` is the position of the previous process, for the case that the stored log is empty.
    pub(super) fn new(
        (identity, applied): (LogReader, Option<OffsetAndEpoch>),
        bootstrap: Vec<String>,
        settings: Settings,
        controllers: Arc<ControllerChannel>,
        published: Arc<Published>,
        (stored, replay): (StoredLog, Replay),
    ) -> Observer {
        let end = stored.end();
        // The controllers must have everything that is stored here.
        let required = if end.offset > Offset::ZERO { Some(end) } else { applied };
        Observer {
            addresses: bootstrap,
            settings: Settings { timeout: FETCH_TIMEOUT, ..settings },
            controllers,
            published,
            applied: watch::Sender::new(Offset(-1)),
            epoch: required.map_or(0, |required| required.epoch.0.max(0)),
            outdated_since: None,
            required,
            identity,
            replay,
            stored,
            tail: Tail::after(end),
            high_watermark: -1,
            repeated_errors: RepeatedErrors::default(),
        }
    }

    /// The offset of the last committed record that was applied; −1 before the first.
    pub(super) fn applied(&self) -> watch::Receiver<Offset> {
        self.applied.subscribe()
    }

    /// Follows the metadata log until that is no longer possible.
    pub(super) async fn run(mut self) -> ObserverError {
        let mut next = 0;
        let mut silent = None;
        let mut lost_at = None;
        let mut brokers = HashSet::new();
        let mut namesakes = HashSet::new();
        loop {
            let active = self.controllers.active();
            let address = match &active {
                Some(active) => active.address.clone(),
                None => {
                    next += 1;
                    // Other controllers learn of the new leader before the one that has just stopped responding.
                    next += usize::from(silent.take().as_ref() == Some(&self.addresses[next % self.addresses.len()]));
                    self.addresses[next % self.addresses.len()].clone()
                }
            };
            let followed = self.follow(&address).await;
            if followed.is_ok() {
                namesakes.remove(&address);
            }
            match followed {
                Ok(()) => continue,
                Err(FetchFailure::Fatal(why)) => return why,
                Err(FetchFailure::NotController) => {
                    brokers.insert(address);
                    if self.addresses.iter().all(|address| brokers.contains(address)) {
                        return ObserverError::NoController(join_errors::only_brokers_error(&self.addresses));
                    }
                }
                Err(FetchFailure::OtherFounding) => {
                    if namesakes.insert(address.clone()) {
                        error!(
                            peer = address,
                            "a controller belongs to a second cluster with the same ID; not following it. Run `klamm cluster health`"
                        );
                    }
                    if self.addresses.iter().all(|address| namesakes.contains(address)) {
                        let controllers = self.addresses.join(",");
                        let applied = self.tail.end();
                        let found = "they have founded a second cluster with the same ID".into();
                        return ObserverError::OlderLog { controllers, applied, found };
                    }
                    self.controllers.set_active(None);
                }
                Err(FetchFailure::Unavailable(error)) => {
                    // After the loss of an active controller, errors of the others are expected until the next election.
                    let is_new = (active.is_some() || self.high_watermark < 0) && self.repeated_errors.is_new(&error);
                    match active {
                        Some(_) if is_new => {
                            // It may have stopped on purpose. The heartbeats warn if no other one follows.
                            info!(%error, "active controller unavailable; looking for the new one")
                        }
                        None if is_new => {
                            warn!(%error, "no active controller found; retrying. {}", join_errors::CLOSED_LISTENER)
                        }
                        Some(_) | None => debug!(%error, "controller unavailable"),
                    }
                    if self.controllers.active() == active {
                        self.controllers.set_active(None);
                    }
                    silent = Some(address);
                }
            }
            if active.is_some() {
                lost_at = Some(Instant::now());
            }
            let is_electing = lost_at.is_some_and(|time| time.elapsed() < ELECTION_TIME);
            let is_round = active.is_none() && !is_electing && next.is_multiple_of(self.addresses.len());
            sleep(if is_round { ROUND_PAUSE } else { RETRY_PAUSE }).await;
        }
    }

    /// Fetches from one controller until another one becomes active, or none is.
    async fn follow(&mut self, address: &str) -> Result<(), FetchFailure> {
        let mut connection = self.controllers.unless_silent(address, Connection::open(address, &self.settings)).await?;
        connection.use_topic_ids();
        let mut voters_before = None;
        loop {
            self.fetch(&mut connection).await?;
            match self.controllers.active() {
                Some(active) if active.address == address => {
                    // The quorum may change while this controller leads it.
                    let voters = Some(self.replay.voters().to_vec());
                    if voters != voters_before {
                        self.add_other_controllers(&mut connection).await?;
                        voters_before = voters;
                    }
                }
                Some(_) => return Ok(()),
                None => {
                    let reason = "it reports no active controller".into();
                    return Err(Error::Unreachable { address: address.into(), reason }.into());
                }
            }
        }
    }

    /// Adds the addresses of the other controllers, one of which will be the next leader.
    async fn add_other_controllers(&mut self, connection: &mut Connection) -> Result<(), Error> {
        for controller in describe_controllers(connection).await?.brokers {
            let address = address(&controller.host, controller.port);
            if !self.addresses.contains(&address) {
                self.addresses.push(address);
            }
        }
        Ok(())
    }

    async fn fetch(&mut self, connection: &mut Connection) -> Result<(), FetchFailure> {
        // If the controllers lack what the previous process has applied, their response to a fetch from that position shows it.
        let from = self.required.filter(|required| required.epoch != LeaderEpoch::NONE).unwrap_or(self.tail.end());
        let address = connection.address().to_owned();
        let response = self.identity.fetch(connection, from, (self.epoch, self.high_watermark));
        let response = self.controllers.unless_silent(&address, response).await?;
        if response.error_code == ErrorCode::InconsistentClusterId.code() {
            let controllers = self.addresses.join(",");
            let cluster_id = self.identity.cluster_id.clone();
            return Err(FetchFailure::Fatal(ObserverError::OtherCluster { controllers, cluster_id }));
        }
        check_log(response.error_code)?;
        if let Some(founded_at) = founding::decode_founded_at(&response.unknown_tagged_fields) {
            self.check_founding(founded_at).await?;
        }
        let partition = response.responses.into_iter().next().and_then(|topic| topic.partitions.into_iter().next());
        let Some(partition) = partition else {
            let reason = "the metadata log is missing".into();
            return Err(Error::Unreadable { address, reason }.into());
        };
        if partition.error_code == ErrorCode::UnknownTopicId.code() {
            return Err(FetchFailure::NotController);
        }
        if partition.current_leader.leader_id.0 == self.identity.node_id.0 {
            return Err(FetchFailure::Fatal(ObserverError::ControllerId(self.identity.node_id)));
        }
        self.check_leader_epoch(&partition, &response.node_endpoints, connection.address())?;
        let epoch_before = self.epoch;
        self.update_leader(&partition, &response.node_endpoints);
        if partition.error_code != 0 {
            let is_active = self.controllers.active().is_some_and(|active| active.address == connection.address());
            // An error of the active controller itself: reconnect.
            if is_active && self.epoch == epoch_before {
                check_log(partition.error_code)?;
            }
            return Ok(());
        }
        if let Some(required) = self.required {
            return self.check_log_end(required, &partition).await;
        }
        if partition.snapshot_id.end_offset >= 0 {
            return self.load_snapshot(connection, &partition.snapshot_id).await;
        }
        if partition.diverging_epoch.end_offset >= 0 {
            let epoch = partition.diverging_epoch.epoch;
            let offset = partition.diverging_epoch.end_offset;
            let shared = OffsetAndEpoch { offset: Offset(offset), epoch: LeaderEpoch(epoch) };
            if !self.tail.truncate(shared) {
                return Err(self.older_log(self.tail.end(), format!("their epoch {epoch} ends at offset {offset}")));
            }
            info!(%offset, leader_epoch = epoch, "discarded uncommitted metadata that the new active controller does not have");
            return Ok(());
        }
        self.tail.append(partition.records.unwrap_or_default())?;
        self.high_watermark = self.high_watermark.max(partition.high_watermark);
        self.repeated_errors.end();
        let batches = self.tail.commit(Offset(self.high_watermark));
        if batches.is_empty() {
            return self.publish(None);
        }
        batches.iter().try_for_each(|batch| self.replay.batches(batch))?;
        let changed = self.replay.changed_image();
        self.stored.append(batches, &self.replay, changed.is_some()).await;
        self.publish(changed)
    }

    /// Checks that the metadata so far comes from the cluster that was founded at this time. Epochs and offsets cannot show that.
    async fn check_founding(&self, founded_at: TimestampMs) -> Result<(), FetchFailure> {
        let known = self.stored.founded_at();
        let last_record = self.replay.last_time();
        if known == Some(founded_at) {
            return Ok(());
        }
        // Earlier versions do not store the time, but no record is older than its cluster.
        if last_record > TimestampMs(0) && (known.is_some() || last_record < founded_at) {
            return Err(FetchFailure::OtherFounding);
        }
        self.stored.save_founded_at(founded_at).await;
        Ok(())
    }

    /// Checks that the controllers have everything that the previous process has applied. Afterwards the log is read from where the stored
    /// one ends.
    async fn check_log_end(&mut self, required: OffsetAndEpoch, partition: &PartitionData) -> Result<(), FetchFailure> {
        let end = partition.high_watermark;
        let diverging = &partition.diverging_epoch;
        if diverging.end_offset >= 0 {
            let found = format!("their epoch {} ends at offset {}", diverging.epoch, diverging.end_offset);
            return Err(self.older_log(required, found));
        }
        if end < 0 {
            // A new leader has no high watermark yet.
            sleep(RETRY_PAUSE).await;
            return Ok(());
        }
        if end < required.offset.0 {
            return Err(self.older_log(required, format!("their log ends at offset {end}")));
        }
        self.required = None;
        if self.tail.committed().offset > Offset::ZERO { self.publish(None) } else { Ok(()) }
    }

    /// Rejects a leader with an older epoch, because epochs only grow. Such a leader was cut off from the other controllers and resigns
    /// soon, or all controllers have returned to an older log.
    fn check_leader_epoch(
        &mut self,
        partition: &PartitionData,
        endpoints: &[NodeEndpoint],
        fetched_from: &str,
    ) -> Result<(), FetchFailure> {
        let leader = &partition.current_leader;
        if leader.leader_epoch >= self.epoch {
            self.outdated_since = None;
            return Ok(());
        }
        let Some(endpoint) = endpoints.iter().find(|endpoint| endpoint.node_id == leader.leader_id) else {
            return Ok(());
        };
        let address = address(&endpoint.host, endpoint.port);
        if address == fetched_from {
            let since = *self.outdated_since.get_or_insert_with(Instant::now);
            if since.elapsed() > RESIGNS_WITHIN {
                let applied = self.required.unwrap_or(self.tail.end());
                return Err(self.older_log(applied, format!("their epoch is {}", leader.leader_epoch)));
            }
        } else if !self.addresses.contains(&address) {
            // Only the leader itself can confirm that it leads.
            self.addresses.push(address);
        }
        Ok(())
    }

    fn older_log(&self, applied: OffsetAndEpoch, found: String) -> FetchFailure {
        FetchFailure::Fatal(ObserverError::OlderLog { controllers: self.addresses.join(","), applied, found })
    }

    /// Updates the active controller. A response names it after an election, or if it comes from another controller.
    fn update_leader(&mut self, partition: &PartitionData, endpoints: &[NodeEndpoint]) {
        let leader = &partition.current_leader;
        let known = self.controllers.active();
        if leader.leader_epoch < self.epoch {
            return;
        }
        let endpoint = endpoints.iter().find(|endpoint| endpoint.node_id == leader.leader_id);
        let active = endpoint.map(|endpoint| ActiveController {
            id: BrokerId(leader.leader_id.0),
            epoch: leader.leader_epoch,
            address: address(&endpoint.host, endpoint.port),
        });
        self.epoch = leader.leader_epoch;
        if active != known {
            if let Some(ActiveController { id, epoch, address }) = &active {
                info!(controller = %id, leader_epoch = epoch, peer = address, "found the active controller");
            }
            self.controllers.set_active(active);
        }
    }

    fn reset(&mut self, after: OffsetAndEpoch) {
        self.replay = Replay::new(self.identity.cluster_id.clone());
        self.tail = Tail::after(after);
    }

    fn publish(&mut self, changed: Option<ClusterImage>) -> Result<(), FetchFailure> {
        if self.replay.has_controller(self.identity.node_id) {
            return Err(FetchFailure::Fatal(ObserverError::ControllerId(self.identity.node_id)));
        }
        self.published.publish_log_state(&self.replay);
        if let Some(image) = changed {
            self.published.publish(Arc::new(image));
        }
        let applied = self.tail.committed().offset.plus(-1);
        self.applied.send_if_modified(|known| std::mem::replace(known, applied) != applied);
        Ok(())
    }
}

/// Checks the error code of a fetch from the metadata log.
fn check_log(code: i16) -> Result<(), Error> {
    let what = if code == ErrorCode::ClusterAuthorizationFailed.code() {
        "metadata log (this broker's user needs ClusterAction on the cluster, or must be in the controllers' super.users)"
    } else {
        "metadata log"
    };
    check(code, None, what)
}
