//! Certificates and private keys from files and settings: PEM and PKCS#12.
//!
//! A PEM file can hold several certificates and keys, but only one server key pair. A server certificate is preferred
//! to a CA certificate. In a PKCS#12 file, the key with the alphabetically first alias is used.
//!
//! Invariants:
//! * the content determines the format, regardless of the name and `ssl.keystore.type`: most `.jks` files are PKCS#12;
//! * a key is only used with its own certificate;
//! * messages never contain passwords.
//!
//! Called by `tls` for listeners, and by `trust` and `client` for connections to other brokers.

#[cfg(feature = "key-stores")]
mod encrypted;
#[cfg(not(feature = "key-stores"))]
mod only_pem;

use super::pem::{self, Block, Content};
use crate::config::{Password, Store};
use rustls::crypto::aws_lc_rs::sign::any_supported_type;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::{CertifiedKey, SigningKey};
use std::fs::File;
use std::io::{self, ErrorKind, Read};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use x509_parser::asn1_rs::Any;
use x509_parser::prelude::{FromDer, X509Certificate};

/// The maximum size of a store. An administrator can name any file at run time.
const STORE_BYTES_MAX: u64 = 16 << 20;

/// A private key.
type Key = Arc<dyn SigningKey>;

/// The first bytes of Java's own formats, JKS and JCEKS.
const JAVA_MAGIC: [[u8; 4]; 2] = [[0xfe, 0xed, 0xfe, 0xed], [0xce, 0xce, 0xce, 0xce]];

/// Why a store is unusable.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// The file could not be read.
    #[error("could not read {}: {error}", path.display())]
    Read {
        /// The file.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
    /// The content is unusable.
    #[error("{place}: {reason}")]
    Content {
        /// The file or the setting.
        place: String,
        /// The cause, with a hint.
        reason: String,
    },
    /// The certificate and the private key do not belong together. If they are in two files, this also happens between the two steps
    /// of a renewal.
    #[error(
        "{place}: the private key does not belong to the certificate: use the key that the certificate was requested with"
    )]
    KeyMismatch {
        /// The file with the certificate, or the setting.
        place: String,
    },
}

/// The certificates of a trust store.
#[derive(Debug)]
pub(super) struct TrustedCertificates {
    /// The file or the setting.
    pub(super) place: String,
    pub(super) certificates: Vec<CertificateDer<'static>>,
    /// The labels of PEM blocks that are neither certificates nor keys.
    pub(super) unused: Vec<String>,
}

/// Reads all certificates of a store, with or without private keys.
///
/// # Errors
/// The store could not be read or opened, or contains no certificate.
pub(super) fn read_trusted(store: &Store) -> Result<TrustedCertificates, StoreError> {
    let source = StoreContent::open(store)?;
    let (certificates, unused) = match source.format()? {
        Format::Certificate => (vec![CertificateDer::from(source.bytes.clone())], Vec::new()),
        Format::Pkcs12 => (source.pkcs12_certificates()?, Vec::new()),
        Format::Pem => {
            let (certificates, others) = source.pem()?;
            let labels = others.into_iter().map(|block| block.label);
            let is_unused = |label: &String| !label.ends_with("KEY") && !label.ends_with("PARAMETERS");
            (certificates, labels.filter(is_unused).collect())
        }
    };
    if certificates.is_empty() {
        Err(source.error("no PEM or PKCS#12 certificate found"))
    } else {
        Ok(TrustedCertificates { place: source.place, certificates, unused })
    }
}

/// Reads a certificate chain with its private key.
///
/// # Errors
/// The store could not be read or opened, the certificate or the key is missing, or they do not belong together.
pub fn read_identity(store: &Store) -> Result<CertifiedKey, StoreError> {
    let source = StoreContent::open(store)?;
    let (certificates, keys) = match source.format()? {
        Format::Certificate => (vec![CertificateDer::from(source.bytes.clone())], Vec::new()),
        Format::Pkcs12 => source.pkcs12_identity()?,
        Format::Pem => {
            let (certificates, others) = source.pem()?;
            (certificates, source.keys(others)?)
        }
    };
    if certificates.is_empty() {
        return Err(source.error("no PEM or PKCS#12 certificate found"));
    }
    let keys = if keys.is_empty() { source.keys_of_second_file(store)? } else { keys };
    source.pair(certificates, &keys)
}

/// The files that [`read_identity`] reads. The second one may not exist.
pub(super) fn identity_files(store: &Store) -> Vec<PathBuf> {
    match store {
        Store::File { path, key_path, .. } => {
            vec![path.clone(), key_path.clone().unwrap_or_else(|| key_path_beside(path))]
        }
        Store::Text { .. } => Vec::new(),
    }
}

/// The usual place of a private key in its own file: certbot writes `privkey.pem` next to `fullchain.pem`, cert-manager `tls.key`
/// next to `tls.crt`.
fn key_path_beside(certificate: &Path) -> PathBuf {
    match certificate.file_name().and_then(|name| name.to_str()) {
        Some("fullchain.pem" | "cert.pem") => certificate.with_file_name("privkey.pem"),
        _ => certificate.with_extension("key"),
    }
}

enum Format {
    Pem,
    Pkcs12,
    /// A single certificate in DER.
    Certificate,
}

/// The content of a file or setting, with its passwords.
struct StoreContent<'a> {
    place: String,
    bytes: Vec<u8>,
    password: Option<&'a Password>,
    key_password: Option<&'a Password>,
}

impl<'a> StoreContent<'a> {
    fn open(store: &'a Store) -> Result<StoreContent<'a>, StoreError> {
        match store {
            Store::File { path, password, key_password, .. } => {
                StoreContent::read(path, password.as_ref(), key_password.as_ref())
            }
            Store::Text { pem, key_password } => Ok(StoreContent {
                place: "the certificates in the configuration".into(),
                bytes: pem.0.clone().into_bytes(),
                password: None,
                key_password: key_password.as_ref(),
            }),
        }
    }

    fn read(
        path: &Path,
        password: Option<&'a Password>,
        key_password: Option<&'a Password>,
    ) -> Result<StoreContent<'a>, StoreError> {
        let bytes = read_limited(path).map_err(|error| StoreError::Read { path: path.to_owned(), error })?;
        Ok(StoreContent { place: path.display().to_string(), bytes, password, key_password })
    }

    fn error(&self, reason: impl Into<String>) -> StoreError {
        StoreError::Content { place: self.place.clone(), reason: reason.into() }
    }

    fn format(&self) -> Result<Format, StoreError> {
        match &self.bytes[..] {
            // A sequence longer than 127 bytes. PEM can also begin with this first byte, the character '0'.
            [0x30, 0x80..=0x84, ..] => match X509Certificate::from_der(&self.bytes) {
                Ok(_) => Ok(Format::Certificate),
                Err(_) => Ok(Format::Pkcs12),
            },
            bytes if JAVA_MAGIC.iter().any(|magic| bytes.starts_with(magic)) => Err(self.error(format!(
                "this is Java's own format, JKS, which is not supported. Convert it: keytool -importkeystore -srckeystore {} \
                 -destkeystore NEW.p12 -deststoretype PKCS12",
                self.place
            ))),
            _ => Ok(Format::Pem),
        }
    }

    /// The certificates, and all other blocks.
    fn pem(&self) -> Result<(Vec<CertificateDer<'static>>, Vec<Block>), StoreError> {
        let mut certificates = Vec::new();
        let mut others = Vec::new();
        for block in pem::parse(&self.bytes).map_err(|reason| self.error(reason))? {
            match (block.label.as_str(), block.content) {
                ("CERTIFICATE" | "TRUSTED CERTIFICATE" | "X509 CERTIFICATE", Content::Der(mut der)) => {
                    // In a TRUSTED CERTIFICATE, OpenSSL's trust settings follow the certificate.
                    let settings_bytes = Any::from_der(&der).map_or(0, |(rest, _)| rest.len());
                    der.truncate(der.len() - settings_bytes);
                    certificates.push(der.into());
                }
                (_, content) => others.push(Block { content, ..block }),
            }
        }
        Ok((certificates, others))
    }

    fn keys(&self, blocks: Vec<Block>) -> Result<Vec<Key>, StoreError> {
        let mut keys = Vec::new();
        for Block { label, content } in blocks {
            let key = match (label.as_str(), content) {
                ("ENCRYPTED PRIVATE KEY", Content::Der(der)) => PrivateKeyDer::Pkcs8(self.decrypt(&der)?.into()),
                ("PRIVATE KEY", Content::Der(der)) => PrivateKeyDer::Pkcs8(der.into()),
                ("RSA PRIVATE KEY", Content::Der(der)) => PrivateKeyDer::Pkcs1(der.into()),
                ("EC PRIVATE KEY", Content::Der(der)) => PrivateKeyDer::Sec1(der.into()),
                (_, Content::Encrypted) => return Err(self.unsupported_cipher()),
                (_, Content::Der(_)) => continue,
            };
            keys.push(self.load(&key)?);
        }
        Ok(keys)
    }

    fn load(&self, key: &PrivateKeyDer<'_>) -> Result<Arc<dyn SigningKey>, StoreError> {
        any_supported_type(key).map_err(|error| self.error(format!("its private key cannot be used: {error}")))
    }

    fn unsupported_cipher(&self) -> StoreError {
        self.error(format!(
            "its private key is encrypted with a cipher that is not supported. Convert it: openssl pkcs8 -topk8 -in {} -out NEW.key",
            self.place
        ))
    }

    /// The private key for a file that only contains certificates.
    fn keys_of_second_file(&self, store: &Store) -> Result<Vec<Key>, StoreError> {
        let Store::File { key_path, .. } = store else { return Err(self.error("no private key found")) };
        let files = identity_files(store);
        let second = StoreContent::read(&files[1], self.password, self.key_password);
        let keys = match second {
            Err(StoreError::Read { error, .. }) if error.kind() == io::ErrorKind::NotFound && key_path.is_none() => {
                Vec::new()
            }
            second => {
                let second = second?;
                second.keys(second.pem()?.1)?
            }
        };
        if keys.is_empty() {
            Err(self.error(format!(
                "no private key found, and none in {}: put the key into one of these files",
                files[1].display()
            )))
        } else {
            Ok(keys)
        }
    }

    /// The certificate of the private key, followed by the others.
    fn pair(
        &self,
        mut certificates: Vec<CertificateDer<'static>>,
        keys: &[Arc<dyn SigningKey>],
    ) -> Result<CertifiedKey, StoreError> {
        let mut pairs = Vec::new();
        for (index, certificate) in certificates.iter().enumerate() {
            let (_, parsed) = X509Certificate::from_der(certificate)
                .map_err(|error| self.error(format!("certificate {} in it is damaged: {error}", index + 1)))?;
            let belongs = |key: &&Arc<dyn SigningKey>| {
                key.public_key().is_some_and(|public| public.as_ref() == parsed.public_key().raw)
            };
            pairs.extend(keys.iter().find(belongs).map(|key| (index, parsed.is_ca(), key)));
        }
        // The file can also contain the key of the authority.
        if pairs.iter().any(|(_, is_ca, _)| !is_ca) {
            pairs.retain(|(_, is_ca, _)| !is_ca);
        }
        let Some((index, _, key)) = pairs.first() else {
            return Err(StoreError::KeyMismatch { place: self.place.clone() });
        };
        if pairs.iter().any(|(_, _, other)| !Arc::ptr_eq(other, key)) {
            return Err(self.error("found several certificates with private keys: keep only one"));
        }
        certificates[..=*index].rotate_right(1);
        Ok(CertifiedKey::new(certificates, Arc::clone(key)))
    }
}

fn read_limited(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(STORE_BYTES_MAX + 1).read_to_end(&mut bytes)?;
    if bytes.len() as u64 > STORE_BYTES_MAX { Err(ErrorKind::FileTooLarge.into()) } else { Ok(bytes) }
}

#[cfg(test)]
mod tests;
