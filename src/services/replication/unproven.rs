//! Ends the waits of requests, and logs it, when this broker has no proof that it still leads.
//!
//! A refused client may be connected only here, where it gets old metadata, so it is disconnected. But there may be no better place, and
//! librdkafka can deadlock each time that it loses its last connection. So a client that returns stays for [`DISCONNECT_INTERVAL`].

use super::Replication;
use crate::kraft::liveness::Silence;
use crate::runtime::logging::{info, warn};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// After this many checks without proof, a successor has usually been elected, and refused clients should look for it.
const CHECKS_PER_DISCONNECT: u64 = 5;
const DISCONNECT_INTERVAL: Duration = Duration::from_secs(30);

impl Replication {
    /// Never returns.
    pub(super) async fn watch_proof(self: Arc<Self>) {
        let mut failed_checks = 0;
        // The beginning of the suspension, or of its latest interval, and whether the connections from before that are to be closed.
        let mut round = (Instant::now(), false);
        loop {
            sleep(CHECK_INTERVAL).await;
            let partitions = self.partitions.wake_unproven();
            match (failed_checks, partitions) {
                (0, 1..) => warn!(
                    partitions,
                    "suspended leaderships, because neither a majority of the controllers nor all in-sync replicas confirm them; \
                     check those nodes and the network"
                ),
                (1.., 0) => info!("no leadership is suspended any more"),
                _ => {}
            }
            failed_checks = if partitions > 0 { failed_checks + 1 } else { 0 };
            if failed_checks == 0 || failed_checks % CHECKS_PER_DISCONNECT != 0 {
                continue;
            }
            if failed_checks == CHECKS_PER_DISCONNECT {
                // A firewall can refuse connections too, so later rounds do not ask.
                let may_have_successor = self.prober.may_another_broker_run().await;
                round = (Instant::now(), may_have_successor);
            } else if round.0.elapsed() >= DISCONNECT_INTERVAL {
                round = (Instant::now(), true);
            }
            if let (began, true) = round {
                self.prober.health().report_silent(Silence::Unproven(began));
            }
        }
    }
}
