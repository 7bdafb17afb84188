//! The HTTP listener of the registry, with the console's TLS.
//!
//! Invariant: no web page can change the registry through a browser.

use super::sender::Sender;
use super::{Registry, with_status};
use crate::config::BrokerConfig;
use crate::connections::Peer;
use crate::gate::{Door, Gate};
use crate::listener::{LimitedListener, Served};
use crate::security::ListenerSecurity;
use crate::server::api::Services;
use crate::wire::extensions::schemas::RestRequest;
use axum::Router;
use axum::body::to_bytes;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::header::{CONTENT_TYPE, ORIGIN, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS};
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use klamm_registry::{BODY_BYTES_MAX, Error};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use tokio::net::TcpListener;

/// Each serializer keeps its own. Beyond this, idle ones are closed.
const CONNECTIONS_MAX: usize = 1000;

/// Dropping it closes the listener.
pub struct RegistryListener {
    shared: Arc<Shared>,
    served: Served,
}

struct Shared {
    registry: OnceLock<Arc<Registry>>,
    gate: Gate,
}

impl RegistryListener {
    /// Serves requests on `listener`. They fail until [`open`](RegistryListener::open) is called. `security` has the
    /// settings of each listener in `config`, and then those of the console if it has TLS.
    ///
    /// # Errors
    /// The listener has no address.
    pub fn serve(
        listener: TcpListener,
        config: &BrokerConfig,
        security: &[Arc<ListenerSecurity>],
    ) -> io::Result<RegistryListener> {
        let gate = Gate::new(Door::Registry, listener.local_addr()?.ip(), config, security);
        let tls = security.get(config.listeners.len()).cloned();
        let listener = LimitedListener::new(listener, tls, &gate, CONNECTIONS_MAX);
        let shared = Arc::new(Shared { registry: OnceLock::new(), gate });
        let router = Router::new().fallback(respond).with_state(shared.clone());
        Ok(RegistryListener { shared, served: Served::new(listener, router)? })
    }

    /// The address on which it listens.
    pub fn address(&self) -> SocketAddr {
        self.served.address
    }

    /// Begins to answer from the topic of a started broker.
    pub fn open(&self, services: Arc<Services>) -> Arc<Registry> {
        self.shared.registry.get_or_init(|| Registry::new(services)).clone()
    }

    /// Completes responses that are in progress and closes the listener.
    pub async fn stop(self) {
        self.served.stop().await;
    }
}

async fn respond(
    State(shared): State<Arc<Shared>>,
    ConnectInfo(peer): ConnectInfo<Peer>,
    request: Request,
) -> Response {
    let (status, body) = match shared.registry.get() {
        Some(registry) => registry.finish(shared.answer(registry, request, &peer).await),
        None => with_status(Err(Error::Storage("the broker is starting".into()))),
    };
    let status = StatusCode::from_u16(status).expect("each error has a valid status");
    let headers = [(CONTENT_TYPE, "application/vnd.schemaregistry.v1+json"), (X_CONTENT_TYPE_OPTIONS, "nosniff")];
    let challenge = (status == StatusCode::UNAUTHORIZED).then_some([(WWW_AUTHENTICATE, "Basic realm=\"Klamm\"")]);
    (status, headers, challenge, body).into_response()
}

impl Shared {
    async fn answer(&self, registry: &Registry, request: Request, peer: &Peer) -> Result<String, Error> {
        let (head, body) = request.into_parts();
        let method = if head.method == Method::HEAD { Method::GET } else { head.method };
        if method != Method::GET && head.headers.contains_key(ORIGIN) {
            return Err(Error::Forbidden("A web page cannot change the registry. Send no header Origin".into()));
        }
        let image = registry.services.image();
        let viewer = self.gate.admit(&head.headers, peer, Some(image.clone())).await;
        let viewer = viewer.map_err(|error| Error::Unauthorized(error.message.trim_end_matches('.').into()))?;
        let mut sender = Sender::from(viewer);
        if method != Method::GET && sender.only_looks(&registry.services) {
            sender.kafka_user = self.gate.kafka_principal(&head.headers, peer, image).await;
        }
        let too_large = |_| Error::TooLarge(format!("the request is incomplete, or exceeds {BODY_BYTES_MAX} bytes"));
        let body = String::from_utf8(to_bytes(body, BODY_BYTES_MAX).await.map_err(too_large)?.into());
        let body = body.map_err(|_| Error::BadRequest("it is not UTF-8".into()))?;
        let target = head.uri.path_and_query().map(ToString::to_string).unwrap_or_default();
        registry.answer(RestRequest { method: method.to_string(), target, body }, sender).await
    }
}
