//! The tagged fields that Klamm adds to Kafka's requests and responses. `docs/internals/protocol-extensions.md` is rendered from the table.
//!
//! Invariants:
//! * no other file gives a private tag of the protocol its number;
//! * tags begin at 10,000, because Apache Kafka numbers its own from 0. Within an API, a tag has one meaning;
//! * a sender works with a receiver that skips the field, as Apache Kafka and earlier versions of Klamm do.
//!
//! A *query* is a field that turns DescribeLogDirs into another request. The trait `Query` in `client/query.rs` describes it.

pub mod failed_links;
pub mod founding;
pub mod json;
pub mod refused_leads;
pub mod replica_logs;
pub mod schemas;
pub mod share_status;

use super::ApiKey;
use std::collections::BTreeMap;

/// The topics that a group reads, each with its number of partitions. That is 0 for a topic that does not exist.
pub type GroupTopics = BTreeMap<String, usize>;

/// A row of the table.
#[derive(Debug)]
pub struct Extension {
    /// The APIs whose messages can have the field.
    pub apis: &'static [ApiKey],
    /// The tag of the field.
    pub tag: i32,
    /// What the sender of the request must be allowed to do, on the cluster unless another resource is named.
    pub permission: &'static str,
    /// The first release with the field.
    pub since: &'static str,
    /// What the request and the response have in the field.
    pub contents: &'static str,
}

macro_rules! extensions {
    ($($(#[doc = $contents:literal])+ $name:ident = $tag:literal, $($api:ident)|+, $permission:literal, $since:literal;)+) => {
        $($(#[doc = $contents])+ pub const $name: i32 = $tag;)+

        /// All fields.
        pub const EXTENSIONS: &[Extension] = &[$(Extension {
            apis: &[$(ApiKey::$api),+],
            tag: $name,
            permission: $permission,
            since: $since,
            contents: concat!($($contents),+),
        }),+];
    };
}

extensions! {
    /// Request: the ids of Apache Kafka's controllers that replace all voters, with four bytes each
    SUCCESSORS_TAG = 10_000, AddRaftVoter, "Alter", "0.2.0";
    /// Request: empty. Response, for each partition that the broker leads: a `ShareStatus` in JSON
    SHARE_STATUS_TAG = 10_000, DescribeShareGroupOffsets, "Describe on group and topic", "0.2.0";
    /// With each state: its log epoch and the ends of its backoffs, as in `__share_group_state`
    SHARE_STATE_TAG = 10_000, ReadShareGroupState | WriteShareGroupState, "ClusterAction", "0.3.0";
    /// Response, for each group: why it is not ready, as text
    STREAMS_OBSTACLE_TAG = 10_000, StreamsGroupDescribe, "Describe on the group", "0.3.0";
    /// Request for all offsets, for each group: empty. Response: the topics that the group reads, if known (`GroupTopics` in JSON)
    GROUP_TOPICS_TAG = 10_000, OffsetFetch, "Describe on group and topic", "0.5.0";
    /// Request: the records that a broker has kept (`RetainedRecords`)
    RETAINED_RECORDS_TAG = 10_001, BrokerRegistration, "ClusterAction", "0.3.0";
    /// Request: the replicas of partitions without a leader (`ReplicaLog`). Response: those that start after the sender's
    REPLICA_LOGS_TAG = 10_001, AlterPartition, "ClusterAction", "0.3.0";
    /// Request: the replicas that the operator accepts as leaders (`ReplicaLog`). Response: empty
    ACCEPTED_LOGS_TAG = 10_001, ElectLeaders, "Alter", "0.3.0";
    /// Request: the ISRs that the broker wants to leave (`IsrExit`). Response: empty
    ISR_EXITS_TAG = 10_002, BrokerHeartbeat, "ClusterAction", "0.3.0";
    /// Response from the metadata log: when the cluster was founded, in milliseconds since 1970, with eight bytes
    FOUNDED_AT_TAG = 10_003, Fetch, "ClusterAction", "0.3.0";
    /// Response: the controllers of another cluster with the same id, as addresses with commas between them
    NAMESAKES_TAG = 10_004, DescribeQuorum, "Describe", "0.3.0";
    /// Response to a request for no topics: each `TOPIC-PARTITION` that the broker refuses to lead, with commas between them
    REFUSED_LEADS_TAG = 10_005, DescribeLogDirs, "Describe", "0.3.0";
    /// Request: the replicas whose deletions the sender has repeated in its own (`ReplicaLog`)
    COMPARED_TAG = 10_006, AlterPartition, "ClusterAction", "0.3.0";
    /// Request: empty. The console of a broker reads, and not a consumer
    INTERNAL_READ_TAG = 10_007, Fetch, "ClusterAction", "0.3.0";
    /// Query for the console of another broker: rates, clients and history
    REPORT_TAG = 10_007, DescribeLogDirs, "ClusterAction", "0.3.0";
    /// Response to a request for no topics: the ids of the brokers that do not answer this one's probes, with four bytes each
    FAILED_LINKS_TAG = 10_008, DescribeLogDirs, "Describe", "0.3.0";
    /// In a probe of another broker: the request for a lease, and its response, in JSON
    LEASE_TAG = 10_010, Fetch, "ClusterAction", "0.4.0";
    /// Request: the broker's time. Response, in a cluster of three nodes or more: the ids and times of other nodes. Both in JSON
    CLOCKS_TAG = 10_011, BrokerHeartbeat, "ClusterAction", "0.4.0";
    /// Request, after `klamm cluster recover`: the topic ids and partitions of which the sender has unassigned copies, in JSON
    COPIES_TAG = 10_012, AlterPartition, "ClusterAction", "0.4.0";
    /// Request: the copy from which the broker starts (`BackupStamp` or null). Response: why it does not fit the others. Both in JSON
    BACKUP_TAG = 10_013, BrokerRegistration, "ClusterAction", "0.4.0";
    /// Response to a probe of another broker: how long the disk takes, and whether the broker stays out of ISRs because of that, in JSON
    DISK_TAG = 10_014, Fetch, "ClusterAction", "0.4.0";
    /// Request: the topic ids, partitions and partition epochs in which the sender has synced replicas that a reassignment keeps, in JSON
    SYNCED_REPLICAS_TAG = 10_015, AlterPartition, "ClusterAction", "0.5.0";
    /// Query about mirrors (`mirror::query`)
    MIRROR_TAG = 10_030, DescribeLogDirs, "Describe; also Alter to check a source", "0.3.0";
    /// Request, for each topic: empty. A mirror extends its own topic. The field prevents mistakes, and replaces no permission
    FROM_MIRROR_TAG = 10_031, CreatePartitions, "Alter on the topic", "0.3.0";
    /// Query about the bucket (`tier::query`)
    TIER_TAG = 10_040, DescribeLogDirs, "Describe or ClusterAction for a report, ClusterAction to vouch, Alter to flush or claim", "0.3.0";
    /// Query about damage, records that were set aside, and other findings of a broker (`recovery::query`)
    RECOVERY_TAG = 10_050, DescribeLogDirs, "Describe for findings, ClusterAction for a check; otherwise Alter, and Read, Write or Delete on the topic", "0.4.0";
    /// A request to the schema registry (`RestRequest`)
    REGISTRY_TAG = 10_060, DescribeLogDirs, "that of its subject", "0.4.0";
    /// Records for `_schemas`, if it ends at an offset (`ConditionalAppend`)
    SCHEMA_APPEND_TAG = 10_061, DescribeLogDirs, "ClusterAction", "0.4.0";
    /// Query about the progress of groups, the times of unread records, and connected clients (`applications::query`)
    APPLICATIONS_TAG = 10_070, DescribeLogDirs, "Describe on the group and its topics, or for clients on the cluster; for times, Read on the topic", "0.4.0";
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::HashSet;

    #[test]
    fn tags_collide_neither_with_each_other_nor_with_kafkas() {
        let mut taken = HashSet::new();
        for extension in EXTENSIONS {
            assert!(extension.tag >= 10_000, "{extension:?}");
            assert!(extension.apis.iter().all(|api| taken.insert((api.code(), extension.tag))), "{extension:?}");
        }
    }
}
