//! The admin listener: an HTTP server for the console, Prometheus metrics and health checks. `registry` and `ingest` have their own.
//!
//! Invariants:
//! * except for changes, it takes no lock that an append takes;
//! * it responds from before the partitions are opened until the broker has stopped;
//! * it has its own thread, so that health checks and metrics answer while a disk hangs. All other handlers run on the workers;
//! * metrics are computed on request, so they cost nothing if nobody reads them.
//!
//! Called by `broker`.
//!
//! Metrics sometimes take the lock of a log whose older segments are only in a bucket.
//!
//! The console checks the viewer's permissions, reads metadata from the `ClusterImage`, and uses `client::admin` for most other operations.
//! Each broker reports its own statistics in a tagged field of DescribeLogDirs (`console/reports/`). The report includes metrics pushed by
//! clients, which `client_metrics` keeps in memory.
//!
//! *Deliberately absent*: a framework or a build step for the console, whose pages work without its one script (decision 0014).

#![forbid(unsafe_code)]
#![cfg_attr(not(feature = "console"), allow(dead_code, reason = "only pages read all of the history and the logins"))]

mod connections;
#[cfg(feature = "console")]
mod console;
mod error;
mod faults;
mod gate;
mod health;
mod history;
#[cfg(feature = "console")]
mod ingest;
mod lag;
mod listener;
mod metrics;
mod monitored;
#[cfg(feature = "console")]
mod registry;
mod reset;
mod snapshot;
mod summary;
mod traffic;
mod viewer;
#[cfg(not(feature = "console"))]
mod without_console;

#[cfg(feature = "console")]
pub use ingest::IngestListener;
#[cfg(feature = "console")]
pub use registry::{RegistryListener, follow_contracts};

#[cfg(feature = "console")]
use klamm_base::record;
use klamm_base::{runtime, system, types};
use klamm_client as client;
use klamm_client::security;
use klamm_config as config;
use klamm_coordinator as coordinator;
use klamm_kraft as kraft;
use klamm_partition as partition;
#[cfg(feature = "console")]
use klamm_protocol::quota;
use klamm_protocol::{client_metrics, metadata, wire};
use klamm_server as server;
use klamm_services::{mirror, share_partition, tier};
use klamm_storage as storage;
#[cfg(feature = "console")]
use klamm_tools as tools;

use crate::config::BrokerConfig;
use crate::kraft::controller::{Controller, QuorumState};
use crate::kraft::membership::BrokerState;
use crate::partition::Maintenance;
#[cfg(feature = "console")]
use crate::runtime::logging::warn;
use crate::security::ListenerSecurity;
use crate::server::Server;
use crate::server::api::Handlers;
#[cfg(feature = "console")]
use crate::tools::schema::{self, Registry, RegistryConfig};
use axum::Router;
use axum::extract::Request;
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::middleware::{Next, from_fn, from_fn_with_state};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
#[cfg(feature = "console")]
use console::Searches;
use gate::{Door, Gate, guard, only_operators};
use history::History;
use listener::{LimitedListener, Served};
use parking_lot::Mutex;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::AbortOnDropHandle;
#[cfg(not(feature = "console"))]
use without_console as console;

/// How long a page or a sample waits for a broker.
const BROKER_TIMEOUT: Duration = Duration::from_secs(3);
/// After this time, workers that start no task count as stalled.
const STALL_TIMEOUT: Duration = Duration::from_secs(3);
/// Half of the time that Prometheus waits by default.
const METRICS_TIMEOUT: Duration = Duration::from_secs(5);
/// Limits the threads that a hanging disk can hold.
const SCRAPES_MAX: usize = 4;

/// The parts of a broker that the console and metrics read.
pub struct AdminContext {
    /// The request handlers' services.
    pub services: Handlers,
    /// The controller in this process.
    pub controller: Option<Arc<Controller>>,
    /// Background work on partitions.
    pub maintenance: Arc<Maintenance>,
    /// The server that holds the client connections.
    pub server: Server,
    /// The built-in schema registry.
    #[cfg(feature = "console")]
    pub registry: Option<Arc<registry::Registry>>,
    /// The security settings of each listener.
    pub listener_security: Arc<[Arc<ListenerSecurity>]>,
}

impl AdminContext {
    /// Whether the controllers of the cluster do not let this broker lead partitions.
    fn is_fenced(&self) -> bool {
        self.services.membership.state() != BrokerState::Serving
    }

    /// The state of the metadata quorum, as the controller of this process sees it, or else as the broker does.
    fn quorum_state(&self) -> QuorumState {
        match &self.controller {
            Some(controller) => controller.quorum().state(),
            None => self.services.membership.quorum_state(),
        }
    }
}

/// A broker that has started, with its history and running searches.
struct RunningBroker {
    context: AdminContext,
    history: Mutex<History>,
    summaries: Mutex<summary::Summaries>,
    #[cfg(feature = "console")]
    searches: Arc<Searches>,
    /// The registry of `[admin] schema_registry`, or why its settings are invalid.
    #[cfg(feature = "console")]
    registry: Option<Arc<Result<Registry, schema::Error>>>,
    /// Held while dead letters are sent back.
    redrive: Mutex<()>,
    runtime: Handle,
}

impl RunningBroker {
    async fn are_workers_stalled(&self) -> bool {
        timeout(STALL_TIMEOUT, self.runtime.spawn(async {})).await.is_err()
    }

    /// An admin client for one page or sample. It reads from this broker without ACLs.
    fn admin_client(&self) -> client::admin::Admin {
        client::admin::Admin::new(self.context.services.router.with_timeout(BROKER_TIMEOUT))
    }
}

/// The state that all HTTP handlers share, from before the broker has started.
struct AdminState {
    running: OnceLock<Arc<RunningBroker>>,
    /// Cancelled when the broker begins to stop.
    stop: CancellationToken,
    gate: Gate,
    scrapes: Arc<Semaphore>,
}

/// The admin listener. Dropping it closes the listener.
pub struct Admin {
    state: Arc<AdminState>,
    served: Served,
    _thread: DropGuard,
}

impl Admin {
    /// Serves requests on `listener`. Until [`Admin::open`] is called, responses state that the broker is starting. `security` has the
    /// settings of each listener in `config`, and then those of the console if it has TLS. `stop` is cancelled when the broker begins to
    /// stop.
    ///
    /// # Errors
    /// The process is out of threads or file descriptors.
    pub fn serve(
        listener: TcpListener,
        config: &BrokerConfig,
        security: &[Arc<ListenerSecurity>],
        stop: CancellationToken,
    ) -> io::Result<Admin> {
        let address = listener.local_addr()?;
        let state = Arc::new(AdminState {
            running: OnceLock::new(),
            stop,
            gate: Gate::new(Door::Console, address.ip(), config, security),
            scrapes: Arc::new(Semaphore::new(SCRAPES_MAX)),
        });
        let router = Router::new()
            .route("/api/v1/dev/reset", post(reset::reset))
            .route("/api/v1/dev/fail-next", post(faults::fail_next).delete(faults::fail_next))
            .route_layer(from_fn(only_operators))
            .merge(console::routes())
            .layer(from_fn_with_state(state.clone(), guard))
            // The page that refuses a login needs these files too.
            .merge(console::asset_routes())
            .layer(from_fn_with_state(state.clone(), console::finish))
            .layer(from_fn_with_state(Handle::current(), run_on_workers))
            .route("/metrics", get(serve_metrics))
            .route("/livez", get(async || "the process answers\n"))
            .route("/readyz", get(serve_ready))
            .route("/healthz", get(serve_health))
            .with_state(state.clone());
        let (listener, thread_end) = (listener.into_std()?, CancellationToken::new());
        let thread = runtime::start_side_thread("admin", thread_end.clone())?;
        let (_entered, thread_end) = (thread.enter(), thread_end.drop_guard());
        let listener = TcpListener::from_std(listener)?;
        let tls = security.get(config.listeners.len()).cloned();
        let listener = LimitedListener::new(listener, tls, &state.gate, connections::CONNECTIONS_MAX);
        Ok(Admin { state, served: Served::new(listener, router)?, _thread: thread_end })
    }

    /// The address on which it listens.
    pub fn address(&self) -> SocketAddr {
        self.served.address
    }

    /// Completes responses that are in progress and closes the listener.
    pub async fn stop(self) {
        self.served.stop().await;
    }

    /// Makes a started broker available to the handlers, and starts to sample its history.
    pub fn open(&self, context: AdminContext) {
        let history = Mutex::new(History::begin(&context));
        #[cfg(feature = "console")]
        let registry = context.services.config.admin.schema_registry.as_ref().map(|url| {
            let registry = Registry::new(&RegistryConfig { url: url.0.clone(), ..RegistryConfig::default() });
            let registry = registry.map(|registry| registry.within(context.services.config.max_memory));
            Arc::new(registry.inspect_err(|error| warn!(%error, "cannot use [admin] schema_registry")))
        });
        let running = Arc::new(RunningBroker {
            #[cfg(feature = "console")]
            registry,
            context,
            history,
            summaries: Mutex::default(),
            #[cfg(feature = "console")]
            searches: Arc::default(),
            redrive: Mutex::default(),
            runtime: Handle::current(),
        });
        #[cfg(feature = "console")]
        if let Some(services) = &running.context.services.broker {
            let _ = services.reporter.set(Arc::<RunningBroker>::downgrade(&running));
        }
        let _ = self.state.running.set(running.clone());
        tokio::spawn(sample_history(running, self.state.stop.clone()));
    }
}

/// Samples the history and observes the progress of groups until the broker stops.
async fn sample_history(running: Arc<RunningBroker>, stop: CancellationToken) {
    while timeout(history::INTERVAL, stop.cancelled()).await.is_err() {
        let mut groups = blocking(running.clone(), |running| snapshot::monitored_groups(running)).await;
        // Without a replica on this broker, the lag in a partition stays unknown if its leader does not respond.
        let _ = stop.run_until_cancelled(running.admin_client().add_ends(&mut groups)).await;
        let groups = blocking(running.clone(), move |running| {
            running.history.lock().sample(&running.context, &groups);
            groups
        })
        .await;
        if let Some(services) = &running.context.services.broker {
            let admin = running.admin_client();
            let observed = services.progress.observe(&admin, &services.groups, &groups, services.clock.steady());
            let _ = stop.run_until_cancelled(timeout(BROKER_TIMEOUT, observed)).await;
        }
    }
}

async fn run_on_workers(workers: axum::extract::State<Handle>, request: Request, next: Next) -> Response {
    let response = AbortOnDropHandle::new(workers.spawn(next.run(request))).await;
    response.unwrap_or_else(|_| StatusCode::INTERNAL_SERVER_ERROR.into_response())
}

/// Runs `work` on a thread that may block.
async fn blocking<T: Send + 'static>(
    running: Arc<RunningBroker>,
    work: impl FnOnce(&Arc<RunningBroker>) -> T + Send + 'static,
) -> T {
    let done = tokio::task::spawn_blocking(move || work(&running)).await;
    done.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic()))
}

type State = axum::extract::State<Arc<AdminState>>;

/// Like [`blocking`]; `None` if the broker has not started yet.
async fn with_broker<T: Send + 'static>(
    state: Arc<AdminState>,
    work: impl FnOnce(&Arc<RunningBroker>) -> T + Send + 'static,
) -> Option<T> {
    Some(blocking(state.running.get()?.clone(), work).await)
}

async fn serve_metrics(axum::extract::State(state): State, headers: HeaderMap) -> Response {
    let accepted = headers.get(ACCEPT).and_then(|value| value.to_str().ok()).unwrap_or_default();
    let format = metrics::Format::accepted(accepted);
    let Some(running) = state.running.get() else {
        return (StatusCode::SERVICE_UNAVAILABLE, "the broker is starting\n").into_response();
    };
    let page = async {
        let is_stalled = running.are_workers_stalled().await;
        let permit = state.scrapes.clone().acquire_owned().await;
        blocking(running.clone(), move |running| (metrics::render(running, format, is_stalled), permit)).await.0
    };
    match timeout(METRICS_TIMEOUT, page).await.unwrap_or_else(|_| metrics::render_stalled(format)) {
        Ok(text) => ([(CONTENT_TYPE, HeaderValue::from_static(format.content_type()))], text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, format!("{error}\n")).into_response(),
    }
}

async fn serve_ready(axum::extract::State(state): State) -> Response {
    let health = health::check(state).await;
    let code = if health.is_ready() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    (code, format!("{}\n", health.sentence())).into_response()
}

async fn serve_health(axum::extract::State(state): State) -> Response {
    let health = health::check(state).await;
    let code = if health.is_ready() { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE };
    let json = serde_json::to_string(&health).expect("numbers and text can be written as JSON");
    (code, [(CONTENT_TYPE, HeaderValue::from_static("application/json"))], json + "\n").into_response()
}
