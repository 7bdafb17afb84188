//! The topology and the transport of a client outside the cluster: it asks any broker where the others are, and connects to them.
//!
//! Invariants:
//! * metadata comes from any broker: if its connection fails, the next request tries all known addresses;
//! * a coordinator that is not available yet is awaited for at most the router's timeout.

use super::router::{Destination, Leaders, Topology, retry};
use super::transport::{RawRequest, RawResponse, Transport};
use super::{Connection, Connections, Error, Settings, address, check, text, topic_name};
use crate::wire::ErrorCode;
use futures_util::future::BoxFuture;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{FindCoordinatorRequest, MetadataRequest, MetadataResponse};
use kafka_protocol::protocol::Request;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::time::Duration;

/// The ID of whichever broker serves the metadata. That of a bootstrap server is unknown.
const ANY_BROKER: i32 = i32::MIN;
/// Enough to keep a connection to each broker of a large cluster.
const IDLE_CONNECTIONS_MAX: usize = 512;
const VERSION_MANY_COORDINATORS: i16 = 4;
/// `CoordinatorType`.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

/// What to do if a topic does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfMissing {
    /// Return an error.
    Fail,
    /// Create it, if the cluster allows that (`auto.create.topics.enable`).
    Create,
}

/// The brokers that a client has found, and its connections to them.
#[derive(Debug)]
pub(super) struct Discovery {
    settings: Settings,
    /// The idle connection for metadata requests. `None` after it failed.
    metadata_connection: Mutex<Option<Connection>>,
    brokers: Mutex<Brokers>,
    connections: Connections,
}

/// The brokers in the latest metadata.
#[derive(Debug, Default)]
struct Brokers {
    addresses: BTreeMap<i32, String>,
    controller: Option<i32>,
}

impl Discovery {
    pub(super) fn new(settings: Settings) -> Discovery {
        let connections = Connections::new(settings.clone()).with_idle_max(IDLE_CONNECTIONS_MAX);
        Discovery { settings, metadata_connection: Mutex::default(), brokers: Mutex::default(), connections }
    }

    /// Fetches the metadata of the cluster and of these topics, or of all topics if `names` is `None`.
    pub(super) async fn metadata(
        &self,
        names: Option<&[&str]>,
        if_missing: IfMissing,
    ) -> Result<MetadataResponse, Error> {
        let named = |name: &&str| MetadataRequestTopic::default().with_name(Some(topic_name(name)));
        let topics: Option<Vec<_>> = names.map(|names| names.iter().map(named).collect());
        let request = |version| {
            // Version 0 has no null list: an empty one requests all topics.
            let topics = if version == 0 { Some(topics.clone().unwrap_or_default()) } else { topics.clone() };
            let creates = version < 4 || if_missing == IfMissing::Create;
            MetadataRequest::default().with_topics(topics).with_allow_auto_topic_creation(creates)
        };
        let found = self.ask_any_broker(request).await?;
        let addresses = found.brokers.iter().map(|broker| (broker.node_id.0, address(&broker.host, broker.port)));
        *self.brokers.lock() = Brokers { addresses: addresses.collect(), controller: Some(found.controller_id.0) };
        Ok(found)
    }

    /// An exclusive connection to a broker.
    pub(super) async fn take_connection(&self, broker: i32, timeout: Duration) -> Result<Connection, Error> {
        let address = self.brokers.lock().addresses.get(&broker).cloned();
        let address = address.ok_or_else(|| Error::no_broker(broker))?;
        self.connections.take_or_open(&address, timeout).await
    }

    /// Sends an idempotent request. If an existing connection fails, retries once with a new one.
    async fn ask_any_broker<R: Request>(&self, make: impl Fn(i16) -> R + Sync) -> Result<R::Response, Error> {
        let was_connected = self.metadata_connection.lock().is_some();
        let send = || self.send(ANY_BROKER, self.settings.timeout, RawRequest::new(&make));
        match send().await {
            Err(Error::Unreachable { .. }) if was_connected => send().await?.decode::<R>(),
            response => response?.decode::<R>(),
        }
    }

    /// The connection is put back only after the response, so one that failed or whose request was cancelled is never reused.
    async fn send_to_any_broker(&self, timeout: Duration, request: RawRequest<'_>) -> Result<RawResponse, Error> {
        let idle = self.metadata_connection.lock().take();
        let mut connection = match idle {
            Some(connection) => connection,
            None => self.connect_to_any_broker(timeout).await?,
        };
        connection.set_timeout(timeout);
        let response = connection.ask_raw(request).await;
        if !matches!(response, Err(Error::Unreachable { .. })) {
            *self.metadata_connection.lock() = Some(connection);
        }
        response
    }

    async fn connect_to_any_broker(&self, timeout: Duration) -> Result<Connection, Error> {
        let mut addresses = self.settings.brokers.clone();
        addresses.extend(self.brokers.lock().addresses.values().cloned());
        let mut first_error = None;
        for address in &addresses {
            match self.connections.open(address, timeout).await {
                Err(error) => drop(first_error.get_or_insert(error)),
                Ok(connection) => return Ok(connection),
            }
        }
        Err(first_error.unwrap_or_else(|| Error::Usage("no broker address is configured".into())))
    }

    /// The controller, or else any broker, which forwards requests to it.
    fn controller(&self) -> Result<i32, Error> {
        let brokers = self.brokers.lock();
        let controller = brokers.controller.filter(|id| brokers.addresses.contains_key(id));
        let any = controller.or_else(|| brokers.addresses.keys().next().copied());
        any.ok_or_else(|| Error::Usage("the cluster has no brokers".into()))
    }

    async fn leader(&self, topic: &str, index: i32) -> Result<i32, Error> {
        let leaders = self.leaders(&[topic]).await?;
        match leaders.partitions.get(&(topic.to_owned(), index)) {
            Some(leader) if *leader >= 0 => Ok(*leader),
            Some(_) => Err(Error::no_leader(topic, index)),
            None => Err(leaders.error.unwrap_or_else(|| Error::no_partition(topic, index))),
        }
    }

    async fn coordinator(&self, kind: i8, key: &str) -> Result<i32, Error> {
        let request = |version| match version {
            0 => FindCoordinatorRequest::default().with_key(text(key)),
            1..VERSION_MANY_COORDINATORS => FindCoordinatorRequest::default().with_key(text(key)).with_key_type(kind),
            _ => FindCoordinatorRequest::default().with_key_type(kind).with_coordinator_keys(vec![text(key)]),
        };
        let found = self.ask_any_broker(request).await?;
        let (code, id, message, host, port) = match found.coordinators.into_iter().next() {
            Some(one) => (one.error_code, one.node_id, one.error_message, one.host, one.port),
            None => (found.error_code, found.node_id, found.error_message, found.host, found.port),
        };
        check(code, message.as_deref(), format!("could not find the coordinator of {key}"))?;
        self.brokers.lock().addresses.insert(id.0, address(&host, port));
        Ok(id.0)
    }
}

impl Topology for Discovery {
    fn brokers(&self) -> Vec<i32> {
        self.brokers.lock().addresses.keys().copied().collect()
    }

    fn find<'a>(&'a self, destination: Destination<'a>, timeout: Duration) -> BoxFuture<'a, Result<i32, Error>> {
        Box::pin(async move {
            let (kind, key) = match destination {
                Destination::AnyBroker => return Ok(ANY_BROKER),
                Destination::Controller => return self.controller(),
                Destination::Broker(broker) => return Ok(broker),
                Destination::Leader(topic, index) => return self.leader(topic, index).await,
                Destination::Group(group) => (GROUP, group),
                Destination::Transaction(id) => (TRANSACTION, id),
            };
            let is_pending = |error: &Error| error.code() == Some(ErrorCode::CoordinatorNotAvailable.code());
            retry(timeout, || self.coordinator(kind, key), is_pending).await
        })
    }

    fn leaders<'a>(&'a self, topics: &'a [&'a str]) -> BoxFuture<'a, Result<Leaders, Error>> {
        Box::pin(async move {
            let mut leaders = Leaders::default();
            for topic in self.metadata(Some(topics), IfMissing::Fail).await?.topics {
                let name = topic.name.map(|name| name.to_string()).unwrap_or_default();
                if let Err(error) = check(topic.error_code, None, format!("topic {name}")) {
                    leaders.error.get_or_insert(error);
                    continue;
                }
                for partition in topic.partitions {
                    leaders.partitions.insert((name.clone(), partition.partition_index), partition.leader_id.0);
                }
            }
            Ok(leaders)
        })
    }

    fn is_remote(&self, _: Destination<'_>) -> bool {
        true
    }
}

impl Transport for Discovery {
    fn send<'a>(
        &'a self,
        broker: i32,
        timeout: Duration,
        request: RawRequest<'a>,
    ) -> BoxFuture<'a, Result<RawResponse, Error>> {
        Box::pin(async move {
            if broker == ANY_BROKER {
                return self.send_to_any_broker(timeout, request).await;
            }
            let connection = self.take_connection(broker, timeout).await?;
            self.connections.ask_raw(connection, request).await
        })
    }
}
