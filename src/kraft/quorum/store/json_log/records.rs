//! The records of the JSON log. Each becomes one or more of Kafka's records.
//!
//! Invariant: the names of variants and fields are those in the files of earlier releases, and never change.

use crate::metadata::records::{
    AccessControlEntryRecord, ClientQuotaRecord, ConfigRecord, FeatureLevelRecord, LeaderRecoveryState, MetadataRecord,
    NewLeader, PartitionChangeRecord, PartitionRecord, ProducerIdsRecord, RegisterBrokerRecord,
    RemoveAccessControlEntryRecord, RemoveTopicRecord, RemoveUserScramCredentialRecord, TopicRecord,
    UserScramCredentialRecord, resource_type,
};
use crate::metadata::{
    Acl, ClusterImage, Endpoint, Inconsistent, QuotaEntity, QuotaValue, ScramCredential, ScramMechanism,
};
use crate::types::{
    BrokerEpoch, BrokerId, LeaderEpoch, PartitionEpoch, PartitionIndex, ProducerId, TimestampMs, TopicId, TopicName,
};
use serde::Deserialize;
use uuid::Uuid;

/// A change of the cluster's metadata.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) enum Record {
    /// Registers a broker, and replaces an earlier registration with the same id.
    RegisterBroker {
        /// Its node id.
        id: BrokerId,
        /// A random id of the running process.
        #[serde(with = "base64_uuid")]
        incarnation: Uuid,
        /// The addresses for clients and other brokers.
        endpoints: Vec<Endpoint>,
        /// Its rack.
        #[serde(default)]
        rack: Option<String>,
        /// Whether it is fenced.
        #[serde(default)]
        fenced: bool,
        /// Its broker epoch. If absent, it is the index of the log entry with this record. Only snapshots contain it.
        #[serde(default)]
        epoch: Option<BrokerEpoch>,
    },
    /// Creates a topic without partitions.
    Topic {
        /// Its name.
        name: TopicName,
        /// Its id.
        id: TopicId,
        /// The time of the decision.
        created_at: TimestampMs,
    },
    /// Creates the next partition of a topic, or replaces an existing one.
    Partition {
        /// The topic.
        topic: TopicId,
        /// The number.
        partition: PartitionIndex,
        /// The brokers with a replica, the preferred leader first.
        replicas: Vec<BrokerId>,
        /// The in-sync replicas.
        isr: Vec<BrokerId>,
        /// The leader.
        leader: Option<BrokerId>,
        /// Incremented by each election.
        leader_epoch: LeaderEpoch,
        /// Incremented by each change.
        partition_epoch: PartitionEpoch,
    },
    /// Deletes a topic with its partitions and settings.
    RemoveTopic {
        /// The topic.
        id: TopicId,
    },
    /// Sets a setting, or removes it if there is no value.
    Config {
        /// The resource that the setting belongs to.
        resource: ConfigResource,
        /// Its name in Kafka.
        name: String,
        /// Its value as a string.
        value: Option<String>,
    },
    /// Allocates a block of producer ids.
    ProducerIds {
        /// The first id that is not allocated.
        next: ProducerId,
        /// The broker that the last block was allocated to.
        broker: BrokerId,
    },
    /// Finalizes a feature at a level; level 0 disables it (KIP-584).
    FeatureLevel {
        /// Its name.
        name: String,
        /// The level.
        level: i16,
    },
    /// Increments the leader epochs of all partitions that this broker leads. The broker may have lost the end of its logs, and the epoch
    /// distinguishes new records from lost ones at the same offsets (KIP-320). One record covers any number of partitions.
    NextLeaderEpochs {
        /// The leader, which does not change.
        leader: BrokerId,
    },
    /// Sets a client quota, or removes it if there is no value.
    ClientQuota {
        /// The clients that it applies to.
        entity: QuotaEntity,
        /// Its name in Kafka.
        key: String,
        /// The limit.
        value: Option<QuotaValue>,
    },
    /// Sets a user's credential for a mechanism, or removes it if there is none. Since format 3.
    ScramCredential {
        /// The user's name.
        user: String,
        /// The mechanism.
        mechanism: ScramMechanism,
        /// The new credential.
        credential: Option<ScramCredential>,
    },
    /// Creates an ACL. Since format 3.
    AccessControlEntry(Acl),
    /// Deletes an ACL. Since format 3.
    RemoveAccessControlEntry(Acl),
}

/// The resource of a [`Record::Config`].
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) enum ConfigResource {
    /// A topic.
    Topic(TopicId),
    /// A broker.
    Broker(BrokerId),
    /// The defaults for all brokers.
    Brokers,
    /// A client metrics subscription, by name (KIP-714).
    ClientMetrics(String),
    /// A group. Since format 3.
    Group(String),
}

impl Record {
    /// Applies the record to an image. `index` is that of its entry, and `directory` the node's log directory.
    ///
    /// # Errors
    /// The record contradicts the image.
    pub(super) fn apply(self, image: &mut ClusterImage, index: u64, directory: Uuid) -> Result<(), Inconsistent> {
        let mut time = TimestampMs(0);
        let records = match self {
            Record::RegisterBroker { id, incarnation, endpoints, rack, fenced, epoch } => {
                let entry = BrokerEpoch(i64::try_from(index).map_err(|_| Inconsistent::Counter("the broker epoch"))?);
                vec![MetadataRecord::RegisterBroker(RegisterBrokerRecord {
                    broker_id: id,
                    is_migrating_zk_broker: false,
                    incarnation_id: incarnation,
                    broker_epoch: epoch.unwrap_or(entry),
                    endpoints,
                    features: Vec::new(),
                    rack,
                    fenced,
                    in_controlled_shutdown: false,
                    log_dirs: Vec::new(),
                    cordoned_log_dirs: None,
                })]
            }
            Record::Topic { name, id, created_at } => {
                time = created_at;
                vec![TopicRecord { name, topic_id: id }.into()]
            }
            Record::Partition { topic, partition, replicas, isr, leader, leader_epoch, partition_epoch } => {
                vec![MetadataRecord::Partition(PartitionRecord {
                    unclean_epoch: 0,
                    partition,
                    topic_id: topic,
                    directories: vec![directory; replicas.len()],
                    replicas,
                    isr,
                    removing_replicas: Vec::new(),
                    adding_replicas: Vec::new(),
                    leader,
                    leader_epoch,
                    partition_epoch,
                    leader_recovery_state: LeaderRecoveryState::Recovered,
                    eligible_leader_replicas: None,
                    last_known_elr: None,
                })]
            }
            Record::RemoveTopic { id } => vec![RemoveTopicRecord { topic_id: id }.into()],
            Record::Config { resource, name, value } => {
                let (resource_type, resource_name) = match resource {
                    ConfigResource::Topic(id) => {
                        let topic = image.topic_by_id(id).ok_or(Inconsistent::UnknownTopic(id))?;
                        (resource_type::TOPIC, topic.name.as_str().to_owned())
                    }
                    ConfigResource::Broker(id) => (resource_type::BROKER, id.to_string()),
                    ConfigResource::Brokers => (resource_type::BROKER, String::new()),
                    ConfigResource::ClientMetrics(name) => (resource_type::CLIENT_METRICS, name),
                    ConfigResource::Group(name) => (resource_type::GROUP, name),
                };
                vec![ConfigRecord { resource_type, resource_name, name, value }.into()]
            }
            Record::ProducerIds { next, broker } => {
                let broker_epoch = BrokerEpoch(-1);
                vec![ProducerIdsRecord { broker_id: broker, broker_epoch, next_producer_id: next }.into()]
            }
            Record::FeatureLevel { name, level } => vec![FeatureLevelRecord { name, feature_level: level }.into()],
            Record::NextLeaderEpochs { leader } => next_leader_epochs(image, leader),
            Record::ClientQuota { entity, key, value } => {
                vec![ClientQuotaRecord { entity: entity.into_parts(), key, value }.into()]
            }
            Record::ScramCredential { user: name, mechanism, credential } => {
                let mechanism = mechanism.code();
                vec![match credential {
                    Some(credential) => UserScramCredentialRecord { name, mechanism, credential }.into(),
                    None => RemoveUserScramCredentialRecord { name, mechanism }.into(),
                }]
            }
            Record::AccessControlEntry(acl) => vec![AccessControlEntryRecord { id: Uuid::new_v4(), acl }.into()],
            Record::RemoveAccessControlEntry(acl) => {
                let id = image.acls.id(&acl);
                id.map(|id| RemoveAccessControlEntryRecord { id }.into()).into_iter().collect()
            }
        };
        image.apply(time, &records)
    }
}

fn next_leader_epochs(image: &ClusterImage, leader: BrokerId) -> Vec<MetadataRecord> {
    let mut changes = Vec::new();
    for topic in image.topics() {
        let partitions = (0..).map(PartitionIndex).zip(&topic.partitions);
        changes.extend(partitions.filter(|(_, partition)| partition.leader == Some(leader)).map(|(index, _)| {
            let change = PartitionChangeRecord::new(topic.id, index);
            PartitionChangeRecord { leader: NewLeader::Elected(Some(leader)), ..change }.into()
        }));
    }
    changes
}

/// Kafka's text form of a UUID, as [`TopicId`] implements it.
mod base64_uuid {
    use crate::types::TopicId;
    use serde::{Deserialize, Deserializer};
    use uuid::Uuid;

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Uuid, D::Error> {
        TopicId::deserialize(deserializer).map(|id| id.0)
    }
}
