//! Sends probes to another broker: fetches without partitions, on a connection of their own. Each one also requests a lease.
//!
//! Invariant: a probe waits for no disk and no log. So the other broker can tell a follower that is busy from one that cannot reach it.

use super::Prober;
use crate::client::{Connection, Error};
use crate::liveness::timings::{OUTAGE_MIN, PROBE_INTERVAL, PROBE_TIMEOUT};
use crate::liveness::{DiskStatus, Leases};
use crate::runtime::logging::debug;
use crate::types::BrokerId;
use crate::wire::extensions::{DISK_TAG, LEASE_TAG, json};
use kafka_protocol::messages::fetch_request::ReplicaState;
use kafka_protocol::messages::{self, FetchRequest};
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::task::JoinHandle;
use tokio::time::{Instant, timeout_at};

/// The session epoch of a fetch without a session.
const NO_SESSION: i32 = -1;

/// The task that probes one broker. It ends when this is dropped.
#[derive(Debug)]
pub(super) struct LinkProbe {
    answer: Arc<Mutex<Option<Answer>>>,
    task: JoinHandle<()>,
}

/// The response to a probe.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) disk: Option<DiskStatus>,
}

impl LinkProbe {
    pub(super) fn start(prober: Arc<Prober>, broker: BrokerId) -> LinkProbe {
        let answer = Arc::new(Mutex::new(None));
        LinkProbe { answer: answer.clone(), task: crate::runtime::spawn(run(prober, broker, answer)) }
    }

    /// The latest response, if there was one since the last call.
    pub(super) fn take_answer(&self) -> Option<Answer> {
        self.answer.lock().take()
    }
}

impl Drop for LinkProbe {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn run(prober: Arc<Prober>, broker: BrokerId, latest: Arc<Mutex<Option<Answer>>>) {
    let Some(leases) = &prober.leases else { return };
    let mut connection = None;
    let mut failing_since: Option<Instant> = None;
    loop {
        let due = leases.brokers_due.notified();
        let sent_at = Instant::now();
        match send(&prober, leases, broker, connection.take()).await {
            Ok((open, answer)) => {
                connection = Some(open);
                *latest.lock() = Some(answer);
                if failing_since.take().is_some_and(|since| since.elapsed() >= OUTAGE_MIN) {
                    prober.health.link_repaired.notify_waiters();
                }
            }
            Err(error) => {
                debug!(%broker, %error, "could not probe another broker");
                failing_since.get_or_insert(sent_at);
            }
        }
        let _ = timeout_at(sent_at + PROBE_INTERVAL, due).await;
    }
}

async fn send(
    prober: &Prober,
    leases: &Leases,
    broker: BrokerId,
    kept: Option<Connection>,
) -> Result<(Connection, Answer), Error> {
    let member = &prober.member;
    let mut connection = match kept {
        Some(connection) => connection,
        None => member.connect(broker, PROBE_TIMEOUT).await?,
    };
    let local = messages::BrokerId(member.membership().node_id.0);
    let state = ReplicaState::default().with_replica_id(local).with_replica_epoch(member.epoch().0);
    let (lease, sent_at) = leases.encode_request(&[]);
    let request = FetchRequest::default().with_session_epoch(NO_SESSION).with_unknown_tagged_field(LEASE_TAG, lease);
    let probe = |version| match version {
        ..15 => request.with_replica_id(local),
        15.. => request.with_replica_state(state),
    };
    let fields = connection.ask(probe).await?.unknown_tagged_fields;
    if let Some(lease) = fields.get(&LEASE_TAG) {
        leases.record(lease, sent_at);
    }
    Ok((connection, Answer { disk: json::decode(&fields, DISK_TAG) }))
}
