//! Ends the waits of requests, and logs it, when this broker has no proof that it still leads.

use super::Replication;
use crate::kraft::liveness::Silence;
use crate::runtime::logging::{info, warn};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::sleep;

const CHECK_INTERVAL: Duration = Duration::from_millis(250);
/// After this many checks without proof, a successor has usually been elected, and refused clients should look for it.
const CHECKS_PER_DISCONNECT: u64 = 5;

impl Replication {
    /// Never returns.
    pub(super) async fn watch_proof(self: Arc<Self>) {
        let mut failed_checks = 0;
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
            if failed_checks > 0 && failed_checks % CHECKS_PER_DISCONNECT == 0 {
                self.prober.health().report_silent(Silence::Unproven);
            }
        }
    }
}
