//! The health of a broker, for load balancers, orchestrators and people.

use super::summary::Figure;
use super::{AdminState, RunningBroker, STALL_TIMEOUT, with_broker};
use crate::partition::PartitionManager;
use crate::security::Tls;
use futures_util::future::OptionFuture;
use serde::Serialize;
use std::sync::Arc;
use tokio::time::timeout;

const CONTROLLER: &str = "controller";

/// The state of a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    /// It is opening its partitions.
    Starting,
    /// It accepts requests.
    Running,
    /// It accepts requests, but cannot read or write its data directory.
    Failing,
    /// It accepts requests, but the controllers have not received its heartbeats and do not let it lead partitions.
    Fenced,
    /// A broker of a cluster has no space for records, and others have taken over.
    Full,
    /// Other brokers have newer metadata, which this one does not get from the controllers.
    Outdated,
    /// No other node confirms that this broker still leads.
    Isolated,
    /// A node that is only a controller has no leader.
    Electing,
    /// A listener refuses all clients.
    Refusing,
    /// It is closing its connections.
    Stopping,
}

/// The response of `/healthz`.
#[derive(Debug, Serialize)]
pub(super) struct Health {
    status: Status,
    version: &'static str,
    #[serde(flatten, skip_serializing_if = "Option::is_none")]
    details: Option<Details>,
}

#[derive(Debug, Serialize)]
struct Details {
    node_id: i32,
    /// The roles of the node, as in `process.roles`.
    roles: &'static [&'static str],
    cluster_id: String,
    partitions: u64,
    /// Partitions whose files are damaged or whose disk failed.
    offline_partitions: Vec<String>,
    /// Listeners that refuse all clients, because their key store or trust store cannot be used.
    closed_listeners: Vec<String>,
    /// Free space of the data directory; `None` if its file system does not respond, or it was replaced.
    free_bytes: Option<u64>,
    #[serde(skip)]
    is_fenced: bool,
    #[serde(skip)]
    is_full: bool,
    #[serde(skip)]
    is_outdated: bool,
    #[serde(skip)]
    has_no_proof: bool,
    #[serde(skip)]
    lacks_leader: bool,
}

pub(super) async fn check(state: Arc<AdminState>) -> Health {
    let is_stopping = state.stop.is_cancelled();
    let are_workers_stalled = OptionFuture::from(state.running.get().map(|running| running.are_workers_stalled()));
    let (details, are_workers_stalled) =
        tokio::join!(timeout(STALL_TIMEOUT, with_broker(state.clone(), details)), are_workers_stalled);
    let is_stalled = details.is_err() || are_workers_stalled == Some(true);
    let details = details.ok().flatten();
    let status = match &details {
        _ if is_stopping => Status::Stopping,
        _ if is_stalled => Status::Failing,
        None => Status::Starting,
        Some(details) if details.free_bytes.is_none() => Status::Failing,
        Some(details) if details.is_full => Status::Full,
        Some(details) if details.is_fenced => Status::Fenced,
        Some(details) if details.is_outdated => Status::Outdated,
        Some(details) if details.has_no_proof => Status::Isolated,
        Some(details) if details.lacks_leader => Status::Electing,
        Some(details) if !details.closed_listeners.is_empty() => Status::Refusing,
        Some(_) => Status::Running,
    };
    Health { status, version: env!("CARGO_PKG_VERSION"), details }
}

fn details(running: &Arc<RunningBroker>) -> Details {
    let context = &running.context;
    let closed =
        context.listener_security.iter().filter(|listener| listener.tls.as_ref().is_some_and(Tls::is_withdrawn));
    let replicas = running.summaries.lock().update_replicas(&context.services.partitions);
    Details {
        node_id: context.services.config.node_id.0,
        roles: context.services.config.roles(),
        cluster_id: context.services.image().cluster_id.to_string(),
        closed_listeners: closed.map(|listener| listener.name.clone()).collect(),
        partitions: replicas.figures[Figure::Online],
        offline_partitions: replicas.offline.iter().map(ToString::to_string).collect(),
        free_bytes: context
            .services
            .partitions
            .space()
            .ok()
            .map(|space| context.services.partitions.within_limit(space).free_bytes),
        is_fenced: context.is_fenced(),
        is_full: context.services.image().brokers.len() > 1 && has_given_way(&context.services.partitions),
        is_outdated: context.services.newer_leaders().is_some(),
        has_no_proof: context.services.partitions.has_no_proof(),
        lacks_leader: context.services.config.roles() == [CONTROLLER] && context.quorum_state().leader.is_none(),
    }
}

/// A full broker that still leads stays ready. If all are full, clients must reach one to read and to delete records.
fn has_given_way(partitions: &PartitionManager) -> bool {
    partitions.is_disk_full() && {
        let mut replicas = partitions.online();
        replicas.retain(|partition| !partition.topic_partition().topic.is_internal());
        !replicas.is_empty() && replicas.iter().all(|partition| partition.leadership().remote_leader().is_some())
    }
}

impl Health {
    /// Whether load balancers should send clients to this broker.
    pub(super) fn is_ready(&self) -> bool {
        self.status == Status::Running
    }

    fn is_only_controller(&self) -> bool {
        self.details.as_ref().is_some_and(|details| details.roles == [CONTROLLER])
    }

    /// The response of `/readyz`.
    pub(super) fn sentence(&self) -> &'static str {
        match self.status {
            Status::Starting => "the broker is starting",
            Status::Running if self.is_only_controller() => "the controller is ready",
            Status::Running => "the broker is ready",
            Status::Failing => "the data directory does not respond, or was replaced",
            Status::Fenced => "the broker is fenced by the controllers",
            Status::Full => "the disk is full",
            Status::Outdated => {
                "the broker gets no metadata from the active controller, and the cluster has continued without it"
            }
            Status::Isolated => "the broker reaches neither a majority of the controllers nor its in-sync replicas",
            Status::Electing => "the controller has no contact with an active controller",
            Status::Refusing => "a listener refuses all clients, because its key store or trust store cannot be used",
            Status::Stopping => "the broker is stopping",
        }
    }
}
