//! Takes records over HTTP, on a listener of its own: `POST /topics/NAME` with a login, and `POST /webhooks/NAME` with a signature.
//!
//! Invariants:
//! * 200 means that the in-sync replicas have each record that was not skipped. Of all errors, only 503 may have stored some;
//! * this broker applies ACLs, quotas and contracts, because it forwards records with its own login;
//! * a value keeps its bytes;
//! * no web page can write through a browser.
//!
//! *Deliberately absent*: reading, creating topics, and encoding JSON as Avro or Protobuf.

mod body;
mod contract;
mod error;
mod records;
mod signature;
mod store;

use crate::config::{BrokerConfig, Webhook};
use crate::connections::Peer;
use crate::gate::{Door, Gate};
use crate::listener::{LimitedListener, Served};
use crate::security::{ListenerSecurity, Principal};
use crate::server::api::{Client, Services};
use axum::Router;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::header::{CONTENT_TYPE, ORIGIN, X_CONTENT_TYPE_OPTIONS};
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use body::Memory;
use error::Refusal;
use records::Layout;
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use store::{Producers, Write};
use tokio::net::TcpListener;

/// Beyond this, idle ones are closed.
const CONNECTIONS_MAX: usize = 1000;
/// The client id of all senders, for quotas and findings.
const CLIENT_ID: &str = "klamm-http";
const RESPONSE_HEADERS: [(axum::http::HeaderName, &str); 2] =
    [(CONTENT_TYPE, "application/json"), (X_CONTENT_TYPE_OPTIONS, "nosniff")];

/// Dropping it closes the listener.
pub struct IngestListener {
    ingest: Arc<Ingest>,
    served: Served,
}

struct Ingest {
    services: OnceLock<Arc<Services>>,
    gate: Gate,
    webhooks: Vec<Webhook>,
    memory: Memory,
    producers: Producers,
}

impl IngestListener {
    /// Serves requests on `listener`. They fail until [`open`](IngestListener::open) is called. `security` has the
    /// settings of each listener in `config`, and then those of the console if it has TLS.
    ///
    /// # Errors
    /// The listener has no address.
    pub fn serve(
        listener: TcpListener,
        config: &BrokerConfig,
        security: &[Arc<ListenerSecurity>],
    ) -> io::Result<IngestListener> {
        let gate = Gate::new(Door::Ingest, listener.local_addr()?.ip(), config, security);
        let tls = security.get(config.listeners.len()).cloned();
        let listener = LimitedListener::new(listener, tls, &gate, CONNECTIONS_MAX);
        let ingest = Arc::new(Ingest {
            services: OnceLock::new(),
            gate,
            webhooks: config.admin.ingest.webhooks.clone(),
            memory: Memory::new(config.network.request_memory_bytes),
            producers: Producers::default(),
        });
        let router = Router::new().fallback(respond).with_state(ingest.clone());
        Ok(IngestListener { ingest, served: Served::new(listener, router)? })
    }

    /// The address on which it listens.
    pub fn address(&self) -> SocketAddr {
        self.served.address
    }

    /// Begins to write to a started broker.
    pub fn open(&self, services: Arc<Services>) {
        let _ = self.ingest.services.set(services);
    }

    /// Completes responses that are in progress and closes the listener.
    pub async fn stop(self) {
        self.served.stop().await;
    }
}

async fn respond(
    State(ingest): State<Arc<Ingest>>,
    ConnectInfo(peer): ConnectInfo<Peer>,
    request: Request,
) -> Response {
    match ingest.answer(request, &peer).await {
        Ok(body) => (RESPONSE_HEADERS, body).into_response(),
        Err(refusal) => refusal.into_response(),
    }
}

impl Ingest {
    async fn answer(&self, request: Request, peer: &Peer) -> Result<Vec<u8>, Refusal> {
        let (head, body) = request.into_parts();
        let route = find_route(&head)?;
        let services = self.services.get().ok_or_else(|| Refusal::unavailable("The broker is starting."))?;
        let client =
            |principal| Client { principal, ..Client::new("ingest", peer.address, services.authorizer.clone()) };
        let (write, layout, packed) = match route {
            Route::Topic(topic) => {
                let viewer = self.gate.admit(&head.headers, peer, Some(services.image())).await?;
                let write = Write::begin(services, client(viewer.principal()), topic, Vec::new())?;
                let layout = Layout::of(&head)?;
                (write, layout, self.memory.receive(&head.headers, body).await?)
            }
            Route::Webhook(name) => {
                let webhook = self.webhooks.iter().find(|webhook| webhook.name == name);
                let webhook =
                    webhook.ok_or_else(|| Refusal::new(StatusCode::NOT_FOUND, "There is no such webhook."))?;
                let signature = signature::Signature::of(webhook.scheme, &head.headers, services.clock.now())?;
                let packed = self.memory.receive(&head.headers, body).await?;
                let packed = signature.verify(&webhook.secret, packed).await?;
                let headers = signature::kept_headers(webhook.scheme, &head.headers);
                let write = Write::begin(services, client(Principal::user(&webhook.user)), &webhook.topic, headers)?;
                // The signature does not cover the query.
                (write, Layout::default(), packed)
            }
        };
        write.run(self, layout, packed).await
    }
}

enum Route<'a> {
    Topic(&'a str),
    Webhook(&'a str),
}

fn find_route(head: &Parts) -> Result<Route<'_>, Refusal> {
    let route = match head.uri.path().trim_matches('/').split_once('/') {
        Some(("topics", topic)) if !topic.contains('/') => Route::Topic(topic),
        Some(("webhooks", name)) => Route::Webhook(name),
        Some(_) | None => {
            return Err(Refusal::new(
                StatusCode::NOT_FOUND,
                "This listener has only POST /topics/NAME and POST /webhooks/NAME.",
            ));
        }
    };
    if head.method != Method::POST {
        return Err(Refusal::new(StatusCode::METHOD_NOT_ALLOWED, "This listener only writes records. Use POST."));
    }
    if head.headers.contains_key(ORIGIN) {
        return Err(Refusal::new(StatusCode::FORBIDDEN, "A web page cannot write records. Send no header Origin."));
    }
    Ok(route)
}
