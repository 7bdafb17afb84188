//! The errors of a build without the feature `key-stores`.

use super::{Key, StoreContent, StoreError};
use rustls::pki_types::CertificateDer;

impl StoreContent<'_> {
    pub(super) fn decrypt(&self, _encrypted: &[u8]) -> Result<Vec<u8>, StoreError> {
        Err(self.missing_feature("an encrypted private key"))
    }

    pub(super) fn pkcs12_certificates(&self) -> Result<Vec<CertificateDer<'static>>, StoreError> {
        Err(self.missing_feature("PKCS#12"))
    }

    pub(super) fn pkcs12_identity(&self) -> Result<(Vec<CertificateDer<'static>>, Vec<Key>), StoreError> {
        Err(self.missing_feature("PKCS#12"))
    }

    fn missing_feature(&self, content: &str) -> StoreError {
        self.error(format!(
            "cannot read {content} in a build without Klamm's feature `key-stores`: turn it on, or use PEM without a password"
        ))
    }
}
