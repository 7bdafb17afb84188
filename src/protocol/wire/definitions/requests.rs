//! The fields of every supported request.
//!
//! Written by `tests/message_definitions.py` from the definitions of Apache Kafka 4.4.0. Do not edit.

use super::Definition;
use crate::wire::shape::{BOOL, BYTES, INT8, INT16, INT32, INT64, Kind, STRING, UUID, array, structure, structures};

pub(super) const REQUESTS: &[Definition] = &[
    Definition {
        key: 0,
        versions: (3, 13),
        flexible_from: 9,
        is_for_brokers: true,
        request: &[
            STRING.nullable_since(3), // TransactionalId
            INT16,                    // Acks
            INT32,                    // TimeoutMs
            structures(&Kind::Struct(&[
                STRING.until(12), // Name
                UUID.since(13),   // TopicId
                structures(&Kind::Struct(&[
                    INT32,                   // Index
                    BYTES.nullable_since(3), // Records
                ])), // PartitionData
            ])), // TopicData
        ],
    }, // Produce
    Definition {
        key: 1,
        versions: (4, 18),
        flexible_from: 12,
        is_for_brokers: true,
        request: &[
            STRING.since(12).nullable_since(12).tagged(0), // ClusterId
            INT32.until(14),                               // ReplicaId
            structure(&Kind::Struct(&[
                INT32.since(15), // ReplicaId
                INT64.since(15), // ReplicaEpoch
            ]))
            .since(15)
            .tagged(1), // ReplicaState
            INT32,                                         // MaxWaitMs
            INT32,                                         // MinBytes
            INT32,                                         // MaxBytes
            INT8,                                          // IsolationLevel
            INT32.since(7),                                // SessionId
            INT32.since(7),                                // SessionEpoch
            structures(&Kind::Struct(&[
                STRING.until(12), // Topic
                UUID.since(13),   // TopicId
                structures(&Kind::Struct(&[
                    INT32,                     // Partition
                    INT32.since(9),            // CurrentLeaderEpoch
                    INT64,                     // FetchOffset
                    INT32.since(12),           // LastFetchedEpoch
                    INT64.since(5),            // LogStartOffset
                    INT32,                     // PartitionMaxBytes
                    UUID.since(17).tagged(0),  // ReplicaDirectoryId
                    INT64.since(18).tagged(1), // HighWatermark
                ])), // Partitions
            ])), // Topics
            structures(&Kind::Struct(&[
                STRING.since(7).until(12), // Topic
                UUID.since(13),            // TopicId
                array(&INT32).since(7),    // Partitions
            ]))
            .since(7), // ForgottenTopicsData
            STRING.since(11),                              // RackId
        ],
    }, // Fetch
    Definition {
        key: 2,
        versions: (1, 11),
        flexible_from: 6,
        is_for_brokers: true,
        request: &[
            INT32,         // ReplicaId
            INT8.since(2), // IsolationLevel
            structures(&Kind::Struct(&[
                STRING, // Name
                structures(&Kind::Struct(&[
                    INT32,          // PartitionIndex
                    INT32.since(4), // CurrentLeaderEpoch
                    INT64,          // Timestamp
                ])), // Partitions
            ])), // Topics
            INT32.since(10), // TimeoutMs
        ],
    }, // ListOffsets
    Definition {
        key: 3,
        versions: (0, 13),
        flexible_from: 9,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                UUID.since(10),            // TopicId
                STRING.nullable_since(10), // Name
            ]))
            .nullable_since(1), // Topics
            BOOL.since(4),           // AllowAutoTopicCreation
            BOOL.since(8).until(10), // IncludeClusterAuthorizedOperations
            BOOL.since(8),           // IncludeTopicAuthorizedOperations
        ],
    }, // Metadata
    Definition {
        key: 8,
        versions: (2, 10),
        flexible_from: 8,
        is_for_brokers: true,
        request: &[
            STRING,                            // GroupId
            INT32,                             // GenerationIdOrMemberEpoch
            STRING,                            // MemberId
            STRING.since(7).nullable_since(7), // GroupInstanceId
            INT64.until(4),                    // RetentionTimeMs
            structures(&Kind::Struct(&[
                STRING.until(9), // Name
                UUID.since(10),  // TopicId
                structures(&Kind::Struct(&[
                    INT32,                    // PartitionIndex
                    INT64,                    // CommittedOffset
                    INT32.since(6),           // CommittedLeaderEpoch
                    STRING.nullable_since(2), // CommittedMetadata
                ])), // Partitions
            ])), // Topics
        ],
    }, // OffsetCommit
    Definition {
        key: 9,
        versions: (1, 10),
        flexible_from: 6,
        is_for_brokers: true,
        request: &[
            STRING.until(7), // GroupId
            structures(&Kind::Struct(&[
                STRING.until(7),        // Name
                array(&INT32).until(7), // PartitionIndexes
            ]))
            .until(7)
            .nullable_since(2), // Topics
            structures(&Kind::Struct(&[
                STRING.since(8),                   // GroupId
                STRING.since(9).nullable_since(9), // MemberId
                INT32.since(9),                    // MemberEpoch
                structures(&Kind::Struct(&[
                    STRING.since(8).until(9), // Name
                    UUID.since(10),           // TopicId
                    array(&INT32).since(8),   // PartitionIndexes
                ]))
                .since(8)
                .nullable_since(8), // Topics
            ]))
            .since(8), // Groups
            BOOL.since(7),   // RequireStable
        ],
    }, // OffsetFetch
    Definition {
        key: 10,
        versions: (0, 6),
        flexible_from: 3,
        is_for_brokers: true,
        request: &[
            STRING.until(3),         // Key
            INT8.since(1),           // KeyType
            array(&STRING).since(4), // CoordinatorKeys
        ],
    }, // FindCoordinator
    Definition {
        key: 11,
        versions: (0, 9),
        flexible_from: 6,
        is_for_brokers: true,
        request: &[
            STRING,                            // GroupId
            INT32,                             // SessionTimeoutMs
            INT32.since(1),                    // RebalanceTimeoutMs
            STRING,                            // MemberId
            STRING.since(5).nullable_since(5), // GroupInstanceId
            STRING,                            // ProtocolType
            structures(&Kind::Struct(&[
                STRING, // Name
                BYTES,  // Metadata
            ])), // Protocols
            STRING.since(8).nullable_since(8), // Reason
        ],
    }, // JoinGroup
    Definition {
        key: 12,
        versions: (0, 4),
        flexible_from: 4,
        is_for_brokers: true,
        request: &[
            STRING,                            // GroupId
            INT32,                             // GenerationId
            STRING,                            // MemberId
            STRING.since(3).nullable_since(3), // GroupInstanceId
        ],
    }, // Heartbeat
    Definition {
        key: 13,
        versions: (0, 5),
        flexible_from: 4,
        is_for_brokers: true,
        request: &[
            STRING,          // GroupId
            STRING.until(2), // MemberId
            structures(&Kind::Struct(&[
                STRING.since(3),                   // MemberId
                STRING.since(3).nullable_since(3), // GroupInstanceId
                STRING.since(5).nullable_since(5), // Reason
            ]))
            .since(3), // Members
        ],
    }, // LeaveGroup
    Definition {
        key: 14,
        versions: (0, 5),
        flexible_from: 4,
        is_for_brokers: true,
        request: &[
            STRING,                            // GroupId
            INT32,                             // GenerationId
            STRING,                            // MemberId
            STRING.since(3).nullable_since(3), // GroupInstanceId
            STRING.since(5).nullable_since(5), // ProtocolType
            STRING.since(5).nullable_since(5), // ProtocolName
            structures(&Kind::Struct(&[
                STRING, // MemberId
                BYTES,  // Assignment
            ])), // Assignments
        ],
    }, // SyncGroup
    Definition {
        key: 15,
        versions: (0, 6),
        flexible_from: 5,
        is_for_brokers: true,
        request: &[
            array(&STRING), // Groups
            BOOL.since(3),  // IncludeAuthorizedOperations
        ],
    }, // DescribeGroups
    Definition {
        key: 16,
        versions: (0, 5),
        flexible_from: 3,
        is_for_brokers: true,
        request: &[
            array(&STRING).since(4), // StatesFilter
            array(&STRING).since(5), // TypesFilter
        ],
    }, // ListGroups
    Definition {
        key: 17,
        versions: (0, 1),
        flexible_from: 32767,
        is_for_brokers: true,
        request: &[
            STRING, // Mechanism
        ],
    }, // SaslHandshake
    Definition {
        key: 18,
        versions: (0, 5),
        flexible_from: 3,
        is_for_brokers: true,
        request: &[
            STRING.since(3),                   // ClientSoftwareName
            STRING.since(3),                   // ClientSoftwareVersion
            STRING.since(5).nullable_since(5), // ClusterId
            INT32.since(5),                    // NodeId
        ],
    }, // ApiVersions
    Definition {
        key: 19,
        versions: (2, 7),
        flexible_from: 5,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                STRING, // Name
                INT32,  // NumPartitions
                INT16,  // ReplicationFactor
                structures(&Kind::Struct(&[
                    INT32,         // PartitionIndex
                    array(&INT32), // BrokerIds
                ])), // Assignments
                structures(&Kind::Struct(&[
                    STRING,                   // Name
                    STRING.nullable_since(2), // Value
                ])), // Configs
            ])), // Topics
            INT32, // timeoutMs
            BOOL,  // validateOnly
        ],
    }, // CreateTopics
    Definition {
        key: 20,
        versions: (1, 6),
        flexible_from: 4,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                STRING.since(6).nullable_since(6), // Name
                UUID.since(6),                     // TopicId
            ]))
            .since(6), // Topics
            array(&STRING).until(5), // TopicNames
            INT32,                   // TimeoutMs
        ],
    }, // DeleteTopics
    Definition {
        key: 21,
        versions: (0, 2),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                STRING, // Name
                structures(&Kind::Struct(&[
                    INT32, // PartitionIndex
                    INT64, // Offset
                ])), // Partitions
            ])), // Topics
            INT32, // TimeoutMs
        ],
    }, // DeleteRecords
    Definition {
        key: 22,
        versions: (0, 5),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            STRING.nullable_since(0), // TransactionalId
            INT32,                    // TransactionTimeoutMs
            INT64.since(3),           // ProducerId
            INT16.since(3),           // ProducerEpoch
            BOOL.since(6),            // Enable2Pc
            BOOL.since(6),            // KeepPreparedTxn
        ],
    }, // InitProducerId
    Definition {
        key: 23,
        versions: (2, 4),
        flexible_from: 4,
        is_for_brokers: true,
        request: &[
            INT32.since(3), // ReplicaId
            structures(&Kind::Struct(&[
                STRING, // Topic
                structures(&Kind::Struct(&[
                    INT32, // Partition
                    INT32, // CurrentLeaderEpoch
                    INT32, // LeaderEpoch
                ])), // Partitions
            ])), // Topics
        ],
    }, // OffsetForLeaderEpoch
    Definition {
        key: 24,
        versions: (0, 5),
        flexible_from: 3,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                STRING.since(4), // TransactionalId
                INT64.since(4),  // ProducerId
                INT16.since(4),  // ProducerEpoch
                BOOL.since(4),   // VerifyOnly
                structures(&Kind::Struct(&[
                    STRING,        // Name
                    array(&INT32), // Partitions
                ]))
                .since(4), // Topics
            ]))
            .since(4), // Transactions
            STRING.until(3), // V3AndBelowTransactionalId
            INT64.until(3),  // V3AndBelowProducerId
            INT16.until(3),  // V3AndBelowProducerEpoch
            structures(&Kind::Struct(&[
                STRING,        // Name
                array(&INT32), // Partitions
            ]))
            .until(3), // V3AndBelowTopics
        ],
    }, // AddPartitionsToTxn
    Definition {
        key: 25,
        versions: (0, 4),
        flexible_from: 3,
        is_for_brokers: true,
        request: &[
            STRING, // TransactionalId
            INT64,  // ProducerId
            INT16,  // ProducerEpoch
            STRING, // GroupId
        ],
    }, // AddOffsetsToTxn
    Definition {
        key: 26,
        versions: (0, 5),
        flexible_from: 3,
        is_for_brokers: true,
        request: &[
            STRING, // TransactionalId
            INT64,  // ProducerId
            INT16,  // ProducerEpoch
            BOOL,   // Committed
        ],
    }, // EndTxn
    Definition {
        key: 27,
        versions: (1, 2),
        flexible_from: 1,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                INT64, // ProducerId
                INT16, // ProducerEpoch
                BOOL,  // TransactionResult
                structures(&Kind::Struct(&[
                    STRING,        // Name
                    array(&INT32), // PartitionIndexes
                ])), // Topics
                INT32, // CoordinatorEpoch
                INT8.since(2), // TransactionVersion
            ])), // Markers
        ],
    }, // WriteTxnMarkers
    Definition {
        key: 28,
        versions: (0, 6),
        flexible_from: 3,
        is_for_brokers: true,
        request: &[
            STRING,                            // TransactionalId
            STRING,                            // GroupId
            INT64,                             // ProducerId
            INT16,                             // ProducerEpoch
            INT32.since(3),                    // GenerationIdOrMemberEpoch
            STRING.since(3),                   // MemberId
            STRING.since(3).nullable_since(3), // GroupInstanceId
            structures(&Kind::Struct(&[
                STRING.until(5), // Name
                UUID.since(6),   // TopicId
                structures(&Kind::Struct(&[
                    INT32,                    // PartitionIndex
                    INT64,                    // CommittedOffset
                    INT32.since(2),           // CommittedLeaderEpoch
                    STRING.nullable_since(0), // CommittedMetadata
                ])), // Partitions
            ])), // Topics
        ],
    }, // TxnOffsetCommit
    Definition {
        key: 29,
        versions: (1, 3),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            INT8,                     // ResourceTypeFilter
            STRING.nullable_since(1), // ResourceNameFilter
            INT8,                     // PatternTypeFilter
            STRING.nullable_since(1), // PrincipalFilter
            STRING.nullable_since(1), // HostFilter
            INT8,                     // Operation
            INT8,                     // PermissionType
        ],
    }, // DescribeAcls
    Definition {
        key: 30,
        versions: (1, 3),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                INT8,   // ResourceType
                STRING, // ResourceName
                INT8,   // ResourcePatternType
                STRING, // Principal
                STRING, // Host
                INT8,   // Operation
                INT8,   // PermissionType
            ])), // Creations
        ],
    }, // CreateAcls
    Definition {
        key: 31,
        versions: (1, 3),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                INT8,                     // ResourceTypeFilter
                STRING.nullable_since(1), // ResourceNameFilter
                INT8,                     // PatternTypeFilter
                STRING.nullable_since(1), // PrincipalFilter
                STRING.nullable_since(1), // HostFilter
                INT8,                     // Operation
                INT8,                     // PermissionType
            ])), // Filters
        ],
    }, // DeleteAcls
    Definition {
        key: 32,
        versions: (1, 4),
        flexible_from: 4,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                INT8,                             // ResourceType
                STRING,                           // ResourceName
                array(&STRING).nullable_since(1), // ConfigurationKeys
            ])), // Resources
            BOOL,          // IncludeSynonyms
            BOOL.since(3), // IncludeDocumentation
        ],
    }, // DescribeConfigs
    Definition {
        key: 33,
        versions: (0, 2),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                INT8,   // ResourceType
                STRING, // ResourceName
                structures(&Kind::Struct(&[
                    STRING,                   // Name
                    STRING.nullable_since(0), // Value
                ])), // Configs
            ])), // Resources
            BOOL, // ValidateOnly
        ],
    }, // AlterConfigs
    Definition {
        key: 34,
        versions: (1, 2),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                STRING, // Path
                structures(&Kind::Struct(&[
                    STRING,        // Name
                    array(&INT32), // Partitions
                ])), // Topics
            ])), // Dirs
        ],
    }, // AlterReplicaLogDirs
    Definition {
        key: 35,
        versions: (1, 5),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                STRING,        // Topic
                array(&INT32), // Partitions
            ]))
            .nullable_since(1), // Topics
        ],
    }, // DescribeLogDirs
    Definition {
        key: 36,
        versions: (0, 2),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            BYTES, // AuthBytes
        ],
    }, // SaslAuthenticate
    Definition {
        key: 37,
        versions: (0, 3),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                STRING, // Name
                INT32,  // Count
                structures(&Kind::Struct(&[
                    array(&INT32), // BrokerIds
                ]))
                .nullable_since(0), // Assignments
            ])), // Topics
            INT32, // TimeoutMs
            BOOL,  // ValidateOnly
        ],
    }, // CreatePartitions
    Definition {
        key: 38,
        versions: (1, 3),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            STRING.since(3).nullable_since(3), // OwnerPrincipalType
            STRING.since(3).nullable_since(3), // OwnerPrincipalName
            structures(&Kind::Struct(&[
                STRING, // PrincipalType
                STRING, // PrincipalName
            ])), // Renewers
            INT64,                             // MaxLifetimeMs
        ],
    }, // CreateDelegationToken
    Definition {
        key: 39,
        versions: (1, 2),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            BYTES, // Hmac
            INT64, // RenewPeriodMs
        ],
    }, // RenewDelegationToken
    Definition {
        key: 40,
        versions: (1, 2),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            BYTES, // Hmac
            INT64, // ExpiryTimePeriodMs
        ],
    }, // ExpireDelegationToken
    Definition {
        key: 41,
        versions: (1, 3),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                STRING, // PrincipalType
                STRING, // PrincipalName
            ]))
            .nullable_since(1), // Owners
        ],
    }, // DescribeDelegationToken
    Definition {
        key: 42,
        versions: (0, 3),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            array(&STRING), // GroupsNames
        ],
    }, // DeleteGroups
    Definition {
        key: 43,
        versions: (0, 2),
        flexible_from: 2,
        is_for_brokers: true,
        request: &[
            INT8.since(1), // ElectionType
            structures(&Kind::Struct(&[
                STRING,        // Topic
                array(&INT32), // Partitions
            ]))
            .nullable_since(0), // TopicPartitions
            INT32,         // TimeoutMs
        ],
    }, // ElectLeaders
    Definition {
        key: 44,
        versions: (0, 1),
        flexible_from: 1,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                INT8,   // ResourceType
                STRING, // ResourceName
                structures(&Kind::Struct(&[
                    STRING,                   // Name
                    INT8,                     // ConfigOperation
                    STRING.nullable_since(0), // Value
                ])), // Configs
            ])), // Resources
            BOOL, // ValidateOnly
        ],
    }, // IncrementalAlterConfigs
    Definition {
        key: 45,
        versions: (0, 1),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            INT32,         // TimeoutMs
            BOOL.since(1), // AllowReplicationFactorChange
            structures(&Kind::Struct(&[
                STRING, // Name
                structures(&Kind::Struct(&[
                    INT32,                           // PartitionIndex
                    array(&INT32).nullable_since(0), // Replicas
                ])), // Partitions
            ])), // Topics
        ],
    }, // AlterPartitionReassignments
    Definition {
        key: 46,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            INT32, // TimeoutMs
            structures(&Kind::Struct(&[
                STRING,        // Name
                array(&INT32), // PartitionIndexes
            ]))
            .nullable_since(0), // Topics
        ],
    }, // ListPartitionReassignments
    Definition {
        key: 47,
        versions: (0, 0),
        flexible_from: 32767,
        is_for_brokers: true,
        request: &[
            STRING, // GroupId
            structures(&Kind::Struct(&[
                STRING, // Name
                structures(&Kind::Struct(&[
                    INT32, // PartitionIndex
                ])), // Partitions
            ])), // Topics
        ],
    }, // OffsetDelete
    Definition {
        key: 48,
        versions: (0, 1),
        flexible_from: 1,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                STRING,                   // EntityType
                INT8,                     // MatchType
                STRING.nullable_since(0), // Match
            ])), // Components
            BOOL, // Strict
        ],
    }, // DescribeClientQuotas
    Definition {
        key: 49,
        versions: (0, 1),
        flexible_from: 1,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                structures(&Kind::Struct(&[
                    STRING,                   // EntityType
                    STRING.nullable_since(0), // EntityName
                ])), // Entity
                structures(&Kind::Struct(&[
                    STRING, // Key
                    INT64,  // Value
                    BOOL,   // Remove
                ])), // Ops
            ])), // Entries
            BOOL, // ValidateOnly
        ],
    }, // AlterClientQuotas
    Definition {
        key: 50,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                STRING, // Name
            ]))
            .nullable_since(0), // Users
        ],
    }, // DescribeUserScramCredentials
    Definition {
        key: 51,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                STRING, // Name
                INT8,   // Mechanism
            ])), // Deletions
            structures(&Kind::Struct(&[
                STRING, // Name
                INT8,   // Mechanism
                INT32,  // Iterations
                BYTES,  // Salt
                BYTES,  // SaltedPassword
            ])), // Upsertions
        ],
    }, // AlterUserScramCredentials
    Definition {
        key: 52,
        versions: (0, 2),
        flexible_from: 0,
        is_for_brokers: false,
        request: &[
            STRING.nullable_since(0), // ClusterId
            INT32.since(1),           // VoterId
            structures(&Kind::Struct(&[
                STRING, // TopicName
                structures(&Kind::Struct(&[
                    INT32,         // PartitionIndex
                    INT32,         // ReplicaEpoch
                    INT32,         // ReplicaId
                    UUID.since(1), // ReplicaDirectoryId
                    UUID.since(1), // VoterDirectoryId
                    INT32,         // LastOffsetEpoch
                    INT64,         // LastOffset
                    BOOL.since(2), // PreVote
                ])), // Partitions
            ])), // Topics
        ],
    }, // Vote
    Definition {
        key: 53,
        versions: (0, 1),
        flexible_from: 1,
        is_for_brokers: false,
        request: &[
            STRING.nullable_since(0), // ClusterId
            INT32.since(1),           // VoterId
            structures(&Kind::Struct(&[
                STRING, // TopicName
                structures(&Kind::Struct(&[
                    INT32,         // PartitionIndex
                    UUID.since(1), // VoterDirectoryId
                    INT32,         // LeaderId
                    INT32,         // LeaderEpoch
                ])), // Partitions
            ])), // Topics
            structures(&Kind::Struct(&[
                STRING.since(1), // Name
                STRING.since(1), // Host
                INT16.since(1),  // Port
            ]))
            .since(1), // LeaderEndpoints
        ],
    }, // BeginQuorumEpoch
    Definition {
        key: 54,
        versions: (0, 1),
        flexible_from: 1,
        is_for_brokers: false,
        request: &[
            STRING.nullable_since(0), // ClusterId
            structures(&Kind::Struct(&[
                STRING, // TopicName
                structures(&Kind::Struct(&[
                    INT32,                  // PartitionIndex
                    INT32,                  // LeaderId
                    INT32,                  // LeaderEpoch
                    array(&INT32).until(0), // PreferredSuccessors
                    structures(&Kind::Struct(&[
                        INT32.since(1), // CandidateId
                        UUID.since(1),  // CandidateDirectoryId
                    ]))
                    .since(1), // PreferredCandidates
                ])), // Partitions
            ])), // Topics
            structures(&Kind::Struct(&[
                STRING.since(1), // Name
                STRING.since(1), // Host
                INT16.since(1),  // Port
            ]))
            .since(1), // LeaderEndpoints
        ],
    }, // EndQuorumEpoch
    Definition {
        key: 55,
        versions: (0, 2),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                STRING, // TopicName
                structures(&Kind::Struct(&[
                    INT32, // PartitionIndex
                ])), // Partitions
            ])), // Topics
        ],
    }, // DescribeQuorum
    Definition {
        key: 56,
        versions: (2, 3),
        flexible_from: 0,
        is_for_brokers: false,
        request: &[
            INT32, // BrokerId
            INT64, // BrokerEpoch
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32,                  // PartitionIndex
                    INT32,                  // LeaderEpoch
                    array(&INT32).until(2), // NewIsr
                    structures(&Kind::Struct(&[
                        INT32.since(3), // BrokerId
                        INT64.since(3), // BrokerEpoch
                    ]))
                    .since(3), // NewIsrWithEpochs
                    INT8,                   // LeaderRecoveryState
                    INT32,                  // PartitionEpoch
                ])), // Partitions
            ])), // Topics
        ],
    }, // AlterPartition
    Definition {
        key: 57,
        versions: (0, 2),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            INT32, // timeoutMs
            structures(&Kind::Struct(&[
                STRING,        // Feature
                INT16,         // MaxVersionLevel
                BOOL.until(0), // AllowDowngrade
                INT8.since(1), // UpgradeType
            ])), // FeatureUpdates
            BOOL.since(1), // ValidateOnly
        ],
    }, // UpdateFeatures
    Definition {
        key: 58,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: false,
        request: &[
            BYTES,                   // RequestData
            BYTES.nullable_since(0), // RequestPrincipal
            BYTES,                   // ClientHostAddress
        ],
    }, // Envelope
    Definition {
        key: 59,
        versions: (0, 1),
        flexible_from: 0,
        is_for_brokers: false,
        request: &[
            STRING.nullable_since(0).tagged(0), // ClusterId
            INT32,                              // ReplicaId
            INT32,                              // MaxBytes
            structures(&Kind::Struct(&[
                STRING, // Name
                structures(&Kind::Struct(&[
                    INT32, // Partition
                    INT32, // CurrentLeaderEpoch
                    structure(&Kind::Struct(&[
                        INT64, // EndOffset
                        INT32, // Epoch
                    ])), // SnapshotId
                    INT64, // Position
                    UUID.since(1).tagged(0), // ReplicaDirectoryId
                ])), // Partitions
            ])), // Topics
        ],
    }, // FetchSnapshot
    Definition {
        key: 60,
        versions: (0, 2),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            BOOL,          // IncludeClusterAuthorizedOperations
            INT8.since(1), // EndpointType
            BOOL.since(2), // IncludeFencedBrokers
        ],
    }, // DescribeCluster
    Definition {
        key: 61,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                STRING,        // Name
                array(&INT32), // PartitionIndexes
            ])), // Topics
        ],
    }, // DescribeProducers
    Definition {
        key: 62,
        versions: (0, 4),
        flexible_from: 0,
        is_for_brokers: false,
        request: &[
            INT32,  // BrokerId
            STRING, // ClusterId
            UUID,   // IncarnationId
            structures(&Kind::Struct(&[
                STRING, // Name
                STRING, // Host
                INT16,  // Port
                INT16,  // SecurityProtocol
            ])), // Listeners
            structures(&Kind::Struct(&[
                STRING, // Name
                INT16,  // MinSupportedVersion
                INT16,  // MaxSupportedVersion
            ])), // Features
            STRING.nullable_since(0), // Rack
            BOOL.since(1), // IsMigratingZkBroker
            array(&UUID).since(2), // LogDirs
            INT64.since(3), // PreviousBrokerEpoch
        ],
    }, // BrokerRegistration
    Definition {
        key: 63,
        versions: (0, 2),
        flexible_from: 0,
        is_for_brokers: false,
        request: &[
            INT32,                                             // BrokerId
            INT64,                                             // BrokerEpoch
            INT64,                                             // CurrentMetadataOffset
            BOOL,                                              // WantFence
            BOOL,                                              // WantShutDown
            array(&UUID).since(1).tagged(0),                   // OfflineLogDirs
            array(&UUID).since(2).nullable_since(2).tagged(1), // CordonedLogDirs
        ],
    }, // BrokerHeartbeat
    Definition {
        key: 64,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            INT32, // BrokerId
        ],
    }, // UnregisterBroker
    Definition {
        key: 65,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            array(&STRING), // TransactionalIds
        ],
    }, // DescribeTransactions
    Definition {
        key: 66,
        versions: (0, 2),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            array(&STRING),                    // StateFilters
            array(&INT64),                     // ProducerIdFilters
            INT64.since(1),                    // DurationFilter
            STRING.since(2).nullable_since(2), // TransactionalIdPattern
        ],
    }, // ListTransactions
    Definition {
        key: 67,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: false,
        request: &[
            INT32, // BrokerId
            INT64, // BrokerEpoch
        ],
    }, // AllocateProducerIds
    Definition {
        key: 68,
        versions: (0, 1),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            STRING,                            // GroupId
            STRING,                            // MemberId
            INT32,                             // MemberEpoch
            STRING.nullable_since(0),          // InstanceId
            STRING.nullable_since(0),          // RackId
            INT32,                             // RebalanceTimeoutMs
            array(&STRING).nullable_since(0),  // SubscribedTopicNames
            STRING.since(1).nullable_since(1), // SubscribedTopicRegex
            STRING.nullable_since(0),          // ServerAssignor
            structures(&Kind::Struct(&[
                UUID,          // TopicId
                array(&INT32), // Partitions
            ]))
            .nullable_since(0), // TopicPartitions
        ],
    }, // ConsumerGroupHeartbeat
    Definition {
        key: 69,
        versions: (0, 1),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            array(&STRING), // GroupIds
            BOOL,           // IncludeAuthorizedOperations
        ],
    }, // ConsumerGroupDescribe
    Definition {
        key: 70,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: false,
        request: &[
            INT32, // ControllerId
            UUID,  // IncarnationId
            BOOL,  // ZkMigrationReady
            structures(&Kind::Struct(&[
                STRING, // Name
                STRING, // Host
                INT16,  // Port
                INT16,  // SecurityProtocol
            ])), // Listeners
            structures(&Kind::Struct(&[
                STRING, // Name
                INT16,  // MinSupportedVersion
                INT16,  // MaxSupportedVersion
            ])), // Features
        ],
    }, // ControllerRegistration
    Definition {
        key: 71,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            UUID, // ClientInstanceId
        ],
    }, // GetTelemetrySubscriptions
    Definition {
        key: 72,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            UUID,  // ClientInstanceId
            INT32, // SubscriptionId
            BOOL,  // Terminating
            INT8,  // CompressionType
            BYTES, // Metrics
        ],
    }, // PushTelemetry
    Definition {
        key: 73,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: false,
        request: &[
            INT32, // BrokerId
            INT64, // BrokerEpoch
            structures(&Kind::Struct(&[
                UUID, // Id
                structures(&Kind::Struct(&[
                    UUID, // TopicId
                    structures(&Kind::Struct(&[
                        INT32, // PartitionIndex
                    ])), // Partitions
                ])), // Topics
            ])), // Directories
        ],
    }, // AssignReplicasToDirs
    Definition {
        key: 74,
        versions: (0, 1),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            array(&INT8).since(1), // ResourceTypes
        ],
    }, // ListConfigResources
    Definition {
        key: 75,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                STRING, // Name
            ])), // Topics
            INT32, // ResponsePartitionLimit
            structure(&Kind::Struct(&[
                STRING, // TopicName
                INT32,  // PartitionIndex
            ]))
            .nullable_since(0), // Cursor
        ],
    }, // DescribeTopicPartitions
    Definition {
        key: 76,
        versions: (1, 1),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            STRING,                           // GroupId
            STRING,                           // MemberId
            INT32,                            // MemberEpoch
            STRING.nullable_since(1),         // RackId
            array(&STRING).nullable_since(1), // SubscribedTopicNames
        ],
    }, // ShareGroupHeartbeat
    Definition {
        key: 77,
        versions: (1, 1),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            array(&STRING), // GroupIds
            BOOL,           // IncludeAuthorizedOperations
        ],
    }, // ShareGroupDescribe
    Definition {
        key: 78,
        versions: (1, 2),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            STRING.nullable_since(1), // GroupId
            STRING.nullable_since(1), // MemberId
            INT32,                    // ShareSessionEpoch
            INT32,                    // MaxWaitMs
            INT32,                    // MinBytes
            INT32,                    // MaxBytes
            INT32,                    // MaxRecords
            INT32,                    // BatchSize
            INT8.since(2),            // ShareAcquireMode
            BOOL.since(2),            // IsRenewAck
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32, // PartitionIndex
                    structures(&Kind::Struct(&[
                        INT64,        // FirstOffset
                        INT64,        // LastOffset
                        array(&INT8), // AcknowledgeTypes
                    ])), // AcknowledgementBatches
                ])), // Partitions
            ])), // Topics
            structures(&Kind::Struct(&[
                UUID,          // TopicId
                array(&INT32), // Partitions
            ])), // ForgottenTopicsData
        ],
    }, // ShareFetch
    Definition {
        key: 79,
        versions: (1, 2),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            STRING.nullable_since(1), // GroupId
            STRING.nullable_since(1), // MemberId
            INT32,                    // ShareSessionEpoch
            BOOL.since(2),            // IsRenewAck
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32, // PartitionIndex
                    structures(&Kind::Struct(&[
                        INT64,        // FirstOffset
                        INT64,        // LastOffset
                        array(&INT8), // AcknowledgeTypes
                    ])), // AcknowledgementBatches
                ])), // Partitions
            ])), // Topics
        ],
    }, // ShareAcknowledge
    Definition {
        key: 80,
        versions: (0, 1),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            STRING.nullable_since(0), // ClusterId
            INT32,                    // TimeoutMs
            INT32,                    // VoterId
            UUID,                     // VoterDirectoryId
            structures(&Kind::Struct(&[
                STRING, // Name
                STRING, // Host
                INT16,  // Port
            ])), // Listeners
            BOOL.since(1),            // AckWhenCommitted
        ],
    }, // AddRaftVoter
    Definition {
        key: 81,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            STRING.nullable_since(0), // ClusterId
            INT32,                    // VoterId
            UUID,                     // VoterDirectoryId
        ],
    }, // RemoveRaftVoter
    Definition {
        key: 83,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            STRING, // GroupId
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32, // Partition
                    INT32, // StateEpoch
                    INT64, // StartOffset
                ])), // Partitions
            ])), // Topics
        ],
    }, // InitializeShareGroupState
    Definition {
        key: 84,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            STRING, // GroupId
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32, // Partition
                    INT32, // LeaderEpoch
                ])), // Partitions
            ])), // Topics
        ],
    }, // ReadShareGroupState
    Definition {
        key: 85,
        versions: (0, 1),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            STRING, // GroupId
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32,          // Partition
                    INT32,          // StateEpoch
                    INT32,          // LeaderEpoch
                    INT64,          // StartOffset
                    INT32.since(1), // DeliveryCompleteCount
                    structures(&Kind::Struct(&[
                        INT64, // FirstOffset
                        INT64, // LastOffset
                        INT8,  // DeliveryState
                        INT16, // DeliveryCount
                    ])), // StateBatches
                ])), // Partitions
            ])), // Topics
        ],
    }, // WriteShareGroupState
    Definition {
        key: 86,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            STRING, // GroupId
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32, // Partition
                ])), // Partitions
            ])), // Topics
        ],
    }, // DeleteShareGroupState
    Definition {
        key: 87,
        versions: (0, 1),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            STRING, // GroupId
            structures(&Kind::Struct(&[
                UUID, // TopicId
                structures(&Kind::Struct(&[
                    INT32, // Partition
                    INT32, // LeaderEpoch
                ])), // Partitions
            ])), // Topics
        ],
    }, // ReadShareGroupStateSummary
    Definition {
        key: 88,
        versions: (0, 1),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            STRING,                   // GroupId
            STRING,                   // MemberId
            INT32,                    // MemberEpoch
            INT32,                    // EndpointInformationEpoch
            STRING.nullable_since(0), // InstanceId
            STRING.nullable_since(0), // RackId
            INT32,                    // RebalanceTimeoutMs
            structure(&Kind::Struct(&[
                INT32, // Epoch
                structures(&Kind::Struct(&[
                    STRING,         // SubtopologyId
                    array(&STRING), // SourceTopics
                    array(&STRING), // SourceTopicRegex
                    structures(&Kind::Struct(&[
                        STRING, // Name
                        INT32,  // Partitions
                        INT16,  // ReplicationFactor
                        structures(&Kind::Struct(&[
                            STRING, // Key
                            STRING, // Value
                        ])), // TopicConfigs
                    ])), // StateChangelogTopics
                    array(&STRING), // RepartitionSinkTopics
                    structures(&Kind::Struct(&[
                        STRING, // Name
                        INT32,  // Partitions
                        INT16,  // ReplicationFactor
                        structures(&Kind::Struct(&[
                            STRING, // Key
                            STRING, // Value
                        ])), // TopicConfigs
                    ])), // RepartitionSourceTopics
                    structures(&Kind::Struct(&[
                        array(&INT16), // SourceTopics
                        array(&INT16), // SourceTopicRegex
                        array(&INT16), // RepartitionSourceTopics
                    ])), // CopartitionGroups
                ])), // Subtopologies
            ]))
            .nullable_since(0), // Topology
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
            STRING.nullable_since(0), // ProcessId
            structure(&Kind::Struct(&[
                STRING, // Host
                INT16,  // Port
            ]))
            .nullable_since(0), // UserEndpoint
            structures(&Kind::Struct(&[
                STRING, // Key
                STRING, // Value
            ]))
            .nullable_since(0), // ClientTags
            structures(&Kind::Struct(&[
                STRING, // SubtopologyId
                INT32,  // Partition
                INT64,  // Offset
            ]))
            .nullable_since(0), // TaskOffsets
            structures(&Kind::Struct(&[
                STRING, // SubtopologyId
                INT32,  // Partition
                INT64,  // Offset
            ]))
            .nullable_since(0), // TaskEndOffsets
            BOOL,                     // ShutdownApplication
        ],
    }, // StreamsGroupHeartbeat
    Definition {
        key: 89,
        versions: (0, 1),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            array(&STRING), // GroupIds
            BOOL,           // IncludeAuthorizedOperations
            BOOL.since(1),  // IncludeTopologyDescription
        ],
    }, // StreamsGroupDescribe
    Definition {
        key: 90,
        versions: (0, 1),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            structures(&Kind::Struct(&[
                STRING, // GroupId
                structures(&Kind::Struct(&[
                    STRING,        // TopicName
                    array(&INT32), // Partitions
                ]))
                .nullable_since(0), // Topics
            ])), // Groups
        ],
    }, // DescribeShareGroupOffsets
    Definition {
        key: 91,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            STRING, // GroupId
            structures(&Kind::Struct(&[
                STRING, // TopicName
                structures(&Kind::Struct(&[
                    INT32, // PartitionIndex
                    INT64, // StartOffset
                ])), // Partitions
            ])), // Topics
        ],
    }, // AlterShareGroupOffsets
    Definition {
        key: 92,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            STRING, // GroupId
            structures(&Kind::Struct(&[
                STRING, // TopicName
            ])), // Topics
        ],
    }, // DeleteShareGroupOffsets
    Definition {
        key: 93,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            STRING, // GroupId
            STRING, // MemberId
            INT32,  // TopologyEpoch
            structure(&Kind::Struct(&[
                structures(&Kind::Struct(&[
                    STRING, // SubtopologyId
                    structures(&Kind::Struct(&[
                        STRING,                   // Name
                        INT8,                     // NodeType
                        array(&STRING),           // SourceTopics
                        STRING.nullable_since(0), // SinkTopic
                        array(&STRING),           // Stores
                        array(&STRING),           // Successors
                    ])), // Nodes
                ])), // Subtopologies
                structures(&Kind::Struct(&[
                    structure(&Kind::Struct(&[
                        STRING,                   // Name
                        INT8,                     // NodeType
                        array(&STRING),           // SourceTopics
                        STRING.nullable_since(0), // SinkTopic
                        array(&STRING),           // Stores
                        array(&STRING),           // Successors
                    ])), // Source
                    structure(&Kind::Struct(&[
                        STRING,                   // Name
                        INT8,                     // NodeType
                        array(&STRING),           // SourceTopics
                        STRING.nullable_since(0), // SinkTopic
                        array(&STRING),           // Stores
                        array(&STRING),           // Successors
                    ])), // Processor
                ])), // GlobalStores
            ])), // TopologyDescription
        ],
    }, // StreamsGroupTopologyDescriptionUpdate
    Definition {
        key: 94,
        versions: (0, 0),
        flexible_from: 0,
        is_for_brokers: true,
        request: &[
            INT32, // ControllerId
        ],
    }, // UnregisterController
];

/// The sizes of the structures in a request, in the order of its fields.
#[cfg(test)]
pub(in crate::wire) fn struct_sizes(key: i16) -> Vec<usize> {
    macro_rules! sizes {
        ($module:ident: $($name:ident),*) => { vec![$(size_of::<kafka_protocol::messages::$module::$name>()),*] };
    }
    match key {
        0 => sizes!(produce_request: TopicProduceData, PartitionProduceData),
        1 => sizes!(fetch_request: ReplicaState, FetchTopic, FetchPartition, ForgottenTopic),
        2 => sizes!(list_offsets_request: ListOffsetsTopic, ListOffsetsPartition),
        3 => sizes!(metadata_request: MetadataRequestTopic),
        8 => sizes!(offset_commit_request: OffsetCommitRequestTopic, OffsetCommitRequestPartition),
        9 => sizes!(offset_fetch_request: OffsetFetchRequestTopic, OffsetFetchRequestGroup, OffsetFetchRequestTopics),
        10 => sizes!(find_coordinator_request: ),
        11 => sizes!(join_group_request: JoinGroupRequestProtocol),
        12 => sizes!(heartbeat_request: ),
        13 => sizes!(leave_group_request: MemberIdentity),
        14 => sizes!(sync_group_request: SyncGroupRequestAssignment),
        15 => sizes!(describe_groups_request: ),
        16 => sizes!(list_groups_request: ),
        17 => sizes!(sasl_handshake_request: ),
        18 => sizes!(api_versions_request: ),
        19 => sizes!(create_topics_request: CreatableTopic, CreatableReplicaAssignment, CreatableTopicConfig),
        20 => sizes!(delete_topics_request: DeleteTopicState),
        21 => sizes!(delete_records_request: DeleteRecordsTopic, DeleteRecordsPartition),
        22 => sizes!(init_producer_id_request: ),
        23 => sizes!(offset_for_leader_epoch_request: OffsetForLeaderTopic, OffsetForLeaderPartition),
        24 => {
            sizes!(add_partitions_to_txn_request: AddPartitionsToTxnTransaction, AddPartitionsToTxnTopic, AddPartitionsToTxnTopic)
        }
        25 => sizes!(add_offsets_to_txn_request: ),
        26 => sizes!(end_txn_request: ),
        27 => sizes!(write_txn_markers_request: WritableTxnMarker, WritableTxnMarkerTopic),
        28 => sizes!(txn_offset_commit_request: TxnOffsetCommitRequestTopic, TxnOffsetCommitRequestPartition),
        29 => sizes!(describe_acls_request: ),
        30 => sizes!(create_acls_request: AclCreation),
        31 => sizes!(delete_acls_request: DeleteAclsFilter),
        32 => sizes!(describe_configs_request: DescribeConfigsResource),
        33 => sizes!(alter_configs_request: AlterConfigsResource, AlterableConfig),
        34 => sizes!(alter_replica_log_dirs_request: AlterReplicaLogDir, AlterReplicaLogDirTopic),
        35 => sizes!(describe_log_dirs_request: DescribableLogDirTopic),
        36 => sizes!(sasl_authenticate_request: ),
        37 => sizes!(create_partitions_request: CreatePartitionsTopic, CreatePartitionsAssignment),
        38 => sizes!(create_delegation_token_request: CreatableRenewers),
        39 => sizes!(renew_delegation_token_request: ),
        40 => sizes!(expire_delegation_token_request: ),
        41 => sizes!(describe_delegation_token_request: DescribeDelegationTokenOwner),
        42 => sizes!(delete_groups_request: ),
        43 => sizes!(elect_leaders_request: TopicPartitions),
        44 => sizes!(incremental_alter_configs_request: AlterConfigsResource, AlterableConfig),
        45 => sizes!(alter_partition_reassignments_request: ReassignableTopic, ReassignablePartition),
        46 => sizes!(list_partition_reassignments_request: ListPartitionReassignmentsTopics),
        47 => sizes!(offset_delete_request: OffsetDeleteRequestTopic, OffsetDeleteRequestPartition),
        48 => sizes!(describe_client_quotas_request: ComponentData),
        49 => sizes!(alter_client_quotas_request: EntryData, EntityData, OpData),
        50 => sizes!(describe_user_scram_credentials_request: UserName),
        51 => sizes!(alter_user_scram_credentials_request: ScramCredentialDeletion, ScramCredentialUpsertion),
        52 => sizes!(vote_request: TopicData, PartitionData),
        53 => sizes!(begin_quorum_epoch_request: TopicData, PartitionData, LeaderEndpoint),
        54 => sizes!(end_quorum_epoch_request: TopicData, PartitionData, ReplicaInfo, LeaderEndpoint),
        55 => sizes!(describe_quorum_request: TopicData, PartitionData),
        56 => sizes!(alter_partition_request: TopicData, PartitionData, BrokerState),
        57 => sizes!(update_features_request: FeatureUpdateKey),
        58 => sizes!(envelope_request: ),
        59 => sizes!(fetch_snapshot_request: TopicSnapshot, PartitionSnapshot, SnapshotId),
        60 => sizes!(describe_cluster_request: ),
        61 => sizes!(describe_producers_request: TopicRequest),
        62 => sizes!(broker_registration_request: Listener, Feature),
        63 => sizes!(broker_heartbeat_request: ),
        64 => sizes!(unregister_broker_request: ),
        65 => sizes!(describe_transactions_request: ),
        66 => sizes!(list_transactions_request: ),
        67 => sizes!(allocate_producer_ids_request: ),
        68 => sizes!(consumer_group_heartbeat_request: TopicPartitions),
        69 => sizes!(consumer_group_describe_request: ),
        70 => sizes!(controller_registration_request: Listener, Feature),
        71 => sizes!(get_telemetry_subscriptions_request: ),
        72 => sizes!(push_telemetry_request: ),
        73 => sizes!(assign_replicas_to_dirs_request: DirectoryData, TopicData, PartitionData),
        74 => sizes!(list_config_resources_request: ),
        75 => sizes!(describe_topic_partitions_request: TopicRequest, Cursor),
        76 => sizes!(share_group_heartbeat_request: ),
        77 => sizes!(share_group_describe_request: ),
        78 => sizes!(share_fetch_request: FetchTopic, FetchPartition, AcknowledgementBatch, ForgottenTopic),
        79 => sizes!(share_acknowledge_request: AcknowledgeTopic, AcknowledgePartition, AcknowledgementBatch),
        80 => sizes!(add_raft_voter_request: Listener),
        81 => sizes!(remove_raft_voter_request: ),
        83 => sizes!(initialize_share_group_state_request: InitializeStateData, PartitionData),
        84 => sizes!(read_share_group_state_request: ReadStateData, PartitionData),
        85 => sizes!(write_share_group_state_request: WriteStateData, PartitionData, StateBatch),
        86 => sizes!(delete_share_group_state_request: DeleteStateData, PartitionData),
        87 => sizes!(read_share_group_state_summary_request: ReadStateSummaryData, PartitionData),
        88 => {
            sizes!(streams_group_heartbeat_request: Topology, Subtopology, TopicInfo, KeyValue, TopicInfo, KeyValue, CopartitionGroup, TaskIds, TaskIds, TaskIds, Endpoint, KeyValue, TaskOffset, TaskOffset)
        }
        89 => sizes!(streams_group_describe_request: ),
        90 => {
            sizes!(describe_share_group_offsets_request: DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic)
        }
        91 => {
            sizes!(alter_share_group_offsets_request: AlterShareGroupOffsetsRequestTopic, AlterShareGroupOffsetsRequestPartition)
        }
        92 => sizes!(delete_share_group_offsets_request: DeleteShareGroupOffsetsRequestTopic),
        93 => {
            sizes!(streams_group_topology_description_update_request: TopologyDescription, TopologyDescriptionSubtopology, TopologyDescriptionNode, TopologyDescriptionGlobalStore, TopologyDescriptionNode, TopologyDescriptionNode)
        }
        94 => sizes!(unregister_controller_request: ),
        _ => panic!("no supported API has this key"),
    }
}
