//! Requests of share consumers, of their administrators, and of brokers to the share coordinator.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use kafka_protocol::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest, DeleteShareGroupStateRequest,
    DescribeShareGroupOffsetsRequest, FindCoordinatorRequest, GroupId, InitializeShareGroupStateRequest,
    ReadShareGroupStateRequest, ReadShareGroupStateSummaryRequest, ShareAcknowledgeRequest, ShareFetchRequest,
    ShareGroupHeartbeatRequest, WriteShareGroupStateRequest, delete_share_group_state_request as delete,
    initialize_share_group_state_request as initialize, read_share_group_state_request as read,
    read_share_group_state_summary_request as summary, share_acknowledge_request, share_fetch_request,
    write_share_group_state_request as write,
};
use uuid::Uuid;

use crate::support::requests::{Topic, text};

/// The types of acknowledgements.
pub const GAP: i8 = 0;
pub const ACCEPT: i8 = 1;
pub const RELEASE: i8 = 2;
pub const REJECT: i8 = 3;
pub const RENEW: i8 = 4;
/// The session epoch that closes a session.
pub const CLOSING: i32 = -1;

/// The first offset, the last one, and one type for all of them or one for each.
pub type Ack<'a> = (i64, i64, &'a [i8]);

/// The first offset, the last one, their state and their delivery count.
pub type StateBatch = (i64, i64, i8, i16);

pub fn heartbeat(group: &GroupId, member: &str, epoch: i32) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest::default()
        .with_group_id(group.clone())
        .with_member_id(text(member))
        .with_member_epoch(epoch)
}

pub fn join(group: &GroupId, member: &str, topics: &[&Topic]) -> ShareGroupHeartbeatRequest {
    let names = topics.iter().map(|topic| topic.name.clone());
    heartbeat(group, member, 0).with_subscribed_topic_names(Some(names.collect()))
}

/// Sets the start offsets of these partitions in each topic.
pub fn alter_offsets(group: &GroupId, topics: &[&Topic], starts: &[(i32, i64)]) -> AlterShareGroupOffsetsRequest {
    let partition = |(index, start): &(i32, i64)| {
        AlterShareGroupOffsetsRequestPartition::default().with_partition_index(*index).with_start_offset(*start)
    };
    let topics = topics.iter().map(|topic| {
        AlterShareGroupOffsetsRequestTopic::default()
            .with_topic_name(topic.name.clone())
            .with_partitions(starts.iter().map(partition).collect())
    });
    AlterShareGroupOffsetsRequest::default().with_group_id(group.clone()).with_topics(topics.collect())
}

/// Describes these partitions of each topic; without topics, all partitions that have a state.
pub fn describe_offsets(
    groups: &[&GroupId],
    topics: Option<&[&Topic]>,
    partitions: &[i32],
) -> DescribeShareGroupOffsetsRequest {
    let topic = |topic: &&Topic| {
        DescribeShareGroupOffsetsRequestTopic::default()
            .with_topic_name(topic.name.clone())
            .with_partitions(partitions.to_vec())
    };
    let groups = groups.iter().map(|group| {
        DescribeShareGroupOffsetsRequestGroup::default()
            .with_group_id((*group).clone())
            .with_topics(topics.map(|topics| topics.iter().map(topic).collect()))
    });
    DescribeShareGroupOffsetsRequest::default().with_groups(groups.collect())
}

pub fn delete_offsets(group: &GroupId, topics: &[&Topic]) -> DeleteShareGroupOffsetsRequest {
    let topic = |topic: &&Topic| DeleteShareGroupOffsetsRequestTopic::default().with_topic_name(topic.name.clone());
    DeleteShareGroupOffsetsRequest::default()
        .with_group_id(group.clone())
        .with_topics(topics.iter().map(topic).collect())
}

/// A member's session for one partition. Each request gets the next epoch.
#[derive(Clone, Debug)]
pub struct ShareSession {
    pub group: GroupId,
    pub member: String,
    pub topic: Uuid,
    pub partition: i32,
    pub epoch: i32,
}

impl ShareSession {
    /// A session for partition 0, which its first fetch opens.
    pub fn new(group: &GroupId, member: &str, topic: &Topic) -> ShareSession {
        ShareSession { group: group.clone(), member: member.to_owned(), topic: topic.id, partition: 0, epoch: 0 }
    }

    /// A copy whose next request has this epoch.
    pub fn at(&self, epoch: i32) -> ShareSession {
        ShareSession { epoch, ..self.clone() }
    }

    /// A ShareFetch for up to 500 records that does not wait.
    pub fn fetch(&mut self, acks: &[Ack]) -> ShareFetchRequest {
        use share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
        let batches = acks.iter().map(|(first, last, types)| {
            let batch = AcknowledgementBatch::default().with_first_offset(*first).with_last_offset(*last);
            batch.with_acknowledge_types(types.to_vec())
        });
        let partition = FetchPartition::default()
            .with_partition_index(self.partition)
            .with_acknowledgement_batches(batches.collect());
        ShareFetchRequest::default()
            .with_group_id(Some(self.group.clone()))
            .with_member_id(Some(text(&self.member)))
            .with_share_session_epoch(self.next_epoch())
            .with_min_bytes(1)
            .with_max_bytes(1 << 20)
            .with_max_records(500)
            .with_batch_size(500)
            .with_topics(vec![FetchTopic::default().with_topic_id(self.topic).with_partitions(vec![partition])])
    }

    /// A ShareFetch that waits for records.
    pub fn wait(&mut self) -> ShareFetchRequest {
        self.fetch(&[]).with_max_wait_ms(15_000)
    }

    pub fn acknowledge(&mut self, acks: &[Ack]) -> ShareAcknowledgeRequest {
        use share_acknowledge_request::{AcknowledgePartition, AcknowledgeTopic, AcknowledgementBatch};
        let batches = acks.iter().map(|(first, last, types)| {
            let batch = AcknowledgementBatch::default().with_first_offset(*first).with_last_offset(*last);
            batch.with_acknowledge_types(types.to_vec())
        });
        let partition = AcknowledgePartition::default()
            .with_partition_index(self.partition)
            .with_acknowledgement_batches(batches.collect());
        ShareAcknowledgeRequest::default()
            .with_group_id(Some(self.group.clone()))
            .with_member_id(Some(text(&self.member)))
            .with_share_session_epoch(self.next_epoch())
            .with_topics(vec![AcknowledgeTopic::default().with_topic_id(self.topic).with_partitions(vec![partition])])
    }

    fn next_epoch(&mut self) -> i32 {
        self.epoch += 1;
        self.epoch - 1
    }
}

/// The partitions of a group that a request to the share coordinator names.
#[derive(Clone, Debug)]
pub struct StateKeys {
    pub group: GroupId,
    pub topics: Vec<(Uuid, Vec<i32>)>,
}

impl StateKeys {
    pub fn new(group: &GroupId, topic: &Topic, partitions: &[i32]) -> StateKeys {
        StateKeys { group: group.clone(), topics: vec![(topic.id, partitions.to_vec())] }
    }

    /// A FindCoordinator of version 6.
    pub fn find_coordinator(&self) -> FindCoordinatorRequest {
        let keys = self.topics.iter().flat_map(|(id, partitions)| {
            let id = URL_SAFE_NO_PAD.encode(id.as_bytes());
            partitions.iter().map(move |index| text(&format!("{}:{id}:{index}", self.group.as_str())))
        });
        FindCoordinatorRequest::default().with_key_type(2).with_coordinator_keys(keys.collect())
    }

    pub fn initialize(&self, state_epoch: i32, start: i64) -> InitializeShareGroupStateRequest {
        let data = initialize::PartitionData::default().with_state_epoch(state_epoch).with_start_offset(start);
        let topics = self.each(
            |id, partitions| initialize::InitializeStateData::default().with_topic_id(id).with_partitions(partitions),
            |index| data.clone().with_partition(index),
        );
        InitializeShareGroupStateRequest::default().with_group_id(self.group.0.clone()).with_topics(topics)
    }

    pub fn read(&self, leader_epoch: i32) -> ReadShareGroupStateRequest {
        let topics = self.each(
            |id, partitions| read::ReadStateData::default().with_topic_id(id).with_partitions(partitions),
            |index| read::PartitionData::default().with_partition(index).with_leader_epoch(leader_epoch),
        );
        ReadShareGroupStateRequest::default().with_group_id(self.group.0.clone()).with_topics(topics)
    }

    /// `epochs` are those of the state and of the leader. States 2 and 4 count as finished.
    pub fn write(&self, epochs: (i32, i32), start: i64, batches: &[StateBatch]) -> WriteShareGroupStateRequest {
        let finished = batches.iter().filter(|batch| matches!(batch.2, 2 | 4)).map(|batch| batch.1 - batch.0 + 1);
        let batches = batches.iter().map(|(first, last, state, count)| {
            let batch = write::StateBatch::default().with_first_offset(*first).with_last_offset(*last);
            batch.with_delivery_state(*state).with_delivery_count(*count)
        });
        let data = write::PartitionData::default()
            .with_state_epoch(epochs.0)
            .with_leader_epoch(epochs.1)
            .with_start_offset(start)
            .with_delivery_complete_count(finished.sum::<i64>() as i32)
            .with_state_batches(batches.collect());
        let topics = self.each(
            |id, partitions| write::WriteStateData::default().with_topic_id(id).with_partitions(partitions),
            |index| data.clone().with_partition(index),
        );
        WriteShareGroupStateRequest::default().with_group_id(self.group.0.clone()).with_topics(topics)
    }

    pub fn delete(&self) -> DeleteShareGroupStateRequest {
        let topics = self.each(
            |id, partitions| delete::DeleteStateData::default().with_topic_id(id).with_partitions(partitions),
            |index| delete::PartitionData::default().with_partition(index),
        );
        DeleteShareGroupStateRequest::default().with_group_id(self.group.0.clone()).with_topics(topics)
    }

    pub fn summary(&self) -> ReadShareGroupStateSummaryRequest {
        let topics = self.each(
            |id, partitions| summary::ReadStateSummaryData::default().with_topic_id(id).with_partitions(partitions),
            |index| summary::PartitionData::default().with_partition(index),
        );
        ReadShareGroupStateSummaryRequest::default().with_group_id(self.group.0.clone()).with_topics(topics)
    }

    fn each<T, P>(&self, topic: impl Fn(Uuid, Vec<P>) -> T, partition: impl Fn(i32) -> P) -> Vec<T> {
        self.topics.iter().map(|(id, indexes)| topic(*id, indexes.iter().copied().map(&partition).collect())).collect()
    }
}
