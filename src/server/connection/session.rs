//! The SASL session of a connection: its logins and their lifetime.
//!
//! Invariants:
//! * sessions only exist on listeners with SASL, and belong to one user from the first login on;
//! * a client can only log in again with the same mechanism and as the same user (KIP-368).
//!
//! Source: `SaslServerAuthenticator`. Clients get the same texts.

use crate::api::NodeContext;
use crate::config::SaslMechanism;
use crate::security::sasl::{Login, LoginError, LoginStep};
use crate::security::{ListenerSecurity, Principal, Sasl};
use crate::wire::ErrorCode;
use bytes::Bytes;
use kafka_protocol::messages::{SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse};
use kafka_protocol::protocol::StrBytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// The login state of a client.
#[derive(Debug)]
pub(crate) struct Session {
    security: Arc<ListenerSecurity>,
    /// The login in progress.
    login: Option<Login>,
    /// The user and mechanism of the first successful login.
    user: Option<(SaslMechanism, Principal)>,
    ends_at: Option<Instant>,
}

/// The outcome of a SASL token.
#[derive(Debug)]
pub(crate) enum LoginOutcome {
    /// The client must respond to this challenge.
    Challenge(Vec<u8>),
    /// The client is logged in.
    Done {
        principal: Principal,
        answer: Vec<u8>,
        /// The time after which the client must log in again.
        lifetime: Option<Duration>,
    },
}

impl Session {
    /// A session without a login.
    pub(crate) fn new(security: Arc<ListenerSecurity>) -> Session {
        Session { security, login: None, user: None, ends_at: None }
    }

    fn sasl(&self) -> &Sasl {
        self.security.sasl.as_ref().expect("sessions only exist on listeners with SASL")
    }

    /// Whether the session has expired.
    pub(super) fn is_over(&self, now: Instant) -> bool {
        self.ends_at.is_some_and(|ends_at| ends_at <= now)
    }

    /// Starts a login with the mechanism that the client requests.
    ///
    /// # Errors
    /// The mechanism is not enabled, or differs from that of the first login. The response lists the enabled mechanisms. The caller must
    /// send it and close the connection.
    pub(crate) fn begin(&mut self, request: &SaslHandshakeRequest) -> (SaslHandshakeResponse, Result<(), LoginError>) {
        let wanted = request.mechanism.as_str();
        let names: Vec<&str> = self.sasl().mechanisms().collect();
        let response = SaslHandshakeResponse::default()
            .with_mechanisms(names.iter().map(|name| StrBytes::from_static_str(name)).collect());
        let mechanism =
            SaslMechanism::from_name(wanted).filter(|mechanism| self.sasl().config.mechanisms.contains_key(mechanism));
        let reason = match (mechanism, &self.user) {
            (None, _) => format!("mechanism {wanted:.40} is not enabled; enabled are {}", names.join(", ")),
            (Some(mechanism), Some((before, _))) if mechanism != *before => {
                format!("mechanism changed from {} to {wanted} during re-authentication", before.name())
            }
            (Some(mechanism), _) => {
                self.login = Some(Login::new(mechanism));
                return (response, Ok(()));
            }
        };
        let refusal = LoginError { user: None, client_message: reason.clone(), reason };
        (response.with_error_code(ErrorCode::UnsupportedSaslMechanism.code()), Err(refusal))
    }

    /// Whether a login is in progress.
    pub(super) fn is_logging_in(&self) -> bool {
        self.login.is_some()
    }

    /// Processes a SASL token.
    ///
    /// # Errors
    /// The login failed. The caller must close the connection.
    pub(crate) async fn authenticate(
        &mut self,
        message: &[u8],
        context: &NodeContext,
    ) -> Result<LoginOutcome, LoginError> {
        let Some(mut login) = self.login.take() else {
            let reason = "received a SASL token without a preceding SaslHandshake".to_owned();
            return Err(LoginError { user: None, client_message: reason.clone(), reason });
        };
        let (user, answer, valid_for) = match login.step(message, self.sasl(), &context.image()).await? {
            LoginStep::Challenge(challenge) => {
                self.login = Some(login);
                return Ok(LoginOutcome::Challenge(challenge));
            }
            LoginStep::Done { user, response, valid_for } => (user, response, valid_for),
        };
        let principal = Principal::user(&user);
        if let Some((_, before)) = self.user.as_ref().filter(|(_, before)| *before != principal) {
            let client_message =
                format!("Cannot change principals during re-authentication from {before}: {principal}");
            return Err(LoginError {
                user: Some(user),
                reason: format!("user changed from {before} during re-authentication"),
                client_message,
            });
        }
        let longest = self.sasl().config.mechanisms.get(&login.mechanism).copied().flatten();
        let lifetime = [longest, valid_for].into_iter().flatten().min();
        self.user = Some((login.mechanism, principal.clone()));
        self.ends_at = lifetime.map(|lifetime| Instant::now() + lifetime);
        Ok(LoginOutcome::Done { principal, answer, lifetime })
    }
}

/// The response to SaslAuthenticate.
pub(crate) fn response(progress: &Result<LoginOutcome, LoginError>) -> SaslAuthenticateResponse {
    let response = SaslAuthenticateResponse::default();
    match progress {
        Ok(LoginOutcome::Challenge(challenge)) => response.with_auth_bytes(Bytes::copy_from_slice(challenge)),
        Ok(LoginOutcome::Done { answer, lifetime, .. }) => {
            let lifetime_ms = lifetime.map_or(0, |lifetime| i64::try_from(lifetime.as_millis()).unwrap_or(i64::MAX));
            response.with_auth_bytes(Bytes::copy_from_slice(answer)).with_session_lifetime_ms(lifetime_ms)
        }
        Err(refusal) => response
            .with_error_code(ErrorCode::SaslAuthenticationFailed.code())
            .with_error_message(Some(StrBytes::from_string(refusal.client_message.clone()))),
    }
}

/// The response to SaslHandshake on a listener without SASL.
pub(super) fn refuse_handshake() -> SaslHandshakeResponse {
    SaslHandshakeResponse::default().with_error_code(ErrorCode::IllegalSaslState.code())
}

/// The response to SaslAuthenticate on a listener without SASL.
pub(super) fn refuse_message() -> SaslAuthenticateResponse {
    let text = "SaslAuthenticate request received after successful authentication";
    SaslAuthenticateResponse::default()
        .with_error_code(ErrorCode::IllegalSaslState.code())
        .with_error_message(Some(StrBytes::from_static_str(text)))
}
