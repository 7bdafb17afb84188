//! Detects that a cluster which `klamm cluster recover` has continued also runs elsewhere.
//!
//! The recovered node is the only voter of its log, and would never call the others. So it asks the configured controllers that are not
//! among its members.
//!
//! Invariant: only a lone voter stops: before a working majority, or before a later recovery. Otherwise, health reports both clusters.

use super::messages::{Request, Status};
use crate::quorum::engine::node_id;
use crate::quorum::node::Node;
use crate::quorum::settings::FailureKind;
use tokio::time::sleep;

impl Node {
    /// Never returns.
    pub(in crate::quorum) async fn watch_for_later_recovery(&self) {
        let settings = &self.peers.settings;
        loop {
            let is_recovered = || self.peers.log.state().recovered_at != 0;
            self.wait_until(|| is_recovered() && self.is_active() && !self.absent_addresses().is_empty()).await;
            for address in self.absent_addresses() {
                self.check_rival(&address).await;
            }
            sleep(settings.timeout).await;
        }
    }

    async fn check_rival(&self, address: &str) {
        let settings = &self.peers.settings;
        let Err(refusal) = settings.send::<Status>(address, &self.peers.header(Request::Status), &[]).await else {
            return;
        };
        let Ok(other) = settings.ask_status(address).await else { return };
        // A controller that has just joined follows this one.
        let has_own_leader = other.leader.is_some_and(|leader| leader != self.voter.address());
        if other.cluster != self.peers.cluster_id || !has_own_leader {
            return;
        }
        let cause = match refusal.kind {
            _ if !self.is_only_voter() => return self.peers.namesakes.record(address),
            FailureKind::Dismissed => "has continued this cluster twice: here, and later for",
            FailureKind::Other if !other.is_only_voter => "was not needed: a majority still works, with",
            FailureKind::Other | FailureKind::OtherFounding | FailureKind::WithoutCluster => {
                return self.peers.namesakes.record(address);
            }
        };
        self.failure.report(format!(
            "`klamm cluster recover` {cause} the controller at {address}. This node stops, and its data is unchanged. Run `klamm cluster \
             rejoin`"
        ));
    }

    /// The configured addresses that belong to no member of the quorum.
    fn absent_addresses(&self) -> Vec<String> {
        let members = self.members();
        let is_absent = |address: &&String| members.nodes().all(|(_, member)| member.address() != **address);
        self.peers.settings.other_addresses(node_id(self.id)).filter(is_absent).cloned().collect()
    }
}
