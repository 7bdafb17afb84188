//! Creation and deletion of topics.
//!
//! The checks, their order and their messages are those of Kafka's `ReplicationControlManager.createTopics`, and of `ControllerApis` for
//! checks of whole requests. Klamm is stricter in one respect: names in the same request must not collide either.

use super::error::quota_exceeded;
use super::placement::{led, place, set_first_epoch};
use super::{ConfigCheck, Decision, Defaults, TopicError, limits, mirrors};
use crate::config::StartTopic;
use crate::config::{BrokerConfig, Mirrored};
use crate::metadata::records::RemoveTopicRecord;
use crate::metadata::{ClusterImage, IGNORES_CASE, PartitionRegistration, Topic, topic_records};
use crate::quota::MutationQuota;
use crate::types::{BrokerId, OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, TimestampMs, TopicId, TopicName};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;

/// How many partitions a request may create (`ReplicationControlManager.MAX_PARTITIONS_PER_BATCH`).
pub const PARTITIONS_PER_REQUEST_MAX: usize = 10_000;

/// The name of Kafka's metadata log, which is not available for topics.
const METADATA_LOG: &str = "__cluster_metadata";
/// The names of logs that a broker needs, whether or not they exist yet.
const RESERVED: [&str; 4] = [METADATA_LOG, OFFSETS_TOPIC, TRANSACTIONS_TOPIC, SHARE_STATE_TOPIC];

/// A topic to create. Values of −1 in the request become `None`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewTopic {
    /// Its name, which may be invalid.
    pub name: String,
    /// The number of partitions; `None` for the default.
    pub partitions: Option<i32>,
    /// The number of replicas of each partition; `None` for the default.
    pub replication_factor: Option<i16>,
    /// The replicas of each partition; empty to let the controller choose.
    pub assignments: Vec<(i32, Vec<i32>)>,
    /// Its settings.
    pub configs: Vec<(String, Option<String>)>,
    /// The origin of its settings.
    pub creator: Creator,
}

/// The origin of a new topic's settings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Creator {
    /// A user, with whatever permissions.
    #[default]
    Client,
    /// A broker. Only its mirrors may choose a topic's id and first leader epoch.
    Broker,
}

impl NewTopic {
    /// A topic that a broker creates by itself: with that broker's defaults as far as it sets them, and otherwise the controller's.
    pub fn automatic(name: &str, broker: &BrokerConfig) -> NewTopic {
        // A client may ask for one of these before the broker has created it.
        match broker.start_topics.iter().find(|topic| topic.name == name) {
            Some(topic) => NewTopic::configured(topic, broker),
            None => NewTopic::configured(&StartTopic { name: name.to_owned(), ..StartTopic::default() }, broker),
        }
    }

    /// The same for a topic that a configuration describes.
    pub fn configured(topic: &StartTopic, broker: &BrokerConfig) -> NewTopic {
        NewTopic {
            name: topic.name.clone(),
            partitions: topic.partitions.or(broker.explicit_partitions()),
            replication_factor: topic.replication_factor.or(broker.explicit_replication_factor()),
            configs: topic.settings.iter().map(|(name, value)| (name.clone(), Some(value.clone()))).collect(),
            ..NewTopic::default()
        }
    }

    /// Checks that its creator may choose its settings.
    ///
    /// # Errors
    /// A client has chosen those of a mirror.
    pub fn check_creator(&self) -> Result<(), TopicError> {
        match self.creator {
            Creator::Client => mirrors::check_not_mirrored(self.configs.iter().map(|(name, _)| name)),
            Creator::Broker => Ok(()),
        }
    }
}

/// A topic to delete.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum TopicToDelete {
    /// By name.
    Name(String),
    /// By id.
    Id(TopicId),
}

/// A deleted topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedTopic {
    /// Its name.
    pub name: TopicName,
    /// Its id.
    pub id: TopicId,
}

/// What the creation of topics depends on, besides the image and the request.
pub(super) struct TopicRules<'a> {
    pub(super) defaults: Defaults,
    pub(super) config_check: &'a ConfigCheck<'a>,
    pub(super) now: TimestampMs,
}

/// One result per name, in the order of the request.
pub type Created = Vec<(String, Result<Arc<Topic>, TopicError>)>;
/// One result per reference, in the order of the request.
pub type Deleted = Vec<(TopicToDelete, Result<DeletedTopic, TopicError>)>;

/// Decides which topics are created. `new_id` generates their ids, which also determine the first broker.
pub(super) fn decide_creation(
    image: &ClusterImage,
    topics: &[NewTopic],
    rules: &TopicRules<'_>,
    quota: &mut MutationQuota<'_>,
    mut new_id: impl FnMut() -> TopicId,
) -> Decision<Created> {
    if partition_count(topics, rules.defaults) > PARTITIONS_PER_REQUEST_MAX {
        let refusal = TopicError::PolicyViolation("Excessively large number of partitions per request.".into());
        return (Vec::new(), topics.iter().map(|topic| (topic.name.clone(), Err(refusal.clone()))).collect());
    }
    let mut counts = HashMap::<&str, usize>::new();
    topics.iter().for_each(|topic| *counts.entry(&topic.name).or_default() += 1);
    let mut taken = BTreeSet::new();
    let mut requested_ids = HashSet::new();
    let mut choose_id =
        |requested: Option<TopicId>| requested.filter(|id| requested_ids.insert(*id)).unwrap_or_else(&mut new_id);
    let mut records = Vec::new();
    let mut reply = Vec::new();
    for topic in topics {
        let result = match counts.remove(topic.name.as_str()) {
            None => continue,
            Some(1) => decide_topic(image, topic, rules, &mut taken, &mut choose_id).and_then(|created| {
                quota.take(created.partitions.len()).map_err(quota_exceeded)?;
                Ok(created)
            }),
            Some(_) => Err(TopicError::InvalidRequest("Duplicate topic name.".into())),
        };
        if let Ok(created) = &result {
            records.extend(topic_records(created));
        }
        reply.push((topic.name.clone(), result.map(Arc::new)));
    }
    if reply.iter().flat_map(|(_, created)| created).any(|topic| topic.configs.contains_key(Mirrored::NAME)) {
        records.extend(image.leave_common_producer_ids(new_id().0.as_u128()));
    }
    (records, reply)
}

fn partition_count(topics: &[NewTopic], defaults: Defaults) -> usize {
    let count = |topic: &NewTopic| match topic.assignments.len() {
        0 => usize::try_from(topic.partitions.unwrap_or(defaults.partitions)).unwrap_or(0),
        assigned => assigned,
    };
    topics.iter().map(count).fold(0, usize::saturating_add)
}

fn decide_topic(
    image: &ClusterImage,
    topic: &NewTopic,
    rules: &TopicRules<'_>,
    taken: &mut BTreeSet<String>,
    choose_id: &mut impl FnMut(Option<TopicId>) -> TopicId,
) -> Result<Topic, TopicError> {
    let name = check_name(image, &topic.name)?;
    if rules.defaults.ignores_case || image.brokers.values().any(|broker| broker.supports(IGNORES_CASE.name, 1)) {
        check_case(image, &name, taken)?;
    }
    let configs = check_configs(topic, rules.config_check)?;
    super::tiering::check_name(name.as_str(), &configs).map_err(TopicError::InvalidConfig)?;
    super::contracts::check(image, name.as_str(), &configs).map_err(TopicError::InvalidConfig)?;
    topic.check_creator()?;
    mirrors::check_creation(image, &topic.name, &configs)?;
    let id = choose_id(mirrors::requested_id(image, &configs));
    let mut partitions = if topic.assignments.is_empty() {
        place_by_counts(image, topic, rules.defaults, id)?
    } else {
        place_by_assignment(image, topic)?
    };
    set_first_epoch(&configs, &mut partitions);
    if !taken.insert(name.collision_key()) {
        return Err(TopicError::InvalidTopic(format!("Topic '{name}' collides with another topic of the request")));
    }
    Ok(Topic { name, id, created_at: rules.now, partitions, configs })
}

/// `taken` has the collision keys of the request's earlier topics.
fn check_case(image: &ClusterImage, name: &TopicName, taken: &BTreeSet<String>) -> Result<(), TopicError> {
    let key = name.collision_key();
    let reserved = RESERVED.into_iter().filter(|reserved| *reserved != name.as_str());
    let existing = image
        .topics()
        .map(|topic| topic.name.as_str())
        .chain(reserved)
        .find(|other| other.eq_ignore_ascii_case(name.as_str()));
    match existing.or_else(|| taken.iter().map(String::as_str).find(|other| other.eq_ignore_ascii_case(&key))) {
        Some(other) => Err(TopicError::InvalidTopic(format!(
            "Topic '{name}' collides with topic '{other}', because a broker's file system ignores upper and lower case"
        ))),
        None => Ok(()),
    }
}

fn check_name(image: &ClusterImage, name: &str) -> Result<TopicName, TopicError> {
    if name == METADATA_LOG {
        let text = format!("Creation of internal topic {METADATA_LOG} is prohibited.");
        return Err(TopicError::InvalidRequest(text));
    }
    let name = TopicName::new(name).map_err(|e| TopicError::InvalidTopic(e.to_string()))?;
    if image.topic(name.as_str()).is_some() {
        return Err(TopicError::TopicAlreadyExists(format!("Topic '{name}' already exists.")));
    }
    match image.colliding_topic(&name) {
        Some(existing) => {
            Err(TopicError::InvalidTopic(format!("Topic '{name}' collides with existing topic: {existing}")))
        }
        None => Ok(name),
    }
}

fn check_configs(topic: &NewTopic, check: &ConfigCheck) -> Result<BTreeMap<String, String>, TopicError> {
    let configs = &topic.configs;
    let absent: Vec<_> = configs.iter().filter(|(_, value)| value.is_none()).map(|(name, _)| name.as_str()).collect();
    if !absent.is_empty() {
        let text = format!("Null value not supported for topic configs: {}", absent.join(","));
        return Err(TopicError::InvalidConfig(text));
    }
    let configs: BTreeMap<String, String> =
        configs.iter().filter_map(|(name, value)| Some((name.clone(), value.clone()?))).collect();
    configs.values().try_for_each(|value| limits::check_config_value(value))?;
    check(&configs).map_err(TopicError::InvalidConfig)?;
    Ok(configs)
}

fn place_by_counts(
    image: &ClusterImage,
    topic: &NewTopic,
    defaults: Defaults,
    id: TopicId,
) -> Result<Vec<PartitionRegistration>, TopicError> {
    if topic.replication_factor.is_some_and(|factor| factor <= 0) {
        let text = "Replication factor must be larger than 0, or -1 to use the default value.";
        return Err(TopicError::InvalidReplicationFactor(text.into()));
    }
    if topic.partitions.is_some_and(|count| count <= 0) {
        let text = "Number of partitions was set to an invalid non-positive value.";
        return Err(TopicError::InvalidPartitions(text.into()));
    }
    let partitions = topic.partitions.unwrap_or(defaults.partitions);
    place(image, partitions, topic.replication_factor.unwrap_or(defaults.replication_factor), id.0.as_u128())
}

fn place_by_assignment(image: &ClusterImage, topic: &NewTopic) -> Result<Vec<PartitionRegistration>, TopicError> {
    let both = |what| {
        let text = format!("A manual partition assignment was specified, but {what} was not set to -1.");
        Err(TopicError::InvalidRequest(text))
    };
    if topic.replication_factor.is_some() {
        return both("replication factor");
    }
    if topic.partitions.is_some() {
        return both("numPartitions");
    }
    let refuse = |text: String| Err(TopicError::InvalidReplicaAssignment(text));
    let mut placed = BTreeMap::new();
    let mut replication_factor = None;
    for (index, brokers) in &topic.assignments {
        if placed.contains_key(index) {
            return refuse(format!("Found multiple manual partition assignments for partition {index}"));
        }
        check_assignment(image, brokers, *replication_factor.get_or_insert(brokers.len()))?;
        let partition = led(image, brokers.iter().copied().map(BrokerId).collect());
        if partition.isr.is_empty() {
            return refuse(format!(
                "All brokers specified in the manual partition assignment for partition {index} are fenced or in \
                 controlled shutdown."
            ));
        }
        placed.insert(*index, partition);
    }
    if !placed.keys().copied().eq((0..).take(placed.len())) {
        return refuse("partitions should be a consecutive 0-based integer sequence".into());
    }
    Ok(placed.into_values().collect())
}

/// Checks the replicas of a manual assignment: registered, without duplicates, and as many as the other partitions have.
///
/// # Errors
/// [`TopicError::InvalidReplicaAssignment`], with Kafka's text.
pub(super) fn check_assignment(
    image: &ClusterImage,
    brokers: &[i32],
    replication_factor: usize,
) -> Result<(), TopicError> {
    let refuse = |text| Err(TopicError::InvalidReplicaAssignment(text));
    if brokers.is_empty() {
        return refuse("The manual partition assignment includes an empty replica list.".into());
    }
    let mut sorted = brokers.to_vec();
    sorted.sort_unstable();
    let mut previous = None;
    for broker in sorted {
        if !image.brokers.contains_key(&BrokerId(broker)) {
            return refuse(format!(
                "The manual partition assignment includes broker {broker}, but no such broker is registered."
            ));
        }
        if previous.replace(broker) == Some(broker) {
            return refuse(format!("The manual partition assignment includes the broker {broker} more than once."));
        }
    }
    if brokers.len() != replication_factor {
        return refuse(format!(
            "The manual partition assignment includes a partition with {} replica(s), but this is not consistent with \
             previous partitions, which have {replication_factor} replica(s).",
            brokers.len()
        ));
    }
    Ok(())
}

/// Decides which topics are deleted, as far as `quota` admits. A topic that is named both by its name and by its id is kept, with one
/// result for its name.
pub(super) fn decide_deletion(
    image: &ClusterImage,
    topics: &[TopicToDelete],
    quota: &mut MutationQuota<'_>,
) -> Decision<Deleted> {
    let mut counts = HashMap::<&TopicToDelete, usize>::new();
    topics.iter().for_each(|topic| *counts.entry(topic).or_default() += 1);
    let ids: HashSet<TopicId> = topics.iter().filter_map(given_id).collect();
    let named: HashSet<TopicId> = topics.iter().filter_map(|topic| id_of_name(image, topic)).collect();
    let mut records = Vec::new();
    let mut reply = Vec::new();
    for topic in topics {
        let result = match counts.remove(topic) {
            None => continue,
            Some(_) if given_id(topic).is_some_and(|id| named.contains(&id)) => continue,
            Some(1) => find_deletable(image, topic, &ids).and_then(|found| {
                quota.take(found.partitions.len()).map_err(quota_exceeded)?;
                Ok(DeletedTopic { name: found.name.clone(), id: found.id })
            }),
            Some(_) => Err(TopicError::InvalidRequest(match topic {
                TopicToDelete::Name(_) => "Duplicate topic name.".into(),
                TopicToDelete::Id(_) => "Duplicate topic id.".into(),
            })),
        };
        if let Ok(deleted) = &result {
            records.extend(image.topic_by_id(deleted.id).into_iter().flat_map(|topic| image.note_deletion(topic)));
            records.push(RemoveTopicRecord { topic_id: deleted.id }.into());
        }
        reply.push((topic.clone(), result));
    }
    (records, reply)
}

fn given_id(topic: &TopicToDelete) -> Option<TopicId> {
    match topic {
        TopicToDelete::Name(_) => None,
        TopicToDelete::Id(id) => Some(*id),
    }
}

fn id_of_name(image: &ClusterImage, topic: &TopicToDelete) -> Option<TopicId> {
    match topic {
        TopicToDelete::Name(name) => image.topic(name).map(|topic| topic.id),
        TopicToDelete::Id(_) => None,
    }
}

fn find_deletable<'a>(
    image: &'a ClusterImage,
    topic: &TopicToDelete,
    ids: &HashSet<TopicId>,
) -> Result<&'a Topic, TopicError> {
    let found = match topic {
        TopicToDelete::Name(name) => image
            .topic(name)
            .ok_or_else(|| TopicError::UnknownTopic("This server does not host this topic-partition.".into()))?,
        TopicToDelete::Id(id) => image
            .topic_by_id(*id)
            .ok_or_else(|| TopicError::UnknownTopicId("This server does not host this topic ID.".into()))?,
    };
    if matches!(topic, TopicToDelete::Name(_)) && ids.contains(&found.id) {
        return Err(TopicError::NamedTwice(found.id));
    }
    Ok(found)
}
