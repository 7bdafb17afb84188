//! How clients of a listener authenticate with SASL.

use super::password::Password;
use super::tls_config::Store;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// How clients of a listener authenticate with SASL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SaslConfig {
    /// `sasl.enabled.mechanisms`, each with the time after which clients must authenticate again; at least one.
    pub mechanisms: BTreeMap<SaslMechanism, Option<Duration>>,
    /// The users of PLAIN with their passwords.
    pub plain_users: BTreeMap<String, Password>,
    /// How OAUTHBEARER tokens are validated; set if that mechanism is enabled.
    pub tokens: Option<TokensConfig>,
    /// `sasl.server.max.receive.size`.
    pub request_bytes_max: u32,
}

/// A supported SASL mechanism.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SaslMechanism {
    /// `OAUTHBEARER`.
    OAuthBearer,
    /// `PLAIN`.
    Plain,
    /// `SCRAM-SHA-256`.
    ScramSha256,
    /// `SCRAM-SHA-512`.
    ScramSha512,
}

impl SaslMechanism {
    /// All mechanisms, sorted by name.
    pub const ALL: [SaslMechanism; 4] =
        [SaslMechanism::OAuthBearer, SaslMechanism::Plain, SaslMechanism::ScramSha256, SaslMechanism::ScramSha512];

    /// The mechanism's name in the protocol.
    pub fn name(self) -> &'static str {
        match self {
            SaslMechanism::OAuthBearer => "OAUTHBEARER",
            SaslMechanism::Plain => "PLAIN",
            SaslMechanism::ScramSha256 => "SCRAM-SHA-256",
            SaslMechanism::ScramSha512 => "SCRAM-SHA-512",
        }
    }

    /// Whether clients send a reusable secret, which an unencrypted connection exposes.
    pub(crate) fn sends_secret(self) -> bool {
        matches!(self, SaslMechanism::OAuthBearer | SaslMechanism::Plain)
    }

    /// The mechanism with this name in the protocol.
    pub fn from_name(name: &str) -> Option<SaslMechanism> {
        SaslMechanism::ALL.into_iter().find(|mechanism| mechanism.name() == name)
    }
}

/// How OAUTHBEARER tokens are validated.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TokensConfig {
    /// The keys that sign tokens. `None`: unsigned tokens are accepted, too, for development.
    pub keys: Option<KeySource>,
    /// How often the keys are fetched.
    pub refresh_interval: Duration,
    /// `sasl.oauthbearer.expected.audience`. If it is empty, only tokens without an audience are accepted.
    pub audiences: Vec<String>,
    /// `sasl.oauthbearer.allow.unverified.audience`.
    pub accepts_any_audience: bool,
    /// `sasl.oauthbearer.expected.issuer`.
    pub issuer: Option<String>,
    /// `sasl.oauthbearer.sub.claim.name`: the claim with the user's name.
    pub user_claim: String,
    /// `sasl.oauthbearer.clock.skew.seconds`.
    pub clock_skew: Duration,
}

/// Where a key set (JWKS) comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeySource {
    /// A file.
    File(PathBuf),
    /// An HTTP or HTTPS server.
    Url {
        /// The URL.
        url: String,
        /// The authorities that sign the server's certificate. `None`: those that the system trusts.
        truststore: Option<Store>,
    },
}
