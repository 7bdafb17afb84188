//! Where a client or a node gets the tokens with which it logs in by OAUTHBEARER.

use super::password::Password;
use super::tls_config::Store;
use std::collections::BTreeMap;
use std::path::PathBuf;

/// The source of tokens.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TokenSource {
    /// The token endpoint of an identity provider, or `file:` and the path of a file with the token.
    pub url: String,
    /// A shell command that prints a token. It takes precedence.
    pub command: Option<Password>,
    /// The client's ID at the provider.
    pub client_id: String,
    /// Its secret.
    pub client_secret: Option<Password>,
    /// Whether the ID and the secret are URL-encoded in the header `Authorization`.
    pub encodes_header: bool,
    /// The scope to ask for; empty for none.
    pub scope: String,
    /// What the client sends to the broker beside the token (KIP-342).
    pub extensions: BTreeMap<String, String>,
    /// The authorities that sign the provider's certificate. `None`: those that the system trusts.
    pub truststore: Option<Store>,
}

impl TokenSource {
    /// Takes what is not set yet from the options of an `OAuthBearerLoginModule`.
    pub fn add_options(&mut self, options: &BTreeMap<String, String>) {
        for (name, value) in options {
            match name.as_str() {
                "clientId" if self.client_id.is_empty() => self.client_id.clone_from(value),
                "clientSecret" if self.client_secret.is_none() => self.client_secret = Some(Password(value.clone())),
                "scope" if self.scope.is_empty() => self.scope.clone_from(value),
                _ => self.extensions.extend(name.strip_prefix("extension_").map(|name| (name.into(), value.clone()))),
            }
        }
        self.truststore = self.truststore.take().or_else(|| truststore_of(options));
    }
}

/// The `ssl.truststore.…` options of OAUTHBEARER's login module. As in Kafka, they apply to the identity provider (`JaasOptionsUtils`).
pub(super) fn truststore_of(options: &BTreeMap<String, String>) -> Option<Store> {
    let option = |name: &str| options.get(name).filter(|text| !text.is_empty()).cloned();
    let password = option("ssl.truststore.password").map(Password);
    let pem = option("ssl.truststore.certificates").map(|pem| Store::Text { pem: Password(pem), key_password: None });
    let path = option("ssl.truststore.location").map(PathBuf::from);
    path.map(|path| Store::File { path, key_path: None, password, key_password: None }).or(pem)
}
