//! Finds ACLs and quotas that match no client or no resource.
//!
//! Kafka's API stores them without a warning, because it treats the names in them as plain text (`StandardAuthorizerData`), and so does
//! Klamm's. The command line and the console check new ones here. Stored ones never change their meaning; they only cause warnings.

use super::CLUSTER_NAME;
use crate::metadata::{Acl, AddressRange, Operation, PatternType, ResourceType, to_java_string};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// Why a new ACL or quota would have no effect.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{reason}")]
pub struct Unmatched {
    /// The part to correct: `resource`, `principal`, `host` or `operation` of an ACL, or the entity type of a quota.
    pub part: &'static str,
    /// The reason, and what to write instead.
    pub reason: String,
}

/// The principal of a user. A name with a colon already has a type.
pub fn acl_principal(user: &str) -> String {
    if user.contains(':') { user.to_owned() } else { format!("User:{user}") }
}

/// A host in the only form in which it matches: an IPv6 address in full, and IPv4 without `::ffff:`.
pub fn acl_host(host: &str) -> String {
    host.parse().map_or_else(|_| host.to_owned(), |address: IpAddr| to_java_string(address.to_canonical()))
}

/// An ACL that a person has written, in the form that applies.
///
/// # Errors
/// It has no such form. It would look like protection, but give none.
pub fn applicable_acl(acl: Acl) -> Result<Acl, Unmatched> {
    let acl = Acl { principal: acl_principal(&acl.principal), host: acl_host(&acl.host), ..acl };
    let reasons = [
        ("resource", pattern(&acl)),
        ("principal", principal(&acl.principal, new_user_hint)),
        ("host", host(&acl.host)),
        ("operation", operation(&acl)),
    ];
    reasons.into_iter().find_map(|(part, reason)| Some(Unmatched { part, reason: reason? })).map_or(Ok(acl), Err)
}

/// Checks a name in the entity of a new quota. `default` is what the person can write for the default entity.
///
/// # Errors
/// The quota would apply to no client.
pub fn check_quota_name(entity_type: &'static str, name: &str, default: &str) -> Result<(), Unmatched> {
    let is_pattern = name.ends_with('*') || name == "<default>" || name.starts_with('*');
    let hint = match (entity_type, name.split_once(':')) {
        _ if is_pattern => Some(format!("write one exact name, or {default} for all without a quota of their own")),
        ("user", Some((kind, user))) if kind.eq_ignore_ascii_case("User") => {
            Some(format!("write {}, without {kind}: in front", user.trim()))
        }
        ("user", _) => new_user_hint(name).map(str::to_owned),
        ("ip", _) if name.parse().is_ok_and(is_unspecified) => Some(format!("for all addresses, write {default}")),
        _ => None,
    };
    let Some(hint) = hint else { return Ok(()) };
    Err(Unmatched { part: entity_type, reason: format!("Quotas for {entity_type} '{name}' match no client: {hint}") })
}

/// A warning for each host, principal and resource pattern of stored ACLs that matches nothing.
pub fn unmatched_acls<'a>(acls: impl Iterator<Item = &'a Acl>) -> BTreeSet<String> {
    let reasons = acls.flat_map(|acl| [host(&acl.host), principal(&acl.principal, user_hint), pattern(acl)]);
    reasons.flatten().collect()
}

fn host(host: &str) -> Option<String> {
    let is_mapped = |address: IpAddr| address.to_canonical() != address;
    let is_mapped_range = host.split_once('/').is_some_and(|(address, _)| address.parse().is_ok_and(is_mapped));
    let hint = match host.parse::<IpAddr>() {
        _ if is_mapped_range => "write a range of IPv4, such as 10.0.0.0/8".into(),
        _ if host == "*" || AddressRange::parse(host).is_some() => return None,
        Ok(address) if is_unspecified(address) => "for all addresses, write *".into(),
        Ok(_) if acl_host(host) == host => return None,
        Ok(_) => format!("write the address as {}", acl_host(host)),
        Err(_) => "write an IP address, a range such as 10.0.0.0/8, or *, as host names are not supported".into(),
    };
    Some(format!("ACLs for host {host} match no client: {hint}"))
}

fn is_unspecified(address: IpAddr) -> bool {
    address.to_canonical().is_unspecified()
}

fn principal(principal: &str, check_user: fn(&str) -> Option<&'static str>) -> Option<String> {
    let hint = match principal.split_once(':') {
        Some(("User", "*")) => return None,
        Some(("User", name)) if name.contains('*') && !is_subject(name) => {
            "name each user, as only User:* is a pattern"
        }
        Some(("User", name)) if !name.is_empty() => check_user(name)?,
        _ => "write User:NAME",
    };
    Some(format!("ACLs for principal {principal} match no client: {hint}"))
}

/// What to write instead of a name that no user has.
fn user_hint(name: &str) -> Option<&'static str> {
    // In the subject of a certificate, a backslash escapes blanks and commas.
    let plain = name.replace("\\ ", "_").replace("\\,", "_");
    let has_blanks = [", ", " ,", " =", "= "].iter().any(|blank| plain.contains(blank));
    if plain.trim() != plain {
        Some("leave out the blanks around the name")
    } else if (is_subject(name) && has_blanks) || name.strip_prefix('/').is_some_and(is_subject) {
        Some("write the name as `openssl x509 -noout -subject -nameopt RFC2253` prints it")
    } else if is_subject(name) && name.ends_with('*') {
        Some("name each user, as a * is no wildcard in the name of a certificate")
    } else {
        None
    }
}

/// As [`user_hint`]. A stored name with a comma may be right, but a typed one is a list.
fn new_user_hint(name: &str) -> Option<&'static str> {
    let is_list = name.contains(",User:") || name.contains(";User:") || (name.contains(',') && !name.contains('='));
    user_hint(name).or(is_list.then_some("name one user at a time"))
}

/// Whether a name begins like the subject of a certificate, such as `CN=duke`. Its values may contain a star: `CN=*.example.com`.
fn is_subject(name: &str) -> bool {
    name.split_once('=').is_some_and(|(key, _)| key.trim_end().bytes().all(|byte| byte.is_ascii_alphabetic()))
}

fn pattern(acl: &Acl) -> Option<String> {
    let name = acl.resource_name.as_str();
    let is_literal = acl.pattern_type == PatternType::Literal;
    let (kind, matches) = match acl.resource_type {
        _ if is_literal && name == "*" => return None,
        // These names can contain any character, even that of a topic, which also stands for a subject of the schema registry. But a star
        // is hardly ever meant literally, nor a list of topics.
        ResourceType::Topic => ("topic", !name.contains(['*', ',']) && name.trim() == name),
        ResourceType::Group => ("group", !name.contains('*')),
        ResourceType::TransactionalId => ("transactional id", !name.contains('*')),
        ResourceType::Cluster => {
            ("cluster", if is_literal { name == CLUSTER_NAME } else { CLUSTER_NAME.starts_with(name) })
        }
        ResourceType::DelegationToken | ResourceType::User => return None,
    };
    let hint = match name.split_once('*') {
        _ if matches => return None,
        _ if acl.resource_type == ResourceType::Cluster => format!("the cluster is called {CLUSTER_NAME}"),
        Some(("", _)) => "only a single * that is not a prefix matches all names".into(),
        Some((start, _)) => {
            format!("to match all names with this prefix, write {start} with the pattern type prefixed (--prefix)")
        }
        None => "name one topic, without blanks around it".into(),
    };
    Some(format!("ACLs for {kind} {name} match no {kind}: {hint}"))
}

fn operation(acl: &Acl) -> Option<String> {
    use Operation::{
        All, Alter, AlterConfigs, ClusterAction, Create, Delete, Describe, DescribeConfigs, IdempotentWrite, Read,
        TwoPhaseCommit, Write,
    };
    let (kind, used): (&str, &[Operation]) = match acl.resource_type {
        ResourceType::Topic => {
            ("topic", &[Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs])
        }
        ResourceType::Group => ("group", &[Read, Delete, Describe, DescribeConfigs, AlterConfigs]),
        ResourceType::TransactionalId => ("transactional id", &[Write, Describe, TwoPhaseCommit]),
        ResourceType::Cluster => (
            "cluster",
            &[Create, Delete, Alter, Describe, ClusterAction, DescribeConfigs, AlterConfigs, IdempotentWrite],
        ),
        ResourceType::DelegationToken | ResourceType::User => return None,
    };
    if acl.operation == All || used.contains(&acl.operation) {
        return None;
    }
    let used = used.iter().map(|operation| format!("{operation:?}")).collect::<Vec<_>>().join(", ");
    Some(format!("ACLs for {:?} on a {kind} match no request: choose among {used} and All", acl.operation))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::Permission;
    use PatternType::{Literal, Prefixed};
    use ResourceType::{Cluster, Group, Topic, TransactionalId};

    fn acl(resource_type: ResourceType, name: &str, pattern_type: PatternType, principal: &str, host: &str) -> Acl {
        Acl {
            resource_type,
            resource_name: name.into(),
            pattern_type,
            principal: principal.into(),
            host: host.into(),
            operation: Operation::Describe,
            permission: Permission::Deny,
        }
    }

    fn warnings(acl: &Acl) -> Vec<String> {
        unmatched_acls([acl].into_iter()).into_iter().collect()
    }

    #[test]
    fn acls_that_match_nothing_are_refused_if_new_and_reported_if_stored() {
        for (kind, name, pattern, principal, host, expected) in [
            (Topic, "a", Literal, "User:alice", "10.0.0.0/33", "host 10.0.0.0/33 match no client: write an IP address"),
            (Topic, "a", Literal, "User:alice", "client.example.com", "host names are not supported"),
            (Topic, "a", Literal, "User:alice", "::ffff:10.0.0.0/104", "range of IPv4"),
            (Topic, "a", Literal, "User:alice", "0.0.0.0", "for all addresses"),
            (Topic, "a", Literal, "Group:admins", "*", "principal Group:admins match no client: write User:NAME"),
            (Topic, "a", Literal, "user:alice", "*", "write User:NAME"),
            (Topic, "a", Literal, "User:", "*", "write User:NAME"),
            (Topic, "a", Literal, "User: bob", "*", "blanks around"),
            (Topic, "a", Literal, "User:app-*", "*", "only User:* is a pattern"),
            (Topic, "a", Literal, "User:CN=app-*", "*", "no wildcard"),
            (Topic, "a", Literal, "User:CN=a, OU=b", "*", "RFC2253"),
            (Topic, "a", Literal, "User:CN = a", "*", "RFC2253"),
            (Topic, "a", Literal, "User:/OU=b/CN=a", "*", "RFC2253"),
            (Topic, "orders-*", Literal, "User:alice", "*", "write orders- with the pattern type prefixed"),
            (Topic, "orders-*", Prefixed, "User:alice", "*", "write orders- with the pattern type prefixed"),
            (Topic, "*", Prefixed, "User:alice", "*", "not a prefix"),
            (Topic, "orders, bills", Literal, "User:alice", "*", "name one topic"),
            (Group, "app-*", Literal, "User:alice", "*", "write app- with the pattern type prefixed"),
            (TransactionalId, "app-*", Literal, "User:alice", "*", "match no transactional id"),
            (Cluster, "cluster", Literal, "User:alice", "*", "the cluster is called kafka-cluster"),
        ] {
            let acl = acl(kind, name, pattern, principal, host);
            let refusal = applicable_acl(acl.clone()).unwrap_err().reason;
            assert!(refusal.contains(expected), "{refusal}");
            assert_eq!(warnings(&acl), [refusal]);
        }
    }

    #[test]
    fn acls_that_can_match_stay_as_they_are() {
        for (kind, name, pattern, principal, host) in [
            (Topic, "*", Literal, "User:*", "*"),
            (Topic, "shop/order.proto", Literal, "User:alice", "*"),
            (Topic, "a", Literal, "User:system:serviceaccount:shop", "10.0.0.0/8"),
            (Topic, ".", Prefixed, r"User:CN=*.example.com,O=b\, Inc.\ ", "10.0.0.1"),
            (Group, "a, b", Prefixed, "User:Ada Lovelace", "0:0:0:0:0:0:0:1"),
            (Cluster, "kafka-cluster", Literal, "User:alice", "2001:db8::/32"),
        ] {
            let acl = acl(kind, name, pattern, principal, host);
            assert!(warnings(&acl).is_empty(), "{acl:?}");
            assert_eq!(applicable_acl(acl.clone()), Ok(acl));
        }
    }

    #[test]
    fn a_new_acl_gets_the_address_that_matches() {
        for (typed, stored) in [("::1", "0:0:0:0:0:0:0:1"), ("::FFFF:10.0.0.1", "10.0.0.1")] {
            let applicable = applicable_acl(acl(Topic, "a", Literal, "bob", typed));
            assert_eq!(applicable, Ok(acl(Topic, "a", Literal, "User:bob", stored)));
            assert!(warnings(&acl(Topic, "a", Literal, "User:bob", typed))[0].ends_with(stored));
        }
    }

    #[test]
    fn lists_of_users_and_unused_operations_are_refused() {
        for list in ["ada,bob", "User:CN=ada,User:CN=bob", "User:CN=ada;User:CN=bob"] {
            assert_eq!(applicable_acl(acl(Topic, "a", Literal, list, "*")).unwrap_err().part, "principal", "{list}");
        }
        let write = Acl { operation: Operation::Write, ..acl(Group, "g", Literal, "ada", "*") };
        assert_eq!(applicable_acl(write).unwrap_err().part, "operation");
    }

    #[test]
    fn quotas_that_match_nothing_are_refused() {
        for (kind, name, expected) in [
            ("user", "User:bob", "write bob, without User:"),
            ("user", "bob ", "blanks around"),
            ("user", "ada,bob", "one user"),
            ("user", "CN=a, OU=b", "RFC2253"),
            ("user", "*", "or DEFAULT for all"),
            ("client-id", "app-*", "one exact name"),
            ("client-id", "<default>", "or DEFAULT for all"),
            ("ip", "0.0.0.0", "write DEFAULT"),
        ] {
            let refusal = check_quota_name(kind, name, "DEFAULT").unwrap_err();
            assert!(refusal.part == kind && refusal.reason.contains(expected), "{refusal}");
        }
        for (kind, name) in [("user", "system:shop"), ("user", "CN=a,O=b"), ("client-id", "User:a, b"), ("ip", "::1")] {
            assert_eq!(check_quota_name(kind, name, "DEFAULT"), Ok(()));
        }
    }
}
