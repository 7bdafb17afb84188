//! AlterConfigs (key 33), versions 0–2, and IncrementalAlterConfigs (key 44), versions 0–1 (KIP-339).
//!
//! Change the configuration of topics, of this broker, of all brokers, of groups (KIP-848) and of client metrics subscriptions (KIP-714,
//! KIP-1000). All changes of a resource are applied, or none of them. AlterConfigs replaces the whole configuration of a resource;
//! IncrementalAlterConfigs changes single settings, and also the levels of loggers. Changes are in effect when the broker responds.
//!
//! Source: `ControllerApis.handleIncrementalAlterConfigs`, `ConfigAdminManager`.

use super::{listener_stores, loggers};
use crate::api::errors::{
    ApiError, CLUSTER_AUTHORIZATION_FAILED, GROUP_AUTHORIZATION_FAILED, TOPIC_AUTHORIZATION_FAILED, controller_error,
    topic_error,
};
use crate::api::response::AnyResponse;
use crate::api::share::check_dead_letter_topic;
use crate::api::{Call, Handlers, NodeContext};
use crate::config::{Disposition, GROUP_SETTINGS};
use crate::context::{NotThisBroker, this_broker};
use crate::kraft::controller::{self, ConfigChanges, ConfigOperation, ConfiguredResource, Mode, OtherOverrides};
use crate::metadata::ClusterImage;
use crate::metadata::is_note_resource;
use crate::metadata::records::NoOpRecord;
use crate::runtime::logging::info;
use crate::security::{Operation, Resource};
use crate::types::BrokerId;
use crate::wire::{self, ApiKey, ErrorCode};
use kafka_protocol::messages::alter_configs_response::AlterConfigsResourceResponse as FullResult;
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse as IncrementalResult;
use kafka_protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use kafka_protocol::protocol::StrBytes;
use std::collections::HashMap;

pub(super) const TOPIC: i8 = 2;
pub(crate) const BROKER: i8 = 4;
pub(crate) const BROKER_LOGGER: i8 = 8;
pub(super) const CLIENT_METRICS: i8 = 16;
pub(crate) const GROUP: i8 = 32;

/// The part of a user name or client id that is stored with a change.
const AUTHOR_CHARS_MAX: usize = 200;

const SET: i8 = 0;
const DELETE: i8 = 1;
const APPEND: i8 = 2;
const SUBTRACT: i8 = 3;

/// The type and name of a resource.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Named {
    kind: i8,
    name: StrBytes,
}

/// The changes of a resource, by the names of the settings.
type Operations = Vec<(String, ConfigOperation)>;

type Changes = Vec<(Named, Result<Operations, ApiError>)>;

type Outcome = Result<(), ApiError>;

pub(crate) async fn handle_full(
    handlers: &Handlers,
    call: &Call<'_>,
    request: AlterConfigsRequest,
) -> AlterConfigsResponse {
    let mode = mode(request.validate_only);
    let outcomes = alter(handlers, call, full_changes(request), OtherOverrides::Remove, mode).await;
    let results = outcomes.into_iter().map(|(named, outcome)| {
        let (code, message) = coded(outcome);
        FullResult::default()
            .with_resource_type(named.kind)
            .with_resource_name(named.name)
            .with_error_code(code)
            .with_error_message(message)
    });
    AlterConfigsResponse::default().with_responses(results.collect())
}

pub(crate) async fn handle_incremental(
    handlers: &Handlers,
    call: &Call<'_>,
    request: IncrementalAlterConfigsRequest,
) -> IncrementalAlterConfigsResponse {
    let mode = mode(request.validate_only);
    let outcomes = alter(handlers, call, incremental_changes(request), OtherOverrides::Keep, mode).await;
    let results = outcomes.into_iter().map(|(named, outcome)| {
        let (code, message) = coded(outcome);
        IncrementalResult::default()
            .with_resource_type(named.kind)
            .with_resource_name(named.name)
            .with_error_code(code)
            .with_error_message(message)
    });
    IncrementalAlterConfigsResponse::default().with_responses(results.collect())
}

fn full_changes(request: AlterConfigsRequest) -> Changes {
    let changes = request.resources.into_iter().map(|resource| {
        let operations = resource
            .configs
            .into_iter()
            .map(|config| (config.name.to_string(), ConfigOperation::Set(config.value.map(|value| value.to_string()))));
        (Named { kind: resource.resource_type, name: resource.resource_name }, Ok(operations.collect()))
    });
    changes.collect()
}

fn incremental_changes(request: IncrementalAlterConfigsRequest) -> Changes {
    let changes = request.resources.into_iter().map(|resource| {
        let operations = resource.configs.into_iter().map(|config| {
            let value = config.value.map(|value| value.to_string());
            Ok((config.name.to_string(), operation(config.config_operation, value)?))
        });
        (Named { kind: resource.resource_type, name: resource.resource_name }, operations.collect())
    });
    changes.collect()
}

fn mode(validate_only: bool) -> Mode {
    if validate_only { Mode::Validate } else { Mode::Apply }
}

fn operation(code: i8, value: Option<String>) -> Result<ConfigOperation, ApiError> {
    match code {
        SET => Ok(ConfigOperation::Set(value)),
        DELETE => Ok(ConfigOperation::Delete),
        APPEND => Ok(ConfigOperation::Append(value)),
        SUBTRACT => Ok(ConfigOperation::Subtract(value)),
        _ => Err((ErrorCode::InvalidRequest, format!("Unknown config operation {code}"))),
    }
}

fn coded(outcome: Outcome) -> (i16, Option<StrBytes>) {
    match outcome {
        Ok(()) => (0, None),
        Err((code, message)) => (code.code(), Some(StrBytes::from_string(message))),
    }
}

/// Changes the resources that the client may change. Returns one outcome for each, in the order of the request.
async fn alter(
    handlers: &Handlers,
    call: &Call<'_>,
    resources: Changes,
    others: OtherOverrides,
    mode: Mode,
) -> Vec<(Named, Outcome)> {
    let mut counts = HashMap::<Named, usize>::new();
    resources.iter().for_each(|(named, _)| *counts.entry(named.clone()).or_default() += 1);
    let (mut changes, mut settings) = (Vec::new(), Vec::new());
    let mut outcomes = Vec::with_capacity(resources.len());
    for (named, operations) in resources {
        let mut may = may_change(handlers, call, &named, counts[&named], others);
        if let (Ok(_), Ok(operations)) = (&may, &operations) {
            may = check_on_broker(handlers, call, &named, operations, others).await.and(may);
        }
        let settled = match (may, operations) {
            (Err(refusal), _) | (Ok(_), Err(refusal)) => Some(Err(refusal)),
            (Ok(Changeable::Loggers), Ok(operations)) => {
                let altered = loggers::alter(handlers, &named.name, &operations, mode);
                if altered.is_ok() && mode == Mode::Apply {
                    log_change(call, &named, &names(&operations));
                }
                Some(altered)
            }
            (Ok(Changeable::Settings(of)), Ok(operations)) => {
                settings.push(names(&operations));
                changes.push(ConfigChanges { of, operations, others });
                None
            }
        };
        outcomes.push((named, settled));
    }
    let is_refused = outcomes.iter().any(|(named, outcome)| [GROUP, BROKER].contains(&named.kind) && outcome.is_some());
    let count = changes.len();
    let decided = match decide(handlers, call, changes, mode).await {
        Ok(outcomes) => outcomes,
        // A broker can forward only a whole request.
        Err(controller::Error::OnlyControllers) if is_refused => {
            vec![
                Err((
                    ErrorCode::InvalidRequest,
                    "Not changed, because the change of a group or broker is invalid.".into()
                ));
                count
            ]
        }
        Err(e) => vec![Err((controller_error(&e), e.to_string())); count],
    };
    let mut decided = decided.into_iter().zip(settings);
    let mut finished = Vec::with_capacity(outcomes.len());
    for (named, settled) in outcomes {
        let outcome = settled.unwrap_or_else(|| {
            let (outcome, settings) = decided.next().expect("the controller returns one result for each change");
            if outcome.is_ok() && mode == Mode::Apply {
                log_change(call, &named, &settings);
            }
            outcome
        });
        finished.push((named, outcome));
    }
    finished
}

async fn decide(
    handlers: &Handlers,
    call: &Call<'_>,
    changes: Vec<ConfigChanges>,
    mode: Mode,
) -> Result<Vec<Outcome>, controller::Error> {
    let changed = handlers.controller()?.alter_configs(changes, mode, Some(author(call))).await?;
    handlers.wait_for_effect(changed.end).await;
    Ok(changed.reply.into_iter().map(|result| result.map_err(|e| (topic_error(&e), e.to_string()))).collect())
}

/// The client of a request, for the timeline.
fn author(call: &Call<'_>) -> NoOpRecord {
    let shorten = |name: &str| name.chars().take(AUTHOR_CHARS_MAX).collect();
    NoOpRecord {
        user: call.client.user().map(shorten),
        address: Some(call.client.host().to_string()),
        client_id: call.client_id.map(shorten),
        ..NoOpRecord::EMPTY
    }
}

/// Checks the settings that depend on the state of a group, or on the files of a broker.
async fn check_on_broker(
    handlers: &Handlers,
    call: &Call<'_>,
    named: &Named,
    operations: &Operations,
    others: OtherOverrides,
) -> Outcome {
    // A controller cannot reach them. The broker that forwards a request has checked it.
    let Some(services) = &handlers.broker else { return Ok(()) };
    if named.kind == BROKER && !named.name.is_empty() && !listener_stores::concerned(operations).is_empty() {
        may_change(handlers, call, named, 1, others)?;
        let checked = Box::pin(listener_stores::check(handlers, operations, others)).await;
        checked.map_err(|reason| (ErrorCode::InvalidRequest, reason))?;
    }
    for (name, operation) in operations.iter().filter(|_| named.kind == GROUP) {
        if let ConfigOperation::Set(Some(value)) = operation {
            let checked = Box::pin(check_dead_letter_topic(services, &named.name, (name, value))).await;
            checked.map_err(|reason| (ErrorCode::InvalidConfig, reason))?;
        }
    }
    Ok(())
}

/// Whether a request has a change that this broker refuses, and so must not forward.
pub(crate) async fn has_invalid_change(handlers: &Handlers, call: &Call<'_>, body: &[u8]) -> bool {
    let (changes, others) = match call.api {
        ApiKey::AlterConfigs => (wire::decode(call.version, body).map(full_changes), OtherOverrides::Remove),
        ApiKey::IncrementalAlterConfigs => {
            (wire::decode(call.version, body).map(incremental_changes), OtherOverrides::Keep)
        }
        _ => return false,
    };
    for (named, operations) in changes.unwrap_or_default() {
        if check_on_broker(handlers, call, &named, &operations.unwrap_or_default(), others).await.is_err() {
            return true;
        }
    }
    false
}

/// Logs the names of changed settings. Their values may be secrets.
fn log_change(call: &Call<'_>, named: &Named, settings: &str) {
    let resource = match named.kind {
        TOPIC => "topic",
        BROKER => "broker",
        BROKER_LOGGER => "loggers",
        GROUP => "group",
        _ => "client metrics",
    };
    let (name, client_id, peer) = (named.name.as_str(), call.client_id, call.client.peer);
    info!(resource, name, settings, client_id, %peer, principal = %call.client.principal, user = call.client.user(), "client changed configuration");
    for setting in GROUP_SETTINGS.iter().filter(|one| named.kind == GROUP && one.disposition == Disposition::Ignored) {
        if settings.contains(setting.name) {
            info!(group = name, name = setting.name, reason = setting.documentation, "group setting has no effect");
        }
    }
}

fn names(operations: &[(String, ConfigOperation)]) -> String {
    operations.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(",")
}

/// Where a resource is changed.
enum Changeable {
    /// In the metadata.
    Settings(ConfiguredResource),
    /// In the loggers of this process.
    Loggers,
}

/// Checks the name of a resource, and authorizes the client to change it.
fn may_change(
    handlers: &Handlers,
    call: &Call<'_>,
    named: &Named,
    times: usize,
    others: OtherOverrides,
) -> Result<Changeable, ApiError> {
    if times > 1 {
        return Err((ErrorCode::InvalidRequest, "Each resource must appear at most once.".into()));
    }
    let name = named.name.as_str();
    let allowed = |resource| call.authorize(Operation::AlterConfigs, resource).is_ok();
    match named.kind {
        TOPIC if !allowed(Resource::Topic(name)) => {
            Err((ErrorCode::TopicAuthorizationFailed, TOPIC_AUTHORIZATION_FAILED.into()))
        }
        TOPIC if name.is_empty() => Err((ErrorCode::InvalidRequest, "Default topic resources are not allowed.".into())),
        TOPIC => Ok(Changeable::Settings(ConfiguredResource::Topic(name.to_owned()))),
        GROUP if !allowed(if is_note_resource(name) { Resource::Cluster } else { Resource::Group(name) }) => {
            Err((ErrorCode::GroupAuthorizationFailed, GROUP_AUTHORIZATION_FAILED.into()))
        }
        GROUP => Ok(Changeable::Settings(ConfiguredResource::Group(name.to_owned()))),
        _ if !allowed(Resource::Cluster) => {
            Err((ErrorCode::ClusterAuthorizationFailed, CLUSTER_AUTHORIZATION_FAILED.into()))
        }
        BROKER_LOGGER if others == OtherOverrides::Keep => Ok(Changeable::Loggers),
        BROKER if name.is_empty() => Ok(Changeable::Settings(ConfiguredResource::Brokers)),
        BROKER if handlers.broker.is_none() => any_node(&handlers.image(), name),
        BROKER => own_id(handlers, name).map(|id| Changeable::Settings(ConfiguredResource::Broker(id))),
        CLIENT_METRICS => Ok(Changeable::Settings(ConfiguredResource::ClientMetrics(name.to_owned()))),
        other => Err((ErrorCode::InvalidRequest, format!("Unexpected resource type {other}."))),
    }
}

/// The id of this broker, if a resource has it as its name.
fn own_id(context: &NodeContext, name: &str) -> Result<BrokerId, ApiError> {
    this_broker(context, name).map_err(|reason| {
        let local = context.config.node_id;
        let text = match reason {
            NotThisBroker::Other => format!("Unexpected broker id, expected {local}, but received {name}"),
            NotThisBroker::NoNumber => format!("Node id must be an integer, but it is: {name}"),
        };
        (ErrorCode::InvalidRequest, text)
    })
}

/// Replaces the controller's error for an unknown node by that of a broker. Apache Kafka's brokers refuse such a change themselves.
pub(crate) fn reword_unknown_brokers(context: &NodeContext, response: &mut AnyResponse<'_>) {
    let reword = |name: &StrBytes, code: &mut i16, message: &mut Option<StrBytes>| {
        if *code == ErrorCode::BrokerIdNotRegistered.code()
            && let Err(error) = own_id(context, name.as_str())
        {
            (*code, *message) = coded(Err(error));
        }
    };
    if let AnyResponse::AlterConfigs(response) = response {
        for result in &mut response.responses {
            reword(&result.resource_name, &mut result.error_code, &mut result.error_message);
        }
    } else if let AnyResponse::IncrementalAlterConfigs(response) = response {
        for result in &mut response.responses {
            reword(&result.resource_name, &mut result.error_code, &mut result.error_message);
        }
    }
}

/// A node of the cluster, whose settings a controller changes (`QuorumController.ConfigResourceExistenceChecker`).
fn any_node(image: &ClusterImage, name: &str) -> Result<Changeable, ApiError> {
    let id = name.parse().ok().map(BrokerId);
    let known = id.filter(|id| image.brokers.contains_key(id) || image.controllers.contains_key(id));
    known
        .map(|id| Changeable::Settings(ConfiguredResource::Broker(id)))
        .ok_or_else(|| (ErrorCode::BrokerIdNotRegistered, format!("No node with id {name} found.")))
}
