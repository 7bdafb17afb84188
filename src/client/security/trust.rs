//! Validates certificates: those of clients on a listener, and those of brokers that Klamm's client connects to.
//!
//! rustls validates certificate chains. This module validates certificates that Java accepts and rustls rejects:
//! * a certificate that is itself in the trust store, regardless of its issuer;
//! * a certificate of version 1 (`openssl x509 -req`) or one that may sign others (`openssl req -x509 -CA`), if an authority in the
//!   trust store signed it.
//!
//! Invariants:
//! * an expired certificate is rejected, even if it is in the trust store;
//! * only authorities can sign: a client certificate in the trust store does not make its owner one, unless it has version 1, as in Java.
//!
//! Source: `sun.security.validator.PKIXValidator`.

use super::key_store::{self, StoreError, TrustedCertificates};
use crate::config::{ClientAuth, Store};
use rustls::client::danger::HandshakeSignatureValid;
use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::crypto::{WebPkiSupportedAlgorithms, aws_lc_rs, verify_tls13_signature_with_raw_key};
use rustls::pki_types::{CertificateDer, SubjectPublicKeyInfoDer, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, VerifierBuilderError, WebPkiClientVerifier};
use rustls::{CertificateError, DigitallySignedStruct, DistinguishedName, Error, RootCertStore, SignatureScheme};
use std::collections::BTreeSet;
use std::sync::Arc;
use x509_parser::prelude::{
    ASN1Time, ExtendedKeyUsage, FromDer, ParsedExtension, X509Certificate, X509Extension, X509Version,
};

/// Trusted certificates.
#[derive(Debug)]
pub struct TrustStore {
    certificates: Vec<CertificateDer<'static>>,
    /// The certificates of authorities.
    roots: Arc<RootCertStore>,
    /// Parts of the store without effect, one sentence each.
    ignored: Vec<String>,
}

impl TrustStore {
    /// Reads a trust store.
    ///
    /// # Errors
    /// It cannot be read or opened, or has no certificate.
    pub fn read(store: &Store) -> Result<TrustStore, StoreError> {
        let TrustedCertificates { place, certificates, unused } = key_store::read_trusted(store)?;
        let mut trusted = TrustStore::new(certificates);
        if let (true, Some(reason)) = (trusted.certificates.is_empty(), trusted.ignored.first()) {
            return Err(StoreError::Content { place, reason: reason.clone() });
        }
        trusted.ignored.extend(unused.iter().map(|label| format!("only CERTIFICATE blocks are read, and not {label}")));
        trusted.ignored.iter_mut().for_each(|ignored| *ignored = format!("{place}: {ignored}"));
        Ok(trusted)
    }

    /// The certificates that the system trusts.
    pub fn from_system() -> TrustStore {
        TrustStore::new(rustls_native_certs::load_native_certs().certs)
    }

    fn new(mut certificates: Vec<CertificateDer<'static>>) -> TrustStore {
        let mut roots = RootCertStore::empty();
        let mut ignored = Vec::new();
        let mut number = 0;
        certificates.retain(|certificate| {
            number += 1;
            let added = match X509Certificate::from_der(certificate) {
                Ok((_, parsed)) if !is_authority(&parsed) => return true,
                Ok(_) => roots.add(certificate.clone()).map_err(|error| error.to_string()),
                Err(error) => Err(error.to_string()),
            };
            ignored.extend(added.as_ref().err().map(|error| format!("certificate {number} cannot be used: {error}")));
            added.is_ok()
        });
        TrustStore { certificates, roots: roots.into(), ignored }
    }

    /// Parts of the store without effect, one sentence each.
    pub fn ignored(&self) -> &[String] {
        &self.ignored
    }

    pub(super) fn certificates(&self) -> &[CertificateDer<'static>] {
        &self.certificates
    }

    /// Whether an authority of this store restricts the names that it signs for.
    pub fn has_name_constraints(&self) -> bool {
        self.certificates.iter().any(has_name_constraints)
    }

    /// Validates the certificate of a server, without its name.
    ///
    /// # Errors
    /// Why the certificate is rejected.
    pub fn verify_server(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        self.verify_without_chain(certificate, Peer::Server, now).unwrap_or_else(|| {
            let parsed = ParsedCertificate::try_from(certificate)?;
            verify_server_cert_signed_by_trust_anchor(&parsed, &self.roots, intermediates, now, algorithms().all)
        })
    }

    /// Validates certificates that Java accepts and rustls rejects; `None` for all others.
    fn verify_without_chain(
        &self,
        certificate: &CertificateDer<'_>,
        peer: Peer,
        now: UnixTime,
    ) -> Option<Result<(), Error>> {
        let (_, parsed) = X509Certificate::from_der(certificate).ok()?;
        if !self.certificates.contains(certificate) {
            if parsed.version() != X509Version::V1 && !parsed.is_ca() {
                return None;
            }
            if !self.has_signed(&parsed) {
                return Some(Err(CertificateError::UnknownIssuer.into()));
            }
            if !is_meant_for(&parsed, peer) {
                return Some(Err(CertificateError::InvalidPurpose.into()));
            }
        }
        let now = ASN1Time::from_timestamp(now.as_secs().try_into().ok()?).ok()?;
        Some(match parsed.validity() {
            validity if now < validity.not_before => Err(CertificateError::NotValidYet.into()),
            validity if now > validity.not_after => Err(CertificateError::Expired.into()),
            _ => Ok(()),
        })
    }

    /// Whether an authority of this store signed a certificate. Authorities that restrict names do not count, because only rustls
    /// checks these restrictions.
    fn has_signed(&self, certificate: &X509Certificate<'_>) -> bool {
        let mut issuers = self.certificates.iter().filter_map(|issuer| X509Certificate::from_der(issuer).ok());
        issuers.any(|(_, issuer)| matches!(issuer.name_constraints(), Ok(None)) && has_issued(&issuer, certificate))
    }
}

/// Whether `issuer` is an authority, and has signed the certificate.
pub(super) fn has_issued(issuer: &X509Certificate<'_>, certificate: &X509Certificate<'_>) -> bool {
    let key = &issuer.public_key().subject_public_key.data;
    let message = certificate.tbs_certificate.as_ref();
    let signature = &certificate.signature_value.data;
    is_authority(issuer)
        && issuer.subject().as_raw() == certificate.issuer().as_raw()
        && algorithms().all.iter().any(|algorithm| algorithm.verify_signature(key, message, signature).is_ok())
}

/// The subject of a certificate.
#[derive(Clone, Copy, Debug)]
enum Peer {
    Client,
    Server,
}

/// Whether the extensions of a certificate allow this use, and none of them is critical and unknown.
fn is_meant_for(certificate: &X509Certificate<'_>, peer: Peer) -> bool {
    let is_unknown = |extension: &X509Extension<'_>| {
        let parsed = extension.parsed_extension();
        extension.critical && (parsed.unsupported() || matches!(parsed, ParsedExtension::ParseError { .. }))
    };
    let allows = |usage: &ExtendedKeyUsage<'_>| match peer {
        Peer::Client => usage.any || usage.client_auth,
        Peer::Server => usage.any || usage.server_auth,
    };
    !certificate.extensions().iter().any(is_unknown)
        && certificate.extended_key_usage().is_ok_and(|usage| usage.is_none_or(|usage| allows(usage.value)))
}

/// Whether a certificate in a trust store can be an authority. Certificates of version 1 do not specify it.
fn is_authority(certificate: &X509Certificate<'_>) -> bool {
    let may_sign = || certificate.key_usage().ok().flatten().is_none_or(|usage| usage.value.key_cert_sign());
    certificate.version() == X509Version::V1 || certificate.is_ca() && may_sign()
}

/// Whether an authority restricts the names that it signs for.
pub fn has_name_constraints(certificate: &CertificateDer<'_>) -> bool {
    let parsed = X509Certificate::from_der(certificate);
    parsed.is_ok_and(|(_, parsed)| !matches!(parsed.name_constraints(), Ok(None)))
}

fn algorithms() -> WebPkiSupportedAlgorithms {
    aws_lc_rs::default_provider().signature_verification_algorithms
}

/// Checks that the peer has the private key of its certificate, in TLS 1.2. Unlike rustls, it accepts certificates of version 1.
///
/// # Errors
/// The signature was not made with this key.
pub fn verify_tls12_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signature: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let (_, parsed) = X509Certificate::from_der(certificate).map_err(|_| CertificateError::BadEncoding)?;
    let key = &parsed.public_key().subject_public_key.data;
    let mapping = algorithms().mapping.iter().find(|(scheme, _)| *scheme == signature.scheme);
    let candidates = mapping.map_or(&[][..], |(_, candidates)| candidates);
    if candidates.iter().any(|algorithm| algorithm.verify_signature(key, message, signature.signature()).is_ok()) {
        Ok(HandshakeSignatureValid::assertion())
    } else {
        Err(CertificateError::BadSignature.into())
    }
}

/// The same for TLS 1.3.
///
/// # Errors
/// The signature was not made with this key.
pub fn verify_tls13_signature(
    message: &[u8],
    certificate: &CertificateDer<'_>,
    signature: &DigitallySignedStruct,
) -> Result<HandshakeSignatureValid, Error> {
    let (_, parsed) = X509Certificate::from_der(certificate).map_err(|_| CertificateError::BadEncoding)?;
    let key = SubjectPublicKeyInfoDer::from(parsed.public_key().raw);
    verify_tls13_signature_with_raw_key(message, &key, signature, &algorithms())
}

/// The signature schemes that both support.
pub fn signature_schemes() -> Vec<SignatureScheme> {
    algorithms().supported_schemes()
}

/// Validates client certificates.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    /// `None`: any certificate passes if the client has its key. It names no user until another verifier has accepted it.
    trusted: Option<TrustStore>,
    /// Validates chains. `None`: the trust store contains no authority.
    chains: Option<Arc<dyn ClientCertVerifier>>,
    is_mandatory: bool,
    hints: Vec<DistinguishedName>,
}

impl ClientVerifier {
    pub(super) fn new(trusted: TrustStore, client_auth: ClientAuth) -> Result<ClientVerifier, VerifierBuilderError> {
        let chains = if trusted.roots.is_empty() {
            None
        } else {
            let provider = Arc::new(aws_lc_rs::default_provider());
            Some(WebPkiClientVerifier::builder_with_provider(trusted.roots.clone(), provider).build()?)
        };
        // Java clients select a certificate by its issuer, even if the certificate itself is in the trust store.
        let certificates = trusted.certificates.iter().filter_map(|der| X509Certificate::from_der(der).ok());
        let names = certificates.flat_map(|(_, one)| [one.subject(), one.issuer()].map(|name| name.as_raw().to_vec()));
        let hints = names.collect::<BTreeSet<_>>().into_iter().map(DistinguishedName::from).collect();
        Ok(ClientVerifier { trusted: Some(trusted), chains, is_mandatory: client_auth == ClientAuth::Required, hints })
    }

    /// Asks for a certificate, and checks only that the client has its key.
    pub(super) fn only_asking() -> ClientVerifier {
        ClientVerifier { trusted: None, chains: None, is_mandatory: false, hints: Vec::new() }
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn client_auth_mandatory(&self) -> bool {
        self.is_mandatory
    }

    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        &self.hints
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        let Some(trusted) = &self.trusted else { return Ok(ClientCertVerified::assertion()) };
        match (trusted.verify_without_chain(certificate, Peer::Client, now), &self.chains) {
            (Some(verified), _) => verified.map(|()| ClientCertVerified::assertion()),
            (None, Some(chains)) => chains.verify_client_cert(certificate, intermediates, now),
            (None, None) => Err(CertificateError::UnknownIssuer.into()),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        signature_schemes()
    }
}
