//! Access control for the console.
//!
//! Invariants:
//! * without a login, the console is only available on this machine, unless `open` is set;
//! * another site cannot use the console through the browser of a permitted user: neither by pointing its own host name here (DNS
//!   rebinding) nor by submitting a form.

use super::AdminState;
use super::connections::Peer;
use super::error::HttpError;
use super::viewer::{Login, Viewer};
use crate::config::AdminConfig;
use crate::metadata::ClusterImage;
use crate::runtime::logging::{debug, warn};
use crate::security::Principal;
use crate::security::sasl::scram;
use crate::server::LoginWarnings;
use aws_lc_rs::hmac;
use axum::Extension;
use axum::extract::{ConnectInfo, Request, State};
use axum::http::header::{AUTHORIZATION, HOST};
use axum::http::{HeaderMap, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::time::Duration;
use subtle::ConstantTimeEq;
use uuid::Uuid;

/// The delay after a wrong password, which slows down guessing.
const PAUSE: Duration = Duration::from_millis(500);
/// The length to which the log truncates the name in a failed login.
const LOGGED_CHARACTERS: usize = 100;

/// The access rules of the console.
#[derive(Debug)]
pub(super) struct Access {
    config: AdminConfig,
    is_local: bool,
    /// Serializes password checks, because each takes considerable processor time.
    turn: tokio::sync::Mutex<()>,
    /// The key of the tokens in forms, random for each process.
    token_key: hmac::Key,
    login_warnings: LoginWarnings,
}

impl Access {
    /// The access rules for a console that listens on `address`.
    pub(super) fn new(config: AdminConfig, address: IpAddr) -> Access {
        Access {
            config,
            is_local: address.is_loopback(),
            turn: Default::default(),
            login_warnings: LoginWarnings::default(),
            token_key: hmac::Key::new(hmac::HMAC_SHA256, Uuid::new_v4().as_bytes()),
        }
    }

    /// The token that a viewer's forms must send. Each user has their own, so that one user cannot prepare a form for another.
    pub(super) fn token(&self, viewer: &Viewer) -> String {
        let signature = hmac::sign(&self.token_key, viewer.user().unwrap_or_default().as_bytes());
        BASE64_URL_SAFE_NO_PAD.encode(&signature.as_ref()[..16])
    }

    pub(super) fn has_logins(&self) -> bool {
        self.config.password.is_some() || self.has_users()
    }

    /// Checks the credentials of a request, and delays a failure. There is no `image` before the broker has started.
    async fn log_in(
        &self,
        headers: &HeaderMap,
        image: Option<Arc<ClusterImage>>,
        peer: SocketAddr,
    ) -> Result<Login, HttpError> {
        let login = self.check(headers, image).await;
        if login.as_ref().is_err_and(|error| error.status == StatusCode::UNAUTHORIZED)
            && headers.contains_key(AUTHORIZATION)
        {
            self.penalize(headers, peer, "the console").await;
        }
        login
    }

    fn has_users(&self) -> bool {
        self.config.applies_acls || !self.config.users.is_empty()
    }

    /// Checks the credentials of a request, without a delay.
    pub(super) async fn check(
        &self,
        headers: &HeaderMap,
        image: Option<Arc<ClusterImage>>,
    ) -> Result<Login, HttpError> {
        if !self.has_logins() {
            return self.check_local(headers).map(|()| Login::Operator);
        }
        let (user, given) = credentials(headers);
        if self.config.password.as_ref().is_some_and(|password| is_console_password(&given, &password.0)) {
            return Ok(Login::Operator);
        }
        if !self.has_users() {
            return Err(HttpError::new(
                StatusCode::UNAUTHORIZED,
                "Log in with the console's password and any user name.",
            ));
        }
        let image = image.ok_or_else(HttpError::starting)?;
        let (user, given) = (String::from_utf8_lossy(&user).into_owned(), String::from_utf8_lossy(&given).into_owned());
        let name = user.clone();
        if !user.is_empty() && self.check_in_turn(move || scram::is_password(&image, &name, &given)).await {
            if self.config.users.contains(&user) {
                return Ok(Login::NamedOperator(Principal::user(&user)));
            }
            if self.config.applies_acls {
                return Ok(Login::User(Principal::user(&user)));
            }
        }
        let sentence = "Log in with the name and password of a user who may use the console.";
        Err(HttpError::new(StatusCode::UNAUTHORIZED, sentence))
    }

    /// Logs a failed login at a `service`, and delays the response.
    pub(super) async fn penalize(&self, headers: &HeaderMap, peer: SocketAddr, service: &str) {
        let (user, password) = credentials(headers);
        // A name without a password may be the password, typed into the wrong field.
        let name = if password.is_empty() { &[][..] } else { &user[..] };
        let user: String = String::from_utf8_lossy(name).chars().take(LOGGED_CHARACTERS).collect();
        if self.login_warnings.is_new(peer.ip(), user.clone()) {
            warn!(%peer, user, "login at {service} failed");
        } else {
            debug!(%peer, user, "login at {service} failed again");
        }
        tokio::time::sleep(PAUSE).await;
    }

    fn check_local(&self, headers: &HeaderMap) -> Result<(), HttpError> {
        if !self.is_local && !self.config.is_open {
            return Err(HttpError::forbidden(
                "Other machines can reach this address, so the console is closed until you protect it: set password, users or acls \
                 under [admin] in the configuration. For tests, set KLAMM_ADMIN_OPEN=true. Metrics and health checks need no login.",
            ));
        }
        match is_local_name(headers.get(HOST).and_then(|host| host.to_str().ok()).unwrap_or_default()) {
            true => Ok(()),
            false => Err(HttpError::forbidden("Open the console by IP address, or as localhost.")),
        }
    }

    /// Runs the check of a password after those before it.
    pub(super) async fn check_in_turn(&self, is_password: impl FnOnce() -> bool + Send + 'static) -> bool {
        let _turn = self.turn.lock().await;
        let checked = tokio::task::spawn_blocking(is_password).await;
        checked.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic()))
    }
}

/// A password from a file often ends in a line break, which nobody can type into a browser. So the line break is optional.
fn is_console_password(given: &[u8], password: &str) -> bool {
    let line = password.trim_end_matches(['\r', '\n']);
    !given.is_empty() && bool::from(given.ct_eq(password.as_bytes()) | given.ct_eq(line.as_bytes()))
}

/// The user and the password of basic authentication. What is missing is empty.
pub(super) fn credentials(headers: &HeaderMap) -> (Vec<u8>, Vec<u8>) {
    let given = headers.get(AUTHORIZATION).and_then(|given| given.to_str().ok()?.strip_prefix("Basic "));
    let given = given.and_then(|given| BASE64_STANDARD.decode(given).ok()).unwrap_or_default();
    let (user, rest) = given.split_at(given.iter().position(|byte| *byte == b':').unwrap_or(given.len()));
    (user.to_vec(), rest.get(1..).unwrap_or_default().to_vec())
}

/// Whether a Host header contains an IP address or `localhost`, rather than a name that an attacker's DNS server could resolve.
fn is_local_name(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(rest) => rest.split(']').next().unwrap_or_default(),
        None => host.split(':').next().unwrap_or_default(),
    };
    name.eq_ignore_ascii_case("localhost") || name.parse::<IpAddr>().is_ok()
}

/// Middleware that rejects requests without access, and adds the [`Viewer`] to the others.
pub(super) async fn guard(
    State(state): State<Arc<AdminState>>,
    ConnectInfo(Peer { address: peer, .. }): ConnectInfo<Peer>,
    mut request: Request,
    next: Next,
) -> Response {
    let image = state.running.get().map(|running| running.context.services.image());
    match state.access.log_in(request.headers(), image, peer).await {
        Ok(login) => {
            let viewer = Viewer { login, peer };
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
    match viewer.is_limited() {
        true => HttpError::forbidden("Log in with the password or as one of the users under [admin].").into_response(),
        false => next.run(request).await,
    }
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
