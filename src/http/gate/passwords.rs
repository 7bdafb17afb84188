//! Reads the password or token of a request, and checks passwords.

use crate::config::Password;
use crate::metadata::ClusterImage;
use crate::viewer::Credential;
use aws_lc_rs::hmac;
use axum::http::HeaderMap;
use axum::http::header::AUTHORIZATION;
use base64::Engine;
use base64::prelude::BASE64_STANDARD;
use parking_lot::Mutex;
use std::collections::HashMap;
use subtle::ConstantTimeEq;

/// Beyond this, all are forgotten.
const KNOWN_USERS_MAX: usize = 10_000;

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

/// The last correct password of each user, as a keyed hash, so that not every request derives a SCRAM key.
#[derive(Debug)]
pub(super) struct KnownPasswords {
    key: hmac::Key,
    users: Mutex<HashMap<String, (hmac::Tag, Credential)>>,
}

impl Default for KnownPasswords {
    fn default() -> KnownPasswords {
        KnownPasswords {
            key: hmac::Key::new(hmac::HMAC_SHA256, uuid::Uuid::new_v4().as_bytes()),
            users: Mutex::default(),
        }
    }
}

impl KnownPasswords {
    /// The credential of a password that was correct, and has not been changed or deleted since.
    pub(super) fn find(&self, user: &str, password: &str, image: &ClusterImage) -> Option<Credential> {
        let given = hmac::sign(&self.key, password.as_bytes());
        let (known, credential) = self.users.lock().get(user)?.clone();
        (bool::from(known.as_ref().ct_eq(given.as_ref())) && credential.is_valid(image)).then_some(credential)
    }

    pub(super) fn add(&self, user: &str, password: &str, credential: &Credential) {
        let mut users = self.users.lock();
        if users.len() >= KNOWN_USERS_MAX {
            users.clear();
        }
        users.insert(user.into(), (hmac::sign(&self.key, password.as_bytes()), credential.clone()));
    }
}

/// A password from a file often ends in a line break, which nobody can type into a browser. So the line break is optional.
pub(super) fn is_console_password(proof: &Proof<'_>, password: Option<&Password>) -> bool {
    let (Proof::Password(_, given), Some(Password(password))) = (proof, password) else { return false };
    let (given, line) = (given.as_bytes(), password.trim_end_matches(['\r', '\n']));
    !given.is_empty() && bool::from(given.ct_eq(password.as_bytes()) | given.ct_eq(line.as_bytes()))
}
