//! The fields of every supported response.
//!
//! Written by `tests/message_definitions.py` from the definitions of Apache Kafka 4.4.0. Do not edit.

use crate::wire::shape::{
    BOOL, BYTES, INT8, INT16, INT32, INT64, Kind, STRING, Shape, UUID, array, structure, structures,
};

/// The API keys in ascending order, each with its fields.
pub(super) const RESPONSES: &[(i16, Shape)] = &[
    (
        0,
        &[
            structures(&Kind::Struct(&[
                STRING.until(12), // Name
                UUID.since(13),   // TopicId
                structures(&Kind::Struct(&[
                    INT32,          // Index
                    INT16,          // ErrorCode
                    INT64,          // BaseOffset
                    INT64,          // LogAppendTimeMs
                    INT64.since(5), // LogStartOffset
                    structures(&Kind::Struct(&[
                        INT32.since(8),                    // BatchIndex
                        STRING.since(8).nullable_since(8), // BatchIndexErrorMessage
                    ]))
                    .since(8), // RecordErrors
                    STRING.since(8).nullable_since(8), // ErrorMessage
                    structure(&Kind::Struct(&[
                        INT32.since(10), // LeaderId
                        INT32.since(10), // LeaderEpoch
                    ]))
                    .since(10)
                    .tagged(0), // CurrentLeader
                ])), // PartitionResponses
            ])), // Responses
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                INT32.since(10),                     // NodeId
                STRING.since(10),                    // Host
                INT32.since(10),                     // Port
                STRING.since(10).nullable_since(10), // Rack
            ]))
            .since(10)
            .tagged(0), // NodeEndpoints
        ],
    ), // Produce
    (
        1,
        &[
            INT32,          // ThrottleTimeMs
            INT16.since(7), // ErrorCode
            INT32.since(7), // SessionId
            structures(&Kind::Struct(&[
                STRING.until(12), // Topic
                UUID.since(13),   // TopicId
                structures(&Kind::Struct(&[
                    INT32,          // PartitionIndex
                    INT16,          // ErrorCode
                    INT64,          // HighWatermark
                    INT64,          // LastStableOffset
                    INT64.since(5), // LogStartOffset
                    structure(&Kind::Struct(&[
                        INT32.since(12), // Epoch
                        INT64.since(12), // EndOffset
                    ]))
                    .since(12)
                    .tagged(0), // DivergingEpoch
                    structure(&Kind::Struct(&[
                        INT32.since(12), // LeaderId
                        INT32.since(12), // LeaderEpoch
                    ]))
                    .since(12)
                    .tagged(1), // CurrentLeader
                    structure(&Kind::Struct(&[
                        INT64, // EndOffset
                        INT32, // Epoch
                    ]))
                    .since(12)
                    .tagged(2), // SnapshotId
                    structures(&Kind::Struct(&[
                        INT64, // ProducerId
                        INT64, // FirstOffset
                    ]))
                    .nullable_since(4), // AbortedTransactions
                    INT32.since(11), // PreferredReadReplica
                    BYTES.nullable_since(4), // Records
                ])), // Partitions
            ])), // Responses
            structures(&Kind::Struct(&[
                INT32.since(16),                     // NodeId
                STRING.since(16),                    // Host
                INT32.since(16),                     // Port
                STRING.since(16).nullable_since(16), // Rack
            ]))
            .since(16)
            .tagged(0), // NodeEndpoints
        ],
    ), // Fetch
    (
        2,
        &[
            INT32.since(2), // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING, // Name
                structures(&Kind::Struct(&[
                    INT32,          // PartitionIndex
                    INT16,          // ErrorCode
                    INT64,          // Timestamp
                    INT64,          // Offset
                    INT32.since(4), // LeaderEpoch
                ])), // Partitions
            ])), // Topics
        ],
    ), // ListOffsets
    (
        3,
        &[
            INT32.since(3), // ThrottleTimeMs
            structures(&Kind::Struct(&[
                INT32,                             // NodeId
                STRING,                            // Host
                INT32,                             // Port
                STRING.since(1).nullable_since(1), // Rack
            ])), // Brokers
            STRING.since(2).nullable_since(2), // ClusterId
            INT32.since(1), // ControllerId
            structures(&Kind::Struct(&[
                INT16,                     // ErrorCode
                STRING.nullable_since(12), // Name
                UUID.since(10),            // TopicId
                BOOL.since(1),             // IsInternal
                structures(&Kind::Struct(&[
                    INT16,                  // ErrorCode
                    INT32,                  // PartitionIndex
                    INT32,                  // LeaderId
                    INT32.since(7),         // LeaderEpoch
                    array(&INT32),          // ReplicaNodes
                    array(&INT32),          // IsrNodes
                    array(&INT32).since(5), // OfflineReplicas
                ])), // Partitions
                INT32.since(8),            // TopicAuthorizedOperations
            ])), // Topics
            INT32.since(8).until(10), // ClusterAuthorizedOperations
            INT16.since(13), // ErrorCode
        ],
    ), // Metadata
    (
        8,
        &[
            INT32.since(3), // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING.until(9), // Name
                UUID.since(10),  // TopicId
                structures(&Kind::Struct(&[
                    INT32, // PartitionIndex
                    INT16, // ErrorCode
                ])), // Partitions
            ])), // Topics
        ],
    ), // OffsetCommit
    (
        9,
        &[
            INT32.since(3), // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING.until(7), // Name
                structures(&Kind::Struct(&[
                    INT32.until(7),                    // PartitionIndex
                    INT64.until(7),                    // CommittedOffset
                    INT32.since(5).until(7),           // CommittedLeaderEpoch
                    STRING.until(7).nullable_since(1), // Metadata
                    INT16.until(7),                    // ErrorCode
                ]))
                .until(7), // Partitions
            ]))
            .until(7), // Topics
            INT16.since(2).until(7), // ErrorCode
            structures(&Kind::Struct(&[
                STRING.since(8), // GroupId
                structures(&Kind::Struct(&[
                    STRING.since(8).until(9), // Name
                    UUID.since(10),           // TopicId
                    structures(&Kind::Struct(&[
                        INT32.since(8),                    // PartitionIndex
                        INT64.since(8),                    // CommittedOffset
                        INT32.since(8),                    // CommittedLeaderEpoch
                        STRING.since(8).nullable_since(8), // Metadata
                        INT16.since(8),                    // ErrorCode
                    ]))
                    .since(8), // Partitions
                ]))
                .since(8), // Topics
                INT16.since(8),  // ErrorCode
            ]))
            .since(8), // Groups
        ],
    ), // OffsetFetch
    (
        10,
        &[
            INT32.since(1),                             // ThrottleTimeMs
            INT16.until(3),                             // ErrorCode
            STRING.since(1).until(3).nullable_since(1), // ErrorMessage
            INT32.until(3),                             // NodeId
            STRING.until(3),                            // Host
            INT32.until(3),                             // Port
            structures(&Kind::Struct(&[
                STRING.since(4),                   // Key
                INT32.since(4),                    // NodeId
                STRING.since(4),                   // Host
                INT32.since(4),                    // Port
                INT16.since(4),                    // ErrorCode
                STRING.since(4).nullable_since(4), // ErrorMessage
            ]))
            .since(4), // Coordinators
        ],
    ), // FindCoordinator
    (
        11,
        &[
            INT32.since(2),                    // ThrottleTimeMs
            INT16,                             // ErrorCode
            INT32,                             // GenerationId
            STRING.since(7).nullable_since(7), // ProtocolType
            STRING.nullable_since(7),          // ProtocolName
            STRING,                            // Leader
            BOOL.since(9),                     // SkipAssignment
            STRING,                            // MemberId
            structures(&Kind::Struct(&[
                STRING,                            // MemberId
                STRING.since(5).nullable_since(5), // GroupInstanceId
                BYTES,                             // Metadata
            ])), // Members
        ],
    ), // JoinGroup
    (
        12,
        &[
            INT32.since(1), // ThrottleTimeMs
            INT16,          // ErrorCode
        ],
    ), // Heartbeat
    (
        13,
        &[
            INT32.since(1), // ThrottleTimeMs
            INT16,          // ErrorCode
            structures(&Kind::Struct(&[
                STRING.since(3),                   // MemberId
                STRING.since(3).nullable_since(3), // GroupInstanceId
                INT16.since(3),                    // ErrorCode
            ]))
            .since(3), // Members
        ],
    ), // LeaveGroup
    (
        14,
        &[
            INT32.since(1),                    // ThrottleTimeMs
            INT16,                             // ErrorCode
            STRING.since(5).nullable_since(5), // ProtocolType
            STRING.since(5).nullable_since(5), // ProtocolName
            BYTES,                             // Assignment
        ],
    ), // SyncGroup
    (
        15,
        &[
            INT32.since(1), // ThrottleTimeMs
            structures(&Kind::Struct(&[
                INT16,                             // ErrorCode
                STRING.since(6).nullable_since(6), // ErrorMessage
                STRING,                            // GroupId
                STRING,                            // GroupState
                STRING,                            // ProtocolType
                STRING,                            // ProtocolData
                structures(&Kind::Struct(&[
                    STRING,                            // MemberId
                    STRING.since(4).nullable_since(4), // GroupInstanceId
                    STRING,                            // ClientId
                    STRING,                            // ClientHost
                    BYTES,                             // MemberMetadata
                    BYTES,                             // MemberAssignment
                ])), // Members
                INT32.since(3),                    // AuthorizedOperations
            ])), // Groups
        ],
    ), // DescribeGroups
    (
        16,
        &[
            INT32.since(1), // ThrottleTimeMs
            INT16,          // ErrorCode
            structures(&Kind::Struct(&[
                STRING,          // GroupId
                STRING,          // ProtocolType
                STRING.since(4), // GroupState
                STRING.since(5), // GroupType
            ])), // Groups
        ],
    ), // ListGroups
    (
        17,
        &[
            INT16,          // ErrorCode
            array(&STRING), // Mechanisms
        ],
    ), // SaslHandshake
    (
        18,
        &[
            INT16, // ErrorCode
            structures(&Kind::Struct(&[
                INT16, // ApiKey
                INT16, // MinVersion
                INT16, // MaxVersion
            ])), // ApiKeys
            INT32.since(1), // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING.since(3), // Name
                INT16.since(3),  // MinVersion
                INT16.since(3),  // MaxVersion
            ]))
            .since(3)
            .tagged(0), // SupportedFeatures
            INT64.since(3).tagged(1), // FinalizedFeaturesEpoch
            structures(&Kind::Struct(&[
                STRING.since(3), // Name
                INT16.since(3),  // MaxVersionLevel
                INT16.since(3),  // MinVersionLevel
            ]))
            .since(3)
            .tagged(2), // FinalizedFeatures
            BOOL.since(3).tagged(3), // ZkMigrationReady
        ],
    ), // ApiVersions
    (
        19,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING,                   // Name
                UUID.since(7),            // TopicId
                INT16,                    // ErrorCode
                STRING.nullable_since(2), // ErrorMessage
                INT16.since(5).tagged(0), // TopicConfigErrorCode
                INT32.since(5),           // NumPartitions
                INT16.since(5),           // ReplicationFactor
                structures(&Kind::Struct(&[
                    STRING.since(5),                   // Name
                    STRING.since(5).nullable_since(5), // Value
                    BOOL.since(5),                     // ReadOnly
                    INT8.since(5),                     // ConfigSource
                    BOOL.since(5),                     // IsSensitive
                ]))
                .since(5)
                .nullable_since(5), // Configs
            ])), // Topics
        ],
    ), // CreateTopics
    (
        20,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING.nullable_since(6),          // Name
                UUID.since(6),                     // TopicId
                INT16,                             // ErrorCode
                STRING.since(5).nullable_since(5), // ErrorMessage
            ])), // Responses
        ],
    ), // DeleteTopics
    (
        21,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING, // Name
                structures(&Kind::Struct(&[
                    INT32, // PartitionIndex
                    INT64, // LowWatermark
                    INT16, // ErrorCode
                ])), // Partitions
            ])), // Topics
        ],
    ), // DeleteRecords
    (
        22,
        &[
            INT32,          // ThrottleTimeMs
            INT16,          // ErrorCode
            INT64,          // ProducerId
            INT16,          // ProducerEpoch
            INT64.since(6), // OngoingTxnProducerId
            INT16.since(6), // OngoingTxnProducerEpoch
        ],
    ), // InitProducerId
    (
        23,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING, // Topic
                structures(&Kind::Struct(&[
                    INT16, // ErrorCode
                    INT32, // Partition
                    INT32, // LeaderEpoch
                    INT64, // EndOffset
                ])), // Partitions
            ])), // Topics
        ],
    ), // OffsetForLeaderEpoch
    (
        24,
        &[
            INT32,          // ThrottleTimeMs
            INT16.since(4), // ErrorCode
            structures(&Kind::Struct(&[
                STRING.since(4), // TransactionalId
                structures(&Kind::Struct(&[
                    STRING, // Name
                    structures(&Kind::Struct(&[
                        INT32, // PartitionIndex
                        INT16, // PartitionErrorCode
                    ])), // ResultsByPartition
                ]))
                .since(4), // TopicResults
            ]))
            .since(4), // ResultsByTransaction
            structures(&Kind::Struct(&[
                STRING, // Name
                structures(&Kind::Struct(&[
                    INT32, // PartitionIndex
                    INT16, // PartitionErrorCode
                ])), // ResultsByPartition
            ]))
            .until(3), // ResultsByTopicV3AndBelow
        ],
    ), // AddPartitionsToTxn
    (
        25,
        &[
            INT32, // ThrottleTimeMs
            INT16, // ErrorCode
        ],
    ), // AddOffsetsToTxn
    (
        26,
        &[
            INT32,          // ThrottleTimeMs
            INT16,          // ErrorCode
            INT64.since(5), // ProducerId
            INT16.since(5), // ProducerEpoch
        ],
    ), // EndTxn
    (
        27,
        &[
            structures(&Kind::Struct(&[
                INT64, // ProducerId
                structures(&Kind::Struct(&[
                    STRING, // Name
                    structures(&Kind::Struct(&[
                        INT32, // PartitionIndex
                        INT16, // ErrorCode
                    ])), // Partitions
                ])), // Topics
            ])), // Markers
        ],
    ), // WriteTxnMarkers
    (
        28,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING.until(5), // Name
                UUID.since(6),   // TopicId
                structures(&Kind::Struct(&[
                    INT32, // PartitionIndex
                    INT16, // ErrorCode
                ])), // Partitions
            ])), // Topics
        ],
    ), // TxnOffsetCommit
    (
        29,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(1), // ErrorMessage
            structures(&Kind::Struct(&[
                INT8,   // ResourceType
                STRING, // ResourceName
                INT8,   // PatternType
                structures(&Kind::Struct(&[
                    STRING, // Principal
                    STRING, // Host
                    INT8,   // Operation
                    INT8,   // PermissionType
                ])), // Acls
            ])), // Resources
        ],
    ), // DescribeAcls
    (
        30,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                INT16,                    // ErrorCode
                STRING.nullable_since(1), // ErrorMessage
            ])), // Results
        ],
    ), // CreateAcls
    (
        31,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                INT16,                    // ErrorCode
                STRING.nullable_since(1), // ErrorMessage
                structures(&Kind::Struct(&[
                    INT16,                    // ErrorCode
                    STRING.nullable_since(1), // ErrorMessage
                    INT8,                     // ResourceType
                    STRING,                   // ResourceName
                    INT8,                     // PatternType
                    STRING,                   // Principal
                    STRING,                   // Host
                    INT8,                     // Operation
                    INT8,                     // PermissionType
                ])), // MatchingAcls
            ])), // FilterResults
        ],
    ), // DeleteAcls
    (
        32,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                INT16,                    // ErrorCode
                STRING.nullable_since(1), // ErrorMessage
                INT8,                     // ResourceType
                STRING,                   // ResourceName
                structures(&Kind::Struct(&[
                    STRING,                   // Name
                    STRING.nullable_since(1), // Value
                    BOOL,                     // ReadOnly
                    INT8,                     // ConfigSource
                    BOOL,                     // IsSensitive
                    structures(&Kind::Struct(&[
                        STRING,                   // Name
                        STRING.nullable_since(1), // Value
                        INT8,                     // Source
                    ])), // Synonyms
                    INT8.since(3),            // ConfigType
                    STRING.since(3).nullable_since(1), // Documentation
                ])), // Configs
            ])), // Results
        ],
    ), // DescribeConfigs
    (
        33,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                INT16,                    // ErrorCode
                STRING.nullable_since(0), // ErrorMessage
                INT8,                     // ResourceType
                STRING,                   // ResourceName
            ])), // Responses
        ],
    ), // AlterConfigs
    (
        34,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING, // TopicName
                structures(&Kind::Struct(&[
                    INT32, // PartitionIndex
                    INT16, // ErrorCode
                ])), // Partitions
            ])), // Results
        ],
    ), // AlterReplicaLogDirs
    (
        35,
        &[
            INT32,          // ThrottleTimeMs
            INT16.since(3), // ErrorCode
            structures(&Kind::Struct(&[
                INT16,  // ErrorCode
                STRING, // LogDir
                structures(&Kind::Struct(&[
                    STRING, // Name
                    structures(&Kind::Struct(&[
                        INT32, // PartitionIndex
                        INT64, // PartitionSize
                        INT64, // OffsetLag
                        BOOL,  // IsFutureKey
                    ])), // Partitions
                ])), // Topics
                INT64.since(4), // TotalBytes
                INT64.since(4), // UsableBytes
                BOOL.since(5), // IsCordoned
            ])), // Results
        ],
    ), // DescribeLogDirs
    (
        36,
        &[
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
            BYTES,                    // AuthBytes
            INT64.since(1),           // SessionLifetimeMs
        ],
    ), // SaslAuthenticate
    (
        37,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING,                   // Name
                INT16,                    // ErrorCode
                STRING.nullable_since(0), // ErrorMessage
            ])), // Results
        ],
    ), // CreatePartitions
    (
        38,
        &[
            INT16,           // ErrorCode
            STRING,          // PrincipalType
            STRING,          // PrincipalName
            STRING.since(3), // TokenRequesterPrincipalType
            STRING.since(3), // TokenRequesterPrincipalName
            INT64,           // IssueTimestampMs
            INT64,           // ExpiryTimestampMs
            INT64,           // MaxTimestampMs
            STRING,          // TokenId
            BYTES,           // Hmac
            INT32,           // ThrottleTimeMs
        ],
    ), // CreateDelegationToken
    (
        39,
        &[
            INT16, // ErrorCode
            INT64, // ExpiryTimestampMs
            INT32, // ThrottleTimeMs
        ],
    ), // RenewDelegationToken
    (
        40,
        &[
            INT16, // ErrorCode
            INT64, // ExpiryTimestampMs
            INT32, // ThrottleTimeMs
        ],
    ), // ExpireDelegationToken
    (
        41,
        &[
            INT16, // ErrorCode
            structures(&Kind::Struct(&[
                STRING,          // PrincipalType
                STRING,          // PrincipalName
                STRING.since(3), // TokenRequesterPrincipalType
                STRING.since(3), // TokenRequesterPrincipalName
                INT64,           // IssueTimestamp
                INT64,           // ExpiryTimestamp
                INT64,           // MaxTimestamp
                STRING,          // TokenId
                BYTES,           // Hmac
                structures(&Kind::Struct(&[
                    STRING, // PrincipalType
                    STRING, // PrincipalName
                ])), // Renewers
            ])), // Tokens
            INT32, // ThrottleTimeMs
        ],
    ), // DescribeDelegationToken
    (
        42,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING,                            // GroupId
                INT16,                             // ErrorCode
                STRING.since(3).nullable_since(3), // ErrorMessage
            ])), // Results
        ],
    ), // DeleteGroups
    (
        43,
        &[
            INT32,          // ThrottleTimeMs
            INT16.since(1), // ErrorCode
            structures(&Kind::Struct(&[
                STRING, // Topic
                structures(&Kind::Struct(&[
                    INT32,                    // PartitionId
                    INT16,                    // ErrorCode
                    STRING.nullable_since(0), // ErrorMessage
                ])), // PartitionResult
            ])), // ReplicaElectionResults
        ],
    ), // ElectLeaders
    (
        44,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                INT16,                    // ErrorCode
                STRING.nullable_since(0), // ErrorMessage
                INT8,                     // ResourceType
                STRING,                   // ResourceName
            ])), // Responses
        ],
    ), // IncrementalAlterConfigs
    (
        45,
        &[
            INT32,                    // ThrottleTimeMs
            BOOL.since(1),            // AllowReplicationFactorChange
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
            structures(&Kind::Struct(&[
                STRING, // Name
                structures(&Kind::Struct(&[
                    INT32,                    // PartitionIndex
                    INT16,                    // ErrorCode
                    STRING.nullable_since(0), // ErrorMessage
                ])), // Partitions
            ])), // Responses
        ],
    ), // AlterPartitionReassignments
    (
        46,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
            structures(&Kind::Struct(&[
                STRING, // Name
                structures(&Kind::Struct(&[
                    INT32,         // PartitionIndex
                    array(&INT32), // Replicas
                    array(&INT32), // AddingReplicas
                    array(&INT32), // RemovingReplicas
                ])), // Partitions
            ])), // Topics
        ],
    ), // ListPartitionReassignments
    (
        47,
        &[
            INT16, // ErrorCode
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING, // Name
                structures(&Kind::Struct(&[
                    INT32, // PartitionIndex
                    INT16, // ErrorCode
                ])), // Partitions
            ])), // Topics
        ],
    ), // OffsetDelete
    (
        48,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
            structures(&Kind::Struct(&[
                structures(&Kind::Struct(&[
                    STRING,                   // EntityType
                    STRING.nullable_since(0), // EntityName
                ])), // Entity
                structures(&Kind::Struct(&[
                    STRING, // Key
                    INT64,  // Value
                ])), // Values
            ]))
            .nullable_since(0), // Entries
        ],
    ), // DescribeClientQuotas
    (
        49,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                INT16,                    // ErrorCode
                STRING.nullable_since(0), // ErrorMessage
                structures(&Kind::Struct(&[
                    STRING,                   // EntityType
                    STRING.nullable_since(0), // EntityName
                ])), // Entity
            ])), // Entries
        ],
    ), // AlterClientQuotas
    (
        50,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
            structures(&Kind::Struct(&[
                STRING,                   // User
                INT16,                    // ErrorCode
                STRING.nullable_since(0), // ErrorMessage
                structures(&Kind::Struct(&[
                    INT8,  // Mechanism
                    INT32, // Iterations
                ])), // CredentialInfos
            ])), // Results
        ],
    ), // DescribeUserScramCredentials
    (
        51,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING,                   // User
                INT16,                    // ErrorCode
                STRING.nullable_since(0), // ErrorMessage
            ])), // Results
        ],
    ), // AlterUserScramCredentials
    (
        52,
        &[
            INT16, // ErrorCode
            structures(&Kind::Struct(&[
                STRING, // TopicName
                structures(&Kind::Struct(&[
                    INT32, // PartitionIndex
                    INT16, // ErrorCode
                    INT32, // LeaderId
                    INT32, // LeaderEpoch
                    BOOL,  // VoteGranted
                ])), // Partitions
            ])), // Topics
            structures(&Kind::Struct(&[
                INT32.since(1),  // NodeId
                STRING.since(1), // Host
                INT16.since(1),  // Port
            ]))
            .since(1)
            .tagged(0), // NodeEndpoints
        ],
    ), // Vote
    (
        53,
        &[
            INT16, // ErrorCode
            structures(&Kind::Struct(&[
                STRING, // TopicName
                structures(&Kind::Struct(&[
                    INT32, // PartitionIndex
                    INT16, // ErrorCode
                    INT32, // LeaderId
                    INT32, // LeaderEpoch
                ])), // Partitions
            ])), // Topics
            structures(&Kind::Struct(&[
                INT32.since(1),  // NodeId
                STRING.since(1), // Host
                INT16.since(1),  // Port
            ]))
            .since(1)
            .tagged(0), // NodeEndpoints
        ],
    ), // BeginQuorumEpoch
    (
        54,
        &[
            INT16, // ErrorCode
            structures(&Kind::Struct(&[
                STRING, // TopicName
                structures(&Kind::Struct(&[
                    INT32, // PartitionIndex
                    INT16, // ErrorCode
                    INT32, // LeaderId
                    INT32, // LeaderEpoch
                ])), // Partitions
            ])), // Topics
            structures(&Kind::Struct(&[
                INT32.since(1),  // NodeId
                STRING.since(1), // Host
                INT16.since(1),  // Port
            ]))
            .since(1)
            .tagged(0), // NodeEndpoints
        ],
    ), // EndQuorumEpoch
    (
        55,
        &[
            INT16,                             // ErrorCode
            STRING.since(2).nullable_since(2), // ErrorMessage
            structures(&Kind::Struct(&[
                STRING, // TopicName
                structures(&Kind::Struct(&[
                    INT32,                             // PartitionIndex
                    INT16,                             // ErrorCode
                    STRING.since(2).nullable_since(2), // ErrorMessage
                    INT32,                             // LeaderId
                    INT32,                             // LeaderEpoch
                    INT64,                             // HighWatermark
                    structures(&Kind::Struct(&[
                        INT32,          // ReplicaId
                        UUID.since(2),  // ReplicaDirectoryId
                        INT64,          // LogEndOffset
                        INT64.since(1), // LastFetchTimestamp
                        INT64.since(1), // LastCaughtUpTimestamp
                    ])), // CurrentVoters
                    structures(&Kind::Struct(&[
                        INT32,          // ReplicaId
                        UUID.since(2),  // ReplicaDirectoryId
                        INT64,          // LogEndOffset
                        INT64.since(1), // LastFetchTimestamp
                        INT64.since(1), // LastCaughtUpTimestamp
                    ])), // Observers
                ])), // Partitions
            ])), // Topics
            structures(&Kind::Struct(&[
                INT32.since(2), // NodeId
                structures(&Kind::Struct(&[
                    STRING.since(2), // Name
                    STRING.since(2), // Host
                    INT16.since(2),  // Port
                ]))
                .since(2), // Listeners
            ]))
            .since(2), // Nodes
        ],
    ), // DescribeQuorum
    (
        56,
        &[
            INT32, // ThrottleTimeMs
            INT16, // ErrorCode
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32,         // PartitionIndex
                    INT16,         // ErrorCode
                    INT32,         // LeaderId
                    INT32,         // LeaderEpoch
                    array(&INT32), // Isr
                    INT8,          // LeaderRecoveryState
                    INT32,         // PartitionEpoch
                ])), // Partitions
            ])), // Topics
        ],
    ), // AlterPartition
    (
        57,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
            structures(&Kind::Struct(&[
                STRING,                   // Feature
                INT16,                    // ErrorCode
                STRING.nullable_since(0), // ErrorMessage
            ]))
            .until(1), // Results
        ],
    ), // UpdateFeatures
    (
        58,
        &[
            BYTES.nullable_since(0), // ResponseData
            INT16,                   // ErrorCode
        ],
    ), // Envelope
    (
        59,
        &[
            INT32, // ThrottleTimeMs
            INT16, // ErrorCode
            structures(&Kind::Struct(&[
                STRING, // Name
                structures(&Kind::Struct(&[
                    INT32, // Index
                    INT16, // ErrorCode
                    structure(&Kind::Struct(&[
                        INT64, // EndOffset
                        INT32, // Epoch
                    ])), // SnapshotId
                    structure(&Kind::Struct(&[
                        INT32, // LeaderId
                        INT32, // LeaderEpoch
                    ]))
                    .tagged(0), // CurrentLeader
                    INT64, // Size
                    INT64, // Position
                    BYTES, // UnalignedRecords
                ])), // Partitions
            ])), // Topics
            structures(&Kind::Struct(&[
                INT32.since(1),  // NodeId
                STRING.since(1), // Host
                INT16.since(1),  // Port
            ]))
            .since(1)
            .tagged(0), // NodeEndpoints
        ],
    ), // FetchSnapshot
    (
        60,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
            INT8.since(1),            // EndpointType
            STRING,                   // ClusterId
            INT32,                    // ControllerId
            structures(&Kind::Struct(&[
                INT32,                    // BrokerId
                STRING,                   // Host
                INT32,                    // Port
                STRING.nullable_since(0), // Rack
                BOOL.since(2),            // IsFenced
            ])), // Brokers
            INT32,                    // ClusterAuthorizedOperations
        ],
    ), // DescribeCluster
    (
        61,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING, // Name
                structures(&Kind::Struct(&[
                    INT32,                    // PartitionIndex
                    INT16,                    // ErrorCode
                    STRING.nullable_since(0), // ErrorMessage
                    structures(&Kind::Struct(&[
                        INT64, // ProducerId
                        INT32, // ProducerEpoch
                        INT32, // LastSequence
                        INT64, // LastTimestamp
                        INT32, // CoordinatorEpoch
                        INT64, // CurrentTxnStartOffset
                    ])), // ActiveProducers
                ])), // Partitions
            ])), // Topics
        ],
    ), // DescribeProducers
    (
        62,
        &[
            INT32, // ThrottleTimeMs
            INT16, // ErrorCode
            INT64, // BrokerEpoch
        ],
    ), // BrokerRegistration
    (
        63,
        &[
            INT32, // ThrottleTimeMs
            INT16, // ErrorCode
            BOOL,  // IsCaughtUp
            BOOL,  // IsFenced
            BOOL,  // ShouldShutDown
        ],
    ), // BrokerHeartbeat
    (
        64,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
        ],
    ), // UnregisterBroker
    (
        65,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                INT16,  // ErrorCode
                STRING, // TransactionalId
                STRING, // TransactionState
                INT32,  // TransactionTimeoutMs
                INT64,  // TransactionStartTimeMs
                INT64,  // ProducerId
                INT16,  // ProducerEpoch
                structures(&Kind::Struct(&[
                    STRING,        // Topic
                    array(&INT32), // Partitions
                ])), // Topics
            ])), // TransactionStates
        ],
    ), // DescribeTransactions
    (
        66,
        &[
            INT32,          // ThrottleTimeMs
            INT16,          // ErrorCode
            array(&STRING), // UnknownStateFilters
            structures(&Kind::Struct(&[
                STRING, // TransactionalId
                INT64,  // ProducerId
                STRING, // TransactionState
            ])), // TransactionStates
        ],
    ), // ListTransactions
    (
        67,
        &[
            INT32, // ThrottleTimeMs
            INT16, // ErrorCode
            INT64, // ProducerIdStart
            INT32, // ProducerIdLen
        ],
    ), // AllocateProducerIds
    (
        68,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
            STRING.nullable_since(0), // MemberId
            INT32,                    // MemberEpoch
            INT32,                    // HeartbeatIntervalMs
            structure(&Kind::Struct(&[
                structures(&Kind::Struct(&[
                    UUID,          // TopicId
                    array(&INT32), // Partitions
                ])), // TopicPartitions
            ]))
            .nullable_since(0), // Assignment
        ],
    ), // ConsumerGroupHeartbeat
    (
        69,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                INT16,                    // ErrorCode
                STRING.nullable_since(0), // ErrorMessage
                STRING,                   // GroupId
                STRING,                   // GroupState
                INT32,                    // GroupEpoch
                INT32,                    // AssignmentEpoch
                STRING,                   // AssignorName
                structures(&Kind::Struct(&[
                    STRING,                   // MemberId
                    STRING.nullable_since(0), // InstanceId
                    STRING.nullable_since(0), // RackId
                    INT32,                    // MemberEpoch
                    STRING,                   // ClientId
                    STRING,                   // ClientHost
                    array(&STRING),           // SubscribedTopicNames
                    STRING.nullable_since(0), // SubscribedTopicRegex
                    structure(&Kind::Struct(&[
                        structures(&Kind::Struct(&[
                            UUID,          // TopicId
                            STRING,        // TopicName
                            array(&INT32), // Partitions
                        ])), // TopicPartitions
                    ])), // Assignment
                    structure(&Kind::Struct(&[
                        structures(&Kind::Struct(&[
                            UUID,          // TopicId
                            STRING,        // TopicName
                            array(&INT32), // Partitions
                        ])), // TopicPartitions
                    ])), // TargetAssignment
                    INT8.since(1),            // MemberType
                ])), // Members
                INT32,                    // AuthorizedOperations
            ])), // Groups
        ],
    ), // ConsumerGroupDescribe
    (
        70,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
        ],
    ), // ControllerRegistration
    (
        71,
        &[
            INT32,          // ThrottleTimeMs
            INT16,          // ErrorCode
            UUID,           // ClientInstanceId
            INT32,          // SubscriptionId
            array(&INT8),   // AcceptedCompressionTypes
            INT32,          // PushIntervalMs
            INT32,          // TelemetryMaxBytes
            BOOL,           // DeltaTemporality
            array(&STRING), // RequestedMetrics
        ],
    ), // GetTelemetrySubscriptions
    (
        72,
        &[
            INT32, // ThrottleTimeMs
            INT16, // ErrorCode
        ],
    ), // PushTelemetry
    (
        73,
        &[
            INT32, // ThrottleTimeMs
            INT16, // ErrorCode
            structures(&Kind::Struct(&[
                UUID, // Id
                structures(&Kind::Struct(&[
                    UUID, // TopicId
                    structures(&Kind::Struct(&[
                        INT32, // PartitionIndex
                        INT16, // ErrorCode
                    ])), // Partitions
                ])), // Topics
            ])), // Directories
        ],
    ), // AssignReplicasToDirs
    (
        74,
        &[
            INT32, // ThrottleTimeMs
            INT16, // ErrorCode
            structures(&Kind::Struct(&[
                STRING,        // ResourceName
                INT8.since(1), // ResourceType
            ])), // ConfigResources
        ],
    ), // ListConfigResources
    (
        75,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                INT16,                    // ErrorCode
                STRING.nullable_since(0), // Name
                UUID,                     // TopicId
                BOOL,                     // IsInternal
                structures(&Kind::Struct(&[
                    INT16,                           // ErrorCode
                    INT32,                           // PartitionIndex
                    INT32,                           // LeaderId
                    INT32,                           // LeaderEpoch
                    array(&INT32),                   // ReplicaNodes
                    array(&INT32),                   // IsrNodes
                    array(&INT32).nullable_since(0), // EligibleLeaderReplicas
                    array(&INT32).nullable_since(0), // LastKnownElr
                    array(&INT32),                   // OfflineReplicas
                ])), // Partitions
                INT32,                    // TopicAuthorizedOperations
            ])), // Topics
            structure(&Kind::Struct(&[
                STRING, // TopicName
                INT32,  // PartitionIndex
            ]))
            .nullable_since(0), // NextCursor
        ],
    ), // DescribeTopicPartitions
    (
        76,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(1), // ErrorMessage
            STRING.nullable_since(1), // MemberId
            INT32,                    // MemberEpoch
            INT32,                    // HeartbeatIntervalMs
            structure(&Kind::Struct(&[
                structures(&Kind::Struct(&[
                    UUID,          // TopicId
                    array(&INT32), // Partitions
                ])), // TopicPartitions
            ]))
            .nullable_since(1), // Assignment
        ],
    ), // ShareGroupHeartbeat
    (
        77,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                INT16,                    // ErrorCode
                STRING.nullable_since(1), // ErrorMessage
                STRING,                   // GroupId
                STRING,                   // GroupState
                INT32,                    // GroupEpoch
                INT32,                    // AssignmentEpoch
                STRING,                   // AssignorName
                structures(&Kind::Struct(&[
                    STRING,                   // MemberId
                    STRING.nullable_since(1), // RackId
                    INT32,                    // MemberEpoch
                    STRING,                   // ClientId
                    STRING,                   // ClientHost
                    array(&STRING),           // SubscribedTopicNames
                    structure(&Kind::Struct(&[
                        structures(&Kind::Struct(&[
                            UUID,          // TopicId
                            STRING,        // TopicName
                            array(&INT32), // Partitions
                        ])), // TopicPartitions
                    ])), // Assignment
                ])), // Members
                INT32,                    // AuthorizedOperations
            ])), // Groups
        ],
    ), // ShareGroupDescribe
    (
        78,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(1), // ErrorMessage
            INT32,                    // AcquisitionLockTimeoutMs
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32,                    // PartitionIndex
                    INT16,                    // ErrorCode
                    STRING.nullable_since(1), // ErrorMessage
                    INT16,                    // AcknowledgeErrorCode
                    STRING.nullable_since(1), // AcknowledgeErrorMessage
                    structure(&Kind::Struct(&[
                        INT32, // LeaderId
                        INT32, // LeaderEpoch
                    ])), // CurrentLeader
                    BYTES,                    // Records
                    structures(&Kind::Struct(&[
                        INT64, // FirstOffset
                        INT64, // LastOffset
                        INT16, // DeliveryCount
                    ])), // AcquiredRecords
                ])), // Partitions
            ])), // Responses
            structures(&Kind::Struct(&[
                INT32,                    // NodeId
                STRING,                   // Host
                INT32,                    // Port
                STRING.nullable_since(1), // Rack
            ])), // NodeEndpoints
        ],
    ), // ShareFetch
    (
        79,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(1), // ErrorMessage
            INT32.since(2),           // AcquisitionLockTimeoutMs
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32,                    // PartitionIndex
                    INT16,                    // ErrorCode
                    STRING.nullable_since(1), // ErrorMessage
                    structure(&Kind::Struct(&[
                        INT32, // LeaderId
                        INT32, // LeaderEpoch
                    ])), // CurrentLeader
                ])), // Partitions
            ])), // Responses
            structures(&Kind::Struct(&[
                INT32,                    // NodeId
                STRING,                   // Host
                INT32,                    // Port
                STRING.nullable_since(1), // Rack
            ])), // NodeEndpoints
        ],
    ), // ShareAcknowledge
    (
        80,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
        ],
    ), // AddRaftVoter
    (
        81,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
        ],
    ), // RemoveRaftVoter
    (
        83,
        &[
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32,                    // Partition
                    INT16,                    // ErrorCode
                    STRING.nullable_since(0), // ErrorMessage
                ])), // Partitions
            ])), // Results
        ],
    ), // InitializeShareGroupState
    (
        84,
        &[
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32,                    // Partition
                    INT16,                    // ErrorCode
                    STRING.nullable_since(0), // ErrorMessage
                    INT32,                    // StateEpoch
                    INT64,                    // StartOffset
                    structures(&Kind::Struct(&[
                        INT64, // FirstOffset
                        INT64, // LastOffset
                        INT8,  // DeliveryState
                        INT16, // DeliveryCount
                    ])), // StateBatches
                ])), // Partitions
            ])), // Results
        ],
    ), // ReadShareGroupState
    (
        85,
        &[
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32,                    // Partition
                    INT16,                    // ErrorCode
                    STRING.nullable_since(0), // ErrorMessage
                ])), // Partitions
            ])), // Results
        ],
    ), // WriteShareGroupState
    (
        86,
        &[
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32,                    // Partition
                    INT16,                    // ErrorCode
                    STRING.nullable_since(0), // ErrorMessage
                ])), // Partitions
            ])), // Results
        ],
    ), // DeleteShareGroupState
    (
        87,
        &[
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32,                    // Partition
                    INT16,                    // ErrorCode
                    STRING.nullable_since(0), // ErrorMessage
                    INT32,                    // StateEpoch
                    INT32,                    // LeaderEpoch
                    INT64,                    // StartOffset
                    INT32.since(1),           // DeliveryCompleteCount
                ])), // Partitions
            ])), // Results
        ],
    ), // ReadShareGroupStateSummary
    (
        88,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
            STRING,                   // MemberId
            INT32,                    // MemberEpoch
            INT32,                    // HeartbeatIntervalMs
            INT32.until(0),           // AcceptableRecoveryLagLegacy
            INT32,                    // TaskOffsetIntervalMs
            INT64.since(1),           // AcceptableRecoveryLag
            structures(&Kind::Struct(&[
                INT8,   // StatusCode
                STRING, // StatusDetail
            ]))
            .nullable_since(0), // Status
            structures(&Kind::Struct(&[
                STRING,        // SubtopologyId
                array(&INT32), // Partitions
            ]))
            .nullable_since(0), // ActiveTasks
            structures(&Kind::Struct(&[
                STRING,        // SubtopologyId
                array(&INT32), // Partitions
            ]))
            .nullable_since(0), // StandbyTasks
            structures(&Kind::Struct(&[
                STRING,        // SubtopologyId
                array(&INT32), // Partitions
            ]))
            .nullable_since(0), // WarmupTasks
            BOOL.since(1),            // TopologyDescriptionRequired
            INT32,                    // EndpointInformationEpoch
            structures(&Kind::Struct(&[
                structure(&Kind::Struct(&[
                    STRING, // Host
                    INT16,  // Port
                ])), // UserEndpoint
                structures(&Kind::Struct(&[
                    STRING,        // Topic
                    array(&INT32), // Partitions
                ])), // ActivePartitions
                structures(&Kind::Struct(&[
                    STRING,        // Topic
                    array(&INT32), // Partitions
                ])), // StandbyPartitions
            ]))
            .nullable_since(0), // PartitionsByUserEndpoint
        ],
    ), // StreamsGroupHeartbeat
    (
        89,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                INT16,                    // ErrorCode
                STRING.nullable_since(0), // ErrorMessage
                STRING,                   // GroupId
                STRING,                   // GroupState
                INT32,                    // GroupEpoch
                INT32,                    // AssignmentEpoch
                structure(&Kind::Struct(&[
                    INT32, // Epoch
                    structures(&Kind::Struct(&[
                        STRING,         // SubtopologyId
                        array(&STRING), // SourceTopics
                        array(&STRING), // RepartitionSinkTopics
                        structures(&Kind::Struct(&[
                            STRING, // Name
                            INT32,  // Partitions
                            INT16,  // ReplicationFactor
                            structures(&Kind::Struct(&[
                                STRING, // Key
                                STRING, // Value
                            ])), // TopicConfigs
                        ])), // StateChangelogTopics
                        structures(&Kind::Struct(&[
                            STRING, // Name
                            INT32,  // Partitions
                            INT16,  // ReplicationFactor
                            structures(&Kind::Struct(&[
                                STRING, // Key
                                STRING, // Value
                            ])), // TopicConfigs
                        ])), // RepartitionSourceTopics
                    ]))
                    .nullable_since(0), // Subtopologies
                ]))
                .nullable_since(0), // Topology
                structures(&Kind::Struct(&[
                    STRING,                   // MemberId
                    INT32,                    // MemberEpoch
                    STRING.nullable_since(0), // InstanceId
                    STRING.nullable_since(0), // RackId
                    STRING,                   // ClientId
                    STRING,                   // ClientHost
                    INT32,                    // TopologyEpoch
                    STRING,                   // ProcessId
                    structure(&Kind::Struct(&[
                        STRING, // Host
                        INT16,  // Port
                    ]))
                    .nullable_since(0), // UserEndpoint
                    structures(&Kind::Struct(&[
                        STRING, // Key
                        STRING, // Value
                    ])), // ClientTags
                    structures(&Kind::Struct(&[
                        STRING, // SubtopologyId
                        INT32,  // Partition
                        INT64,  // Offset
                    ])), // TaskOffsets
                    structures(&Kind::Struct(&[
                        STRING, // SubtopologyId
                        INT32,  // Partition
                        INT64,  // Offset
                    ])), // TaskEndOffsets
                    structure(&Kind::Struct(&[
                        structures(&Kind::Struct(&[
                            STRING,        // SubtopologyId
                            array(&INT32), // Partitions
                        ])), // ActiveTasks
                        structures(&Kind::Struct(&[
                            STRING,        // SubtopologyId
                            array(&INT32), // Partitions
                        ])), // StandbyTasks
                        structures(&Kind::Struct(&[
                            STRING,        // SubtopologyId
                            array(&INT32), // Partitions
                        ])), // WarmupTasks
                    ])), // Assignment
                    structure(&Kind::Struct(&[
                        structures(&Kind::Struct(&[
                            STRING,        // SubtopologyId
                            array(&INT32), // Partitions
                        ])), // ActiveTasks
                        structures(&Kind::Struct(&[
                            STRING,        // SubtopologyId
                            array(&INT32), // Partitions
                        ])), // StandbyTasks
                        structures(&Kind::Struct(&[
                            STRING,        // SubtopologyId
                            array(&INT32), // Partitions
                        ])), // WarmupTasks
                    ])), // TargetAssignment
                    BOOL,                     // IsClassic
                ])), // Members
                INT32,                    // AuthorizedOperations
                structure(&Kind::Struct(&[
                    structures(&Kind::Struct(&[
                        STRING.since(1), // SubtopologyId
                        structures(&Kind::Struct(&[
                            STRING.since(1),                   // Name
                            INT8.since(1),                     // NodeType
                            array(&STRING).since(1),           // SourceTopics
                            STRING.since(1).nullable_since(1), // SinkTopic
                            array(&STRING).since(1),           // Stores
                            array(&STRING).since(1),           // Successors
                        ]))
                        .since(1), // Nodes
                    ]))
                    .since(1), // Subtopologies
                    structures(&Kind::Struct(&[
                        structure(&Kind::Struct(&[
                            STRING.since(1),                   // Name
                            INT8.since(1),                     // NodeType
                            array(&STRING).since(1),           // SourceTopics
                            STRING.since(1).nullable_since(1), // SinkTopic
                            array(&STRING).since(1),           // Stores
                            array(&STRING).since(1),           // Successors
                        ]))
                        .since(1), // Source
                        structure(&Kind::Struct(&[
                            STRING.since(1),                   // Name
                            INT8.since(1),                     // NodeType
                            array(&STRING).since(1),           // SourceTopics
                            STRING.since(1).nullable_since(1), // SinkTopic
                            array(&STRING).since(1),           // Stores
                            array(&STRING).since(1),           // Successors
                        ]))
                        .since(1), // Processor
                    ]))
                    .since(1), // GlobalStores
                ]))
                .since(1)
                .nullable_since(1), // TopologyDescription
                INT8.since(1),            // TopologyDescriptionStatus
                STRING.since(1).nullable_since(1), // AssignorName
            ])), // Groups
        ],
    ), // StreamsGroupDescribe
    (
        90,
        &[
            INT32, // ThrottleTimeMs
            structures(&Kind::Struct(&[
                STRING, // GroupId
                structures(&Kind::Struct(&[
                    STRING, // TopicName
                    UUID,   // TopicId
                    structures(&Kind::Struct(&[
                        INT32,                    // PartitionIndex
                        INT64,                    // StartOffset
                        INT32,                    // LeaderEpoch
                        INT64.since(1),           // Lag
                        INT16,                    // ErrorCode
                        STRING.nullable_since(0), // ErrorMessage
                    ])), // Partitions
                ])), // Topics
                INT16,  // ErrorCode
                STRING.nullable_since(0), // ErrorMessage
            ])), // Groups
        ],
    ), // DescribeShareGroupOffsets
    (
        91,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
            structures(&Kind::Struct(&[
                STRING, // TopicName
                UUID,   // TopicId
                structures(&Kind::Struct(&[
                    INT32,                    // PartitionIndex
                    INT16,                    // ErrorCode
                    STRING.nullable_since(0), // ErrorMessage
                ])), // Partitions
            ])), // Responses
        ],
    ), // AlterShareGroupOffsets
    (
        92,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
            structures(&Kind::Struct(&[
                STRING,                   // TopicName
                UUID,                     // TopicId
                INT16,                    // ErrorCode
                STRING.nullable_since(0), // ErrorMessage
            ])), // Responses
        ],
    ), // DeleteShareGroupOffsets
    (
        93,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
        ],
    ), // StreamsGroupTopologyDescriptionUpdate
    (
        94,
        &[
            INT32,                    // ThrottleTimeMs
            INT16,                    // ErrorCode
            STRING.nullable_since(0), // ErrorMessage
        ],
    ), // UnregisterController
];
