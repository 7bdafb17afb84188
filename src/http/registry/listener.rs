//! The HTTP listener of the registry, with the console's TLS and logins.
//!
//! Invariants:
//! * without logins, a client has the ACLs of an anonymous one, and other machines have no more access than through a Kafka listener;
//! * no web page can change the registry through a browser.

use super::{Registry, with_status};
use crate::access::Access;
use crate::config::{BrokerConfig, ClientAuth, Listener};
use crate::connections::{self, Peer};
use crate::listener::LimitedListener;
use crate::security::{ListenerSecurity, Principal};
use crate::server::api::Services;
use crate::viewer::{Login, Viewer};
use crate::wire::extensions::schemas::RestRequest;
use axum::Router;
use axum::body::to_bytes;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::header::{CONTENT_TYPE, ORIGIN, WWW_AUTHENTICATE, X_CONTENT_TYPE_OPTIONS};
use axum::http::{Method, StatusCode};
use axum::middleware::from_fn;
use axum::response::{IntoResponse, Response};
use klamm_registry::{BODY_BYTES_MAX, Error};
use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::{CancellationToken, DropGuard};

/// Each serializer keeps its own. Beyond this, idle ones are closed.
const CONNECTIONS_MAX: usize = 1000;

/// Dropping it closes the listener.
pub struct RegistryListener {
    address: SocketAddr,
    shared: Arc<Shared>,
    served: JoinHandle<io::Result<()>>,
    end: DropGuard,
}

struct Shared {
    registry: OnceLock<Arc<Registry>>,
    access: Access,
    admits_anonymous: bool,
}

impl RegistryListener {
    /// Serves requests on `listener`. They fail until [`open`](RegistryListener::open) is called.
    ///
    /// # Errors
    /// The listener has no address.
    pub fn serve(
        listener: TcpListener,
        config: &BrokerConfig,
        security: Option<Arc<ListenerSecurity>>,
    ) -> io::Result<RegistryListener> {
        let (address, end) = (listener.local_addr()?, CancellationToken::new());
        let needs_login = |one: &Listener| {
            one.sasl.is_some() || one.tls.as_ref().is_some_and(|tls| tls.client_auth == ClientAuth::Required)
        };
        let for_clients =
            || config.listeners.iter().filter(|one| !one.is_for_controllers && !config.is_only_for_nodes(&one.name));
        let is_secured =
            for_clients().any(needs_login) && for_clients().all(|one| needs_login(one) || one.bind.is_loopback());
        let admits_anonymous = !is_secured || config.admin.is_open || address.ip().is_loopback();
        let shared = Arc::new(Shared {
            registry: OnceLock::new(),
            access: Access::new(config.admin.clone(), address.ip()),
            admits_anonymous,
        });
        let router = Router::new().fallback(respond).layer(from_fn(connections::track)).with_state(shared.clone());
        let listener = LimitedListener::new(listener, security, CONNECTIONS_MAX);
        let served = axum::serve(listener, router.into_make_service_with_connect_info::<Peer>());
        let served = tokio::spawn(served.with_graceful_shutdown(end.clone().cancelled_owned()).into_future());
        Ok(RegistryListener { address, shared, served, end: end.drop_guard() })
    }

    /// The address on which it listens.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Begins to answer from the topic of a started broker.
    pub fn open(&self, services: Arc<Services>) -> Arc<Registry> {
        self.shared.registry.get_or_init(|| Registry::new(services)).clone()
    }

    /// Completes responses that are in progress and closes the listener.
    pub async fn stop(self) {
        drop(self.end);
        let _ = tokio::time::timeout(crate::LAST_RESPONSES_TIMEOUT, self.served).await;
    }
}

async fn respond(
    State(shared): State<Arc<Shared>>,
    ConnectInfo(peer): ConnectInfo<Peer>,
    request: Request,
) -> Response {
    let (status, body) = with_status(shared.answer(request, peer.address).await);
    let status = StatusCode::from_u16(status).expect("each error has a valid status");
    let headers = [(CONTENT_TYPE, "application/vnd.schemaregistry.v1+json"), (X_CONTENT_TYPE_OPTIONS, "nosniff")];
    let challenge = (status == StatusCode::UNAUTHORIZED).then_some([(WWW_AUTHENTICATE, "Basic realm=\"Klamm\"")]);
    (status, headers, challenge, body).into_response()
}

impl Shared {
    async fn answer(&self, request: Request, peer: SocketAddr) -> Result<String, Error> {
        let registry = self.registry.get().ok_or_else(|| Error::Storage("the broker is starting".into()))?;
        let (head, body) = request.into_parts();
        let method = if head.method == Method::HEAD { Method::GET } else { head.method };
        if method != Method::GET && head.headers.contains_key(ORIGIN) {
            return Err(Error::Forbidden("A web page cannot change the registry. Send no header Origin".into()));
        }
        let login = if self.access.has_logins() {
            let checked = self.access.log_in(&head.headers, Some(registry.services.image()), peer).await;
            checked.map_err(|error| Error::Unauthorized(error.message))?
        } else if self.admits_anonymous {
            Login::User(Principal::anonymous())
        } else {
            let text = "Clients of this broker must log in, so the registry is closed. Set password, users or acls under [admin]";
            return Err(Error::Forbidden(text.into()));
        };
        let too_large = |_| Error::TooLarge(format!("the request is incomplete, or exceeds {BODY_BYTES_MAX} bytes"));
        let body = String::from_utf8(to_bytes(body, BODY_BYTES_MAX).await.map_err(too_large)?.into());
        let body = body.map_err(|_| Error::BadRequest("it is not UTF-8".into()))?;
        let target = head.uri.path_and_query().map(ToString::to_string).unwrap_or_default();
        registry.answer(RestRequest { method: method.to_string(), target, body }, Viewer { login, peer }).await
    }
}
