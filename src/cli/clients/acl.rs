//! `klamm acl`: access rules.

use crate::client::{Cluster, Destination, check, text};
use crate::output::{Table, cells, report_done};
use crate::units::counted;
use crate::{ClusterCommand, Confirmation, Failure, printable, usage, with_cluster};
use clap::{Args, Subcommand};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use std::net::IpAddr;
use std::process::ExitCode;

/// Codes of the protocol. `ANY` is a filter that matches every value.
const ANY: i8 = 1;
const LITERAL: i8 = 3;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;
const ALLOW: i8 = 3;
const CLUSTER: &str = "kafka-cluster";

/// Names of resource types and operations, by their codes in the protocol.
const RESOURCE_TYPES: [&str; 8] =
    ["unknown", "any", "topic", "group", "cluster", "transactional-id", "delegation-token", "user"];
const OPERATIONS: [&str; 15] = [
    "unknown",
    "any",
    "all",
    "read",
    "write",
    "create",
    "delete",
    "alter",
    "describe",
    "cluster-action",
    "describe-configs",
    "alter-configs",
    "idempotent-write",
    "create-tokens",
    "describe-tokens",
];

/// The subcommands of `klamm acl`.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum Command {
    /// List rules.
    #[command(visible_alias = "ls")]
    List {
        #[command(flatten)]
        resource: Resource,
        /// Select only rules of this user.
        #[arg(long, value_name = "USER")]
        user: Option<String>,
    },
    /// Allow or deny operations on a resource.
    #[command(
        after_help = "Operations: read, write, create, delete, alter, describe, cluster-action, describe-configs,
alter-configs, idempotent-write, create-tokens, describe-tokens, all.

Examples:
  klamm acl create --user alice --operation read,describe --topic orders
  klamm acl create --user billing --operation read --topic invoices- --prefix
  klamm acl create --user mallory --operation all --topic '*' --deny"
    )]
    #[command(visible_alias = "add", alias = "new")]
    Create {
        #[command(flatten)]
        resource: Resource,
        /// Apply to this user, or '*' for all users.
        #[arg(long, value_name = "USER")]
        user: String,
        /// Allow these operations, separated by commas.
        #[arg(long, value_name = "OPERATIONS", value_delimiter = ',', required = true)]
        operation: Vec<String>,
        /// Apply only to clients at this IP address, or in a range such as 10.0.0.0/8.
        #[arg(long, value_name = "ADDRESS", default_value = "*")]
        host: String,
        /// Deny the operations instead, even if other rules allow them.
        #[arg(long)]
        deny: bool,
    },
    /// Delete rules by resource, user or host.
    #[command(visible_alias = "rm", aliases = ["remove", "del"])]
    Delete {
        #[command(flatten)]
        resource: Resource,
        /// Select only rules of this user.
        #[arg(long, value_name = "USER")]
        user: Option<String>,
        /// Select only rules for this address or range, as `klamm acl list` shows it.
        #[arg(long, value_name = "ADDRESS")]
        host: Option<String>,
        #[command(flatten)]
        confirmation: Confirmation,
    },
}

/// The resource of a rule.
#[derive(Args, Clone, Debug)]
#[group(multiple = true)]
pub(crate) struct Resource {
    /// Select a topic; a rule for '*' applies to all topics.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["group", "transactional_id", "cluster"])]
    topic: Option<String>,
    /// Select a consumer group.
    #[arg(long, value_name = "NAME", conflicts_with_all = ["transactional_id", "cluster"])]
    group: Option<String>,
    /// Select a transactional ID.
    #[arg(long, value_name = "ID", conflicts_with = "cluster")]
    transactional_id: Option<String>,
    /// Select the cluster.
    #[arg(long)]
    cluster: bool,
    /// Create or select prefix rules, which apply to all resources whose names start with the given name.
    #[arg(long)]
    prefix: bool,
}

impl Resource {
    /// Type and name, if a resource was given.
    fn named(&self) -> Option<(i8, &str)> {
        let names = [(2, &self.topic), (3, &self.group), (5, &self.transactional_id)];
        let named = names.into_iter().find_map(|(kind, name)| Some((kind, name.as_deref()?)));
        if self.cluster { Some((4, CLUSTER)) } else { named }
    }

    fn pattern(&self) -> i8 {
        if self.prefix { PREFIXED } else { LITERAL }
    }
}

/// The principal of a user. A name with a colon already has a type.
fn principal(user: &str) -> String {
    if user.contains(':') { user.to_owned() } else { format!("User:{user}") }
}

/// Why a rule will not match what its author means. Brokers compare its parts as plain text.
fn warnings(name: &str, pattern: i8, user: &str, host: &str) -> Vec<String> {
    let mut warnings = Vec::new();
    if name.contains('*') && (name != "*" || pattern == PREFIXED) {
        let hint = match name.split('*').next().unwrap_or_default() {
            "" => "for all names, use '*' without --prefix".to_owned(),
            start => format!("for all names that start with {start}, use '{start}' with --prefix"),
        };
        warnings.push(format!("the * in '{name}' is no wildcard here: {hint}"));
    }
    let user = principal(user);
    match user.strip_prefix("User:") {
        None => warnings.push(format!("'{user}' matches no client of the standard authorizer: write User:NAME")),
        Some(name) if name.contains('*') && name != "*" => {
            warnings.push(format!("the * in '{name}' is no wildcard here: name one user, or '*' for all"));
        }
        Some(name) if name.contains('=') && (name.contains(" = ") || name.replace("\\,", "").contains(", ")) => {
            warnings.push(format!(
                "the name of a certificate has no blanks between its parts, so '{name}' matches no client"
            ));
        }
        Some(name) if name.starts_with('/') && name.contains('=') => warnings.push(format!(
            "'{name}' matches no client: write the name as `openssl x509 -noout -subject -nameopt RFC2253` prints it"
        )),
        Some(name) if name.contains(',') && !name.contains('=') => {
            warnings.push(format!("'{name}' is the name of one user: create a rule for each user"));
        }
        Some(name) if name.is_empty() || name.trim() != name => {
            warnings.push(format!("the name '{name}' is empty, or has blanks around it"));
        }
        Some(_) => {}
    }
    match host.parse::<IpAddr>() {
        Err(_) if host.contains('/') && host.to_ascii_lowercase().starts_with("::ffff:") => {
            warnings.push(format!("'{host}' matches no client: write it as a range of IPv4, such as 10.0.0.0/8"));
        }
        // The broker refuses an invalid range.
        Err(_) if host == "*" || host.contains('/') => {}
        Err(_) => warnings.push(format!(
            "'{host}' matches no client: use an IP address or a range such as 10.0.0.0/8, not a host name"
        )),
        Ok(address) if address.is_unspecified() => {
            warnings.push(format!("'{host}' matches no client: for all addresses, use '*'"));
        }
        Ok(IpAddr::V4(_)) => {}
        Ok(IpAddr::V6(address)) => {
            let long = || address.segments().map(|segment| format!("{segment:x}")).join(":");
            let written = address.to_ipv4_mapped().map_or_else(long, |address| address.to_string());
            if written != host {
                warnings.push(format!("'{host}' matches no client: write this address as {written}"));
            }
        }
    }
    warnings
}

/// Why a rule for this type of resource has no use, although it may match.
fn resource_warnings(kind: &str, resource: &str, operations: &[String]) -> Vec<String> {
    let unused: &[&str] = match kind {
        "topic" => &["cluster-action", "idempotent-write"],
        "group" => &["write", "create", "alter", "cluster-action", "idempotent-write"],
        "cluster" => &["read", "write"],
        "transactional-id" => &["read", "create", "delete", "alter", "cluster-action", "idempotent-write"],
        _ => &[],
    };
    let operations = operations.iter().filter_map(|operation| operation_code(operation).ok());
    let operations = operations.map(|code| name(&OPERATIONS, code)).filter(|operation| unused.contains(operation));
    let mut warnings: Vec<String> =
        operations.map(|operation| format!("no request needs the operation {operation} on a {kind}")).collect();
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "._-*".contains(letter);
    if kind == "topic" && !resource.chars().all(is_allowed) {
        warnings.push(format!(
            "no topic can have the name '{resource}': a rule names one topic, or a prefix with --prefix"
        ));
    }
    warnings
}

fn operation_code(name: &str) -> Result<i8, Failure> {
    let name = name.trim().to_ascii_lowercase().replace('_', "-");
    let found = OPERATIONS.iter().skip(2).position(|known| *known == name);
    let known = || OPERATIONS[2..].join(", ");
    found.map(|at| at as i8 + 2).ok_or_else(|| usage(format!("unknown operation '{name}': use one of {}", known())))
}

fn name(names: &[&'static str], code: i8) -> &'static str {
    usize::try_from(code).ok().and_then(|code| names.get(code).copied()).unwrap_or("unknown")
}

pub(crate) fn run(arguments: &ClusterCommand<Command>) -> ExitCode {
    with_cluster(&arguments.connection, async |cluster| {
        match &arguments.command {
            Command::List { resource, user } => {
                arguments.output.print(&list(cluster, selection(resource, user.as_deref(), None)).await?)?
            }
            Command::Create { resource, user, operation, host, deny } => {
                let (kind, name) = resource
                    .named()
                    .ok_or_else(|| usage("no resource: add --topic, --group, --transactional-id or --cluster"))?;
                let rule = AclCreation::default()
                    .with_resource_type(kind)
                    .with_resource_name(text(name))
                    .with_resource_pattern_type(resource.pattern())
                    .with_principal(text(&principal(user)))
                    .with_host(text(host))
                    .with_permission_type(if *deny { DENY } else { ALLOW });
                let rule =
                    |operation: &String| Ok::<_, Failure>(rule.clone().with_operation(operation_code(operation)?));
                let rules = operation.iter().map(rule).collect::<Result<_, _>>()?;
                let request = CreateAclsRequest::default().with_creations(rules);
                for result in cluster.ask(Destination::Controller, |_| request).await?.results {
                    check(result.error_code, result.error_message.as_deref(), "could not create the rule")?;
                }
                let unused = resource_warnings(self::name(&RESOURCE_TYPES, kind), name, operation);
                for warning in warnings(name, resource.pattern(), user, host).into_iter().chain(unused) {
                    eprintln!("klamm: warning: {}", printable(warning));
                }
                let verb = if *deny { "may not" } else { "may" };
                let operations = operation.join(", ");
                let kind = self::name(&RESOURCE_TYPES, kind);
                let rest = if resource.prefix { "*" } else { "" };
                report_done(format_args!("{} {verb} {operations}: {kind} {name}{rest}", principal(user)));
            }
            Command::Delete { resource, user, host, confirmation } => {
                delete(cluster, resource, user.as_deref(), host.as_deref(), *confirmation).await?
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

/// The request for the rules that the options select.
fn selection(resource: &Resource, user: Option<&str>, host: Option<&str>) -> DescribeAclsRequest {
    let named = resource.named();
    DescribeAclsRequest::default()
        .with_resource_type_filter(named.map_or(ANY, |(kind, _)| kind))
        .with_resource_name_filter(named.map(|(_, name)| text(name)))
        .with_pattern_type_filter(if resource.prefix { PREFIXED } else { ANY })
        .with_principal_filter(user.map(|user| text(&principal(user))))
        .with_host_filter(host.map(text))
        .with_operation(ANY)
        .with_permission_type(ANY)
}

async fn list(cluster: &mut Cluster, request: DescribeAclsRequest) -> Result<Table, Failure> {
    let response = cluster.ask(Destination::Controller, |_| request).await?;
    check(response.error_code, response.error_message.as_deref(), "could not list rules")?;
    let mut table = Table::new(&["user", "host", "permission", "operation", "on", "name", "pattern"]);
    for found in response.resources {
        for rule in found.acls {
            table.row(cells![
                rule.principal.strip_prefix("User:").unwrap_or(&rule.principal),
                rule.host.to_string(),
                if rule.permission_type == DENY { "deny" } else { "allow" },
                name(&OPERATIONS, rule.operation),
                name(&RESOURCE_TYPES, found.resource_type),
                found.resource_name.to_string(),
                if found.pattern_type == PREFIXED { "prefix" } else { "literal" }
            ]);
        }
    }
    Ok(table)
}

async fn delete(
    cluster: &mut Cluster,
    resource: &Resource,
    user: Option<&str>,
    host: Option<&str>,
    confirmation: Confirmation,
) -> Result<(), Failure> {
    if resource.named().is_none() && user.is_none() && host.is_none() {
        return Err(usage("no rules selected: add --user, --host, --topic, --group, --transactional-id or --cluster"));
    }
    let selected = selection(resource, user, host);
    let rules = list(cluster, selected.clone()).await?;
    if rules.is_empty() {
        return Err(usage("no rule matches"));
    }
    if !confirmation.confirm(&rules.to_text(), "Delete these rules?")? {
        return Ok(());
    }
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(selected.resource_type_filter)
        .with_resource_name_filter(selected.resource_name_filter)
        .with_pattern_type_filter(selected.pattern_type_filter)
        .with_principal_filter(selected.principal_filter)
        .with_host_filter(selected.host_filter)
        .with_operation(selected.operation)
        .with_permission_type(selected.permission_type);
    let request = DeleteAclsRequest::default().with_filters(vec![filter]);
    let mut count = 0;
    for result in cluster.ask(Destination::Controller, |_| request).await?.filter_results {
        check(result.error_code, result.error_message.as_deref(), "could not delete rules")?;
        count += result.matching_acls.len();
        for rule in result.matching_acls {
            check(
                rule.error_code,
                rule.error_message.as_deref(),
                format!("could not delete a rule of {}", rule.principal.as_str()),
            )?;
        }
    }
    report_done(format_args!("deleted {}", counted(count, "rule")));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rule_that_no_request_needs_causes_a_warning() {
        let count = |kind, name, operation: &str| resource_warnings(kind, name, &[operation.to_owned()]).len();
        assert_eq!([count("topic", "a,b", "read"), count("topic", "a.+", "all"), count("group", "g", "WRITE")], [1; 3]);
        assert_eq!(
            [count("topic", "*", "read"), count("group", "a,b", "read"), count("cluster", CLUSTER, "alter")],
            [0; 3]
        );
    }

    #[test]
    fn a_rule_that_cannot_match_causes_a_warning() {
        for (name, pattern, user, host, expected) in [
            ("team-*", LITERAL, "a", "*", "'team-' with --prefix"),
            ("*", PREFIXED, "a", "*", "without --prefix"),
            ("t", LITERAL, "user:a", "*", "User:NAME"),
            ("t", LITERAL, "app-*", "*", "no wildcard"),
            ("t", LITERAL, "CN=a, OU=b", "*", "no blanks"),
            ("t", LITERAL, "a", "app.example.com", "host name"),
            ("t", LITERAL, "a", "::ffff:10.0.0.0/104", "range of IPv4"),
            ("t", LITERAL, "a", "0.0.0.0", "for all addresses"),
            ("t", LITERAL, "a,b", "*", "one user"),
            ("t", LITERAL, "", "*", "empty"),
            ("t", LITERAL, "/OU=b/CN=a", "*", "RFC2253"),
            ("t", LITERAL, "a", "::1", "0:0:0:0:0:0:0:1"),
        ] {
            assert!(warnings(name, pattern, user, host).concat().contains(expected), "{expected}");
        }
        assert!(warnings("*", LITERAL, "*", "10.0.0.1").is_empty());
        assert!(warnings("*", LITERAL, "*", "10.0.0.0/8").is_empty());
        assert!(warnings("team-", PREFIXED, r"CN=a,O=b\, Inc.", "0:0:0:0:0:0:0:1").is_empty());
    }
}
