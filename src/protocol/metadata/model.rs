//! The parts of a cluster: brokers, topics, partitions.
//!
//! Invariants: `isr` is a subset of `replicas`. `leader` is in `isr`, or there is none. The number of a partition is its index in
//! [`Topic::partitions`].

use super::feature::{BUCKET, LINK_PROBES, LOG_REPORTS, SupportedFeature};
use crate::types::{
    BrokerEpoch, BrokerId, LeaderEpoch, PartitionEpoch, PartitionIndex, TimestampMs, TopicId, TopicName,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use uuid::Uuid;

/// The setting of a topic, or the default of the cluster, that lets a replica outside the ISR become the leader.
pub const UNCLEAN_ELECTION: &str = "unclean.leader.election.enable";

/// A topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// Its name, unique in the cluster.
    pub name: TopicName,
    /// Its id. Only a mirror reuses one, and only if no running broker has seen it.
    pub id: TopicId,
    /// When it was created.
    pub created_at: TimestampMs,
    /// Its partitions, by number.
    pub partitions: Vec<PartitionRegistration>,
    /// The settings that override the broker's, by Kafka's names.
    pub configs: BTreeMap<String, String>,
}

impl Broker {
    /// Whether the broker supports this level of a feature.
    pub fn supports(&self, feature: &str, level: i16) -> bool {
        self.features.iter().any(|known| known.name == feature && (known.min_level..=known.max_level).contains(&level))
    }

    /// Whether the broker reports the logs of partitions without a leader to the active controller.
    pub fn reports_logs(&self) -> bool {
        self.supports(LOG_REPORTS.name, 1)
    }

    /// The boot id of its machine, if it has registered one. Apache Kafka and earlier versions of Klamm do not.
    pub fn boot_id(&self) -> Option<&str> {
        self.features.iter().find_map(SupportedFeature::boot_id)
    }

    /// Whether the broker has `url` in `[tier]`.
    pub fn has_bucket(&self) -> bool {
        self.supports(BUCKET.name, 1)
    }

    /// Whether the broker grants leases, and leads only with them.
    pub fn uses_leases(&self) -> bool {
        self.supports(super::LEASES.name, 1)
    }

    /// Whether the broker probes its links to other brokers, however busy it is.
    pub fn sends_probes(&self) -> bool {
        self.supports(LINK_PROBES.name, 1)
    }
}

impl Topic {
    /// Whether share groups may write dead letters to it.
    pub fn takes_dead_letters(&self) -> bool {
        let setting = self.configs.get("errors.deadletterqueue.group.enable");
        setting.is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    /// The partition with this number, if it exists.
    pub fn partition(&self, index: PartitionIndex) -> Option<&PartitionRegistration> {
        self.partitions.get(usize::try_from(index.0).ok()?)
    }

    /// The number of partitions, in the type that the protocol uses.
    pub fn partition_count(&self) -> i32 {
        i32::try_from(self.partitions.len()).unwrap_or(i32::MAX)
    }

    /// The number of replicas of the first partition, which Kafka calls the topic's replication factor.
    pub fn replication_factor(&self) -> usize {
        self.partitions.first().map_or(0, |partition| partition.replicas.len())
    }
}

/// The replicas and the leader of a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionRegistration {
    /// The brokers with a replica, the preferred leader first.
    pub replicas: Arc<[BrokerId]>,
    /// The in-sync replicas.
    pub isr: Arc<[BrokerId]>,
    /// The leader, if there is one.
    pub leader: Option<BrokerId>,
    /// Incremented by each election.
    pub leader_epoch: LeaderEpoch,
    /// Incremented by each change.
    pub partition_epoch: PartitionEpoch,
    /// The directories and the reassignment of its replicas. Partitions may share it.
    pub placement: Arc<Placement>,
}

#[cfg(debug_assertions)]
impl PartitionRegistration {
    /// A new partition whose only replica is on this broker.
    pub fn on(broker: BrokerId) -> PartitionRegistration {
        PartitionRegistration {
            replicas: [broker].into(),
            isr: [broker].into(),
            leader: Some(broker),
            leader_epoch: LeaderEpoch(0),
            partition_epoch: PartitionEpoch(0),
            placement: Arc::default(),
        }
    }
}

/// Details of a partition's replicas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Placement {
    /// The directory of each replica (KIP-858), in the order of the replicas.
    pub directories: Vec<Uuid>,
    /// Replicas that a reassignment adds.
    pub adding: Vec<BrokerId>,
    /// Replicas that a reassignment removes.
    pub removing: Vec<BrokerId>,
    /// Eligible leader replicas: not in sync, but with all committed records (KIP-966).
    pub eligible: Vec<BrokerId>,
    /// The last known eligible leader replicas.
    pub last_eligible: Vec<BrokerId>,
    /// Whether the leader was elected uncleanly and has not confirmed yet that it continues with the records that it has (KIP-704).
    pub is_recovering: bool,
    /// The last leader epoch that an unclean election or `klamm cluster recover` has begun. Committed records of earlier epochs may be
    /// missing. Snapshots of Apache Kafka and of earlier versions lack it.
    pub unclean_epoch: Option<LeaderEpoch>,
}

/// A registered broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broker {
    /// Its node id.
    pub id: BrokerId,
    /// The epoch of its registration: the offset of the record in the metadata log (KIP-903).
    pub epoch: BrokerEpoch,
    /// A random id of the running process.
    pub incarnation: Uuid,
    /// The addresses for clients and other brokers.
    pub endpoints: Vec<Endpoint>,
    /// The features that it supports (KIP-584).
    pub features: Vec<SupportedFeature>,
    /// Its rack.
    pub rack: Option<String>,
    /// Whether it is fenced: it leads no partition and joins no ISR.
    pub fenced: bool,
    /// Whether it is in controlled shutdown.
    pub in_controlled_shutdown: bool,
    /// The ids of its available log directories (KIP-858).
    pub log_dirs: Vec<Uuid>,
    /// The ids of cordoned log directories; `None` until the broker has reported them.
    pub cordoned_log_dirs: Option<Vec<Uuid>>,
}

/// The address of a broker's listener.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Endpoint {
    /// The listener's name.
    pub name: String,
    /// The advertised host.
    pub host: String,
    /// The advertised port.
    pub port: u16,
    /// The security protocol.
    pub protocol: SecurityProtocol,
}

/// Kafka's security protocols (`org.apache.kafka.common.security.auth.SecurityProtocol`).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum SecurityProtocol {
    /// Neither encrypted nor authenticated.
    Plaintext,
    /// TLS.
    Ssl,
    /// SASL over plain TCP.
    SaslPlaintext,
    /// SASL over TLS.
    SaslSsl,
}

impl SecurityProtocol {
    const ALL: [SecurityProtocol; 4] = [
        SecurityProtocol::Plaintext,
        SecurityProtocol::Ssl,
        SecurityProtocol::SaslPlaintext,
        SecurityProtocol::SaslSsl,
    ];

    /// Its number in Kafka's requests and records.
    pub fn code(self) -> i16 {
        self as i16
    }

    /// The protocol with this number.
    pub fn from_code(code: i16) -> Option<SecurityProtocol> {
        SecurityProtocol::ALL.into_iter().find(|protocol| protocol.code() == code)
    }
}
