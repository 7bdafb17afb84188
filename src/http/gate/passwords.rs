//! Reads the password or token of a request, and checks passwords.

use crate::config::Password;
use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use subtle::ConstantTimeEq;

/// What the header `Authorization` offers as a login.
#[derive(PartialEq, Eq)]
pub(super) enum Proof<'a> {
    /// A name and a password. What is missing is empty.
    Password(String, String),
    Token(&'a str),
    /// The request has at most a certificate.
    Nothing,
}

impl Proof<'_> {
    pub(super) fn of(headers: &HeaderMap) -> Proof<'_> {
        match headers.get(AUTHORIZATION).and_then(|value| value.to_str().ok()?.split_once(' ')) {
            Some((scheme, token)) if scheme.eq_ignore_ascii_case("Bearer") => Proof::Token(token.trim()),
            Some((_, encoded)) => {
                let login = BASE64_STANDARD.decode(encoded).unwrap_or_default();
                let login = String::from_utf8_lossy(&login);
                let (user, password) = login.split_once(':').unwrap_or((&login, ""));
                Proof::Password(user.into(), password.into())
            }
            None => Proof::Nothing,
        }
    }
}

/// Serializes the checks of Kafka passwords, because each takes considerable processor time.
#[derive(Debug, Default)]
pub(super) struct Turns(tokio::sync::Mutex<()>);

impl Turns {
    /// Runs the check of a password after those before it.
    pub(super) async fn check(&self, is_password: impl FnOnce() -> bool + Send + 'static) -> bool {
        let _turn = self.0.lock().await;
        let checked = tokio::task::spawn_blocking(is_password).await;
        checked.unwrap_or_else(|e| std::panic::resume_unwind(e.into_panic()))
    }
}

/// A password from a file often ends in a line break, which nobody can type into a browser. So the line break is optional.
pub(super) fn is_console_password(proof: &Proof<'_>, password: Option<&Password>) -> bool {
    let (Proof::Password(_, given), Some(Password(password))) = (proof, password) else { return false };
    let (given, line) = (given.as_bytes(), password.trim_end_matches(['\r', '\n']));
    !given.is_empty() && bool::from(given.ct_eq(password.as_bytes()) | given.ct_eq(line.as_bytes()))
}
