//! The HTTP client for identity providers and schema registries.

use super::key_store::{StoreError, read_trusted};
use crate::config::Store;
use rustls::crypto::aws_lc_rs;
use std::sync::Arc;
use std::time::Duration;
use ureq::Agent;
use ureq::tls::{Certificate, RootCerts, TlsConfig};

/// A blocking HTTP client that trusts the certificates in `truststore`, or else those that the system trusts.
///
/// # Errors
/// The trust store cannot be read.
pub fn http_client(truststore: Option<&Store>, timeout: Duration) -> Result<Agent, StoreError> {
    let roots = match truststore {
        Some(store) => read_trusted(store)?.certificates,
        None => rustls_native_certs::load_native_certs().certs,
    };
    let roots = roots.iter().map(|root| Certificate::from_der(root).to_owned()).collect();
    let tls = TlsConfig::builder()
        .root_certs(RootCerts::Specific(Arc::new(roots)))
        .unversioned_rustls_crypto_provider(Arc::new(aws_lc_rs::default_provider()))
        .build();
    Ok(Agent::config_builder().timeout_global(Some(timeout)).tls_config(tls).build().into())
}
