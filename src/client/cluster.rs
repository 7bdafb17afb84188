//! The brokers of a cluster, with routing of requests to the right one.
//!
//! Invariants:
//! * there is at most one shared connection to each broker, opened on first use;
//! * metadata comes from any broker: if its connection fails, the next request uses another broker;
//! * a coordinator that is not available yet, or a topic that is being created, is awaited for at most the client's timeout.

use super::{Connection, Error, Settings, check, text, topic_name};
use crate::wire::ErrorCode;
use futures_util::future::BoxFuture;
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::messages::{FindCoordinatorRequest, MetadataRequest, MetadataResponse};
use kafka_protocol::protocol::Request;
use std::collections::{BTreeMap, HashMap};
use std::time::Duration;
use tokio::time::{Instant, sleep};

const RETRY_PAUSE: Duration = Duration::from_millis(50);
const VERSION_MANY_COORDINATORS: i16 = 4;

/// A client's connections to a cluster.
#[derive(Debug)]
pub struct Cluster {
    settings: Settings,
    /// The connection for metadata requests. `None` after it failed.
    metadata_connection: Option<Connection>,
    /// The addresses of the brokers, from the latest metadata.
    addresses: BTreeMap<i32, String>,
    controller: i32,
    connections: HashMap<i32, Connection>,
}

/// The broker that a request is sent to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Destination<'a> {
    /// Any broker.
    AnyBroker,
    /// The controller, or a broker that forwards requests to it.
    Controller,
    /// The broker with this ID.
    Broker(i32),
    /// The coordinator of a group.
    Group(&'a str),
    /// The coordinator of a transactional ID.
    Transaction(&'a str),
}

/// What to do if a topic does not exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IfMissing {
    /// Return an error.
    Fail,
    /// Create it, if the cluster allows that (`auto.create.topics.enable`).
    Create,
}

impl Cluster {
    /// Connects to the first bootstrap server that responds, and fetches the metadata of the cluster.
    ///
    /// # Errors
    /// No bootstrap server responds.
    pub async fn connect(settings: Settings) -> Result<Cluster, Error> {
        let (addresses, connections) = (BTreeMap::new(), HashMap::new());
        let mut cluster = Cluster { settings, metadata_connection: None, addresses, controller: -1, connections };
        cluster.metadata(Some(Vec::new())).await?;
        Ok(cluster)
    }

    /// Takes the metadata connection out, or opens one. The caller puts it back after it received the response, so a connection that
    /// failed or whose request was cancelled is never reused.
    async fn take_metadata_connection(&mut self) -> Result<Connection, Error> {
        if let Some(connection) = self.metadata_connection.take() {
            return Ok(connection);
        }
        let mut failure = None;
        for address in self.settings.brokers.iter().chain(self.addresses.values()) {
            match Connection::open(address, &self.settings).await {
                Err(error) => drop(failure.get_or_insert(error)),
                Ok(connection) => return Ok(connection),
            }
        }
        Err(failure.unwrap_or_else(|| Error::Usage("no broker address is configured".into())))
    }

    async fn ask_any<R: Request>(&mut self, make: impl FnOnce(i16) -> R) -> Result<R::Response, Error> {
        let mut connection = self.take_metadata_connection().await?;
        let response = connection.ask(make).await;
        self.put_back(None, connection, response.as_ref().err());
        response
    }

    /// Sends an idempotent request to any broker. If an existing connection fails, retries once with a new one.
    async fn ask_any_with_retry<R: Request>(&mut self, make: impl Fn(i16) -> R) -> Result<R::Response, Error> {
        let was_connected = self.metadata_connection.is_some();
        match self.ask_any(&make).await {
            Err(Error::Unreachable { .. }) if was_connected => self.ask_any(make).await,
            response => response,
        }
    }

    /// The settings of the client.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Shortens the timeout for later requests to single brokers.
    pub fn limit_timeout(&mut self, timeout: Duration) {
        self.settings.timeout = self.settings.timeout.min(timeout);
        // Each connection keeps the timeout with which it was opened.
        self.connections.clear();
    }

    /// The IDs of all brokers.
    pub fn brokers(&self) -> Vec<i32> {
        self.addresses.keys().copied().collect()
    }

    /// The shared connection to a broker, for sending several requests before receiving responses.
    ///
    /// # Errors
    /// The broker does not exist or does not respond.
    pub async fn connection(&mut self, broker: i32) -> Result<&mut Connection, Error> {
        if !self.connections.contains_key(&broker) {
            let address = self.addresses.get(&broker);
            let address = address.ok_or_else(|| Error::Usage(format!("the cluster has no broker {broker}")))?;
            let connection = Connection::open(address, &self.settings).await?;
            self.connections.insert(broker, connection);
        }
        Ok(self.connections.get_mut(&broker).expect("the connection exists or was just opened"))
    }

    /// An exclusive connection to a broker.
    ///
    /// # Errors
    /// As [`connection`](Cluster::connection).
    pub async fn take_connection(&mut self, broker: i32) -> Result<Connection, Error> {
        self.connection(broker).await?;
        Ok(self.connections.remove(&broker).expect("the connection was just opened"))
    }

    /// Sends a request to the right broker and returns its response.
    ///
    /// # Errors
    /// The broker is unknown or does not respond.
    pub async fn ask<R: Request>(
        &mut self,
        whom: Destination<'_>,
        make: impl FnOnce(i16) -> R,
    ) -> Result<R::Response, Error> {
        let (broker, mut connection) = self.take_for(whom).await?;
        let response = connection.ask(make).await;
        self.put_back(broker, connection, response.as_ref().err());
        response
    }

    /// Takes out the connection for a request, with the ID of its broker. The metadata connection has none.
    fn take_for<'a>(&'a mut self, whom: Destination<'a>) -> BoxFuture<'a, Result<(Option<i32>, Connection), Error>> {
        Box::pin(async move {
            if whom == Destination::AnyBroker {
                return Ok((None, self.take_metadata_connection().await?));
            }
            let broker = self.find(whom).await?;
            Ok((Some(broker), self.take_connection(broker).await?))
        })
    }

    /// Keeps a connection for later requests, unless the error of its last one rules that out.
    fn put_back(&mut self, broker: Option<i32>, connection: Connection, error: Option<&Error>) {
        match (broker, error) {
            (None, Some(Error::Unreachable { .. })) | (Some(_), Some(_)) => {}
            (None, _) => self.metadata_connection = Some(connection),
            (Some(broker), None) => drop(self.connections.insert(broker, connection)),
        }
    }

    /// The ID of the broker that a request goes to.
    ///
    /// # Errors
    /// No coordinator is available, or the cluster has no brokers.
    pub async fn find(&mut self, whom: Destination<'_>) -> Result<i32, Error> {
        let controller = Some(self.controller).filter(|id| self.addresses.contains_key(id));
        match whom {
            Destination::AnyBroker | Destination::Controller => {
                let any = controller.or_else(|| self.addresses.keys().next().copied());
                any.ok_or_else(|| Error::Usage("the cluster has no brokers".into()))
            }
            Destination::Broker(broker) => Ok(broker),
            Destination::Group(group) => self.coordinator(0, group).await,
            Destination::Transaction(id) => self.coordinator(1, id).await,
        }
    }

    /// Finds the coordinator of a group (`kind` 0) or a transactional ID (1).
    async fn coordinator(&mut self, kind: i8, key: &str) -> Result<i32, Error> {
        let deadline = Instant::now() + self.settings.timeout;
        loop {
            let request = |version| match version {
                0 => FindCoordinatorRequest::default().with_key(text(key)),
                1..VERSION_MANY_COORDINATORS => {
                    FindCoordinatorRequest::default().with_key(text(key)).with_key_type(kind)
                }
                _ => FindCoordinatorRequest::default().with_key_type(kind).with_coordinator_keys(vec![text(key)]),
            };
            let found = self.ask_any_with_retry(request).await?;
            let (code, id, message, host, port) = match found.coordinators.into_iter().next() {
                Some(one) => (one.error_code, one.node_id, one.error_message, one.host, one.port),
                None => (found.error_code, found.node_id, found.error_message, found.host, found.port),
            };
            if code == ErrorCode::CoordinatorNotAvailable.code() && Instant::now() < deadline {
                sleep(RETRY_PAUSE).await;
                continue;
            }
            check(code, message.as_deref(), format!("could not find the coordinator of {key}"))?;
            self.addresses.insert(id.0, address(&host, port));
            return Ok(id.0);
        }
    }

    /// Fetches the metadata of the cluster and of these topics, or of all topics if `names` is `None`.
    ///
    /// # Errors
    /// No broker responds.
    pub fn metadata<'a>(&'a mut self, names: Option<Vec<&'a str>>) -> BoxFuture<'a, Result<MetadataResponse, Error>> {
        Box::pin(self.metadata_or_create(names, IfMissing::Fail))
    }

    async fn metadata_or_create(
        &mut self,
        names: Option<Vec<&str>>,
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
        let found = self.ask_any_with_retry(request).await?;
        self.addresses = found.brokers.iter().map(|b| (b.node_id.0, address(&b.host, b.port))).collect();
        self.controller = found.controller_id.0;
        Ok(found)
    }

    /// Fetches a topic's metadata as it is now. Partitions may have no leader.
    ///
    /// # Errors
    /// The topic does not exist.
    pub async fn current_topic(&mut self, name: &str) -> Result<MetadataResponseTopic, Error> {
        self.existing_topic(name, IfMissing::Fail).await
    }

    /// Fetches a topic's metadata, once the topic is created. Partitions may have no leader.
    ///
    /// # Errors
    /// The topic does not exist.
    pub fn existing_topic<'a>(
        &'a mut self,
        name: &'a str,
        if_missing: IfMissing,
    ) -> BoxFuture<'a, Result<MetadataResponseTopic, Error>> {
        Box::pin(self.await_topic(name, if_missing, |topic| topic.error_code))
    }

    async fn topic_metadata(&mut self, name: &str, if_missing: IfMissing) -> Result<MetadataResponseTopic, Error> {
        let topic = self.metadata_or_create(Some(vec![name]), if_missing).await?.topics.pop();
        topic.ok_or_else(|| Error::Usage(format!("the broker returned no metadata of topic {name}")))
    }

    /// Fetches a topic's metadata, once all of its partitions have a leader.
    ///
    /// # Errors
    /// The topic does not exist, or its partitions have no leaders before the timeout.
    pub fn topic<'a>(
        &'a mut self,
        name: &'a str,
        if_missing: IfMissing,
    ) -> BoxFuture<'a, Result<MetadataResponseTopic, Error>> {
        let first_error = |topic: &MetadataResponseTopic| {
            let codes = topic.partitions.iter().map(|partition| partition.error_code);
            Some(topic.error_code).into_iter().chain(codes).find(|code| is_unusable(*code)).unwrap_or(0)
        };
        Box::pin(self.await_topic(name, if_missing, first_error))
    }

    /// Fetches a topic's metadata until `error_of` no longer returns an error that passes.
    async fn await_topic(
        &mut self,
        name: &str,
        if_missing: IfMissing,
        error_of: fn(&MetadataResponseTopic) -> i16,
    ) -> Result<MetadataResponseTopic, Error> {
        let deadline = Instant::now() + self.settings.timeout;
        loop {
            let topic = self.topic_metadata(name, if_missing).await?;
            let code = error_of(&topic);
            let is_being_created = if_missing == IfMissing::Create && code == ErrorCode::UnknownTopicOrPartition.code();
            let is_pending = is_being_created || code == ErrorCode::LeaderNotAvailable.code();
            if !is_pending || Instant::now() >= deadline {
                check(code, None, format!("topic {name}"))?;
                return Ok(topic);
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}

/// Whether a topic or partition with this error code cannot be used. One that only lacks a replica can.
fn is_unusable(code: i16) -> bool {
    code != 0 && code != ErrorCode::ReplicaNotAvailable.code()
}

/// Formats an address as `HOST:PORT`, with an IPv6 address in brackets.
pub fn address(host: &str, port: impl std::fmt::Display) -> String {
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}
