//! OffsetFetch (key 9), versions 1–10.
//!
//! Returns the committed offsets of the requested partitions, or of all.
//!
//! Versions:
//! * 2: error code for the whole response; null selects all partitions
//! * 5: leader epochs (KIP-320)
//! * 7: stable offsets: the response waits until all commits are stored safely
//! * 8: several groups (KIP-709)
//! * 9: member id and epoch, for the consumer protocol (KIP-848)
//! * 10: topic ids
//!
//! Source: `KafkaApis.handleOffsetFetchRequest`, `OffsetFetchResponse`, `GroupCoordinatorService.handleOffsetFetchException`.

use super::conversions::text;
use crate::api::errors::group_error;
use crate::api::names::{PartitionRepeats, limit_repeats, wire_name};
use crate::api::{Call, Services, Software};
use crate::coordinator::{CommittedOffset, GroupError, Stability, Unavailable};
use crate::metadata::ClusterImage;
use crate::security::{Operation, Resource};
use crate::types::{GroupId, LeaderEpoch, MemberEpoch, MemberId, PartitionIndex, TopicId, TopicName, TopicPartition};
use crate::wire::ErrorCode;
use crate::wire::extensions::{GROUP_TOPICS_TAG, json};
use bytes::Bytes;
use kafka_protocol::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions, OffsetFetchResponseTopic,
    OffsetFetchResponseTopics,
};
use kafka_protocol::messages::{
    OffsetFetchRequest, OffsetFetchResponse, TopicName as WireName, offset_fetch_request::OffsetFetchRequestTopics,
};
use std::collections::{BTreeMap, HashMap};

const VERSION_SEVERAL_GROUPS: i16 = 8;
const VERSION_TOPIC_IDS: i16 = 10;
/// The first version with an error code for the whole response. Earlier versions return it for each partition.
const VERSION_RESPONSE_ERROR: i16 = 2;
/// If its assignment has changed meanwhile, librdkafka starts at the offset that comes with UNSTABLE_OFFSET_COMMIT. Kafka's −1 makes it
/// apply `auto.offset.reset`; this one, its `RD_KAFKA_OFFSET_STORED`, makes it repeat the request. All other clients get −1.
const FETCH_AGAIN: i64 = -1000;

/// The requested partitions of each topic.
type Wanted = Vec<(WireName, Vec<i32>)>;
/// The committed offset or error of each partition of a topic.
type Partitions = Vec<(i32, Result<Option<CommittedOffset>, ErrorCode>)>;
type Found = Vec<(WireName, Partitions)>;

pub(crate) async fn handle(services: &Services, call: &Call<'_>, request: OffsetFetchRequest) -> OffsetFetchResponse {
    let stability = if request.require_stable { Stability::Awaited } else { Stability::AsIs };
    if call.version < VERSION_SEVERAL_GROUPS {
        let mut repeats = PartitionRepeats::default();
        let topics = request.topics.map(|topics| {
            topics.into_iter().map(|t| (t.name.clone(), repeats.limit(&t.name, t.partition_indexes))).collect()
        });
        let found = find(services, call, request.group_id.as_str(), topics.as_ref(), stability).await;
        return one_group(call, topics, found);
    }
    let mut groups = Vec::with_capacity(request.groups.len());
    let mut repeats = HashMap::<_, PartitionRepeats>::new();
    for mut group in limit_repeats(request.groups, |group| group.topics.is_none().then(|| group.group_id.clone())) {
        let image = services.image();
        let unknown = match call.version {
            ..VERSION_TOPIC_IDS => Vec::new(),
            VERSION_TOPIC_IDS.. => name_topics(&image, group.topics.as_mut()),
        };
        let repeats = repeats.entry(group.group_id.clone()).or_default();
        let topics = group.topics.map(|topics| {
            topics.into_iter().map(|t| (t.name.clone(), repeats.limit(&t.name, t.partition_indexes))).collect()
        });
        let answer = OffsetFetchResponseGroup::default();
        let (id, member, epoch) = (group.group_id.as_str(), group.member_id.as_ref(), MemberEpoch(group.member_epoch));
        let member = MemberId::from(member.map_or("", |member| member.as_str()));
        let is_admitted = match call.authorize(Operation::Describe, Resource::Group(id)) {
            Ok(()) => services.groups.admit_fetch(&id.into(), &member, epoch).await.map_err(offsets_error),
            Err(code) => Err(code),
        };
        let found = match is_admitted {
            Ok(()) => find(services, call, id, topics.as_ref(), stability).await,
            Err(code) => Err(code),
        };
        let wants_topics = topics.is_none() && group.unknown_tagged_fields.contains_key(&GROUP_TOPICS_TAG);
        let answer = match found {
            Ok(found) => {
                let mut topics: Vec<_> = found.into_iter().map(|topic| group_topic(call, topic)).collect();
                if call.version >= VERSION_TOPIC_IDS {
                    topics = with_ids(&image, topics);
                    topics.extend(unknown.into_iter().map(|topic| unknown_topic(call, topic)));
                }
                let field = wants_topics.then(|| topics_of_group(services, call, id)).flatten();
                let fields = field.map(|field| (GROUP_TOPICS_TAG, field));
                answer.with_topics(topics).with_unknown_tagged_fields(fields.into_iter().collect())
            }
            Err(code) => answer.with_error_code(code.code()),
        };
        groups.push(answer.with_group_id(group.group_id));
    }
    OffsetFetchResponse::default().with_groups(groups)
}

/// The field with the topics that a group reads, and that the client may describe.
fn topics_of_group(services: &Services, call: &Call<'_>, group: &str) -> Option<Bytes> {
    let mut topics = services.groups.topics(&group.into())?;
    topics.retain(|topic, _| call.allows(Operation::Describe, Resource::Topic(topic)));
    Some(json::encode(&topics))
}

/// Sets the names of topics that are requested by id. Removes and returns unknown ones.
fn name_topics(
    image: &ClusterImage,
    topics: Option<&mut Vec<OffsetFetchRequestTopics>>,
) -> Vec<OffsetFetchRequestTopics> {
    let mut unknown = Vec::new();
    if let Some(topics) = topics {
        topics.retain_mut(|topic| match image.topic_by_id(TopicId(topic.topic_id)) {
            Some(known) => {
                topic.name = wire_name(known.name.as_str());
                true
            }
            None => {
                unknown.push(std::mem::take(topic));
                false
            }
        });
    }
    unknown
}

/// Replaces the names of topics by their ids. Leaves out topics that were deleted in the meantime.
fn with_ids(image: &ClusterImage, topics: Vec<OffsetFetchResponseTopics>) -> Vec<OffsetFetchResponseTopics> {
    let with_id = |topic: OffsetFetchResponseTopics| {
        let id = image.topic(&topic.name)?.id.0;
        Some(topic.with_name(WireName::default()).with_topic_id(id))
    };
    topics.into_iter().filter_map(with_id).collect()
}

fn unknown_topic(call: &Call<'_>, topic: OffsetFetchRequestTopics) -> OffsetFetchResponseTopics {
    let partitions = topic.partition_indexes.into_iter().map(|index| (index, Err(ErrorCode::UnknownTopicId))).collect();
    group_topic(call, (WireName::default(), partitions)).with_topic_id(topic.topic_id)
}

/// The error code of a failed lookup. Consumers retry on NOT_COORDINATOR; Java consumers before 3.9 fail on COORDINATOR_NOT_AVAILABLE,
/// which other requests get if the disk is too slow.
fn offsets_error(error: GroupError) -> ErrorCode {
    match error {
        GroupError::Unavailable(Unavailable::NotAvailable) => ErrorCode::NotCoordinator,
        error => group_error(error),
    }
}

/// The offsets, lowered where their partitions have lost records.
async fn find(
    services: &Services,
    call: &Call<'_>,
    group: &str,
    topics: Option<&Wanted>,
    stability: Stability,
) -> Result<Found, ErrorCode> {
    let mut found = find_stored(services, call, group, topics, stability).await?;
    let mut offsets = Vec::new();
    for (topic, partitions) in &mut found {
        for (index, result) in partitions {
            if let Ok(Some(committed)) = result {
                offsets.push((topic.as_str(), PartitionIndex(*index), committed));
            }
        }
    }
    services.groups.lower_to_surviving_records(&services.router, offsets).await;
    Ok(found)
}

async fn find_stored(
    services: &Services,
    call: &Call<'_>,
    group: &str,
    topics: Option<&Wanted>,
    stability: Stability,
) -> Result<Found, ErrorCode> {
    call.authorize(Operation::Describe, Resource::Group(group))?;
    let group = GroupId::from(group);
    let may_see = |topic: &str| call.authorize(Operation::Describe, Resource::Topic(topic)).is_ok();
    let Some(topics) = topics else {
        let (mut all, unstable) = services.groups.all_offsets(&group, stability).await.map_err(offsets_error)?;
        let mut refused: BTreeMap<TopicName, Partitions> = BTreeMap::new();
        for TopicPartition { topic, partition: index } in unstable {
            all.get_mut(&topic).map(|partitions| partitions.remove(&index));
            refused.entry(topic).or_default().push((index.0, Err(ErrorCode::UnstableOffsetCommit)));
        }
        for topic in refused.keys() {
            all.entry(topic.clone()).or_default();
        }
        let seen = all.into_iter().filter(|(topic, _)| may_see(topic.as_str()));
        let found = |(topic, partitions): (TopicName, BTreeMap<PartitionIndex, CommittedOffset>)| {
            let partitions = partitions.into_iter().map(|(index, committed)| (index.0, Ok(Some(committed))));
            let refused = refused.get(&topic).cloned().unwrap_or_default();
            (WireName(text(topic.as_str())), partitions.chain(refused).collect())
        };
        return Ok(seen.map(found).collect());
    };
    // An invalid topic name has no offsets.
    let named = |topic: &WireName| TopicName::new(topic.as_str()).ok().filter(|_| may_see(topic.as_str()));
    let wanted: Vec<_> = topics
        .iter()
        .filter_map(|(topic, partitions)| Some((named(topic)?, partitions)))
        .flat_map(|(topic, partitions)| {
            let of = move |index: &i32| TopicPartition { topic: topic.clone(), partition: PartitionIndex(*index) };
            partitions.iter().map(of)
        })
        .collect();
    let mut known = services.groups.offsets(&group, &wanted, stability).await.map_err(offsets_error)?.into_iter();
    let found = |(topic, partitions): &(WireName, Vec<i32>)| {
        let is_asked = named(topic).is_some();
        let found = partitions.iter().map(|index| {
            let committed = match is_asked {
                true => known.next().expect("there is one result for each partition").map_err(group_error),
                false if may_see(topic.as_str()) => Ok(None),
                false => Err(ErrorCode::TopicAuthorizationFailed),
            };
            (*index, committed)
        });
        (topic.clone(), found.collect())
    };
    Ok(topics.iter().map(found).collect())
}

/// The offset, leader epoch, metadata and error code for a response.
fn fields(call: &Call<'_>, found: Result<Option<CommittedOffset>, ErrorCode>) -> (i64, i32, String, i16) {
    match found {
        Ok(Some(committed)) => {
            let epoch = committed.leader_epoch.unwrap_or(LeaderEpoch::NONE);
            (committed.offset.0, epoch.0, committed.metadata.into(), 0)
        }
        Ok(None) => (-1, -1, String::new(), 0),
        Err(code) => {
            let is_librdkafka = || call.client.software.lock().as_ref().is_some_and(Software::is_librdkafka);
            let offset = if code == ErrorCode::UnstableOffsetCommit && is_librdkafka() { FETCH_AGAIN } else { -1 };
            (offset, -1, String::new(), code.code())
        }
    }
}

fn one_group(call: &Call<'_>, wanted: Option<Wanted>, found: Result<Found, ErrorCode>) -> OffsetFetchResponse {
    let (found, code) = match found {
        Ok(found) => (found, 0),
        Err(code) if call.version < VERSION_RESPONSE_ERROR => {
            let failed = |(topic, partitions): (WireName, Vec<i32>)| {
                (topic, partitions.into_iter().map(|index| (index, Err(code))).collect())
            };
            (wanted.unwrap_or_default().into_iter().map(failed).collect(), 0)
        }
        Err(code) => (Vec::new(), code.code()),
    };
    let topic = |(topic, partitions): (WireName, Partitions)| {
        let partitions = partitions.into_iter().map(|(index, found)| {
            let (offset, epoch, metadata, code) = fields(call, found);
            OffsetFetchResponsePartition::default()
                .with_partition_index(index)
                .with_committed_offset(offset)
                .with_committed_leader_epoch(epoch)
                .with_metadata(Some(text(&metadata)))
                .with_error_code(code)
        });
        OffsetFetchResponseTopic::default().with_name(topic).with_partitions(partitions.collect())
    };
    OffsetFetchResponse::default().with_topics(found.into_iter().map(topic).collect()).with_error_code(code)
}

fn group_topic(call: &Call<'_>, (topic, partitions): (WireName, Partitions)) -> OffsetFetchResponseTopics {
    let partitions = partitions.into_iter().map(|(index, found)| {
        let (offset, epoch, metadata, code) = fields(call, found);
        OffsetFetchResponsePartitions::default()
            .with_partition_index(index)
            .with_committed_offset(offset)
            .with_committed_leader_epoch(epoch)
            .with_metadata(Some(text(&metadata)))
            .with_error_code(code)
    });
    OffsetFetchResponseTopics::default().with_name(topic).with_partitions(partitions.collect())
}
