//! TLS on a listener: the broker's certificate, and the mapping from client certificates to users.
//!
//! Invariants:
//! * a connection keeps its certificates, and new ones apply to new connections;
//! * if a reload fails, the listener keeps its current certificates and tries again.
//!
//! `broker` loads and reloads the certificates; `server` uses them for each connection.

use super::expiry::{self, Expiry, StoredCertificate};
use super::key_store::{self, StoreError};
use super::principal_rules::PrincipalRules;
use super::trust::{ClientVerifier, TrustStore};
use super::{Principal, distinguished_name};
use crate::config::{ClientAuth, Store, TlsConfig, TlsVersion};
use crate::runtime::logging::warn;
use crate::system::FileStatus;
use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ResolvesServerCertUsingSni;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::SingleCertAndKey;
use rustls::{ServerConfig, SupportedCipherSuite, SupportedProtocolVersion};
use std::path::Path;
use std::sync::Arc;
use x509_parser::prelude::{FromDer, X509Certificate};

/// Why a listener cannot use TLS.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// The key store or trust store is unusable.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// Another setting is invalid.
    #[error("{0}")]
    Settings(String),
}

/// TLS on one listener.
#[derive(Debug)]
pub struct Tls {
    rules: PrincipalRules,
    current: ArcSwap<Loaded>,
    last_read: Mutex<LastRead>,
}

/// The parts that come from files.
#[derive(Clone, Debug)]
struct Loaded {
    server: Arc<ServerConfig>,
    versions: Vec<&'static SupportedProtocolVersion>,
    /// `None` if the listener asks for no client certificates.
    verifier: Option<Arc<ClientVerifier>>,
    certificates: Arc<[StoredCertificate]>,
    is_withdrawn: bool,
}

/// The configuration, and the state and result of the last read of its files.
#[derive(Debug)]
struct LastRead {
    config: TlsConfig,
    stamps: Vec<Stamp>,
    /// Whether the current certificates are not those of the files.
    is_outdated: bool,
    is_suspended: bool,
    reported_error: Option<String>,
}

/// A file's modification time, size and inode, to detect changes. `None`: the file was not found.
type Stamp = Option<(i128, u64, u64)>;

impl Tls {
    /// Reads the certificates and keys.
    ///
    /// # Errors
    /// The files or other settings are invalid.
    pub fn load(config: TlsConfig) -> Result<Tls, TlsError> {
        let rules = PrincipalRules::parse(&config.principal_rules)
            .map_err(|reason| TlsError::Settings(format!("ssl.principal.mapping.rules: {reason}")))?;
        // Taken before the files are read, so that the next check detects changes in the meantime.
        let last_read =
            LastRead { stamps: stamps(&config), config, is_outdated: false, is_suspended: false, reported_error: None };
        let current = ArcSwap::from_pointee(Loaded::read(&last_read.config)?);
        Ok(Tls { rules, current, last_read: Mutex::new(last_read) })
    }

    /// Makes the next reload use these stores. Returns whether they differ from the current ones.
    pub fn configure(&self, config: TlsConfig) -> bool {
        let mut last = self.last_read.lock();
        let differs = last.config != config || last.is_suspended;
        if differs {
            *last = LastRead {
                stamps: stamps(&config),
                config,
                is_outdated: true,
                is_suspended: false,
                reported_error: None,
            };
        }
        differs
    }

    /// Makes all handshakes fail, and reloads nothing, until the listener is [configured](Tls::configure) again.
    pub fn suspend(&self) {
        self.last_read.lock().is_suspended = true;
        self.withdraw();
    }

    /// Makes all handshakes fail until a reload has new certificates.
    pub fn withdraw(&self) {
        let mut server = ServerConfig::clone(&self.server());
        server.cert_resolver = Arc::new(ResolvesServerCertUsingSni::new());
        let current = Loaded::clone(&self.current.load());
        self.current.store(Arc::new(Loaded { server: Arc::new(server), is_withdrawn: true, ..current }));
    }

    /// Whether all handshakes fail, because the certificates were [withdrawn](Tls::withdraw).
    pub fn is_withdrawn(&self) -> bool {
        self.current.load().is_withdrawn
    }

    /// The configuration for the next connection.
    pub fn server(&self) -> Arc<ServerConfig> {
        self.current.load().server.clone()
    }

    /// The same, but it asks for a client certificate in any case. Only [`verify`](Tls::verify) says whether a listener trusts that.
    pub fn server_asking_for_certificate(&self) -> Arc<ServerConfig> {
        let Loaded { server, versions, verifier, .. } = &**self.current.load();
        if verifier.is_some() {
            return server.clone();
        }
        let mut asking = ServerConfig::builder_with_provider(server.crypto_provider().clone())
            .with_protocol_versions(versions)
            .expect("the listener has these versions")
            .with_client_cert_verifier(Arc::new(ClientVerifier::only_asking()))
            .with_cert_resolver(server.cert_resolver.clone());
        asking.send_tls13_tickets = server.send_tls13_tickets;
        Arc::new(asking)
    }

    /// The user for certificates from a handshake elsewhere; `None` unless this listener would ask for them and accept them now.
    pub fn verify(&self, certificates: &[CertificateDer<'_>]) -> Option<Principal> {
        let (own, intermediates) = certificates.split_first()?;
        let verifier = self.current.load().verifier.clone().filter(|_| !self.is_withdrawn())?;
        verifier.verify_client_cert(own, intermediates, UnixTime::now()).ok()?;
        self.principal(certificates)
    }

    /// The certificates in both stores, beginning with the listener's own.
    pub fn certificates(&self) -> Arc<[StoredCertificate]> {
        self.current.load().certificates.clone()
    }

    /// The first expiry that locks all clients out.
    pub fn lockout(&self) -> Option<Expiry> {
        let certificates = self.certificates();
        let checked = certificates.iter().filter(|one| one.role.locks_out_all());
        checked.map(|one| one.expiry).min_by_key(|expiry| expiry.end)
    }

    /// Why the files could not be used at the last reload. A start would fail for the same reason.
    pub fn reload_error(&self) -> Option<String> {
        self.last_read.lock().reported_error.clone()
    }

    /// Reads the files again if they have changed, or if the last attempt failed. Returns whether there are new certificates.
    ///
    /// # Errors
    /// Why the files are unusable. The same error is returned only once.
    pub fn reload_if_changed(&self) -> Result<bool, TlsError> {
        let mut last = self.last_read.lock();
        let stamps = stamps(&last.config);
        let has_changed = stamps != last.stamps;
        // The stamps do not show changes of owners or modes, of a file or of the directories above it.
        if last.is_suspended || !has_changed && !last.is_outdated {
            return Ok(false);
        }
        last.stamps = stamps;
        let error = match Loaded::read(&last.config) {
            Ok(loaded) => {
                self.current.store(Arc::new(loaded));
                (last.is_outdated, last.reported_error) = (false, None);
                return Ok(true);
            }
            Err(error) => error,
        };
        last.is_outdated = true;
        // If certificate and key are in two files, a renewal replaces one after the other. The second has until the next check.
        let is_half_renewed = has_changed && matches!(error, TlsError::Store(StoreError::KeyMismatch { .. }));
        let text = error.to_string();
        if is_half_renewed || last.reported_error.as_ref() == Some(&text) {
            return Ok(false);
        }
        last.reported_error = Some(text);
        Err(error)
    }

    /// The same, but returns repeated errors, too.
    ///
    /// # Errors
    /// Why the files are unusable.
    pub fn reload(&self) -> Result<bool, TlsError> {
        self.last_read.lock().reported_error = None;
        self.reload_if_changed()
    }

    /// The user for a client's certificate; `None` if no rule matches.
    pub fn principal(&self, certificates: &[CertificateDer<'_>]) -> Option<Principal> {
        let Some(certificate) = certificates.first() else { return Some(Principal::anonymous()) };
        let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
        let name = distinguished_name::text(certificate.subject());
        self.rules.apply(&name).map(|user| Principal::user(&user))
    }
}

impl Loaded {
    fn read(config: &TlsConfig) -> Result<Loaded, TlsError> {
        let provider = Arc::new(provider(&config.cipher_suites)?);
        let settings = |error: rustls::Error| TlsError::Settings(error.to_string());
        let mut versions = Vec::new();
        for version in &config.versions {
            versions.push(match version {
                TlsVersion::Tls12 => &rustls::version::TLS12,
                TlsVersion::Tls13 => &rustls::version::TLS13,
            });
        }
        let identity = key_store::read_identity(&config.identity)?;
        let trusted = read_trust_store(config)?;
        let certificates = expiry::inventory(&identity.cert, trusted.as_ref()).into();
        let builder = ServerConfig::builder_with_provider(provider);
        let builder = builder.with_protocol_versions(&versions).map_err(settings)?;
        let verifier = verifier(trusted, config.client_auth)?.map(Arc::new);
        let builder = match verifier.clone() {
            Some(verifier) => builder.with_client_cert_verifier(verifier),
            None => builder.with_no_client_auth(),
        };
        // Not `with_single_cert`, which rejects certificates of version 1. Clients accept them, and openssl makes them.
        let mut server = builder.with_cert_resolver(Arc::new(SingleCertAndKey::from(identity)));
        // kafka-python 2.3 mistakes a ticket for an unexpected response and closes the connection.
        server.send_tls13_tickets = 0;
        Ok(Loaded { server: Arc::new(server), versions, verifier, certificates, is_withdrawn: false })
    }
}

fn stamps(config: &TlsConfig) -> Vec<Stamp> {
    let mut files = key_store::identity_files(&config.identity);
    if let Some(Store::File { path, .. }) = &config.trusted {
        files.push(path.clone());
    }
    let stamp = |path: &Path| {
        let file = FileStatus::at(path).ok()?;
        Some((file.modified_at, file.bytes, file.number))
    };
    files.iter().map(|path| stamp(path)).collect()
}

/// The cryptography provider, restricted to these cipher suites if there are any.
fn provider(names: &[String]) -> Result<CryptoProvider, TlsError> {
    let mut provider = aws_lc_rs::default_provider();
    // The prefix of TLS 1.3 suites is TLS13_ in rustls and TLS_ elsewhere.
    let name = |suite: &SupportedCipherSuite| format!("{:?}", suite.suite()).replacen("TLS13_", "TLS_", 1);
    if let Some(unknown) =
        names.iter().find(|wanted| !provider.cipher_suites.iter().any(|suite| name(suite) == **wanted))
    {
        let known: Vec<String> = provider.cipher_suites.iter().map(name).collect();
        let reason = format!("ssl.cipher.suites: '{unknown}' is not supported: use some of {}", known.join(", "));
        return Err(TlsError::Settings(reason));
    }
    if !names.is_empty() {
        provider.cipher_suites.retain(|suite| names.contains(&name(suite)));
    }
    Ok(provider)
}

/// A listener that asks for no client certificates needs its trust store only for warnings, so it works without a usable one.
fn read_trust_store(config: &TlsConfig) -> Result<Option<TrustStore>, StoreError> {
    let trusted = config.trusted.as_ref().map(TrustStore::read).transpose();
    if config.client_auth == ClientAuth::None { Ok(trusted.unwrap_or_default()) } else { trusted }
}

/// The verifier of client certificates, if the listener requests them.
fn verifier(trusted: Option<TrustStore>, client_auth: ClientAuth) -> Result<Option<ClientVerifier>, TlsError> {
    let Some(trusted) = trusted.filter(|_| client_auth != ClientAuth::None) else { return Ok(None) };
    for ignored in trusted.ignored() {
        warn!(error = ignored, "part of the trust store has no effect");
    }
    let verifier = ClientVerifier::new(trusted, client_auth);
    verifier.map(Some).map_err(|error| TlsError::Settings(error.to_string()))
}
