//! One run of a simulated node: a whole [`Broker`] with both roles, from its start until it stops or is killed.

use super::network::{BROKER_PORT, Backlog, CONTROLLER_PORT};
use crate::Broker;
use crate::client::Router;
use crate::kraft::controller::{Controller, Membership, Mode, NewTopic};
use crate::kraft::quorum::Quorum;
use crate::partition::{Partition, PartitionManager};
use crate::quota::MutationQuota;
use crate::runtime::Clock;
use crate::runtime::simulation::{Freezer, InProcess};
use crate::types::{BrokerId, PartitionIndex, TimestampMs};
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};
use tokio_util::sync::CancellationToken;

pub(super) const TOPIC: &str = "orders";

/// A process, as the network, the clients and the checks see it.
pub(super) struct Process {
    pub(super) id: BrokerId,
    pub(super) clock: Clock,
    /// Ends the process. From then on, it can neither change its disk nor send bytes.
    pub(super) killed: CancellationToken,
    pub(super) freezer: Arc<Freezer>,
    /// By port.
    pub(super) backlogs: BTreeMap<u16, Backlog>,
    /// Set when the metadata log is open.
    pub(super) quorum: OnceLock<Quorum>,
    started: OnceLock<Started>,
}

/// The parts of a broker that has started.
pub(super) struct Started {
    pub(super) controller: Arc<Controller>,
    pub(super) partitions: Arc<PartitionManager>,
    pub(super) router: Router,
    membership: Arc<dyn Membership>,
    /// The broker has closed the connections of its clients.
    pub(super) stopped: CancellationToken,
}

impl Process {
    pub(super) fn new(id: BrokerId, now: TimestampMs) -> Process {
        let clock = Clock::simulated();
        clock.set(now);
        Process {
            id,
            clock,
            freezer: Arc::default(),
            killed: CancellationToken::new(),
            backlogs: [BROKER_PORT, CONTROLLER_PORT].map(|port| (port, Backlog::new())).into(),
            quorum: OnceLock::new(),
            started: OnceLock::new(),
        }
    }

    /// Runs the request of a client. It stops while the process is frozen, and ends with it.
    pub(super) fn spawn(&self, request: impl Future<Output: Send> + Send + 'static) {
        tokio::spawn(InProcess::new(self.killed.clone().run_until_cancelled_owned(request), self.freezer.clone()));
    }

    pub(super) fn kill(&self) {
        self.killed.cancel();
        // Its tasks must run to release the data directory.
        self.freezer.thaw();
    }

    pub(super) fn set_started(&self, broker: &Broker) -> &Started {
        self.started.get_or_init(|| Started {
            controller: broker.controller.clone().unwrap(),
            partitions: broker.partitions.clone(),
            router: broker.services.router.clone(),
            membership: broker.services.membership.clone(),
            stopped: broker.supervisor.stop.clone(),
        })
    }

    pub(super) fn has_started(&self) -> bool {
        self.started.get().is_some()
    }

    /// The broker, while it serves clients.
    pub(super) fn serving(&self) -> Option<&Started> {
        self.started.get().filter(|started| !started.stopped.is_cancelled() && !self.killed.is_cancelled())
    }

    /// Whether it stays out of ISRs because of its slow disk.
    pub(super) fn has_given_way(&self) -> bool {
        self.serving().is_some_and(|Started { membership, partitions, .. }| {
            membership.peer_health().is_some_and(|health| health.disk_status(partitions.disk()).has_given_way)
        })
    }

    pub(super) fn partition(&self) -> Option<Arc<Partition>> {
        self.replica(TOPIC)
    }

    pub(super) fn replica(&self, topic: &str) -> Option<Arc<Partition>> {
        self.serving()?.partitions.find(topic, PartitionIndex(0)).ok()
    }

    /// The process must be the active controller.
    pub(super) async fn create_topics(&self, topics: Vec<NewTopic>) {
        let controller = &self.serving().unwrap().controller;
        let created = controller.create_topics(topics, Mode::Apply, &mut MutationQuota::unlimited()).await.unwrap();
        assert!(created.reply.iter().all(|(_, topic)| topic.is_ok()));
    }
}
