//! The person or program that uses the console, and their permissions.

use crate::security::{Authorizer, Operation, Principal, Resource};
use std::net::SocketAddr;

/// How a viewer got access.
#[derive(Clone, Debug)]
pub(super) enum Login {
    /// From this machine, or with the console's password. ACLs do not apply.
    Operator,
    /// As one of `[admin] users`. ACLs do not apply.
    NamedOperator(Principal),
    /// As any other SCRAM user, with `[admin] acls`.
    User(Principal),
}

/// The sender of a request to the console.
#[derive(Clone, Debug)]
pub(super) struct Viewer {
    pub(super) login: Login,
    pub(super) peer: SocketAddr,
}

impl Viewer {
    /// The name of the SCRAM user, if the viewer logged in as one.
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

    /// Whether the viewer has a permission.
    pub(super) fn allows(&self, authorizer: &Authorizer, operation: Operation, resource: Resource<'_>) -> bool {
        match &self.login {
            Login::Operator | Login::NamedOperator(_) => true,
            Login::User(principal) => authorizer.allows(principal, self.peer.ip().to_canonical(), operation, resource),
        }
    }
}
