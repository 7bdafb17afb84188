//! Valid request frames for every supported version of every API, built with the `kafka-protocol` crate and damaged later. They
//! use existing topics, so that handlers do real work. `wire/guard/tests/generator.rs` generates requests with arbitrary
//! contents.

use bytes::{Bytes, BytesMut};
use kafka_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
use kafka_protocol::messages::alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
use kafka_protocol::messages::alter_user_scram_credentials_request::{
    ScramCredentialDeletion, ScramCredentialUpsertion,
};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_delegation_token_request::CreatableRenewers;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_client_quotas_request::ComponentData;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_delegation_token_request::DescribeDelegationTokenOwner;
use kafka_protocol::messages::describe_producers_request::TopicRequest as DescribedProducersTopic;
use kafka_protocol::messages::describe_quorum_request;
use kafka_protocol::messages::describe_topic_partitions_request::{Cursor, TopicRequest};
use kafka_protocol::messages::describe_user_scram_credentials_request::UserName;
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::fetch_request::ForgottenTopic;
use kafka_protocol::messages::join_group_request::JoinGroupRequestProtocol;
use kafka_protocol::messages::leave_group_request::MemberIdentity;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::sync_group_request::SyncGroupRequestAssignment;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    AddOffsetsToTxnRequest, AddPartitionsToTxnRequest, AlterClientQuotasRequest, AlterConfigsRequest,
    AlterPartitionReassignmentsRequest, AlterReplicaLogDirsRequest, AlterUserScramCredentialsRequest, BrokerId,
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, CreateAclsRequest, CreateDelegationTokenRequest,
    CreatePartitionsRequest, CreateTopicsRequest, DeleteAclsRequest, DeleteRecordsRequest, DeleteTopicsRequest,
    DescribeAclsRequest, DescribeClientQuotasRequest, DescribeClusterRequest, DescribeConfigsRequest,
    DescribeDelegationTokenRequest, DescribeGroupsRequest, DescribeProducersRequest, DescribeQuorumRequest,
    DescribeTopicPartitionsRequest, DescribeTransactionsRequest, DescribeUserScramCredentialsRequest,
    ElectLeadersRequest, EndTxnRequest, ExpireDelegationTokenRequest, FindCoordinatorRequest,
    GetTelemetrySubscriptionsRequest, GroupId, HeartbeatRequest, IncrementalAlterConfigsRequest, InitProducerIdRequest,
    JoinGroupRequest, LeaveGroupRequest, ListConfigResourcesRequest, ListGroupsRequest, ListOffsetsRequest,
    ListPartitionReassignmentsRequest, ListTransactionsRequest, OffsetDeleteRequest, OffsetForLeaderEpochRequest,
    ProducerId, PushTelemetryRequest, RenewDelegationTokenRequest, RequestHeader, SaslAuthenticateRequest,
    SaslHandshakeRequest, SyncGroupRequest, UnregisterBrokerRequest, UpdateFeaturesRequest, alter_configs_request,
    consumer_group_heartbeat_request, incremental_alter_configs_request,
};
use kafka_protocol::messages::{
    ApiVersionsRequest, DeleteGroupsRequest, DescribeLogDirsRequest, OffsetCommitRequest, OffsetFetchRequest,
    TxnOffsetCommitRequest, WriteTxnMarkersRequest,
    describe_log_dirs_request::DescribableLogDirTopic,
    offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics},
    txn_offset_commit_request::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic},
    write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic},
};
use kafka_protocol::protocol::{Encodable, Request};
use klamm::internal::wire::ApiKey;
use klamm::internal::wire::api::{APIS, Api, NodeRole};

use crate::mutations::node_frames::frame_for_controllers;
use crate::mutations::share_frames::frame_for_share_groups;
use crate::mutations::streams_frames::frame_for_streams_groups;
use crate::support::batch::{Batch, CONTROL, Record, TRANSACTIONAL, ZSTD};
use crate::support::queues::share_requests::StateKeys;
use crate::support::random::Random;
use crate::support::raw::with_length;
use crate::support::requests::{Topic, fetch_request, metadata_request, produce_request, text, topic_name};

/// The APIs that a broker serves.
pub fn apis_of_brokers() -> Vec<&'static Api> {
    APIS.iter().filter(|api| api.is_served_by(NodeRole::Broker)).collect()
}

/// Returns a valid frame, including its length.
pub fn frame(random: &mut Random, topic: &Topic) -> Vec<u8> {
    let api = *random.pick(&apis_of_brokers());
    let versions: Vec<i16> = api.versions.clone().collect();
    let version = *random.pick(&versions);
    frame_of(random, topic, api.key, version)
}

/// Returns a valid frame of this API and version.
pub fn frame_of(random: &mut Random, topic: &Topic, api: ApiKey, version: i16) -> Vec<u8> {
    let name = || topic.name.clone();
    match api {
        ApiKey::Produce => {
            let partitions: Vec<_> = (0..1 + random.below(3)).map(|i| (i, batch(random))).collect();
            let acks = *random.pick(&[-1, 0, 1]);
            encode(&produce_request(version, topic, &partitions).with_acks(acks).with_timeout_ms(100), version)
        }
        ApiKey::Fetch => {
            let partitions: Vec<_> = (0..1 + random.below(3)).map(|i| (i, random.below(40) as i64)).collect();
            let mut request = fetch_request(version, topic, &partitions).with_max_wait_ms(random.below(20));
            request.min_bytes = random.below(2);
            if version >= 7 {
                request.session_epoch = *random.pick(&[-1, 0, 1]);
                let mut forgotten = ForgottenTopic::default().with_partitions(vec![0, 7]);
                if version >= 13 {
                    forgotten.topic_id = topic.id;
                } else {
                    forgotten.topic = name();
                }
                request.forgotten_topics_data = vec![forgotten; random.below(2)];
            }
            encode(&request, version)
        }
        ApiKey::ListOffsets => {
            let timestamp = *random.pick(&[-1, -2, 1_700_000_000_000]);
            let partition = ListOffsetsPartition::default().with_timestamp(timestamp).with_current_leader_epoch(-1);
            let topics = vec![ListOffsetsTopic::default().with_name(name()).with_partitions(vec![partition; 2])];
            encode(&ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics), version)
        }
        ApiKey::Metadata => {
            let unknown = topic_name("nobody-created-this");
            let mut request = metadata_request(&[&topic.name, &unknown]);
            if version < 4 {
                request.allow_auto_topic_creation = true;
            }
            if version > 0 && random.one_in(4) {
                request.topics = None;
            }
            encode(&request, version)
        }
        ApiKey::ApiVersions => {
            let software = if version >= 3 { text("mutant") } else { text("") };
            let request = ApiVersionsRequest::default().with_cluster_id(Some(text("elsewhere"))).with_node_id(1);
            encode(&request.with_client_software_name(software.clone()).with_client_software_version(software), version)
        }
        // The request is only validated, but damage may turn it into one that creates topics.
        ApiKey::CreateTopics => {
            let config =
                |key, value| CreatableTopicConfig::default().with_name(text(key)).with_value(Some(text(value)));
            let assignment = CreatableReplicaAssignment::default().with_broker_ids(vec![BrokerId(1)]);
            let topic = CreatableTopic::default().with_name(topic_name("valid")).with_replication_factor(1);
            let topics = vec![
                topic.clone().with_num_partitions(2).with_configs(vec![config("retention.ms", "1000")]),
                topic.with_name(topic_name("assigned")).with_num_partitions(-1).with_assignments(vec![assignment]),
            ];
            let request = CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(1000);
            encode(&request.with_validate_only(true), version)
        }
        ApiKey::DeleteTopics => {
            let absent = topic_name("nobody-created-this");
            let request = DeleteTopicsRequest::default().with_timeout_ms(1000);
            if version >= 6 {
                let by_id = DeleteTopicState::default().with_topic_id(uuid::Uuid::from_u128(7));
                let by_name = DeleteTopicState::default().with_name(Some(absent));
                encode(&request.with_topics(vec![by_name, by_id]), version)
            } else {
                encode(&request.with_topic_names(vec![absent]), version)
            }
        }
        // Changes and deletions name an unknown topic, so that the healthy client keeps its records.
        ApiKey::DeleteRecords => {
            let partition = DeleteRecordsPartition::default().with_offset(0);
            let topic = DeleteRecordsTopic::default()
                .with_name(topic_name("nobody-created-this"))
                .with_partitions(vec![partition; 2]);
            encode(&DeleteRecordsRequest::default().with_topics(vec![topic]).with_timeout_ms(1000), version)
        }
        ApiKey::AlterConfigs => {
            let config = alter_configs_request::AlterableConfig::default()
                .with_name(text("retention.ms"))
                .with_value(Some(text("1000")));
            let resource = alter_configs_request::AlterConfigsResource::default()
                .with_resource_type(2)
                .with_resource_name(topic.name.0.clone())
                .with_configs(vec![config]);
            let request = AlterConfigsRequest::default().with_resources(vec![resource]);
            encode(&request.with_validate_only(true), version)
        }
        ApiKey::AlterReplicaLogDirs => {
            let topics = AlterReplicaLogDirTopic::default().with_name(name()).with_partitions(vec![0, 7]);
            let directory = AlterReplicaLogDir::default().with_path(text("/elsewhere")).with_topics(vec![topics]);
            encode(&AlterReplicaLogDirsRequest::default().with_dirs(vec![directory; 2]), version)
        }
        ApiKey::DescribeLogDirs => {
            let topics = DescribableLogDirTopic::default().with_topic(name()).with_partitions(vec![0, 7]);
            let topics = (!random.one_in(4)).then(|| vec![topics; 2]);
            encode(&DescribeLogDirsRequest::default().with_topics(topics), version)
        }
        ApiKey::ElectLeaders => {
            let topics = TopicPartitions::default().with_topic(name()).with_partitions(vec![0, 7]);
            let topics = (!random.one_in(4)).then(|| vec![topics; 2]);
            encode(&ElectLeadersRequest::default().with_topic_partitions(topics), version)
        }
        ApiKey::AlterPartitionReassignments => {
            let partition = ReassignablePartition::default().with_replicas(Some(vec![BrokerId(1)]));
            let partitions = vec![partition.clone(), partition.with_replicas(None)];
            let topics = vec![ReassignableTopic::default().with_name(name()).with_partitions(partitions)];
            encode(&AlterPartitionReassignmentsRequest::default().with_topics(topics), version)
        }
        ApiKey::ListConfigResources => {
            let types = if version >= 1 { vec![2, 4, 8] } else { vec![] };
            encode(&ListConfigResourcesRequest::default().with_resource_types(types), version)
        }
        ApiKey::CreatePartitions => {
            let more = CreatePartitionsTopic::default().with_name(name()).with_count(9);
            let request = CreatePartitionsRequest::default().with_topics(vec![more]).with_timeout_ms(1000);
            encode(&request.with_validate_only(true), version)
        }
        ApiKey::IncrementalAlterConfigs => {
            let config = incremental_alter_configs_request::AlterableConfig::default()
                .with_name(text("retention.ms"))
                .with_config_operation(random.below(4) as i8)
                .with_value(Some(text("1000")));
            let resource = incremental_alter_configs_request::AlterConfigsResource::default()
                .with_resource_type(2)
                .with_resource_name(text("nobody-created-this"))
                .with_configs(vec![config]);
            encode(&IncrementalAlterConfigsRequest::default().with_resources(vec![resource]), version)
        }
        ApiKey::InitProducerId => {
            let transactional = random.one_in(4).then(|| text("mutant").into());
            let request = InitProducerIdRequest::default().with_transaction_timeout_ms(1000);
            encode(&request.with_transactional_id(transactional), version)
        }
        ApiKey::AddPartitionsToTxn => {
            let topics = vec![AddPartitionsToTxnTopic::default().with_name(name()).with_partitions(vec![0, 7])];
            let request = AddPartitionsToTxnRequest::default();
            match version {
                4.. => {
                    let transaction = AddPartitionsToTxnTransaction::default()
                        .with_transactional_id(text("mutant").into())
                        .with_producer_id(ProducerId(random.below(9) as i64))
                        .with_verify_only(random.one_in(2))
                        .with_topics(topics);
                    encode(&request.with_transactions(vec![transaction; 2]), version)
                }
                _ => {
                    let request = request.with_v3_and_below_transactional_id(text("mutant").into());
                    encode(&request.with_v3_and_below_topics(topics), version)
                }
            }
        }
        ApiKey::AddOffsetsToTxn => {
            let request = AddOffsetsToTxnRequest::default().with_transactional_id(text("mutant").into());
            encode(&request.with_group_id(group(random)), version)
        }
        ApiKey::EndTxn => {
            let request = EndTxnRequest::default().with_transactional_id(text("mutant").into());
            encode(&request.with_producer_id(ProducerId(random.below(9) as i64)).with_committed(true), version)
        }
        // No producer has this id.
        ApiKey::WriteTxnMarkers => {
            let topic = WritableTxnMarkerTopic::default().with_name(name()).with_partition_indexes(vec![0, 7]);
            let marker = WritableTxnMarker::default().with_producer_id(ProducerId(1 << 50)).with_topics(vec![topic]);
            encode(&WriteTxnMarkersRequest::default().with_markers(vec![marker; 2]), version)
        }
        ApiKey::TxnOffsetCommit => {
            let partition = TxnOffsetCommitRequestPartition::default().with_committed_offset(7);
            let topics = TxnOffsetCommitRequestTopic::default().with_name(name()).with_topic_id(topic.id);
            let topics = topics.with_partitions(vec![partition; 2]);
            let request = TxnOffsetCommitRequest::default()
                .with_transactional_id(text("mutant").into())
                .with_group_id(group(random))
                .with_topics(vec![topics; 2]);
            encode(&request, version)
        }
        ApiKey::DescribeProducers => {
            let topic = DescribedProducersTopic::default().with_name(name()).with_partition_indexes(vec![0, 7]);
            encode(&DescribeProducersRequest::default().with_topics(vec![topic; 2]), version)
        }
        ApiKey::DescribeTransactions => {
            let ids = vec![text("mutant").into(), text("").into()];
            encode(&DescribeTransactionsRequest::default().with_transactional_ids(ids), version)
        }
        ApiKey::ListTransactions => {
            let request = ListTransactionsRequest::default().with_state_filters(vec![text("Ongoing"), text("nope")]);
            let request = if version >= 1 { request.with_duration_filter(5) } else { request };
            let pattern = (version >= 2).then(|| text("m.*(t|"));
            encode(&request.with_transactional_id_pattern(pattern), version)
        }
        ApiKey::OffsetForLeaderEpoch => {
            let partition = OffsetForLeaderPartition::default().with_current_leader_epoch(-1).with_leader_epoch(0);
            let topics = vec![OffsetForLeaderTopic::default().with_topic(name()).with_partitions(vec![partition; 2])];
            encode(&OffsetForLeaderEpochRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics), version)
        }
        ApiKey::DescribeConfigs => {
            let of_topic =
                DescribeConfigsResource::default().with_resource_type(2).with_resource_name(topic.name.0.clone());
            let of_broker = DescribeConfigsResource::default().with_resource_type(4).with_resource_name(text("1"));
            let some = of_topic.clone().with_configuration_keys(Some(vec![text("retention.ms"), text("none")]));
            encode(&DescribeConfigsRequest::default().with_resources(vec![of_topic, of_broker, some]), version)
        }
        ApiKey::ListPartitionReassignments => {
            let topics = ListPartitionReassignmentsTopics::default().with_name(name()).with_partition_indexes(vec![0]);
            encode(&ListPartitionReassignmentsRequest::default().with_topics(Some(vec![topics])), version)
        }
        ApiKey::DescribeQuorum => {
            let partitions = vec![describe_quorum_request::PartitionData::default(); 1 + random.below(2)];
            let topics = describe_quorum_request::TopicData::default()
                .with_topic_name(topic_name("__cluster_metadata"))
                .with_partitions(partitions);
            encode(&DescribeQuorumRequest::default().with_topics(vec![topics]), version)
        }
        ApiKey::UpdateFeatures => {
            let name = random.pick(&["metadata.version", "group.version", "nope"]);
            let update = FeatureUpdateKey::default()
                .with_feature(text(name))
                .with_max_version_level(*random.pick(&[-1, 0, 1, 27, 28]));
            let update = if version >= 1 { update.with_upgrade_type(random.below(5) as i8) } else { update };
            encode(&UpdateFeaturesRequest::default().with_feature_updates(vec![update]), version)
        }
        ApiKey::UnregisterBroker => {
            let id = BrokerId(*random.pick(&[-1, 1, 77]));
            encode(&UnregisterBrokerRequest::default().with_broker_id(id), version)
        }
        ApiKey::UnregisterController => {
            let request = kafka_protocol::messages::UnregisterControllerRequest::default();
            encode(&request.with_controller_id(*random.pick(&[-1, 1, 77])), version)
        }
        ApiKey::DescribeClientQuotas => {
            let component = ComponentData::default().with_entity_type(text("user")).with_match_type(2);
            encode(&DescribeClientQuotasRequest::default().with_components(vec![component]), version)
        }
        // The request is only validated and names an unknown client, so that it does not throttle the test.
        ApiKey::AlterClientQuotas => {
            let entity = EntityData::default().with_entity_type(text("user")).with_entity_name(Some(text("nobody")));
            let op = OpData::default().with_key(text("producer_byte_rate")).with_value(1e9);
            let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![op]);
            encode(&AlterClientQuotasRequest::default().with_entries(vec![entry]).with_validate_only(true), version)
        }
        ApiKey::DescribeAcls => {
            let request = DescribeAclsRequest::default().with_resource_type_filter(1).with_pattern_type_filter(1);
            encode(&request.with_operation(1).with_permission_type(1), version)
        }
        ApiKey::CreateAcls => {
            let acl = AclCreation::default().with_resource_type(2).with_resource_name(text("t"));
            let acl = acl.with_principal(text("User:nobody")).with_host(text("*"));
            let acl = acl.with_operation(3).with_permission_type(3);
            encode(&CreateAclsRequest::default().with_creations(vec![acl; 2]), version)
        }
        ApiKey::DeleteAcls => {
            let filter = DeleteAclsFilter::default().with_resource_type_filter(1).with_pattern_type_filter(1);
            let filter = filter.with_operation(1).with_permission_type(1);
            encode(&DeleteAclsRequest::default().with_filters(vec![filter; 2]), version)
        }
        ApiKey::AlterUserScramCredentials => {
            let upsertion = ScramCredentialUpsertion::default().with_name(text("nobody")).with_mechanism(3);
            let upsertion = upsertion.with_iterations(4096).with_salt(vec![1; 8].into());
            let deletion = ScramCredentialDeletion::default().with_name(text("nobody")).with_mechanism(1);
            let request = AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion]);
            encode(&request.with_upsertions(vec![upsertion]), version)
        }
        ApiKey::CreateDelegationToken => {
            let renewer = CreatableRenewers::default().with_principal_type(text("User")).with_principal_name(text("r"));
            encode(&CreateDelegationTokenRequest::default().with_renewers(vec![renewer]), version)
        }
        ApiKey::RenewDelegationToken => {
            encode(&RenewDelegationTokenRequest::default().with_hmac(vec![0; 9].into()), version)
        }
        ApiKey::ExpireDelegationToken => {
            encode(&ExpireDelegationTokenRequest::default().with_hmac(vec![0; 9].into()), version)
        }
        ApiKey::DescribeDelegationToken => {
            let owner = DescribeDelegationTokenOwner::default().with_principal_type(text("User"));
            encode(&DescribeDelegationTokenRequest::default().with_owners(Some(vec![owner])), version)
        }
        ApiKey::SaslHandshake => encode(&SaslHandshakeRequest::default().with_mechanism(text("PLAIN")), version),
        ApiKey::SaslAuthenticate => {
            encode(&SaslAuthenticateRequest::default().with_auth_bytes(vec![0; 9].into()), version)
        }
        ApiKey::DescribeUserScramCredentials => {
            let users = vec![UserName::default().with_name(text("nobody"))];
            encode(&DescribeUserScramCredentialsRequest::default().with_users(Some(users)), version)
        }
        ApiKey::FindCoordinator => {
            let key = group(random).0;
            let request = FindCoordinatorRequest::default();
            match version {
                6.. if random.one_in(2) => {
                    encode(&StateKeys::new(&GroupId(key), topic, &[0, 7]).find_coordinator(), version)
                }
                4.. => encode(&request.with_coordinator_keys(vec![key; 2]), version),
                _ => encode(&request.with_key(key), version),
            }
        }
        // Damage may let a member join. Each uses its own group, so that none waits for another.
        ApiKey::JoinGroup => {
            let protocol =
                JoinGroupRequestProtocol::default().with_name(text("range")).with_metadata(vec![0; 8].into());
            let request = JoinGroupRequest::default()
                .with_group_id(group(random))
                .with_session_timeout_ms(10)
                .with_protocol_type(text("consumer"))
                .with_protocols(vec![protocol; 2]);
            encode(&if version >= 1 { request.with_rebalance_timeout_ms(1) } else { request }, version)
        }
        ApiKey::SyncGroup => {
            let assignment = SyncGroupRequestAssignment::default().with_member_id(text("m"));
            let request = SyncGroupRequest::default().with_group_id(group(random)).with_member_id(text("m"));
            encode(&request.with_assignments(vec![assignment.with_assignment(vec![1; 8].into()); 2]), version)
        }
        ApiKey::Heartbeat => {
            encode(&HeartbeatRequest::default().with_group_id(group(random)).with_member_id(text("m")), version)
        }
        ApiKey::LeaveGroup => {
            let member = MemberIdentity::default().with_member_id(text("m"));
            let request = LeaveGroupRequest::default().with_group_id(group(random));
            match version {
                3.. => encode(&request.with_members(vec![member; 2]), version),
                _ => encode(&request.with_member_id(text("m")), version),
            }
        }
        ApiKey::OffsetCommit => {
            let partition = OffsetCommitRequestPartition::default()
                .with_committed_offset(7)
                .with_committed_metadata(random.one_in(2).then(|| text("beside")));
            let topics = OffsetCommitRequestTopic::default().with_name(name()).with_topic_id(topic.id);
            let topics = topics.with_partitions(vec![partition; 2]);
            let request = OffsetCommitRequest::default().with_group_id(group(random)).with_topics(vec![topics; 2]);
            encode(&request.with_generation_id_or_member_epoch(-1), version)
        }
        ApiKey::OffsetFetch => match version {
            8.. => {
                let topic = OffsetFetchRequestTopics::default().with_name(name()).with_topic_id(topic.id);
                let topic = topic.with_partition_indexes(vec![0, 7]);
                let of_group = OffsetFetchRequestGroup::default().with_group_id(group(random));
                let topics = (!random.one_in(4)).then(|| vec![topic; 2]);
                encode(&OffsetFetchRequest::default().with_groups(vec![of_group.with_topics(topics); 2]), version)
            }
            _ => {
                let topic = OffsetFetchRequestTopic::default().with_name(name()).with_partition_indexes(vec![0, 7]);
                let request = OffsetFetchRequest::default().with_group_id(group(random));
                let topics = (version < 2 || !random.one_in(4)).then(|| vec![topic; 2]);
                encode(&request.with_topics(topics), version)
            }
        },
        ApiKey::OffsetDelete => {
            let partitions = vec![OffsetDeleteRequestPartition::default(); 2];
            let topic = OffsetDeleteRequestTopic::default().with_name(name()).with_partitions(partitions);
            encode(&OffsetDeleteRequest::default().with_group_id(group(random)).with_topics(vec![topic; 2]), version)
        }
        ApiKey::ListGroups => {
            let request = ListGroupsRequest::default();
            let request = if version >= 4 { request.with_states_filter(vec![text("Stable"); 2]) } else { request };
            let request = if version >= 5 { request.with_types_filter(vec![text("classic"); 2]) } else { request };
            encode(&request, version)
        }
        ApiKey::DescribeGroups => {
            encode(&DescribeGroupsRequest::default().with_groups(vec![group(random), group(random)]), version)
        }
        ApiKey::ConsumerGroupHeartbeat => {
            let owned = consumer_group_heartbeat_request::TopicPartitions::default()
                .with_topic_id(topic.id)
                .with_partitions(vec![0, 7]);
            let request = ConsumerGroupHeartbeatRequest::default()
                .with_group_id(group(random))
                .with_member_id(text("member"))
                .with_member_epoch(if random.one_in(4) { 3 } else { 0 })
                .with_rebalance_timeout_ms(1000)
                .with_subscribed_topic_names(Some(vec![name()]))
                .with_topic_partitions(Some(if random.one_in(4) { vec![owned] } else { vec![] }));
            let expression = (version >= 1 && random.one_in(2)).then(|| text("a.*|b+"));
            encode(&request.with_subscribed_topic_regex(expression), version)
        }
        ApiKey::ConsumerGroupDescribe => {
            encode(&ConsumerGroupDescribeRequest::default().with_group_ids(vec![group(random), group(random)]), version)
        }
        ApiKey::DeleteGroups => {
            encode(&DeleteGroupsRequest::default().with_groups_names(vec![group(random), group(random)]), version)
        }
        ApiKey::DescribeCluster => encode(&DescribeClusterRequest::default(), version),
        ApiKey::DescribeTopicPartitions => {
            let topics = vec![TopicRequest::default().with_name(name())];
            let cursor = random.one_in(2).then(|| Cursor::default().with_topic_name(name()));
            let request = DescribeTopicPartitionsRequest::default().with_topics(topics).with_cursor(cursor);
            encode(&request.with_response_partition_limit(100), version)
        }
        ApiKey::AlterShareGroupOffsets
        | ApiKey::DeleteShareGroupOffsets
        | ApiKey::DeleteShareGroupState
        | ApiKey::DescribeShareGroupOffsets
        | ApiKey::InitializeShareGroupState
        | ApiKey::ReadShareGroupState
        | ApiKey::ReadShareGroupStateSummary
        | ApiKey::ShareAcknowledge
        | ApiKey::ShareFetch
        | ApiKey::ShareGroupDescribe
        | ApiKey::ShareGroupHeartbeat
        | ApiKey::WriteShareGroupState => frame_for_share_groups(random, topic, api, version),
        ApiKey::GetTelemetrySubscriptions => encode(&GetTelemetrySubscriptionsRequest::default(), version),
        ApiKey::PushTelemetry => {
            let request = PushTelemetryRequest::default().with_client_instance_id(topic.id);
            encode(&request.with_metrics(vec![0x0a, 2, 0x12, 0].into()), version)
        }
        ApiKey::StreamsGroupDescribe
        | ApiKey::StreamsGroupHeartbeat
        | ApiKey::StreamsGroupTopologyDescriptionUpdate => frame_for_streams_groups(random, topic, api, version),
        ApiKey::AlterPartition
        | ApiKey::Vote
        | ApiKey::BeginQuorumEpoch
        | ApiKey::EndQuorumEpoch
        | ApiKey::AddRaftVoter
        | ApiKey::RemoveRaftVoter
        | ApiKey::Envelope
        | ApiKey::FetchSnapshot
        | ApiKey::BrokerRegistration
        | ApiKey::BrokerHeartbeat
        | ApiKey::AllocateProducerIds
        | ApiKey::ControllerRegistration
        | ApiKey::AssignReplicasToDirs => frame_for_controllers(random, topic, api, version),
    }
}

/// Returns a group id that no other request uses.
fn group(random: &mut Random) -> GroupId {
    GroupId(text(&format!("g{}", random.below(1 << 30))))
}

/// Returns a batch with keys, headers, a codec and a producer. It may be invalid in ways that a correct client never produces.
fn batch(random: &mut Random) -> Bytes {
    let record = |random: &mut Random| {
        let (key_bytes, value_bytes) = (random.below(20), random.below(200));
        Record {
            timestamp: 1_700_000_000_000 + random.below(1000) as i64,
            key: random.one_in(2).then(|| random.bytes(key_bytes)),
            value: (!random.one_in(5)).then(|| random.bytes(value_bytes)),
            headers: (0..random.below(3)).map(|i| (format!("h{i}"), random.one_in(2).then(|| vec![1]))).collect(),
        }
    };
    let mut batch = Batch::of(&[]);
    batch.records = (0..random.below(12)).map(|_| record(random)).collect();
    batch.attributes = *random.pick(&[0, 0, 0, ZSTD, ZSTD, CONTROL, TRANSACTIONAL, 1, 2, 3, 7]);
    if random.one_in(4) {
        batch = batch.by(random.below(20) as i64, 0, random.below(5));
    }
    batch.build()
}

pub fn encode<R: Request>(request: &R, version: i16) -> Vec<u8> {
    let header = RequestHeader::default()
        .with_request_api_key(R::KEY)
        .with_request_api_version(version)
        .with_correlation_id(7)
        .with_client_id(Some(text("mutant")));
    let mut body = BytesMut::new();
    header.encode(&mut body, R::header_version(version)).expect("the header can be encoded");
    request.encode(&mut body, version).expect("the request can be encoded at this version");
    with_length(&body)
}
