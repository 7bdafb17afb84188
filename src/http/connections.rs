//! The deadlines of HTTP connections, and which of them makes room for a new one.
//!
//! Invariants:
//! * a client has [`TIMEOUT`] to send a request's headers, to send its body, and to read more of a response;
//! * a new connection is never refused: the address with the most connections loses one, an idle one if it has any.

use axum::body::{Body, HttpBody};
use axum::extract::{ConnectInfo, Request};
use axum::http::StatusCode;
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use futures_util::StreamExt;
use futures_util::stream::unfold;
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tokio_rustls::rustls::pki_types::CertificateDer;
use tokio_util::sync::CancellationToken;

/// A browser opens six connections per page, Prometheus one.
pub(super) const CONNECTIONS_MAX: usize = 200;
const TIMEOUT: Duration = Duration::from_secs(30);

/// The client of a connection.
#[derive(Clone, Debug)]
pub(super) struct Peer {
    pub(super) address: SocketAddr,
    /// Cancelled when the connection must close, or has closed.
    pub(super) closed: CancellationToken,
    /// The client has the key of the first one. Nobody may have checked who signed it.
    pub(super) certificates: Arc<[CertificateDer<'static>]>,
    activity: Arc<Mutex<Activity>>,
}

#[derive(Debug)]
struct Activity {
    /// Requests whose response is still being produced.
    requests: usize,
    /// When the connection was accepted, or last sent something. Reads do not count, so headers cannot trickle in.
    active_at: Instant,
    blocked_since: Option<Instant>,
}

impl Peer {
    pub(super) fn record_write(&self) {
        let mut activity = self.activity.lock();
        activity.active_at = Instant::now();
        activity.blocked_since = None;
    }

    pub(super) fn record_blocked_write(&self) {
        self.activity.lock().blocked_since.get_or_insert_with(Instant::now);
    }

    /// Since when the connection waits for its client; `None` while the client waits for the broker.
    fn idle_since(&self) -> Option<Instant> {
        let activity = self.activity.lock();
        activity.blocked_since.or((activity.requests == 0).then_some(activity.active_at))
    }
}

/// The open connections.
#[derive(Debug, Default)]
pub(super) struct Connections(Vec<Peer>);

impl Connections {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Adds a connection, and closes another one if there are too many.
    pub(super) fn admit(&mut self, address: SocketAddr, count_max: usize) -> Peer {
        self.close_overdue();
        if self.0.len() >= count_max {
            let mut counts: HashMap<IpAddr, usize> = HashMap::new();
            for peer in &self.0 {
                *counts.entry(peer.address.ip()).or_default() += 1;
            }
            let rank = |peer: &&Peer| (counts[&peer.address.ip()], peer.idle_since().map(Reverse));
            // Among equals, the oldest.
            if let Some(peer) = self.0.iter().rev().max_by_key(rank) {
                peer.closed.cancel();
            }
        }
        let activity = Activity { requests: 0, active_at: Instant::now(), blocked_since: None };
        let peer = Peer {
            address,
            closed: CancellationToken::new(),
            certificates: Arc::default(),
            activity: Arc::new(Mutex::new(activity)),
        };
        self.0.push(peer.clone());
        peer
    }

    pub(super) fn close_overdue(&mut self) {
        self.0.retain(|peer| {
            if peer.idle_since().is_some_and(|since| since.elapsed() >= TIMEOUT) {
                peer.closed.cancel();
            }
            !peer.closed.is_cancelled()
        });
    }
}

/// Keeps a connection from being idle until it is dropped.
struct RunningRequest(Peer);

impl RunningRequest {
    fn begin(peer: &Peer) -> RunningRequest {
        peer.activity.lock().requests += 1;
        RunningRequest(peer.clone())
    }
}

impl Drop for RunningRequest {
    fn drop(&mut self) {
        let mut activity = self.0.activity.lock();
        activity.requests -= 1;
        activity.active_at = Instant::now();
    }
}

/// Middleware that records when a connection is in use, and limits the time for the body of a request.
pub(super) async fn track(ConnectInfo(peer): ConnectInfo<Peer>, request: Request, next: Next) -> Response {
    let running = RunningRequest::begin(&peer);
    let Some(response) = peer.closed.run_until_cancelled(next.run(request.map(with_deadline))).await else {
        return StatusCode::SERVICE_UNAVAILABLE.into_response();
    };
    if HttpBody::size_hint(response.body()).exact().is_some() {
        return response;
    }
    // A search continues while its response is sent, and may be silent for a long time.
    response.map(|body| {
        Body::from_stream(body.into_data_stream().map(move |chunk| {
            let _held = &running;
            chunk
        }))
    })
}

fn with_deadline(body: Body) -> Body {
    if HttpBody::is_end_stream(&body) {
        return body;
    }
    let deadline = Instant::now() + TIMEOUT;
    Body::from_stream(unfold(body.into_data_stream(), move |mut chunks| async move {
        let chunk = match timeout_at(deadline, chunks.next()).await {
            Ok(chunk) => chunk?,
            Err(elapsed) => Err(axum::Error::new(elapsed)),
        };
        Some((chunk, chunks))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::time::advance;

    fn address(host: u8) -> SocketAddr {
        SocketAddr::from(([127, 0, 0, host], 1))
    }

    #[tokio::test(start_paused = true)]
    async fn idle_and_stalled_connections_are_closed_but_not_those_that_wait_for_the_broker() {
        let mut connections = Connections::default();
        let peers = [1, 2, 3, 4].map(|host| connections.admit(address(host), CONNECTIONS_MAX));
        let [_idle, searching, stalled, reading] = &peers;
        let _running = [RunningRequest::begin(searching), RunningRequest::begin(stalled)];
        stalled.record_blocked_write();
        reading.record_blocked_write();
        advance(TIMEOUT / 2).await;
        stalled.record_blocked_write();
        reading.record_write();
        advance(TIMEOUT / 2).await;
        connections.close_overdue();
        assert_eq!(peers.each_ref().map(|peer| peer.closed.is_cancelled()), [true, false, true, false]);
    }

    #[tokio::test(start_paused = true)]
    async fn the_address_with_the_most_connections_makes_room() {
        let mut connections = Connections::default();
        let probe = connections.admit(address(1), CONNECTIONS_MAX);
        let many: Vec<Peer> = (1..CONNECTIONS_MAX).map(|_| connections.admit(address(2), CONNECTIONS_MAX)).collect();
        let _running = RunningRequest::begin(&many[0]);
        connections.admit(address(2), CONNECTIONS_MAX);
        assert_eq!([&probe, &many[0], &many[1]].map(|peer| peer.closed.is_cancelled()), [false, false, true]);
    }

    #[tokio::test(start_paused = true)]
    async fn a_body_that_does_not_arrive_is_an_error() {
        let body = Body::from_stream(futures_util::stream::pending::<std::io::Result<Vec<u8>>>());
        assert!(axum::body::to_bytes(with_deadline(body), 100).await.is_err());
    }
}
