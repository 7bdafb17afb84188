//! Applies the records of the metadata log to an image.
//!
//! Source: `MetadataDelta` and the deltas that it contains.

use super::partition::{change_partition, put_partition};
use super::{ClusterImage, Configs, Inconsistent, may_collide};
use crate::metadata::records::{
    BrokerRegistrationChangeRecord, ClientQuotaRecord, ConfigRecord, MetadataRecord, PartitionChangeRecord,
    RegisterBrokerRecord, resource_type,
};
use crate::metadata::{Broker, QuotaEntity, ScramCredential, ScramMechanism, Topic};
use crate::types::{BrokerId, PartitionIndex, TimestampMs, TopicId, TopicName};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The effect of a record on an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect {
    /// The image has changed.
    Changed,
    /// The record contains nothing that belongs into an image.
    Unchanged,
    /// The record belongs to something that Klamm does not know, which this names.
    Ignored(&'static str),
}

impl ClusterImage {
    /// Applies a record of this time. The position stays the same.
    ///
    /// # Errors
    /// The record contradicts the image, which is then incomplete and must be discarded.
    pub fn apply_record(&mut self, time: TimestampMs, record: &MetadataRecord) -> Result<Effect, Inconsistent> {
        match record {
            MetadataRecord::RegisterBroker(record) => {
                self.brokers.insert(record.broker_id, record.into());
            }
            MetadataRecord::UnregisterBroker(record) => {
                self.brokers.remove(&record.broker_id);
            }
            MetadataRecord::BrokerRegistrationChange(record) => self.change_broker(record),
            MetadataRecord::FenceBroker(record) => self.fence(record.broker_id, true),
            MetadataRecord::UnfenceBroker(record) => self.fence(record.broker_id, false),
            MetadataRecord::RegisterController(record) => {
                Arc::make_mut(&mut self.controllers).insert(record.controller_id, record.clone());
            }
            MetadataRecord::UnregisterController(record) => {
                Arc::make_mut(&mut self.controllers).remove(&record.controller_id);
            }
            MetadataRecord::Topic(record) => self.insert_topic(Topic {
                name: record.name.clone(),
                id: record.topic_id,
                created_at: time,
                partitions: Vec::new(),
                configs: BTreeMap::new(),
            })?,
            MetadataRecord::Partition(record) => put_partition(self.topic_mut(record.topic_id)?, record)?,
            MetadataRecord::PartitionChange(record) => change_partition(self.topic_mut(record.topic_id)?, record)?,
            MetadataRecord::RemoveTopic(record) => self.remove_topic(record.topic_id)?,
            MetadataRecord::ClearElr(record) => self.clear_eligible_replicas(record.topic_name.as_ref())?,
            MetadataRecord::Config(record) => return Ok(self.set_config(record)),
            MetadataRecord::ProducerIds(record) => {
                if record.next_producer_id < self.next_producer_id {
                    return Err(Inconsistent::Counter("the next producer id"));
                }
                self.next_producer_id = record.next_producer_id;
            }
            MetadataRecord::FeatureLevel(record) => {
                self.features.insert(record.name.clone(), record.feature_level);
            }
            MetadataRecord::ClientQuota(record) => return Ok(self.set_quota(record)),
            MetadataRecord::UserScramCredential(record) => {
                return Ok(self.set_credential(&record.name, record.mechanism, Some(&record.credential)));
            }
            MetadataRecord::RemoveUserScramCredential(record) => {
                return Ok(self.set_credential(&record.name, record.mechanism, None));
            }
            MetadataRecord::AccessControlEntry(record) => {
                Arc::make_mut(&mut self.acls).insert(record.id, record.acl.clone());
            }
            MetadataRecord::RemoveAccessControlEntry(record) => Arc::make_mut(&mut self.acls).remove(record.id),
            MetadataRecord::DelegationToken(record) => {
                Arc::make_mut(&mut self.delegation_tokens).insert(record.token_id.clone(), record.clone());
            }
            MetadataRecord::RemoveDelegationToken(record) => {
                Arc::make_mut(&mut self.delegation_tokens).remove(&record.token_id);
            }
            MetadataRecord::BeginTransaction(_)
            | MetadataRecord::EndTransaction(_)
            | MetadataRecord::AbortTransaction(_)
            | MetadataRecord::NoOp(_)
            | MetadataRecord::ZkMigrationState(_) => return Ok(Effect::Unchanged),
        }
        Ok(Effect::Changed)
    }

    fn change_broker(&mut self, change: &BrokerRegistrationChangeRecord) {
        let Some(broker) = self.brokers.get_mut(&change.broker_id) else { return };
        broker.fenced = change.fenced.unwrap_or(broker.fenced);
        broker.in_controlled_shutdown |= change.in_controlled_shutdown;
        if !change.log_dirs.is_empty() {
            broker.log_dirs.clone_from(&change.log_dirs);
        }
        if change.cordoned_log_dirs.is_some() {
            broker.cordoned_log_dirs.clone_from(&change.cordoned_log_dirs);
        }
    }

    fn fence(&mut self, id: BrokerId, fenced: bool) {
        if let Some(broker) = self.brokers.get_mut(&id) {
            broker.fenced = fenced;
        }
    }

    fn set_config(&mut self, record: &ConfigRecord) -> Effect {
        const UNKNOWN: Effect = Effect::Ignored("settings of unknown resources");
        let ConfigRecord { resource_type, resource_name, name, value } = record;
        let value = value.as_deref();
        match *resource_type {
            resource_type::TOPIC => {
                let topic = self.topic(resource_name).map(|topic| topic.id);
                let Some(Ok(topic)) = topic.map(|id| self.topic_mut(id)) else { return UNKNOWN };
                set(&mut topic.configs, name, value);
            }
            resource_type::BROKER if resource_name.is_empty() => set(&mut self.default_broker_configs, name, value),
            resource_type::BROKER => {
                let Ok(id) = resource_name.parse() else { return UNKNOWN };
                set(self.broker_configs.entry(BrokerId(id)).or_default(), name, value);
                self.broker_configs.retain(|_, configs| !configs.is_empty());
            }
            resource_type::CLIENT_METRICS => set_named(&mut self.client_metrics, resource_name, name, value),
            resource_type::GROUP => set_named(&mut self.group_configs, resource_name, name, value),
            _ => return UNKNOWN,
        }
        Effect::Changed
    }

    fn set_quota(&mut self, record: &ClientQuotaRecord) -> Effect {
        let Some(entity) = QuotaEntity::from_parts(record.entity.clone()) else {
            return Effect::Ignored("quotas of unknown kinds");
        };
        let all = Arc::make_mut(&mut self.client_quotas);
        let quotas = all.entry(entity.clone()).or_default();
        match record.value {
            Some(value) => quotas.insert(record.key.clone(), value),
            None => quotas.remove(&record.key),
        };
        if quotas.is_empty() {
            all.remove(&entity);
        }
        Effect::Changed
    }

    fn set_credential(&mut self, user: &str, mechanism: i8, credential: Option<&ScramCredential>) -> Effect {
        let Some(mechanism) = ScramMechanism::from_code(mechanism) else {
            return Effect::Ignored("passwords for unknown mechanisms");
        };
        let all = Arc::make_mut(&mut self.scram_users);
        let credentials = all.entry(user.to_owned()).or_default();
        match credential {
            Some(credential) => credentials.insert(mechanism, credential.clone()),
            None => credentials.remove(&mechanism),
        };
        if credentials.is_empty() {
            all.remove(user);
        }
        Effect::Changed
    }

    fn insert_topic(&mut self, topic: Topic) -> Result<(), Inconsistent> {
        let (name, id) = (topic.name.clone(), topic.id);
        if self.topics.0.contains_key(&name) || self.names.contains_key(&id) {
            return Err(Inconsistent::TopicExists(name));
        }
        if let Some(existing) = self.colliding_topic(&name) {
            return Err(Inconsistent::TopicCollides(name, existing.clone()));
        }
        if may_collide(&name) {
            self.collisions.insert(name.collision_key(), name.clone());
        }
        Arc::make_mut(&mut self.names).insert(id, name.clone());
        self.topics.0.insert(name, Arc::new(topic));
        Ok(())
    }

    fn remove_topic(&mut self, id: TopicId) -> Result<(), Inconsistent> {
        let name = Arc::make_mut(&mut self.names).remove(&id).ok_or(Inconsistent::UnknownTopic(id))?;
        if may_collide(&name) {
            self.collisions.remove(&name.collision_key());
        }
        self.topics.0.remove(&name);
        Ok(())
    }

    fn topic_mut(&mut self, id: TopicId) -> Result<&mut Topic, Inconsistent> {
        let name = self.names.get(&id).ok_or(Inconsistent::UnknownTopic(id))?;
        let topic = self.topics.0.get_mut(name).ok_or(Inconsistent::UnknownTopic(id))?;
        Ok(Arc::make_mut(topic))
    }

    /// Clears the eligible leader replicas of a topic, or of all topics. That changes only the partitions that have any.
    fn clear_eligible_replicas(&mut self, name: Option<&TopicName>) -> Result<(), Inconsistent> {
        let topics = self.topics().filter(|topic| name.is_none_or(|name| *name == topic.name));
        let mut changes = Vec::new();
        for topic in topics {
            for (index, partition) in (0..).map(PartitionIndex).zip(&topic.partitions) {
                let placement = &partition.placement;
                if !placement.eligible.is_empty() || !placement.last_eligible.is_empty() {
                    changes.push(PartitionChangeRecord {
                        eligible_leader_replicas: Some(Vec::new()),
                        last_known_elr: Some(Vec::new()),
                        ..PartitionChangeRecord::new(topic.id, index)
                    });
                }
            }
        }
        changes.iter().try_for_each(|change| change_partition(self.topic_mut(change.topic_id)?, change))
    }
}

impl From<&RegisterBrokerRecord> for Broker {
    fn from(record: &RegisterBrokerRecord) -> Broker {
        Broker {
            id: record.broker_id,
            epoch: record.broker_epoch,
            incarnation: record.incarnation_id,
            endpoints: record.endpoints.clone(),
            features: record.features.clone(),
            rack: record.rack.clone(),
            fenced: record.fenced,
            in_controlled_shutdown: record.in_controlled_shutdown,
            log_dirs: record.log_dirs.clone(),
            cordoned_log_dirs: record.cordoned_log_dirs.clone(),
        }
    }
}

fn set(configs: &mut Configs, name: &str, value: Option<&str>) {
    match value {
        Some(value) => configs.insert(name.to_owned(), value.to_owned()),
        None => configs.remove(name),
    };
}

/// Sets or removes a setting of a named resource, and removes the resource when it has no settings.
fn set_named(all: &mut Arc<BTreeMap<String, Configs>>, of: &str, name: &str, value: Option<&str>) {
    let all = Arc::make_mut(all);
    let configs = all.entry(of.to_owned()).or_default();
    set(configs, name, value);
    if configs.is_empty() {
        all.remove(of);
    }
}
