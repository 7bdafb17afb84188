//! An image of the cluster after a record of the metadata log.
//!
//! Invariants:
//! * a published image never changes. Changes apply to a clone, which shares the unchanged parts;
//! * topic names and ids map to each other one to one, and no two topics have the same collision key;
//! * the partitions of a topic are numbered from 0 without gaps.
//!
//! Cloning increments a few reference counts. Topics and ACLs are in persistent maps, so a change of one copies only a few of the others.

mod apply;
mod partition;
mod records;

use super::acls::Acls;
use super::feature::{METADATA_VERSION, METADATA_VERSION_MIN, PINGS};
use super::model::{Broker, Topic};
use super::quota::{QuotaEntity, Quotas};
use super::records::{DelegationTokenRecord, MetadataRecord, RegisterControllerRecord};
use super::scram::{ScramCredential, ScramMechanism};
use super::topics::{TopicNames, Topics};
use crate::config::{Contract, Mirrored, Tiering};
use crate::types::{
    BrokerId, ClusterId, LeaderEpoch, Offset, OffsetAndEpoch, PartitionIndex, ProducerId, TimestampMs, TopicId,
    TopicName,
};
pub use apply::Effect;
use imbl::OrdMap;
pub use records::topic_records;
use std::collections::BTreeMap;
use std::sync::Arc;

type Configs = BTreeMap<String, String>;

/// The metadata of the cluster up to a position in the log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterImage {
    /// The end of the part of the metadata log that the image contains.
    pub position: OffsetAndEpoch,
    /// The id of the cluster.
    pub cluster_id: ClusterId,
    /// The registered brokers.
    pub brokers: BTreeMap<BrokerId, Broker>,
    /// The registered controllers.
    pub controllers: Arc<BTreeMap<BrokerId, RegisterControllerRecord>>,
    /// The first producer id that is not allocated.
    pub next_producer_id: ProducerId,
    /// The finalized features with their levels; level 0 means disabled (KIP-584).
    pub features: BTreeMap<String, i16>,
    /// The settings of individual brokers.
    pub broker_configs: BTreeMap<BrokerId, Configs>,
    /// The defaults for all brokers.
    pub default_broker_configs: Configs,
    /// The client metrics subscriptions by name. Each has at least one setting.
    pub client_metrics: Arc<BTreeMap<String, Configs>>,
    /// The settings of individual groups by id, even if the group does not exist. Each has at least one setting.
    pub group_configs: Arc<BTreeMap<String, Configs>>,
    /// The client quotas. Each entity has at least one.
    pub client_quotas: Arc<BTreeMap<QuotaEntity, Quotas>>,
    /// The SCRAM credentials by user. Each user has at least one.
    pub scram_users: Arc<BTreeMap<String, BTreeMap<ScramMechanism, ScramCredential>>>,
    /// The ACLs.
    pub acls: Arc<Acls>,
    /// The delegation tokens by id. Klamm does not support them, but keeps them for the other nodes of a cluster.
    pub delegation_tokens: Arc<BTreeMap<String, DelegationTokenRecord>>,
    topics: Topics,
    names: Arc<TopicNames>,
    /// The topics by collision key, if their names contain a `.` or `_`. Other names cannot collide.
    collisions: OrdMap<String, TopicName>,
}

/// A record that contradicts the image, because of a bug or because it belongs to another log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Inconsistent {
    /// A topic with this name or id exists.
    #[error("topic '{0}' exists already")]
    TopicExists(TopicName),
    /// The name differs from another one only in `.` and `_`.
    #[error("topic '{0}' collides with topic '{1}'")]
    TopicCollides(TopicName, TopicName),
    /// No topic has this id.
    #[error("there is no topic with id {0}")]
    UnknownTopic(TopicId),
    /// The partition neither exists nor is the next one.
    #[error("partition {1} of topic '{0}' would leave a gap")]
    PartitionGap(TopicName, PartitionIndex),
    /// Leader, ISR and replicas contradict each other.
    #[error("leader, ISR and replicas of partition {1} of topic '{0}' contradict each other")]
    PartitionReplicas(TopicName, PartitionIndex),
    /// An epoch would overflow, or a counter decrease.
    #[error("{0} would overflow or decrease")]
    Counter(&'static str),
}

impl ClusterImage {
    /// The image of a new cluster.
    pub fn new(cluster_id: ClusterId) -> ClusterImage {
        ClusterImage {
            position: OffsetAndEpoch { offset: Offset::ZERO, epoch: LeaderEpoch(0) },
            cluster_id,
            brokers: BTreeMap::new(),
            controllers: Arc::default(),
            next_producer_id: ProducerId(0),
            features: BTreeMap::new(),
            broker_configs: BTreeMap::new(),
            default_broker_configs: BTreeMap::new(),
            client_metrics: Arc::default(),
            group_configs: Arc::default(),
            client_quotas: Arc::default(),
            scram_users: Arc::default(),
            acls: Arc::default(),
            delegation_tokens: Arc::default(),
            topics: Topics::default(),
            names: Arc::default(),
            collisions: OrdMap::new(),
        }
    }

    /// Applies records of this time, in order. The position stays the same.
    ///
    /// # Errors
    /// The first record that contradicts the image. The image is then incomplete and must be discarded.
    pub fn apply(&mut self, time: TimestampMs, records: &[MetadataRecord]) -> Result<(), Inconsistent> {
        records.iter().try_for_each(|record| self.apply_record(time, record).map(drop))
    }

    /// The level of `metadata.version`, which determines how records are encoded; the lowest supported one if it is not finalized.
    pub fn metadata_version(&self) -> i16 {
        self.features.get(METADATA_VERSION).map_or(METADATA_VERSION_MIN, |level| METADATA_VERSION_MIN.max(*level))
    }

    /// Whether this controller has registered as one that responds to pings.
    pub fn answers_pings(&self, controller: BrokerId) -> bool {
        self.controller_supports(controller, PINGS.name)
    }

    /// Whether this controller has registered as one that grants leases.
    pub fn grants_leases(&self, controller: BrokerId) -> bool {
        self.controller_supports(controller, super::LEASES.name)
    }

    /// Whether all controllers keep the [`unclean_epoch`](super::Placement::unclean_epoch) of partitions. Leases came in the same release.
    pub fn records_unclean_elections(&self) -> bool {
        !self.controllers.is_empty() && self.controllers.keys().all(|id| self.grants_leases(*id))
    }

    /// Whether any partition [awaits its copies](super::PartitionRegistration::awaits_copies).
    pub fn awaits_copies(&self) -> bool {
        self.topics().flat_map(|topic| &topic.partitions).any(|partition| partition.awaits_copies())
    }

    fn controller_supports(&self, controller: BrokerId, name: &str) -> bool {
        let registered = self.controllers.get(&controller);
        registered.is_some_and(|registered| registered.features.iter().any(|feature| feature.name == name))
    }

    /// The topic with this name.
    pub fn topic(&self, name: &str) -> Option<&Arc<Topic>> {
        self.topics.0.get(name)
    }

    /// The topic with this id.
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<Topic>> {
        self.topics.0.get(self.names.get(&id)?)
    }

    /// The names of all topics by id. The map is the same one until a topic is created or deleted.
    pub fn names(&self) -> &Arc<TopicNames> {
        &self.names
    }

    /// Checks that a node without mirrors can use this metadata.
    ///
    /// # Errors
    /// A topic that belongs to a mirror, and the next step.
    pub fn check_no_mirrors(&self) -> Result<(), String> {
        match self.topics().find_map(|topic| Some((&topic.name, topic.configs.get(Mirrored::NAME)?))) {
            Some((topic, mirror)) => Err(format!(
                "topic {topic} belongs to the mirror {mirror}; promote its topics, and run `klamm mirror remove {mirror}`"
            )),
            None => self.noted_mirrors().next().map_or(Ok(()), |mirror| {
                Err(format!("the mirror {mirror} still exists; run `klamm mirror remove {mirror}`"))
            }),
        }
    }

    /// The topics of `before` that no longer exist, under any name.
    pub fn deleted_since<'a>(&'a self, before: &'a Topics) -> Vec<&'a Arc<Topic>> {
        let mut deleted = self.topic_map().changes_since(before).deleted;
        deleted.retain(|topic| self.topic_by_id(topic.id).is_none());
        deleted
    }

    /// Checks that a node without contracts can use this metadata.
    ///
    /// # Errors
    /// A topic with a setting of a contract, and the next step.
    pub fn check_no_contracts(&self) -> Result<(), String> {
        for topic in self.topics() {
            let settings = topic.configs.keys().filter(|name| Contract::is_setting(name));
            let resets = String::from_iter(settings.map(|name| format!(" {name}=")));
            if !resets.is_empty() {
                let name = &topic.name;
                return Err(format!(
                    "topic {name} has a contract; to remove it, run `klamm topic alter {name}{resets}`"
                ));
            }
        }
        Ok(())
    }

    /// Checks that a node without the bucket can use this metadata.
    ///
    /// # Errors
    /// A tiered topic.
    pub fn check_no_tiering(&self) -> Result<(), String> {
        match self.topics().find(|topic| Tiering::from_configs(&topic.configs).is_enabled()) {
            Some(topic) => Err(format!(
                "topic {} has remote.storage.enable=true, so its old records are only in a bucket",
                topic.name
            )),
            None => Ok(()),
        }
    }

    /// Checks that all registered brokers have a bucket.
    ///
    /// # Errors
    /// One that has none, and the next step.
    pub fn check_all_have_buckets(&self) -> Result<(), String> {
        match self.brokers.values().find(|broker| !broker.has_bucket()) {
            Some(Broker { id, .. }) => Err(format!(
                "broker {id} has no url in [tier], or is Apache Kafka or an older Klamm. Set the url on all brokers, and replace or \
                 unregister the others"
            )),
            None => Ok(()),
        }
    }

    /// All topics, sorted by name.
    pub fn topics(&self) -> impl ExactSizeIterator<Item = &Arc<Topic>> + DoubleEndedIterator + Clone {
        self.topics.0.iter().map(|(_, topic)| topic)
    }

    /// All topics, as a value that can be compared quickly with that of another image.
    pub fn topic_map(&self) -> &Topics {
        &self.topics
    }

    /// Whether this broker leads a partition. Reads all of them if not.
    pub fn is_a_leader(&self, broker: BrokerId) -> bool {
        self.topics().flat_map(|topic| &topic.partitions).any(|partition| partition.leader == Some(broker))
    }

    /// Another topic whose name differs from this one only in `.` and `_`.
    pub fn colliding_topic(&self, name: &TopicName) -> Option<&TopicName> {
        if !may_collide(name) {
            return None;
        }
        self.collisions.get(&name.collision_key()).filter(|existing| *existing != name)
    }
}

fn may_collide(name: &TopicName) -> bool {
    name.as_str().contains(['.', '_'])
}
