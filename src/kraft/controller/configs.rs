//! Changes of settings: of topics, brokers, groups and client metrics subscriptions.
//!
//! Invariants: for each resource, either all changes apply or none. The resulting settings are checked as a whole, those of a topic as at
//! its creation. The checks and their messages are those of Kafka's `ConfigurationControlManager`, `ControllerApis` and
//! `ConfigAdminManager`.

use super::{ConfigRules, Decision, MIN_INSYNC_REPLICAS, TopicError, limits, mirrors, share_settings, tiering};
use crate::config::{DynamicConfigError, DynamicLevel, DynamicSettings, broker_list_default, check_client_metrics};
use crate::metadata::records::{ConfigRecord, MetadataRecord, resource_type};
use crate::metadata::{ClusterImage, ELR_VERSION, MirrorNotes};
use crate::types::{BrokerId, TimestampMs};
use std::borrow::Cow;
use std::collections::{BTreeMap, HashSet};

type Configs = BTreeMap<String, String>;

/// A resource with settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfiguredResource {
    /// A topic by its name, which may be invalid.
    Topic(String),
    /// One broker.
    Broker(BrokerId),
    /// The defaults for all brokers.
    Brokers,
    /// A client metrics subscription by its name.
    ClientMetrics(String),
    /// A group by its id. It need not exist.
    Group(String),
}

/// The change of one setting.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ConfigOperation {
    /// Sets the value.
    Set(Option<String>),
    /// Removes the override.
    Delete,
    /// Appends items to a list.
    Append(Option<String>),
    /// Removes items from a list.
    Subtract(Option<String>),
}

/// The changes of one resource's settings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConfigChanges {
    /// The resource.
    pub of: ConfiguredResource,
    /// The changed settings, in the order of the request.
    pub operations: Vec<(String, ConfigOperation)>,
    /// What happens to the other settings.
    pub others: OtherOverrides,
}

/// What happens to overrides that a request does not name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OtherOverrides {
    /// They are kept (IncrementalAlterConfigs, KIP-339).
    Keep,
    /// They are removed (AlterConfigs).
    Remove,
}

/// One result per resource, in the order of the request.
pub type Changed = Vec<Result<(), TopicError>>;

/// Decides changes of settings.
pub(super) fn decide_changes(
    image: &ClusterImage,
    changes: &[ConfigChanges],
    rules: &ConfigRules,
) -> Decision<Changed> {
    let mut records = Vec::new();
    let mut now = Cow::Borrowed(image);
    let reply = changes.iter().map(|change| {
        let decided = decide_change(&now, change, rules)?;
        if matches!(change.of, ConfiguredResource::Broker(_) | ConfiguredResource::Brokers) && !decided.is_empty() {
            // The settings of this broker and the defaults for all must be valid together, even if one request changes both.
            now.to_mut().apply(TimestampMs(0), &decided).expect("the records were decided on this image");
        }
        records.extend(decided);
        Ok(())
    });
    let reply = reply.collect();
    (records, reply)
}

fn decide_change(
    image: &ClusterImage,
    change: &ConfigChanges,
    rules: &ConfigRules,
) -> Result<Vec<MetadataRecord>, TopicError> {
    let mut names = HashSet::new();
    if change.operations.iter().any(|(name, _)| !names.insert(name.as_str())) {
        return Err(TopicError::InvalidRequest("Error due to duplicate config keys".into()));
    }
    let before = current(image, &change.of)?;
    let list_default = |name: &str, verb: &str| match &change.of {
        ConfiguredResource::Topic(_) => {
            let dynamic = dynamic_settings(image, rules.local);
            (rules.list_default)(name, &dynamic).ok_or_else(|| not_a_list(name, verb))
        }
        ConfiguredResource::Broker(_) | ConfiguredResource::Brokers => Ok(broker_list_default(name, verb)?),
        // Apache Kafka's controller does not treat the lists among them as such.
        ConfiguredResource::ClientMetrics(_) | ConfiguredResource::Group(_) => Err(not_a_list(name, verb)),
    };
    let mut configs = match change.others {
        OtherOverrides::Keep => before.clone(),
        OtherOverrides::Remove => mirrors::lasting_settings(&before),
    };
    for (name, operation) in &change.operations {
        apply(&mut configs, name, operation, list_default)?;
    }
    // A value that an earlier version has accepted does not block other changes.
    let mut changed = configs.iter().filter(|(name, value)| before.get(*name) != Some(value));
    changed.try_for_each(|(_, value)| limits::check_config_value(value))?;
    check(image, &change.of, &configs, rules)?;
    check_min_insync_replicas(image, &change.of, &before, &configs)?;
    if let ConfiguredResource::Topic(name) = &change.of {
        mirrors::check_change(&before, &configs)?;
        tiering::check_name(name, &configs)
            .and_then(|()| super::contracts::check(image, name, &configs))
            .and_then(|()| tiering::check(image, &before, &configs, rules))
            .map_err(TopicError::InvalidConfig)?;
    }
    if let ConfiguredResource::Group(_) = change.of {
        let dynamic = dynamic_settings(image, rules.local);
        let check_topic =
            |name: &str| (rules.dead_letter_topic)(name, image.topic(name).map(|topic| &topic.configs), &dynamic);
        share_settings::check(image, &before, &configs, check_topic).map_err(TopicError::InvalidConfig)?;
    }
    Ok(difference(&change.of, &before, &configs))
}

/// The current settings of a resource.
fn current(image: &ClusterImage, of: &ConfiguredResource) -> Result<Configs, TopicError> {
    let found = match of {
        ConfiguredResource::Topic(name) => match image.topic(name) {
            Some(topic) => Some(&topic.configs),
            None => return Err(TopicError::UnknownTopic(format!("The topic '{name}' does not exist."))),
        },
        ConfiguredResource::Broker(id) => image.broker_configs.get(id),
        ConfiguredResource::Brokers => Some(&image.default_broker_configs),
        ConfiguredResource::ClientMetrics(name) if name.is_empty() => {
            return Err(TopicError::InvalidRequest("Subscription name can't be empty".into()));
        }
        ConfiguredResource::ClientMetrics(name) => image.client_metrics.get(name),
        ConfiguredResource::Group(name) if name.is_empty() => {
            return Err(TopicError::InvalidRequest("Default group resources are not allowed.".into()));
        }
        ConfiguredResource::Group(name) => image.group_configs.get(name),
    };
    Ok(found.cloned().unwrap_or_default())
}

fn check(
    image: &ClusterImage,
    of: &ConfiguredResource,
    configs: &Configs,
    rules: &ConfigRules,
) -> Result<(), TopicError> {
    match of {
        ConfiguredResource::Topic(_) => (rules.topic)(configs).map_err(TopicError::InvalidConfig),
        ConfiguredResource::Broker(id) => {
            let before = dynamic_settings(image, *id);
            let after = DynamicSettings { own: configs.clone(), ..before.clone() };
            Ok((rules.broker)(DynamicLevel::Own, &before, &after)?)
        }
        ConfiguredResource::Brokers => {
            let before = dynamic_settings(image, rules.local);
            let after = DynamicSettings { defaults: configs.clone(), ..before.clone() };
            Ok((rules.broker)(DynamicLevel::Defaults, &before, &after)?)
        }
        ConfiguredResource::ClientMetrics(_) => Ok(check_client_metrics(configs)?),
        ConfiguredResource::Group(name) if MirrorNotes::is_resource(name) => Ok(()),
        ConfiguredResource::Group(_) => (rules.group)(configs).map_err(TopicError::InvalidConfig),
    }
}

/// With eligible leader replicas, all brokers must have the same default of `min.insync.replicas`.
fn check_min_insync_replicas(
    image: &ClusterImage,
    of: &ConfiguredResource,
    before: &Configs,
    after: &Configs,
) -> Result<(), TopicError> {
    let has_elr = image.features.get(ELR_VERSION).is_some_and(|level| *level > 0);
    let (before, after) = (before.get(MIN_INSYNC_REPLICAS), after.get(MIN_INSYNC_REPLICAS));
    let refused = match of {
        _ if !has_elr || before == after => return Ok(()),
        ConfiguredResource::Broker(_) => "Broker-level min.insync.replicas cannot be altered while ELR is enabled.",
        ConfiguredResource::Brokers if after.is_none() => {
            "Cluster-level min.insync.replicas cannot be removed while ELR is enabled."
        }
        _ => return Ok(()),
    };
    Err(TopicError::InvalidConfig(refused.into()))
}

/// The dynamic settings of a broker.
fn dynamic_settings(image: &ClusterImage, broker: BrokerId) -> DynamicSettings {
    DynamicSettings {
        defaults: image.default_broker_configs.clone(),
        own: image.broker_configs.get(&broker).cloned().unwrap_or_default(),
    }
}

fn not_a_list(name: &str, verb: &str) -> TopicError {
    TopicError::InvalidConfig(format!("Can't {verb} to key {name} because its type is not LIST."))
}

impl From<DynamicConfigError> for TopicError {
    fn from(refusal: DynamicConfigError) -> TopicError {
        match refusal {
            DynamicConfigError::InvalidRequest(text) => TopicError::InvalidRequest(text),
            DynamicConfigError::InvalidConfig(text) => TopicError::InvalidConfig(text),
        }
    }
}

fn apply(
    configs: &mut Configs,
    name: &str,
    operation: &ConfigOperation,
    list_default: impl Fn(&str, &str) -> Result<String, TopicError>,
) -> Result<(), TopicError> {
    let given = |value: &Option<String>| {
        let missing = || TopicError::InvalidRequest(format!("Null value not supported for : {name}"));
        value.clone().ok_or_else(missing)
    };
    let list = |configs: &Configs, verb: &str| {
        let default = list_default(name, verb)?;
        let text = configs.get(name).cloned().unwrap_or(default);
        Ok::<_, TopicError>(text.split(',').filter(|item| !item.is_empty()).map(str::to_owned).collect::<Vec<_>>())
    };
    match operation {
        ConfigOperation::Set(value) => {
            configs.insert(name.to_owned(), given(value)?);
        }
        ConfigOperation::Delete => {
            configs.remove(name);
        }
        ConfigOperation::Append(value) => {
            let value = given(value)?;
            let mut items = list(configs, "APPEND")?;
            let mut present: HashSet<String> = items.iter().cloned().collect();
            items.extend(value.split(',').map(str::to_owned).filter(|item| present.insert(item.clone())));
            configs.insert(name.to_owned(), items.join(","));
        }
        ConfigOperation::Subtract(value) => {
            let value = given(value)?;
            let mut items = list(configs, "SUBTRACT")?;
            let removed: HashSet<&str> = value.split(',').collect();
            items.retain(|item| !removed.contains(item.as_str()));
            configs.insert(name.to_owned(), items.join(","));
        }
    }
    Ok(())
}

/// The records that turn the settings `before` into `after`.
fn difference(of: &ConfiguredResource, before: &Configs, after: &Configs) -> Vec<MetadataRecord> {
    let (resource_type, resource_name) = match of {
        ConfiguredResource::Topic(name) => (resource_type::TOPIC, name.clone()),
        ConfiguredResource::Broker(id) => (resource_type::BROKER, id.to_string()),
        ConfiguredResource::Brokers => (resource_type::BROKER, String::new()),
        ConfiguredResource::ClientMetrics(name) => (resource_type::CLIENT_METRICS, name.clone()),
        ConfiguredResource::Group(name) => (resource_type::GROUP, name.clone()),
    };
    let record = |name: &String, value: Option<&String>| {
        let (resource_name, name, value) = (resource_name.clone(), name.clone(), value.cloned());
        ConfigRecord { resource_type, resource_name, name, value }.into()
    };
    let gone = before.keys().filter(|name| !after.contains_key(*name)).map(|name| record(name, None));
    let set = after.iter().filter(|(name, value)| before.get(*name) != Some(value));
    gone.chain(set.map(|(name, value)| record(name, Some(value)))).collect()
}
