//! Sends requests to the active controller.
//!
//! Invariants:
//! * only the observer of the metadata log, or the controller in this process, finds out which controller is active; requests wait for that;
//! * a request that reaches a former controller is sent again to the new one, until its deadline;
//! * a request of a client is never repeated while the same controller may work on it.
//!
//! Source: `NodeToControllerChannelManager`.

use super::OwnController;
use super::active_controller::ActiveController;
use crate::client::{Connection, Connections, Error, Settings};
use crate::runtime::{Watched, take_current};
use crate::wire::ErrorCode;
use futures_util::FutureExt;
use kafka_protocol::messages::{DescribeClusterRequest, DescribeClusterResponse};
use kafka_protocol::protocol::Request;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout_at};

/// The pause before a retry if the active controller has not changed.
const RETRY_PAUSE: Duration = Duration::from_millis(50);
/// How long to wait for the response of one controller before a retry.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long the search for the active controller avoids one that is silent, and gives the others little time. An election is over by then.
const SEARCH_TIME: Duration = Duration::from_secs(2);
const SEARCH_TIMEOUT: Duration = Duration::from_millis(700);

/// When a request without a response is sent again.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Repeat {
    /// After an election, a loss of contact, or [`RESPONSE_TIMEOUT`].
    AfterSilence,
    /// Only after an election.
    AfterElection,
}

/// No controller has handled a request before its deadline.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("no response from the active controller: {0}")]
pub struct ControllerUnavailable(pub String);

/// A response whose error code shows whether it comes from the active controller.
pub(super) trait ControllerResponse {
    fn code(&self) -> i16;
}

macro_rules! controller_responses {
    ($($response:ident)*) => {
        $(impl ControllerResponse for kafka_protocol::messages::$response {
            fn code(&self) -> i16 {
                self.error_code
            }
        })*
    };
}

controller_responses! {
    BrokerRegistrationResponse BrokerHeartbeatResponse AlterPartitionResponse AllocateProducerIdsResponse EnvelopeResponse
    AssignReplicasToDirsResponse DescribeQuorumResponse
}

impl ControllerResponse for kafka_protocol::messages::CreateTopicsResponse {
    /// Each topic has an error code.
    fn code(&self) -> i16 {
        self.topics.first().map_or(0, |topic| topic.error_code)
    }
}

/// Asks a controller for the addresses of all controllers and the id of their cluster (KIP-919).
///
/// # Errors
/// It does not respond.
pub async fn describe_controllers(connection: &mut Connection) -> Result<DescribeClusterResponse, Error> {
    /// `EndpointType`.
    const CONTROLLER_ENDPOINTS: i8 = 2;
    connection.ask(|_| DescribeClusterRequest::default().with_endpoint_type(CONTROLLER_ENDPOINTS)).await
}

/// The active controller, and connections to it.
#[derive(Debug)]
pub(super) struct ControllerChannel {
    connections: Connections,
    active: watch::Sender<Option<ActiveController>>,
    /// The address of a controller that has stopped responding to pings, and the time of the first report.
    silent: watch::Sender<Option<(String, Instant)>>,
}

impl ControllerChannel {
    pub(super) fn new(settings: Settings) -> Arc<ControllerChannel> {
        Arc::new(ControllerChannel {
            connections: Connections::new(settings),
            active: watch::Sender::new(None),
            silent: watch::Sender::default(),
        })
    }

    /// A channel for a broker that shares its process with one of the controllers.
    pub(super) fn to_own_controller(settings: Settings, own: OwnController) -> Arc<ControllerChannel> {
        let connections = Connections::new(settings).with_own_node(OwnController::ADDRESS, own.connect);
        Arc::new(ControllerChannel { connections, active: own.active, silent: watch::Sender::default() })
    }

    /// The active controller, if it is known.
    pub(super) fn active(&self) -> Option<ActiveController> {
        self.active.current()
    }

    /// Subscribes to the active controller.
    pub(super) fn subscribe(&self) -> watch::Receiver<Option<ActiveController>> {
        self.active.subscribe()
    }

    /// Sets the active controller. `None` starts the search for a new one.
    pub(super) fn set_active(&self, active: Option<ActiveController>) {
        self.active.send_if_modified(|known| {
            let is_new = *known != active;
            *known = active;
            is_new
        });
    }

    /// Sets the address of a controller that has stopped responding to pings.
    pub(super) fn set_silent(&self, address: Option<&str>) {
        self.silent.send_if_modified(|known| {
            let is_new = known.as_ref().map(|(known, _)| known.as_str()) != address;
            if is_new {
                *known = address.map(|address| (address.to_owned(), Instant::now()));
            }
            is_new
        });
    }

    /// Waits for a response from this address, but gives up early if the controller there may be the silent one.
    pub(super) async fn unless_silent<T>(
        &self,
        address: &str,
        response: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let silence = async {
            let mut reports = self.silent.subscribe();
            loop {
                let report = take_current(&mut reports).filter(|(_, since)| since.elapsed() < SEARCH_TIME);
                match report {
                    Some((silent, _)) if silent == address => return,
                    // The settings may have another name for it.
                    Some(_) if self.active().is_none() => return sleep(SEARCH_TIMEOUT).await,
                    Some(_) | None => drop(reports.changed().await),
                }
            }
        };
        tokio::select! {
            biased;
            () = silence => Err(Error::Unreachable { address: address.into(), reason: "it does not respond".into() }),
            response = response => response,
        }
    }

    /// Sends a request to the active controller, and to its successor after an election, until it is handled or `timeout` has passed.
    /// `make` builds the request for the negotiated version.
    pub(super) async fn send<R>(
        &self,
        timeout: Duration,
        make: impl Fn(i16) -> R,
    ) -> Result<R::Response, ControllerUnavailable>
    where
        R: Request,
        R::Response: ControllerResponse,
    {
        self.send_until_handled(timeout, Repeat::AfterSilence, make).await
    }

    /// As [`send`](ControllerChannel::send), for a request whose repetition has another result, such as TOPIC_ALREADY_EXISTS. However slow
    /// the controller is, the request is sent again only if it was not accepted, its connection has failed, or an election has ended.
    pub(super) async fn send_patiently<R>(
        &self,
        timeout: Duration,
        request: &R,
    ) -> Result<R::Response, ControllerUnavailable>
    where
        R: Request + Clone,
        R::Response: ControllerResponse,
    {
        self.send_until_handled(timeout, Repeat::AfterElection, |_| request.clone()).await
    }

    async fn send_until_handled<R>(
        &self,
        timeout: Duration,
        repeat: Repeat,
        make: impl Fn(i16) -> R,
    ) -> Result<R::Response, ControllerUnavailable>
    where
        R: Request,
        R::Response: ControllerResponse,
    {
        let deadline = Instant::now() + timeout;
        let response_timeout = match repeat {
            Repeat::AfterSilence => RESPONSE_TIMEOUT,
            Repeat::AfterElection => timeout,
        };
        let mut last = String::from("no active controller is known");
        // Boxed to keep the tasks of all connections small.
        let sending = Box::pin(async {
            loop {
                let mut changes = self.active.subscribe();
                let active = changes.wait_for(Option::is_some).await.expect("`self` holds the sender").clone();
                let ActiveController { id, epoch, address } = active.expect("`wait_for` returns a known controller");
                last = format!("{address} does not respond");
                #[cfg(debug_assertions)]
                if let Some(delay) = crate::runtime::simulation::current().map(|one| one.request_delay(R::KEY)) {
                    sleep(delay).await;
                }
                let is_replaced = |new: &Option<ActiveController>| match new {
                    // A controller that is out of contact may still be the active one.
                    None => repeat == Repeat::AfterSilence,
                    Some(new) => {
                        new.id != id || new.epoch != epoch || (repeat == Repeat::AfterSilence && new.address != address)
                    }
                };
                let result = tokio::select! {
                    biased;
                    result = self.connections.send(&address, response_timeout, &make) => result,
                    // After an election, the former controller may never respond.
                    () = changes.wait_for(is_replaced).map(drop) => continue,
                };
                match result {
                    Ok(response) if response.code() != ErrorCode::NotController.code() => return response,
                    Ok(_) => {
                        // Its name may have led to another controller.
                        self.connections.disconnect(&address);
                        last = format!("{address} is no longer active");
                    }
                    Err(error) => last = error.to_string(),
                }
                // The observer soon finds the new one.
                tokio::select! {
                    _ = changes.changed() => {}
                    () = sleep(RETRY_PAUSE) => {}
                }
            }
        });
        timeout_at(deadline, sending).await.map_err(|_| ControllerUnavailable(last))
    }
}
