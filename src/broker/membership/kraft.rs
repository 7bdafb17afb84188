//! The membership of a broker that sends Kafka's requests to its controllers, one of which may be in its process.

use super::{Lifecycle, StartingBroker, auto_topic_creation, cluster_warnings};
use crate::client::Transport;
use crate::config::ClusterConfig;
use crate::kraft::controller::{Created, Decided, Error, Membership, NewTopic, QuorumState};
use crate::kraft::liveness::{Leases, PeerHealth, Prober};
use crate::kraft::membership::{BrokerState, ClusterMembership, Requester};
use crate::metadata::{CLUSTER_FEATURES, ClusterImage, Endpoint, Feature, Published};
use crate::metadata_updates::resign_lost_partitions;
use crate::quota::MutationQuota;
use crate::replication::{Replication, await_confirmation};
use crate::runtime::logging::warn;
use crate::runtime::on_blocking_pool;
use crate::server::api::Forwarder;
use crate::types::{BrokerEpoch, LeaderEpoch};
use crate::wire::ErrorCode;
use crate::{lost_offsets, lost_transactions};
use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use kafka_protocol::messages::describe_quorum_response::PartitionData;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::timeout;

/// How long the only broker of a cluster waits for elections before it repairs losses. A damaged partition gets no leader.
const ELECTIONS_WAIT_MAX: Duration = Duration::from_secs(5);

pub(crate) struct KraftMembership {
    member: ClusterMembership,
    prober: Arc<Prober>,
    leases: Option<Arc<Leases>>,
    cluster: ClusterConfig,
    is_replicating: AtomicBool,
    started_at: tokio::time::Instant,
}

impl KraftMembership {
    pub(crate) fn new(
        member: ClusterMembership,
        cluster: ClusterConfig,
        leases: Option<Arc<Leases>>,
    ) -> KraftMembership {
        KraftMembership {
            prober: Prober::new(member.clone(), leases.clone()),
            leases,
            member,
            cluster,
            is_replicating: AtomicBool::new(false),
            started_at: tokio::time::Instant::now(),
        }
    }

    /// Keeps the controllers from electing replicas as complete whose volume has lost records.
    async fn correct_registration(&self, broker: StartingBroker<'_>) -> Result<(), crate::Error> {
        let partitions = broker.services.partitions.clone();
        if partitions.has_unreported_loss() {
            tokio::select! {
                () = self.member.report_lost_records() => {}
                why = self.member.failed() => return Err(crate::Error::Cluster(why)),
            }
            on_blocking_pool(move || partitions.set_loss_reported()).await;
        }
        Ok(())
    }

    /// Starts replication, and waits until the controllers let this broker lead partitions. Does nothing the second time.
    async fn lead(&self, broker: StartingBroker<'_>) -> Result<(), crate::Error> {
        if self.is_replicating.swap(true, Ordering::Relaxed) {
            return Ok(());
        }
        self.replicate(broker).await;
        if let Some(leases) = self.leases.as_ref().filter(|_| self.member.state() != BrokerState::Alone) {
            leases.wait_for_proof().await;
        }
        broker.supervisor.unless_failed(self.member.serve()).await.map_err(crate::Error::Cluster)
    }

    /// Waits until this broker, the only one, leads its partitions. It must be unfenced.
    async fn wait_for_elections(&self, broker: StartingBroker<'_>) {
        let mut images = self.member.subscribe();
        let elections = async { images.wait_for(|image| has_all_leaders(image)).await.is_ok() };
        if !timeout(ELECTIONS_WAIT_MAX, elections).await.unwrap_or(false) {
            warn!("some partitions have no leader, so transactions may stay open; check with `klamm txn hanging`");
        }
        let end = self.member.image().position.offset;
        broker.services.partitions.wait_applied(end).await;
    }

    /// Starts replication: fetches from other leaders, and serves followers of the partitions led here.
    async fn replicate(&self, StartingBroker { services, server, supervisor }: StartingBroker<'_>) {
        let replication = Replication::new(
            self.prober.clone(),
            services.partitions.clone(),
            self.cluster.clone(),
            services.replication.clone(),
        );
        supervisor.run_all(replication.tasks());
        supervisor.run(server.clone().disconnect_stuck_producers());
        supervisor.run(server.clone().disconnect_clients_of_silent_brokers());
        if self.member.state() != BrokerState::Alone {
            // Do this before the controllers elect leaders for partitions that had none while this broker was down.
            tokio::select! {
                () = replication.assign_replicas() => {}
                _ = supervisor.failed() => return,
            }
        }
        supervisor.run_all(replication.reporting_tasks());
    }
}

fn has_all_leaders(image: &ClusterImage) -> bool {
    image.topics().all(|topic| topic.partitions.iter().all(|partition| partition.leader.is_some()))
}

impl Lifecycle for KraftMembership {
    fn load<'a>(
        &'a self,
        StartingBroker { services, supervisor, .. }: StartingBroker<'a>,
    ) -> BoxFuture<'a, Result<(), crate::Error>> {
        if let Some(leases) = &self.leases {
            supervisor.run(leases.clone().renew());
            supervisor.run(resign_lost_partitions(
                self.member.subscribe(),
                leases.clone(),
                services.partitions.clone(),
            ));
        }
        supervisor.run(await_confirmation(&self.member, &services.partitions));
        services.groups.host();
        Box::pin(services.transactions.host().map(Ok))
    }

    fn recover<'a>(&'a self, broker: StartingBroker<'a>) -> BoxFuture<'a, Result<(), crate::Error>> {
        Box::pin(async move {
            self.correct_registration(broker).await?;
            let checks_offsets = lost_offsets::may_exist(&self.member, broker.services);
            let checks_transactions = lost_transactions::may_exist(&self.member, &broker.services.partitions);
            if checks_offsets || checks_transactions {
                // No other broker sends clients here, and the listeners are not served yet.
                self.lead(broker).await?;
                self.wait_for_elections(broker).await;
            }
            if checks_offsets {
                lost_offsets::lower(broker.services).await?;
            }
            if checks_transactions {
                lost_transactions::abort(broker.services).await;
            }
            let member = self.member.clone();
            broker.supervisor.fail_with(async move { member.failed().await });
            Ok(())
        })
    }

    fn serve<'a>(&'a self, broker: StartingBroker<'a>) -> BoxFuture<'a, Result<(), crate::Error>> {
        let config = &broker.services.config;
        cluster_warnings::warn_about_min_insync_replicas(config, &self.member.image());
        broker.supervisor.run(cluster_warnings::watch_addresses(config.node_id, self.member.subscribe()));
        Box::pin(self.lead(broker))
    }

    fn leave(&self) -> BoxFuture<'_, ()> {
        Box::pin(self.member.leave())
    }

    fn epoch_for_next_start(&self) -> Option<BrokerEpoch> {
        self.member.epoch_for_next_start()
    }
}

impl Membership for KraftMembership {
    fn published(&self) -> &Published {
        self.member.published()
    }

    fn state(&self) -> BrokerState {
        self.member.state()
    }

    fn may_be_replaced(&self) -> bool {
        !self.member.has_contact() || self.member.state() != BrokerState::Serving
    }

    fn time_without_controller(&self) -> std::time::Duration {
        self.member.time_since_heartbeat().unwrap_or_else(|| self.started_at.elapsed())
    }

    fn peer_health(&self) -> Option<&PeerHealth> {
        Some(self.prober.health())
    }

    fn leases(&self) -> Option<&Leases> {
        self.leases.as_deref()
    }

    fn features(&self) -> &'static [Feature] {
        CLUSTER_FEATURES
    }

    fn endpoints(&self) -> &[Endpoint] {
        &self.member.membership().endpoints
    }

    fn transport(&self) -> Option<Arc<dyn Transport>> {
        Some(Arc::new(self.member.clone()))
    }

    fn quorum_state(&self) -> QuorumState {
        let active = self.member.active_controller();
        let end = self.member.metadata_end();
        QuorumState {
            leader: active.as_ref().map(|active| active.id),
            epoch: LeaderEpoch(active.map_or(0, |active| active.epoch)),
            high_watermark: end,
            log_end: end,
        }
    }

    fn describe_quorum(&self, timeout: Duration) -> BoxFuture<'_, Option<PartitionData>> {
        Box::pin(self.member.describe_quorum(timeout))
    }

    fn create_topics(&self, topics: Vec<NewTopic>) -> BoxFuture<'_, Result<Decided<Created>, Error>> {
        Box::pin(auto_topic_creation::create_topics(&self.member, topics, None))
    }

    fn create_topics_for<'a>(
        &'a self,
        requester: &'a Requester<'_>,
        topics: Vec<NewTopic>,
        _: &'a mut MutationQuota<'_>,
    ) -> BoxFuture<'a, Result<Decided<Created>, Error>> {
        Box::pin(auto_topic_creation::create_topics(&self.member, topics, Some(requester)))
    }

    fn allocate_producer_ids(&self) -> BoxFuture<'_, Result<Range<i64>, Error>> {
        Box::pin(async move {
            self.member.allocate_producer_ids().await.map_err(|error| Error::ControllerUnavailable(error.to_string()))
        })
    }
}

impl Forwarder for KraftMembership {
    fn forward<'a>(&'a self, frame: Bytes, requester: &'a Requester<'_>) -> BoxFuture<'a, Result<Bytes, ErrorCode>> {
        Box::pin(self.member.forward(frame, requester))
    }
}
