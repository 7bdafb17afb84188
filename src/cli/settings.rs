//! `klamm config show` and `klamm config set`: settings of topics, brokers and groups in a running cluster.

use super::connection::suggestions::similar_group;
use super::output::secrets::{HIDDEN, is_secret};
use super::output::{Output, Table, cells, report_done};
use super::topic::contract::Consent;
use super::{ConnectionOptions, Failure, printable, units, usage, with_cluster};
use crate::client::{Cluster, Destination, Error, Refused, check, text};
use crate::types::text::compact_duration;
use crate::wire::ErrorCode;
use clap::{Args, ValueEnum};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{DescribeConfigsRequest, IncrementalAlterConfigsRequest};
use klamm_config::{
    self as config, GROUP_SETTINGS, Kind, TOPIC_SETTINGS, broker_settings, to_number, unit_hint, unknown_name,
};
use std::collections::BTreeSet;
use std::process::ExitCode;
use std::time::Duration;

const SET: i8 = 0;
const DELETE: i8 = 1;
/// The source of a setting that was not set explicitly.
const SOURCE_DEFAULT: i8 = 5;

/// The group setting that turns delays on.
const DELIVERY_TIME_HEADER: &str = "share.delivery.time.header";
const SOURCE_TOPIC: &str = "topic";
const HINT_FOR_PARTITIONS: &str =
    "create a topic with --partitions and --replicas, or add partitions with `klamm topic add-partitions`";

/// Types of resources that have settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(super) enum ResourceType {
    #[value(alias = "topics")]
    Topic,
    #[value(alias = "brokers")]
    Broker,
    #[value(alias = "groups")]
    Group,
    #[value(name = "client-metrics")]
    ClientMetrics,
}

impl ResourceType {
    fn code(self) -> i8 {
        match self {
            ResourceType::Topic => 2,
            ResourceType::Broker => 4,
            ResourceType::ClientMetrics => 16,
            ResourceType::Group => 32,
        }
    }

    fn name(self) -> &'static str {
        match self {
            ResourceType::Topic => "topic",
            ResourceType::Broker => "broker",
            ResourceType::ClientMetrics => "client metrics",
            ResourceType::Group => "group",
        }
    }

    /// The settings that Klamm has.
    fn known(self) -> &'static [config::Setting] {
        match self {
            ResourceType::Topic => &TOPIC_SETTINGS,
            ResourceType::Broker => broker_settings(),
            ResourceType::Group => &GROUP_SETTINGS,
            ResourceType::ClientMetrics => &[],
        }
    }

    /// Suggests a setting if `name` is unknown but similar to one of Kafka's.
    fn suggestion(self, name: &str) -> Option<String> {
        if self == ResourceType::Topic && ["partitions", "replicas", "replication.factor"].contains(&name) {
            return Some(HINT_FOR_PARTITIONS.into());
        }
        let mut names: Vec<&str> = self.known().iter().map(|setting| setting.name).collect();
        if self == ResourceType::ClientMetrics {
            names = vec!["interval.ms", "match", "metrics"];
        }
        if names.contains(&name) || name.starts_with("listener.name.") {
            return None;
        }
        // The same setting by the broker's name, or in another unit.
        let in_ms = name.replace(".hours", ".ms").replace(".minutes", ".ms");
        match self.known().iter().find(|setting| setting.name == in_ms || setting.broker_name == Some(&in_ms)) {
            Some(meant) => Some(format!("unknown setting '{name}': did you mean '{}'?", meant.name)),
            None => Some(unknown_name("setting", name, names.into_iter())).filter(|message| message.ends_with('?')),
        }
    }

    /// Names the limit of a setting with 32 bits, if `value` exceeds it.
    fn limit_hint(self, name: &str, value: &str) -> Option<String> {
        let number: i64 = to_number(name, value).as_deref().unwrap_or(value).parse().ok()?;
        let is_int = self.known().iter().any(|setting| setting.name == name && setting.kind == Kind::Int);
        (is_int && number > i32::MAX.into()).then(|| format!("{name} is at most {}", i32::MAX))
    }

    /// Adds the likely mistake in `settings` to a broker's error. The broker decides, because it can have settings that Klamm lacks.
    pub(super) fn with_hint(self, error: Error, settings: &[String]) -> Error {
        let Error::Refused(refused) = &error else { return error };
        let mut pairs = settings.iter().filter_map(|setting| setting.split_once('='));
        let hint = pairs.find_map(|(name, value)| {
            let name = name.trim();
            self.suggestion(name).or_else(|| unit_hint(name, value)).or_else(|| self.limit_hint(name, value))
        });
        let is_invalid = [ErrorCode::InvalidConfig.code(), ErrorCode::InvalidRequest.code()].contains(&refused.code);
        let Some(hint) = hint.filter(|_| is_invalid) else { return error };
        let message = refused.message.as_deref().unwrap_or_default().trim_end_matches('.');
        // The broker's message names an unknown setting already.
        let hint = hint.split_once("': ").map_or(hint.as_str(), |(_, question)| question);
        Refused { message: Some(format!("{message}; {hint}")), ..refused.clone() }.into()
    }

    /// Where to send requests for a resource: to the broker itself for its own settings, to the controller for everything else.
    fn destination(self, name: &str) -> Result<Destination<'static>, Failure> {
        match self {
            ResourceType::Broker if !name.is_empty() => name
                .parse()
                .map(Destination::Broker)
                .map_err(|_| usage(format!("'{name}': expected the ID of a broker"))),
            ResourceType::Topic | ResourceType::Broker | ResourceType::ClientMetrics | ResourceType::Group => {
                Ok(Destination::Controller)
            }
        }
    }
}

/// The `retention.ms` of a topic; `None` if it is unlimited.
pub(super) async fn retention(cluster: &mut Cluster, topic: &str) -> Option<Duration> {
    cluster.admin().topic_setting(topic, "retention.ms").await?.parse().ok().map(Duration::from_millis)
}

/// Arguments of `klamm config show`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Example:\n  klamm config show topic orders --all")]
pub(super) struct Show {
    /// Type of the resource.
    #[arg(value_name = "TYPE")]
    resource_type: ResourceType,
    /// Name of the resource, or ID of the broker; omit the ID to show the defaults for all brokers.
    #[arg(default_value = "", hide_default_value = true)]
    name: String,
    /// Include settings with default values.
    #[arg(short, long)]
    all: bool,
    #[command(flatten)]
    connection: ConnectionOptions,
    #[command(flatten)]
    output: Output,
}

/// Arguments of `klamm config set`.
#[derive(Args, Clone, Debug)]
#[command(after_help = "Example:\n  klamm config set topic orders retention.ms=1d")]
pub(super) struct Set {
    /// Type of the resource.
    #[arg(value_name = "TYPE")]
    resource_type: ResourceType,
    /// Name of the resource, or ID of the broker; "" sets the defaults for all brokers.
    name: String,
    /// Settings to change; times and sizes can have units, and NAME= restores the default.
    #[arg(required = true, value_name = "NAME=VALUE|NAME=")]
    changes: Vec<String>,
    #[command(flatten)]
    consent: Consent,
    #[command(flatten)]
    connection: ConnectionOptions,
    // Accepted like in `topic alter`, so that a script can pass the same options to all commands.
    #[command(flatten)]
    _output: Output,
}

/// A setting with its current value.
pub(super) struct Setting {
    pub(super) name: String,
    value: Option<String>,
    source: &'static str,
    pub(super) is_default: bool,
}

impl Setting {
    /// `NAME=VALUE`, if it is set for the topic itself.
    pub(super) fn topic_override(&self) -> Option<String> {
        let value = self.value.as_ref().filter(|_| self.source == SOURCE_TOPIC)?;
        Some(format!("{}={value}", self.name))
    }
}

pub(super) fn show(arguments: &Show) -> ExitCode {
    with_cluster(&arguments.connection, async |cluster| {
        let settings = settings_of(cluster, arguments.resource_type, &arguments.name).await?;
        arguments.output.print(&table(settings, arguments.all))?;
        suggest_group(cluster, arguments.resource_type, &arguments.name).await;
        Ok(ExitCode::SUCCESS)
    })
}

/// A group may have settings before it exists, so a mistyped name is no error.
async fn suggest_group(cluster: &Cluster, resource_type: ResourceType, name: &str) {
    if resource_type == ResourceType::Group
        && let Some(similar) = similar_group(cluster, name).await
    {
        eprintln!("klamm: group {} does not exist yet; {similar}", printable(name));
    }
}

/// A table of settings. Those with default values are included only if `all` is set.
pub(super) fn table(settings: Vec<Setting>, all: bool) -> Table {
    let mut table = Table::new(&["setting", "value", "source"]);
    for setting in settings.into_iter().filter(|setting| all || !setting.is_default) {
        table.row(cells![setting.name, setting.value, setting.source]);
    }
    table
}

pub(super) async fn settings_of(
    cluster: &mut Cluster,
    resource_type: ResourceType,
    name: &str,
) -> Result<Vec<Setting>, Failure> {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(resource_type.code())
        .with_resource_name(text(name))
        .with_configuration_keys(None);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]);
    let response = cluster.ask(resource_type.destination(name)?, |_| request).await?;
    let mut settings = Vec::new();
    for result in response.results {
        check(result.error_code, result.error_message.as_deref(), format!("{} {name}", resource_type.name()))?;
        settings.extend(result.configs.into_iter().map(|config| Setting {
            name: config.name.to_string(),
            value: if config.is_sensitive {
                Some(HIDDEN.into())
            } else {
                // Apache Kafka returns URLs with their passwords.
                config.value.map(|value| crate::types::text::without_login(&config.name, &value))
            },
            source: source(config.config_source),
            is_default: config.config_source == SOURCE_DEFAULT,
        }));
    }
    settings.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(settings)
}

fn source(code: i8) -> &'static str {
    match code {
        1 => SOURCE_TOPIC,
        2 => "broker, at run time",
        3 => "all brokers, at run time",
        4 => "broker's file",
        SOURCE_DEFAULT => "default",
        6 => "logger",
        7 => "client metrics",
        8 => "group",
        _ => "unknown",
    }
}

pub(super) fn set(arguments: &Set) -> ExitCode {
    with_cluster(&arguments.connection, async |cluster| {
        let is_topic = arguments.resource_type == ResourceType::Topic;
        if is_topic && !arguments.consent.to_alter(cluster, &arguments.name, &arguments.changes).await? {
            return Ok(ExitCode::SUCCESS);
        }
        alter(cluster, arguments.resource_type, &arguments.name, &arguments.changes).await?;
        suggest_group(cluster, arguments.resource_type, &arguments.name).await;
        let mut changes = arguments.changes.iter().filter_map(|change| change.split_once('='));
        if changes.any(|(name, value)| name.trim() == DELIVERY_TIME_HEADER && !value.is_empty()) {
            report_retention(cluster, &arguments.name).await;
        }
        Ok(ExitCode::SUCCESS)
    })
}

/// Changes settings. Each is `NAME=VALUE`, or `NAME=` to restore the default.
pub(super) async fn alter(
    cluster: &mut Cluster,
    resource_type: ResourceType,
    name: &str,
    settings: &[String],
) -> Result<(), Failure> {
    send_changes(cluster, resource_type, name, settings).await?;
    let mut changes = Vec::new();
    for (setting, value) in settings.iter().filter_map(|setting| setting.split_once('=')) {
        // Brokers accept unknown settings, for plugins.
        if let Some(suggestion) = resource_type
            .suggestion(setting.trim())
            .filter(|_| resource_type == ResourceType::Broker && !value.is_empty())
        {
            eprintln!("klamm: the cluster has stored the {}", printable(suggestion));
        }
        let known = klamm_config::GROUP_SETTINGS
            .iter()
            .find(|known| resource_type == ResourceType::Group && known.name == setting.trim());
        if let Some(known) =
            known.filter(|known| known.disposition == klamm_config::Disposition::Ignored && !value.is_empty())
        {
            eprintln!("klamm: {} has no effect in Klamm. {}", known.name, known.documentation);
        }
        changes.push(match value {
            "" => format!("{setting} has its default"),
            _ if is_secret(setting) => format!("{setting}={HIDDEN}"),
            _ => format!(
                "{setting}={}",
                to_number(setting, value).map_or(value.to_owned(), |number| format!("{number} ({value})"))
            ),
        });
    }
    let resource = if name.is_empty() { "all brokers".to_owned() } else { format!("{} {name}", resource_type.name()) };
    report_done(format_args!("changed {resource}: {}", changes.join(", ")));
    Ok(())
}

/// Like [`alter`], but prints nothing.
pub(super) async fn send_changes(
    cluster: &mut Cluster,
    resource_type: ResourceType,
    name: &str,
    settings: &[String],
) -> Result<(), Failure> {
    let config = |setting: &String| {
        let setting = units::without_unit(setting);
        let (name, value) = setting
            .split_once('=')
            .ok_or_else(|| usage(format!("'{setting}': expected NAME=VALUE, or NAME= for the default")))?;
        let (operation, value) = if value.is_empty() { (DELETE, None) } else { (SET, Some(text(value))) };
        let config = AlterableConfig::default().with_name(text(name.trim())).with_value(value);
        Ok::<_, Failure>(config.with_config_operation(operation))
    };
    let resource = AlterConfigsResource::default()
        .with_resource_type(resource_type.code())
        .with_resource_name(text(name))
        .with_configs(settings.iter().map(config).collect::<Result<_, _>>()?);
    check_resets(cluster, resource_type, name, settings).await?;
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    for result in cluster.ask(resource_type.destination(name)?, |_| request).await?.responses {
        let checked =
            check(result.error_code, result.error_message.as_deref(), format!("{} {name}", resource_type.name()));
        checked.map_err(|error| resource_type.with_hint(error, settings))?;
    }
    Ok(())
}

/// Rejects `NAME=` for a misspelled name, which brokers accept without effect. A name is valid if the cluster lists it.
async fn check_resets(
    cluster: &mut Cluster,
    resource_type: ResourceType,
    name: &str,
    settings: &[String],
) -> Result<(), Failure> {
    // Brokers can have any setting, for plugins.
    if resource_type == ResourceType::Broker {
        return Ok(());
    }
    for reset in settings.iter().filter_map(|setting| setting.split_once('=')).filter(|(_, value)| value.is_empty()) {
        if let Some(suggestion) = resource_type.suggestion(reset.0.trim())
            && let Ok(listed) = settings_of(cluster, resource_type, name).await
            && listed.iter().all(|setting| setting.name != reset.0.trim())
        {
            check(ErrorCode::InvalidConfig.code(), Some(&suggestion), format!("{} {name}", resource_type.name()))?;
        }
    }
    Ok(())
}

/// Names the longest possible delay in each topic of a group.
async fn report_retention(cluster: &mut Cluster, group: &str) {
    const CONSEQUENCE: &str = "records that are delayed for longer are deleted before their delivery";
    let positions = cluster.admin().share_positions(group).await.unwrap_or_default();
    let topics: BTreeSet<String> = positions.keys().map(|partition| partition.topic.to_string()).collect();
    if topics.is_empty() {
        eprintln!("klamm: check retention.ms of the topics that group {} will read: {CONSEQUENCE}", printable(group));
    }
    for topic in topics {
        if let Some(time) = retention(cluster, &topic).await {
            eprintln!("klamm: topic {topic} keeps records for {}: {CONSEQUENCE}", compact_duration(time));
        }
    }
}
