//! Membership in a cluster with Apache Kafka's KRaft controllers: the broker follows their metadata log, registers with them and sends
//! them the requests that only controllers can handle.
//!
//! Invariants:
//! * the published image has the same form as the one that `kraft::quorum` publishes for a single broker, so that its readers need not
//!   distinguish them;
//! * only this module follows Kafka's metadata log;
//! * without controllers, the broker continues to serve with the metadata that it has, also after a restart. It then takes records
//!   only for partitions without other replicas.
//!
//! `broker` joins the cluster; handlers and coordinators send requests to controllers and other brokers.
//!
//! Source: KIP-500, KIP-595, KIP-631; `BrokerServer`, `NodeToControllerChannelManager`.

mod active_controller;
mod controllers;
mod decisions;
mod disk_report;
mod heartbeats;
mod join_errors;
mod lifecycle;
mod log_reader;
mod observer;
mod own_controller;
mod peers;
mod registration;
mod stored_log;
mod tail;

pub use active_controller::ActiveController;
pub use controllers::{ControllerUnavailable, describe_controllers};
pub use decisions::Requester;
pub use disk_report::{DiskReport, IsrExit};
pub use join_errors::{CLOSED_LISTENER, only_brokers_error, unsupported_features_error};
pub use lifecycle::BrokerState;
pub use log_reader::LogReader;
pub use own_controller::OwnController;
pub use stored_log::StoredLog;

use crate::client::{Connections, Settings};
use crate::metadata::{ClusterImage, Endpoint, Published, Replay};
use crate::runtime::Watched;
use crate::runtime::logging::warn;
use crate::storage::Registration;
use crate::types::{BackupStamp, BrokerEpoch, BrokerId, ClusterId, Offset, OffsetAndEpoch};
use crate::wire::replica_logs::{RetainedRecords, RetainedTopics};
use controllers::ControllerChannel;
use lifecycle::{DesiredState, Lifecycle};
use observer::Observer;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::task::AbortHandle;
use tokio::time::{Instant, timeout};
use uuid::Uuid;

/// How long to wait until a controller has handled a request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a controlled shutdown may take (`BrokerServer.shutdown`).
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(300);
/// How long a broker waits for controllers before it serves with the metadata that it has stored.
const SERVE_ALONE_AFTER: Duration = Duration::from_secs(5);
/// How late the response to a heartbeat may be.
const HEARTBEAT_GRACE: Duration = Duration::from_secs(1);

/// The identity of a broker, and how it reaches its cluster.
#[derive(Clone, Debug)]
pub struct MembershipConfig {
    /// The broker's clock, which heartbeats compare with those of other nodes.
    pub clock: crate::runtime::Clock,
    /// Its node id.
    pub node_id: BrokerId,
    /// The id of the cluster.
    pub cluster_id: ClusterId,
    /// The permanent id of its data directory (KIP-858).
    pub directory_id: Uuid,
    /// A random id of this process.
    pub incarnation: Uuid,
    /// A position that the previous process has reached in the metadata log. It applies if no copy of that log is stored.
    pub applied: Option<OffsetAndEpoch>,
    /// Whether the logs may lack records that the previous process had written, because the machine has failed or files were changed.
    pub may_lack_records: bool,
    /// The broker epoch of the previous process after a clean shutdown, which means that no acknowledged record is missing (KIP-966).
    pub previous_epoch: Option<BrokerEpoch>,
    /// The previous process, if it has crashed and its files are the originals.
    pub crashed: Option<Registration>,
    /// Whether it starts from a backup or another copy.
    pub is_copy: bool,
    /// The backup from which it starts.
    pub backup: Option<BackupStamp>,
    /// The addresses for clients and other brokers.
    pub endpoints: Vec<Endpoint>,
    /// The name of the listener for connections between brokers.
    pub listener: String,
    /// Whether the file system of its data directory ignores upper and lower case.
    pub ignores_case: bool,
    /// Whether the broker has `url` in `[tier]`.
    pub has_bucket: bool,
    /// Whether it checks the contracts of topics.
    pub checks_contracts: bool,
    /// Whether it probes its links to other brokers.
    pub probes_links: bool,
    /// The boot id of its machine, if that is known.
    pub boot_id: Option<String>,
    /// Its rack.
    pub rack: Option<String>,
    /// The addresses of controllers, as HOST:PORT. At least one, unless a controller is in this process.
    pub controllers: Vec<String>,
    /// The settings for connections to controllers.
    pub to_controllers: Settings,
    /// The settings for connections to other brokers.
    pub to_brokers: Settings,
    /// `broker.heartbeat.interval.ms`.
    pub heartbeat_interval: Duration,
}

/// The broker's membership in its cluster. Clones share it; it ends when the last one is dropped.
#[derive(Clone, Debug)]
pub struct ClusterMembership(Arc<Inner>);

#[derive(Debug)]
struct Inner {
    membership: Arc<MembershipConfig>,
    published: Arc<Published>,
    controllers: Arc<ControllerChannel>,
    brokers: Connections,
    request_permits: peers::RequestPermits,
    applied: watch::Receiver<Offset>,
    desired_state: watch::Sender<DesiredState>,
    state: watch::Receiver<BrokerState>,
    epoch: watch::Receiver<Option<BrokerEpoch>>,
    /// When a controller last accepted a heartbeat.
    contact: watch::Receiver<Option<Instant>>,
    disk: watch::Sender<DiskReport>,
    failure: watch::Sender<Option<String>>,
    tasks: [AbortHandle; 2],
}

/// Where a broker gets the cluster's metadata.
pub enum MetadataSource {
    /// From other nodes. The broker continues after the part of the log that it has stored.
    Controllers(StoredLog, Box<Replay>),
    /// From the controller in the same process, which has the log.
    OwnController(OwnController),
}

/// A broker that follows the metadata.
struct Following {
    published: Arc<Published>,
    controllers: Arc<ControllerChannel>,
    applied: watch::Receiver<Offset>,
    task: AbortHandle,
}

impl MetadataSource {
    fn follow(self, membership: &MembershipConfig, failure: &watch::Sender<Option<String>>) -> Following {
        let to_controllers = membership.to_controllers.clone();
        let (stored, replay) = match self {
            MetadataSource::Controllers(stored, replay) => (stored, replay),
            MetadataSource::OwnController(own) => {
                let (published, (applied, task)) = (own.published.clone(), own.follow());
                let controllers = ControllerChannel::to_own_controller(to_controllers, own);
                return Following { published, controllers, applied, task };
            }
        };
        let published = Arc::new(Published::new(Arc::new(replay.image().clone())));
        published.publish_log_state(&replay);
        let controllers = ControllerChannel::new(to_controllers.clone());
        let identity = LogReader {
            node_id: membership.node_id,
            cluster_id: membership.cluster_id.clone(),
            directory_id: membership.directory_id,
        };
        let observer = Observer::new(
            (identity, membership.applied),
            membership.controllers.clone(),
            to_controllers,
            controllers.clone(),
            published.clone(),
            (stored, *replay),
        );
        let applied = observer.applied();
        let failure = failure.clone();
        let task = crate::runtime::spawn(async move {
            let why = observer.run().await.to_string();
            fail(&failure, why);
        });
        Following { published, controllers, applied, task: task.abort_handle() }
    }
}

impl ClusterMembership {
    /// Reads the metadata of the cluster and registers with its controllers. Returns when both are done. The broker then remains fenced
    /// until [`serve`](ClusterMembership::serve).
    ///
    /// # Errors
    /// Why the broker cannot join, with a hint. Unavailable controllers are no error: the broker waits for them, or serves without them if
    /// it knows its partitions.
    pub async fn join(membership: MembershipConfig, source: MetadataSource) -> Result<ClusterMembership, String> {
        let membership = Arc::new(membership);
        let failure = watch::Sender::new(None);
        let desired_state = watch::Sender::new(DesiredState::Fenced);
        let Following { published, controllers, applied, task } = source.follow(&membership, &failure);
        let state = watch::Sender::new(BrokerState::Unknown);
        let epoch = watch::Sender::new(None);
        let seen_state = state.subscribe();
        let seen_epoch = epoch.subscribe();
        let (contact, seen_contact) = watch::channel(None);
        let disk = watch::Sender::new(DiskReport::default());
        let mut lifecycle = Lifecycle {
            membership: membership.clone(),
            controllers: controllers.clone(),
            applied: applied.clone(),
            published: published.clone(),
            desired_state: desired_state.subscribe(),
            disk: disk.subscribe(),
            state,
            epoch,
            contact,
        };
        let mut first = applied.clone();
        let images = published.clone();
        let failed = failure.clone();
        let living = crate::runtime::spawn(async move {
            let is_known = async { first.wait_for(|applied| applied.0 >= 0).await.is_ok() };
            let is_known = match timeout(SERVE_ALONE_AFTER, is_known).await {
                Ok(is_known) => is_known,
                Err(_) => {
                    lifecycle.serve_alone();
                    first.wait_for(|applied| applied.0 >= 0).await.is_ok()
                }
            };
            if !is_known {
                return;
            }
            // The features decide whether the broker can join at all.
            let why = match join_errors::unsupported_features_error(&images.image()) {
                Some(why) => Some(why),
                None => lifecycle.run().await,
            };
            if let Some(why) = why {
                fail(&failed, why);
            }
        });
        let member = ClusterMembership(Arc::new(Inner {
            brokers: Connections::new(membership.to_brokers.clone()),
            request_permits: peers::RequestPermits::default(),
            membership,
            published,
            controllers,
            applied,
            desired_state,
            state: seen_state,
            epoch: seen_epoch,
            contact: seen_contact,
            disk,
            failure,
            tasks: [task, living.abort_handle()],
        }));
        member.wait_for_state(|state| !matches!(state, BrokerState::Unknown | BrokerState::CatchingUp)).await?;
        Ok(member)
    }

    /// Asks the controllers to unfence this broker, and waits until they have.
    ///
    /// # Errors
    /// Why the broker must stop.
    pub async fn serve(&self) -> Result<(), String> {
        self.0.desired_state.send_replace(DesiredState::Unfenced);
        self.wait_for_state(|state| matches!(state, BrokerState::Serving | BrokerState::Alone)).await
    }

    /// Performs a controlled shutdown: the controllers move all leaderships to other brokers. This one must serve until this returns.
    pub async fn leave(&self) {
        let has_directory = self.0.desired_state.send_if_modified(|desired| {
            let is_new = *desired != DesiredState::ShutdownAfterFailure;
            *desired = if is_new { DesiredState::Shutdown } else { *desired };
            is_new
        });
        if self.state() == BrokerState::Alone {
            warn!("no controller is available; stopping without a controlled shutdown");
            return;
        }
        let mut state = self.0.state.clone();
        let is_free = async {
            tokio::select! {
                biased;
                // After a failed directory, the controllers still complete the controlled shutdown.
                _ = self.failed(), if has_directory => false,
                free = state.wait_for(|state| *state == BrokerState::Free) => free.is_ok(),
            }
        };
        if !timeout(SHUTDOWN_TIMEOUT, is_free).await.unwrap_or(false) {
            warn!(
                "controlled shutdown failed; the partitions led by this broker have no leader until its session ends"
            );
        }
    }

    /// Reports the data directory as failed, so that the controllers elect other leaders for all of its partitions. The broker must stop:
    /// the controllers place new partitions even on a broker without a working directory.
    pub fn report_failed_directory(&self, why: String) {
        self.0.desired_state.send_replace(DesiredState::ShutdownAfterFailure);
        fail(&self.0.failure, why);
    }

    /// Changes what the heartbeats say about the disk. A change is sent at once.
    pub fn report_disk(&self, change: impl FnOnce(&mut DiskReport)) {
        self.0.disk.send_if_modified(|report| {
            let before = report.clone();
            change(report);
            *report != before
        });
    }

    /// The time since a controller has accepted a heartbeat; `None` if none has since the start.
    pub fn time_since_heartbeat(&self) -> Option<Duration> {
        self.0.contact.current().map(|at| at.elapsed())
    }

    /// Whether a controller has accepted the last heartbeat that was due.
    pub fn has_contact(&self) -> bool {
        let silence_max = self.membership().heartbeat_interval + HEARTBEAT_GRACE;
        self.time_since_heartbeat().is_some_and(|silence| silence <= silence_max)
    }

    /// Waits until the controllers have registered this process, and returns its epoch.
    pub async fn registered(&self) -> BrokerEpoch {
        let mut state = self.0.state.clone();
        if state.wait_for(|state| *state != BrokerState::Alone).await.is_err() {
            return std::future::pending().await;
        }
        self.epoch()
    }

    async fn wait_for_state(&self, is_wanted: impl Fn(BrokerState) -> bool) -> Result<(), String> {
        let mut state = self.0.state.clone();
        let is_reached = tokio::select! {
            biased;
            why = self.failed() => return Err(why),
            reached = state.wait_for(|state| is_wanted(*state)) => reached.is_ok(),
        };
        if is_reached {
            return self.0.failure.current().map_or(Ok(()), Err);
        }
        // A task that fails closes the channel first, and reports the reason afterwards.
        Err(timeout(SHUTDOWN_TIMEOUT, self.failed()).await.unwrap_or_else(|_| "the heartbeats have ended".into()))
    }

    /// Waits until the broker must stop, and returns the reason.
    pub async fn failed(&self) -> String {
        let mut failure = self.0.failure.subscribe();
        let why = failure.wait_for(Option::is_some).await.expect("`self` holds the sender");
        why.clone().expect("`wait_for` returns a reason")
    }

    /// The newest image of the cluster. Takes no lock.
    pub fn image(&self) -> Arc<ClusterImage> {
        self.0.published.image()
    }

    /// The newest image, and notifications of new ones.
    pub fn published(&self) -> &Published {
        &self.0.published
    }

    /// Subscribes to the images of the cluster.
    pub fn subscribe(&self) -> watch::Receiver<Arc<ClusterImage>> {
        self.0.published.subscribe()
    }

    /// The active controller, if it is known.
    pub fn active_controller(&self) -> Option<ActiveController> {
        self.0.controllers.active()
    }

    /// Subscribes to the active controller.
    pub fn subscribe_controller(&self) -> watch::Receiver<Option<ActiveController>> {
        self.0.controllers.subscribe()
    }

    /// Looks for a successor of the controller at this address, which has stopped responding to pings. `None` withdraws the report.
    pub fn report_silent_controller(&self, address: Option<&str>) {
        self.0.controllers.set_silent(address);
    }

    /// As [`published`](ClusterMembership::published), for another owner.
    pub fn shared_metadata(&self) -> Arc<Published> {
        self.0.published.clone()
    }

    /// The offset after the last applied record of the metadata log.
    pub fn metadata_end(&self) -> Offset {
        Offset(self.0.applied.current().0 + 1)
    }

    /// The state in which the controllers see this broker.
    pub fn state(&self) -> BrokerState {
        self.0.state.current()
    }

    /// The epoch of this registration.
    pub fn epoch(&self) -> BrokerEpoch {
        self.0.epoch.current().expect("`join` returns after the registration")
    }

    /// The epoch with which the next process proves that nothing was lost, if this one stops cleanly. A broker that serves alone only has
    /// the epoch of an earlier process, and passes it on only if it had such a proof itself.
    pub fn epoch_for_next_start(&self) -> Option<BrokerEpoch> {
        if self.state() != BrokerState::Alone {
            return Some(self.epoch());
        }
        let membership = self.membership();
        let image = self.image();
        let registered = image.brokers.get(&membership.node_id)?;
        let all_records = RetainedRecords { incarnation: registered.incarnation, topics: RetainedTopics::All };
        let is_proven =
            membership.previous_epoch == Some(registered.epoch) || membership.retained() == Some(all_records);
        is_proven.then_some(registered.epoch)
    }

    /// The identity of this broker.
    pub fn membership(&self) -> &MembershipConfig {
        &self.0.membership
    }
}

/// Sets the reason to stop, unless there is one already: later failures follow from the first.
fn fail(failure: &watch::Sender<Option<String>>, why: String) {
    failure.send_if_modified(|known| known.is_none() && known.replace(why).is_none());
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.tasks.iter().for_each(AbortHandle::abort);
    }
}
