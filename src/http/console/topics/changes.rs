//! Handles the forms that create, change, empty and delete topics.

use super::{find, find_previewed, list, settings};
use crate::client::admin::LeaderIds;
use crate::client::topic_name;
use crate::config::{
    Contract, TOPIC_SETTINGS, check_topic_configs, topic_entries, unknown_name, with_unit, without_unit,
};
use crate::console::address::{Address, encoded};
use crate::console::brokers::{self, CHANGE_TIMEOUT};
use crate::console::forward::CLIENT_ID;
use crate::console::forward::{TIMEOUT_MS, check, send};
use crate::console::html::done::Done;
use crate::console::request::PageRequest;
use crate::console::setting_form::{self, ResourceType};
use crate::console::submission::Submission;
use crate::error::HttpError;
use crate::kraft::controller::NewTopic;
use crate::metadata::Topic;
use crate::partition::LookupError;
use crate::runtime::logging::info;
use crate::security::{Operation, Resource};
use crate::types::{PartitionIndex, is_internal};
use crate::wire::ErrorCode;
use axum::extract::Path;
use axum::response::Response;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::{CreatePartitionsRequest, DeleteTopicsRequest};
use std::collections::BTreeMap;

pub(super) async fn create(submission: Submission) -> Response {
    let created = submission.once(async |submission| try_create(&submission).await).await;
    submission.respond(created, Address::new("topics"), list::build).await
}

async fn try_create(submission: &Submission) -> Result<String, HttpError> {
    let request = &submission.request;
    let name = submission.text("name");
    if !request.allows(Operation::Create, Resource::Cluster) {
        request.authorize(Operation::Create, Resource::Topic(name)).map_err(|error| error.in_field("name"))?;
    }
    let lines = submission.text("settings").lines().map(str::trim).filter(|line| !line.is_empty());
    let setting = |line: &str| {
        let (name, value) = line.split_once('=').ok_or("Enter one setting per line, as NAME=VALUE.")?;
        Ok((name.trim().to_owned(), Some(setting_value(name.trim(), value.trim())?)))
    };
    let configs: Vec<(String, Option<String>)> =
        lines.map(setting).collect::<Result<_, String>>().map_err(|error| HttpError::invalid("settings", error))?;
    ask_before_rejecting(submission, &BTreeMap::new(), configs.clone())?;
    let positive = |field, what| match submission.number::<i32>(field, what)? {
        Some(..1) => Err(HttpError::invalid(field, "Enter at least 1, or leave the field empty.")),
        number => Ok(number),
    };
    let partitions = positive("partitions", "the number of partitions")?;
    let replicas = positive("replicas", "the number of replicas")?;
    let brokers = request.services().image().brokers.len();
    if replicas.is_some_and(|replicas| replicas as usize > brokers) {
        return Err(HttpError::invalid("replicas", format!("Enter at most {brokers}, the number of brokers.")));
    }
    let replication_factor = replicas.map(|replicas| i16::try_from(replicas).unwrap_or(i16::MAX));
    let topic = NewTopic { name: name.into(), partitions, replication_factor, configs, ..NewTopic::default() };
    request.services().create_topic(topic).await.map_err(|error| {
        // Kafka's messages are the only hint at the field, also when they come from the controllers of a cluster.
        let fields = [("Topic", "name"), ("replication factor", "replicas"), ("partitions", "partitions")];
        let field = fields.into_iter().find(|(word, _)| error.contains(word)).map(|(_, field)| field);
        HttpError { field, ..HttpError::conflict(error) }
    })?;
    info!(topic = name, client_id = CLIENT_ID, principal = %request.viewer.principal(), user = request.viewer.user(), "topic created from the console");
    Ok(format!("topics/{name}"))
}

/// The value of a topic's setting as Kafka expects it. The error explains an unknown name or an invalid value.
fn setting_value(name: &str, typed: &str) -> Result<String, String> {
    if TOPIC_SETTINGS.iter().all(|known| known.name != name) {
        return Err(unknown_name("setting", name, TOPIC_SETTINGS.iter().map(|known| known.name)));
    }
    let value = without_unit(name, typed)?;
    check_topic_configs(&[(name.to_owned(), value.clone())].into()).map_err(|error| error.to_string())?;
    Ok(value)
}

pub(super) async fn change(Path(topic): Path<String>, submission: Submission) -> Response {
    let name = topic.clone();
    let changed = submission.once(async move |submission| try_change(&submission, &name).await).await;
    let page = Address::new(format!("topics/{}/settings", encoded(&topic)));
    submission.respond(changed, page, move |request| settings::build(request, &topic)).await
}

async fn try_change(submission: &Submission, topic: &str) -> Result<String, HttpError> {
    let next = match submission.text("what") {
        "set" => set(submission, topic).await,
        _ if is_internal(topic) => Err(HttpError::invalid(
            "what",
            "The broker needs this topic as it is, so only its settings can change here.",
        )),
        "grow" => grow(submission, topic).await,
        "empty" => empty(submission, topic).await,
        "delete" => delete(submission, topic).await,
        _ => Err(HttpError::invalid("what", "This change is unknown. Reload the page and try again.")),
    }?;
    info!(
        topic,
        change = submission.text("what"),
        client_id = CLIENT_ID,
        principal = %submission.request.viewer.principal(),
        user = submission.request.viewer.user(),
        "topic changed from the console"
    );
    Ok(next)
}

async fn set(submission: &Submission, topic: &str) -> Result<String, HttpError> {
    let found = find(&submission.request, topic, Operation::AlterConfigs)?;
    let name = submission.text("name");
    if submission.fields.has("reset")
        && let Some(value) = default_that_keeps_less(&submission.request, &found, name)
    {
        submission.ask(&format!("A reset makes {name} {value}. The topic can then lose records that it keeps now."))?;
    }
    let value = (!submission.fields.has("reset")).then(|| setting_value(name, submission.text("value"))).transpose();
    ask_before_rejecting(submission, &found.configs, value.map(|value| (name.to_owned(), value)))?;
    setting_form::save(submission, ResourceType::Topic, topic, setting_value).await?;
    Ok(format!("topics/{topic}/settings?saved={name}#{name}", name = encoded(name)))
}

/// A change without a value is a reset.
fn ask_before_rejecting(
    submission: &Submission,
    before: &BTreeMap<String, String>,
    changes: impl IntoIterator<Item = (String, Option<String>)>,
) -> Result<(), HttpError> {
    let mut after = before.clone();
    for (name, value) in changes {
        match value {
            Some(value) => after.insert(name, value),
            None => after.remove(&name),
        };
    }
    let contract = Contract::from_configs(&after).filter(|_| Contract::check(&after).is_ok());
    if contract.is_some_and(|contract| contract.refuses_more_than(Contract::from_configs(before))) {
        submission.ask(&format!("The topic will refuse records that break its contract. {}", Contract::TRAP))?;
    }
    Ok(())
}

/// The value that a setting would have after a reset, if it lets retention or compaction remove more records than the current one.
fn default_that_keeps_less(request: &PageRequest, topic: &Topic, name: &str) -> Option<String> {
    let config = request.services().partitions.config();
    let value = |overrides: &BTreeMap<String, String>| {
        topic_entries(overrides, &config).into_iter().find(|entry| entry.name == name)?.value
    };
    let current = value(&topic.configs)?;
    let default = value(&BTreeMap::new())?;
    match name {
        "cleanup.policy" => default.split(',').any(|policy| !current.contains(policy.trim())).then_some(default),
        "retention.ms" | "retention.bytes" => {
            let limit = |text: &str| text.parse::<i64>().ok().filter(|limit| *limit >= 0).unwrap_or(i64::MAX);
            (limit(&default) < limit(&current)).then(|| with_unit(name, limit(&default)).unwrap_or(default))
        }
        _ => None,
    }
}

async fn grow(submission: &Submission, topic: &str) -> Result<String, HttpError> {
    find_previewed(submission, topic, Operation::Alter)?;
    let count = submission.number("value", "the number of partitions")?;
    let count = count.ok_or_else(|| HttpError::invalid("value", "Enter the new number of partitions."))?;
    let more = CreatePartitionsTopic::default().with_name(topic_name(topic)).with_count(count).with_assignments(None);
    let change = CreatePartitionsRequest::default().with_topics(vec![more]).with_timeout_ms(TIMEOUT_MS);
    for result in send(&submission.request, 3, change).await?.results {
        check(&submission.request, result.error_code, result.error_message.as_deref())
            .map_err(|error| error.in_field("value"))?;
    }
    Ok(Done::PartitionsAdded.at(&format!("topics/{topic}")))
}

async fn delete(submission: &Submission, topic: &str) -> Result<String, HttpError> {
    let id = find_previewed(submission, topic, Operation::Delete)?.id;
    submission.confirm(topic)?;
    // By its id, because this broker's metadata may not show yet that the name belongs to a new topic.
    let deleted = DeleteTopicState::default().with_name(None).with_topic_id(id.0);
    let change = DeleteTopicsRequest::default().with_topics(vec![deleted]).with_timeout_ms(TIMEOUT_MS);
    for result in send(&submission.request, 6, change).await?.responses {
        check(&submission.request, result.error_code, result.error_message.as_deref())?;
    }
    Ok(Done::TopicDeleted.at("topics"))
}

async fn empty(submission: &Submission, name: &str) -> Result<String, HttpError> {
    let topic = find_previewed(submission, name, Operation::Delete)?;
    submission.confirm(name)?;
    submission.request.blocking(move |request| delete_records(request, &topic)).await?;
    Ok(Done::RecordsDeleted.at(&format!("topics/{name}")))
}

/// Deletes all records of a topic at the leaders of its partitions. Blocks the calling thread.
fn delete_records(request: &PageRequest, topic: &Topic) -> Result<(), HttpError> {
    const END: i64 = -1;
    let name = topic.name.as_str();
    let mut leaders = LeaderIds::new();
    for index in (0..).take(topic.partitions.len()).map(PartitionIndex) {
        let has_failed_here = matches!(request.services().partitions.find(name, index), Err(LookupError::Offline));
        let leader = if has_failed_here { brokers::remote_leader } else { brokers::leader };
        let leader = leader(request, name, index)
            .ok_or_else(|| HttpError::conflict("A partition of this topic is offline. See Overview for what to do."))?;
        leaders.insert((name.to_owned(), index.0), leader);
    }
    let before: BTreeMap<_, _> = leaders.keys().map(|partition| (partition.clone(), END)).collect();
    let admin = brokers::admin_for_changes(request);
    let deleted = request.wait(admin.delete_records(&before, &leaders, CHANGE_TIMEOUT.as_millis() as i32));
    let Some((leader, error)) = deleted.errors.first_key_value() else { return Ok(()) };
    Err(match error.error_code() {
        Some(ErrorCode::PolicyViolation) => {
            HttpError::invalid("what", "Records of a topic with cleanup.policy=compact cannot be deleted.")
        }
        Some(ErrorCode::RequestTimedOut) => HttpError::conflict(
            "Not all replicas have confirmed the deletion, so a failure may bring the records back. Try again.",
        ),
        _ => brokers::change_error(*leader, error),
    })
}
