//! The tokens with which a client logs in by OAUTHBEARER (RFC 7628): from an identity provider, a file or a command.
//!
//! Invariants:
//! * all connections of a client share a token. It is renewed before they log in again, and used until it expires if that fails;
//! * no message has a token, the client's secret, or the command.
//!
//! Source: `ClientCredentialsJwtRetriever`, `FileJwtRetriever`, `OAuthBearerClientInitialResponse`.

use super::Error;
use crate::config::{Password, TokenSource};
use crate::security::http_client;
use crate::system;
use crate::types::shortened;
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde_json::Value;
use std::io::Read;
use std::process::Stdio;
use std::sync::Arc;
use std::time::{Duration, SystemTime};
use tokio::sync::Mutex;
use tokio::time::Instant;

const FETCH_TIME_MAX: Duration = Duration::from_secs(10);
const COMMAND_TIME_MAX: Duration = Duration::from_secs(20);
const RESPONSE_BYTES_MAX: u64 = 1 << 20;
/// How much of an identity provider's explanation an error quotes.
const EXPLANATION_BYTES_MAX: usize = 500;
/// The lifetime of a token that does not state one.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(60);
const LIFETIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);
/// A token is renewed after this part of its lifetime. Connections log in again after half of it.
const RENEWED_AFTER_PART: u32 = 3;
/// How long a token is used again after its renewal has failed.
const RETRY_PAUSE: Duration = Duration::from_secs(5);

/// The source of a client's tokens, and the current one.
#[derive(Clone, Default)]
pub struct Tokens {
    /// Where they come from.
    pub source: TokenSource,
    current: Arc<Mutex<Option<Current>>>,
}

struct Current {
    token: String,
    renewed_at: Instant,
    expires_at: Instant,
}

impl PartialEq for Tokens {
    fn eq(&self, other: &Tokens) -> bool {
        self.source == other.source
    }
}

impl Eq for Tokens {}

impl Tokens {
    pub(super) fn new(source: TokenSource) -> Tokens {
        Tokens { source, current: Arc::default() }
    }

    /// Applies a client setting by its name in librdkafka or the Java clients. Returns `false` if it is not about tokens.
    pub(super) fn set(&mut self, name: &str, value: &str) -> bool {
        let source = &mut self.source;
        match name.strip_prefix("sasl.oauthbearer.").unwrap_or_default() {
            "token.endpoint.url" => (source.url, source.command) = (value.into(), None),
            "token.command" => source.command = Some(Password(value.into())),
            "client.id" | "client.credentials.client.id" => source.client_id = value.into(),
            "client.secret" | "client.credentials.client.secret" => source.client_secret = Some(Password(value.into())),
            "scope" => source.scope = value.into(),
            "extensions" => {
                let pairs = value.split(',').filter_map(|pair| pair.split_once('='));
                source.extensions = pairs.map(|(name, value)| (name.trim().into(), value.trim().into())).collect();
            }
            "method" => {}
            _ => return false,
        }
        true
    }

    /// The client's first message to the broker at `address`.
    pub(super) async fn first_message(&self, address: &str) -> Result<Vec<u8>, Error> {
        let token = self.token().await.map_err(|failure| match failure {
            Failure::Lasting(reason) => Error::Usage(format!("could not get a token: {reason}")),
            Failure::Passing(reason) => {
                Error::Unreachable { address: address.into(), reason: format!("could not get a token: {reason}") }
            }
        })?;
        let extensions: String =
            self.source.extensions.iter().map(|(name, value)| format!("{name}={value}\u{1}")).collect();
        Ok(format!("n,,\u{1}auth=Bearer {token}\u{1}{extensions}\u{1}").into_bytes())
    }

    /// Lets the next login get another token, after a broker has refused this one.
    pub(super) async fn discard(&self) {
        *self.current.lock().await = None;
    }

    async fn token(&self) -> Result<String, Failure> {
        let (mut current, now) = (self.current.lock().await, Instant::now());
        if let Some(current) = current.as_ref().filter(|current| now < current.renewed_at) {
            return Ok(current.token.clone());
        }
        let source = self.source.clone();
        let fetched = tokio::task::spawn_blocking(move || fetch(&source)).await.expect("fetching does not panic");
        match (fetched, current.as_mut()) {
            (Ok((token, lifetime)), _) => {
                let (renewed_at, expires_at) = (now + lifetime / RENEWED_AFTER_PART, now + lifetime);
                Ok(current.insert(Current { token, renewed_at, expires_at }).token.clone())
            }
            (Err(_), Some(old)) if Instant::now() < old.expires_at => {
                old.renewed_at = old.expires_at.min(Instant::now() + RETRY_PAUSE);
                Ok(old.token.clone())
            }
            (Err(failure), _) => Err(failure),
        }
    }
}

/// The names that [`Tokens::set`] knows.
pub(super) const NAMES: &[&str] = &[
    "sasl.oauthbearer.client.credentials.client.id",
    "sasl.oauthbearer.client.credentials.client.secret",
    "sasl.oauthbearer.client.id",
    "sasl.oauthbearer.client.secret",
    "sasl.oauthbearer.extensions",
    "sasl.oauthbearer.method",
    "sasl.oauthbearer.scope",
    "sasl.oauthbearer.token.command",
    "sasl.oauthbearer.token.endpoint.url",
];

#[derive(Debug, PartialEq, Eq)]
enum Failure {
    /// Another attempt will fail too.
    Lasting(String),
    Passing(String),
}

/// A token and its lifetime. Blocks.
fn fetch(source: &TokenSource) -> Result<(String, Duration), Failure> {
    let (text, stated) = match (&source.command, source.url.strip_prefix("file:")) {
        (Some(command), _) => (run(&command.0)?, None),
        (None, Some(path)) => {
            let path = system::path_in_url(path);
            (
                std::fs::read_to_string(&path)
                    .map_err(|error| Failure::Lasting(format!("{}: {error}", path.display())))?,
                None,
            )
        }
        (None, None) => request(source)?,
    };
    let token = text.trim_start_matches('\u{feff}').trim();
    if token.is_empty() || !token.bytes().all(|byte| byte.is_ascii_graphic()) {
        return Err(Failure::Lasting("its source must have only the token, on one line".into()));
    }
    let lifetime = lifetime_of(token).into_iter().chain(stated).min().unwrap_or(DEFAULT_LIFETIME);
    Ok((token.into(), lifetime.min(LIFETIME_MAX)))
}

fn run(command: &str) -> Result<String, Failure> {
    let failed = |reason: &dyn std::fmt::Display| Failure::Lasting(format!("sasl.oauthbearer.token.command: {reason}"));
    let mut child =
        system::shell(command).stdin(Stdio::null()).stdout(Stdio::piped()).spawn().map_err(|error| failed(&error))?;
    let (stdout, (sender, printed)) = (child.stdout.take().expect("it is piped"), std::sync::mpsc::channel());
    std::thread::spawn(move || sender.send(std::io::read_to_string(stdout.take(RESPONSE_BYTES_MAX))));
    let Ok(text) = printed.recv_timeout(COMMAND_TIME_MAX) else {
        _ = child.kill().and_then(|()| child.wait());
        return Err(failed(&format_args!("it did not end within {} s", COMMAND_TIME_MAX.as_secs())));
    };
    let status = child.wait().map_err(|error| failed(&error))?;
    if status.success() { text.map_err(|error| failed(&error)) } else { Err(failed(&status)) }
}

/// Asks an identity provider, with the grant `client_credentials` (RFC 6749, section 4.4).
fn request(source: &TokenSource) -> Result<(String, Option<Duration>), Failure> {
    if !["https://", "http://"].iter().any(|scheme| source.url.starts_with(scheme)) {
        let reason = "set sasl.oauthbearer.token.endpoint.url to an https:// or file:// address, or set sasl.oauthbearer.token.command";
        return Err(Failure::Lasting(reason.into()));
    }
    let Some(Password(secret)) = source.client_secret.as_ref().filter(|_| !source.client_id.is_empty()) else {
        return Err(Failure::Lasting("set sasl.oauthbearer.client.credentials.client.id and .secret".into()));
    };
    let client =
        http_client(source.truststore.as_ref(), FETCH_TIME_MAX).map_err(|error| Failure::Lasting(error.to_string()))?;
    let credentials = STANDARD.encode(format!("{}:{secret}", source.client_id));
    let login = format!("Basic {credentials}");
    let scope = Some(("scope", source.scope.as_str())).filter(|(_, scope)| !scope.is_empty());
    let request = client.post(&source.url).header("Authorization", login).header("Accept", "application/json");
    let request = request.config().http_status_as_error(false).build();
    let unavailable = |error: ureq::Error| Failure::Passing(format!("the identity provider: {error}"));
    let form = [("grant_type", "client_credentials")].into_iter().chain(scope);
    let mut response = request.send_form(form).map_err(unavailable)?;
    let text = response.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_string();
    if let status @ 400.. = response.status().as_u16() {
        return Err(provider_error(status, &text.unwrap_or_default(), [&credentials, secret]));
    }
    let text = text.map_err(unavailable)?;
    let response: Value = serde_json::from_str(&text).unwrap_or_default();
    let token = response["access_token"].as_str();
    let token =
        token.ok_or_else(|| Failure::Lasting("the response of the identity provider has no access_token".into()))?;
    Ok((token.into(), response["expires_in"].as_u64().map(Duration::from_secs)))
}

/// Quotes the fields that explain an error (RFC 6749, section 5.2, and Okta's), without `secrets`. The rest of a body may repeat the request.
fn provider_error(status: u16, body: &str, secrets: [&str; 2]) -> Failure {
    let body: Value = serde_json::from_str(body).unwrap_or_default();
    let fields = ["error", "error_description", "errorCode", "errorSummary"];
    let mut explanation = Vec::from_iter(fields.iter().filter_map(|name| body[name].as_str())).join(": ");
    for secret in secrets.into_iter().filter(|secret| !secret.is_empty()) {
        explanation = explanation.replace(secret, "[hidden]");
    }
    let mut reason = format!("the identity provider responded with status {status}");
    if !explanation.is_empty() {
        reason += &format!(" ({})", shortened(&explanation, EXPLANATION_BYTES_MAX).replace(char::is_control, " "));
    }
    match status {
        400..=407 | 409..=428 => Failure::Lasting(format!("{reason}: check the address, client ID, secret and scope")),
        _ => Failure::Passing(reason),
    }
}

/// The time until a JSON Web Token expires.
fn lifetime_of(token: &str) -> Option<Duration> {
    let claims: Value = serde_json::from_slice(&URL_SAFE_NO_PAD.decode(token.split('.').nth(1)?).ok()?).ok()?;
    let expires_at = Duration::try_from_secs_f64(claims["exp"].as_f64()?).ok()?;
    Some(expires_at.saturating_sub(SystemTime::UNIX_EPOCH.elapsed().ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_token_is_shared_renewed_early_and_kept_while_its_source_fails() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("token");
        let mut tokens = Tokens::default();
        tokens.set("sasl.oauthbearer.token.endpoint.url", &format!("file://{}", path.display()));
        std::fs::write(&path, "\u{feff}first\r\n").unwrap();
        assert_eq!(tokens.token().await.unwrap(), "first");
        std::fs::write(&path, "second").unwrap();
        assert_eq!(tokens.clone().token().await.unwrap(), "first");
        tokio::time::advance(DEFAULT_LIFETIME / RENEWED_AFTER_PART).await;
        assert_eq!(tokens.token().await.unwrap(), "second");

        std::fs::remove_file(&path).unwrap();
        tokio::time::advance(DEFAULT_LIFETIME / 2).await;
        assert_eq!(tokens.token().await.unwrap(), "second");
        tokio::time::advance(DEFAULT_LIFETIME / 2).await;
        assert!(matches!(tokens.token().await, Err(Failure::Lasting(reason)) if reason.contains("No such file")));
    }

    #[tokio::test]
    async fn the_output_of_a_command_is_sent_with_the_extensions() {
        let message = async |command: &str| {
            let mut tokens = Tokens::default();
            tokens.set("sasl.oauthbearer.token.command", command);
            tokens.set("sasl.oauthbearer.extensions", "pool=a, cluster=b");
            tokens.first_message("a:1").await.map_err(|error| error.to_string())
        };
        assert_eq!(message("echo abc").await.unwrap(), b"n,,\x01auth=Bearer abc\x01cluster=b\x01pool=a\x01\x01");
        for command in ["echo sesame; false", "echo sesame; echo sesame", "true sesame"] {
            assert!(!message(command).await.unwrap_err().contains("sesame"), "{command}");
        }
    }
}
