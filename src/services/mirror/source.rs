//! The source cluster of a mirror: its client, and its metadata.

use super::problem::Problem;
use crate::client::{Cluster, Connection, Error, Settings};
use crate::config::{MirrorConfig, Mirrored};
use crate::metadata::ClusterImage;
use crate::types::{LeaderEpoch, OFFSETS_TOPIC, TopicId};
use crate::wire::ErrorCode;
use kafka_protocol::error::ParseResponseErrorCode;
use kafka_protocol::messages::{ApiKey, MetadataResponse};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use uuid::Uuid;

/// The default timeout. A machine of the source that vanishes can delay the copy for this long.
const TIMEOUT: Duration = Duration::from_secs(15);
/// The first version of Fetch that reports a divergence.
const FETCH_VERSION_MIN: i16 = 12;

/// The selected topics of the source, at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SourceImage {
    pub(super) cluster_id: String,
    /// The advertised hosts and ports.
    addresses: BTreeSet<(String, i32)>,
    pub(super) topics: BTreeMap<String, SourceTopic>,
    /// `__consumer_offsets`; `None` if it does not exist, or the mirror's user may not describe it.
    pub(super) coordinators: Option<SourceTopic>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct SourceTopic {
    /// Nil if the source's `inter.broker.protocol.version` is below 2.8.
    pub(super) id: Uuid,
    pub(super) partitions: BTreeMap<i32, SourceLeader>,
    /// The median of its partitions. One that moves has more for a while.
    pub(super) replicas: usize,
    /// The partitions with replicas outside their ISR, each with the size of the ISR.
    pub(super) shrunk: BTreeMap<i32, usize>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct SourceLeader {
    /// −1 if there is none.
    pub(super) broker: i32,
    pub(super) epoch: LeaderEpoch,
}

/// The settings of the client for a mirror's source. Blocks on the disk.
///
/// # Errors
/// A file cannot be read, or a setting is invalid.
pub fn client_settings(config: &MirrorConfig) -> Result<Settings, Error> {
    let client_id = format!("klamm-mirror-{}", config.name);
    let mut settings = Settings { brokers: Vec::new(), client_id, timeout: TIMEOUT, ..Settings::default() };
    if let Some(path) = &config.client_file {
        settings.load(path)?;
    }
    config.client.iter().try_for_each(|(name, value)| settings.set(name, &value.0))?;
    if settings.brokers.is_empty() {
        return Err(Error::Usage("brokers is missing: set it to the HOST:PORT of the source".into()));
    }
    Ok(Settings { cluster_id: config.cluster_id.clone(), ..settings })
}

/// A connection for fetches from a broker of the source.
pub(super) async fn connect(cluster: &Cluster, broker: i32) -> Result<Connection, Problem> {
    let connection = cluster.take_connection(broker).await;
    let connection = connection.map_err(|error| Problem::BrokerUnreachable(broker, error))?;
    let versions = connection.versions().get(&(ApiKey::Fetch as i16));
    if versions.is_some_and(|versions| *versions.end() >= FETCH_VERSION_MIN) {
        Ok(connection)
    } else {
        Err(Problem::OldBroker)
    }
}

impl SourceImage {
    /// Asks any broker of the source.
    pub(super) async fn read(cluster: &Cluster, config: &MirrorConfig) -> Result<SourceImage, Error> {
        let mut response = cluster.metadata(None).await?;
        if response.brokers.is_empty() {
            return Err(Error::Usage("the source has no metadata yet".into()));
        }
        response.topics.retain(|topic| {
            topic.name.as_ref().is_some_and(|name| name.as_str() == OFFSETS_TOPIC || config.selects_topic(name))
        });
        Ok(SourceImage::from(response))
    }

    /// Whether the source's address has moved to this cluster. Different clusters can have the same id.
    pub(super) fn is_same_cluster(&self, local: &ClusterImage) -> bool {
        let mut endpoints = local.brokers.values().flat_map(|broker| broker.endpoints.iter());
        *self.cluster_id == *local.cluster_id.0
            && endpoints.any(|own| self.addresses.contains(&(own.host.clone(), own.port.into())))
    }

    /// Whether no group can have changed its coordinator since an earlier image, as far as the metadata shows.
    pub(super) fn has_coordinators_of(&self, earlier: &SourceImage) -> bool {
        self.addresses == earlier.addresses && self.coordinators == earlier.coordinators
    }

    /// The value of [`Mirrored::SOURCE_ID`] for a copy of this topic.
    pub(super) fn source_id(&self, topic: &SourceTopic) -> String {
        if topic.id.is_nil() { self.cluster_id.clone() } else { TopicId(topic.id).to_string() }
    }

    /// The topic from which a local one was copied; `None` if it is missing or was created again.
    pub(super) fn original(&self, name: &str, copy: &Mirrored) -> Option<&SourceTopic> {
        self.topics
            .get(name)
            .filter(|topic| copy.source_id == self.cluster_id || copy.source_id == self.source_id(topic))
    }
}

impl From<MetadataResponse> for SourceImage {
    fn from(response: MetadataResponse) -> SourceImage {
        let mut topics = BTreeMap::new();
        for topic in response.topics {
            let exists = matches!(topic.error_code.err(), None | Some(ErrorCode::LeaderNotAvailable));
            let Some(name) = topic.name.filter(|_| exists && !topic.partitions.is_empty()) else { continue };
            let partitions = topic.partitions.iter().map(|found| {
                (
                    found.partition_index,
                    SourceLeader { broker: found.leader_id.0, epoch: LeaderEpoch(found.leader_epoch) },
                )
            });
            let mut counts = Vec::from_iter(topic.partitions.iter().map(|found| found.replica_nodes.len()));
            let replicas = *counts.select_nth_unstable(topic.partitions.len() / 2).1;
            let shrunk = topic.partitions.iter().filter(|found| found.isr_nodes.len() < found.replica_nodes.len());
            let shrunk = shrunk.map(|found| (found.partition_index, found.isr_nodes.len())).collect();
            let found = SourceTopic { id: topic.topic_id, partitions: partitions.collect(), replicas, shrunk };
            topics.insert(name.to_string(), found);
        }
        let addresses = response.brokers.iter().map(|broker| (broker.host.to_string(), broker.port)).collect();
        let coordinators = topics.remove(OFFSETS_TOPIC);
        SourceImage { cluster_id: response.cluster_id.unwrap_or_default().to_string(), addresses, topics, coordinators }
    }
}
