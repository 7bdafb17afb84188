//! The table of all APIs that brokers and controllers support.
//!
//! Invariants:
//! * ApiVersions advertises every supported version of the APIs that a node handles in its role. Widen a range only if every version in it works. The ranges of the
//!   `kafka-protocol` crate are no guide, because they include unstable versions;
//! * only Produce advertises more versions than it supports: from 0 on instead of 3, because librdkafka does not compress without
//!   Produce 0 (KAFKA-18659).
//!
//! To add an API, add a row to `each_api`, run `tests/message_definitions.py`, and put the handler that the row names into a new file
//! of `server::api`.

use super::definitions::{self, Definition};
use super::shape::Shape;
use kafka_protocol::messages;
use kafka_protocol::protocol::{Decodable, Message};
use std::fmt;
use std::ops::RangeInclusive;

/// The APIs that a broker advertises only while there is a subscription to client metrics.
pub const TELEMETRY_APIS: [ApiKey; 2] = [ApiKey::GetTelemetrySubscriptions, ApiKey::PushTelemetry];

/// The contents of an Envelope begin with these bytes if they are a message between Klamm's controllers. No API has this key.
pub const QUORUM_MESSAGE: &[u8] = b"KLQ1";
/// As [`QUORUM_MESSAGE`], for the temporary quorum of a takeover from Apache Kafka.
pub const TAKEOVER_MESSAGE: &[u8] = b"KLT1";
/// As [`QUORUM_MESSAGE`], for a ping of any node to the active controller.
pub const PING_MESSAGE: &[u8] = b"KLP1";
/// As [`QUORUM_MESSAGE`], for a broker's request for a lease to any voter.
pub const LEASE_MESSAGE: &[u8] = b"KLL1";
/// The contents of an Envelope that forces a takeover. The response is empty, or the reason for a refusal.
pub const FORCE_TAKEOVER: &[u8] = b"KLF1";

/// A request that [`decode`](super::decode) can read. It is bound to its API, so that the guard and the decoder always use the same
/// definition.
pub trait ServedRequest: Decodable + Message {
    /// The API of the request.
    const API: ApiKey;

    /// The request as a client sends it. The crate encodes requests only in tests.
    #[cfg(test)]
    fn encoded(&self, version: i16) -> Vec<u8>;
}

/// A generic function over the request types of all APIs.
pub trait ForRequest {
    /// The result.
    type Output;

    /// Calls the function for `T`.
    fn with<T: ServedRequest>(self) -> Self::Output;
}

/// One API: a row of the table.
#[derive(Debug)]
pub struct Api {
    /// The API key.
    pub key: ApiKey,
    /// The supported versions.
    pub versions: RangeInclusive<i16>,
    /// The lowest version that ApiVersions advertises; the highest is that of `versions`.
    pub advertised_min: i16,
    /// The first version with compact lengths and tagged fields (KIP-482). Copied from the definition, because every header needs it.
    flexible_from: i16,
    /// Which node handles the API in a cluster.
    pub handled_by: HandledBy,
    definition: &'static Definition,
}

/// The node that handles a request in a cluster. A single broker handles every request of clients.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HandledBy {
    /// The broker that received it.
    Broker,
    /// The active controller; brokers forward it (KIP-590).
    Controller,
    /// The node that received it, in its own way if it is a controller.
    EachNode,
    /// The active controller, for other nodes of the cluster. Brokers do not accept it.
    OnlyController,
}

/// The role in which a node receives requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeRole {
    /// A broker, alone or in a cluster.
    Broker,
    /// A controller of a cluster, which is no broker.
    Controller,
}

impl Api {
    const fn new(key: ApiKey, versions: RangeInclusive<i16>, advertised_min: i16, handled_by: HandledBy) -> Api {
        let definition = definitions::find(key as i16);
        let (first, last) = definition.versions;
        let is_for_brokers = !matches!(handled_by, HandledBy::OnlyController);
        assert!(definition.is_for_brokers == is_for_brokers, "only controllers serve this API");
        assert!(first <= *versions.start() && *versions.end() <= last, "Apache Kafka has no such versions");
        Api { key, versions, advertised_min, flexible_from: definition.flexible_from, handled_by, definition }
    }

    /// The fields of the request.
    pub(super) fn request(&self) -> Shape {
        self.definition.request
    }

    /// Whether `version` is supported.
    #[must_use]
    pub fn serves(&self, version: i16) -> bool {
        self.versions.contains(&version)
    }

    /// Whether a node with this role handles the API.
    #[must_use]
    pub fn is_served_by(&self, role: NodeRole) -> bool {
        match (self.handled_by, role) {
            (HandledBy::Controller | HandledBy::EachNode, _) => true,
            (HandledBy::Broker, role) => role == NodeRole::Broker,
            (HandledBy::OnlyController, role) => role == NodeRole::Controller,
        }
    }

    /// Whether `version` has compact lengths and tagged fields.
    #[must_use]
    pub fn is_flexible(&self, version: i16) -> bool {
        version >= self.flexible_from
    }

    /// 2 with tagged fields, otherwise 1.
    #[must_use]
    pub fn request_header_version(&self, version: i16) -> i16 {
        if self.is_flexible(version) { 2 } else { 1 }
    }

    /// 1 with tagged fields, otherwise 0. Always 0 for ApiVersions, because the client must be able to read the response before it
    /// knows which versions the broker supports (KIP-511).
    #[must_use]
    pub fn response_header_version(&self, version: i16) -> i16 {
        if self.is_flexible(version) && self.key != ApiKey::ApiVersions { 1 } else { 0 }
    }

    /// The versions that ApiVersions advertises.
    #[must_use]
    pub fn advertised(&self) -> RangeInclusive<i16> {
        self.advertised_min..=*self.versions.end()
    }
}

/// Passes the table of APIs to a macro. A row has, in this order:
///
/// * the name, the API key, and the type of the request;
/// * the supported versions, and the first advertised version if it differs;
/// * which node handles the API in a cluster: every `broker`, the active `controller`, `each` of them in its own way, or `only_controller`
///   if brokers do not accept it;
/// * the function in `server::api`: `sync`, `async`, or `fallible` if it is async and may close the connection. A function with `body`
///   decodes the request itself. For `server`, the module of `server` that handles the API. Only functions of `broker` rows
///   get the `Services` with the coordinators.
#[macro_export]
macro_rules! each_api {
    ($expand:ident) => {
        $expand! {
            Produce = 0, ProduceRequest: 3..=13 advertised from 0, broker, server connection;
            Fetch = 1, FetchRequest: 4..=18, each, server connection;
            ListOffsets = 2, ListOffsetsRequest: 1..=11, broker, async records::list_offsets::handle;
            Metadata = 3, MetadataRequest: 0..=13, broker, async topics::metadata::handle;
            OffsetCommit = 8, OffsetCommitRequest: 2..=10, broker, body groups::offset_commit::handle;
            OffsetFetch = 9, OffsetFetchRequest: 1..=10, broker, async groups::offset_fetch::handle;
            FindCoordinator = 10, FindCoordinatorRequest: 0..=6, broker, async groups::find_coordinator::handle;
            JoinGroup = 11, JoinGroupRequest: 0..=9, broker, async groups::join_group::handle;
            Heartbeat = 12, HeartbeatRequest: 0..=4, broker, sync groups::heartbeat::handle;
            LeaveGroup = 13, LeaveGroupRequest: 0..=5, broker, async groups::leave_group::handle;
            SyncGroup = 14, SyncGroupRequest: 0..=5, broker, async groups::sync_group::handle;
            DescribeGroups = 15, DescribeGroupsRequest: 0..=6, broker, sync groups::describe_groups::handle;
            ListGroups = 16, ListGroupsRequest: 0..=5, broker, sync groups::list_groups::handle;
            SaslHandshake = 17, SaslHandshakeRequest: 0..=1, each, server session;
            ApiVersions = 18, ApiVersionsRequest: 0..=5, each, sync cluster::api_versions::handle;
            CreateTopics = 19, CreateTopicsRequest: 2..=7, controller, async topics::create_topics::handle;
            DeleteTopics = 20, DeleteTopicsRequest: 1..=6, controller, async topics::delete_topics::handle;
            DeleteRecords = 21, DeleteRecordsRequest: 0..=2, broker, async records::delete_records::handle;
            InitProducerId = 22, InitProducerIdRequest: 0..=5, broker, async transactions::init_producer_id::handle;
            OffsetForLeaderEpoch = 23, OffsetForLeaderEpochRequest: 2..=4, broker, sync records::offset_for_leader_epoch::handle;
            AddPartitionsToTxn = 24, AddPartitionsToTxnRequest: 0..=5, broker, async transactions::add_partitions_to_txn::handle;
            AddOffsetsToTxn = 25, AddOffsetsToTxnRequest: 0..=4, broker, async transactions::add_offsets_to_txn::handle;
            EndTxn = 26, EndTxnRequest: 0..=5, broker, async transactions::end_txn::handle;
            WriteTxnMarkers = 27, WriteTxnMarkersRequest: 1..=2, broker, async transactions::write_txn_markers::handle;
            TxnOffsetCommit = 28, TxnOffsetCommitRequest: 0..=6, broker, async transactions::txn_offset_commit::handle;
            DescribeAcls = 29, DescribeAclsRequest: 1..=3, each, fallible security::acls::describe;
            CreateAcls = 30, CreateAclsRequest: 1..=3, controller, fallible security::acls::create;
            DeleteAcls = 31, DeleteAclsRequest: 1..=3, controller, fallible security::acls::delete;
            DescribeConfigs = 32, DescribeConfigsRequest: 1..=4, each, sync configs::describe_configs::handle;
            AlterConfigs = 33, AlterConfigsRequest: 0..=2, controller, async configs::alter_configs::handle_full;
            AlterReplicaLogDirs = 34, AlterReplicaLogDirsRequest: 1..=2, broker, sync cluster::alter_replica_log_dirs::handle;
            DescribeLogDirs = 35, DescribeLogDirsRequest: 1..=5, broker, async cluster::describe_log_dirs::handle;
            SaslAuthenticate = 36, SaslAuthenticateRequest: 0..=2, each, server session;
            CreatePartitions = 37, CreatePartitionsRequest: 0..=3, controller, async topics::create_partitions::handle;
            CreateDelegationToken = 38, CreateDelegationTokenRequest: 1..=3, broker, sync security::delegation_tokens::create;
            RenewDelegationToken = 39, RenewDelegationTokenRequest: 1..=2, broker, sync security::delegation_tokens::renew;
            ExpireDelegationToken = 40, ExpireDelegationTokenRequest: 1..=2, broker, sync security::delegation_tokens::expire;
            DescribeDelegationToken = 41, DescribeDelegationTokenRequest: 1..=3, broker, sync security::delegation_tokens::describe;
            DeleteGroups = 42, DeleteGroupsRequest: 0..=3, broker, async groups::delete_groups::handle;
            ElectLeaders = 43, ElectLeadersRequest: 0..=2, controller, async topics::elect_leaders::handle;
            IncrementalAlterConfigs = 44, IncrementalAlterConfigsRequest: 0..=1, controller, async configs::alter_configs::handle_incremental;
            AlterPartitionReassignments = 45, AlterPartitionReassignmentsRequest: 0..=1, controller, async topics::alter_partition_reassignments::handle;
            ListPartitionReassignments = 46, ListPartitionReassignmentsRequest: 0..=0, controller, async topics::list_partition_reassignments::handle;
            OffsetDelete = 47, OffsetDeleteRequest: 0..=0, broker, async groups::offset_delete::handle;
            DescribeClientQuotas = 48, DescribeClientQuotasRequest: 0..=1, broker, sync configs::client_quotas::describe;
            AlterClientQuotas = 49, AlterClientQuotasRequest: 0..=1, controller, async configs::client_quotas::alter;
            DescribeUserScramCredentials = 50, DescribeUserScramCredentialsRequest: 0..=0, broker, sync security::scram_credentials::describe;
            AlterUserScramCredentials = 51, AlterUserScramCredentialsRequest: 0..=0, controller, async security::scram_credentials::alter;
            Vote = 52, VoteRequest: 0..=2, only_controller, sync cluster::elections::vote;
            BeginQuorumEpoch = 53, BeginQuorumEpochRequest: 0..=1, only_controller, sync cluster::elections::begin_epoch;
            EndQuorumEpoch = 54, EndQuorumEpochRequest: 0..=1, only_controller, sync cluster::elections::end_epoch;
            DescribeQuorum = 55, DescribeQuorumRequest: 0..=2, controller, sync cluster::describe_quorum::handle;
            AlterPartition = 56, AlterPartitionRequest: 2..=3, only_controller, async cluster::members::alter_partition;
            UpdateFeatures = 57, UpdateFeaturesRequest: 0..=2, controller, async cluster::update_features::handle;
            Envelope = 58, EnvelopeRequest: 0..=0, only_controller, server connection;
            FetchSnapshot = 59, FetchSnapshotRequest: 0..=1, only_controller, async cluster::metadata_log::fetch_snapshot;
            DescribeCluster = 60, DescribeClusterRequest: 0..=2, each, sync cluster::describe_cluster::handle;
            DescribeProducers = 61, DescribeProducersRequest: 0..=0, broker, sync transactions::describe_producers::handle;
            BrokerRegistration = 62, BrokerRegistrationRequest: 0..=4, only_controller, async cluster::members::register_broker;
            BrokerHeartbeat = 63, BrokerHeartbeatRequest: 0..=2, only_controller, async cluster::members::heartbeat;
            UnregisterBroker = 64, UnregisterBrokerRequest: 0..=0, controller, async cluster::unregister_broker::handle;
            DescribeTransactions = 65, DescribeTransactionsRequest: 0..=0, broker, sync transactions::describe_transactions::handle;
            ListTransactions = 66, ListTransactionsRequest: 0..=2, broker, async transactions::list_transactions::handle;
            AllocateProducerIds = 67, AllocateProducerIdsRequest: 0..=0, only_controller, async cluster::members::allocate_producer_ids;
            ConsumerGroupHeartbeat = 68, ConsumerGroupHeartbeatRequest: 0..=1, broker, async groups::consumer_group_heartbeat::handle;
            ConsumerGroupDescribe = 69, ConsumerGroupDescribeRequest: 0..=1, broker, sync groups::consumer_group_describe::handle;
            ControllerRegistration = 70, ControllerRegistrationRequest: 0..=0, only_controller, async cluster::members::register_controller;
            GetTelemetrySubscriptions = 71, GetTelemetrySubscriptionsRequest: 0..=0, broker, sync client_metrics::get_telemetry_subscriptions::handle;
            PushTelemetry = 72, PushTelemetryRequest: 0..=0, broker, sync client_metrics::push_telemetry::handle;
            AssignReplicasToDirs = 73, AssignReplicasToDirsRequest: 0..=0, only_controller, async cluster::members::assign_replicas_to_dirs;
            ListConfigResources = 74, ListConfigResourcesRequest: 0..=1, broker, sync configs::list_config_resources::handle;
            DescribeTopicPartitions = 75, DescribeTopicPartitionsRequest: 0..=0, broker, sync topics::describe_topic_partitions::handle;
            ShareGroupHeartbeat = 76, ShareGroupHeartbeatRequest: 1..=1, broker, async share::share_group_heartbeat::handle;
            ShareGroupDescribe = 77, ShareGroupDescribeRequest: 1..=1, broker, sync share::share_group_describe::handle;
            ShareFetch = 78, ShareFetchRequest: 1..=2, broker, async share::share_fetch::handle;
            ShareAcknowledge = 79, ShareAcknowledgeRequest: 1..=2, broker, async share::share_acknowledge::handle;
            AddRaftVoter = 80, AddRaftVoterRequest: 0..=1, controller, async cluster::raft_voters::add;
            RemoveRaftVoter = 81, RemoveRaftVoterRequest: 0..=0, controller, async cluster::raft_voters::remove;
            InitializeShareGroupState = 83, InitializeShareGroupStateRequest: 0..=0, broker, async share::share_group_state::initialize;
            ReadShareGroupState = 84, ReadShareGroupStateRequest: 0..=0, broker, async share::share_group_state::read;
            WriteShareGroupState = 85, WriteShareGroupStateRequest: 0..=1, broker, async share::share_group_state::write;
            DeleteShareGroupState = 86, DeleteShareGroupStateRequest: 0..=0, broker, async share::share_group_state::delete;
            ReadShareGroupStateSummary = 87, ReadShareGroupStateSummaryRequest: 0..=1, broker, async share::share_group_state::read_summary;
            StreamsGroupHeartbeat = 88, StreamsGroupHeartbeatRequest: 0..=1, broker, async streams::streams_group_heartbeat::handle;
            StreamsGroupDescribe = 89, StreamsGroupDescribeRequest: 0..=1, broker, sync streams::streams_group_describe::handle;
            DescribeShareGroupOffsets = 90, DescribeShareGroupOffsetsRequest: 0..=1, broker, async share::describe_share_group_offsets::handle;
            AlterShareGroupOffsets = 91, AlterShareGroupOffsetsRequest: 0..=0, broker, async share::alter_share_group_offsets::handle;
            DeleteShareGroupOffsets = 92, DeleteShareGroupOffsetsRequest: 0..=0, broker, async share::delete_share_group_offsets::handle;
            StreamsGroupTopologyDescriptionUpdate = 93, StreamsGroupTopologyDescriptionUpdateRequest: 0..=0, broker, sync streams::topology_description_update::handle;
            UnregisterController = 94, UnregisterControllerRequest: 0..=0, controller, async cluster::unregister_controller::handle;
        }
    };
}
pub use each_api;

macro_rules! apis {
    ($($name:ident = $code:literal, $request:ident: $min:literal..=$max:literal $(advertised from $advertised:literal)?,
        $handled_by:ident, $kind:ident $($path:ident)::+;)*) => {
        /// The key of a supported API.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum ApiKey {
            $(#[doc = concat!("Key ", stringify!($code), ".")] $name = $code,)*
        }

        /// All supported APIs, sorted by key.
        pub static APIS: &[Api] = &[$(
            Api::new(ApiKey::$name, $min..=$max, [$($advertised,)? $min][0], apis!(@$handled_by)),
        )*];

        impl ApiKey {
            /// The API's entry in [`APIS`].
            #[must_use]
            pub fn api(self) -> &'static Api {
                &APIS[self.row()]
            }

            /// The index of the API in [`APIS`].
            #[must_use]
            #[inline]
            pub fn row(self) -> usize {
                // `Row` numbers the variants in the order of the table.
                enum Row { $($name,)* }
                let row = match self { $(ApiKey::$name => Row::$name,)* };
                row as usize
            }

            /// The API with this key, if it is supported.
            #[must_use]
            #[inline]
            pub const fn from_code(code: i16) -> Option<ApiKey> {
                match code { $($code => Some(ApiKey::$name),)* _ => None }
            }

            /// Calls a generic function with the request type of this API.
            pub fn for_request<W: ForRequest>(self, work: W) -> W::Output {
                match self { $(ApiKey::$name => work.with::<messages::$request>(),)* }
            }

            /// The name in Kafka's protocol guide.
            #[must_use]
            pub const fn name(self) -> &'static str {
                match self { $(ApiKey::$name => stringify!($name),)* }
            }
        }

        $(impl ServedRequest for messages::$request {
            const API: ApiKey = ApiKey::$name;

            #[cfg(test)]
            fn encoded(&self, version: i16) -> Vec<u8> {
                let mut body = Vec::new();
                kafka_protocol::protocol::Encodable::encode(self, &mut body, version).unwrap();
                body
            }
        })*
    };
    (@broker) => { HandledBy::Broker };
    (@controller) => { HandledBy::Controller };
    (@each) => { HandledBy::EachNode };
    (@only_controller) => { HandledBy::OnlyController };
}

each_api!(apis);

impl ApiKey {
    /// The numeric API key.
    #[must_use]
    pub const fn code(self) -> i16 {
        self as i16
    }
}

impl fmt::Display for ApiKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kafka_protocol::messages::ApiKey as CrateKey;
    use kafka_protocol::protocol::VersionRange;

    #[test]
    fn the_table_is_in_the_order_of_the_keys_and_finds_itself() {
        assert!(APIS.is_sorted_by(|left, right| left.key.code() < right.key.code()));
        for api in APIS {
            assert!(std::ptr::eq(api.key.api(), api));
            assert_eq!(ApiKey::from_code(api.key.code()), Some(api.key));
        }
        for absent in [-1, 4, 95, i16::MIN, i16::MAX] {
            assert_eq!(ApiKey::from_code(absent), None);
        }
    }

    /// The versions that a request type supports.
    struct KnownVersions;

    impl ForRequest for KnownVersions {
        type Output = VersionRange;

        fn with<T: ServedRequest>(self) -> VersionRange {
            T::VERSIONS
        }
    }

    #[test]
    fn names_versions_and_headers_agree_with_the_crate() {
        for api in APIS {
            let theirs = CrateKey::try_from(api.key.code()).unwrap();
            assert_eq!(format!("{theirs:?}"), api.key.name());
            let known = api.key.for_request(KnownVersions);
            assert!(known.min <= *api.versions.start() && *api.versions.end() <= known.max, "{}", api.key);
            for version in api.versions.clone() {
                let ours = (api.request_header_version(version), api.response_header_version(version));
                let crates = (theirs.request_header_version(version), theirs.response_header_version(version));
                assert_eq!(ours, crates, "{} {version}", api.key);
            }
        }
    }

    #[test]
    fn produce_alone_is_advertised_wider_than_served_kafka_18659() {
        assert_eq!(ApiKey::Produce.api().advertised(), 0..=13);
        for api in APIS.iter().filter(|api| api.key != ApiKey::Produce) {
            assert_eq!(api.advertised(), api.versions, "{}", api.key);
        }
    }

    #[test]
    fn versions_that_kafka_calls_unstable_are_not_advertised() {
        assert_eq!(ApiKey::InitProducerId.api().advertised(), 0..=5);
    }
}
