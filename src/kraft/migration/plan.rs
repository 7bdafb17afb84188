//! Converts the metadata of a standalone node of Apache Kafka. It reads the partitions' files, and changes nothing.

use super::{Error, Plan};
use crate::config::{
    BrokerConfig, DynamicLevel, DynamicSettings, Tiering, check_client_metrics, check_group_config_anywhere,
    check_topic_configs,
};
use crate::metadata::records::{ConfigRecord, MetadataRecord, resource_type};
use crate::metadata::{
    CLUSTER_FEATURES, ClusterImage, ELR_VERSION, OldPassword, PartitionRegistration, Placement, Replay, Topic,
};
use crate::storage::KafkaDirectory;
use crate::types::{BrokerId, LeaderEpoch, PartitionEpoch, PartitionIndex, TimestampMs, TopicId};
use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

/// The settings that are set to -1 to keep all records.
const KEPT: &[&str] = &["retention.ms", "retention.bytes"];

/// Names and values.
type Configs = BTreeMap<String, String>;

pub(super) fn build(directory: &KafkaDirectory, replay: &Replay) -> Result<Plan, Error> {
    let node_id = directory.node_id();
    let mut image = replay.image().clone();
    let (mut refused, mut notes) = (Vec::new(), Vec::new());
    if !image.acls.is_empty() {
        let count = image.acls.len();
        notes.push(format!("{count} ACLs are taken over; as in Kafka they count with authorizer.class.name"));
    }
    let unreadable = check_directories(directory, &image, &mut refused, &mut notes)?;
    keep_broker_configs(&mut image, node_id, &mut notes);
    let mut changes = Vec::new();
    for topic in image.topics() {
        changes.extend(lead_anew(topic, node_id, directory.directory_id()));
        let left_out = unserved(&topic.configs);
        changes.extend(left_out.iter().map(|(name, _)| config(topic, name, None)));
        if !left_out.is_empty() || unreadable.contains(&topic.id) {
            notes.extend(left_out.iter().map(|(_, what)| format!("topic {}: {what}", topic.name)));
            notes.push(keep_all(topic, &left_out));
            changes.extend(KEPT.iter().map(|name| config(topic, name, Some("-1"))));
        }
    }
    keep_client_metrics(&mut image, &mut notes);
    keep_group_configs(&mut image, &mut notes);
    if !image.delegation_tokens.is_empty() {
        notes.push("delegation tokens are not taken over".into());
    }
    notes.extend(replay.ignored().iter().map(|what| format!("{what} are not taken over")));
    if !refused.is_empty() {
        return Err(Error::Unservable(refused));
    }
    image.apply(TimestampMs(0), &changes).expect("they are of topics and partitions of the image");
    // The node registers itself, and finalizes the features that are left without a level.
    image.brokers.clear();
    image.controllers = Arc::default();
    image.features.retain(|name, level| {
        name != ELR_VERSION
            && CLUSTER_FEATURES.iter().any(|feature| feature.name == name && feature.levels.contains(level))
    });
    image.delegation_tokens = Arc::default();
    let (topics, partitions) = (image.topics().len(), image.topics().map(|topic| topic.partitions.len()).sum());
    let cluster_id = directory.cluster_id().clone();
    Ok(Plan { cluster_id, node_id, topics, partitions, notes, metadata: Some(image) })
}

fn config(topic: &Topic, name: &str, value: Option<&str>) -> MetadataRecord {
    let (resource_name, name, value) = (topic.name.as_str().to_owned(), name.to_owned(), value.map(str::to_owned));
    ConfigRecord { resource_type: resource_type::TOPIC, resource_name, name, value }.into()
}

/// The note that a topic keeps all records, with its earlier settings.
fn keep_all(topic: &Topic, left_out: &[(String, String)]) -> String {
    let is_taken = |name: &&&str| !left_out.iter().any(|(left_out, _)| left_out == **name);
    let kept = KEPT.iter().filter(is_taken).filter_map(|name| topic.configs.get(*name).map(|before| (name, before)));
    let before: Vec<_> = kept.map(|(name, before)| format!("; {name} was {before}")).collect();
    let until = "until its retention.ms and retention.bytes are set or deleted";
    format!("topic {} keeps all records {until}{}", topic.name, before.concat())
}

/// Compares the directories with the metadata. Returns the topics with unreadable records.
fn check_directories(
    directory: &KafkaDirectory,
    image: &ClusterImage,
    refused: &mut Vec<String>,
    notes: &mut Vec<String>,
) -> Result<HashSet<TopicId>, Error> {
    let mut unreadable = HashSet::new();
    let found = directory.partitions()?;
    let known: HashSet<_> = found.iter().map(|found| (found.topic_id, found.topic_partition.partition)).collect();
    for topic in image.topics() {
        let all = (0..).map(PartitionIndex).take(topic.partitions.len());
        refused.extend(all.filter(|index| !known.contains(&(Some(topic.id), *index))).map(|index| {
            format!("{}-{index} has no directory here: a directory of log.dirs alone cannot be taken over", topic.name)
        }));
    }
    for partition in &found {
        let name = &partition.topic_partition;
        let Some(id) = partition.topic_id.filter(|id| image.topic_by_id(*id).is_some()) else {
            // The first start would set it aside.
            refused.push(format!("{name} belongs to no topic of the metadata: move it away if it is not wanted"));
            continue;
        };
        if let Some(why) = directory.unreadable(partition)? {
            notes.push(format!("{name} has records that cannot be read, {why}"));
            unreadable.insert(id);
        }
    }
    Ok(unreadable)
}

/// The node leads in a new epoch, as after any start of Kafka.
fn lead_anew(
    topic: &Topic,
    node_id: BrokerId,
    directory: Option<TopicId>,
) -> impl Iterator<Item = MetadataRecord> + '_ {
    let only: Arc<[BrokerId]> = [node_id].into();
    let directories = directory.iter().map(|id| id.0).collect();
    let placement = Arc::new(Placement { directories, ..Placement::default() });
    (0..).map(PartitionIndex).zip(&topic.partitions).map(move |(index, partition)| {
        let led = PartitionRegistration {
            replicas: only.clone(),
            isr: only.clone(),
            leader: Some(node_id),
            leader_epoch: LeaderEpoch(partition.leader_epoch.0.saturating_add(1)),
            partition_epoch: PartitionEpoch(partition.partition_epoch.0.saturating_add(1)),
            placement: placement.clone(),
        };
        led.to_record(topic.id, index).into()
    })
}

/// The unsupported settings of a topic, with the reasons.
fn unserved(configs: &Configs) -> Vec<(String, String)> {
    let refusal = |(name, value): (&String, &String)| {
        let setting = BTreeMap::from([(name.clone(), value.clone())]);
        let tiered = Tiering::from_configs(&setting)
            .is_enabled()
            .then(|| "Klamm cannot read the remote storage of Apache Kafka".to_owned());
        let refusal = check_topic_configs(&setting).err().or(tiered)?;
        Some((name.clone(), format!("{name}={value} is left out: {refusal}")))
    };
    configs.iter().filter_map(refusal).collect()
}

/// Keeps the dynamic settings of all brokers and of this one, if Klamm can change them at run time. One may depend on another, so rejected
/// ones are tried again as long as that helps.
fn keep_broker_configs(image: &mut ClusterImage, node_id: BrokerId, notes: &mut Vec<String>) {
    let (broker, mut settings) = (BrokerConfig::default(), DynamicSettings::default());
    let defaults = std::mem::take(&mut image.default_broker_configs);
    let mut of_brokers = std::mem::take(&mut image.broker_configs);
    let own = of_brokers.remove(&node_id).unwrap_or_default();
    notes.extend(
        of_brokers.keys().map(|other| format!("the settings of broker {other} are left out: it is not this one")),
    );
    let mut pending: Vec<_> = defaults.into_iter().map(|(name, value)| (DynamicLevel::Defaults, name, value)).collect();
    pending.extend(own.into_iter().map(|(name, value)| (DynamicLevel::Own, name, value)));
    loop {
        let before = pending.len();
        pending.retain(|(level, name, value)| {
            let after = settings.with(*level, name, value);
            let is_refused = broker.check_dynamic(*level, &settings, &after).is_err();
            if !is_refused {
                settings = after;
                let taken = match level {
                    DynamicLevel::Defaults => &mut image.default_broker_configs,
                    DynamicLevel::Own => image.broker_configs.entry(node_id).or_default(),
                };
                taken.insert(name.clone(), value.clone());
            }
            is_refused
        });
        if pending.len() == before {
            break;
        }
    }
    for (level, name, value) in pending {
        let refusal = broker.check_dynamic(level, &settings, &settings.with(level, &name, &value)).err();
        let refusal = refusal.map(|refusal| refusal.to_string()).unwrap_or_default();
        // The value may be a password.
        notes.push(format!("the broker's {name} is left out: {refusal}"));
    }
}

fn keep_client_metrics(image: &mut ClusterImage, notes: &mut Vec<String>) {
    Arc::make_mut(&mut image.client_metrics).retain(|name, configs| match check_client_metrics(configs) {
        Ok(()) => true,
        Err(refusal) => {
            notes.push(format!("the subscription {name} is left out: {refusal}"));
            false
        }
    });
}

/// The limits for these settings are in the broker's file, which is not read here.
fn keep_group_configs(image: &mut ClusterImage, notes: &mut Vec<String>) {
    Arc::make_mut(&mut image.group_configs).retain(|group, configs| {
        if OldPassword::is_resource(group) {
            return true;
        }
        configs.retain(|name, value| match check_group_config_anywhere(name, value) {
            Ok(()) => true,
            Err(refusal) => {
                notes.push(format!("group {group}: {name}={value} is left out: {refusal}"));
                false
            }
        });
        !configs.is_empty()
    });
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::types::ClusterId;

    #[test]
    fn a_dropped_setting_is_reported_without_its_value() {
        let mut image = ClusterImage::new(ClusterId::random());
        let name = "listener.name.other.plain.sasl.jaas.config";
        image.default_broker_configs.insert(name.into(), "Module required password=\"secret\";".into());
        let mut notes = Vec::new();
        keep_broker_configs(&mut image, BrokerId(1), &mut notes);
        assert!(notes[0].contains(name) && !notes[0].contains("secret"), "{notes:?}");
    }

    #[test]
    fn the_old_passwords_of_users_return_from_apache_kafka() {
        let mut image = ClusterImage::new(ClusterId::random());
        let configs = Configs::from([("ada".into(), "1:4096:AAAA:AAAAAAAA".into())]);
        image.group_configs = Arc::new([("__klamm_users".into(), configs)].into());
        let mut notes = Vec::new();
        keep_group_configs(&mut image, &mut notes);
        assert_eq!((image.old_passwords("ada").len(), notes.len()), (1, 0), "{notes:?}");
    }

    #[test]
    fn settings_that_need_each_other_are_taken_together() {
        let configs = [("max.connections.per.ip", "0"), ("max.connections.per.ip.overrides", "127.0.0.1:9")];
        let configs = configs.map(|(name, value)| (name.to_owned(), value.to_owned()));
        let mut image = ClusterImage::new(ClusterId::random());
        image.default_broker_configs = configs.into();
        let mut notes = Vec::new();
        keep_broker_configs(&mut image, BrokerId(1), &mut notes);
        assert_eq!((image.default_broker_configs.len(), notes.len()), (2, 0), "{notes:?}");
    }
}
