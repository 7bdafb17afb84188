//! Authenticates requests to the console, the schema registry and the listener for records.
//!
//! Invariants:
//! * a visitor is the principal that they would be at a client listener which their address can reach. Only the settings under `[admin]`
//!   give more, and those under `[ingest]` at that listener;
//! * a console without `password`, `users` or `acls` is only available on this machine, unless `open` is set;
//! * another site cannot use the console through the browser of a permitted user: neither by pointing its own host name here (DNS
//!   rebinding) nor by submitting a form.

mod forms;
mod kafka_logins;
mod passwords;

#[cfg(feature = "console")]
pub(super) use forms::{Admission, SubmissionId};

use super::AdminState;
use super::connections::Peer;
use super::error::HttpError;
use super::viewer::{Credential, Login, Viewer};
use crate::config::{AdminConfig, BrokerConfig};
use crate::metadata::ClusterImage;
use crate::runtime::logging::{debug, warn};
use crate::security::sasl::scram;
use crate::security::{ListenerSecurity, Principal};
use crate::server::LoginWarnings;
use axum::Extension;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::header::HOST;
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use forms::Forms;
use kafka_logins::KafkaLogins;
use passwords::{Proof, Turns, is_console_password};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;

/// The delay after a wrong password, which slows down guessing.
const PAUSE: Duration = Duration::from_millis(500);
/// The length to which the log truncates the name in a failed login.
const LOGGED_CHARACTERS: usize = 100;

/// An HTTP service that a gate protects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Door {
    Console,
    Registry,
    Ingest,
}

/// The visitors that a service admits besides the operators in `[admin]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Guests {
    Nobody,
    /// Visitors with a Kafka login.
    WithLogin,
    /// Also visitors without a login, as `User:ANONYMOUS`.
    All,
    /// Everybody is an operator: `open` is set, or an anonymous Kafka client has all rights.
    AllAsOperators,
}

/// The access rules of one door.
#[derive(Debug)]
pub(super) struct Gate {
    door: Door,
    config: AdminConfig,
    /// Whether the door is on a loopback address.
    is_local: bool,
    guests: Guests,
    kafka: KafkaLogins,
    turns: Turns,
    pub(super) forms: Forms,
    login_warnings: LoginWarnings,
}

impl Gate {
    /// The gate of a door that listens on `address`. `security` is in the order of the listeners in `config`.
    pub(super) fn new(door: Door, address: IpAddr, config: &BrokerConfig, security: &[Arc<ListenerSecurity>]) -> Gate {
        let (admin, kafka) = (&config.admin, KafkaLogins::new(config, security));
        let is_open_at_kafka = kafka.has_open_listener(address);
        let guests = match door {
            Door::Console if admin.applies_acls => Guests::WithLogin,
            Door::Console if admin.has_logins() => Guests::Nobody,
            Door::Console if admin.is_open => Guests::AllAsOperators,
            Door::Console if is_open_at_kafka && config.authorizer.is_none() => Guests::AllAsOperators,
            Door::Registry if admin.has_logins() => Guests::WithLogin,
            Door::Registry if admin.is_open || !kafka.exist() => Guests::All,
            Door::Console | Door::Registry if is_open_at_kafka => Guests::All,
            Door::Ingest if admin.ingest.is_open => Guests::All,
            // A webhook needs a tunnel or a proxy, behind which every visitor looks local.
            Door::Ingest if is_open_at_kafka && address.is_loopback() && admin.ingest.webhooks.is_empty() => {
                Guests::All
            }
            Door::Console | Door::Registry | Door::Ingest => Guests::WithLogin,
        };
        Gate {
            door,
            config: if door == Door::Ingest { AdminConfig::default() } else { admin.clone() },
            is_local: address.is_loopback(),
            guests,
            kafka,
            turns: Turns::default(),
            forms: Forms::new(),
            login_warnings: LoginWarnings::default(),
        }
    }

    /// The sender of a request. There is no `image` before the broker has started.
    ///
    /// # Errors
    /// Why the request has no access. A wrong password or token fails after a delay.
    pub(super) async fn admit(
        &self,
        headers: &HeaderMap,
        peer: &Peer,
        image: Option<Arc<ClusterImage>>,
    ) -> Result<Viewer, HttpError> {
        if self.door == Door::Console && !self.config.has_logins() {
            self.check_local(headers)?;
        }
        let proof = Proof::of(headers);
        let found = self.identify(&proof, peer, image).await;
        if found.as_ref().is_err_and(|error| error.status == StatusCode::UNAUTHORIZED) && proof != Proof::Nothing {
            self.penalize(&proof, peer.address).await;
        }
        found.map(|(login, credential)| Viewer { login, credential, peer: peer.address })
    }

    /// The principal that an operator would be at a client listener. It is anonymous only where there are no Kafka logins.
    pub(super) async fn kafka_principal(
        &self,
        headers: &HeaderMap,
        peer: &Peer,
        image: Arc<ClusterImage>,
    ) -> Option<Principal> {
        match self.kafka.log_in(&Proof::of(headers), peer, &image, &self.turns).await {
            Ok(Some((principal, _))) => Some(principal),
            Ok(None) | Err(_) => (!self.kafka.exist()).then(Principal::anonymous),
        }
    }

    /// Whether a client on this machine can use a Kafka listener without a login.
    pub(super) fn has_open_listener(&self) -> bool {
        self.kafka.has_open_listener(IpAddr::from([127, 0, 0, 1]))
    }

    /// Whether a client certificate can be a login here.
    pub(super) fn takes_certificates(&self) -> bool {
        matches!(self.guests, Guests::WithLogin | Guests::All) && self.kafka.take_certificates()
    }

    fn check_local(&self, headers: &HeaderMap) -> Result<(), HttpError> {
        if !self.is_local && !self.config.is_open {
            return Err(HttpError::forbidden(
                "Other machines can reach this address, so the console is closed until you protect it: set password, users or acls \
                 under [admin] in the configuration. For tests, set KLAMM_ADMIN_OPEN=true. Metrics and health checks need no login.",
            ));
        }
        if !is_local_name(headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default()) {
            return Err(HttpError::forbidden("Open the console by IP address, or as localhost."));
        }
        Ok(())
    }

    async fn identify(
        &self,
        proof: &Proof<'_>,
        peer: &Peer,
        image: Option<Arc<ClusterImage>>,
    ) -> Result<(Login, Credential), HttpError> {
        let unauthorized = |message| HttpError::new(StatusCode::UNAUTHORIZED, message);
        if self.guests == Guests::AllAsOperators || is_console_password(proof, self.config.password.as_ref()) {
            return Ok((Login::Operator, Credential::Lasting));
        }
        if self.guests == Guests::Nobody && self.config.users.is_empty() {
            return Err(unauthorized(self.advice(peer)));
        }
        let image = image.ok_or_else(HttpError::starting)?;
        if let Some(found) = self.scram_user(proof, &image).await {
            return Ok(found);
        }
        if self.guests == Guests::Nobody {
            return Err(unauthorized(self.advice(peer)));
        }
        match self.kafka.log_in(proof, peer, &image, &self.turns).await.map_err(unauthorized)? {
            Some((principal, credential)) => Ok((Login::User(principal), credential)),
            None if self.guests == Guests::All => Ok((Login::User(Principal::anonymous()), Credential::Lasting)),
            None => Err(unauthorized(self.advice(peer))),
        }
    }

    /// The login of a SCRAM user whom `users` or `acls` admits. That needs no listener with SCRAM.
    async fn scram_user(&self, proof: &Proof<'_>, image: &Arc<ClusterImage>) -> Option<(Login, Credential)> {
        let Proof::Password(user, password) = proof else { return None };
        if self.config.users.is_empty() && !self.config.applies_acls {
            return None;
        }
        // Names that are not admitted are checked too, so that the time of the response does not reveal the operators.
        let (known, name, password) = (image.clone(), user.clone(), password.clone());
        if !self.turns.check(move || scram::is_password(&known, &name, &password)).await {
            return None;
        }
        let (principal, credential) = (Principal::user(user), Credential::password(image, user));
        if self.config.users.contains(user) {
            return Some((Login::NamedOperator(principal), credential));
        }
        self.config.applies_acls.then_some((Login::User(principal), credential))
    }

    /// How to log in at this door.
    fn advice(&self, peer: &Peer) -> String {
        match (self.guests, self.door) {
            (Guests::Nobody, _) if self.config.users.is_empty() => {
                "Log in with the console's password and any user name.".into()
            }
            (Guests::Nobody, _) => "Log in with the name and password of a user who may use the console.".into(),
            (_, Door::Console) if !self.config.has_logins() => {
                self.kafka.advice(peer) + " To give the console a login of its own, set password under [admin]."
            }
            (_, Door::Registry) if self.config.has_logins() => {
                self.kafka.advice(peer) + " The logins of the console work too."
            }
            (_, Door::Ingest) if !self.kafka.exist() => {
                "This listener needs a Kafka login, because it has webhooks or is not \
                on loopback. Add a Kafka listener with logins, or admit everybody with open = true under [ingest]."
                    .into()
            }
            (_, Door::Console | Door::Registry | Door::Ingest) => self.kafka.advice(peer),
        }
    }

    /// Logs a failed login, and delays the response.
    async fn penalize(&self, proof: &Proof<'_>, peer: SocketAddr) {
        let user: String = match proof {
            // A name without a password may be the password, typed into the wrong field.
            Proof::Password(user, password) if !password.is_empty() => user.chars().take(LOGGED_CHARACTERS).collect(),
            Proof::Password(..) | Proof::Token(_) | Proof::Nothing => String::new(),
        };
        let door = match self.door {
            Door::Console => "the console",
            Door::Registry => "the schema registry",
            Door::Ingest => "the ingest listener",
        };
        if self.login_warnings.is_new(peer.ip(), &user) {
            warn!(%peer, user, "login at {door} failed");
        } else {
            debug!(%peer, user, "login at {door} failed again");
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Whether a Host header contains an IP address or `localhost`, rather than a name that an attacker's DNS server could resolve.
fn is_local_name(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.split(':').next().unwrap_or_default(),
    };
    name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok()
}

/// Middleware of the console that rejects requests without access, and adds the [`Viewer`] to the others.
pub(super) async fn guard(
    State(state): State<Arc<AdminState>>,
    ConnectInfo(peer): ConnectInfo<Peer>,
    mut request: Request,
    next: Next,
) -> Response {
    let image = state.running.get().map(|running| running.context.services.image());
    match state.gate.admit(request.headers(), &peer, image).await {
        // A browser asks for a login only after this status.
        Ok(viewer) if viewer.is_anonymous() && request.uri().query() == Some("login") => {
            HttpError::new(StatusCode::UNAUTHORIZED, state.gate.advice(&peer)).into_response()
        }
        // A browser drops its stored password only after this status, and asks for another. If that is of another user, they get the page.
        Ok(viewer)
            if viewer.logout_query(&state.gate.config).is_some_and(|query| request.uri().query() == Some(&*query)) =>
        {
            HttpError::new(StatusCode::UNAUTHORIZED, "You are logged out. Open any page to log in again.")
                .into_response()
        }
        Ok(viewer) => {
            request.extensions_mut().insert(viewer.clone());
            let mut response = next.run(request).await;
            // Error pages name the user, too.
            response.extensions_mut().insert(viewer);
            response
        }
        Err(error) => error.into_response(),
    }
}

/// Middleware for requests that no ACL describes. It rejects the users to whom ACLs apply.
pub(super) async fn only_operators(Extension(viewer): Extension<Viewer>, request: Request, next: Next) -> Response {
    if viewer.is_limited() {
        return HttpError::forbidden("Log in with the password or as one of the users under [admin].").into_response();
    }
    next.run(request).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_localhost_and_ip_addresses_are_own_names() {
        for own in ["localhost:9644", "LOCALHOST", "127.0.0.1:9644", "[::1]:9644", "[::1]", "10.0.0.1"] {
            assert!(is_local_name(own), "{own}");
        }
        for other in ["", "evil.example:9644", "localhost.evil.example", "127.0.0.1.evil.example", "[evil]"] {
            assert!(!is_local_name(other), "{other}");
        }
    }
}
