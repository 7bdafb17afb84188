//! Detects that `klamm cluster recover` has continued one cluster on two nodes.
//!
//! Each of them is the only voter of its log, and would never call the other. So the active controller of a recovered cluster asks the
//! configured controllers that are not among its members. As with any former voter, the log of the earlier recovery has to stop.

use super::messages::{Request, Status};
use crate::quorum::engine::node_id;
use crate::quorum::node::Node;
use crate::quorum::settings::FailureKind;
use tokio::time::sleep;

impl Node {
    /// Stops this node if it leads a recovered cluster, and a configured controller has a log that was recovered later. Never returns.
    pub(in crate::quorum) async fn watch_for_later_recovery(&self) {
        let settings = &self.peers.settings;
        loop {
            let is_recovered = || self.peers.log.state().recovered_at != 0;
            self.wait_until(|| is_recovered() && self.is_active() && !self.absent_addresses().is_empty()).await;
            for address in self.absent_addresses() {
                let response = settings.send::<Status>(&address, &self.peers.header(Request::Status), &[]).await;
                if response.is_err_and(|failure| failure.kind == FailureKind::Dismissed) {
                    self.failure.report(format!(
                        "`klamm cluster recover` has continued this cluster twice: here, and later for the controller at {address}. \
                         This node stops, because two clusters with one ID would both take records. Its data is unchanged; see \"Two \
                         nodes were recovered\" in docs/operations/recovery.md"
                    ));
                }
            }
            sleep(settings.timeout).await;
        }
    }

    /// The configured addresses that belong to no member of the quorum.
    fn absent_addresses(&self) -> Vec<String> {
        let members = self.members();
        let is_absent = |address: &&String| members.nodes().all(|(_, member)| member.address() != **address);
        self.peers.settings.other_addresses(node_id(self.id)).filter(is_absent).cloned().collect()
    }
}
