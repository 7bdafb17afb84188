//! The codec of Produce (key 0), versions 3–13.
//!
//! A parsed request is a view of the frame's bytes. Each of its partitions has room for its part of the response.
//!
//! Invariants:
//! * [`Request::parse`] reads the body once and checks it to its end;
//! * records are slices of the frame and never copied;
//! * the number of partitions is limited by [`decoded_bytes_max`], like the size of other requests. Requests with records for each
//!   partition do not reach the limit below 64 MiB; one of empty partitions could otherwise take thirty times its size in memory;
//! * the response contains every partition of the request, in the same order.
//!
//! Versions:
//! * 5: log start offset
//! * 8: record errors (KIP-467)
//! * 9: flexible
//! * 10: current leader (KIP-951)
//! * 13: topic ids (KIP-516)
//!
//! Versions 4, 6, 7, 11 and 12 have the same fields as those before them. They change error codes, throttling, zstd and transactions
//! (KIP-890).

use super::codec::{Format, Reader, Writer, end_frame};
use super::guard::decoded_bytes_max;
use super::{CurrentLeader, Malformed, NodeEndpoint, TopicRef};

const VERSION_FLEXIBLE: i16 = 9;
const VERSION_TOPIC_IDS: i16 = 13;
/// The size of the partition index, which precedes the error code in the response.
const PARTITION_INDEX_BYTES: usize = 4;

/// The memory for a partition while its request is handled, without its records.
const PARTITION_HANDLED_BYTES: usize = 512;

/// From this size on, a response contains only error codes and no messages. A frame can contain millions of empty partitions, and with a
/// message for each, the response would be many times as large as the request.
const EXPLAINED_BYTES_MAX: usize = 16 << 20;

/// A request without its partitions.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Request<'a> {
    /// The transactional id of a transactional producer.
    pub transactional_id: Option<&'a str>,
    /// −1 for all in-sync replicas, 1 for the leader, 0 for no response. Other values are invalid.
    pub acks: i16,
    /// How long to wait for `acks`.
    pub timeout_ms: i32,
}

/// One partition of the request, and of the response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Partition<'a> {
    /// The topic: a name up to version 12, an id from version 13 on.
    pub topic: TopicRef<'a>,
    /// The partition index.
    pub index: i32,
    /// The records. `None` is invalid.
    pub records: Option<&'a [u8]>,
    /// The response.
    pub answer: PartitionResponse,
}

/// The response for one partition. Fields that the version lacks are not encoded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PartitionResponse {
    /// Kafka's error code.
    pub error_code: i16,
    /// The offset of the first record, or −1.
    pub base_offset: i64,
    /// The append time, or −1 if the topic uses the producer's timestamps.
    pub log_append_time_ms: i64,
    /// The log start offset, or −1; from version 5 on.
    pub log_start_offset: i64,
    /// Details of an error.
    pub explanation: Option<Box<Explanation>>,
}

/// The details of an error.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Explanation {
    /// The invalid records of a rejected batch, with their index and a message; from version 8 on.
    pub record_errors: Vec<(i32, Option<String>)>,
    /// The error message; from version 8 on.
    pub message: Option<String>,
    /// The current leader, with NOT_LEADER_OR_FOLLOWER and FENCED_LEADER_EPOCH; from version 10 on.
    pub current_leader: Option<CurrentLeader>,
}

impl PartitionResponse {
    /// The response for a batch that was not appended. Error code 0 is the initial state.
    pub const fn error(error_code: i16) -> PartitionResponse {
        PartitionResponse {
            error_code,
            base_offset: -1,
            log_append_time_ms: -1,
            log_start_offset: -1,
            explanation: None,
        }
    }

    /// Adds an error message.
    #[must_use]
    pub fn explained(mut self, message: Option<String>) -> PartitionResponse {
        if message.is_some() {
            self.explanation = Some(Box::new(Explanation { message, ..Explanation::default() }));
        }
        self
    }
}

impl<'a> Request<'a> {
    /// Parses the body of a request and appends its partitions to `partitions`. A partition that the request contains twice is appended
    /// twice. Like Kafka, this skips bytes after the end.
    ///
    /// # Errors
    /// The body does not match the schema of `version`, the version is not supported, or there are too many partitions. Some of them may
    /// have been appended.
    #[inline(always)]
    pub fn parse(version: i16, body: &'a [u8], partitions: &mut Vec<Partition<'a>>) -> Result<Request<'a>, Malformed> {
        if !(3..=13).contains(&version) {
            return Err(Malformed::new("an unknown version", 0));
        }
        let mut reader = Reader::new(body, Format::new(version, VERSION_FLEXIBLE));
        let transactional_id = reader.nullable_string("the transactional id")?;
        let acks = reader.int16("acks")?;
        let timeout_ms = reader.int32("the timeout")?;
        let topic_bytes_min = match version {
            ..VERSION_FLEXIBLE => 6,
            VERSION_FLEXIBLE..VERSION_TOPIC_IDS => 3,
            VERSION_TOPIC_IDS.. => 18,
        };
        let partition_bytes_min = if version >= VERSION_FLEXIBLE { 6 } else { 8 };
        let mut partitions_left = decoded_bytes_max(body.len()) / PARTITION_HANDLED_BYTES;
        for _ in 0..reader.count(topic_bytes_min, "the topics")? {
            let topic = match version {
                ..VERSION_TOPIC_IDS => TopicRef::Name(reader.string("a topic name")?),
                VERSION_TOPIC_IDS.. => TopicRef::Id(reader.topic_id("a topic id")?),
            };
            let count = reader.count(partition_bytes_min, "the partitions")?;
            partitions_left =
                partitions_left.checked_sub(count).ok_or_else(|| reader.invalid_length("the number of partitions"))?;
            partitions.reserve(count);
            for _ in 0..count {
                let index = reader.int32("a partition index")?;
                let records = reader.nullable_bytes("a record set")?;
                reader.skip_tagged_fields("a partition")?;
                partitions.push(Partition { topic, index, records, answer: PartitionResponse::error(0) });
            }
            reader.skip_tagged_fields("a topic")?;
        }
        reader.skip_tagged_fields("the request")?;
        Ok(Request { transactional_id, acks, timeout_ms })
    }
}

/// The response without its partitions.
#[derive(Clone, Copy, Debug)]
pub struct Head<'a> {
    /// The version of the request.
    pub version: i16,
    /// The correlation id of the request.
    pub correlation_id: i32,
    /// How long the client is throttled.
    pub throttle_ms: i32,
    /// The endpoints of the leaders that the response names; from version 10 on.
    pub node_endpoints: &'a [NodeEndpoint<'a>],
}

/// Appends the response for these partitions as a whole frame. From 16 MiB on, it leaves out record errors and error messages. Calls
/// `error_code_at` with the position of each partition's error code in `out`. The two bytes may be changed until the frame is sent.
#[inline(always)]
pub fn encode(out: &mut Vec<u8>, head: &Head<'_>, partitions: &[Partition<'_>], mut error_code_at: impl FnMut(usize)) {
    let start = out.len();
    let mut writer = Writer::begin_frame(out, head.correlation_id, Format::new(head.version, VERSION_FLEXIBLE));
    let topics = partitions.chunk_by(|a, b| a.topic == b.topic);
    writer.length(topics.clone().count());
    for partitions in topics {
        writer.topic(partitions[0].topic);
        writer.length(partitions.len());
        for partition in partitions {
            error_code_at(writer.out().len() + PARTITION_INDEX_BYTES);
            let is_explained = writer.out().len() - start <= EXPLAINED_BYTES_MAX;
            write_partition(&mut writer, head.version, partition, is_explained);
        }
        writer.no_tagged_fields();
    }
    writer.int32(head.throttle_ms);
    writer.node_endpoints(if head.version >= 10 { head.node_endpoints } else { &[] });
    end_frame(out, start, 0);
}

#[inline(always)]
fn write_partition(writer: &mut Writer<'_>, version: i16, partition: &Partition<'_>, is_explained: bool) {
    let answer = &partition.answer;
    let fixed: &mut [u8; 22] = writer.block();
    fixed[..4].copy_from_slice(&partition.index.to_be_bytes());
    fixed[4..6].copy_from_slice(&answer.error_code.to_be_bytes());
    fixed[6..14].copy_from_slice(&answer.base_offset.to_be_bytes());
    fixed[14..].copy_from_slice(&answer.log_append_time_ms.to_be_bytes());
    if version >= 5 {
        writer.int64(answer.log_start_offset);
    }
    match &answer.explanation {
        Some(explanation) => write_explanation(writer, version, explanation, is_explained),
        None => {
            if version >= 8 {
                writer.length(0);
                writer.null_string();
            }
            writer.no_tagged_fields();
        }
    }
}

#[cold]
fn write_explanation(writer: &mut Writer<'_>, version: i16, explanation: &Explanation, is_explained: bool) {
    if version >= 8 {
        let record_errors = if is_explained { &explanation.record_errors[..] } else { &[] };
        writer.length(record_errors.len());
        for (index, message) in record_errors {
            writer.int32(*index);
            writer.nullable_string(message.as_deref());
            writer.no_tagged_fields();
        }
        writer.nullable_string(explanation.message.as_deref().filter(|_| is_explained));
    }
    match explanation.current_leader {
        Some(leader) if version >= 10 => {
            writer.tagged_fields(1);
            writer.current_leader(0, leader);
        }
        _ => writer.no_tagged_fields(),
    }
}

#[cfg(test)]
mod tests;
