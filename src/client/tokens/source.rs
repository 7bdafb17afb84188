//! Fetches a token from an identity provider, a file or a command.
//!
//! Invariant: no message has a token, the client's secret, or the command.
//!
//! Source: `ClientCredentialsJwtRetriever`, `FileJwtRetriever`.

use crate::config::{Password, TokenSource};
use crate::security::http_client;
use crate::system;
use crate::types::text::without_login;
use crate::types::{encoding, shortened};
use base64::Engine;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use serde_json::Value;
use std::io::Read;
use std::process::Stdio;
use std::time::{Duration, SystemTime};

const FETCH_TIME_MAX: Duration = Duration::from_secs(10);
const COMMAND_TIME_MAX: Duration = Duration::from_secs(20);
const RESPONSE_BYTES_MAX: u64 = 1 << 20;
/// How much of an identity provider's explanation an error quotes.
const EXPLANATION_BYTES_MAX: usize = 500;
/// The lifetime of a token that does not state one.
const DEFAULT_LIFETIME: Duration = Duration::from_secs(60);
const LIFETIME_MAX: Duration = Duration::from_secs(24 * 60 * 60);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Failure {
    /// Another attempt will fail too.
    Lasting(String),
    Passing(String),
}

/// A token and its lifetime. Blocks.
pub(super) fn fetch(source: &TokenSource) -> Result<(String, Duration), Failure> {
    let (text, stated) = match (&source.command, source.url.strip_prefix("file:")) {
        (Some(command), _) => (run(&command.0)?, None),
        (None, Some(path)) => {
            let path = system::path_in_url(path);
            (encoding::read(&path).map_err(|error| Failure::Lasting(format!("{}: {error}", path.display())))?, None)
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
    let [sent_id, sent_secret] =
        [&source.client_id, secret].map(|text| if source.encodes_header { url_encoded(text) } else { text.clone() });
    let credentials = STANDARD.encode(format!("{sent_id}:{sent_secret}"));
    let login = format!("Basic {credentials}");
    let scope = Some(("scope", source.scope.as_str())).filter(|(_, scope)| !scope.is_empty());
    let request = client.post(&source.url).header("Authorization", login).header("Accept", "application/json");
    let request = request.config().http_status_as_error(false).build();
    let unavailable = |error: ureq::Error| {
        let error = error.to_string().replace(&source.url, &without_login("url", &source.url));
        Failure::Passing(format!("the identity provider: {error}"))
    };
    let form = [("grant_type", "client_credentials")].into_iter().chain(scope);
    let mut response = request.send_form(form).map_err(unavailable)?;
    let text = response.body_mut().with_config().limit(RESPONSE_BYTES_MAX).read_to_string();
    if let status @ 400.. = response.status().as_u16() {
        return Err(provider_error(status, &text.unwrap_or_default(), [&credentials, &sent_secret, secret]));
    }
    let text = text.map_err(unavailable)?;
    let response: Value = serde_json::from_str(&text).unwrap_or_default();
    let token = response["access_token"].as_str();
    let token =
        token.ok_or_else(|| Failure::Lasting("the response of the identity provider has no access_token".into()))?;
    Ok((token.into(), response["expires_in"].as_u64().map(Duration::from_secs)))
}

/// As Java's `URLEncoder` does it (RFC 6749, section 2.3.1).
fn url_encoded(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}

/// Quotes the fields that explain an error (RFC 6749, section 5.2, and Okta's), without `secrets`. The rest of a body may repeat the request.
fn provider_error(status: u16, body: &str, secrets: [&str; 3]) -> Failure {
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
    #[test]
    fn credentials_are_encoded_as_in_java() {
        assert_eq!(super::url_encoded("aZ9.-*_ ~+:%ö"), "aZ9.-*_+%7E%2B%3A%25%C3%B6");
    }
}
