//! `klamm quota`: client quotas.

use crate::client::security::check_quota_name;
use crate::client::{Cluster, Destination, Error, Refused, check, text};
use crate::output::{Output, Table, cells, report_done};
use crate::{ClusterCommand, Failure, usage, with_cluster};
use clap::{Args, Subcommand};
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::{AlterClientQuotasRequest, DescribeClientQuotasRequest};
use klamm_config::{to_number, unit_hint, unknown_name};
use std::process::ExitCode;

/// Stands for all users, clients or addresses without quotas of their own.
const DEFAULT: &str = "<default>";

const NAMES: [&str; 5] = [
    "producer_byte_rate",
    "consumer_byte_rate",
    "request_percentage",
    "controller_mutation_rate",
    "connection_creation_rate",
];

/// The subcommands of `klamm quota`.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum Command {
    /// List all quotas.
    #[command(visible_alias = "ls")]
    List,
    /// Set or remove quotas of a user, client ID or IP address.
    #[command(
        after_help = "Quotas: producer_byte_rate, consumer_byte_rate, request_percentage, controller_mutation_rate,
connection_creation_rate (only with --ip).

Examples:
  klamm quota set --client-id reports consumer_byte_rate=10MB/s
  klamm quota set --user '<default>' request_percentage=50
  klamm quota set --client-id reports consumer_byte_rate="
    )]
    Set {
        #[command(flatten)]
        entity: QuotaEntity,
        /// Quotas to set; byte rates can have units, and NAME= removes a quota.
        #[arg(required = true, value_name = "NAME=NUMBER|NAME=")]
        quotas: Vec<String>,
    },
}

/// The entity that quotas apply to.
#[allow(rustdoc::invalid_html_tags, reason = "the comments are help texts")]
#[derive(Args, Clone, Debug)]
#[group(required = true, multiple = true)]
pub(crate) struct QuotaEntity {
    /// Apply to this user; '<default>' is for all users without quotas of their own.
    #[arg(long, value_name = "NAME")]
    user: Option<String>,
    /// Apply to clients with this client.id, or '<default>'.
    #[arg(long, value_name = "NAME")]
    client_id: Option<String>,
    /// Apply to connections from this IP address, or '<default>'.
    #[arg(long, value_name = "ADDRESS", conflicts_with_all = ["user", "client_id"])]
    ip: Option<String>,
}

pub(crate) fn run(arguments: &ClusterCommand<Command>) -> ExitCode {
    with_cluster(&arguments.connection, async |cluster| {
        match &arguments.command {
            Command::List => list(cluster, arguments.output).await?,
            Command::Set { entity, quotas } => set(cluster, entity, quotas).await?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

async fn list(cluster: &mut Cluster, output: Output) -> Result<(), Failure> {
    let response = cluster.ask(Destination::Controller, |_| DescribeClientQuotasRequest::default()).await?;
    check(response.error_code, response.error_message.as_deref(), "could not list quotas")?;
    let mut table = Table::new(&["user", "client id", "ip", "quota", "value"]);
    for entry in response.entries.unwrap_or_default() {
        let entity_name = |kind: &str| {
            let part = entry.entity.iter().find(|part| part.entity_type.as_str() == kind)?;
            Some(part.entity_name.as_ref().map_or(DEFAULT.to_owned(), |name| name.to_string()))
        };
        for value in &entry.values {
            let name = value.key.to_string();
            table.row(cells![entity_name("user"), entity_name("client-id"), entity_name("ip"), name, value.value]);
        }
    }
    output.print(&table)
}

async fn set(cluster: &mut Cluster, entity: &QuotaEntity, quotas: &[String]) -> Result<(), Failure> {
    let parts = [("user", &entity.user), ("client-id", &entity.client_id), ("ip", &entity.ip)];
    let parts = parts.into_iter().filter_map(|(kind, name)| Some((kind, name.as_deref()?)));
    let operation = |quota: &String| {
        let (name, value) = quota.split_once('=').ok_or_else(|| usage(format!("'{quota}': expected NAME=NUMBER")))?;
        let operation = OpData::default().with_key(text(name.trim()));
        if value.is_empty() {
            return Ok(operation.with_remove(true));
        }
        let number = to_number(name, value).unwrap_or_else(|| value.trim().to_owned());
        let hint =
            || suggestion(name).or_else(|| unit_hint(name, value)).unwrap_or_else(|| "expected NAME=NUMBER".into());
        let value = number.parse().map_err(|_| usage(format!("'{quota}': {}", hint())))?;
        Ok::<_, Failure>(operation.with_value(value))
    };
    let operations: Vec<OpData> = quotas.iter().map(operation).collect::<Result<_, _>>()?;
    // A quota that applies to nobody can still be removed.
    if operations.iter().any(|operation| !operation.remove) {
        for (kind, name) in parts.clone().filter(|(_, name)| *name != DEFAULT) {
            check_quota_name(kind, name, &format!("'{DEFAULT}'")).map_err(|unmatched| usage(unmatched.reason))?;
        }
    }
    let parts = parts.map(|(kind, name)| {
        EntityData::default().with_entity_type(text(kind)).with_entity_name((name != DEFAULT).then(|| text(name)))
    });
    let entry = EntryData::default().with_entity(parts.collect()).with_ops(operations);
    let request = AlterClientQuotasRequest::default().with_entries(vec![entry]);
    for entry in cluster.ask(Destination::Controller, |_| request).await?.entries {
        let hint = quotas.iter().find_map(|quota| suggestion(quota.split('=').next()?));
        check(entry.error_code, entry.error_message.as_deref(), "could not set quotas").map_err(
            |error| match error {
                Error::Refused(refused) if hint.is_some() => Refused { message: hint, ..refused }.into(),
                other => other,
            },
        )?;
    }
    report_done(format_args!("changed quotas: {}", quotas.join(", ")));
    Ok(())
}

fn suggestion(name: &str) -> Option<String> {
    (!NAMES.contains(&name.trim())).then(|| unknown_name("quota", name.trim(), NAMES.into_iter()))
}
