//! How a listener uses TLS.

use super::password::Password;
use std::path::PathBuf;

/// How a listener uses TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsConfig {
    /// The broker's certificate with its private key.
    pub identity: Store,
    /// The authorities that sign client certificates. `None`: no client certificate is accepted.
    pub trusted: Option<Store>,
    /// Whether clients present a certificate.
    pub client_auth: ClientAuth,
    /// `ssl.enabled.protocols`; at least one.
    pub versions: Vec<TlsVersion>,
    /// `ssl.cipher.suites`; empty for all safe ones.
    pub cipher_suites: Vec<String>,
    /// `ssl.principal.mapping.rules`.
    pub principal_rules: String,
}

/// Where certificates and keys come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Store {
    /// A PEM or PKCS#12 file.
    File {
        /// The file with the certificates.
        path: PathBuf,
        /// The file with the private key. `None`: the key is in the first file or next to it.
        key_path: Option<PathBuf>,
        /// The file's password.
        password: Option<Password>,
        /// The private key's password, if it has its own.
        key_password: Option<Password>,
    },
    /// PEM text in the configuration itself.
    Text {
        /// The certificates, and the private key if there is one.
        pem: Password,
        /// The private key's password.
        key_password: Option<Password>,
    },
}

/// Whether clients present a certificate (`ssl.client.auth`).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientAuth {
    /// The broker does not ask for one.
    None,
    /// The broker asks for one, and accepts clients without it.
    Requested,
    /// The broker rejects clients without one.
    Required,
}

/// A supported version of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TlsVersion {
    /// `TLSv1.2`.
    Tls12,
    /// `TLSv1.3`.
    Tls13,
}
