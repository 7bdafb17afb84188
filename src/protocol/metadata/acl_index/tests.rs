use super::*;
use proptest::prelude::*;
use proptest::sample::select;

const HOSTS: [&str; 3] = ["10.0.0.1", "10.0.0.2", "::1"];

fn acl(text: &str) -> Acl {
    let [resource_name, pattern, principal, host, operation, permission] = text.split(' ').collect::<Vec<_>>()[..]
    else {
        panic!("{text}")
    };
    let named = |wanted: &str| Operation::ALL.iter().copied().find(|each| format!("{each:?}") == wanted).unwrap();
    Acl {
        resource_type: ResourceType::Topic,
        resource_name: resource_name.into(),
        pattern_type: if pattern == "literal" { PatternType::Literal } else { PatternType::Prefixed },
        principal: principal.into(),
        host: host.into(),
        operation: named(operation),
        permission: if permission == "allow" { Permission::Allow } else { Permission::Deny },
    }
}

fn rules(texts: &[&str]) -> AclIndex {
    index_of(&texts.iter().map(|text| acl(text)).collect::<Vec<_>>())
}

fn index_of(acls: &[Acl]) -> AclIndex {
    let mut index = AclIndex::default();
    acls.iter().for_each(|acl| index.insert(acl));
    index
}

fn may(rules: &AclIndex, user: &str, operation: Operation, topic: &str) -> bool {
    rules.decide(user, HOSTS[0].parse().unwrap(), ResourceType::Topic, topic).allows(operation)
}

#[test]
fn a_denial_overrides_all_permissions() {
    let rules = rules(&[
        "* literal User:* * Write allow",
        "orders literal User:alice * Write allow",
        "ord prefixed User:alice * Write deny",
    ]);
    assert!(!may(&rules, "alice", Operation::Write, "orders"));
    assert!(may(&rules, "bob", Operation::Write, "orders") && may(&rules, "alice", Operation::Write, "or"));
}

#[test]
fn permission_to_read_implies_describe_but_its_denial_does_not() {
    let allowed = rules(&["a literal User:u * Read allow", "b literal User:u * AlterConfigs allow"]);
    assert!(may(&allowed, "u", Operation::Describe, "a") && !may(&allowed, "u", Operation::DescribeConfigs, "a"));
    assert!(may(&allowed, "u", Operation::DescribeConfigs, "b") && !may(&allowed, "u", Operation::Describe, "b"));
    let denied = rules(&["a literal User:u * Describe allow", "a literal User:u * Read deny"]);
    assert!(may(&denied, "u", Operation::Describe, "a"));
}

#[test]
fn ipv6_addresses_must_be_written_in_full() {
    let decision = |host: &str| {
        let rules = rules(&[&format!("a literal User:u {host} Read allow")]);
        rules.decide("u", "::1".parse().unwrap(), ResourceType::Topic, "a").allows(Operation::Read)
    };
    assert!(decision("0:0:0:0:0:0:0:1") && !decision("::1") && !decision("localhost"));
}

/// `StandardAuthorizerData.findResult`, with the caller's check of the resource name.
fn says(acl: &Acl, principal: &str, host: &str, operation: Operation, kind: ResourceType, name: &str) -> Option<bool> {
    use Operation::*;
    let is_about = acl.resource_type == kind && concerns(acl, name);
    let is_his = acl.principal == principal || acl.principal == "User:*";
    let is_there = acl.host == "*" || acl.host == host;
    let implied: &[Operation] = match (acl.permission, operation) {
        (Permission::Allow, Describe) => &[Describe, Read, Write, Delete, Alter],
        (Permission::Allow, DescribeConfigs) => &[DescribeConfigs, AlterConfigs],
        _ => &[operation],
    };
    let is_meant = acl.operation == All || implied.contains(&acl.operation);
    (is_about && is_his && is_there && is_meant).then_some(acl.permission == Permission::Allow)
}

fn concerns(acl: &Acl, name: &str) -> bool {
    match acl.pattern_type {
        PatternType::Literal => acl.resource_name == name || acl.resource_name == "*",
        PatternType::Prefixed => name.starts_with(&acl.resource_name),
    }
}

/// `Authorizer.authorizeByResourceType` after its first check.
fn says_any(acls: &[Acl], principal: &str, host: &str) -> bool {
    let of = |permission: Permission| {
        acls.iter().filter(move |acl| {
            acl.resource_type == ResourceType::Topic
                && acl.permission == permission
                && (acl.host == "*" || acl.host == host)
                && (acl.principal == "User:*" || acl.principal == principal)
                && (acl.operation == Operation::Write || acl.operation == Operation::All)
        })
    };
    let is_for_all = |acl: &Acl| acl.pattern_type == PatternType::Literal && acl.resource_name == "*";
    if of(Permission::Deny).any(is_for_all) {
        return false;
    }
    of(Permission::Allow).any(|allow| {
        let dominates = |deny: &Acl| match deny.pattern_type {
            PatternType::Literal => {
                allow.pattern_type == PatternType::Literal && deny.resource_name == allow.resource_name
            }
            PatternType::Prefixed => allow.resource_name.starts_with(&deny.resource_name),
        };
        is_for_all(allow) || !of(Permission::Deny).any(dominates)
    })
}

fn any_acl() -> impl Strategy<Value = Acl> {
    let names = select(vec!["a", "ab", "abc", "abd", "b", "*", "ü", "üa"]);
    let principals = select(vec!["User:*", "User:u", "User:v", "Group:u", "u"]);
    let hosts = select(vec!["*", "*", HOSTS[0], HOSTS[1], "0:0:0:0:0:0:0:1", "::1"]);
    let kinds = select(vec![ResourceType::Topic, ResourceType::Group]);
    let (patterns, permissions) = (select(PatternType::ALL), select(Permission::ALL));
    (kinds, names, patterns, principals, hosts, select(Operation::ALL), permissions).prop_map(
        |(resource_type, name, pattern_type, principal, host, operation, permission)| Acl {
            resource_type,
            resource_name: name.into(),
            pattern_type,
            principal: principal.into(),
            host: host.into(),
            operation,
            permission,
        },
    )
}

proptest! {
    #[test]
    fn the_index_agrees_with_a_check_of_one_acl_after_the_other(
        acls in prop::collection::vec(any_acl(), 0..12),
        deleted in prop::collection::vec(any_acl(), 0..12),
    ) {
        let mut rules = index_of(&[&deleted[..], &acls].concat());
        deleted.iter().for_each(|acl| rules.remove(acl));
        for (user, host) in ["u", "v", "w"].into_iter().flat_map(|user| HOSTS.map(|host| (user, host))) {
            let address: IpAddr = host.parse().unwrap();
            let (principal, host) = (format!("User:{user}"), to_java_string(address));
            for name in ["a", "ab", "abc", "abcd", "b", "c", "ü", "üab"] {
                for kind in [ResourceType::Topic, ResourceType::Group] {
                    let decision = rules.decide(user, address, kind, name);
                    let is_protected = acls.iter().any(|acl| acl.resource_type == kind && concerns(acl, name));
                    prop_assert_eq!(decision.is_protected, is_protected);
                    for operation in &Operation::ALL[1..] {
                        let each = || acls.iter().filter_map(|acl| says(acl, &principal, &host, *operation, kind, name));
                        let expected = each().any(|allows| allows) && each().all(|allows| allows);
                        prop_assert_eq!(decision.allows(*operation), expected, "{} {} {:?} {}", user, host, operation, name);
                    }
                }
            }
            prop_assert_eq!(rules.allows_some_writes(user, address), says_any(&acls, &principal, &host));
        }
    }
}
