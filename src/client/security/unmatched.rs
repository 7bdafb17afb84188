//! Finds ACLs that match no client or no resource.
//!
//! Kafka stores such ACLs without a warning, because it treats the names in them as plain text (`StandardAuthorizerData`).

use super::CLUSTER_NAME;
use crate::metadata::{Acl, AddressRange, PatternType, ResourceType, to_java_string};
use crate::types::{InvalidTopicName, TopicName};
use std::collections::BTreeSet;
use std::net::IpAddr;

/// A warning for each host, principal and resource pattern that matches nothing.
pub fn unmatched_acls<'a>(acls: impl Iterator<Item = &'a Acl>) -> BTreeSet<String> {
    let reasons = acls.flat_map(|acl| [host(&acl.host), principal(&acl.principal), pattern(acl)]);
    reasons.flatten().collect()
}

fn host(host: &str) -> Option<String> {
    let hint = match host.parse::<IpAddr>() {
        _ if host == "*" || AddressRange::parse(host).is_some() => return None,
        Ok(address) if to_java_string(address) == host => return None,
        Ok(address) => format!("write the address as {}", to_java_string(address)),
        Err(_) => "write an IP address, a range such as 10.0.0.0/8, or *, as host names are not supported".into(),
    };
    Some(format!("ACLs for host {host} match no client: {hint}"))
}

fn principal(principal: &str) -> Option<String> {
    let hint = match principal.split_once(':') {
        Some(("User", "*")) => return None,
        Some(("User", name)) if name.ends_with('*') => "name each user, as only User:* is a pattern",
        Some(("User", name)) if !name.is_empty() => return None,
        _ => "write User:NAME",
    };
    Some(format!("ACLs for principal {principal} match no client: {hint}"))
}

fn pattern(acl: &Acl) -> Option<String> {
    let name = acl.resource_name.as_str();
    let is_literal = acl.pattern_type == PatternType::Literal;
    let has_star = name.ends_with('*');
    let (kind, matches) = match acl.resource_type {
        _ if is_literal && name == "*" => return None,
        ResourceType::Topic => ("topic", !matches!(TopicName::new(name), Err(InvalidTopicName::Character(_)))),
        // These names can contain any character, but a star is hardly ever meant literally.
        ResourceType::Group => ("group", !has_star),
        ResourceType::TransactionalId => ("transactional id", !has_star),
        ResourceType::Cluster => {
            ("cluster", if is_literal { name == CLUSTER_NAME } else { CLUSTER_NAME.starts_with(name) })
        }
        ResourceType::DelegationToken | ResourceType::User => return None,
    };
    let hint = match acl.resource_type {
        _ if matches => return None,
        ResourceType::Cluster => format!("the cluster is called {CLUSTER_NAME}"),
        _ if has_star => {
            format!(
                "to match all names with this prefix, write {} with the pattern type prefixed",
                name.trim_end_matches('*')
            )
        }
        _ => "topic names consist of letters, digits, '.', '_' and '-'".into(),
    };
    Some(format!("ACLs for {kind} {name} match no {kind}: {hint}"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::metadata::{Operation, Permission};

    fn warnings(
        resource_type: ResourceType,
        resource_name: &str,
        pattern_type: PatternType,
        principal: &str,
        host: &str,
    ) -> String {
        let acl = Acl {
            resource_type,
            resource_name: resource_name.into(),
            pattern_type,
            principal: principal.into(),
            host: host.into(),
            operation: Operation::Read,
            permission: Permission::Allow,
        };
        unmatched_acls([&acl].into_iter()).into_iter().collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn acls_that_match_nothing_are_found() {
        use PatternType::{Literal, Prefixed};
        use ResourceType::{Cluster, Group, Topic, TransactionalId};
        for (kind, name, pattern, principal, host, expected) in [
            (Topic, "a", Literal, "User:alice", "10.0.0.0/33", "host 10.0.0.0/33 match no client: write an IP address"),
            (Topic, "a", Literal, "User:alice", "client.example.com", "host names are not supported"),
            (Topic, "a", Literal, "User:alice", "::1", "write the address as 0:0:0:0:0:0:0:1"),
            (Topic, "a", Literal, "Group:admins", "*", "principal Group:admins match no client: write User:NAME"),
            (Topic, "a", Literal, "User:app-*", "*", "only User:* is a pattern"),
            (Topic, "orders-*", Literal, "User:alice", "*", "write orders- with the pattern type prefixed"),
            (Topic, "orders-*", Prefixed, "User:alice", "*", "write orders- with the pattern type prefixed"),
            (Topic, "orders, bills", Literal, "User:alice", "*", "topic names consist of letters"),
            (Group, "app-*", Literal, "User:alice", "*", "write app- with the pattern type prefixed"),
            (TransactionalId, "app-*", Literal, "User:alice", "*", "match no transactional id"),
            (Cluster, "cluster", Literal, "User:alice", "*", "the cluster is called kafka-cluster"),
        ] {
            let found = warnings(kind, name, pattern, principal, host);
            assert!(found.contains(expected) && !found.contains('\n'), "{found}");
        }
        for (kind, name, pattern, principal, host) in [
            (Topic, "*", Literal, "User:*", "*"),
            (Topic, "a", Literal, "User:alice", "10.0.0.0/8"),
            (Topic, ".", Prefixed, "User:CN=a,O=b", "10.0.0.1"),
            (Group, "app", Prefixed, "User:alice", "0:0:0:0:0:0:0:1"),
            (Cluster, "kafka-cluster", Literal, "User:alice", "*"),
        ] {
            assert_eq!(warnings(kind, name, pattern, principal, host), "");
        }
    }
}
