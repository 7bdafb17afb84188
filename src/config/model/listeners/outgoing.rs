//! How a broker in a cluster connects to controllers and to other brokers.
//!
//! Invariants:
//! * settings with the prefix `listener.name.NAME.` of the target listener take precedence over general ones;
//! * a connection that uses SASL has a user name and a password, or a source of tokens.
//!
//! Source: `ChannelBuilders.clientChannelBuilder`, `JaasContext.loadServerContext`, `KafkaConfig.validateValues`.

use super::listener::Protocol;
use super::password::Password;
use super::sasl_config::SaslMechanism;
use super::security;
use super::tls_config::Store;
use super::token_source::TokenSource;
use crate::error::Error;
use crate::sources::settings::Settings;

/// How to connect to a listener of other nodes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OutgoingConfig {
    /// The listener's name in upper case.
    pub listener: String,
    /// The listener's protocol.
    pub protocol: Protocol,
    /// This broker's client certificate. `None`: none is set, or the protocol has no TLS.
    pub identity: Option<Store>,
    /// The authorities of the other nodes' certificates. `None`: those that the system trusts.
    pub trusted: Option<Store>,
    /// `ssl.endpoint.identification.algorithm`: whether a certificate must match the host name.
    pub checks_names: bool,
    /// This broker's credentials, if the protocol uses SASL.
    pub login: Option<LoginConfig>,
}

impl OutgoingConfig {
    /// Whether these connections use the setting `name`.
    pub(crate) fn needs(&self, name: &str) -> bool {
        (self.protocol.has_tls() && name.starts_with("ssl.")) || (self.login.is_some() && name.starts_with("sasl."))
    }
}

/// The credentials of a broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LoginConfig {
    /// The mechanism. OAUTHBEARER needs only `tokens`, and the others only the name and password.
    pub mechanism: SaslMechanism,
    /// The user's name.
    pub user: String,
    /// The password.
    pub password: Password,
    /// Where the tokens come from.
    pub tokens: TokenSource,
}

/// How to connect to a listener with this name and protocol. `mechanism` is the setting with the SASL mechanism.
///
/// # Errors
/// A certificate or the credentials are missing.
pub(crate) fn to(
    settings: &Settings,
    listener: &str,
    protocol: Protocol,
    mechanism: &'static str,
) -> Result<OutgoingConfig, Error> {
    let own = settings.for_listener(listener, None);
    let (identity, trusted) = if protocol.has_tls() {
        (security::store(&own, "keystore")?, security::store(&own, "truststore")?)
    } else {
        (None, None)
    };
    Ok(OutgoingConfig {
        listener: listener.to_owned(),
        protocol,
        identity,
        trusted,
        checks_names: !own.string("ssl.endpoint.identification.algorithm").unwrap_or_default().trim().is_empty(),
        login: if protocol.has_sasl() { Some(login(settings, listener, mechanism)?) } else { None },
    })
}

fn login(settings: &Settings, listener: &str, name: &'static str) -> Result<LoginConfig, Error> {
    let text = settings.string(name).unwrap_or_default().trim();
    let (mechanism, module) = match SaslMechanism::from_name(text) {
        Some(plain @ SaslMechanism::Plain) => (plain, "plain.PlainLoginModule"),
        Some(scram @ (SaslMechanism::ScramSha256 | SaslMechanism::ScramSha512)) => (scram, "scram.ScramLoginModule"),
        Some(SaslMechanism::OAuthBearer) => return token_login(settings, listener, name),
        None => {
            let reason = format!(
                "{name} is {text}, which Klamm does not support for logging in to listener {listener}: use PLAIN, SCRAM-SHA-256, \
                 SCRAM-SHA-512 or OAUTHBEARER"
            );
            return Err(settings.invalid(name, reason));
        }
    };
    let own = settings.for_listener(listener, Some(mechanism));
    let mut module_options = security::login_module(&own)?.map(|module| module.options).unwrap_or_default();
    match (module_options.remove("username"), module_options.remove("password")) {
        (Some(user), Some(password)) => {
            Ok(LoginConfig { mechanism, user, password: Password(password), tokens: TokenSource::default() })
        }
        _ => {
            let listener = listener.to_lowercase();
            let mechanism = mechanism.name().to_lowercase();
            let reason = format!(
                "this broker has no credentials for listener {listener}: set \
                 listener.name.{listener}.{mechanism}.sasl.jaas.config = \
                 org.apache.kafka.common.security.{module} required username=\"NAME\" password=\"PASSWORD\";"
            );
            Err(settings.invalid(name, reason))
        }
    }
}

fn token_login(settings: &Settings, listener: &str, name: &'static str) -> Result<LoginConfig, Error> {
    let mechanism = SaslMechanism::OAuthBearer;
    let own = settings.for_listener(listener, Some(mechanism));
    let text = |name: &str| own.string(name).unwrap_or_default().trim().to_owned();
    let mut tokens = TokenSource {
        url: text("sasl.oauthbearer.token.endpoint.url"),
        client_id: text("sasl.oauthbearer.client.credentials.client.id"),
        client_secret: security::password(&own, "sasl.oauthbearer.client.credentials.client.secret"),
        encodes_header: own.boolean("sasl.oauthbearer.header.urlencode"),
        scope: text("sasl.oauthbearer.scope"),
        ..TokenSource::default()
    };
    security::login_module(&own)?.iter().for_each(|module| tokens.add_options(&module.options));
    let is_endpoint = ["https://", "http://"].iter().any(|scheme| tokens.url.starts_with(scheme));
    if !(tokens.url.starts_with("file:")
        || is_endpoint && !tokens.client_id.is_empty() && tokens.client_secret.is_some())
    {
        let reason = format!(
            "this node has no token for listener {listener}: set sasl.oauthbearer.token.endpoint.url to a file:// address, or to an \
             https:// address with sasl.oauthbearer.client.credentials.client.id and .secret"
        );
        return Err(settings.invalid(name, reason));
    }
    Ok(LoginConfig { mechanism, user: String::new(), password: Password(String::new()), tokens })
}
