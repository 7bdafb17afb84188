//! The tokens with which a client logs in by OAUTHBEARER (RFC 7628): from an identity provider, a file or a command.
//!
//! Invariant: all connections of a process that have the same source share a token.
//!
//! Source: `OAuthBearerClientInitialResponse`, `LoginManager`.

mod renewal;
mod source;

use super::Error;
use crate::config::{Password, TokenSource};
use parking_lot::Mutex;
use renewal::RenewedToken;
use source::Failure;
use std::sync::{Arc, Weak};

/// The tokens that clients in this process use. A node has several clients, and some of them first log in during a failover.
static IN_USE: Mutex<Vec<(TokenSource, Weak<RenewedToken>)>> = Mutex::new(Vec::new());

/// The source of a client's tokens, and the current one.
#[derive(Clone, Default)]
pub struct Tokens {
    /// Where they come from.
    pub source: TokenSource,
    /// Keeps the renewal running from the first login on.
    current: Arc<Mutex<Option<Arc<RenewedToken>>>>,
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

    /// Fetches another token in the background, because a broker has refused this one. Other brokers may still accept it.
    pub(super) fn renew(&self) {
        if let Some(current) = &*self.current.lock() {
            current.renew();
        }
    }

    async fn token(&self) -> Result<String, Failure> {
        let token = find_or_start(&self.source)?;
        *self.current.lock() = Some(token.clone());
        token.get().await
    }
}

fn find_or_start(source: &TokenSource) -> Result<Arc<RenewedToken>, Failure> {
    let mut in_use = IN_USE.lock();
    in_use.retain(|(_, token)| token.strong_count() > 0);
    if let Some(token) = in_use.iter().filter(|(known, _)| known == source).find_map(|(_, token)| token.upgrade()) {
        return Ok(token);
    }
    let owned = source.clone();
    let token = Arc::new(RenewedToken::start(move || source::fetch(&owned))?);
    in_use.push((source.clone(), Arc::downgrade(&token)));
    Ok(token)
}

/// The names of the settings about tokens.
pub(super) const NAMES: &[&str] = &[
    "sasl.oauthbearer.client.credentials.client.id",
    "sasl.oauthbearer.client.credentials.client.secret",
    "sasl.oauthbearer.client.id",
    "sasl.oauthbearer.client.secret",
    "sasl.oauthbearer.extensions",
    "sasl.oauthbearer.header.urlencode",
    "sasl.oauthbearer.method",
    "sasl.oauthbearer.scope",
    "sasl.oauthbearer.token.command",
    "sasl.oauthbearer.token.endpoint.url",
];

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn clients_with_the_same_source_share_a_token_while_one_of_them_exists() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("token");
        let mut tokens = Tokens::default();
        tokens.set("sasl.oauthbearer.token.endpoint.url", &format!("file://{}", path.display()));
        std::fs::write(&path, "\u{feff}first\r\n").unwrap();
        assert_eq!(tokens.token().await.unwrap(), "first");
        std::fs::write(&path, "second").unwrap();
        let source = tokens.source.clone();
        assert_eq!(Tokens::new(source.clone()).token().await.unwrap(), "first");
        drop(tokens);
        assert_eq!(Tokens::new(source).token().await.unwrap(), "second");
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
