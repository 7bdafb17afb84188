//! `klamm migrate check`: reads a running cluster, and says whether it can move to Klamm node by node.
//!
//! Invariant: it changes nothing, and fails if it may not read something that could block the move.

use super::nodes::{TOPIC, partition_states};
use crate::client::{Cluster, Destination, check, text};
use crate::kraft::migration::readiness::{Effect, Finding, Replicas, Report};
use crate::output::{Output, Table, cells};
use crate::{ClusterCommand, FAILED, Failure, with_cluster};
use clap::Subcommand;
use kafka_protocol::messages::DescribeConfigsRequest;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResourceResult;
use std::process::ExitCode;

/// `ConfigResource.Type`.
const BROKER: i8 = 4;
/// `DescribeConfigsResponse.ConfigSource`.
const TOPIC_OVERRIDE: i8 = 1;
const DEFAULT: i8 = 5;
const TOPICS_PER_REQUEST: usize = 500;

/// The subcommands of `klamm migrate`.
#[derive(Subcommand, Clone, Debug)]
pub(crate) enum Command {
    /// Say whether a running cluster of Apache Kafka can move to Klamm node by node; exit with 1 if not yet.
    Check,
}

pub(crate) fn run(arguments: &ClusterCommand<Command>) -> ExitCode {
    with_cluster(&arguments.connection, async |cluster| match arguments.command {
        Command::Check => print(&read(cluster).await?.findings(), arguments.output),
    })
}

async fn read(cluster: &mut Cluster) -> Result<Report, Failure> {
    let finalized = super::api_versions(cluster).await?.finalized_features;
    let features = finalized.iter().map(|feature| (feature.name.to_string(), feature.max_version_level)).collect();
    let mut report = Report { features, ..Report::default() };
    let found = cluster.metadata(None).await?;
    for id in found.brokers.iter().map(|broker| broker.node_id.0) {
        let settings = describe(cluster, Destination::Broker(id), BROKER, &[id.to_string()]).await?;
        let set = settings.into_iter().flatten().filter(|setting| setting.config_source != DEFAULT);
        let set = set.map(|setting| (setting.name.to_string(), setting.value.map(|value| value.to_string())));
        report.brokers.insert(id, set.collect());
    }
    let partitions = partition_states(found.topics);
    let mut topics: Vec<String> = partitions.keys().map(|(topic, _)| topic.clone()).collect();
    topics.dedup();
    for names in topics.chunks(TOPICS_PER_REQUEST) {
        for (topic, settings) in names.iter().zip(describe(cluster, Destination::AnyBroker, TOPIC, names).await?) {
            let required = settings.iter().find(|setting| setting.name.as_str() == "min.insync.replicas");
            let required = required.and_then(|setting| setting.value.as_ref()?.parse().ok()).unwrap_or(1);
            for ((_, index), state) in partitions.range((topic.clone(), 0)..=(topic.clone(), i32::MAX)) {
                let (count, in_sync) = (state.replicas.len(), if state.leader < 0 { 0 } else { state.isr.len() });
                report.partitions.push(Replicas { name: format!("{topic}-{index}"), count, in_sync, required });
            }
            let overrides = settings.into_iter().filter(|setting| setting.config_source == TOPIC_OVERRIDE);
            let overrides =
                overrides.filter_map(|setting| Some((setting.name.to_string(), setting.value?.to_string())));
            report.topics.insert(topic.clone(), overrides.collect());
        }
    }
    Ok(report)
}

/// The settings of brokers or topics, in the order of their names.
async fn describe(
    cluster: &mut Cluster,
    destination: Destination<'_>,
    kind: i8,
    names: &[String],
) -> Result<Vec<Vec<DescribeConfigsResourceResult>>, Failure> {
    let resource = DescribeConfigsResource::default().with_resource_type(kind).with_configuration_keys(None);
    let resources = names.iter().map(|name| resource.clone().with_resource_name(text(name))).collect();
    let mut results =
        cluster.ask(destination, |_| DescribeConfigsRequest::default().with_resources(resources)).await?.results;
    results.sort_by(|one, other| one.resource_name.as_str().cmp(other.resource_name.as_str()));
    let noun = if kind == TOPIC { "topic" } else { "broker" };
    let settings = results.into_iter().map(|result| {
        let what = format!("could not read the settings of {noun} {}", result.resource_name);
        check(result.error_code, result.error_message.as_deref(), what).map(|()| result.configs)
    });
    Ok(settings.collect::<Result<_, _>>()?)
}

fn print(findings: &[Finding], output: Output) -> Result<ExitCode, Failure> {
    let word = |effect| match effect {
        Effect::Blocks => "blocks",
        Effect::First => "first",
        Effect::Warning => "warning",
    };
    let gravest = findings.first().map(|finding| finding.effect);
    let verdict = match gravest {
        Some(Effect::Blocks) => "the cluster cannot move node by node; to copy it instead, see `klamm mirror check`",
        Some(Effect::First) => "the cluster can move node by node after the steps marked `first`",
        Some(Effect::Warning) | None => "the cluster can move node by node",
    };
    if output.is_for_people() {
        for Finding { effect, what, advice } in findings {
            println!("{}: {}\n  {advice}", word(*effect), crate::printable(what));
        }
        println!("{verdict}");
    } else {
        let mut table = Table::new(&["effect", "finding", "advice"]);
        for Finding { effect, what, advice } in findings {
            table.row(cells![word(*effect), what.clone(), advice.clone()]);
        }
        output.print(&table)?;
        eprintln!("{verdict}");
    }
    Ok(if gravest.is_some_and(|effect| effect != Effect::Warning) { ExitCode::from(FAILED) } else { ExitCode::SUCCESS })
}
