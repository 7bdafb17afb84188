//! The router of a broker. It finds destinations in the broker's metadata, and reaches this node in process and the others over TCP.
//!
//! Invariants:
//! * finding a destination sends no request, does not wait and creates no topic;
//! * requests to other brokers have this broker's login, whichever client the router is for. So this broker applies its producer quota;
//! * this broker stands for the controller, because it forwards requests to it.

use super::in_process::InProcess;
use super::{Client, ClusterAccess, Handlers, NodeContext, Services};
use crate::client::{Destination, Error, Leaders, RawRequest, RawResponse, Refused, Router, Topology, Transport, text};
use crate::config::BrokerConfig;
use crate::kraft::controller::Membership;
use crate::metadata::ClusterImage;
use crate::partition::PartitionManager;
use crate::quota::QuotaKind;
use crate::runtime::Clock;
use crate::security::Authorizer;
use crate::types::{OFFSETS_TOPIC, PartitionIndex, TRANSACTIONS_TOPIC};
use crate::wire::api::NodeRole;
use crate::wire::{ApiKey, ErrorCode};
use arc_swap::ArcSwap;
use futures_util::future::{BoxFuture, ready};
use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Weak};
use std::time::Duration;

/// The default timeout of a broker's requests.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

impl Handlers {
    /// Creates the handlers of some listeners, with a router that leads back to them. Only those of a broker get its services.
    pub fn new(
        config: Arc<BrokerConfig>,
        clock: Clock,
        partitions: Arc<PartitionManager>,
        access: ClusterAccess,
    ) -> Handlers {
        let role = access.role;
        let new_context = |services: &Weak<Services>| {
            Arc::new_cyclic(|context| {
                let peer = SocketAddr::from((Ipv4Addr::LOCALHOST, 0));
                let client = Client {
                    has_quotas: false,
                    ..Client::new(config.inter_broker_listener(), peer, Arc::new(Authorizer::off()))
                };
                let client_id = text(&format!("broker-{}", config.node_id));
                let local = InProcess { context: context.clone(), services: services.clone(), client, client_id };
                let router = router(&config, &*access.membership, local).internal();
                NodeContext::new(config, clock, partitions, access, router)
            })
        };
        match role {
            NodeRole::Broker => Arc::new_cyclic(|services| Services::new(new_context(services))).into_handlers(),
            NodeRole::Controller => Handlers { context: new_context(&Weak::new()), broker: None },
        }
    }

    /// A router whose requests to this node have the principal, the permissions and the quotas of `client`.
    pub fn router_for(&self, client: Client, client_id: &str) -> Router {
        let local = InProcess {
            context: Arc::downgrade(&self.context),
            services: self.broker.as_ref().map(Arc::downgrade).unwrap_or_default(),
            client: Client { listener: self.config.inter_broker_listener().to_owned(), ..client },
            client_id: text(client_id),
        };
        router(&self.config, &*self.membership, local)
    }
}

fn router(config: &BrokerConfig, membership: &dyn Membership, local: InProcess) -> Router {
    let network = membership.transport();
    let images = membership.published().images();
    let routes = Arc::new(Routes { node_id: config.node_id.0, images, local, network });
    Router::new(routes.clone(), routes, REQUEST_TIMEOUT)
}

#[derive(Debug)]
struct Routes {
    node_id: i32,
    images: Arc<ArcSwap<ClusterImage>>,
    local: InProcess,
    /// `None` for a single broker, and for a controller, which has no login for brokers.
    network: Option<Arc<dyn Transport>>,
}

impl Routes {
    fn locate(&self, destination: Destination<'_>) -> Result<i32, Error> {
        let services = || self.local.services.upgrade();
        let (topic, key, index) = match destination {
            Destination::AnyBroker | Destination::Controller => return Ok(self.node_id),
            Destination::Broker(broker) => return Ok(broker),
            Destination::Leader(topic, index) => return self.leader(topic, index),
            Destination::Group(id) => {
                (OFFSETS_TOPIC, id, services().and_then(|services| services.groups.partition_of(&id.into())))
            }
            Destination::Transaction(id) => {
                (TRANSACTIONS_TOPIC, id, services().and_then(|services| services.transactions.partition_of(&id.into())))
            }
        };
        let coordinator = index.and_then(|index| self.leader(topic, index.0).ok());
        coordinator.ok_or_else(|| {
            refused(ErrorCode::CoordinatorNotAvailable, format!("could not find the coordinator of {key}"))
        })
    }

    fn leader(&self, topic: &str, index: i32) -> Result<i32, Error> {
        let image = self.images.load();
        let partition = image.topic(topic).and_then(|topic| topic.partition(PartitionIndex(index)));
        let partition = partition.ok_or_else(|| Error::no_partition(topic, index))?;
        partition.leader.map(|leader| leader.0).ok_or_else(|| Error::no_leader(topic, index))
    }

    fn all_leaders(&self, topics: &[&str]) -> Leaders {
        let image = self.images.load();
        let mut leaders = Leaders::default();
        for name in topics {
            let Some(topic) = image.topic(name) else {
                leaders
                    .error
                    .get_or_insert_with(|| refused(ErrorCode::UnknownTopicOrPartition, format!("topic {name}")));
                continue;
            };
            for (index, partition) in (0..).zip(&topic.partitions) {
                leaders.partitions.insert(((*name).to_owned(), index), partition.leader.map_or(-1, |leader| leader.0));
            }
        }
        leaders
    }
}

impl Topology for Routes {
    fn brokers(&self) -> Vec<i32> {
        let image = self.images.load();
        let unfenced = image.brokers.values().filter(|broker| !broker.fenced).map(|broker| broker.id.0);
        let mut brokers: Vec<i32> = unfenced.chain([self.node_id]).collect();
        brokers.sort_unstable();
        brokers.dedup();
        brokers
    }

    fn find<'a>(&'a self, destination: Destination<'a>, _: Duration) -> BoxFuture<'a, Result<i32, Error>> {
        Box::pin(ready(self.locate(destination)))
    }

    fn leaders<'a>(&'a self, topics: &'a [&'a str]) -> BoxFuture<'a, Result<Leaders, Error>> {
        Box::pin(ready(Ok(self.all_leaders(topics))))
    }

    fn is_remote(&self, destination: Destination<'_>) -> bool {
        self.network.is_some() && self.locate(destination).is_ok_and(|broker| broker != self.node_id)
    }
}

impl Transport for Routes {
    fn send<'a>(
        &'a self,
        broker: i32,
        timeout: Duration,
        request: RawRequest<'a>,
    ) -> BoxFuture<'a, Result<RawResponse, Error>> {
        if request.api_key == ApiKey::Produce.code() && self.local.client.has_quotas {
            return Box::pin(self.produce_within_quota(broker, timeout, request));
        }
        self.deliver(broker, timeout, request)
    }
}

impl Routes {
    /// Waits as a muted connection would.
    async fn produce_within_quota(
        &self,
        broker: i32,
        timeout: Duration,
        request: RawRequest<'_>,
    ) -> Result<RawResponse, Error> {
        let charge = |bytes: usize| {
            let context = self.local.context.upgrade()?;
            let identity = self.local.client.identity(Some(&self.local.client_id));
            context.quotas.record(QuotaKind::Produce, identity, bytes as u64, context.clock.now())
        };
        if let Some(pause) = charge(0) {
            if pause > timeout {
                return Err(Error::Usage(format!(
                    "your producer_byte_rate is used up; try again in {} s",
                    pause.as_secs()
                )));
            }
            tokio::time::sleep(pause).await;
        }
        // This broker's handler charges its own requests.
        let request = if broker == self.node_id { request } else { request.measured(|bytes| _ = charge(bytes)) };
        self.deliver(broker, timeout, request).await
    }

    fn deliver<'a>(
        &'a self,
        broker: i32,
        timeout: Duration,
        request: RawRequest<'a>,
    ) -> BoxFuture<'a, Result<RawResponse, Error>> {
        if broker == self.node_id {
            return Box::pin(self.local.send(timeout, request));
        }
        match &self.network {
            Some(network) => network.send(broker, timeout, request),
            None => Box::pin(ready(Err(Error::no_broker(broker)))),
        }
    }
}

fn refused(code: ErrorCode, what: String) -> Error {
    Refused { what, code: code.code(), message: None }.into()
}
