//! Runs the schema registry of a broker: it catches up with `_schemas`, lets `klamm_registry` decide, and appends the result.
//!
//! Invariants:
//! * a response reflects all that any broker had acknowledged before its request. Only while the topic is unavailable, the schema of an
//!   id comes from the last known state;
//! * records are appended only to the log from which they were decided;
//! * only the contracts of topics cause background work. Without one, the first request or scrape reads the topic.

mod contracts;
mod listener;
mod reading;
mod sender;
mod writing;

pub use contracts::follow_contracts;
pub use listener::RegistryListener;

use crate::config::{Contract, Mirrored};
use crate::runtime::logging::{info, warn};
use crate::runtime::on_blocking_pool;
use crate::security::{Principal, Resource};
use crate::server::api::{SchemaRegistry, Services};
use crate::server::contracts::READ_TIMEOUT;
use crate::tools::schema::Transport;
use crate::types::Backoff;
use crate::viewer::Viewer;
use crate::wire::extensions::schemas::SCHEMAS_TOPIC;
use crate::wire::extensions::schemas::{Appended, RestRequest};
use futures_util::future::BoxFuture;
use klamm_registry::{Counts, Decision, Error, Request};
use reading::{Reader, Snapshot};
use sender::Sender;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, Semaphore};
use tokio::time::{Instant, sleep, timeout};

/// How long a request waits for a leader, or for its turn among the writers.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the lookup of a known id waits for the topic.
const LOOKUP_TIMEOUT: Duration = Duration::from_millis(500);
const RETRY_PAUSE_MIN: Duration = Duration::from_millis(2);
const RETRY_PAUSE_MAX: Duration = Duration::from_millis(100);
/// The reasons by which metrics count refusals. A subject or schema that does not exist is none.
const REASONS: [&str; 6] = ["login", "permission", "incompatible", "invalid", "not_permitted", "unavailable"];

/// The registry of a running broker.
pub struct Registry {
    services: Arc<Services>,
    reader: Arc<Reader>,
    /// The writers of one broker take turns instead of outdating each other.
    writing: Mutex<()>,
    /// For requests without a body and with one, so that large schemas do not delay consumers.
    decisions: [Arc<Semaphore>; 2],
    /// For each of [`REASONS`].
    refusals: [AtomicU64; REASONS.len()],
    runtime: Handle,
}

/// A request with its sender.
struct Call {
    request: RestRequest,
    sender: Sender,
}

/// The registry as the console's decoder reaches it.
pub(crate) struct InProcess(pub(crate) Arc<Registry>, pub(crate) Viewer);

impl Registry {
    fn new(services: Arc<Services>) -> Arc<Registry> {
        let requests_max = services.config.max_memory.registry_requests();
        let registry = Arc::new(Registry {
            reader: Arc::new(Reader::new(services.clone())),
            services,
            writing: Mutex::default(),
            decisions: [(); 2].map(|()| Arc::new(Semaphore::new(requests_max))),
            refusals: Default::default(),
            runtime: Handle::current(),
        });
        let _ = registry.services.registry.set(Arc::<Registry>::downgrade(&registry));
        registry
    }

    /// The body of the response.
    pub(crate) async fn answer(&self, request: RestRequest, sender: Sender) -> Result<String, Error> {
        let is_lookup = request.method == "GET"
            && ["/schemas/ids/", "/schemas/guids/"].iter().any(|path| request.target.contains(path));
        let call = Arc::new(Call { request, sender });
        if is_lookup {
            let is_current = matches!(timeout(LOOKUP_TIMEOUT, self.reader.catch_up()).await, Ok(Ok(_)));
            let found = self.decide(&call, self.reader.last()).await;
            if is_current || found.is_ok() {
                return found.map(|decision| decision.body);
            }
        }
        let deadline = Instant::now() + REQUEST_TIMEOUT;
        let mut backoff = Backoff::new(RETRY_PAUSE_MIN, RETRY_PAUSE_MAX);
        loop {
            match self.attempt(&call).await? {
                Ok(body) => return Ok(body),
                Err(cause) if Instant::now() >= deadline => {
                    warn!(error = cause, "schema registry could not use its topic; see `klamm cluster health`");
                    return Err(Error::Storage(format!("{cause}. Try again, or run `klamm cluster health`")));
                }
                Err(_) => sleep(backoff.next_pause()).await,
            }
        }
    }

    /// The inner error is a cause that may end by itself.
    async fn attempt(&self, call: &Arc<Call>) -> Result<Result<String, String>, Error> {
        let mut turn = None;
        let mut decided: Option<(Snapshot, Decision)> = None;
        let (snapshot, Decision { records, body }) = loop {
            let snapshot = match self.reader.catch_up().await {
                Ok(snapshot) => snapshot,
                Err(error) => return Ok(Err(error.to_string())),
            };
            let decision = match decided.take().filter(|(earlier, _)| earlier.position == snapshot.position) {
                Some((_, decision)) => decision,
                None => self.decide(call, snapshot.clone()).await?,
            };
            if decision.records.is_empty() {
                return Ok(Ok(decision.body));
            }
            if turn.is_some() {
                break (snapshot, decision);
            }
            // A state that is still in use would have to be copied for each change.
            decided = Some((Snapshot { state: Arc::default(), ..snapshot }, decision));
            let Ok(guard) = timeout(REQUEST_TIMEOUT, self.writing.lock()).await else {
                return Ok(Err("too many changes wait".into()));
            };
            turn = Some(guard);
        };
        drop(snapshot.state);
        let Call { request: RestRequest { method, target, .. }, sender: Sender { viewer, .. } } = &**call;
        match writing::append(&self.services, snapshot.position, records).await? {
            Appended::Committed => {
                info!(principal = %viewer.principal(), peer = %viewer.peer, operation = method, path = target, "changed the schema registry");
                // So that this broker can serve the new id even if the leader fails next.
                let _ = self.reader.catch_up().await;
                drop(turn);
                self.services.contracts.refresh(Instant::now() + READ_TIMEOUT).await;
                Ok(Ok(body))
            }
            Appended::Outdated => Ok(Err("it has changed meanwhile, or has records that are not replicated".into())),
            Appended::Refused(cause) => Ok(Err(cause)),
            // A second deletion of the latest version would take another one.
            Appended::Unknown if method == "DELETE" => {
                Err(Error::Storage("the deletion may or may not have happened".into()))
            }
            Appended::Unknown => Ok(Err("its replicas have not confirmed the change".into())),
        }
    }

    async fn decide(&self, call: &Arc<Call>, Snapshot { state, position }: Snapshot) -> Result<Decision, Error> {
        let permit = self.decisions[usize::from(!call.request.body.is_empty())].clone().acquire_owned().await;
        let (call, services, reader) = (call.clone(), self.services.clone(), self.reader.clone());
        let decide = move || {
            let _permit = permit;
            let Call { request: RestRequest { method, target, body }, sender } = &*call;
            let image = services.image();
            let is_copy = |topic: &str| image.topic(topic).is_some_and(|one| one.configs.contains_key(Mirrored::STATE));
            let contract = |topic: &str| Contract::from_configs(&image.topic(topic)?.configs);
            let request = Request {
                is_contract: &|subject| match subject.rsplit_once('-') {
                    Some((topic, "key")) => contract(topic).is_some_and(|contract| contract.key.are_any()),
                    Some((topic, "value")) => contract(topic).is_some_and(|contract| contract.value.are_any()),
                    Some(_) | None => false,
                },
                allows: &|right, topic| sender.allows(&services, right, topic),
                has_acls: &|topic| services.authorizer.is_protected(Resource::Topic(topic)),
                is_foreign: &|topic| is_copy(topic) && !is_copy(SCHEMAS_TOPIC),
                skip_causes: &position
                    .filter(|_| method == "POST")
                    .map(|at| reader.skip_causes(at))
                    .unwrap_or_default(),
                ..Request::new(method, target, body)
            };
            state.answer(request).map_err(|error| sender.explain(error))
        };
        on_blocking_pool(decide).await
    }

    /// The status and the body of the response to a client. Counts a refusal.
    fn finish(&self, result: Result<String, Error>) -> (u16, String) {
        let reason = result.as_ref().err().and_then(|error| match (error.status(), error) {
            (401, _) => Some("login"),
            (403, _) => Some("permission"),
            (404, _) => None,
            (409, _) => Some("incompatible"),
            (500, _) => Some("unavailable"),
            (_, Error::NotPermitted(_) | Error::Referenced(..)) => Some("not_permitted"),
            _ => Some("invalid"),
        });
        if let Some(at) = REASONS.iter().position(|one| Some(*one) == reason) {
            self.refusals[at].fetch_add(1, Ordering::Relaxed);
        }
        with_status(result)
    }

    /// The refused requests of clients since the start, by their reason.
    pub(crate) fn refusals(&self) -> impl Iterator<Item = (&'static str, u64)> {
        REASONS.into_iter().zip(&self.refusals).map(|(reason, count)| (reason, count.load(Ordering::Relaxed)))
    }

    /// The last known numbers; `None` if the topic could not be read yet. Blocks for a moment at most.
    pub(crate) fn count(&self) -> Option<Counts> {
        if self.services.image().topic(SCHEMAS_TOPIC).is_none() {
            return Some(Counts::default());
        }
        let (reader, (sender, done)) = (self.reader.clone(), std::sync::mpsc::sync_channel(1));
        self.runtime.spawn(async move { sender.send(reader.catch_up().await.is_ok()) });
        let _ = done.recv_timeout(LOOKUP_TIMEOUT);
        let Snapshot { state, position } = self.reader.last();
        position.map(|_| state.count())
    }
}

impl SchemaRegistry for Registry {
    fn answer_client(
        self: Arc<Self>,
        request: RestRequest,
        principal: Principal,
        peer: SocketAddr,
    ) -> BoxFuture<'static, (u16, String)> {
        Box::pin(async move { self.finish(self.answer(request, Sender::user(principal, peer)).await) })
    }

    fn reset(&self) -> BoxFuture<'_, Result<(), String>> {
        Box::pin(async move {
            let _turn = self.writing.lock().await;
            let Snapshot { state, position } = self.reader.catch_up().await.map_err(|error| error.to_string())?;
            let records = state.delete_all_softly();
            if records.is_empty() {
                return Ok(());
            }
            match writing::append(&self.services, position, records).await {
                // The subjects of a read-only registry belong to somebody else.
                Ok(Appended::Committed) | Err(_) => Ok(()),
                Ok(_) => Err("could not delete the subjects of the schema registry; try again".into()),
            }
        })
    }
}

impl Transport for InProcess {
    fn send(&self, method: &str, path: &str, body: &str) -> Result<(u16, String), String> {
        let request = RestRequest { method: method.into(), target: path.into(), body: body.into() };
        let viewer = self.1.clone();
        let (registry, (sender, response)) = (self.0.clone(), std::sync::mpsc::sync_channel(1));
        self.0.runtime.spawn(async move { sender.send(registry.answer(request, viewer.into()).await) });
        response.recv_timeout(2 * REQUEST_TIMEOUT).map(with_status).map_err(|_| "it is busy, or stops".into())
    }
}

impl std::fmt::Debug for InProcess {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("InProcess")
    }
}

fn with_status(result: Result<String, Error>) -> (u16, String) {
    result.map_or_else(|error| (error.status(), error.to_json().to_string()), |body| (200, body))
}
