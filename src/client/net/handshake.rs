//! Errors of TLS handshakes, with a hint for each cause.
//!
//! Invariant: only clients that speak TLS get an alert. Others would read it as the length of a response and allocate that much memory.

use super::other_protocol::OtherProtocol;
use rustls::{AlertDescription, CertificateError, Error as TlsError};
use std::fmt;
use std::io;

/// Why a TLS handshake failed.
#[derive(Debug)]
pub enum HandshakeError {
    /// The client closed the connection.
    Closed,
    /// The client does not speak TLS.
    Plaintext,
    /// The client speaks HTTP without TLS.
    Http,
    /// The client and the broker could not agree, or one of them rejected the other's certificate.
    Refused(TlsError),
    /// The connection failed.
    Io(io::Error),
}

impl HandshakeError {
    /// Checks that the first bytes from a client start a TLS handshake.
    pub(super) fn check_first(bytes: &[u8]) -> Result<(), HandshakeError> {
        match (bytes, OtherProtocol::detect(bytes)) {
            ([0x16, ..], _) => Ok(()),
            (_, Some(OtherProtocol::Http)) => Err(HandshakeError::Http),
            (_, Some(OtherProtocol::Tls) | None) => Err(HandshakeError::Plaintext),
        }
    }

    pub(super) fn from_io(error: io::Error) -> HandshakeError {
        match error.downcast::<TlsError>() {
            Ok(refusal) => HandshakeError::Refused(refusal),
            Err(error) => HandshakeError::Io(error),
        }
    }
}

impl From<io::Error> for HandshakeError {
    fn from(error: io::Error) -> Self {
        HandshakeError::Io(error)
    }
}

impl std::error::Error for HandshakeError {}

impl fmt::Display for HandshakeError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            HandshakeError::Closed => f.write_str("client closed the connection during the TLS handshake"),
            HandshakeError::Plaintext => f.write_str(
                "client does not speak TLS, but this listener requires it; set security.protocol=SSL or SASL_SSL in the client",
            ),
            HandshakeError::Http => {
                f.write_str("client speaks HTTP; point health checks and scrapers at the admin port, not at a Kafka listener")
            }
            HandshakeError::Refused(error) => explain(error, f),
            HandshakeError::Io(error) => error.fmt(f),
        }
    }
}

fn explain(error: &TlsError, f: &mut fmt::Formatter<'_>) -> fmt::Result {
    use AlertDescription::{BadCertificate, CertificateExpired, CertificateUnknown, UnknownCA};
    let sentence = match error {
        TlsError::AlertReceived(CertificateExpired) => {
            "client finds a certificate of the broker's chain expired; renew it, or correct the client's clock"
        }
        TlsError::AlertReceived(UnknownCA | BadCertificate | CertificateUnknown) => {
            "client does not trust the broker's certificate; add its authority to the client's trust store, and check that the \
             certificate contains the host name to which the client connects"
        }
        TlsError::NoCertificatesPresented => {
            "client sent no certificate, but ssl.client.auth=required; configure a key store in the client"
        }
        TlsError::InvalidCertificate(CertificateError::UnknownIssuer) => {
            "client's certificate was issued by an authority that is not in the broker's trust store"
        }
        TlsError::InvalidCertificate(CertificateError::Expired | CertificateError::ExpiredContext { .. }) => {
            "client's certificate has expired"
        }
        TlsError::PeerIncompatible(_) => {
            "client and listener have no TLS version or cipher suite in common; check ssl.enabled.protocols and \
             ssl.cipher.suites"
        }
        other => return write!(f, "TLS handshake failed: {other}"),
    };
    write!(f, "{sentence} ({error})")
}
