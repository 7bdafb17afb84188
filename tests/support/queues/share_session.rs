//! The requests of a share consumer, without a connection. Tests and benchmarks send them.

use kafka_protocol::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::share_fetch_request::{AcknowledgementBatch, FetchPartition, FetchTopic};
use kafka_protocol::messages::{
    AlterShareGroupOffsetsRequest, GroupId, IncrementalAlterConfigsRequest, ShareFetchRequest, ShareFetchResponse,
    TopicName,
};
use kafka_protocol::protocol::StrBytes;
use std::collections::BTreeMap;
use uuid::Uuid;

/// The version of ShareFetch.
pub const VERSION: i16 = 2;
pub const ACCEPT: i8 = 1;
const GROUP_RESOURCE: i8 = 32;

/// Offsets of a partition that a member has acquired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Acquired {
    pub partition: i32,
    pub first: i64,
    pub last: i64,
    pub deliveries: i16,
}

/// A share session for partitions of one topic.
pub struct ShareSession {
    group: String,
    member: String,
    topic: Uuid,
    /// The partitions and acknowledgements of the next request.
    pending: BTreeMap<i32, Vec<AcknowledgementBatch>>,
    epoch: i32,
}

impl ShareSession {
    /// The session of a new member.
    pub fn new(group: &str, topic: Uuid, partitions: impl IntoIterator<Item = i32>) -> ShareSession {
        let pending = partitions.into_iter().map(|partition| (partition, Vec::new())).collect();
        ShareSession { group: group.into(), member: Uuid::new_v4().to_string(), topic, pending, epoch: 0 }
    }

    /// Adds an acknowledgement to the next request.
    pub fn acknowledge(&mut self, Acquired { partition, first, last, .. }: Acquired, kind: i8) {
        let batch = AcknowledgementBatch::default().with_first_offset(first).with_last_offset(last);
        self.pending.entry(partition).or_default().push(batch.with_acknowledge_types(vec![kind]));
    }

    /// The next request, for at most this many records.
    pub fn fetch(&mut self, records: i32, wait_ms: i32) -> ShareFetchRequest {
        let partitions = std::mem::take(&mut self.pending).into_iter().map(|(index, batches)| {
            FetchPartition::default().with_partition_index(index).with_acknowledgement_batches(batches)
        });
        self.epoch += 1;
        ShareFetchRequest::default()
            .with_group_id(Some(GroupId(text(&self.group))))
            .with_member_id(Some(text(&self.member)))
            .with_share_session_epoch(self.epoch - 1)
            .with_max_wait_ms(wait_ms)
            .with_min_bytes(1)
            .with_max_bytes(50 << 20)
            .with_max_records(records)
            .with_batch_size(records)
            .with_topics(vec![FetchTopic::default().with_topic_id(self.topic).with_partitions(partitions.collect())])
    }
}

/// The offsets that a response gives to the member, or its first error code.
pub fn acquired(response: &ShareFetchResponse) -> Result<Vec<Acquired>, i16> {
    let partitions = || response.responses.iter().flat_map(|topic| &topic.partitions);
    let mut codes =
        partitions().flat_map(|one| [one.acknowledge_error_code, one.error_code]).chain([response.error_code]);
    if let Some(code) = codes.find(|code| *code != 0) {
        return Err(code);
    }
    let ranges = partitions().flat_map(|one| one.acquired_records.iter().map(|range| (one.partition_index, range)));
    let ranges = ranges.map(|(partition, range)| Acquired {
        partition,
        first: range.first_offset,
        last: range.last_offset,
        deliveries: range.delivery_count,
    });
    Ok(ranges.collect())
}

/// Lets a group read these partitions from offset 0, without a heartbeat.
pub fn start_request(group: &str, topic: &str, partitions: i32) -> AlterShareGroupOffsetsRequest {
    let partitions =
        (0..partitions).map(|index| AlterShareGroupOffsetsRequestPartition::default().with_partition_index(index));
    let topic = AlterShareGroupOffsetsRequestTopic::default().with_topic_name(TopicName(text(topic)));
    AlterShareGroupOffsetsRequest::default()
        .with_group_id(GroupId(text(group)))
        .with_topics(vec![topic.with_partitions(partitions.collect())])
}

/// Changes settings of a group.
pub fn settings_request(group: &str, settings: &[(&str, &str)]) -> IncrementalAlterConfigsRequest {
    let configs = settings
        .iter()
        .map(|(name, value)| AlterableConfig::default().with_name(text(name)).with_value(Some(text(value))));
    let resource = AlterConfigsResource::default().with_resource_type(GROUP_RESOURCE).with_resource_name(text(group));
    IncrementalAlterConfigsRequest::default().with_resources(vec![resource.with_configs(configs.collect())])
}

fn text(from: &str) -> StrBytes {
    StrBytes::from_string(from.to_owned())
}
