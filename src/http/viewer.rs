//! The person or program that uses the console or the registry, and their permissions.

use crate::config::AdminConfig;
use crate::metadata::{ClusterImage, ScramCredential, ScramMechanism};
use crate::security::{Authorizer, ListenerSecurity, Operation, Principal, Resource};
use crate::types::text::encoded;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;
use tokio_rustls::rustls::pki_types::CertificateDer;

/// How a viewer got access.
#[derive(Clone, Debug)]
pub(super) enum Login {
    /// With the console's password, or where everybody has all rights. ACLs do not apply.
    Operator,
    /// As one of `[admin] users`. ACLs do not apply.
    NamedOperator(Principal),
    /// As the principal that the viewer would be at a Kafka listener, which may be the anonymous one.
    User(Principal),
}

/// What a login depends on, so that a long response can end with it.
#[derive(Clone, Debug)]
pub(super) enum Credential {
    /// Nothing that can change while the broker runs.
    Lasting,
    /// A user's SCRAM credentials at the time of the login. A user of PLAIN may have none.
    Password(String, BTreeMap<ScramMechanism, ScramCredential>),
    /// A token that expires at this time.
    Token(Instant),
    /// A chain of certificates, and the listener that trusts it.
    Certificate(Arc<ListenerSecurity>, Arc<[CertificateDer<'static>]>),
}

impl Credential {
    /// The credential of a user whose password was checked against `image`.
    pub(super) fn password(image: &ClusterImage, user: &str) -> Credential {
        Credential::Password(user.into(), image.scram_users.get(user).cloned().unwrap_or_default())
    }

    /// Whether the same login would still succeed.
    pub(super) fn is_valid(&self, image: &ClusterImage) -> bool {
        match self {
            Credential::Lasting => true,
            Credential::Password(user, used) => {
                let current = |mechanism| image.scram_users.get(user)?.get(mechanism);
                used.iter().all(|(mechanism, credential)| current(mechanism) == Some(credential))
            }
            Credential::Token(end) => Instant::now() < *end,
            Credential::Certificate(listener, chain) => listener.tls.iter().any(|tls| tls.verify(chain).is_some()),
        }
    }
}

/// The sender of a request to the console or the registry.
#[derive(Clone, Debug)]
pub(super) struct Viewer {
    pub(super) login: Login,
    pub(super) credential: Credential,
    pub(super) peer: SocketAddr,
}

impl Viewer {
    /// The name of the viewer's principal; `None` for an operator without one.
    pub(super) fn user(&self) -> Option<&str> {
        match &self.login {
            Login::Operator => None,
            Login::NamedOperator(principal) | Login::User(principal) => Some(principal.name()),
        }
    }

    /// The principal that the viewer would have as a Kafka client.
    pub(super) fn principal(&self) -> Principal {
        self.user().map_or_else(Principal::anonymous, Principal::user)
    }

    /// Whether ACLs decide what the viewer can see and do.
    pub(super) fn is_limited(&self) -> bool {
        matches!(self.login, Login::User(_))
    }

    /// Whether the viewer has only the ACLs of a client without a login.
    pub(super) fn is_anonymous(&self) -> bool {
        self.is_limited() && self.principal() == Principal::anonymous()
    }

    /// The query of the address that logs this viewer out; `None` unless they have logged in with a password.
    pub(super) fn logout_query(&self, config: &AdminConfig) -> Option<String> {
        let has_password = matches!(self.credential, Credential::Password(..))
            || matches!(self.login, Login::Operator) && config.password.is_some();
        has_password.then(|| format!("logout={}", encoded(self.user().unwrap_or_default())))
    }

    /// Whether the viewer has a permission.
    pub(super) fn allows(&self, authorizer: &Authorizer, operation: Operation, resource: Resource<'_>) -> bool {
        match &self.login {
            Login::Operator | Login::NamedOperator(_) => true,
            Login::User(principal) => authorizer.allows(principal, self.peer.ip().to_canonical(), operation, resource),
        }
    }
}
