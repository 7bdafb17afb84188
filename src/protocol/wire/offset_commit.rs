//! The codec of OffsetCommit (key 8), versions 2–10.
//!
//! Consumers send this request as often as Fetch, so a parsed request borrows from the frame.
//!
//! Invariants:
//! * names and metadata are slices of the frame;
//! * the number of partitions is limited by [`decoded_bytes_max`], like the size of other requests;
//! * the response contains every partition of the request, in the same order.
//!
//! Versions:
//! * 2–4: retention time
//! * 3: throttle time
//! * 6: leader epochs (KIP-320)
//! * 7: static members (KIP-345)
//! * 8: flexible
//! * 10: topic ids (KIP-848)

use super::codec::{Format, Reader, Writer, end_frame};
use super::error::code_of;
use super::guard::decoded_bytes_max;
use super::{ErrorCode, Malformed, TopicRef};

const VERSION_THROTTLED: i16 = 3;
const VERSION_LEADER_EPOCHS: i16 = 6;
const VERSION_FLEXIBLE: i16 = 8;
const VERSION_TOPIC_IDS: i16 = 10;
/// The memory for a partition while its request is handled. This is more than the size of [`Partition`], because handlers copy it.
const PARTITION_BYTES: usize = 128;

/// A request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request<'a> {
    /// The group id.
    pub group: &'a str,
    /// The generation of the group, or −1 for a consumer that assigns its partitions itself.
    pub generation: i32,
    /// The member id, or empty.
    pub member_id: &'a str,
    /// The instance id of a static member; from version 7 on.
    pub instance_id: Option<&'a str>,
    /// The retention time, if the client sets one; up to version 4.
    pub retention_ms: Option<i64>,
    /// The partitions of all topics, in the order of the request.
    pub partitions: Vec<Partition<'a>>,
    topics: Vec<Topic<'a>>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Topic<'a> {
    topic: TopicRef<'a>,
    partition_count: usize,
}

/// The offset to commit for one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Partition<'a> {
    /// The topic: a name up to version 9, an id from version 10 on.
    pub topic: TopicRef<'a>,
    /// The partition index.
    pub index: i32,
    /// The offset of the next record that the group will read.
    pub offset: i64,
    /// The leader epoch of the record before it, or −1; from version 6 on.
    pub leader_epoch: i32,
    /// The consumer's metadata.
    pub metadata: Option<&'a str>,
}

impl<'a> Request<'a> {
    /// Parses the body of a request. Like Kafka, this skips bytes after the end.
    ///
    /// # Errors
    /// The body does not match the schema of `version`, the version is not supported, or there are too many partitions.
    pub fn parse(version: i16, body: &'a [u8]) -> Result<Request<'a>, Malformed> {
        if !(2..=10).contains(&version) {
            return Err(Malformed::new("an unknown version", 0));
        }
        let mut reader = Reader::new(body, Format::new(version, VERSION_FLEXIBLE));
        let group = reader.string("the group")?;
        let generation = reader.int32("the generation")?;
        let member_id = reader.string("the member id")?;
        let instance_id = if version >= 7 { reader.nullable_string("the instance id")? } else { None };
        let retention_ms = if version <= 4 { Some(reader.int64("the retention time")?) } else { None };
        let topic_bytes_min = match version {
            ..VERSION_FLEXIBLE => 6,
            VERSION_FLEXIBLE..VERSION_TOPIC_IDS => 3,
            VERSION_TOPIC_IDS.. => 18,
        };
        let partition_bytes_min = if version >= VERSION_FLEXIBLE { 18 } else { 14 };
        let partition_count_max = decoded_bytes_max(body.len()) / PARTITION_BYTES;
        let topic_count = reader.count(topic_bytes_min, "the topics")?;
        let (mut topics, mut partitions) = (Vec::new(), Vec::new());
        for _ in 0..topic_count {
            let topic = match version {
                ..VERSION_TOPIC_IDS => TopicRef::Name(reader.string("a topic name")?),
                VERSION_TOPIC_IDS.. => TopicRef::Id(reader.topic_id("a topic id")?),
            };
            let partition_count = reader.count(partition_bytes_min, "the partitions")?;
            if topics.len() + partitions.len() + partition_count >= partition_count_max {
                return Err(reader.invalid_length("the number of partitions"));
            }
            topics.push(Topic { topic, partition_count });
            partitions.reserve(partition_count);
            for _ in 0..partition_count {
                partitions.push(Partition {
                    topic,
                    index: reader.int32("a partition index")?,
                    offset: reader.int64("an offset")?,
                    leader_epoch: if version >= VERSION_LEADER_EPOCHS { reader.int32("a leader epoch")? } else { -1 },
                    metadata: reader.nullable_string("metadata")?,
                });
                reader.skip_tagged_fields("a partition")?;
            }
            reader.skip_tagged_fields("a topic")?;
        }
        reader.skip_tagged_fields("the request")?;
        let retention_ms = retention_ms.filter(|time| *time != -1);
        Ok(Request { group, generation, member_id, instance_id, retention_ms, partitions, topics })
    }

    /// Creates the response with an outcome for each of [`partitions`](Request::partitions).
    pub fn answered(self, outcomes: Vec<Result<(), ErrorCode>>) -> Response<'a> {
        Response { throttle_ms: 0, request: self, outcomes }
    }
}

/// The response to a request.
#[derive(Clone, Debug)]
pub struct Response<'a> {
    /// How long the client is throttled; from version 3 on.
    pub throttle_ms: i32,
    request: Request<'a>,
    outcomes: Vec<Result<(), ErrorCode>>,
}

impl Response<'_> {
    /// The error codes of all partitions.
    pub fn codes(&self) -> impl Iterator<Item = i16> {
        self.outcomes.iter().map(code_of)
    }

    /// Appends the response as a whole frame.
    ///
    /// # Panics
    /// If there are fewer outcomes than partitions.
    pub fn encode(&self, out: &mut Vec<u8>, correlation_id: i32, version: i16) {
        let start = out.len();
        let mut writer = Writer::begin_frame(out, correlation_id, Format::new(version, VERSION_FLEXIBLE));
        if version >= VERSION_THROTTLED {
            writer.int32(self.throttle_ms);
        }
        writer.length(self.request.topics.len());
        let mut answers = self.request.partitions.iter().zip(&self.outcomes);
        for topic in &self.request.topics {
            writer.topic(topic.topic);
            writer.length(topic.partition_count);
            for _ in 0..topic.partition_count {
                let (partition, outcome) = answers.next().expect("every partition has an outcome");
                writer.int32(partition.index);
                writer.int16(code_of(outcome));
                writer.no_tagged_fields();
            }
            writer.no_tagged_fields();
        }
        writer.no_tagged_fields();
        end_frame(out, start, 0);
    }
}

#[cfg(test)]
mod tests;
