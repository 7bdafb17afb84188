//! The records from which an image can be built again, as a snapshot contains them.
//!
//! Invariant: each topic precedes its settings and partitions, and the levels of features come first, because they determine how the other
//! records are encoded.
//!
//! Source: `MetadataImage.write`.

use super::{ClusterImage, Configs};
use crate::metadata::records::{
    AccessControlEntryRecord, ClientQuotaRecord, ConfigRecord, FeatureLevelRecord, LeaderRecoveryState, MetadataRecord,
    PartitionRecord, ProducerIdsRecord, RegisterBrokerRecord, TopicRecord, UserScramCredentialRecord, resource_type,
};
use crate::metadata::{Broker, PartitionRegistration, Topic};
use crate::types::{BrokerEpoch, BrokerId, PartitionIndex, TimestampMs, TopicId};

impl ClusterImage {
    /// The records that build this image, with their times. The time of a topic is that of its creation; the others have none.
    pub fn records(&self) -> impl Iterator<Item = (Option<TimestampMs>, MetadataRecord)> + '_ {
        let topics = self.topics().flat_map(|topic| {
            let time = topic.created_at;
            topic_records(topic).map(move |record| (Some(time), record))
        });
        let features = self.features.iter().map(|(name, level)| feature_record(name, *level));
        let controllers = self.controllers.values().map(|controller| controller.clone().into());
        let brokers = self.brokers.values().map(|broker| broker.into());
        let others = self.settings().chain(self.security()).chain([self.producer_ids()]);
        let first = features.chain(controllers).chain(brokers);
        first.map(|record| (None, record)).chain(topics).chain(others.map(|record| (None, record)))
    }

    fn settings(&self) -> impl Iterator<Item = MetadataRecord> + '_ {
        let defaults = config_records(resource_type::BROKER, String::new(), &self.default_broker_configs);
        let brokers = self.broker_configs.iter();
        let brokers = brokers.flat_map(|(id, configs)| config_records(resource_type::BROKER, id.to_string(), configs));
        let named =
            [(resource_type::CLIENT_METRICS, &self.client_metrics), (resource_type::GROUP, &self.group_configs)];
        let named = named.into_iter().flat_map(|(resource_type, all)| {
            all.iter().flat_map(move |(name, configs)| config_records(resource_type, name.clone(), configs))
        });
        let quotas = self.client_quotas.iter().flat_map(|(entity, quotas)| {
            quotas.iter().map(|(key, value)| {
                let (entity, key) = (entity.clone().into_parts(), key.clone());
                ClientQuotaRecord { entity, key, value: Some(*value) }.into()
            })
        });
        defaults.chain(brokers).chain(named).chain(quotas)
    }

    fn security(&self) -> impl Iterator<Item = MetadataRecord> + '_ {
        let users = self.scram_users.iter().flat_map(|(user, credentials)| {
            credentials.iter().map(|(mechanism, credential)| {
                let (name, mechanism, credential) = (user.clone(), mechanism.code(), credential.clone());
                UserScramCredentialRecord { name, mechanism, credential }.into()
            })
        });
        let acls = self.acls.by_id().map(|(id, acl)| AccessControlEntryRecord { id, acl: acl.clone() }.into());
        let tokens = self.delegation_tokens.values().map(|token| token.clone().into());
        users.chain(acls).chain(tokens)
    }

    fn producer_ids(&self) -> MetadataRecord {
        let (broker_id, broker_epoch) = (BrokerId(-1), BrokerEpoch(-1));
        ProducerIdsRecord { broker_id, broker_epoch, next_producer_id: self.next_producer_id }.into()
    }
}

fn feature_record(name: &str, feature_level: i16) -> MetadataRecord {
    FeatureLevelRecord { name: name.to_owned(), feature_level }.into()
}

/// The records that create a topic.
pub fn topic_records(topic: &Topic) -> impl Iterator<Item = MetadataRecord> + '_ {
    let first = TopicRecord { name: topic.name.clone(), topic_id: topic.id }.into();
    let partitions = (0..).map(PartitionIndex).zip(&topic.partitions);
    std::iter::once(first)
        .chain(config_records(resource_type::TOPIC, topic.name.as_str().to_owned(), &topic.configs))
        .chain(partitions.map(|(index, partition)| partition.to_record(topic.id, index).into()))
}

fn config_records(
    resource_type: i8,
    resource_name: String,
    configs: &Configs,
) -> impl Iterator<Item = MetadataRecord> + '_ {
    configs.iter().map(move |(name, value)| {
        let (resource_name, name, value) = (resource_name.clone(), name.clone(), Some(value.clone()));
        ConfigRecord { resource_type, resource_name, name, value }.into()
    })
}

impl From<&Broker> for MetadataRecord {
    fn from(broker: &Broker) -> MetadataRecord {
        MetadataRecord::RegisterBroker(RegisterBrokerRecord {
            broker_id: broker.id,
            is_migrating_zk_broker: false,
            incarnation_id: broker.incarnation,
            broker_epoch: broker.epoch,
            endpoints: broker.endpoints.clone(),
            features: broker.features.clone(),
            rack: broker.rack.clone(),
            fenced: broker.fenced,
            in_controlled_shutdown: broker.in_controlled_shutdown,
            log_dirs: broker.log_dirs.clone(),
            cordoned_log_dirs: broker.cordoned_log_dirs.clone(),
        })
    }
}

impl PartitionRegistration {
    /// The record that creates or replaces this partition.
    pub fn to_record(&self, topic_id: TopicId, partition: PartitionIndex) -> PartitionRecord {
        let placement = &*self.placement;
        let unless_empty = |ids: &Vec<BrokerId>| Some(ids.clone()).filter(|ids| !ids.is_empty());
        PartitionRecord {
            partition,
            topic_id,
            replicas: self.replicas.to_vec(),
            isr: self.isr.to_vec(),
            removing_replicas: placement.removing.clone(),
            adding_replicas: placement.adding.clone(),
            leader: self.leader,
            leader_epoch: self.leader_epoch,
            partition_epoch: self.partition_epoch,
            directories: placement.directories.clone(),
            unclean_epoch: placement.unclean_epoch.map_or(0, |epoch| epoch.0),
            leader_recovery_state: if placement.is_recovering {
                LeaderRecoveryState::Recovering
            } else {
                LeaderRecoveryState::Recovered
            },
            eligible_leader_replicas: unless_empty(&placement.eligible),
            last_known_elr: unless_empty(&placement.last_eligible),
        }
    }
}
