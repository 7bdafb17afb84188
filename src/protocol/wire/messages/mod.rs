//! Requests and responses: those of the `kafka-protocol` crate. What it lacks, in some versions or altogether, has types of the same form here.
//!
//! Written by `tests/message_definitions.py` from the definitions of Apache Kafka 4.4.0. Do not edit.

#![allow(missing_docs, reason = "the fields have the names of Apache Kafka's protocol guide")]

mod field;
#[macro_use]
mod table;
#[cfg(test)]
mod tests;

pub use kafka_protocol::messages::*;

mod prelude {
    pub(super) use bytes::Bytes;
    pub(super) use kafka_protocol::messages::{BrokerId, GroupId, ProducerId, TopicName, TransactionalId};
    pub(super) use kafka_protocol::protocol::StrBytes;
    pub(super) use uuid::Uuid;
}

pub mod add_raft_voter_request {
    use super::prelude::*;

    structure! {
        AddRaftVoterRequest {
            cluster_id, with_cluster_id: Option<StrBytes> = Some(Default::default());
            timeout_ms, with_timeout_ms: i32;
            voter_id, with_voter_id: i32;
            voter_directory_id, with_voter_directory_id: Uuid;
            listeners, with_listeners: Vec<Listener>;
            ack_when_committed, with_ack_when_committed: bool, since 1 = true;
        }
    }

    message!(AddRaftVoterRequest: 0..=1, flexible from 0, headers from 1, asks 80 for super::AddRaftVoterResponse);

    structure! {
        Listener {
            name, with_name: StrBytes;
            host, with_host: StrBytes;
            port, with_port: u16;
        }
    }
}
pub use add_raft_voter_request::AddRaftVoterRequest;

pub mod add_raft_voter_response {
    use super::prelude::*;

    structure! {
        AddRaftVoterResponse {
            throttle_time_ms, with_throttle_time_ms: i32;
            error_code, with_error_code: i16;
            error_message, with_error_message: Option<StrBytes> = Some(Default::default());
        }
    }

    message!(AddRaftVoterResponse: 0..=1, flexible from 0, headers from 0);
}
pub use add_raft_voter_response::AddRaftVoterResponse;

pub mod api_versions_request {
    use super::prelude::*;

    structure! {
        ApiVersionsRequest {
            client_software_name, with_client_software_name: StrBytes, since 3;
            client_software_version, with_client_software_version: StrBytes, since 3;
            cluster_id, with_cluster_id: Option<StrBytes>, since 5;
            node_id, with_node_id: i32, since 5 = -1;
        }
    }

    message!(ApiVersionsRequest: 0..=5, flexible from 3, headers from 1, asks 18 for super::ApiVersionsResponse);
}
pub use api_versions_request::ApiVersionsRequest;

pub mod delete_groups_request {
    use super::prelude::*;

    structure! {
        DeleteGroupsRequest {
            groups_names, with_groups_names: Vec<GroupId>;
        }
    }

    message!(DeleteGroupsRequest: 0..=3, flexible from 2, headers from 1, asks 42 for super::DeleteGroupsResponse);
}
pub use delete_groups_request::DeleteGroupsRequest;

pub mod delete_groups_response {
    use super::prelude::*;

    structure! {
        DeleteGroupsResponse {
            throttle_time_ms, with_throttle_time_ms: i32;
            results, with_results: Vec<DeletableGroupResult>;
        }
    }

    message!(DeleteGroupsResponse: 0..=3, flexible from 2, headers from 0);

    structure! {
        DeletableGroupResult {
            group_id, with_group_id: GroupId;
            error_code, with_error_code: i16;
            error_message, with_error_message: Option<StrBytes>, since 3;
        }
    }
}
pub use delete_groups_response::DeleteGroupsResponse;

pub mod describe_log_dirs_request {
    use super::prelude::*;

    structure! {
        DescribeLogDirsRequest {
            topics, with_topics: Option<Vec<DescribableLogDirTopic>> = Some(Default::default());
        }
    }

    message!(DescribeLogDirsRequest: 1..=5, flexible from 2, headers from 1, asks 35 for super::DescribeLogDirsResponse);

    structure! {
        DescribableLogDirTopic {
            topic, with_topic: TopicName;
            partitions, with_partitions: Vec<i32>;
        }
    }
}
pub use describe_log_dirs_request::DescribeLogDirsRequest;

pub mod describe_log_dirs_response {
    use super::prelude::*;

    structure! {
        DescribeLogDirsResponse {
            throttle_time_ms, with_throttle_time_ms: i32;
            error_code, with_error_code: i16, since 3;
            results, with_results: Vec<DescribeLogDirsResult>;
        }
    }

    message!(DescribeLogDirsResponse: 1..=5, flexible from 2, headers from 0);

    structure! {
        DescribeLogDirsResult {
            error_code, with_error_code: i16;
            log_dir, with_log_dir: StrBytes;
            topics, with_topics: Vec<DescribeLogDirsTopic>;
            total_bytes, with_total_bytes: i64, since 4 = -1;
            usable_bytes, with_usable_bytes: i64, since 4 = -1;
            is_cordoned, with_is_cordoned: bool, since 5;
        }
    }

    structure! {
        DescribeLogDirsTopic {
            name, with_name: TopicName;
            partitions, with_partitions: Vec<DescribeLogDirsPartition>;
        }
    }

    structure! {
        DescribeLogDirsPartition {
            partition_index, with_partition_index: i32;
            partition_size, with_partition_size: i64;
            offset_lag, with_offset_lag: i64;
            is_future_key, with_is_future_key: bool;
        }
    }
}
pub use describe_log_dirs_response::DescribeLogDirsResponse;

pub mod describe_share_group_offsets_request {
    use super::prelude::*;

    structure! {
        DescribeShareGroupOffsetsRequest {
            groups, with_groups: Vec<DescribeShareGroupOffsetsRequestGroup>;
        }
    }

    message!(DescribeShareGroupOffsetsRequest: 0..=1, flexible from 0, headers from 1, asks 90 for super::DescribeShareGroupOffsetsResponse);

    structure! {
        DescribeShareGroupOffsetsRequestGroup {
            group_id, with_group_id: GroupId;
            topics, with_topics: Option<Vec<DescribeShareGroupOffsetsRequestTopic>> = Some(Default::default());
        }
    }

    structure! {
        DescribeShareGroupOffsetsRequestTopic {
            topic_name, with_topic_name: TopicName;
            partitions, with_partitions: Vec<i32>;
        }
    }
}
pub use describe_share_group_offsets_request::DescribeShareGroupOffsetsRequest;

pub mod describe_share_group_offsets_response {
    use super::prelude::*;

    structure! {
        DescribeShareGroupOffsetsResponse {
            throttle_time_ms, with_throttle_time_ms: i32;
            groups, with_groups: Vec<DescribeShareGroupOffsetsResponseGroup>;
        }
    }

    message!(DescribeShareGroupOffsetsResponse: 0..=1, flexible from 0, headers from 0);

    structure! {
        DescribeShareGroupOffsetsResponseGroup {
            group_id, with_group_id: GroupId;
            topics, with_topics: Vec<DescribeShareGroupOffsetsResponseTopic>;
            error_code, with_error_code: i16;
            error_message, with_error_message: Option<StrBytes>;
        }
    }

    structure! {
        DescribeShareGroupOffsetsResponseTopic {
            topic_name, with_topic_name: TopicName;
            topic_id, with_topic_id: Uuid;
            partitions, with_partitions: Vec<DescribeShareGroupOffsetsResponsePartition>;
        }
    }

    structure! {
        DescribeShareGroupOffsetsResponsePartition {
            partition_index, with_partition_index: i32;
            start_offset, with_start_offset: i64;
            leader_epoch, with_leader_epoch: i32;
            lag, with_lag: i64, since 1 = -1;
            error_code, with_error_code: i16;
            error_message, with_error_message: Option<StrBytes>;
        }
    }
}
pub use describe_share_group_offsets_response::DescribeShareGroupOffsetsResponse;

pub mod offset_commit_request {
    use super::prelude::*;

    structure! {
        OffsetCommitRequest {
            group_id, with_group_id: GroupId;
            generation_id_or_member_epoch, with_generation_id_or_member_epoch: i32 = -1;
            member_id, with_member_id: StrBytes;
            group_instance_id, with_group_instance_id: Option<StrBytes>, since 7;
            retention_time_ms, with_retention_time_ms: i64, until 4 = -1;
            topics, with_topics: Vec<OffsetCommitRequestTopic>;
        }
    }

    message!(OffsetCommitRequest: 2..=10, flexible from 8, headers from 1, asks 8 for super::OffsetCommitResponse);

    structure! {
        OffsetCommitRequestTopic {
            name, with_name: TopicName, until 9;
            topic_id, with_topic_id: Uuid, since 10;
            partitions, with_partitions: Vec<OffsetCommitRequestPartition>;
        }
    }

    structure! {
        OffsetCommitRequestPartition {
            partition_index, with_partition_index: i32;
            committed_offset, with_committed_offset: i64;
            committed_leader_epoch, with_committed_leader_epoch: i32, since 6 = -1;
            committed_metadata, with_committed_metadata: Option<StrBytes> = Some(Default::default());
        }
    }
}
pub use offset_commit_request::OffsetCommitRequest;

pub mod offset_fetch_request {
    use super::prelude::*;

    structure! {
        OffsetFetchRequest {
            group_id, with_group_id: GroupId, until 7;
            topics, with_topics: Option<Vec<OffsetFetchRequestTopic>>, until 7 = Some(Default::default());
            groups, with_groups: Vec<OffsetFetchRequestGroup>, since 8;
            require_stable, with_require_stable: bool, since 7;
        }
    }

    message!(OffsetFetchRequest: 1..=10, flexible from 6, headers from 1, asks 9 for super::OffsetFetchResponse);

    structure! {
        OffsetFetchRequestTopic {
            name, with_name: TopicName, until 7;
            partition_indexes, with_partition_indexes: Vec<i32>, until 7;
        }
    }

    structure! {
        OffsetFetchRequestGroup {
            group_id, with_group_id: GroupId, since 8;
            member_id, with_member_id: Option<StrBytes>, since 9;
            member_epoch, with_member_epoch: i32, since 9 = -1;
            topics, with_topics: Option<Vec<OffsetFetchRequestTopics>>, since 8 = Some(Default::default());
        }
    }

    structure! {
        OffsetFetchRequestTopics {
            name, with_name: TopicName, since 8, until 9;
            topic_id, with_topic_id: Uuid, since 10;
            partition_indexes, with_partition_indexes: Vec<i32>, since 8;
        }
    }
}
pub use offset_fetch_request::OffsetFetchRequest;

pub mod read_share_group_state_summary_request {
    use super::prelude::*;

    structure! {
        ReadShareGroupStateSummaryRequest {
            group_id, with_group_id: StrBytes;
            topics, with_topics: Vec<ReadStateSummaryData>;
        }
    }

    message!(ReadShareGroupStateSummaryRequest: 0..=1, flexible from 0, headers from 1, asks 87 for super::ReadShareGroupStateSummaryResponse);

    structure! {
        ReadStateSummaryData {
            topic_id, with_topic_id: Uuid;
            partitions, with_partitions: Vec<PartitionData>;
        }
    }

    structure! {
        PartitionData {
            partition, with_partition: i32;
            leader_epoch, with_leader_epoch: i32;
        }
    }
}
pub use read_share_group_state_summary_request::ReadShareGroupStateSummaryRequest;

pub mod read_share_group_state_summary_response {
    use super::prelude::*;

    structure! {
        ReadShareGroupStateSummaryResponse {
            results, with_results: Vec<ReadStateSummaryResult>;
        }
    }

    message!(ReadShareGroupStateSummaryResponse: 0..=1, flexible from 0, headers from 0);

    structure! {
        ReadStateSummaryResult {
            topic_id, with_topic_id: Uuid;
            partitions, with_partitions: Vec<PartitionResult>;
        }
    }

    structure! {
        PartitionResult {
            partition, with_partition: i32;
            error_code, with_error_code: i16;
            error_message, with_error_message: Option<StrBytes>;
            state_epoch, with_state_epoch: i32;
            leader_epoch, with_leader_epoch: i32;
            start_offset, with_start_offset: i64;
            delivery_complete_count, with_delivery_complete_count: i32, since 1 = -1;
        }
    }
}
pub use read_share_group_state_summary_response::ReadShareGroupStateSummaryResponse;

pub mod share_acknowledge_request {
    use super::prelude::*;

    structure! {
        ShareAcknowledgeRequest {
            group_id, with_group_id: Option<GroupId>;
            member_id, with_member_id: Option<StrBytes> = Some(Default::default());
            share_session_epoch, with_share_session_epoch: i32;
            is_renew_ack, with_is_renew_ack: bool, since 2;
            topics, with_topics: Vec<AcknowledgeTopic>;
        }
    }

    message!(ShareAcknowledgeRequest: 1..=2, flexible from 0, headers from 1, asks 79 for super::ShareAcknowledgeResponse);

    structure! {
        AcknowledgeTopic {
            topic_id, with_topic_id: Uuid;
            partitions, with_partitions: Vec<AcknowledgePartition>;
        }
    }

    structure! {
        AcknowledgePartition {
            partition_index, with_partition_index: i32;
            acknowledgement_batches, with_acknowledgement_batches: Vec<AcknowledgementBatch>;
        }
    }

    structure! {
        AcknowledgementBatch {
            first_offset, with_first_offset: i64;
            last_offset, with_last_offset: i64;
            acknowledge_types, with_acknowledge_types: Vec<i8>;
        }
    }
}
pub use share_acknowledge_request::ShareAcknowledgeRequest;

pub mod share_acknowledge_response {
    use super::prelude::*;

    structure! {
        ShareAcknowledgeResponse {
            throttle_time_ms, with_throttle_time_ms: i32;
            error_code, with_error_code: i16;
            error_message, with_error_message: Option<StrBytes>;
            acquisition_lock_timeout_ms, with_acquisition_lock_timeout_ms: i32, since 2;
            responses, with_responses: Vec<ShareAcknowledgeTopicResponse>;
            node_endpoints, with_node_endpoints: Vec<NodeEndpoint>;
        }
    }

    message!(ShareAcknowledgeResponse: 1..=2, flexible from 0, headers from 0);

    structure! {
        ShareAcknowledgeTopicResponse {
            topic_id, with_topic_id: Uuid;
            partitions, with_partitions: Vec<PartitionData>;
        }
    }

    structure! {
        PartitionData {
            partition_index, with_partition_index: i32;
            error_code, with_error_code: i16;
            error_message, with_error_message: Option<StrBytes>;
            current_leader, with_current_leader: LeaderIdAndEpoch;
        }
    }

    structure! {
        LeaderIdAndEpoch {
            leader_id, with_leader_id: i32;
            leader_epoch, with_leader_epoch: i32;
        }
    }

    structure! {
        NodeEndpoint {
            node_id, with_node_id: BrokerId;
            host, with_host: StrBytes;
            port, with_port: i32;
            rack, with_rack: Option<StrBytes>;
        }
    }
}
pub use share_acknowledge_response::ShareAcknowledgeResponse;

pub mod share_fetch_request {
    use super::prelude::*;

    structure! {
        ShareFetchRequest {
            group_id, with_group_id: Option<GroupId>;
            member_id, with_member_id: Option<StrBytes> = Some(Default::default());
            share_session_epoch, with_share_session_epoch: i32;
            max_wait_ms, with_max_wait_ms: i32;
            min_bytes, with_min_bytes: i32;
            max_bytes, with_max_bytes: i32 = 0x7fffffff;
            max_records, with_max_records: i32;
            batch_size, with_batch_size: i32;
            share_acquire_mode, with_share_acquire_mode: i8, since 2;
            is_renew_ack, with_is_renew_ack: bool, since 2;
            topics, with_topics: Vec<FetchTopic>;
            forgotten_topics_data, with_forgotten_topics_data: Vec<ForgottenTopic>;
        }
    }

    message!(ShareFetchRequest: 1..=2, flexible from 0, headers from 1, asks 78 for super::ShareFetchResponse);

    structure! {
        FetchTopic {
            topic_id, with_topic_id: Uuid;
            partitions, with_partitions: Vec<FetchPartition>;
        }
    }

    structure! {
        FetchPartition {
            partition_index, with_partition_index: i32;
            acknowledgement_batches, with_acknowledgement_batches: Vec<AcknowledgementBatch>;
        }
    }

    structure! {
        AcknowledgementBatch {
            first_offset, with_first_offset: i64;
            last_offset, with_last_offset: i64;
            acknowledge_types, with_acknowledge_types: Vec<i8>;
        }
    }

    structure! {
        ForgottenTopic {
            topic_id, with_topic_id: Uuid;
            partitions, with_partitions: Vec<i32>;
        }
    }
}
pub use share_fetch_request::ShareFetchRequest;

pub mod share_fetch_response {
    use super::prelude::*;

    structure! {
        ShareFetchResponse {
            throttle_time_ms, with_throttle_time_ms: i32;
            error_code, with_error_code: i16;
            error_message, with_error_message: Option<StrBytes>;
            acquisition_lock_timeout_ms, with_acquisition_lock_timeout_ms: i32;
            responses, with_responses: Vec<ShareFetchableTopicResponse>;
            node_endpoints, with_node_endpoints: Vec<NodeEndpoint>;
        }
    }

    message!(ShareFetchResponse: 1..=2, flexible from 0, headers from 0);

    structure! {
        ShareFetchableTopicResponse {
            topic_id, with_topic_id: Uuid;
            partitions, with_partitions: Vec<PartitionData>;
        }
    }

    structure! {
        PartitionData {
            partition_index, with_partition_index: i32;
            error_code, with_error_code: i16;
            error_message, with_error_message: Option<StrBytes>;
            acknowledge_error_code, with_acknowledge_error_code: i16;
            acknowledge_error_message, with_acknowledge_error_message: Option<StrBytes>;
            current_leader, with_current_leader: LeaderIdAndEpoch;
            records, with_records: Bytes;
            acquired_records, with_acquired_records: Vec<AcquiredRecords>;
        }
    }

    structure! {
        LeaderIdAndEpoch {
            leader_id, with_leader_id: i32;
            leader_epoch, with_leader_epoch: i32;
        }
    }

    structure! {
        AcquiredRecords {
            first_offset, with_first_offset: i64;
            last_offset, with_last_offset: i64;
            delivery_count, with_delivery_count: i16;
        }
    }

    structure! {
        NodeEndpoint {
            node_id, with_node_id: BrokerId;
            host, with_host: StrBytes;
            port, with_port: i32;
            rack, with_rack: Option<StrBytes>;
        }
    }
}
pub use share_fetch_response::ShareFetchResponse;

pub mod streams_group_describe_request {
    use super::prelude::*;

    structure! {
        StreamsGroupDescribeRequest {
            group_ids, with_group_ids: Vec<GroupId>;
            include_authorized_operations, with_include_authorized_operations: bool;
            include_topology_description, with_include_topology_description: bool, since 1;
        }
    }

    message!(StreamsGroupDescribeRequest: 0..=1, flexible from 0, headers from 1, asks 89 for super::StreamsGroupDescribeResponse);
}
pub use streams_group_describe_request::StreamsGroupDescribeRequest;

pub mod streams_group_describe_response {
    use super::prelude::*;

    structure! {
        StreamsGroupDescribeResponse {
            throttle_time_ms, with_throttle_time_ms: i32;
            groups, with_groups: Vec<DescribedGroup>;
        }
    }

    message!(StreamsGroupDescribeResponse: 0..=1, flexible from 0, headers from 0);

    structure! {
        DescribedGroup {
            error_code, with_error_code: i16;
            error_message, with_error_message: Option<StrBytes>;
            group_id, with_group_id: GroupId;
            group_state, with_group_state: StrBytes;
            group_epoch, with_group_epoch: i32;
            assignment_epoch, with_assignment_epoch: i32;
            topology, with_topology: Option<Topology>;
            members, with_members: Vec<Member>;
            authorized_operations, with_authorized_operations: i32 = -2147483648;
            topology_description, with_topology_description: Option<TopologyDescription>, since 1;
            topology_description_status, with_topology_description_status: i8, since 1;
            assignor_name, with_assignor_name: Option<StrBytes>, since 1;
        }
    }

    structure! {
        Topology {
            epoch, with_epoch: i32;
            subtopologies, with_subtopologies: Option<Vec<Subtopology>>;
        }
    }

    structure! {
        Subtopology {
            subtopology_id, with_subtopology_id: StrBytes;
            source_topics, with_source_topics: Vec<TopicName>;
            repartition_sink_topics, with_repartition_sink_topics: Vec<TopicName>;
            state_changelog_topics, with_state_changelog_topics: Vec<TopicInfo>;
            repartition_source_topics, with_repartition_source_topics: Vec<TopicInfo>;
        }
    }

    structure! {
        TopicInfo {
            name, with_name: TopicName;
            partitions, with_partitions: i32;
            replication_factor, with_replication_factor: i16;
            topic_configs, with_topic_configs: Vec<KeyValue>;
        }
    }

    structure! {
        KeyValue {
            key, with_key: StrBytes;
            value, with_value: StrBytes;
        }
    }

    structure! {
        Member {
            member_id, with_member_id: StrBytes;
            member_epoch, with_member_epoch: i32;
            instance_id, with_instance_id: Option<StrBytes>;
            rack_id, with_rack_id: Option<StrBytes>;
            client_id, with_client_id: StrBytes;
            client_host, with_client_host: StrBytes;
            topology_epoch, with_topology_epoch: i32;
            process_id, with_process_id: StrBytes;
            user_endpoint, with_user_endpoint: Option<Endpoint>;
            client_tags, with_client_tags: Vec<KeyValue>;
            task_offsets, with_task_offsets: Vec<TaskOffset>;
            task_end_offsets, with_task_end_offsets: Vec<TaskOffset>;
            assignment, with_assignment: Assignment;
            target_assignment, with_target_assignment: Assignment;
            is_classic, with_is_classic: bool;
        }
    }

    structure! {
        Endpoint {
            host, with_host: StrBytes;
            port, with_port: u16;
        }
    }

    structure! {
        TaskOffset {
            subtopology_id, with_subtopology_id: StrBytes;
            partition, with_partition: i32;
            offset, with_offset: i64;
        }
    }

    structure! {
        Assignment {
            active_tasks, with_active_tasks: Vec<TaskIds>;
            standby_tasks, with_standby_tasks: Vec<TaskIds>;
            warmup_tasks, with_warmup_tasks: Vec<TaskIds>;
        }
    }

    structure! {
        TaskIds {
            subtopology_id, with_subtopology_id: StrBytes;
            partitions, with_partitions: Vec<i32>;
        }
    }

    structure! {
        TopologyDescription {
            subtopologies, with_subtopologies: Vec<TopologyDescriptionSubtopology>, since 1;
            global_stores, with_global_stores: Vec<TopologyDescriptionGlobalStore>, since 1;
        }
    }

    structure! {
        TopologyDescriptionSubtopology {
            subtopology_id, with_subtopology_id: StrBytes, since 1;
            nodes, with_nodes: Vec<TopologyDescriptionNode>, since 1;
        }
    }

    structure! {
        TopologyDescriptionNode {
            name, with_name: StrBytes, since 1;
            node_type, with_node_type: i8, since 1;
            source_topics, with_source_topics: Vec<TopicName>, since 1;
            sink_topic, with_sink_topic: Option<TopicName>, since 1;
            stores, with_stores: Vec<StrBytes>, since 1;
            successors, with_successors: Vec<StrBytes>, since 1;
        }
    }

    structure! {
        TopologyDescriptionGlobalStore {
            source, with_source: TopologyDescriptionNode, since 1;
            processor, with_processor: TopologyDescriptionNode, since 1;
        }
    }
}
pub use streams_group_describe_response::StreamsGroupDescribeResponse;

pub mod streams_group_heartbeat_request {
    use super::prelude::*;

    structure! {
        StreamsGroupHeartbeatRequest {
            group_id, with_group_id: GroupId;
            member_id, with_member_id: StrBytes;
            member_epoch, with_member_epoch: i32;
            endpoint_information_epoch, with_endpoint_information_epoch: i32;
            instance_id, with_instance_id: Option<StrBytes>;
            rack_id, with_rack_id: Option<StrBytes>;
            rebalance_timeout_ms, with_rebalance_timeout_ms: i32 = -1;
            topology, with_topology: Option<Topology>;
            active_tasks, with_active_tasks: Option<Vec<TaskIds>>;
            standby_tasks, with_standby_tasks: Option<Vec<TaskIds>>;
            warmup_tasks, with_warmup_tasks: Option<Vec<TaskIds>>;
            process_id, with_process_id: Option<StrBytes>;
            user_endpoint, with_user_endpoint: Option<Endpoint>;
            client_tags, with_client_tags: Option<Vec<KeyValue>>;
            task_offsets, with_task_offsets: Option<Vec<TaskOffset>>;
            task_end_offsets, with_task_end_offsets: Option<Vec<TaskOffset>>;
            shutdown_application, with_shutdown_application: bool;
        }
    }

    message!(StreamsGroupHeartbeatRequest: 0..=1, flexible from 0, headers from 1, asks 88 for super::StreamsGroupHeartbeatResponse);

    structure! {
        Topology {
            epoch, with_epoch: i32;
            subtopologies, with_subtopologies: Vec<Subtopology>;
        }
    }

    structure! {
        Subtopology {
            subtopology_id, with_subtopology_id: StrBytes;
            source_topics, with_source_topics: Vec<TopicName>;
            source_topic_regex, with_source_topic_regex: Vec<StrBytes>;
            state_changelog_topics, with_state_changelog_topics: Vec<TopicInfo>;
            repartition_sink_topics, with_repartition_sink_topics: Vec<TopicName>;
            repartition_source_topics, with_repartition_source_topics: Vec<TopicInfo>;
            copartition_groups, with_copartition_groups: Vec<CopartitionGroup>;
        }
    }

    structure! {
        TopicInfo {
            name, with_name: TopicName;
            partitions, with_partitions: i32;
            replication_factor, with_replication_factor: i16;
            topic_configs, with_topic_configs: Vec<KeyValue>;
        }
    }

    structure! {
        KeyValue {
            key, with_key: StrBytes;
            value, with_value: StrBytes;
        }
    }

    structure! {
        CopartitionGroup {
            source_topics, with_source_topics: Vec<i16>;
            source_topic_regex, with_source_topic_regex: Vec<i16>;
            repartition_source_topics, with_repartition_source_topics: Vec<i16>;
        }
    }

    structure! {
        TaskIds {
            subtopology_id, with_subtopology_id: StrBytes;
            partitions, with_partitions: Vec<i32>;
        }
    }

    structure! {
        Endpoint {
            host, with_host: StrBytes;
            port, with_port: u16;
        }
    }

    structure! {
        TaskOffset {
            subtopology_id, with_subtopology_id: StrBytes;
            partition, with_partition: i32;
            offset, with_offset: i64;
        }
    }
}
pub use streams_group_heartbeat_request::StreamsGroupHeartbeatRequest;

pub mod streams_group_heartbeat_response {
    use super::prelude::*;

    structure! {
        StreamsGroupHeartbeatResponse {
            throttle_time_ms, with_throttle_time_ms: i32;
            error_code, with_error_code: i16;
            error_message, with_error_message: Option<StrBytes>;
            member_id, with_member_id: StrBytes;
            member_epoch, with_member_epoch: i32;
            heartbeat_interval_ms, with_heartbeat_interval_ms: i32;
            acceptable_recovery_lag_legacy, with_acceptable_recovery_lag_legacy: i32, until 0;
            task_offset_interval_ms, with_task_offset_interval_ms: i32;
            acceptable_recovery_lag, with_acceptable_recovery_lag: i64, since 1 = -1;
            status, with_status: Option<Vec<Status>> = Some(Default::default());
            active_tasks, with_active_tasks: Option<Vec<TaskIds>>;
            standby_tasks, with_standby_tasks: Option<Vec<TaskIds>>;
            warmup_tasks, with_warmup_tasks: Option<Vec<TaskIds>>;
            topology_description_required, with_topology_description_required: bool, since 1;
            endpoint_information_epoch, with_endpoint_information_epoch: i32;
            partitions_by_user_endpoint, with_partitions_by_user_endpoint: Option<Vec<EndpointToPartitions>>;
        }
    }

    message!(StreamsGroupHeartbeatResponse: 0..=1, flexible from 0, headers from 0);

    structure! {
        Status {
            status_code, with_status_code: i8;
            status_detail, with_status_detail: StrBytes;
        }
    }

    structure! {
        TaskIds {
            subtopology_id, with_subtopology_id: StrBytes;
            partitions, with_partitions: Vec<i32>;
        }
    }

    structure! {
        EndpointToPartitions {
            user_endpoint, with_user_endpoint: Endpoint;
            active_partitions, with_active_partitions: Vec<TopicPartition>;
            standby_partitions, with_standby_partitions: Vec<TopicPartition>;
        }
    }

    structure! {
        Endpoint {
            host, with_host: StrBytes;
            port, with_port: u16;
        }
    }

    structure! {
        TopicPartition {
            topic, with_topic: TopicName;
            partitions, with_partitions: Vec<i32>;
        }
    }
}
pub use streams_group_heartbeat_response::StreamsGroupHeartbeatResponse;

pub mod streams_group_topology_description_update_request {
    use super::prelude::*;

    structure! {
        StreamsGroupTopologyDescriptionUpdateRequest {
            group_id, with_group_id: GroupId;
            member_id, with_member_id: StrBytes;
            topology_epoch, with_topology_epoch: i32;
            topology_description, with_topology_description: TopologyDescription;
        }
    }

    message!(StreamsGroupTopologyDescriptionUpdateRequest: 0..=0, flexible from 0, headers from 1, asks 93 for super::StreamsGroupTopologyDescriptionUpdateResponse);

    structure! {
        TopologyDescription {
            subtopologies, with_subtopologies: Vec<TopologyDescriptionSubtopology>;
            global_stores, with_global_stores: Vec<TopologyDescriptionGlobalStore>;
        }
    }

    structure! {
        TopologyDescriptionSubtopology {
            subtopology_id, with_subtopology_id: StrBytes;
            nodes, with_nodes: Vec<TopologyDescriptionNode>;
        }
    }

    structure! {
        TopologyDescriptionNode {
            name, with_name: StrBytes;
            node_type, with_node_type: i8;
            source_topics, with_source_topics: Vec<TopicName>;
            sink_topic, with_sink_topic: Option<TopicName>;
            stores, with_stores: Vec<StrBytes>;
            successors, with_successors: Vec<StrBytes>;
        }
    }

    structure! {
        TopologyDescriptionGlobalStore {
            source, with_source: TopologyDescriptionNode;
            processor, with_processor: TopologyDescriptionNode;
        }
    }
}
pub use streams_group_topology_description_update_request::StreamsGroupTopologyDescriptionUpdateRequest;

pub mod streams_group_topology_description_update_response {
    use super::prelude::*;

    structure! {
        StreamsGroupTopologyDescriptionUpdateResponse {
            throttle_time_ms, with_throttle_time_ms: i32;
            error_code, with_error_code: i16;
            error_message, with_error_message: Option<StrBytes>;
        }
    }

    message!(StreamsGroupTopologyDescriptionUpdateResponse: 0..=0, flexible from 0, headers from 0);
}
pub use streams_group_topology_description_update_response::StreamsGroupTopologyDescriptionUpdateResponse;

pub mod txn_offset_commit_request {
    use super::prelude::*;

    structure! {
        TxnOffsetCommitRequest {
            transactional_id, with_transactional_id: TransactionalId;
            group_id, with_group_id: GroupId;
            producer_id, with_producer_id: ProducerId;
            producer_epoch, with_producer_epoch: i16;
            generation_id_or_member_epoch, with_generation_id_or_member_epoch: i32, since 3 = -1;
            member_id, with_member_id: StrBytes, since 3;
            group_instance_id, with_group_instance_id: Option<StrBytes>, since 3;
            topics, with_topics: Vec<TxnOffsetCommitRequestTopic>;
        }
    }

    message!(TxnOffsetCommitRequest: 0..=6, flexible from 3, headers from 1, asks 28 for super::TxnOffsetCommitResponse);

    structure! {
        TxnOffsetCommitRequestTopic {
            name, with_name: TopicName, until 5;
            topic_id, with_topic_id: Uuid, since 6;
            partitions, with_partitions: Vec<TxnOffsetCommitRequestPartition>;
        }
    }

    structure! {
        TxnOffsetCommitRequestPartition {
            partition_index, with_partition_index: i32;
            committed_offset, with_committed_offset: i64;
            committed_leader_epoch, with_committed_leader_epoch: i32, since 2 = -1;
            committed_metadata, with_committed_metadata: Option<StrBytes> = Some(Default::default());
        }
    }
}
pub use txn_offset_commit_request::TxnOffsetCommitRequest;

pub mod txn_offset_commit_response {
    use super::prelude::*;

    structure! {
        TxnOffsetCommitResponse {
            throttle_time_ms, with_throttle_time_ms: i32;
            topics, with_topics: Vec<TxnOffsetCommitResponseTopic>;
        }
    }

    message!(TxnOffsetCommitResponse: 0..=6, flexible from 3, headers from 0);

    structure! {
        TxnOffsetCommitResponseTopic {
            name, with_name: TopicName, until 5;
            topic_id, with_topic_id: Uuid, since 6;
            partitions, with_partitions: Vec<TxnOffsetCommitResponsePartition>;
        }
    }

    structure! {
        TxnOffsetCommitResponsePartition {
            partition_index, with_partition_index: i32;
            error_code, with_error_code: i16;
        }
    }
}
pub use txn_offset_commit_response::TxnOffsetCommitResponse;

pub mod unregister_controller_request {
    structure! {
        UnregisterControllerRequest {
            controller_id, with_controller_id: i32;
        }
    }

    message!(UnregisterControllerRequest: 0..=0, flexible from 0, headers from 1, asks 94 for super::UnregisterControllerResponse);
}
pub use unregister_controller_request::UnregisterControllerRequest;

pub mod unregister_controller_response {
    use super::prelude::*;

    structure! {
        UnregisterControllerResponse {
            throttle_time_ms, with_throttle_time_ms: i32;
            error_code, with_error_code: i16;
            error_message, with_error_message: Option<StrBytes> = Some(Default::default());
        }
    }

    message!(UnregisterControllerResponse: 0..=0, flexible from 0, headers from 0);
}
pub use unregister_controller_response::UnregisterControllerResponse;

pub mod write_share_group_state_request {
    use super::prelude::*;

    structure! {
        WriteShareGroupStateRequest {
            group_id, with_group_id: StrBytes;
            topics, with_topics: Vec<WriteStateData>;
        }
    }

    message!(WriteShareGroupStateRequest: 0..=1, flexible from 0, headers from 1, asks 85 for super::WriteShareGroupStateResponse);

    structure! {
        WriteStateData {
            topic_id, with_topic_id: Uuid;
            partitions, with_partitions: Vec<PartitionData>;
        }
    }

    structure! {
        PartitionData {
            partition, with_partition: i32;
            state_epoch, with_state_epoch: i32;
            leader_epoch, with_leader_epoch: i32;
            start_offset, with_start_offset: i64;
            delivery_complete_count, with_delivery_complete_count: i32, since 1 = -1;
            state_batches, with_state_batches: Vec<StateBatch>;
        }
    }

    structure! {
        StateBatch {
            first_offset, with_first_offset: i64;
            last_offset, with_last_offset: i64;
            delivery_state, with_delivery_state: i8;
            delivery_count, with_delivery_count: i16;
        }
    }
}
pub use write_share_group_state_request::WriteShareGroupStateRequest;

pub mod write_share_group_state_response {
    use super::prelude::*;

    structure! {
        WriteShareGroupStateResponse {
            results, with_results: Vec<WriteStateResult>;
        }
    }

    message!(WriteShareGroupStateResponse: 0..=1, flexible from 0, headers from 0);

    structure! {
        WriteStateResult {
            topic_id, with_topic_id: Uuid;
            partitions, with_partitions: Vec<PartitionResult>;
        }
    }

    structure! {
        PartitionResult {
            partition, with_partition: i32;
            error_code, with_error_code: i16;
            error_message, with_error_message: Option<StrBytes>;
        }
    }
}
pub use write_share_group_state_response::WriteShareGroupStateResponse;

pub mod write_txn_markers_request {
    use super::prelude::*;

    structure! {
        WriteTxnMarkersRequest {
            markers, with_markers: Vec<WritableTxnMarker>;
        }
    }

    message!(WriteTxnMarkersRequest: 1..=2, flexible from 1, headers from 1, asks 27 for super::WriteTxnMarkersResponse);

    structure! {
        WritableTxnMarker {
            producer_id, with_producer_id: ProducerId;
            producer_epoch, with_producer_epoch: i16;
            transaction_result, with_transaction_result: bool;
            topics, with_topics: Vec<WritableTxnMarkerTopic>;
            coordinator_epoch, with_coordinator_epoch: i32;
            transaction_version, with_transaction_version: i8, since 2;
        }
    }

    structure! {
        WritableTxnMarkerTopic {
            name, with_name: TopicName;
            partition_indexes, with_partition_indexes: Vec<i32>;
        }
    }
}
pub use write_txn_markers_request::WriteTxnMarkersRequest;
