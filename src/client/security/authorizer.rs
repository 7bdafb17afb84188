//! Decides what clients may do by the cluster's ACLs, like Kafka's `StandardAuthorizer`.
//!
//! Invariants:
//! * a change of the ACLs applies to all requests after the cluster image contains it;
//! * without an authorizer, every client may do everything, and there are no lookups.

use super::{Principal, Resource};
use crate::config::AuthorizerConfig;
use crate::metadata::{AclDecision, ClusterImage, Operation};
use arc_swap::ArcSwap;
use std::net::IpAddr;
use std::sync::Arc;

/// Decides what clients may do.
#[derive(Debug, Default)]
pub struct Authorizer(Option<ByAcls>);

#[derive(Debug)]
struct ByAcls {
    super_users: Vec<Principal>,
    /// The decision for resources without ACLs.
    allows_unprotected: bool,
    images: Arc<ArcSwap<ClusterImage>>,
}

impl Authorizer {
    /// An authorizer that allows everything.
    pub fn off() -> Authorizer {
        Authorizer(None)
    }

    /// An authorizer with the ACLs of the latest image, if the configuration enables one.
    pub fn new(config: Option<&AuthorizerConfig>, images: Arc<ArcSwap<ClusterImage>>) -> Authorizer {
        Authorizer(config.map(|config| ByAcls {
            super_users: config.super_users.iter().map(|name| Principal::user(name)).collect(),
            allows_unprotected: config.allows_unprotected,
            images,
        }))
    }

    /// Whether ACLs are enforced.
    pub fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Whether a client may do `operation` with `resource`.
    pub fn allows(&self, principal: &Principal, host: IpAddr, operation: Operation, resource: Resource<'_>) -> bool {
        self.decide(principal, host, resource).allows(operation)
    }

    /// The operation whose Deny rule stands behind the refusal of `operation`, if there is one. Producers and consumers ask for Describe
    /// first, so a client that is denied Write or Read often fails already there.
    pub fn denial(
        &self,
        principal: &Principal,
        host: IpAddr,
        operation: Operation,
        resource: Resource<'_>,
    ) -> Option<Operation> {
        let decision = self.decide(principal, host, resource);
        let later = [Operation::Read, Operation::Write].into_iter().filter(|_| operation == Operation::Describe);
        let creates_topic = operation == Operation::Create && matches!(resource, Resource::Topic(_));
        let for_all_topics = || creates_topic.then(|| self.denial(principal, host, operation, Resource::Cluster))?;
        std::iter::once(operation).chain(later).find(|one| decision.denies(*one)).or_else(for_all_topics)
    }

    /// Whether an ACL of any user applies to `resource`.
    pub fn is_protected(&self, resource: Resource<'_>) -> bool {
        let (kind, name) = resource.parts();
        let any_host = IpAddr::from([0; 4]);
        self.0.as_ref().is_some_and(|by| by.images.load().acls.index().decide("", any_host, kind, name).is_protected)
    }

    /// The operations that a client may do on `resource`, as the bit field of Metadata and DescribeCluster.
    pub fn allowed(&self, principal: &Principal, host: IpAddr, resource: Resource<'_>) -> i32 {
        let decision = self.decide(principal, host, resource);
        let allowed = resource.operations().iter().filter(|operation| decision.allows(**operation));
        allowed.fold(0, |bits, operation| bits | 1 << operation.code())
    }

    /// Whether a client may write to any topic, even if none exists.
    pub fn allows_some_writes(&self, principal: &Principal, host: IpAddr) -> bool {
        let Some(by) = &self.0 else { return true };
        // Kafka also checks such a name first: hardly any ACL mentions it, so the result is that of the general rules.
        self.allows(principal, host, Operation::Write, Resource::Topic("hardcode"))
            || by.images.load().acls.index().allows_some_writes(user(principal), host)
    }

    fn decide(&self, principal: &Principal, host: IpAddr, resource: Resource<'_>) -> AclDecision {
        match &self.0 {
            Some(by) if !by.super_users.contains(principal) => {
                let (kind, name) = resource.parts();
                let decision = by.images.load().acls.index().decide(user(principal), host, kind, name);
                if by.allows_unprotected && !decision.is_protected { AclDecision::EVERYTHING } else { decision }
            }
            Some(_) | None => AclDecision::EVERYTHING,
        }
    }
}

/// The user name that ACLs can match. It is empty if the principal is not a user, and then no ACL matches.
fn user(principal: &Principal) -> &str {
    if principal.kind() == Principal::USER { principal.name() } else { "" }
}
