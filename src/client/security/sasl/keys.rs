//! The public keys of an identity provider (JWKS), from a file or a URL.
//!
//! Invariants:
//! * a key that the provider has withdrawn is rejected after `sasl.oauthbearer.jwks.endpoint.refresh.ms`. If the provider cannot be
//!   reached, its last keys stay valid;
//! * a login only waits for the provider if its token has an unknown key. Such tokens cause at most one fetch per [`PAUSE`].
//!
//! Source: `RefreshingHttpsJwks`.

use super::jws::{Claims, Jwk, SignedToken, Unverified, parse_keys};
use crate::config::KeySource;
use crate::runtime::logging::{info, warn};
use crate::security::http::http_client;
use crate::types::encoding;
use crate::types::text::without_login;
use arc_swap::ArcSwap;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep};
use tokio_util::task::AbortOnDropHandle;

/// The minimum time between two fetches for unknown keys, and after a failed one.
const PAUSE: Duration = Duration::from_secs(10);
const FETCH_TIME_MAX: Duration = Duration::from_secs(10);
const RESPONSE_BYTES_MAX: u64 = 1 << 20;

/// The keys that sign the tokens of one listener.
#[derive(Debug)]
pub(super) struct Keys {
    fetched: Arc<Fetched>,
    refresh_interval: Duration,
    refresh: OnceLock<AbortOnDropHandle<()>>,
}

#[derive(Debug)]
struct Fetched {
    source: KeySource,
    keys: ArcSwap<Vec<Jwk>>,
    /// The end of the last fetch. Locked while a fetch is running.
    ended: Mutex<Option<Instant>>,
}

impl Keys {
    pub(super) fn new(source: KeySource, refresh_interval: Duration) -> Keys {
        Keys {
            fetched: Arc::new(Fetched { source, keys: ArcSwap::default(), ended: Mutex::new(None) }),
            refresh_interval,
            refresh: OnceLock::new(),
        }
    }

    /// Fetches the keys now, and in the background after each refresh interval.
    pub(super) async fn start(&self) {
        let fetched = self.fetched.clone();
        let interval = self.refresh_interval;
        let mut started = Instant::now();
        let mut is_fetched = fetched.fetch(Duration::ZERO).await;
        let refresh = async move {
            loop {
                let wait = if is_fetched { interval } else { interval.min(PAUSE) };
                sleep(wait.saturating_sub(started.elapsed())).await;
                started = Instant::now();
                is_fetched = fetched.fetch(Duration::ZERO).await;
            }
        };
        self.refresh.get_or_init(|| AbortOnDropHandle::new(tokio::spawn(refresh)));
    }

    /// The claims of a token, after verifying its signature.
    ///
    /// # Errors
    /// No key matches the signature.
    pub(super) async fn verify(&self, token: &SignedToken<'_>) -> Result<Claims, Unverified> {
        let verify = || token.verify(&self.fetched.keys.load()).cloned();
        match verify() {
            Err(Unverified::UnknownKey) => {
                // The key may be new.
                self.fetched.fetch(PAUSE).await;
                verify()
            }
            known => known,
        }
    }
}

impl Fetched {
    /// Replaces the keys with those of the source, unless the last fetch ended less than `pause` ago. Returns whether the source had
    /// any.
    async fn fetch(&self, pause: Duration) -> bool {
        let mut ended = self.ended.lock().await;
        if ended.is_some_and(|ended| ended.elapsed() < pause) {
            return true;
        }
        let source = self.source.clone();
        let location = match &source {
            KeySource::File(path) => path.display().to_string(),
            KeySource::Url { url, .. } => without_login("url", url),
        };
        let found = tokio::task::spawn_blocking(move || fetch(&source)).await.expect("fetching does not panic");
        *ended = Some(Instant::now());
        match found {
            Ok(found) => {
                if **self.keys.load() != found {
                    info!(location, keys = found.len(), "fetched new keys of OAUTHBEARER tokens");
                    self.keys.store(Arc::new(found));
                }
                true
            }
            Err(error) => {
                warn!(
                    location,
                    error,
                    "could not fetch the keys of OAUTHBEARER tokens (sasl.oauthbearer.jwks.endpoint.url); keeping the last ones"
                );
                false
            }
        }
    }
}

fn fetch(source: &KeySource) -> Result<Vec<Jwk>, String> {
    let text = match source {
        KeySource::File(path) => encoding::read(path).map_err(|error| error.to_string())?,
        KeySource::Url { url, truststore } => {
            let client = http_client(truststore.as_ref(), FETCH_TIME_MAX).map_err(|error| error.to_string())?;
            let response =
                client.get(url).call().map_err(|error| error.to_string().replace(url, &without_login("url", url)));
            response?
                .body_mut()
                .with_config()
                .limit(RESPONSE_BYTES_MAX)
                .read_to_string()
                .map_err(|error| error.to_string())?
        }
    };
    parse_keys(&text).map_err(|error| format!("it is not a JWKS: {error}"))
}

#[cfg(test)]
mod tests {
    use super::super::jws::tests::{secret_key, token};
    use super::*;
    use crate::config::{Password, Store};
    use rustls::crypto::aws_lc_rs;
    use rustls::pki_types::PrivateKeyDer;
    use rustls::{ServerConfig, ServerConnection, StreamOwned};
    use std::io::{Read, Write};

    const SECRET: [u8; 32] = [7; 32];

    fn key_set(id: &str) -> String {
        format!(r#"{{"keys":[{}]}}"#, secret_key(id, &SECRET))
    }

    #[tokio::test(start_paused = true)]
    async fn a_withdrawn_key_is_gone_after_the_refresh_interval() {
        const INTERVAL: Duration = Duration::from_secs(5);
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("keys.json");
        let publish = |id: &str| std::fs::write(&file, key_set(id)).unwrap();
        let old = token("HS256", Some("old"), &SECRET);
        let new = token("HS256", Some("new"), &SECRET);
        let old = SignedToken::parse(&old).unwrap();
        let new = SignedToken::parse(&new).unwrap();
        publish("old");
        let keys = Keys::new(KeySource::File(file.clone()), INTERVAL);
        keys.start().await;
        assert!(keys.verify(&old).await.is_ok());
        publish("new");
        let started = Instant::now();
        while keys.verify(&old).await.is_ok() {
            assert!(started.elapsed() <= INTERVAL);
            tokio::time::sleep(INTERVAL / 100).await;
        }
        assert!(keys.verify(&new).await.is_ok());
        // An unreachable source does not lock the users out.
        std::fs::remove_file(&file).unwrap();
        tokio::time::sleep(INTERVAL * 3).await;
        assert!(keys.verify(&new).await.is_ok());
    }

    /// Serves keys over HTTPS to two clients. Returns the URL and the certificate, which no machine trusts.
    fn serve(keys: String) -> (String, String) {
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate = rcgen::CertificateParams::new(["127.0.0.1".to_owned()]).unwrap().self_signed(&key).unwrap();
        let own = certificate.der().clone();
        let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
        let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
        let config = config.with_safe_default_protocol_versions().unwrap().with_no_client_auth();
        let config = Arc::new(config.with_single_cert(vec![own], key).unwrap());
        let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let url = format!("https://{}/keys", listener.local_addr().unwrap());
        std::thread::spawn(move || {
            for socket in listener.incoming().take(2) {
                let mut client = StreamOwned::new(ServerConnection::new(config.clone()).unwrap(), socket.unwrap());
                // It fails for a client that does not trust the certificate.
                if client.read(&mut [0; 4096]).is_ok() {
                    let response = format!("HTTP/1.1 200 OK\r\nContent-Length: {}\r\n\r\n{keys}", keys.len());
                    client.write_all(response.as_bytes()).unwrap();
                }
            }
        });
        (url, certificate.pem())
    }

    #[test]
    fn keys_come_from_a_server_whose_certificate_is_in_the_truststore() {
        let (url, certificate) = serve(key_set("1"));
        let error = fetch(&KeySource::Url { url: url.clone(), truststore: None }).unwrap_err();
        assert!(error.contains("certificate"), "{error}");
        let truststore = Some(Store::Text { pem: Password(certificate), key_password: None });
        assert_eq!(fetch(&KeySource::Url { url, truststore }).unwrap().len(), 1);
    }
}
