//! `klamm acl`: access rules.

use crate::client::security::{CLUSTER_NAME, acl_creation, acl_host, acl_principal, applicable_acl};
use crate::client::{Cluster, Destination, check, text};
use crate::metadata::{Acl, Operation, PatternType, Permission, ResourceType};
use crate::output::{Table, cells, report_done};
use crate::types::text::counted;
use crate::{ClusterCommand, Confirmation, Failure, usage, with_cluster};
use clap::{Args, Subcommand};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{CreateAclsRequest, DeleteAclsRequest, DescribeAclsRequest};
use std::process::ExitCode;

/// Codes of the protocol. `ANY` is a filter that matches every value.
const ANY: i8 = 1;
const PREFIXED: i8 = 4;
const DENY: i8 = 2;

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
alter-configs, idempotent-write, all.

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
#[derive(Args, Clone, Debug, Default)]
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
    fn named(&self) -> Option<(ResourceType, &str)> {
        let names = [
            (ResourceType::Topic, &self.topic),
            (ResourceType::Group, &self.group),
            (ResourceType::TransactionalId, &self.transactional_id),
        ];
        let named = names.into_iter().find_map(|(kind, name)| Some((kind, name.as_deref()?)));
        if self.cluster { Some((ResourceType::Cluster, CLUSTER_NAME)) } else { named }
    }

    fn pattern(&self) -> PatternType {
        if self.prefix { PatternType::Prefixed } else { PatternType::Literal }
    }
}

/// Accepts `describe-configs`, `DESCRIBE_CONFIGS` and `DescribeConfigs`. The operations on tokens need resources without an option here.
fn parse_operation(typed: &str) -> Result<Operation, Failure> {
    let known = &OPERATIONS[Operation::All as usize..=Operation::IdempotentWrite as usize];
    let letters = |name: &str| name.trim().to_ascii_lowercase().replace(['_', '-'], "");
    let found = Operation::ALL.iter().zip(known).find(|(_, name)| letters(name) == letters(typed));
    let unknown = || usage(format!("unknown operation '{}': use one of {}", typed.trim(), known.join(", ")));
    found.map(|(operation, _)| *operation).ok_or_else(unknown)
}

/// The request for an ACL, in the form that applies.
fn creation(acl: Acl) -> Result<AclCreation, Failure> {
    let acl = applicable_acl(acl).map_err(|unmatched| usage(unmatched.reason))?;
    Ok(acl_creation(&acl))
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
                let rule = |operation: &String| {
                    creation(Acl {
                        resource_type: kind,
                        resource_name: name.to_owned(),
                        pattern_type: resource.pattern(),
                        principal: user.clone(),
                        host: host.clone(),
                        operation: parse_operation(operation)?,
                        permission: if *deny { Permission::Deny } else { Permission::Allow },
                    })
                };
                let rules = operation.iter().map(rule).collect::<Result<_, _>>()?;
                let request = CreateAclsRequest::default().with_creations(rules);
                for result in cluster.ask(Destination::Controller, |_| request).await?.results {
                    check(result.error_code, result.error_message.as_deref(), "could not create the rule")?;
                }
                let verb = if *deny { "may not" } else { "may" };
                let operations = operation.join(", ");
                let kind = self::name(&RESOURCE_TYPES, kind.code());
                let rest = if resource.prefix { "*" } else { "" };
                report_done(format_args!("{} {verb} {operations}: {kind} {name}{rest}", acl_principal(user)));
            }
            Command::Delete { resource, user, host, confirmation } => {
                delete(cluster, resource, user.as_deref(), host.as_deref(), *confirmation).await?
            }
        }
        Ok(ExitCode::SUCCESS)
    })
}

/// Whether a rule names this user. It is false if the rules cannot be listed, as in a cluster without an authorizer.
pub(super) async fn has_rules(cluster: &mut Cluster, user: &str) -> bool {
    list(cluster, selection(&Resource::default(), Some(user), None)).await.is_ok_and(|rules| !rules.is_empty())
}

/// The request for the rules that the options select.
fn selection(resource: &Resource, user: Option<&str>, host: Option<&str>) -> DescribeAclsRequest {
    let named = resource.named();
    DescribeAclsRequest::default()
        .with_resource_type_filter(named.map_or(ANY, |(kind, _)| kind.code()))
        .with_resource_name_filter(named.map(|(_, name)| text(name)))
        .with_pattern_type_filter(if resource.prefix { PREFIXED } else { ANY })
        .with_principal_filter(user.map(|user| text(&acl_principal(user))))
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
    let mut selected = selection(resource, user, host);
    let mut rules = list(cluster, selected.clone()).await?;
    // Other tools store an address as it was typed, and `create` in the form that applies.
    if rules.is_empty() && host.is_some() {
        selected = selection(resource, user, host.map(acl_host).as_deref());
        rules = list(cluster, selected.clone()).await?;
    }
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
