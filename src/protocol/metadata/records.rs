//! The records of Kafka's metadata log, with all of their fields and versions up to `metadata.version` 33 (Kafka 4.4).
//!
//! The value of a record is: frame version 1, API key, version (unsigned varints), then the fields.
//!
//! Invariants:
//! * no input panics;
//! * a record of an unknown type or version is an error. Skipping it could make the metadata wrong;
//! * encoding a decoded record again yields the same bytes, if `metadata.version` is still the same.
//!
//! Source: `MetadataRecordSerde`, `MetadataVersion`, `metadata/src/main/resources/common/metadata/*.json`.

#[macro_use]
mod definition;
mod fields;
#[cfg(test)]
mod tests;

use super::{Acl, Endpoint, EntityName, QuotaValue, ScramCredential, SupportedFeature};
use crate::types::{
    BrokerEpoch, BrokerId, InvalidTopicName, LeaderEpoch, PartitionEpoch, PartitionIndex, ProducerId, TimestampMs,
    TopicId, TopicName,
};
use crate::wire::Malformed;
use crate::wire::codec::{DecodeError, Dialect, Entries, Format, Reader, Writer, layouts};
use uuid::Uuid;

const FRAME_VERSION: u32 = 1;

/// Why the value of a metadata record cannot be decoded.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum InvalidRecord {
    /// The record ends too early or too late.
    #[error("it is truncated or contains a wrong length")]
    Malformed,
    /// The frame before the record has a newer version.
    #[error("frame version {0} is unknown")]
    UnknownFrameVersion(u32),
    /// The record has a type of a newer Kafka.
    #[error("record type {0} is unknown")]
    UnknownKey(u32),
    /// The record has a version of a newer Kafka.
    #[error("version {version} of record type {key} is unknown")]
    UnknownVersion {
        /// The API key, which is the type of the record.
        key: u32,
        /// The version.
        version: u32,
    },
    /// A field has a value of a newer Kafka.
    #[error("{name} {code} is unknown")]
    UnknownCode {
        /// The name of the field.
        name: &'static str,
        /// Its value.
        code: i16,
    },
    /// A topic has an invalid name.
    #[error(transparent)]
    TopicName(#[from] InvalidTopicName),
}

impl From<Malformed> for InvalidRecord {
    fn from(_: Malformed) -> InvalidRecord {
        InvalidRecord::Malformed
    }
}

impl From<DecodeError> for InvalidRecord {
    fn from(error: DecodeError) -> InvalidRecord {
        match error {
            DecodeError::Malformed(_) | DecodeError::Negative(_) => InvalidRecord::Malformed,
            DecodeError::UnknownCode { name, code } => InvalidRecord::UnknownCode { name, code },
            DecodeError::TopicName(error) => InvalidRecord::TopicName(error),
        }
    }
}

impl MetadataRecord {
    /// Decodes the value of a record.
    ///
    /// # Errors
    /// The record is damaged, or was written by a newer Kafka.
    pub fn decode(value: &[u8]) -> Result<MetadataRecord, InvalidRecord> {
        let mut reader = Reader::with_dialect(value, Format::FLEXIBLE, Dialect::Metadata);
        let frame_version = reader.unsigned_varint("the frame version")?;
        if frame_version != FRAME_VERSION {
            return Err(InvalidRecord::UnknownFrameVersion(frame_version));
        }
        let key = reader.unsigned_varint("the type")?;
        let version = reader.unsigned_varint("the version")?;
        let record = MetadataRecord::read(key, version, &mut reader)?;
        reader.end()?;
        Ok(record)
    }

    /// Encodes the record as the controllers of a cluster with this `metadata.version` do. Fields that they do not support are left out.
    pub fn encode(&self, metadata_version: i16) -> Vec<u8> {
        let (key, levels) = self.definition();
        let newest = levels.iter().filter(|level| **level <= metadata_version).count() as u32;
        let version = match self {
            // Kafka chooses the version by the changed field here.
            MetadataRecord::BrokerRegistrationChange(change) => newest.min(change.lowest_version()),
            _ => newest,
        };
        let mut value = Vec::new();
        let mut writer = Writer::new(&mut value, Format::new(version as i16, 0));
        for number in [FRAME_VERSION, key, version] {
            writer.unsigned_varint(number);
        }
        self.write(&mut writer);
        value
    }
}

impl BrokerRegistrationChangeRecord {
    /// The lowest version with all changed fields.
    fn lowest_version(&self) -> u32 {
        if self.cordoned_log_dirs.is_some() {
            3
        } else if !self.log_dirs.is_empty() {
            2
        } else {
            u32::from(self.in_controlled_shutdown)
        }
    }
}

impl NoOpRecord {
    /// The record as Kafka writes it.
    pub const EMPTY: NoOpRecord =
        NoOpRecord { cause: None, user: None, address: None, client_id: None, deleted_topics: Vec::new() };
}

impl PartitionChangeRecord {
    /// A record that changes nothing but the partition epoch.
    pub fn new(topic_id: TopicId, partition: PartitionIndex) -> PartitionChangeRecord {
        PartitionChangeRecord {
            partition,
            topic_id,
            isr: None,
            leader: NewLeader::Unchanged,
            replicas: None,
            removing_replicas: None,
            adding_replicas: None,
            leader_recovery_state: None,
            eligible_leader_replicas: None,
            last_known_elr: None,
            directories: None,
        }
    }
}

/// Whether a leader has recovered from an unclean election (KIP-704).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LeaderRecoveryState {
    /// The leader was in the ISR, or has recovered.
    #[default]
    Recovered,
    /// The leader was elected uncleanly and has not recovered yet.
    Recovering,
}

impl LeaderRecoveryState {
    /// Its code in Kafka's requests and records.
    pub fn code(self) -> i8 {
        self as i8
    }

    /// The state with this code.
    pub fn from_code(code: i8) -> Option<LeaderRecoveryState> {
        [LeaderRecoveryState::Recovered, LeaderRecoveryState::Recovering].into_iter().find(|state| state.code() == code)
    }
}

/// The effect of a [`PartitionChangeRecord`] on the partition's leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum NewLeader {
    /// The leader and the leader epoch stay the same.
    #[default]
    Unchanged,
    /// A new leader epoch begins, with this leader, which may be the same as before, or with none.
    Elected(Option<BrokerId>),
}

records! {
    /// Registers a broker.
    0 RegisterBroker(RegisterBrokerRecord) since [7, 8, 17, 30] {
        broker_id: BrokerId;
        is_migrating_zk_broker: bool, since 2;
        incarnation_id: Uuid;
        broker_epoch: BrokerEpoch;
        endpoints: Vec<Endpoint>;
        features: Vec<SupportedFeature>;
        rack: Option<String>;
        fenced: bool;
        in_controlled_shutdown: bool, since 1;
    } tagged {
        /// The ids of the available log directories (KIP-858).
        0 => log_dirs: Vec<Uuid>, since 3;
        /// The ids of cordoned log directories; `None` until the broker has reported them in a heartbeat.
        1 => cordoned_log_dirs: Option<Vec<Uuid>>, since 4;
    }

    /// Removes a broker from the cluster.
    1 UnregisterBroker(UnregisterBrokerRecord) since [] {
        broker_id: BrokerId;
        broker_epoch: BrokerEpoch;
    }

    /// Creates a topic, whose partitions follow.
    2 Topic(TopicRecord) since [] {
        name: TopicName;
        topic_id: TopicId;
    }

    /// Creates or replaces a partition.
    3 Partition(PartitionRecord) since [17, 23] {
        partition: PartitionIndex;
        topic_id: TopicId;
        replicas: Vec<BrokerId>;
        isr: Vec<BrokerId>;
        removing_replicas: Vec<BrokerId>;
        adding_replicas: Vec<BrokerId>;
        leader: Option<BrokerId>;
        leader_epoch: LeaderEpoch;
        partition_epoch: PartitionEpoch;
        /// The log directory of each replica, in the order of the replicas (KIP-858).
        directories: Vec<Uuid>, since 1;
    } tagged {
        0 => leader_recovery_state: LeaderRecoveryState;
        /// Replicas that are not in sync, but have all committed records (KIP-966).
        1 => eligible_leader_replicas: Option<Vec<BrokerId>>, since 2;
        2 => last_known_elr: Option<Vec<BrokerId>>, since 2;
        /// Klamm's own: see [`Placement`](super::Placement). 0 for none.
        10000 => unclean_epoch: i32;
    }

    /// Sets a setting, or removes it if there is no value.
    4 Config(ConfigRecord) since [] {
        /// The code of a resource type, such as [`TOPIC`](resource_type::TOPIC). Kafka adds types without a new `metadata.version`.
        resource_type: i8;
        resource_name: String;
        name: String;
        value: Option<String>;
    }

    /// Changes a partition. Fields that are `None` stay the same. The partition epoch is incremented in any case.
    5 PartitionChange(PartitionChangeRecord) since [17, 23] {
        partition: PartitionIndex;
        topic_id: TopicId;
    } tagged {
        0 => isr: Option<Vec<BrokerId>>;
        1 => leader: NewLeader;
        2 => replicas: Option<Vec<BrokerId>>;
        3 => removing_replicas: Option<Vec<BrokerId>>;
        4 => adding_replicas: Option<Vec<BrokerId>>;
        5 => leader_recovery_state: Option<LeaderRecoveryState>;
        6 => eligible_leader_replicas: Option<Vec<BrokerId>>, since 2;
        7 => last_known_elr: Option<Vec<BrokerId>>, since 2;
        8 => directories: Option<Vec<Uuid>>, since 1;
    }

    /// Fences a broker. Newer controllers write a [`BrokerRegistrationChangeRecord`].
    7 FenceBroker(FenceBrokerRecord) since [] {
        broker_id: BrokerId;
        broker_epoch: BrokerEpoch;
    }

    /// Unfences a broker. Newer controllers write a [`BrokerRegistrationChangeRecord`].
    8 UnfenceBroker(UnfenceBrokerRecord) since [] {
        broker_id: BrokerId;
        broker_epoch: BrokerEpoch;
    }

    /// Deletes a topic with its partitions and settings.
    9 RemoveTopic(RemoveTopicRecord) since [] {
        topic_id: TopicId;
    }

    /// Creates or renews a delegation token (KIP-48).
    10 DelegationToken(DelegationTokenRecord) since [] {
        owner: String;
        requester: String;
        renewers: Vec<String>;
        issue_timestamp: TimestampMs;
        max_timestamp: TimestampMs;
        expiration_timestamp: TimestampMs;
        token_id: String;
    }

    /// Sets a user's SCRAM credential.
    11 UserScramCredential(UserScramCredentialRecord) since [] {
        name: String;
        /// The code of a [`ScramMechanism`](super::ScramMechanism).
        mechanism: i8;
        credential: ScramCredential;
    }

    /// Finalizes a feature at a level (KIP-584).
    12 FeatureLevel(FeatureLevelRecord) since [] {
        name: String;
        feature_level: i16;
    }

    /// Sets a client quota, or removes it if there is no value.
    14 ClientQuota(ClientQuotaRecord) since [] {
        /// The parts of the [`QuotaEntity`](super::QuotaEntity).
        entity: Vec<(String, EntityName)> as Entries;
        key: String;
        value: Option<QuotaValue>;
    }

    /// Allocates a block of producer ids to a broker.
    15 ProducerIds(ProducerIdsRecord) since [] {
        broker_id: BrokerId;
        broker_epoch: BrokerEpoch;
        /// The first id that is not allocated.
        next_producer_id: ProducerId;
    }

    /// Changes the registration of a broker.
    17 BrokerRegistrationChange(BrokerRegistrationChangeRecord) since [7, 17, 30] {
        broker_id: BrokerId;
        broker_epoch: BrokerEpoch;
    } tagged {
        /// Whether the broker is fenced from now on; `None` if that does not change.
        0 => fenced: Option<bool>;
        /// Whether a controlled shutdown begins.
        1 => in_controlled_shutdown: bool, since 1;
        /// The ids of the available log directories; empty if they do not change.
        2 => log_dirs: Vec<Uuid>, since 2;
        /// The ids of cordoned log directories; `None` if they do not change.
        3 => cordoned_log_dirs: Option<Vec<Uuid>>, since 3;
    }

    /// Creates an ACL.
    18 AccessControlEntry(AccessControlEntryRecord) since [] {
        id: Uuid;
        acl: Acl;
    }

    /// Deletes an ACL.
    19 RemoveAccessControlEntry(RemoveAccessControlEntryRecord) since [] {
        id: Uuid;
    }

    /// Changes nothing. Kafka's active controller writes it regularly, so that the log advances (KIP-835). The tagged fields are
    /// Klamm's, and explain the other records of the batch.
    20 NoOp(NoOpRecord) since [] {} tagged {
        /// Why the controller has taken partitions from a broker.
        10000 => cause: Option<String>;
        /// The client that has changed settings. An anonymous one has no user.
        10001 => user: Option<String>;
        10002 => address: Option<String>;
        10003 => client_id: Option<String>;
        /// In a snapshot: the last topics that the records which it replaces have deleted.
        10004 => deleted_topics: Vec<TopicId>;
    }

    /// The state of a migration from ZooKeeper. Only logs that began before Kafka 4.0 contain it.
    21 ZkMigrationState(ZkMigrationStateRecord) since [] {
        state: i8;
    }

    /// Deletes a user's SCRAM credential.
    22 RemoveUserScramCredential(RemoveUserScramCredentialRecord) since [] {
        name: String;
        /// The code of a [`ScramMechanism`](super::ScramMechanism).
        mechanism: i8;
    }

    /// Begins a metadata transaction (KIP-868): the records after it take effect when it ends.
    23 BeginTransaction(BeginTransactionRecord) since [] {} tagged {
        0 => name: Option<String>;
    }

    /// Ends a metadata transaction.
    24 EndTransaction(EndTransactionRecord) since [] {}

    /// Aborts a metadata transaction: its records have no effect.
    25 AbortTransaction(AbortTransactionRecord) since [] {} tagged {
        0 => reason: Option<String>;
    }

    /// Deletes a delegation token.
    26 RemoveDelegationToken(RemoveDelegationTokenRecord) since [] {
        token_id: String;
    }

    /// Registers a controller (KIP-919).
    27 RegisterController(RegisterControllerRecord) since [] {
        controller_id: BrokerId;
        incarnation_id: Uuid;
        zk_migration_ready: bool;
        endpoints: Vec<Endpoint>;
        features: Vec<SupportedFeature>;
    }

    /// Clears the eligible leader replicas of a topic, or of all topics (KIP-966).
    28 ClearElr(ClearElrRecord) since [] {
        topic_name: Option<TopicName>;
    }

    /// Removes the registration of a controller.
    29 UnregisterController(UnregisterControllerRecord) since [] {
        controller_id: BrokerId;
    }
}

/// The codes of resource types in a [`ConfigRecord`] (`ConfigResource.Type`).
pub mod resource_type {
    /// A topic.
    pub const TOPIC: i8 = 2;
    /// A broker, or all brokers if the name is empty.
    pub const BROKER: i8 = 4;
    /// A client metrics subscription (KIP-714).
    pub const CLIENT_METRICS: i8 = 16;
    /// A group.
    pub const GROUP: i8 = 32;
}
