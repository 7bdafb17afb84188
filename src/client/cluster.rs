//! A client outside a cluster: its settings, its router, and the metadata of topics.
//!
//! Invariant: a topic that is being created is awaited for at most the client's timeout.

use super::discovery::{Discovery, IfMissing};
use super::{Connection, Destination, Error, Router, Settings, check};
use crate::wire::ErrorCode;
use futures_util::future::BoxFuture;
use kafka_protocol::messages::MetadataResponse;
use kafka_protocol::messages::metadata_response::MetadataResponseTopic;
use kafka_protocol::protocol::Request;
use std::sync::Arc;
use std::time::Duration;

/// A client's connections to a cluster. Clones share them.
#[derive(Clone, Debug)]
pub struct Cluster {
    settings: Settings,
    discovery: Arc<Discovery>,
    /// Has the timeout with which the client connected.
    router: Router,
}

impl Cluster {
    /// Connects to the first bootstrap server that responds, and fetches the metadata of the cluster.
    ///
    /// # Errors
    /// No bootstrap server responds.
    pub async fn connect(settings: Settings) -> Result<Cluster, Error> {
        let discovery = Arc::new(Discovery::new(settings.clone()));
        let router = Router::new(discovery.clone(), discovery.clone(), settings.timeout);
        let cluster = Cluster { settings, discovery, router };
        cluster.metadata(Some(Vec::new())).await?;
        Ok(cluster)
    }

    /// The settings of the client.
    pub fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Shortens the timeout for later requests to single brokers.
    pub fn limit_timeout(&mut self, timeout: Duration) {
        self.settings.timeout = self.settings.timeout.min(timeout);
    }

    /// The router, with the client's current timeout.
    pub fn router(&self) -> Router {
        self.router.with_timeout(self.settings.timeout)
    }

    /// The IDs of all brokers.
    pub fn brokers(&self) -> Vec<i32> {
        self.router.brokers()
    }

    /// An exclusive connection to a broker.
    ///
    /// # Errors
    /// The broker does not exist or does not respond.
    pub fn take_connection(&self, broker: i32) -> BoxFuture<'_, Result<Connection, Error>> {
        Box::pin(self.discovery.take_connection(broker, self.settings.timeout))
    }

    /// See [`Router::ask`].
    ///
    /// # Errors
    /// The broker is unknown or does not respond.
    pub async fn ask<R: Request>(
        &self,
        destination: Destination<'_>,
        make: impl FnOnce(i16) -> R + Send,
    ) -> Result<R::Response, Error> {
        let router = if destination == Destination::AnyBroker { self.router.clone() } else { self.router() };
        router.ask(destination, make).await
    }

    /// See [`Router::find`].
    ///
    /// # Errors
    /// No coordinator is available, or the cluster has no brokers.
    pub async fn find(&self, destination: Destination<'_>) -> Result<i32, Error> {
        self.router().find(destination).await
    }

    /// Fetches the metadata of the cluster and of these topics, or of all topics if `names` is `None`.
    ///
    /// # Errors
    /// No broker responds.
    pub fn metadata<'a>(&'a self, names: Option<Vec<&'a str>>) -> BoxFuture<'a, Result<MetadataResponse, Error>> {
        Box::pin(async move { self.discovery.metadata(names.as_deref(), IfMissing::Fail).await })
    }

    /// Fetches a topic's metadata as it is now. Partitions may have no leader.
    ///
    /// # Errors
    /// The topic does not exist.
    pub async fn current_topic(&self, name: &str) -> Result<MetadataResponseTopic, Error> {
        self.existing_topic(name, IfMissing::Fail).await
    }

    /// Fetches a topic's metadata, once the topic is created. Partitions may have no leader.
    ///
    /// # Errors
    /// The topic does not exist.
    pub fn existing_topic<'a>(
        &'a self,
        name: &'a str,
        if_missing: IfMissing,
    ) -> BoxFuture<'a, Result<MetadataResponseTopic, Error>> {
        let attempt = move || async move {
            let topic = self.discovery.metadata(Some(&[name]), if_missing).await?.topics.pop();
            let topic =
                topic.ok_or_else(|| Error::Usage(format!("the broker returned no metadata of topic {name}")))?;
            check(topic.error_code, None, format!("topic {name}"))?;
            Ok(topic)
        };
        let is_pending = move |error: &Error| {
            let is_unknown = error.code() == Some(ErrorCode::UnknownTopicOrPartition.code());
            error.is_no_leader() || (is_unknown && if_missing == IfMissing::Create)
        };
        Box::pin(async move { self.router().retry(attempt, is_pending).await })
    }
}
