//! DescribeConfigs (key 32), versions 1–4.
//!
//! Returns the configuration of topics, groups, this broker, all brokers and client metrics subscriptions, with sources and, on request,
//! synonyms and documentation; also the levels of loggers.
//!
//! Invariant: a response has one description of each existing topic that the request names, and at most [`OTHER_BYTES_MAX`] of others. Every
//! name has the settings of a group, so the metadata does not limit these.
//!
//! Source: `ConfigHelper.describeConfigs`.

use super::alter_configs::{BROKER, BROKER_LOGGER, CLIENT_METRICS, GROUP, TOPIC};
use super::loggers;
use crate::api::errors::{CLUSTER_AUTHORIZATION_FAILED, GROUP_AUTHORIZATION_FAILED, TOPIC_AUTHORIZATION_FAILED};
use crate::api::names::limit_repeats;
use crate::api::{Call, NodeContext};
use crate::config::{
    ConfigEntry, broker_entries, client_metrics_entries, default_broker_entries, group_entries, listener_entries,
    wanted_topic_entries,
};
use crate::context::{NotThisBroker, this_broker};
use crate::runtime::logging::warn;
use crate::security::{Operation, Resource};
use crate::types::TopicName;
use crate::wire::ErrorCode;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use kafka_protocol::protocol::StrBytes;
use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};

/// The source of a logger's level (`DescribeConfigsResponse.ConfigSource`).
const DYNAMIC_BROKER_LOGGER: i8 = 6;
/// The memory for the descriptions in a response, apart from the first one of each topic. The last description may exceed it.
const OTHER_BYTES_MAX: usize = 128 << 20;
const TOO_LARGE: &str = "The response is too large. Describe fewer resources in one request.";

pub(crate) fn handle(
    context: &NodeContext,
    call: &Call<'_>,
    request: DescribeConfigsRequest,
) -> DescribeConfigsResponse {
    let resources = limit_repeats(request.resources.iter().collect(), |resource| {
        // A broker's id can have leading zeros.
        let name = resource.resource_name.as_str();
        let name = if resource.resource_type == BROKER { name.trim_start_matches(['0', '+']) } else { name };
        Some((resource.resource_type, name.to_owned()))
    });
    let mut topics = HashSet::new();
    let mut other_bytes = 0;
    let mut refused = 0;
    let mut results = Vec::with_capacity(resources.len());
    for resource in resources {
        let result = if resource.resource_type == TOPIC && topics.insert(resource.resource_name.as_str()) {
            describe(context, call, resource, &request)
        } else if other_bytes < OTHER_BYTES_MAX {
            let result = describe(context, call, resource, &request);
            other_bytes += result.configs.iter().map(memory_bytes).sum::<usize>();
            result
        } else {
            refused += 1;
            failure(ErrorCode::PolicyViolation, StrBytes::from_static_str(TOO_LARGE))
        };
        results
            .push(result.with_resource_type(resource.resource_type).with_resource_name(resource.resource_name.clone()));
    }
    if refused > 0 {
        warn!(
            count = refused, client_id = call.client_id, peer = %call.client.peer,
            "refused to describe the settings of some resources, because the response is too large"
        );
    }
    DescribeConfigsResponse::default().with_results(results)
}

fn describe(
    context: &NodeContext,
    call: &Call<'_>,
    resource: &DescribeConfigsResource,
    request: &DescribeConfigsRequest,
) -> DescribeConfigsResult {
    // An empty list selects all settings, like null.
    let keys = resource.configuration_keys.as_ref().filter(|keys| !keys.is_empty());
    let is_wanted = |name: &str| keys.is_none_or(|keys| keys.iter().any(|key| key.as_str() == name));
    let configs: Result<Vec<_>, _> = match resource.resource_type {
        BROKER_LOGGER => levels(context, call, resource)
            .map(|levels| levels.into_iter().filter(|(name, _)| is_wanted(name)).map(level).collect()),
        _ => entries(context, call, resource, is_wanted).map(|entries| {
            let entries = entries.into_iter().filter(|entry| is_wanted(&entry.full_name()));
            entries.map(|entry| described(entry, request)).collect()
        }),
    };
    match configs {
        Ok(mut configs) => {
            configs.shrink_to_fit();
            // Without an error, Kafka's message is empty, not null.
            DescribeConfigsResult::default().with_error_message(Some(StrBytes::default())).with_configs(configs)
        }
        Err((code, message)) => failure(code, StrBytes::from_string(message)),
    }
}

fn failure(code: ErrorCode, message: StrBytes) -> DescribeConfigsResult {
    DescribeConfigsResult::default().with_error_code(code.code()).with_error_message(Some(message))
}

/// The size of a setting's structs and texts.
fn memory_bytes(config: &DescribeConfigsResourceResult) -> usize {
    let length = |text: &Option<StrBytes>| text.as_deref().map_or(0, str::len);
    let synonyms = config.synonyms.iter().map(|one| size_of_val(one) + one.name.len() + length(&one.value));
    let texts = config.name.len() + length(&config.value) + length(&config.documentation);
    size_of_val(config) + texts + synonyms.sum::<usize>()
}

fn levels(
    context: &NodeContext,
    call: &Call<'_>,
    resource: &DescribeConfigsResource,
) -> Result<Vec<(&'static str, String)>, (ErrorCode, String)> {
    call.authorize(Operation::DescribeConfigs, Resource::Cluster).map_err(coded)?;
    loggers::levels(context, &resource.resource_name)
}

fn level((logger, level): (&'static str, String)) -> DescribeConfigsResourceResult {
    DescribeConfigsResourceResult::default()
        .with_name(StrBytes::from_static_str(logger))
        .with_value(Some(StrBytes::from_string(level)))
        .with_config_source(DYNAMIC_BROKER_LOGGER)
        .with_documentation(None)
}

/// May leave out those that are not wanted.
fn entries(
    context: &NodeContext,
    call: &Call<'_>,
    resource: &DescribeConfigsResource,
    is_wanted: impl Fn(&str) -> bool,
) -> Result<Vec<ConfigEntry>, (ErrorCode, String)> {
    let name = resource.resource_name.as_str();
    let allowed = |resource| call.authorize(Operation::DescribeConfigs, resource).is_ok();
    match resource.resource_type {
        TOPIC if !allowed(Resource::Topic(name)) => Err(coded(ErrorCode::TopicAuthorizationFailed)),
        TOPIC => match context.image().topic(name) {
            Some(topic) => Ok(wanted_topic_entries(&topic.configs, &context.settings(), is_wanted)),
            None => match TopicName::new(name) {
                // Kafka's message is empty.
                Ok(_) => Err((ErrorCode::UnknownTopicOrPartition, String::new())),
                Err(e) => Err((ErrorCode::InvalidTopicException, e.to_string())),
            },
        },
        GROUP if !allowed(Resource::Group(name)) => Err(coded(ErrorCode::GroupAuthorizationFailed)),
        GROUP if name.is_empty() => Err((ErrorCode::InvalidRequest, "Group name must not be empty".into())),
        GROUP => {
            let image = context.image();
            Ok(group_entries(image.group_configs.get(name).unwrap_or(&BTreeMap::new()), &context.settings()))
        }
        _ if !allowed(Resource::Cluster) => Err(coded(ErrorCode::ClusterAuthorizationFailed)),
        // The empty name stands for the dynamic configuration of all brokers.
        BROKER if name.is_empty() => Ok(default_broker_entries(&context.settings())),
        BROKER => match this_broker(context, name) {
            Ok(_) => {
                let settings = context.settings();
                Ok(broker_entries(&settings).into_iter().chain(listener_entries(&settings)).collect())
            }
            Err(reason) => {
                let local = context.config.node_id;
                let text = match reason {
                    NotThisBroker::Other => {
                        format!("Unexpected broker id, expected {local} or empty string, but received {name}")
                    }
                    NotThisBroker::NoNumber => format!("Broker id must be an integer, but it is: {name}"),
                };
                Err((ErrorCode::InvalidRequest, text))
            }
        },
        CLIENT_METRICS if name.is_empty() => {
            Err((ErrorCode::InvalidRequest, "Client metrics subscription name must not be empty".into()))
        }
        CLIENT_METRICS => {
            let image = context.image();
            Ok(client_metrics_entries(image.client_metrics.get(name).unwrap_or(&BTreeMap::new())))
        }
        other => Err((ErrorCode::InvalidRequest, format!("Unsupported resource type: {other}"))),
    }
}

fn coded(code: ErrorCode) -> (ErrorCode, String) {
    let text = match code {
        ErrorCode::TopicAuthorizationFailed => TOPIC_AUTHORIZATION_FAILED,
        ErrorCode::GroupAuthorizationFailed => GROUP_AUTHORIZATION_FAILED,
        _ => CLUSTER_AUTHORIZATION_FAILED,
    };
    (code, text.into())
}

fn described(entry: ConfigEntry, request: &DescribeConfigsRequest) -> DescribeConfigsResourceResult {
    let synonyms = if request.include_synonyms { &entry.synonyms[..] } else { &[] };
    let synonyms = synonyms.iter().map(|synonym| {
        DescribeConfigsSynonym::default()
            .with_name(StrBytes::from_string(format!("{}{}", entry.scope, synonym.name)))
            .with_value(synonym.value.clone().map(StrBytes::from_string))
            .with_source(synonym.source.code())
    });
    let documentation = request.include_documentation.then(|| StrBytes::from_static_str(entry.documentation));
    let name = match entry.full_name() {
        Cow::Borrowed(name) => StrBytes::from_static_str(name),
        Cow::Owned(name) => StrBytes::from_string(name),
    };
    DescribeConfigsResourceResult::default()
        .with_name(name)
        .with_synonyms(synonyms.collect())
        .with_value(entry.value.map(StrBytes::from_string))
        .with_read_only(entry.read_only)
        .with_config_source(entry.source.code())
        .with_is_sensitive(entry.sensitive)
        .with_config_type(entry.kind.code())
        .with_documentation(documentation)
}
