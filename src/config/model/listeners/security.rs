//! Reads the TLS and SASL settings of a listener.
//!
//! Invariants:
//! * SSL and SASL_SSL listeners have a [`TlsConfig`], SASL_PLAINTEXT and SASL_SSL listeners a [`SaslConfig`], others neither;
//! * settings with the prefix `listener.name.NAME.` or `listener.name.NAME.MECHANISM.` take precedence over general ones;
//! * this module only names files; the module `security` reads them;
//! * `Debug` output and messages never contain secrets.
//!
//! Source: `SslConfigs`, `SaslConfigs`, `BrokerSecurityConfigs`, `ListenerName.configPrefix`.

use super::listener::{Listener, Protocol, mapped_protocol};
use super::password::Password;
use super::sasl_config::{KeySource, SaslConfig, SaslMechanism, TokensConfig};
use super::tls_config::{ClientAuth, Store, TlsConfig, TlsVersion};
use super::token_source;
use crate::error::Error;
use crate::sources::jaas::{self, LoginModule};
use crate::sources::settings::Settings;
use crate::system::path_in_url;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

/// A listener's TLS configuration.
///
/// # Errors
/// The certificate or the trust store is missing, or a value is invalid.
pub(crate) fn tls(settings: &Settings, listener: &str) -> Result<TlsConfig, Error> {
    let settings = &settings.for_listener(listener, None);
    let given = settings.string("ssl.client.auth").map(str::trim);
    let client_auth = match given.filter(|_| !ignores_client_auth(settings, listener)) {
        Some("required") => ClientAuth::Required,
        Some("requested") => ClientAuth::Requested,
        _ => ClientAuth::None,
    };
    let Some(identity) = store(settings, "keystore")? else {
        let reason = format!(
            "listener {listener} uses TLS and needs a certificate with its private key: set ssl.keystore.location to a PEM or \
             PKCS#12 file, and ssl.keystore.password or ssl.key.password if it has a password"
        );
        return Err(settings.invalid("listeners", reason));
    };
    let trusted = store(settings, "truststore")?;
    if trusted.is_none() && client_auth != ClientAuth::None {
        let reason = "client certificates cannot be checked: set ssl.truststore.location to the certificates of their authorities";
        return Err(settings.invalid("ssl.client.auth", reason));
    }
    Ok(TlsConfig {
        identity,
        trusted,
        client_auth,
        versions: versions(settings)?,
        cipher_suites: settings.list("ssl.cipher.suites"),
        principal_rules: settings.string("ssl.principal.mapping.rules").unwrap_or_default().into(),
    })
}

/// Whether a listener with these settings ignores `ssl.client.auth`. On SASL_SSL only a value for the single listener applies
/// (`ChannelBuilders.create`, KIP-684).
pub(crate) fn ignores_client_auth(settings: &Settings, listener: &str) -> bool {
    let protocols = settings.string("listener.security.protocol.map").unwrap_or_default();
    mapped_protocol(listener, protocols) == Some(Protocol::SaslSsl)
        && settings.assigned("ssl.client.auth").is_some_and(|given| given.scope.is_empty())
}

fn versions(settings: &Settings) -> Result<Vec<TlsVersion>, Error> {
    let name = "ssl.enabled.protocols";
    let version = |text: &String| match text.as_str() {
        "TLSv1.2" => Ok(TlsVersion::Tls12),
        "TLSv1.3" => Ok(TlsVersion::Tls13),
        _ => Err(settings.invalid(name, format!("'{text}' in {name} is not supported: use TLSv1.2 or TLSv1.3"))),
    };
    let versions = settings.list(name).iter().map(version).collect::<Result<Vec<_>, _>>()?;
    if versions.is_empty() { Err(settings.invalid(name, "set it to TLSv1.3, TLSv1.2 or both")) } else { Ok(versions) }
}

pub(super) fn password(settings: &Settings, name: &str) -> Option<Password> {
    settings.string(name).filter(|text| !text.is_empty()).map(|text| Password(text.into()))
}

/// The key store or the trust store, if it is set; `what` is "keystore" or "truststore".
///
/// # Errors
/// Contradictory settings, a missing private key, or an unknown format.
pub(super) fn store(settings: &Settings, what: &str) -> Result<Option<Store>, Error> {
    let (kind, location, own) = match what {
        "keystore" => ("ssl.keystore.type", "ssl.keystore.location", "ssl.keystore.certificate.chain"),
        _ => ("ssl.truststore.type", "ssl.truststore.location", "ssl.truststore.certificates"),
    };
    let given = settings.string(kind).unwrap_or_default().trim().to_uppercase();
    if !["JKS", "PEM", "PKCS12"].contains(&given.as_str()) {
        return Err(settings.invalid(kind, format!("{kind} must be PEM or PKCS12")));
    }
    let key_password = password(settings, "ssl.key.password");
    let path = settings.string(location).map(str::trim).filter(|path| !path.is_empty()).map(PathBuf::from);
    match (path, password(settings, own)) {
        (Some(_), Some(_)) => Err(settings.invalid(own, format!("{location} and {own} are both set: leave one out"))),
        (Some(path), None) => {
            let password = password(settings, &format!("ssl.{what}.password"));
            Ok(Some(Store::File { path, key_path: None, password, key_password }))
        }
        (None, Some(Password(mut pem))) => {
            if what == "keystore" {
                let Some(Password(key)) = password(settings, "ssl.keystore.key") else {
                    return Err(settings.invalid(own, format!("{own} needs its private key: set ssl.keystore.key")));
                };
                pem = format!("{pem}\n{key}");
            }
            Ok(Some(Store::Text { pem: Password(pem), key_password }))
        }
        (None, None) => Ok(None),
    }
}

/// A listener's SASL configuration.
///
/// # Errors
/// Mechanisms, users or keys are missing, or a value is invalid.
pub(crate) fn sasl(settings: &Settings, listener: &Listener) -> Result<SaslConfig, Error> {
    let is_open = !listener.bind.is_loopback();
    let listener = &listener.name;
    let listener_settings = &settings.for_listener(listener, None);
    let name = "sasl.enabled.mechanisms";
    let names = listener_settings.list(name);
    let mut mechanisms = BTreeMap::new();
    for text in &names {
        let Some(mechanism) = SaslMechanism::from_name(text) else {
            let reason = match text.as_str() {
                "GSSAPI" if listener_settings.assigned(name).is_none() => format!(
                    "listener {listener} uses SASL and needs a mechanism: set {name}, for instance to SCRAM-SHA-512. Klamm does not \
                     support Kafka's default, GSSAPI (Kerberos)"
                ),
                "GSSAPI" => "Klamm does not support GSSAPI (Kerberos): use SCRAM-SHA-512, SCRAM-SHA-256, PLAIN or \
                             OAUTHBEARER"
                    .into(),
                _ => format!("'{text}' in {name} is not one of OAUTHBEARER, PLAIN, SCRAM-SHA-256 and SCRAM-SHA-512"),
            };
            return Err(listener_settings.invalid(name, reason));
        };
        let own = settings.for_listener(listener, Some(mechanism));
        let login_again = u64::try_from(own.number("connections.max.reauth.ms")).ok().filter(|after| *after > 0);
        mechanisms.insert(mechanism, login_again.map(Duration::from_millis));
        check_handler(&own, mechanism)?;
    }
    if mechanisms.is_empty() {
        return Err(
            listener_settings.invalid(name, format!("{name} is empty, and listener {listener} needs a mechanism"))
        );
    }
    let has = |mechanism| mechanisms.contains_key(&mechanism);
    let plain_users = if has(SaslMechanism::Plain) { plain_users(settings, listener)? } else { BTreeMap::new() };
    let tokens = if has(SaslMechanism::OAuthBearer) { Some(tokens(settings, listener)?) } else { None };
    if is_open && tokens.as_ref().is_some_and(|tokens| tokens.keys.is_none()) {
        let reason = format!("{UNSECURED} accepts any token, so it only works on loopback listeners such as 127.0.0.1");
        return Err(listener_settings.invalid("listeners", reason));
    }
    let request_bytes_max = u32::try_from(listener_settings.number("sasl.server.max.receive.size")).unwrap_or(u32::MAX);
    Ok(SaslConfig { mechanisms, plain_users, tokens, request_bytes_max })
}

const HANDLER: &str = "sasl.server.callback.handler.class";
/// Kafka's handler that accepts unsigned tokens.
const UNSECURED: &str = "OAuthBearerUnsecuredValidatorCallbackHandler";

/// Accepts only Kafka's own handlers, which Klamm implements.
fn check_handler(settings: &Settings, mechanism: SaslMechanism) -> Result<(), Error> {
    let class = settings.string(HANDLER).unwrap_or_default().trim().rsplit('.').next().unwrap_or_default();
    let known: &[&str] = match mechanism {
        SaslMechanism::OAuthBearer => &["", UNSECURED, "OAuthBearerValidatorCallbackHandler"],
        SaslMechanism::Plain => &["", "PlainServerCallbackHandler"],
        SaslMechanism::ScramSha256 | SaslMechanism::ScramSha512 => &["", "ScramServerCallbackHandler"],
    };
    if known.contains(&class) {
        Ok(())
    } else {
        Err(settings.invalid(HANDLER, "Klamm cannot load Java classes, and this is not one of Kafka's own"))
    }
}

/// The options `user_NAME="PASSWORD"` of PLAIN's login module.
fn plain_users(settings: &Settings, listener: &str) -> Result<BTreeMap<String, Password>, Error> {
    let own = settings.for_listener(listener, Some(SaslMechanism::Plain));
    let LoginModule { class, options } = match login_module(&own)? {
        Some(module) => module,
        None => {
            let reason = format!(
                "PLAIN on listener {listener} has no users: set listener.name.{}.plain.sasl.jaas.config = \
                 org.apache.kafka.common.security.plain.PlainLoginModule required user_alice=\"PASSWORD\";",
                listener.to_lowercase()
            );
            return Err(own.invalid("sasl.enabled.mechanisms", reason));
        }
    };
    if class != "PlainLoginModule" {
        return Err(
            own.invalid(JAAS, "PLAIN needs the login module org.apache.kafka.common.security.plain.PlainLoginModule")
        );
    }
    let users = options.into_iter().filter_map(|(name, value)| {
        let user = name.strip_prefix("user_").filter(|user| !user.is_empty())?;
        Some((user.to_owned(), Password(value)))
    });
    Ok(users.collect())
}

const JAAS: &str = "sasl.jaas.config";

/// The login module for one mechanism of one listener. As in Kafka, a general `sasl.jaas.config` is ignored.
///
/// # Errors
/// The value is not a login module.
pub(crate) fn login_module(settings: &Settings) -> Result<Option<LoginModule>, Error> {
    match settings.assigned(JAAS).filter(|given| given.is_for_mechanism()) {
        None => Ok(None),
        Some(given) => jaas::parse(&given.text).map(Some).map_err(|reason| settings.invalid(JAAS, reason)),
    }
}

const ISSUER: &str = "sasl.oauthbearer.expected.issuer";
const ANY_ISSUER: &str = "sasl.oauthbearer.allow.unverified.issuer";

fn tokens(settings: &Settings, listener: &str) -> Result<TokensConfig, Error> {
    let own = settings.for_listener(listener, Some(SaslMechanism::OAuthBearer));
    let name = "sasl.oauthbearer.jwks.endpoint.url";
    let is_unsecured = own.string(HANDLER).is_some_and(|class| class.trim().ends_with(UNSECURED));
    let keys = match own.string(name).map(str::trim).filter(|url| !url.is_empty()) {
        Some(_) if is_unsecured => {
            return Err(
                own.invalid(HANDLER, format!("{UNSECURED} accepts any token, but {name} is set: leave one out"))
            );
        }
        Some(url) if url.starts_with("https://") || url.starts_with("http://") => Some(KeySource::Url {
            url: url.into(),
            truststore: login_module(&own)?.and_then(|module| token_source::truststore_of(&module.options)),
        }),
        Some(url) => match url.strip_prefix("file:") {
            Some(path) => Some(KeySource::File(path_in_url(path))),
            None => return Err(own.invalid(name, format!("{name} must begin with https://, http:// or file:///"))),
        },
        None if is_unsecured => None,
        None => {
            let reason = format!(
                "OAUTHBEARER on listener {listener} needs the keys that sign tokens: set {name}. For development, \
                 {HANDLER} = org.apache.kafka.common.security.oauthbearer.internals.unsecured.{UNSECURED} accepts unsigned tokens"
            );
            return Err(own.invalid("sasl.enabled.mechanisms", reason));
        }
    };
    let issuer = own.string(ISSUER).filter(|issuer| !issuer.is_empty()).map(str::to_owned);
    if keys.is_some() && issuer.is_none() && !own.boolean(ANY_ISSUER) {
        let reason = format!(
            "OAUTHBEARER on listener {listener} needs the issuer of its tokens, because the same keys may sign those of other \
             tenants: set {ISSUER} to the claim iss of your tokens. To accept any issuer, set {ANY_ISSUER}=true"
        );
        return Err(own.invalid(name, reason));
    }
    let refresh_ms = own.number("sasl.oauthbearer.jwks.endpoint.refresh.ms");
    Ok(TokensConfig {
        keys,
        refresh_interval: Duration::from_millis(u64::try_from(refresh_ms).unwrap_or(0).max(1000)),
        accepts_any_audience: own.boolean("sasl.oauthbearer.allow.unverified.audience"),
        audiences: own.list("sasl.oauthbearer.expected.audience"),
        issuer,
        user_claim: own.string("sasl.oauthbearer.sub.claim.name").unwrap_or_default().trim().into(),
        clock_skew: Duration::from_secs(
            u64::try_from(own.number("sasl.oauthbearer.clock.skew.seconds")).unwrap_or_default(),
        ),
    })
}
