//! Creates `_schemas`, and appends to it unless it belongs to somebody else or could lose records.

use super::reading::Position;
use crate::client;
use crate::client::admin::Admin;
use crate::config::LogConfig;
use crate::kraft::controller::NewTopic;
use crate::server::api::Services;
use crate::types::OFFSETS_TOPIC;
use crate::wire::ErrorCode;
use crate::wire::extensions::schemas::{Appended, ConditionalAppend, SCHEMAS_TOPIC};
use klamm_registry::{Error, Record};
use std::time::Duration;

/// Confluent's server and Karapace elect their writer in it.
const OTHER_REGISTRY: &str = "schema-registry";
const BROKER_TIMEOUT: Duration = Duration::from_secs(5);
const FLUSH: &str = "flush.messages";
/// Without a retention, even a mistaken `cleanup.policy` deletes nothing.
const SETTINGS: [(&str, &str); 5] = [
    ("cleanup.policy", "compact"),
    (FLUSH, "1"),
    ("retention.ms", "-1"),
    ("retention.bytes", "-1"),
    ("unclean.leader.election.enable", "false"),
];

/// Appends records if the topic ends at this position.
///
/// # Errors
/// The registry is read-only.
pub(super) async fn append(
    services: &Services,
    position: Option<Position>,
    records: Vec<Record>,
) -> Result<Appended, Error> {
    let read_only =
        |cause: &str| Err(Error::NotPermitted(format!("The registry is in read-only mode, because {cause}")));
    if let Some(cause) = obstacle(services) {
        return read_only(cause);
    }
    let router = services.router.with_timeout(BROKER_TIMEOUT);
    if services.image().topic(OFFSETS_TOPIC).is_some() {
        match Admin::new(router.clone()).describe_group(OTHER_REGISTRY).await {
            Ok(group) if !group.members.is_empty() => {
                return read_only("another registry runs, in the group schema-registry. Stop it first");
            }
            Err(error) if error.error_code() != Some(ErrorCode::GroupIdNotFound) => {
                return Ok(Appended::Refused(error.to_string()));
            }
            Ok(_) | Err(_) => {}
        }
    }
    let Some(Position { topic_id, leader, end, .. }) = position else { return Ok(create_topic(services).await) };
    match adopt(services, Admin::new(router.clone())).await {
        Ok(true) => {}
        Ok(false) => return read_only("_schemas has records outside its partition 0. Move them there"),
        Err(error) => return Ok(Appended::Refused(error.to_string())),
    }
    match router.query(leader, &ConditionalAppend { topic_id, end, records }, "could not append").await {
        Ok(Some(appended)) => Ok(appended),
        Ok(None) => {
            read_only("Apache Kafka or an older Klamm leads _schemas. Move its leadership, or finish the upgrade")
        }
        Err(error @ client::Error::Refused(_)) => Ok(Appended::Refused(error.to_string())),
        Err(_) => Ok(Appended::Unknown),
    }
}

fn obstacle(services: &Services) -> Option<&'static str> {
    const MIRRORED: &str = "a mirror copies _schemas. Register at the source, or run `klamm mirror promote`";
    let image = services.image();
    let Some(topic) = image.topic(SCHEMAS_TOPIC) else {
        return services.mirrors.may_create(SCHEMAS_TOPIC).then_some(MIRRORED);
    };
    let config = LogConfig::resolve(&topic.configs, &services.partitions.config())
        .unwrap_or_default()
        .with_mirror(&topic.configs);
    if config.is_read_only() {
        Some(MIRRORED)
    } else if replicas(services) > 1 && topic.partitions.first().is_some_and(|first| first.replicas.len() == 1) {
        Some("_schemas has only one replica. Give it as many as offsets.topic.replication.factor")
    } else if config.compaction.is_none() || config.retention.is_some() || config.retention_bytes.is_some() {
        Some("retention could delete schemas. Run `klamm topic alter _schemas cleanup.policy=compact`")
    } else {
        None
    }
}

/// Lets a topic that somebody else has created sync each record. Returns whether all its records are in the first partition.
async fn adopt(services: &Services, admin: Admin) -> Result<bool, client::Error> {
    let Some(topic) = services.image().topic(SCHEMAS_TOPIC).cloned() else { return Ok(true) };
    if topic.configs.get(FLUSH).is_none_or(|count| count != "1") {
        let changes = [(FLUSH.to_owned(), Some("1".to_owned()))].into();
        admin.alter_all_topics(&[(SCHEMAS_TOPIC.into(), changes)]).await?;
        return Err(client::Error::Usage(format!("its {FLUSH} is not yet 1")));
    }
    let others = (0..).zip(topic.partitions.iter()).skip(1);
    let leaders =
        others.map(|(index, one)| ((SCHEMAS_TOPIC.to_owned(), index), one.leader.map_or(-1, |id| id.0))).collect();
    Ok(admin.offset_ranges(&leaders).await.complete()?.values().all(|offsets| offsets.is_empty()))
}

/// As many as the offsets of groups have.
fn replicas(services: &Services) -> i16 {
    let config = services.partitions.config();
    config.cluster.as_ref().map_or(1, |_| config.groups.topic_replication_factor)
}

async fn create_topic(services: &Services) -> Appended {
    let topic = NewTopic {
        name: SCHEMAS_TOPIC.into(),
        partitions: Some(1),
        replication_factor: Some(replicas(services)),
        configs: SETTINGS.map(|(name, value)| (name.to_owned(), Some(value.to_owned()))).into(),
        ..NewTopic::default()
    };
    let failure = match services.membership.create_topics(vec![topic]).await {
        Ok(created) => created.reply.into_iter().find_map(|(_, made)| Some(made.err()?.to_string())),
        Err(error) => Some(error.to_string()),
    };
    failure.map_or(Appended::Outdated, |cause| {
        Appended::Refused(format!("could not create it with offsets.topic.replication.factor: {cause}"))
    })
}
