//! PKCS#12 files and encrypted private keys, which need the feature `key-stores`.

use super::{Key, StoreContent, StoreError};
use crate::security::encrypted_key::{self, DecryptError};
use p12_keystore::{KeyStore, KeyStoreEntry, Pkcs12Archive, Pkcs12ImportPolicy};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};

impl StoreContent<'_> {
    pub(super) fn decrypt(&self, encrypted: &[u8]) -> Result<Vec<u8>, StoreError> {
        let password = self.key_password.or(self.password);
        let password = password.ok_or_else(|| self.error("its private key is encrypted: set ssl.key.password"))?;
        encrypted_key::decrypt(encrypted, &password.0).map_err(|error| match error {
            DecryptError::WrongPassword => {
                self.error("could not decrypt its private key: the password is wrong (ssl.key.password)")
            }
            DecryptError::UnsupportedCipher => self.unsupported_cipher(),
            DecryptError::Damaged => self.error("its private key is damaged: copy the file again"),
        })
    }

    pub(super) fn pkcs12_certificates(&self) -> Result<Vec<CertificateDer<'static>>, StoreError> {
        let archive = Pkcs12Archive::from_pkcs12(&self.bytes, self.store_password());
        let certificates = archive.map_err(|error| self.pkcs12_error(&error))?.certs;
        Ok(certificates.iter().map(|bag| copy(&bag.cert)).collect())
    }

    fn store_password(&self) -> &str {
        self.password.or(self.key_password).map_or("", |password| &password.0)
    }

    fn pkcs12_error(&self, error: &p12_keystore::error::Error) -> StoreError {
        use p12_keystore::error::Error;
        match error {
            Error::MacError(_) | Error::Pkcs5Error(_) | Error::UnpadError if self.store_password().is_empty() => {
                self.error("it has a password: set ssl.keystore.password, or ssl.truststore.password for a trust store")
            }
            Error::MacError(_) | Error::Pkcs5Error(_) | Error::UnpadError => self.error(
                "could not open it: the password is wrong (ssl.keystore.password, or ssl.truststore.password for a trust store)",
            ),
            Error::UnsupportedEncryptionScheme | Error::UnsupportedMacAlgorithm => self.error(format!(
                "it is encrypted with a cipher that is not supported. Convert it: openssl pkcs12 -legacy -in {} -nodes -out NEW.pem",
                self.place
            )),
            other => self.error(format!("it is neither PEM nor valid PKCS#12: {other}")),
        }
    }

    pub(super) fn pkcs12_identity(&self) -> Result<(Vec<CertificateDer<'static>>, Vec<Key>), StoreError> {
        let store = KeyStore::from_pkcs12(&self.bytes, self.store_password(), Pkcs12ImportPolicy::Relaxed);
        let store = store.map_err(|error| self.pkcs12_error(&error))?;
        let chain = store.entries().find_map(|(_, entry)| match entry {
            KeyStoreEntry::PrivateKeyChain(chain) if !chain.certs().is_empty() => Some(chain),
            KeyStoreEntry::PrivateKeyChain(_) | KeyStoreEntry::Certificate(_) | KeyStoreEntry::Secret(_) => None,
        });
        let chain = chain.ok_or_else(|| self.error("no private key with its certificate found"))?;
        let key = self.load(&PrivateKeyDer::Pkcs8(chain.key().as_der().into()))?;
        Ok((chain.certs().iter().map(copy).collect(), vec![key]))
    }
}

fn copy(certificate: &p12_keystore::Certificate) -> CertificateDer<'static> {
    certificate.as_der().to_vec().into()
}
