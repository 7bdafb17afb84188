//! Registration of brokers, allocation of producer ids, new leader epochs after an unclean shutdown.
//!
//! Source: Kafka's `ClusterControlManager` and `ProducerIdControlManager`.

use super::{Decision, Error};
use crate::metadata::records::{NewLeader, PartitionChangeRecord, ProducerIdsRecord};
use crate::metadata::{Broker, ClusterImage, Endpoint, SupportedFeature};
use crate::types::{BrokerEpoch, BrokerId, PartitionIndex, ProducerId};
use std::ops::Range;
use uuid::Uuid;

/// How many producer ids are allocated at a time (`ProducerIdsBlock.PRODUCER_ID_BLOCK_SIZE`).
pub const PRODUCER_ID_BLOCK: i64 = 1000;

/// The registration of a broker.
#[derive(Clone, Debug)]
pub struct BrokerRegistration {
    /// Its node id.
    pub id: BrokerId,
    /// A random id of the running process.
    pub incarnation: Uuid,
    /// The addresses for clients and other brokers.
    pub endpoints: Vec<Endpoint>,
    /// Its rack.
    pub rack: Option<String>,
    /// The ids of its log directories (KIP-858).
    pub log_dirs: Vec<Uuid>,
    /// The features that it supports.
    pub features: Vec<SupportedFeature>,
}

/// Replies with the broker epoch. A registration of the same process keeps it; for a new one, it is the offset of the record.
///
/// The broker is unfenced at once, because a broker that calls its controller directly sends no heartbeats.
pub(super) fn decide_registration(image: &ClusterImage, registration: &BrokerRegistration) -> Decision<BrokerEpoch> {
    let BrokerRegistration { id, incarnation, endpoints, rack, log_dirs, features } = registration.clone();
    let registered = image.brokers.get(&id);
    let epoch = registered.filter(|broker| broker.incarnation == incarnation).map(|broker| broker.epoch);
    let epoch = epoch.unwrap_or(BrokerEpoch(image.position.offset.0));
    let broker = Broker {
        id,
        epoch,
        incarnation,
        endpoints,
        features,
        rack,
        fenced: false,
        in_controlled_shutdown: false,
        log_dirs,
        cordoned_log_dirs: None,
    };
    let is_known = registered == Some(&broker);
    let mut records = if is_known { Vec::new() } else { vec![(&broker).into()] };
    // The metadata is in the same directory, so a new id does not mean other records. In a later cluster, it would.
    for topic in image.topics() {
        let moved = (0..)
            .zip(&topic.partitions)
            .filter(|(_, one)| *one.replicas == [id] && one.has_replaced_directory(&broker));
        records.extend(moved.map(|(index, _)| {
            let directories = Some(vec![broker.default_directory()]);
            PartitionChangeRecord { directories, ..PartitionChangeRecord::new(topic.id, PartitionIndex(index)) }.into()
        }));
    }
    (records, epoch)
}

pub(super) fn decide_producer_ids(image: &ClusterImage, broker: BrokerId) -> Result<Decision<Range<i64>>, Error> {
    let first = image.next_producer_id.0;
    let next = first.checked_add(PRODUCER_ID_BLOCK).ok_or(Error::ProducerIdsExhausted)?;
    let broker_epoch = image.brokers.get(&broker).map_or(BrokerEpoch(-1), |broker| broker.epoch);
    let record = ProducerIdsRecord { broker_id: broker, broker_epoch, next_producer_id: ProducerId(next) };
    Ok((vec![record.into()], first..next))
}

/// Begins a new leader epoch for each partition that the broker leads. The broker may have lost the end of its logs, and the epoch
/// distinguishes new records from lost ones at the same offsets (KIP-320).
pub(super) fn decide_next_leader_epochs(image: &ClusterImage, broker: BrokerId) -> Decision<()> {
    let led = image.topics().flat_map(|topic| {
        let partitions = (0..).map(PartitionIndex).zip(&topic.partitions);
        let led = partitions.filter(|(_, partition)| partition.leader == Some(broker));
        led.map(|(index, _)| {
            let leader = NewLeader::Elected(Some(broker));
            PartitionChangeRecord { leader, ..PartitionChangeRecord::new(topic.id, index) }.into()
        })
    });
    (led.collect(), ())
}
