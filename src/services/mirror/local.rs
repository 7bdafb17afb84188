//! The cluster into which a mirror copies, as one of its brokers reaches it.

use crate::client::admin::Admin;
use crate::client::{Destination, Error, Partition, Router, check, text};
use crate::config::Mirrored;
use crate::coordinator::GroupCoordinator;
use crate::kraft::controller::Membership;
use crate::metadata::Topic;
use crate::partition::PartitionManager;
use crate::types::{OFFSETS_TOPIC, TRANSACTIONS_TOPIC, TimestampMs};
use kafka_protocol::messages::FindCoordinatorRequest;
use std::collections::{BTreeMap, HashMap};
use std::ops::Range;
use std::sync::Arc;

/// The parts of a broker that its mirrors use.
pub struct LocalCluster {
    /// The metadata.
    pub membership: Arc<dyn Membership>,
    /// The partitions on this broker.
    pub partitions: Arc<PartitionManager>,
    /// The groups that this broker coordinates.
    pub groups: Arc<GroupCoordinator>,
    /// Sends requests with the login of this broker, also those that it forwards to a controller.
    pub router: Router,
}

/// A topic that belongs to a mirror.
#[derive(Clone, Debug)]
pub(super) struct LocalTopic {
    pub(super) topic: Arc<Topic>,
    pub(super) mirrored: Mirrored,
}

impl LocalTopic {
    /// The fewest replicas of any partition, without those that are being added.
    pub(super) fn replicas(&self) -> usize {
        self.topic.partitions.iter().map(|one| one.replicas.len() - one.placement.adding.len()).min().unwrap_or(0)
    }
}

/// `CoordinatorType`.
#[derive(Clone, Copy, Debug)]
pub(super) enum CoordinatorKind {
    Group = 0,
    Transaction = 1,
}

impl LocalCluster {
    pub(super) fn admin(&self) -> Admin {
        Admin::new(self.router.clone())
    }

    pub(super) fn now(&self) -> TimestampMs {
        self.partitions.now()
    }

    /// Whether this broker creates the topics. For a moment, two brokers may; the controller then refuses one of them.
    pub(super) fn is_planner(&self) -> bool {
        self.planner() == Some(self.partitions.config().node_id)
    }

    pub(super) fn planner(&self) -> Option<crate::types::BrokerId> {
        let image = self.membership.image();
        image.brokers.values().filter(|broker| !broker.fenced).map(|broker| broker.id).min()
    }

    /// The topics of all mirrors.
    pub(super) fn topics(&self) -> Vec<LocalTopic> {
        let mirrored = |topic: &Arc<Topic>| {
            Some(LocalTopic { mirrored: Mirrored::from_configs(&topic.configs)?, topic: topic.clone() })
        };
        self.membership.image().topics().filter_map(mirrored).collect()
    }

    /// Creates the topic of a kind of coordinator if it is missing, as the first request of a client does.
    pub(super) async fn create_coordinators(&self, kind: CoordinatorKind) -> Result<(), Error> {
        let topic = match kind {
            CoordinatorKind::Group => OFFSETS_TOPIC,
            CoordinatorKind::Transaction => TRANSACTIONS_TOPIC,
        };
        if self.membership.image().topic(topic).is_some() {
            return Ok(());
        }
        let request =
            FindCoordinatorRequest::default().with_key_type(kind as i8).with_coordinator_keys(vec![text("mirror")]);
        let found = self.router.ask(Destination::AnyBroker, |_| request).await?.coordinators;
        found.iter().try_for_each(|one| check(one.error_code, None, format!("could not create {topic}")))
    }

    /// A number that rises whenever a group gets another coordinator.
    pub(super) fn coordinator_epochs(&self) -> i64 {
        let image = self.membership.image();
        image
            .topic(OFFSETS_TOPIC)
            .iter()
            .flat_map(|topic| &topic.partitions)
            .map(|one| i64::from(one.leader_epoch.0))
            .sum()
    }

    /// The offsets that consumers can read, in each of these partitions whose leader responds.
    pub(super) async fn offset_ranges(
        &self,
        partitions: Vec<&Partition>,
    ) -> Result<HashMap<Partition, Range<i64>>, Error> {
        let admin = self.admin();
        Ok(admin.offset_ranges(&admin.last_leaders(partitions).await?).await.found)
    }

    /// The offset after the last committed record from the source, in each partition whose leader responds.
    pub(super) async fn copied_ends(&self, topics: &[&LocalTopic]) -> HashMap<Partition, i64> {
        let mut epochs = BTreeMap::new();
        for LocalTopic { topic, mirrored } in topics {
            let partitions = (0..topic.partition_count()).map(|index| (topic.name.to_string(), index));
            epochs.extend(partitions.map(|partition| (partition, mirrored.first_epoch.0 - 1)));
        }
        self.admin().epoch_ends(&epochs).await.unwrap_or_default()
    }
}
