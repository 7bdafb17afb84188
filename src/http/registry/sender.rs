//! The permissions of a registry client, and the commands that grant the missing ones.
//!
//! Invariant: the operators of a read-only console change only what they could change as Kafka clients.

use crate::security::{Operation, Principal, Resource};
use crate::server::api::Services;
use crate::types::text::quoted;
use crate::viewer::{Credential, Login, Viewer};
use crate::wire::extensions::schemas::SCHEMAS_TOPIC;
use klamm_registry::{Error, Right};
use std::net::SocketAddr;

#[derive(Clone)]
pub(crate) struct Sender {
    pub(super) viewer: Viewer,
    /// The principal that an operator who [only looks](Sender::only_looks) would be at a Kafka listener.
    pub(super) kafka_user: Option<Principal>,
}

impl From<Viewer> for Sender {
    fn from(viewer: Viewer) -> Sender {
        Sender { viewer, kafka_user: None }
    }
}

impl Sender {
    /// One whose ACLs decide.
    pub(super) fn user(principal: Principal, peer: SocketAddr) -> Sender {
        Viewer { login: Login::User(principal), credential: Credential::Lasting, peer }.into()
    }

    /// Whether this is an operator of a read-only console.
    pub(super) fn only_looks(&self, services: &Services) -> bool {
        !self.viewer.is_limited() && !services.config.admin.may_write
    }

    pub(super) fn allows(&self, services: &Services, right: Right, topic: &str) -> bool {
        let (operation, resource) = (operation(right).0, Resource::Topic(topic));
        if right == Right::Describe || !self.only_looks(services) {
            return self.viewer.allows(&services.authorizer, operation, resource);
        }
        let host = self.viewer.peer.ip().to_canonical();
        self.changes_as(right).is_some_and(|user| services.authorizer.allows(user, host, operation, resource))
    }

    /// The principal whose ACLs decide a change by an operator who only looks. Where there are no Kafka logins, serializers have no
    /// other login than the console's, so it still registers.
    fn changes_as(&self, right: Right) -> Option<&Principal> {
        self.kafka_user.as_ref().filter(|user| right == Right::Write || **user != Principal::anonymous())
    }

    /// Adds the remedy to an error about a missing right.
    pub(super) fn explain(&self, error: Error) -> Error {
        let Error::Denied(right, topic) = &error else { return error };
        if !self.viewer.is_limited() && self.changes_as(*right).is_none() {
            return Error::Forbidden(
                "The logins of a read-only console cannot make this change. Log in as a Kafka user, or set write = true \
                 under [admin]"
                    .into(),
            );
        }
        // The client chooses the name, so the suggested command must never grant access to all topics or all schemas.
        if topic == "*" || (topic == SCHEMAS_TOPIC && *right == Right::Write) {
            return error;
        }
        let principal = self.kafka_user.clone().unwrap_or_else(|| self.viewer.principal());
        let user = match principal.name() {
            name if name.contains(':') => option("user", &principal.to_string()),
            name => option("user", name),
        };
        let grant = format!("klamm acl create {user} --operation {} {}", operation(*right).1, option("topic", topic));
        let login = if principal == Principal::anonymous() { "Log in, or grant" } else { "Grant" };
        Error::Forbidden(format!("{error}. {login} it with `{grant}`"))
    }
}

/// With its name for `klamm acl`.
fn operation(right: Right) -> (Operation, &'static str) {
    match right {
        Right::Describe => (Operation::Describe, "describe"),
        Right::Write => (Operation::Write, "write"),
        Right::Alter => (Operation::Alter, "alter"),
    }
}

fn option(name: &str, value: &str) -> String {
    format!("--{name}{}{}", if value.starts_with('-') { '=' } else { ' ' }, quoted(value))
}
