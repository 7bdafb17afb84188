//! Accepts connections to the console, metrics and health checks. Their number is limited, to leave file descriptors for Kafka clients.

use crate::security::{ListenerSecurity, Tls};
use axum::extract::connect_info::Connected;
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
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;
use tracing::debug;

/// A browser opens six connections per page, Prometheus one.
const CONNECTIONS_MAX: usize = 200;
/// The time limit of a TLS handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);

/// A listener with a limited number of connections, optionally with TLS.
pub(super) struct LimitedListener {
    listener: TcpListener,
    permit: Arc<Semaphore>,
    /// The TLS configuration; `None` for plain HTTP.
    security: Option<Arc<ListenerSecurity>>,
    /// TLS handshakes in progress. They do not delay other connections.
    handshakes: JoinSet<Option<(Connection, SocketAddr)>>,
}

impl LimitedListener {
    pub(super) fn new(listener: TcpListener, security: Option<Arc<ListenerSecurity>>) -> LimitedListener {
        LimitedListener {
            listener,
            permit: Arc::new(Semaphore::new(CONNECTIONS_MAX)),
            security,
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
            let next = async {
                let permit = self.permit.clone().acquire_owned().await.expect("the semaphore is never closed");
                (Listener::accept(&mut self.listener).await, permit)
            };
            let ((stream, peer), permit) = tokio::select! {
                Some(result) = self.handshakes.join_next() => match result {
                    Ok(Some(accepted)) => return accepted,
                    _ => continue,
                },
                accepted = next => accepted,
            };
            // Pages of records are sent in pieces, which must not wait for acknowledgements. A failure only slows them down.
            let _ = stream.set_nodelay(true);
            let Some(tls) = self.tls() else {
                return (Connection { stream: Either::Left(stream), _permit: permit }, peer);
            };
            let handshake = TlsAcceptor::from(tls.server()).accept(stream);
            self.handshakes.spawn(async move {
                match timeout(HANDSHAKE_TIMEOUT, handshake).await {
                    Ok(Ok(stream)) => Some((Connection { stream: Either::Right(Box::new(stream)), _permit: permit }, peer)),
                    Ok(Err(error)) => {
                        debug!(%peer, %error, "TLS handshake on the admin listener failed; use https:// to open the console");
                        None
                    }
                    Err(_) => None,
                }
            });
        }
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}

/// The address from which a request comes.
#[derive(Clone, Copy, Debug)]
pub(super) struct Peer(pub(super) SocketAddr);

impl Connected<IncomingStream<'_, LimitedListener>> for Peer {
    fn connect_info(stream: IncomingStream<'_, LimitedListener>) -> Peer {
        Peer(*stream.remote_addr())
    }
}

/// A connection that counts towards the limit until it is dropped.
pub(super) struct Connection {
    stream: Either<TcpStream, Box<TlsStream<TcpStream>>>,
    _permit: OwnedSemaphorePermit,
}

impl AsyncRead for Connection {
    fn poll_read(mut self: Pin<&mut Self>, cx: &mut Context<'_>, buffer: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
