//! Sends a request to a broker, a partition's leader, a coordinator or the controller.
//!
//! Invariants:
//! * [`Router::ask`] sends a request once. Only its caller can tell whether a repetition is harmless, and asks for it with
//!   [`Router::retry`];
//! * each attempt looks its destination up again;
//! * inside a broker, that broker is a destination like any other.

use super::query::Query;
use super::transport::{RawRequest, RawResponse, Transport, versions_with_topic_names};
use super::{Error, Partition};
use crate::types::Backoff;
use futures_util::future::BoxFuture;
use kafka_protocol::protocol::{Request, VersionRange};
use std::collections::HashMap;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const FIRST_PAUSE: Duration = Duration::from_millis(5);
const PAUSE_MAX: Duration = Duration::from_millis(200);

/// Sends requests to the brokers of a cluster. Clones share their connections.
#[derive(Clone, Debug)]
pub struct Router {
    topology: Arc<dyn Topology>,
    transport: Arc<dyn Transport>,
    timeout: Duration,
    /// Whether the requests are those of a broker itself, and not of a client.
    pub(super) is_internal: bool,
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
    /// The leader of a topic's partition.
    Leader(&'a str, i32),
    /// The coordinator of a group.
    Group(&'a str),
    /// The coordinator of a transactional ID.
    Transaction(&'a str),
}

/// The brokers of a cluster and their roles. A client requests them from the cluster; a broker has them in its metadata.
pub trait Topology: fmt::Debug + Send + Sync {
    /// See [`Router::brokers`].
    fn brokers(&self) -> Vec<i32>;

    /// See [`Router::find`]. Waits at most `timeout` for a coordinator to become available.
    fn find<'a>(&'a self, destination: Destination<'a>, timeout: Duration) -> BoxFuture<'a, Result<i32, Error>>;

    /// The leaders of the partitions of these topics.
    fn leaders<'a>(&'a self, topics: &'a [&'a str]) -> BoxFuture<'a, Result<Leaders, Error>>;

    /// See [`Router::is_remote`].
    fn is_remote(&self, destination: Destination<'_>) -> bool;
}

/// The leaders of the partitions of some topics.
#[derive(Debug, Default)]
pub struct Leaders {
    /// The leader of each partition; −1 for none.
    pub partitions: HashMap<Partition, i32>,
    /// Why the first topic that is missing in `partitions` could not be described.
    pub error: Option<Error>,
}

impl Router {
    /// A router that waits at most `timeout` for a response.
    pub fn new(topology: Arc<dyn Topology>, transport: Arc<dyn Transport>, timeout: Duration) -> Router {
        Router { topology, transport, timeout, is_internal: false }
    }

    /// The same router for a broker's own requests. Their reads do not count as those of a consumer.
    #[must_use]
    pub fn internal(self) -> Router {
        Router { is_internal: true, ..self }
    }

    /// The same router with another timeout.
    #[must_use]
    pub fn with_timeout(&self, timeout: Duration) -> Router {
        Router { timeout, ..self.clone() }
    }

    /// The same router with another transport.
    #[must_use]
    pub fn with_transport(&self, transport: Arc<dyn Transport>) -> Router {
        Router { transport, ..self.clone() }
    }

    /// The IDs of the brokers that are not fenced.
    pub fn brokers(&self) -> Vec<i32> {
        self.topology.brokers()
    }

    /// The ID of the broker that a request goes to. It is negative for a bootstrap server.
    ///
    /// # Errors
    /// The partition does not exist or has no leader, no coordinator is available, or the cluster has no brokers.
    pub async fn find(&self, destination: Destination<'_>) -> Result<i32, Error> {
        self.topology.find(destination, self.timeout).await
    }

    /// The leaders of all partitions of these topics; −1 for none.
    ///
    /// # Errors
    /// A topic does not exist.
    pub async fn leaders(&self, topics: &[&str]) -> Result<HashMap<Partition, i32>, Error> {
        let leaders = self.topology.leaders(topics).await?;
        leaders.error.map_or(Ok(leaders.partitions), Err)
    }

    /// Like [`leaders`](Router::leaders), but omits topics that do not exist, or that the client may not describe.
    ///
    /// # Errors
    /// No broker responds.
    pub async fn known_leaders(&self, topics: &[&str]) -> Result<HashMap<Partition, i32>, Error> {
        Ok(self.topology.leaders(topics).await?.partitions)
    }

    /// Whether a request would leave this process now. Inside a broker, this is also false if the destination has no broker.
    pub fn is_remote(&self, destination: Destination<'_>) -> bool {
        self.topology.is_remote(destination)
    }

    /// Sends a request and returns its response. `make` builds it for the highest common version that identifies topics by name.
    ///
    /// # Errors
    /// The broker cannot be [found](Router::find), does not support the API, or does not respond.
    pub async fn ask<R: Request>(
        &self,
        destination: Destination<'_>,
        make: impl FnOnce(i16) -> R + Send,
    ) -> Result<R::Response, Error> {
        let mut request = RawRequest::new(make);
        request.versions = versions_with_topic_names(request.api_key, request.versions);
        self.send(destination, request).await?.decode::<R>()
    }

    /// Like [`ask`](Router::ask), for a request that was built for one version.
    ///
    /// # Errors
    /// As [`ask`](Router::ask).
    pub async fn ask_in_version<R: Request + Send>(
        &self,
        destination: Destination<'_>,
        version: i16,
        request: R,
    ) -> Result<R::Response, Error> {
        let mut request = RawRequest::new(|_| request);
        request.versions = VersionRange { min: version, max: version };
        self.send(destination, request).await?.decode::<R>()
    }

    /// Sends a query to a broker. `None` if that is Apache Kafka, or lacks the service.
    ///
    /// # Errors
    /// As [`ask`](Router::ask) and [`Query::read_reply`].
    pub async fn query<Q: Query>(&self, broker: i32, query: &Q, failure: &str) -> Result<Option<Q::Reply>, Error> {
        let request = query.to_request();
        let response = self.ask(Destination::Broker(broker), |_| request).await?;
        Q::read_reply(&response, &format!("broker {broker}"), failure)
    }

    /// Repeats `attempt` with growing pauses while its error is transient. No attempt starts after the router's timeout.
    ///
    /// # Errors
    /// The error of the last attempt.
    pub async fn retry<T, E, F: Future<Output = Result<T, E>>>(
        &self,
        attempt: impl Fn() -> F,
        is_transient: impl Fn(&E) -> bool,
    ) -> Result<T, E> {
        retry(self.timeout, attempt, is_transient).await
    }

    /// How long it waits for a response.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    pub(super) fn send<'a>(
        &'a self,
        destination: Destination<'a>,
        request: RawRequest<'a>,
    ) -> BoxFuture<'a, Result<RawResponse, Error>> {
        Box::pin(async move {
            let broker = self.find(destination).await?;
            self.transport.send(broker, self.timeout, request).await
        })
    }
}

/// See [`Router::retry`].
pub(super) async fn retry<T, E, F: Future<Output = Result<T, E>>>(
    timeout: Duration,
    attempt: impl Fn() -> F,
    is_transient: impl Fn(&E) -> bool,
) -> Result<T, E> {
    let since = Instant::now();
    let mut backoff = Backoff::new(FIRST_PAUSE, PAUSE_MAX);
    loop {
        let pause = backoff.next_pause();
        match attempt().await {
            Err(error) if is_transient(&error) && since.elapsed() + pause < timeout => {}
            result => return result,
        }
        sleep(pause).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::cell::RefCell;

    /// The times of all attempts in milliseconds, if each fails with the next of these errors. `true` is a transient one.
    async fn attempts(errors: impl Iterator<Item = bool>) -> Vec<u128> {
        let since = Instant::now();
        let errors = RefCell::new(errors);
        let times = RefCell::new(Vec::new());
        let attempt = || {
            times.borrow_mut().push(since.elapsed().as_millis());
            std::future::ready(errors.borrow_mut().next().map_or(Ok(()), Err))
        };
        let _ = retry(Duration::from_millis(800), attempt, |is_transient| *is_transient).await;
        times.into_inner()
    }

    #[tokio::test(start_paused = true)]
    async fn pauses_grow_and_no_attempt_starts_after_the_timeout() {
        assert_eq!(attempts(std::iter::repeat(true)).await, [0, 5, 15, 35, 75, 155, 315, 515, 715]);
    }

    #[tokio::test(start_paused = true)]
    async fn retries_end_with_a_success_or_a_final_error() {
        assert_eq!(attempts([true].into_iter()).await, [0, 5]);
        assert_eq!(attempts([true, false, true].into_iter()).await, [0, 5]);
    }
}
