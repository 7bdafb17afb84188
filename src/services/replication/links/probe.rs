//! Sends probes to another broker: fetches without partitions, on a connection of their own.
//!
//! Invariant: a probe waits for no disk and no log. So the other broker can tell a follower that is busy from one that cannot reach it.

use crate::client::{Connection, Error};
use crate::replication::Replication;
use crate::runtime::logging::debug;
use crate::types::BrokerId;
use kafka_protocol::messages::fetch_request::ReplicaState;
use kafka_protocol::messages::{self, FetchRequest};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::{Instant, sleep_until};

const INTERVAL: Duration = Duration::from_millis(500);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);
/// After a failure of this length, the connections of fetchers may be dead, or wait long for their next retransmission.
const OUTAGE_MIN: Duration = Duration::from_secs(1);
/// The session epoch of a fetch without a session.
const NO_SESSION: i32 = -1;

/// The task that probes one broker. It ends when this is dropped.
#[derive(Debug)]
pub(super) struct Prober {
    has_answered: Arc<AtomicBool>,
    task: JoinHandle<()>,
}

impl Prober {
    pub(super) fn start(replication: Arc<Replication>, broker: BrokerId) -> Prober {
        let has_answered = Arc::new(AtomicBool::new(false));
        Prober { has_answered: has_answered.clone(), task: tokio::spawn(run(replication, broker, has_answered)) }
    }

    /// Whether the broker has answered since the last call.
    pub(super) fn take_answer(&self) -> bool {
        self.has_answered.swap(false, Ordering::Relaxed)
    }
}

impl Drop for Prober {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn run(replication: Arc<Replication>, broker: BrokerId, has_answered: Arc<AtomicBool>) {
    let mut connection = None;
    let mut failing_since: Option<Instant> = None;
    loop {
        let sent_at = Instant::now();
        match send(&replication, broker, connection.take()).await {
            Ok(open) => {
                connection = Some(open);
                has_answered.store(true, Ordering::Relaxed);
                if failing_since.take().is_some_and(|since| since.elapsed() >= OUTAGE_MIN) {
                    replication.link_repaired.notify_waiters();
                }
            }
            Err(error) => {
                debug!(%broker, %error, "could not probe another broker");
                failing_since.get_or_insert(sent_at);
            }
        }
        sleep_until(sent_at + INTERVAL).await;
    }
}

async fn send(replication: &Replication, broker: BrokerId, kept: Option<Connection>) -> Result<Connection, Error> {
    let member = &replication.member;
    let mut connection = match kept {
        Some(connection) => connection,
        None => member.connect(broker, RESPONSE_TIMEOUT).await?,
    };
    let local = messages::BrokerId(member.membership().node_id.0);
    let state = ReplicaState::default().with_replica_id(local).with_replica_epoch(member.epoch().0);
    let request = FetchRequest::default().with_session_epoch(NO_SESSION);
    let probe = |version| match version {
        ..15 => request.with_replica_id(local),
        15.. => request.with_replica_state(state),
    };
    connection.ask(probe).await?;
    Ok(connection)
}
