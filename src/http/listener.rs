//! Accepts HTTP connections. Their number is limited, to leave file descriptors for Kafka clients.

use super::connections::{self, Connections, Peer};
use super::gate::Gate;
use crate::runtime::logging::debug;
use crate::security::{ListenerSecurity, Tls};
use axum::Router;
use axum::extract::connect_info::Connected;
use axum::middleware::from_fn;
use axum::serve::{IncomingStream, Listener};
use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::{JoinHandle, JoinSet};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;
use tokio_util::sync::{CancellationToken, DropGuard, WaitForCancellationFutureOwned};

/// Connections that have made room for others, but are not closed yet.
const CLOSING_MAX: usize = 16;
/// The interval at which deadlines are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The time limit of a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// The time for responses that are in progress when a listener closes.
const LAST_RESPONSES_TIMEOUT: Duration = Duration::from_millis(500);

/// A listener whose requests are served. Dropping it closes the listener.
pub(super) struct Served {
    pub(super) address: SocketAddr,
    task: JoinHandle<io::Result<()>>,
    end: DropGuard,
}

impl Served {
    /// Serves on the current runtime.
    pub(super) fn new(listener: LimitedListener, router: Router) -> io::Result<Served> {
        let (address, end) = (listener.local_addr()?, CancellationToken::new());
        let service = router.layer(from_fn(connections::track)).into_make_service_with_connect_info::<Peer>();
        let served = axum::serve(listener, service).with_graceful_shutdown(end.clone().cancelled_owned());
        Ok(Served { address, task: tokio::spawn(served.into_future()), end: end.drop_guard() })
    }

    /// Completes responses that are in progress and closes the listener.
    pub(super) async fn stop(self) {
        drop(self.end);
        // A client that does not read its response must not delay the shutdown.
        let _ = timeout(LAST_RESPONSES_TIMEOUT, self.task).await;
    }
}

/// A listener with a limited number of connections, optionally with TLS.
pub(super) struct LimitedListener {
    listener: TcpListener,
    permit: Arc<Semaphore>,
    connections: Connections,
    count_max: usize,
    /// The TLS configuration; `None` for plain HTTP.
    security: Option<Arc<ListenerSecurity>>,
    server_config: fn(&Tls) -> Arc<ServerConfig>,
    /// TLS handshakes in progress. They do not delay other connections.
    handshakes: JoinSet<Option<(Connection, SocketAddr)>>,
}

impl LimitedListener {
    /// If `gate` takes certificates, each client of TLS can present one, which its [`Peer`] then has.
    pub(super) fn new(
        listener: TcpListener,
        security: Option<Arc<ListenerSecurity>>,
        gate: &Gate,
        count_max: usize,
    ) -> LimitedListener {
        LimitedListener {
            listener,
            permit: Arc::new(Semaphore::new(count_max + CLOSING_MAX)),
            count_max,
            connections: Connections::default(),
            security,
            server_config: if gate.takes_certificates() { Tls::server_asking_for_certificate } else { Tls::server },
            handshakes: JoinSet::new(),
        }
    }

    fn tls(&self) -> Option<&Tls> {
        self.security.as_ref()?.tls.as_ref()
    }
}

impl Listener for LimitedListener {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        loop {
            let has_connections = !self.connections.is_empty();
            let next = async {
                let permit = self.permit.clone().acquire_owned().await.expect("the semaphore is never closed");
                (Listener::accept(&mut self.listener).await, permit)
            };
            let ((stream, address), permit) = tokio::select! {
                Some(result) = self.handshakes.join_next() => match result {
                    Ok(Some(accepted)) => return accepted,
                    _ => continue,
                },
                accepted = next => accepted,
                () = sleep(CHECK_INTERVAL), if has_connections => {
                    self.connections.close_overdue();
                    continue;
                }
            };
            // Pages of records are sent in pieces, which must not wait for acknowledgements. A failure only slows them down.
            let _ = stream.set_nodelay(true);
            let mut place = Place::new(self.connections.admit(address, self.count_max), permit);
            let Some(tls) = self.tls() else {
                return (Connection { stream: Either::Left(stream), place }, address);
            };
            let handshake = timeout(HANDSHAKE_TIMEOUT, TlsAcceptor::from((self.server_config)(tls)).accept(stream));
            self.handshakes.spawn(async move {
                let closed = place.peer.closed.clone();
                let finished = closed.run_until_cancelled(handshake).await?.ok()?;
                match finished {
                    Ok(stream) => {
                        place.peer.certificates = stream.get_ref().1.peer_certificates().unwrap_or_default().into();
                        Some((Connection { stream: Either::Right(Box::new(stream)), place }, address))
                    }
                    Err(error) => {
                        debug!(peer = %address, %error, "TLS handshake on the admin listener failed; use https:// to open the console");
                        None
                    }
                }
            });
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

impl Connected<IncomingStream<'_, LimitedListener>> for Peer {
    fn connect_info(stream: IncomingStream<'_, LimitedListener>) -> Peer {
        stream.io().place.peer.clone()
    }
}

/// Counts towards the limit of connections until it is dropped.
struct Place {
    peer: Peer,
    closed: Pin<Box<WaitForCancellationFutureOwned>>,
    _close: DropGuard,
    _permit: OwnedSemaphorePermit,
}

impl Place {
    fn new(peer: Peer, permit: OwnedSemaphorePermit) -> Place {
        let closed = Box::pin(peer.closed.clone().cancelled_owned());
        Place { _close: peer.closed.clone().drop_guard(), peer, closed, _permit: permit }
    }

    /// Fails if the connection must close, and otherwise wakes the task when it must.
    fn check_open(&mut self, cx: &mut Context<'_>) -> io::Result<()> {
        if self.closed.as_mut().poll(cx).is_ready() { Err(io::ErrorKind::TimedOut.into()) } else { Ok(()) }
    }
}

/// A connection whose reads and writes fail once it has lost its place.
pub(super) struct Connection {
    stream: Either<TcpStream, Box<TlsStream<TcpStream>>>,
    place: Place,
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        self.place.check_open(cx)?;
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.place.check_open(cx)?;
        let written = Pin::new(&mut self.stream).poll_write(cx, bytes);
        if written.is_ready() {
            self.place.peer.record_write();
        } else {
            self.place.peer.record_blocked_write();
        }
        written
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.place.check_open(cx)?;
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.place.check_open(cx)?;
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
