//! SASL authentication.
//!
//! Invariants:
//! * a client is only authenticated after [`LoginStep::Done`];
//! * clients get the same errors as from Apache Kafka. The log has the reason, but never a password or token;
//! * responses do not reveal whether a user exists.
//!
//! Source: `SaslServerAuthenticator` and the `SaslServer`s of `org.apache.kafka.common.security`.

mod jws;
mod keys;
mod oauth_bearer;
mod plain;
pub mod scram;

use crate::config::{SaslConfig, SaslMechanism};
use crate::metadata::{ClusterImage, ScramMechanism};
use keys::Keys;
use std::time::Duration;

/// SASL on one listener.
#[derive(Debug)]
pub struct Sasl {
    /// The listener's SASL configuration.
    pub config: SaslConfig,
    /// The keys that sign OAUTHBEARER tokens.
    keys: Option<Keys>,
}

/// The authentication of one client.
#[derive(Debug)]
pub struct Login {
    /// The client's mechanism.
    pub mechanism: SaslMechanism,
    state: State,
}

#[derive(Debug)]
enum State {
    First,
    Scram(scram::Exchange),
    /// A token was rejected, and the client must still acknowledge the error.
    TokenRefused(LoginError),
}

/// The result of a client's message.
#[derive(Debug, PartialEq, Eq)]
pub enum LoginStep {
    /// The response for the client, which must continue.
    Challenge(Vec<u8>),
    /// The client is authenticated.
    Done {
        /// The user's name.
        user: String,
        /// The last response for the client.
        response: Vec<u8>,
        /// How long the client's token is still valid.
        valid_for: Option<Duration>,
    },
}

/// Why a client is not authenticated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginError {
    /// The user name from the client, if it sent one.
    pub user: Option<String>,
    /// The reason for the log.
    pub reason: String,
    /// The message for the client.
    pub client_message: String,
}

impl LoginError {
    /// A failure with Kafka's general message for the client.
    fn new(mechanism: SaslMechanism, user: Option<&str>, reason: impl Into<String>) -> LoginError {
        let name = mechanism.name();
        let client_message = format!(
            "Authentication failed during authentication due to invalid credentials with SASL mechanism {name}"
        );
        LoginError { user: user.map(str::to_owned), reason: reason.into(), client_message }
    }
}

impl Sasl {
    /// SASL as `config` describes it.
    pub fn new(config: SaslConfig) -> Sasl {
        let keys = config.tokens.as_ref().and_then(|tokens| tokens.keys.clone().map(|source| (source, tokens)));
        let keys = keys.map(|(source, tokens)| Keys::new(source, tokens.refresh_interval));
        Sasl { config, keys }
    }

    /// Fetches the token keys, so that the first client need not wait and the log shows a wrong URL at the start.
    pub async fn prepare(&self) {
        if let Some(keys) = &self.keys {
            keys.start().await;
        }
    }

    /// Whether a client could log in with this name and password, by PLAIN or SCRAM. Takes considerable processor time.
    pub fn is_password(&self, image: &ClusterImage, user: &str, password: &str) -> bool {
        self.config.mechanisms.keys().any(|mechanism| match mechanism {
            SaslMechanism::Plain => {
                plain::check(format!("\0{user}\0{password}").as_bytes(), &self.config.plain_users).is_ok()
            }
            SaslMechanism::ScramSha256 => scram::is_password_by(ScramMechanism::Sha256, image, user, password),
            SaslMechanism::ScramSha512 => scram::is_password_by(ScramMechanism::Sha512, image, user, password),
            SaslMechanism::OAuthBearer => false,
        })
    }

    /// The user of a bearer token, and how long the token is still valid.
    ///
    /// # Errors
    /// OAUTHBEARER would refuse the token.
    pub async fn token_user(&self, token: &str) -> Result<(String, Option<Duration>), LoginError> {
        oauth_bearer::verify(token, self).await
    }

    /// The names of the enabled mechanisms.
    pub fn mechanisms(&self) -> impl Iterator<Item = &'static str> {
        self.config.mechanisms.keys().map(|mechanism| mechanism.name())
    }
}

impl Login {
    /// Begins an authentication with `mechanism`.
    pub fn new(mechanism: SaslMechanism) -> Login {
        Login { mechanism, state: State::First }
    }

    /// Processes the client's next message.
    ///
    /// # Errors
    /// The authentication failed. The client must begin again.
    pub async fn step(&mut self, message: &[u8], sasl: &Sasl, image: &ClusterImage) -> Result<LoginStep, LoginError> {
        match std::mem::replace(&mut self.state, State::First) {
            State::First => match self.mechanism {
                SaslMechanism::Plain => plain::check(message, &sasl.config.plain_users),
                SaslMechanism::OAuthBearer => match oauth_bearer::check(message, sasl).await {
                    Ok(done) => Ok(done),
                    Err(refusal) => {
                        let client_message = br#"{"status":"invalid_token"}"#.to_vec();
                        self.state = State::TokenRefused(refusal);
                        Ok(LoginStep::Challenge(client_message))
                    }
                },
                SaslMechanism::ScramSha256 | SaslMechanism::ScramSha512 => {
                    let (exchange, challenge) = scram::Exchange::begin(self.mechanism, message, image)?;
                    self.state = State::Scram(exchange);
                    Ok(LoginStep::Challenge(challenge))
                }
            },
            State::Scram(exchange) => exchange.finish(message),
            State::TokenRefused(refusal) => Err(refusal),
        }
    }
}
