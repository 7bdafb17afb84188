//! TLS for outgoing connections.
//!
//! Invariant: a broker's certificate is verified by the rules of the Java clients, unless the settings disable a check.

use super::settings::{Stores, TlsSettings, Unchecked};
use crate::config::{Password, Store};
use crate::security::read_identity;
use crate::security::trust::{self, TrustStore};
use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::aws_lc_rs;
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::sign::SingleCertAndKey;
use rustls::{AlertDescription, CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use x509_parser::prelude::{FromDer, GeneralName, X509Certificate};

/// Starts TLS on a connection to a broker.
///
/// # Errors
/// The settings are invalid, or the handshake failed.
pub(super) async fn connect(
    socket: TcpStream,
    address: &str,
    settings: &TlsSettings,
) -> Result<TlsStream<TcpStream>, String> {
    let (config, ignored) = configure(settings)?;
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
    let name = ServerName::try_from(host.to_owned()).map_err(|error| format!("invalid host name '{host}': {error}"))?;
    let connected = TlsConnector::from(Arc::new(config)).connect(name, socket).await;
    connected.map_err(|error| [&[explain(&error)], &ignored[..]].concat().join("; "))
}

/// The text of a connection error, with a hint if TLS caused it.
pub(super) fn explain(error: &std::io::Error) -> String {
    use AlertDescription as Alert;
    let hint = match error.get_ref().and_then(|inner| inner.downcast_ref::<Error>()) {
        Some(Error::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            ": set ssl.truststore.location (or ssl.ca.location) to a file with the certificate of the broker's CA, or of the broker itself"
        }
        Some(Error::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        )) => ": connect by a name that the certificate contains",
        Some(Error::InvalidMessage(_)) => ": this listener may not use TLS (security.protocol)",
        None if error.to_string() == "tls handshake eof" => {
            ": the node may still be starting, this listener may not use TLS (security.protocol), or this client's address may have reached max.connections.per.ip"
        }
        Some(Error::AlertReceived(
            Alert::CertificateRequired
            | Alert::BadCertificate
            | Alert::CertificateUnknown
            | Alert::CertificateExpired
            | Alert::UnknownCA
            | Alert::UnsupportedCertificate,
        )) => ": the broker requires a client certificate that it trusts: set ssl.keystore.location to its file",
        _ => "",
    };
    format!("{error}{hint}")
}

/// Starts TLS without verifying the server's certificate. Only for requests without secrets.
///
/// # Errors
/// The handshake failed.
pub async fn encrypt_unchecked(socket: TcpStream) -> Result<TlsStream<TcpStream>, String> {
    connect(socket, "localhost", &TlsSettings { unchecked: Unchecked::All, ..TlsSettings::default() }).await
}

fn store(path: &Path, key_path: Option<&PathBuf>, password: Option<&String>) -> Store {
    let password = password.map(|text| Password(text.clone()));
    Store::File { path: path.into(), key_path: key_path.cloned(), password: password.clone(), key_password: password }
}

/// The certificates from the settings. PEM text in a setting takes precedence over files.
fn stores(settings: &TlsSettings) -> Stores {
    let trusted = settings.stores.trusted.clone();
    let trusted =
        trusted.or_else(|| settings.trusted.as_ref().map(|path| store(path, None, settings.trusted_password.as_ref())));
    let identity = match settings.stores.identity.clone() {
        Some(Store::Text { pem, key_password }) => {
            let key_password = key_password.or_else(|| settings.key_password.clone().map(Password));
            Some(Store::Text { pem, key_password })
        }
        Some(file) => Some(file),
        None => {
            settings.certificate.as_ref().map(|path| store(path, settings.key.as_ref(), settings.key_password.as_ref()))
        }
    };
    Stores { trusted, identity }
}

/// Creates the TLS configuration. Also returns notes about ignored entries of the trust store, for error messages.
fn configure(settings: &TlsSettings) -> Result<(ClientConfig, Vec<String>), String> {
    let Stores { trusted, identity } = stores(settings);
    let trusted = match &trusted {
        Some(trusted) => TrustStore::read(trusted).map_err(|error| error.to_string())?,
        None => TrustStore::from_system(),
    };
    let builder = ClientConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()));
    let builder = builder.with_safe_default_protocol_versions().map_err(|error| error.to_string())?;
    let ignored = trusted.ignored().to_vec();
    let verifier = Verifier { trusted, unchecked: settings.unchecked };
    let builder = builder.dangerous().with_custom_certificate_verifier(Arc::new(verifier));
    let Some(identity) = identity else { return Ok((builder.with_no_client_auth(), ignored)) };
    let identity = read_identity(&identity).map_err(|error| error.to_string())?;
    Ok((builder.with_client_cert_resolver(Arc::new(SingleCertAndKey::from(identity))), ignored))
}

/// Verifies the certificates of brokers, except for checks that the settings disable.
#[derive(Debug)]
struct Verifier {
    trusted: TrustStore,
    unchecked: Unchecked,
}

impl Verifier {
    /// Verifies that a certificate is valid for the host. The common name is used only if the certificate has no DNS names, and never for
    /// IP addresses (`sun.security.util.HostnameChecker`).
    fn verify_name(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
    ) -> Result<(), Error> {
        let refuse = |presented: Vec<String>| -> Result<(), Error> {
            Err(CertificateError::NotValidForNameContext { expected: name.to_owned(), presented }.into())
        };
        let (_, parsed) = X509Certificate::from_der(certificate).map_err(|_| CertificateError::BadEncoding)?;
        let alternatives = parsed.subject_alternative_name().map_err(|_| CertificateError::BadEncoding)?;
        let names = alternatives.as_ref().map_or(&[][..], |names| &names.value.general_names);
        let has_dns_name = names.iter().any(|name| matches!(name, GeneralName::DNSName(_)));
        let host = match name {
            ServerName::DnsName(host) if !has_dns_name => host,
            _ if alternatives.is_none() => return refuse(Vec::new()),
            _ => return verify_server_name(&ParsedCertificate::try_from(certificate)?, name),
        };
        // rustls does not apply name constraints of a CA to the common name, so a certificate under such a CA cannot be verified by it.
        if self.trusted.has_name_constraints() || intermediates.iter().any(trust::has_name_constraints) {
            return refuse(Vec::new());
        }
        match parsed.subject().iter_common_name().last().and_then(|name| name.as_str().ok()) {
            Some(pattern) if matches_host(pattern, host.as_ref()) => Ok(()),
            common_name => refuse(common_name.map(str::to_owned).into_iter().collect()),
        }
    }
}

impl ServerCertVerifier for Verifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        server_name: &ServerName<'_>,
        _ocsp_response: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if self.unchecked != Unchecked::All {
            self.trusted.verify_server(end_entity, intermediates, now)?;
        }
        if self.unchecked == Unchecked::Nothing {
            self.verify_name(end_entity, intermediates, server_name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        trust::verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        trust::verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        trust::signature_schemes()
    }
}

/// Whether a common name matches a host. A leading `*` matches exactly one label.
fn matches_host(pattern: &str, host: &str) -> bool {
    let host = host.trim_end_matches('.');
    let is_wildcard_match = || {
        let (suffix, (_, domain)) = pattern.strip_prefix("*.").zip(host.split_once('.'))?;
        Some(suffix.contains('.') && suffix.eq_ignore_ascii_case(domain))
    };
    pattern.eq_ignore_ascii_case(host) || is_wildcard_match() == Some(true)
}

#[cfg(test)]
mod tests;
