//! The error codes and the throttle time of every supported response.
//!
//! Written by `tests/message_definitions.py` from the definitions of Apache Kafka 4.4.0. Do not edit.

use kafka_protocol::messages;

responses! {
    ProduceResponse throttled { responses[partition_responses[error_code]] }
    FetchResponse throttled { error_code responses[partitions[error_code]] }
    ListOffsetsResponse throttled { topics[partitions[error_code]] }
    MetadataResponse throttled { error_code topics[error_code partitions[error_code]] }
    OffsetCommitResponse throttled { topics[partitions[error_code]] }
    OffsetFetchResponse throttled { error_code topics[partitions[error_code]] groups[error_code topics[partitions[error_code]]] }
    FindCoordinatorResponse throttled { error_code coordinators[error_code] }
    JoinGroupResponse throttled { error_code }
    HeartbeatResponse throttled { error_code }
    LeaveGroupResponse throttled { error_code members[error_code] }
    SyncGroupResponse throttled { error_code }
    DescribeGroupsResponse throttled { groups[error_code] }
    ListGroupsResponse throttled { error_code }
    SaslHandshakeResponse { error_code }
    ApiVersionsResponse throttled { error_code }
    CreateTopicsResponse throttled { topics[error_code] }
    DeleteTopicsResponse throttled { responses[error_code] }
    DeleteRecordsResponse throttled { topics[partitions[error_code]] }
    InitProducerIdResponse throttled { error_code }
    OffsetForLeaderEpochResponse throttled { topics[partitions[error_code]] }
    AddPartitionsToTxnResponse throttled { error_code results_by_transaction[topic_results[results_by_partition[partition_error_code]]] results_by_topic_v3_and_below[results_by_partition[partition_error_code]] }
    AddOffsetsToTxnResponse throttled { error_code }
    EndTxnResponse throttled { error_code }
    WriteTxnMarkersResponse { markers[topics[partitions[error_code]]] }
    TxnOffsetCommitResponse throttled { topics[partitions[error_code]] }
    DescribeAclsResponse throttled { error_code }
    CreateAclsResponse throttled { results[error_code] }
    DeleteAclsResponse throttled { filter_results[error_code] }
    DescribeConfigsResponse throttled { results[error_code] }
    AlterConfigsResponse throttled { responses[error_code] }
    AlterReplicaLogDirsResponse throttled { results[partitions[error_code]] }
    DescribeLogDirsResponse throttled { error_code results[error_code] }
    SaslAuthenticateResponse { error_code }
    CreatePartitionsResponse throttled { results[error_code] }
    CreateDelegationTokenResponse throttled { error_code }
    RenewDelegationTokenResponse throttled { error_code }
    ExpireDelegationTokenResponse throttled { error_code }
    DescribeDelegationTokenResponse throttled { error_code }
    DeleteGroupsResponse throttled { results[error_code] }
    ElectLeadersResponse throttled { error_code replica_election_results[partition_result[error_code]] }
    IncrementalAlterConfigsResponse throttled { responses[error_code] }
    AlterPartitionReassignmentsResponse throttled { error_code responses[partitions[error_code]] }
    ListPartitionReassignmentsResponse throttled { error_code }
    OffsetDeleteResponse throttled { error_code topics[partitions[error_code]] }
    DescribeClientQuotasResponse throttled { error_code }
    AlterClientQuotasResponse throttled { entries[error_code] }
    DescribeUserScramCredentialsResponse throttled { error_code results[error_code] }
    AlterUserScramCredentialsResponse throttled { results[error_code] }
    VoteResponse { error_code topics[partitions[error_code]] }
    BeginQuorumEpochResponse { error_code topics[partitions[error_code]] }
    EndQuorumEpochResponse { error_code topics[partitions[error_code]] }
    DescribeQuorumResponse { error_code topics[partitions[error_code]] }
    AlterPartitionResponse throttled { error_code topics[partitions[error_code]] }
    UpdateFeaturesResponse throttled { error_code results[error_code] }
    EnvelopeResponse { error_code }
    FetchSnapshotResponse throttled { error_code topics[partitions[error_code]] }
    DescribeClusterResponse throttled { error_code }
    DescribeProducersResponse throttled { topics[partitions[error_code]] }
    BrokerRegistrationResponse throttled { error_code }
    BrokerHeartbeatResponse throttled { error_code }
    UnregisterBrokerResponse throttled { error_code }
    DescribeTransactionsResponse throttled { transaction_states[error_code] }
    ListTransactionsResponse throttled { error_code }
    AllocateProducerIdsResponse throttled { error_code }
    ConsumerGroupHeartbeatResponse throttled { error_code }
    ConsumerGroupDescribeResponse throttled { groups[error_code] }
    ControllerRegistrationResponse throttled { error_code }
    GetTelemetrySubscriptionsResponse throttled { error_code }
    PushTelemetryResponse throttled { error_code }
    AssignReplicasToDirsResponse throttled { error_code directories[topics[partitions[error_code]]] }
    ListConfigResourcesResponse throttled { error_code }
    DescribeTopicPartitionsResponse throttled { topics[error_code partitions[error_code]] }
    ShareGroupHeartbeatResponse throttled { error_code }
    ShareGroupDescribeResponse throttled { groups[error_code] }
    ShareFetchResponse throttled { error_code responses[partitions[error_code acknowledge_error_code]] }
    ShareAcknowledgeResponse throttled { error_code responses[partitions[error_code]] }
    AddRaftVoterResponse throttled { error_code }
    RemoveRaftVoterResponse throttled { error_code }
    InitializeShareGroupStateResponse { results[partitions[error_code]] }
    ReadShareGroupStateResponse { results[partitions[error_code]] }
    WriteShareGroupStateResponse { results[partitions[error_code]] }
    DeleteShareGroupStateResponse { results[partitions[error_code]] }
    ReadShareGroupStateSummaryResponse { results[partitions[error_code]] }
    StreamsGroupHeartbeatResponse throttled { error_code }
    StreamsGroupDescribeResponse throttled { groups[error_code] }
    DescribeShareGroupOffsetsResponse throttled { groups[error_code topics[partitions[error_code]]] }
    AlterShareGroupOffsetsResponse throttled { error_code responses[partitions[error_code]] }
    DeleteShareGroupOffsetsResponse throttled { error_code responses[error_code] }
    StreamsGroupTopologyDescriptionUpdateResponse throttled { error_code }
    UnregisterControllerResponse throttled { error_code }
}
