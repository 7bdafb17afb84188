//! `klamm client`: its subcommands, and subscriptions to the metrics of clients (KIP-714).

use crate::client::Cluster;
use crate::client_metrics::{check_patterns, metric_names};
use crate::output::report_done;
use crate::settings::{ResourceType, send_changes, settings_of};
use crate::types::parse_duration;
use crate::types::text::compact_duration;
use crate::{ClusterCommand, Failure, usage, with_cluster};
use clap::Subcommand;
use std::process::ExitCode;
use std::time::Duration;

/// The name of a subscription unless the user chooses one.
const DEFAULT_NAME: &str = "klamm";

/// The subcommands of `klamm client`.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum Command {
    /// List the connected clients by address, client ID, user and software; only Klamm's brokers report them.
    #[command(visible_alias = "ls")]
    List,
    /// Ask clients to send their latency, errors, retries and time between polls.
    #[command(
        after_help = "The console shows the figures under Clients, and /metrics has them too. Clients that started
before the first subscription may not send metrics until you restart them.

Examples:
  klamm client subscribe
  klamm client subscribe billing --match 'client_id=billing-.*' --interval 5s"
    )]
    Subscribe {
        /// Name of the subscription; an existing one with this name is replaced.
        #[arg(default_value = DEFAULT_NAME)]
        name: String,
        /// Time between two reports of a client, from 100ms to 5min.
        #[arg(long, value_name = "TIME", default_value = "10s", value_parser = parse_interval)]
        interval: Duration,
        /// Ask only clients whose PROPERTY, such as client_id, client_software_name or client_source_address, matches this regular
        /// expression. If you repeat the option, a client must match every pattern; for alternatives, use | in one pattern.
        #[arg(long = "match", value_name = "PROPERTY=PATTERN")]
        patterns: Vec<String>,
    },
    /// Delete a subscription.
    Unsubscribe {
        /// Name of the subscription.
        #[arg(default_value = DEFAULT_NAME)]
        name: String,
    },
}

pub(crate) fn run(arguments: &ClusterCommand<Command>) -> ExitCode {
    with_cluster(&arguments.connection, async |cluster| {
        match &arguments.command {
            Command::List => return super::list::list(cluster, arguments.output).await,
            Command::Subscribe { name, interval, patterns } => subscribe(cluster, name, *interval, patterns).await?,
            Command::Unsubscribe { name } => unsubscribe(cluster, name).await?,
        }
        Ok(ExitCode::SUCCESS)
    })
}

fn parse_interval(text: &str) -> Result<Duration, &'static str> {
    let allowed = Duration::from_millis(100)..=Duration::from_secs(300);
    parse_duration(text).ok().filter(|time| allowed.contains(time)).ok_or("expected a time from 100ms to 5min")
}

async fn subscribe(cluster: &mut Cluster, name: &str, interval: Duration, patterns: &[String]) -> Result<(), Failure> {
    let patterns = patterns.join(",");
    check_patterns(&patterns).map_err(|error| usage(error.to_string()))?;
    let changes = [
        format!("metrics={}", metric_names().collect::<Vec<_>>().join(",")),
        format!("interval.ms={}", interval.as_millis()),
        format!("match={patterns}"),
    ];
    send_changes(cluster, ResourceType::ClientMetrics, name, &changes).await?;
    let clients = if patterns.is_empty() { "all clients" } else { "matching clients" };
    report_done(format_args!("subscribed {name}: {clients} report every {}", compact_duration(interval)));
    Ok(())
}

async fn unsubscribe(cluster: &mut Cluster, name: &str) -> Result<(), Failure> {
    let settings = settings_of(cluster, ResourceType::ClientMetrics, name).await?;
    let resets: Vec<String> =
        settings.iter().filter(|one| !one.is_default).map(|one| format!("{}=", one.name)).collect();
    if resets.is_empty() {
        return Err(usage(format!("there is no subscription '{name}'")));
    }
    send_changes(cluster, ResourceType::ClientMetrics, name, &resets).await?;
    report_done(format_args!("deleted subscription {name}"));
    Ok(())
}
