//! The controller in the process of a broker. Other brokers can join it, and the broker itself sends it the same requests as they do.

use crate::config::BrokerConfig;
use crate::kraft::controller::Controller;
use crate::kraft::membership::{self, ActiveController, ClusterMembership, MembershipConfig, MetadataSource};
use crate::kraft::quorum::Quorum;
use crate::membership::direct::DirectMembership;
use crate::partition::PartitionManager;
use crate::quota::ClientQuotas;
use crate::runtime::{Clock, take_current};
use crate::server::Server;
use crate::server::api::Handlers;
use crate::supervisor::Supervisor;
use crate::wire::api::NodeRole;
use std::sync::Arc;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

pub(crate) struct OwnController {
    quorum: Quorum,
    pub(crate) quotas: Arc<ClientQuotas>,
    pub(crate) server: Server,
}

impl OwnController {
    pub(crate) fn new(
        config: &Arc<BrokerConfig>,
        clock: &Clock,
        partitions: Arc<PartitionManager>,
        controller: Arc<Controller>,
        stop: &CancellationToken,
    ) -> OwnController {
        let quorum = controller.quorum().clone();
        let followed = partitions.subscribe_config();
        let access = DirectMembership::new(config, clock, controller, NodeRole::Controller).access();
        let handlers = Handlers::new(config.clone(), clock.clone(), partitions, access);
        OwnController { quorum, quotas: handlers.quotas.clone(), server: Server::new(handlers, followed, stop.clone()) }
    }

    /// Registers the broker of this process.
    pub(crate) async fn join(
        &self,
        identity: MembershipConfig,
        supervisor: &Supervisor,
    ) -> Result<ClusterMembership, String> {
        self.quorum.wait_until_joined().await;
        let (server, active) = (self.server.clone(), watch::Sender::new(None));
        let connect = Arc::new(move || server.connect());
        let own = membership::OwnController { published: self.quorum.published(), active: active.clone(), connect };
        let (mut leaders, node_id) = (self.quorum.subscribe_leader(), identity.node_id);
        leaders.mark_changed();
        supervisor.run(async move {
            while leaders.changed().await.is_ok() {
                let leader = take_current(&mut leaders);
                active.send_replace(leader.map(|leader| ActiveController {
                    id: leader.id,
                    epoch: leader.epoch.0,
                    address: if leader.id == node_id {
                        membership::OwnController::ADDRESS.into()
                    } else {
                        leader.voter.address()
                    },
                }));
            }
        });
        ClusterMembership::join(identity, MetadataSource::OwnController(own)).await
    }
}
