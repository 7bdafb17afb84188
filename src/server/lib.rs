//! Accepts and serves client connections.
//!
//! Invariants:
//! * the requests of a connection take effect and are answered in order; only consecutive Produce requests overlap;
//! * malformed bytes, a panic or a client that does not read affect their own connection, and no other;
//! * an idle connection holds no buffer, and one timer;
//! * on listeners with authentication, no request is processed before the client is authenticated.
//!
//! Called by `broker`.
//!
//! `klamm_client::net` reads and writes sockets, this crate runs the connections, and `api` handles their requests. Only ApiVersions and
//! the SASL requests are answered before a login. `api` converts most special values of the protocol, such as −1 for "none", to Rust types.
//!
//! Limits for untrusted clients:
//!
//! * An incomplete request reserves its announced length from a shared budget, `queued.max.request.bytes`, but its buffer grows only as
//!   bytes arrive. If its client stalls while others wait for that budget, the broker closes the connection.
//! * A client has 30 seconds to log in. Before login, the broker handles its requests one at a time, and limits each to
//!   `sasl.server.max.receive.size` (16 KiB by default).
//! * The broker decompresses at most 128 MiB of a batch.

#![forbid(unsafe_code)]

mod admission;
pub mod api;
mod clients;
mod connection;
mod context;
pub mod contracts;
mod login_warnings;
mod recent_producers;
mod refusals;
mod requests;
mod silent_brokers;
mod transactional_producers;

#[cfg(test)]
use klamm_base::system;
use klamm_base::{record, runtime, types};
use klamm_client as client;
use klamm_client::{net, security};
use klamm_config as config;
use klamm_coordinator as coordinator;
use klamm_kraft as kraft;
use klamm_partition as partition;
use klamm_protocol::{client_metrics, metadata, quota, wire};
use klamm_services::{mirror, share_partition, tier};

use crate::api::{Client, Handlers};
use crate::config::BrokerConfig;
use crate::net::{Budget, Listener, Stream, connected_pair};
use crate::runtime::logging::{debug, error, warn};
use crate::runtime::{DiskCondition, in_process, take_current};
use crate::security::{Authorizer, ListenerSecurity};
use admission::{Accepted, Acceptor, Admission, Limits};
use clients::Clients;
pub use clients::origins;
use connection::Connection;
use connection::authentication::authenticate;
use connection::session::Session;
use futures_util::FutureExt;
use futures_util::future::OptionFuture;
pub use login_warnings::LoginWarnings;
pub use recent_producers::RecentProducer;
pub use refusals::RecentBreach;
use requests::Requests;
use std::io;
use std::net::Ipv4Addr;
use std::panic::AssertUnwindSafe;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub use requests::RequestStatistics;

/// A server that accepts connections on any number of listeners.
#[derive(Clone)]
pub struct Server {
    handlers: Handlers,
    limits: Arc<Limits>,
    budget: Budget,
    /// The same for the requests of other nodes, which must not wait for those of clients.
    node_budget: Budget,
    requests: Arc<Requests>,
    clients: Clients,
    login_warnings: Arc<LoginWarnings>,
    tasks: TaskTracker,
    stop: CancellationToken,
}

impl Server {
    /// A server that handles requests with `handlers` until `stop` is cancelled. The connection limits follow changes of `config`.
    pub fn new(handlers: Handlers, config: watch::Receiver<Arc<BrokerConfig>>, stop: CancellationToken) -> Server {
        let network = &handlers.config.network;
        let memory = usize::try_from(network.request_memory_bytes).unwrap_or(usize::MAX);
        Server {
            limits: Arc::new(Limits::new(config)),
            budget: Budget::new(memory),
            node_budget: Budget::new(memory),
            requests: Arc::default(),
            clients: handlers.clients.clone(),
            login_warnings: Arc::default(),
            tasks: TaskTracker::new(),
            handlers,
            stop,
        }
    }

    /// Starts to accept connections on `listener`.
    pub fn serve(&self, listener: Listener, security: Arc<ListenerSecurity>) {
        let server = self.clone();
        self.tasks.spawn(in_process(async move {
            tokio::select! {
                () = server.stop.cancelled() => {}
                () = server.accept(&listener, &security) => {}
            }
        }));
    }

    /// Opens a connection for this process itself, which may do everything. Must be called within a tokio runtime.
    ///
    /// # Errors
    /// The process has no free file descriptors.
    pub fn connect(&self) -> io::Result<TcpStream> {
        let (near, far) = connected_pair()?;
        let everything = Authorizer::new(None, self.handlers.membership.published().images());
        let client = Client::new("", (Ipv4Addr::LOCALHOST, 0).into(), Arc::new(everything));
        self.spawn(Stream::plain(far), client, None, None);
        Ok(near)
    }

    async fn accept(&self, listener: &Listener, security: &Arc<ListenerSecurity>) {
        let mut acceptor = Acceptor::new(self, listener, &security.name);
        loop {
            let accepted = acceptor.accept().await;
            let client = Client::new(&security.name, accepted.peer, self.handlers.authorizer.clone());
            let client = Client { refusals: Some(self.handlers.refusals.clone()), ..client };
            if security.is_open() && accepted.excess.is_none() {
                self.spawn(Stream::plain(accepted.socket), client, None, accepted.admission);
            } else {
                let (server, security) = (self.clone(), security.clone());
                self.tasks.spawn(async move { server.authenticate_client(accepted, client, security).await });
            }
        }
    }

    /// Whenever the disk gets stuck, disconnects the producers whose appends hang, so that they look for the new leaders. Their tasks
    /// cannot respond, and the producers would wait for their own timeouts. Ends at once if the disk has no monitor.
    pub async fn disconnect_stuck_producers(self) {
        let mut conditions = self.handlers.partitions.disk().subscribe_condition();
        while conditions.changed().await.is_ok() {
            if take_current(&mut conditions) == DiskCondition::Stuck {
                self.clients.disconnect_appending();
            }
        }
    }

    /// Serves an authenticated client in a task of its own.
    fn spawn(&self, stream: Stream, client: Client, session: Option<Box<Session>>, admission: Option<Admission>) {
        let (peer, client) = (client.peer, Arc::new(client));
        let entry = self.clients.add(client.clone(), stream.disconnector());
        let connection = Connection::new(stream, client, session, admission, self);
        self.tasks.spawn(in_process(async move {
            if AssertUnwindSafe(connection.run()).catch_unwind().await.is_err() {
                error!(%peer, "connection task panicked; closed the connection");
            }
            drop(entry);
        }));
    }

    /// Authenticates a client, then serves it.
    async fn authenticate_client(&self, accepted: Accepted, client: Client, security: Arc<ListenerSecurity>) {
        let Accepted { socket, peer, admission, mut excess } = accepted;
        let listener = security.name.clone();
        let expiry = OptionFuture::from(excess.as_mut().and_then(|excess| excess.take_expiry()));
        let (succeeded, _) = &security.entries;
        let login = AssertUnwindSafe(authenticate(self, security.clone(), socket, client, excess)).catch_unwind();
        let outcome = tokio::select! {
            () = self.stop.cancelled() => return,
            Some(()) = expiry => return,
            outcome = login => outcome,
        };
        match outcome {
            Ok(Ok((stream, client, session))) => {
                succeeded.fetch_add((!security.is_open()).into(), Ordering::Relaxed);
                self.spawn(stream, client, session, admission);
            }
            Ok(Err(reason)) if reason.is_expected() => debug!(%peer, listener, error = %reason, "login failed"),
            Ok(Err(reason)) => {
                security.record_failure();
                let user = reason.user();
                if self.login_warnings.is_new(peer.ip(), &format!("{listener} {user:?} {reason}")) {
                    warn!(%peer, listener, user, error = %reason, "login failed");
                } else {
                    debug!(%peer, listener, user, error = %reason, "login failed again");
                }
            }
            Err(_) => error!(%peer, listener, "login task panicked; closed the connection"),
        }
    }

    /// The connected clients, in the order in which they connected. Connections delayed for exceeding their rate are not included.
    pub fn clients(&self) -> Vec<Arc<Client>> {
        self.clients.all()
    }

    /// Statistics of the requests since startup, for each API that was used.
    pub fn requests(&self) -> Vec<RequestStatistics> {
        self.requests.read()
    }

    /// Waits until all connections are closed. Cancel `stop` first.
    pub async fn stopped(&self) {
        self.tasks.close();
        self.tasks.wait().await;
    }
}
