//! The codec of Fetch (key 1), versions 4–18.
//!
//! A request becomes a struct. The response is written in parts between record sets, which need not be in memory.
//!
//! Invariants:
//! * a parsed [`Request`] takes at most about ten times the size of its body, whatever counts the body claims, and has at most 131,072
//!   partitions;
//! * topics without partitions are dropped, as in Kafka's maps;
//! * records in a response are never null, only empty. librdkafka and others treat null as a broken response;
//! * the tagged fields after a record set (from version 12 on) are written by the next call.
//!
//! Versions:
//! * 5: log start offset
//! * 7: sessions (KIP-227)
//! * 9: leader epoch (KIP-320)
//! * 11: rack (KIP-392)
//! * 12: flexible, diverging epoch (KIP-595)
//! * 13: topic ids (KIP-516)
//! * 15: replica state (KIP-903)
//! * 16: node endpoints (KIP-951)
//! * 17: directory id of the follower (KIP-853)
//! * 18: high watermark of the follower (KIP-1166)
//!
//! Versions 6, 8, 10 and 14 have the same fields as those before them. They change error codes, throttling, zstd and tiered storage.
//!
//! Missing: the snapshot id of the response (tag 2), which only replicas of a Raft log use.

use super::codec::{Format, Reader, Writer, end_frame};
use super::extensions::{INTERNAL_READ_TAG, LEASE_TAG};
use super::{CurrentLeader, Malformed, NodeEndpoint, TopicRef};
use crate::types::TopicId;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

const VERSION_FLEXIBLE: i16 = 12;
const VERSION_TOPIC_IDS: i16 = 13;

/// The limit for the partitions of a request. Each takes half a kilobyte while the request is handled: 64 MiB in total, the limit for
/// other decoded requests.
const PARTITIONS_MAX: usize = 131_072;

/// A request. Fields that the version lacks have Kafka's defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Request {
    /// The version of the request and of its response.
    pub version: i16,
    /// The id of a follower, or −1 for a consumer.
    pub replica_id: i32,
    /// The broker epoch of a follower, or −1; from version 15 on.
    pub replica_epoch: i64,
    /// The cluster id that a Raft voter expects; from version 12 on.
    pub cluster_id: Option<Box<str>>,
    /// How long to wait for [`Request::min_bytes`].
    pub max_wait_ms: i32,
    /// The minimum size of the response.
    pub min_bytes: i32,
    /// The maximum size of the response. A single batch may exceed it.
    pub max_bytes: i32,
    /// 0 for `read_uncommitted`, 1 for `read_committed`.
    pub isolation_level: i8,
    /// The fetch session, or 0; from version 7 on.
    pub session_id: i32,
    /// The epoch of the session, −1 for no session, 0 for a new one; from version 7 on.
    pub session_epoch: i32,
    /// The partitions to fetch. Within a session, only new and changed ones.
    pub topics: Vec<Topic>,
    /// The partitions to remove from the session; from version 7 on.
    pub forgotten_topics: Vec<ForgottenTopic>,
    /// The rack of a consumer, or empty; from version 11 on.
    pub rack_id: Box<str>,
    /// Whether the request has the field [`INTERNAL_READ_TAG`]; from version 12 on.
    pub is_internal: bool,
    /// The field [`LEASE_TAG`]; from version 12 on.
    pub lease: Option<Box<[u8]>>,
}

/// A topic, by name or id.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicKey {
    /// The name, up to version 12; it may be invalid. Shared, because a session has it in the key of every partition: a name of 32 KiB
    /// with a hundred thousand partitions must not take gigabytes.
    Name(Arc<str>),
    /// The id, from version 13 on.
    Id(TopicId),
}

impl Hash for TopicKey {
    /// Hashes only as many bytes as the longest valid name has: this runs for every partition of a request.
    fn hash<H: Hasher>(&self, state: &mut H) {
        const NAME_BYTES_MAX: usize = 249;
        match self {
            TopicKey::Name(name) => name.as_bytes()[..name.len().min(NAME_BYTES_MAX)].hash(state),
            TopicKey::Id(id) => id.hash(state),
        }
    }
}

impl TopicKey {
    /// Borrows the name or id.
    pub fn as_ref(&self) -> TopicRef<'_> {
        match self {
            TopicKey::Name(name) => TopicRef::Name(name),
            TopicKey::Id(id) => TopicRef::Id(*id),
        }
    }
}

/// The partitions of one topic; at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Topic {
    /// The topic.
    pub topic: TopicKey,
    /// The partitions.
    pub partitions: Vec<Partition>,
}

/// The partitions of one topic that are removed from the session; at least one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForgottenTopic {
    /// The topic.
    pub topic: TopicKey,
    /// The partition indexes.
    pub partitions: Vec<i32>,
}

/// One partition of the request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Partition {
    /// The partition index.
    pub index: i32,
    /// The leader epoch in the client's metadata, or −1; from version 9 on.
    pub current_leader_epoch: i32,
    /// The offset from which to read.
    pub fetch_offset: i64,
    /// The leader epoch of the last record that the client has fetched, or −1; from version 12 on.
    pub last_fetched_epoch: i32,
    /// The follower's log start offset, or −1; from version 5 on.
    pub log_start_offset: i64,
    /// The maximum size of the records. A single batch may exceed it.
    pub max_bytes: i32,
    /// The directory id of the follower's replica, or nil; from version 17 on.
    pub replica_directory_id: uuid::Uuid,
    /// The follower's high watermark, −1 if it has none, `i64::MAX` if the request does not contain it; from version 18 on.
    pub high_watermark: i64,
}

impl Request {
    /// Parses the body of a request. Like Kafka, this skips bytes after the end.
    ///
    /// # Errors
    /// The body does not match the schema of `version`, or the version is not supported.
    pub fn parse(version: i16, body: &[u8]) -> Result<Request, Malformed> {
        if !(4..=18).contains(&version) {
            return Err(Malformed::new("an unknown version", 0));
        }
        let reader = &mut Reader::new(body, Format::new(version, VERSION_FLEXIBLE));
        let mut request = Request {
            version,
            replica_id: if version < 15 { reader.int32("the replica id")? } else { -1 },
            replica_epoch: -1,
            cluster_id: None,
            max_wait_ms: reader.int32("the maximum wait")?,
            min_bytes: reader.int32("the minimum of bytes")?,
            max_bytes: reader.int32("the maximum of bytes")?,
            isolation_level: reader.int8("the isolation level")?,
            session_id: if version >= 7 { reader.int32("the session id")? } else { 0 },
            session_epoch: if version >= 7 { reader.int32("the session epoch")? } else { -1 },
            topics: parse_topics(reader, version)?,
            forgotten_topics: if version >= 7 { parse_forgotten(reader, version)? } else { Vec::new() },
            rack_id: if version >= 11 { reader.string("the rack")?.into() } else { "".into() },
            is_internal: false,
            lease: None,
        };
        reader.tagged_fields("the request", |tag, field| {
            match tag {
                0 => request.cluster_id = field.nullable_string("the cluster id")?.map(Into::into),
                1 if version >= 15 => {
                    request.replica_id = field.int32("the replica id")?;
                    request.replica_epoch = field.int64("the replica epoch")?;
                    field.skip_tagged_fields("the replica state")?;
                }
                _ => {
                    request.is_internal |= tag == INTERNAL_READ_TAG.unsigned_abs();
                    if tag == LEASE_TAG.unsigned_abs() {
                        request.lease = Some(field.rest().into());
                    }
                    field.skip_rest();
                }
            }
            Ok(())
        })?;
        Ok(request)
    }
}

/// The smallest size of a topic, against which counts are checked. Decoded topics are larger, so vectors of them are not preallocated.
fn topic_bytes_min(version: i16) -> usize {
    match version {
        ..VERSION_FLEXIBLE => 6,
        VERSION_FLEXIBLE..VERSION_TOPIC_IDS => 3,
        VERSION_TOPIC_IDS.. => 18,
    }
}

fn parse_topic(reader: &mut Reader<'_>, version: i16) -> Result<TopicKey, Malformed> {
    Ok(if version >= VERSION_TOPIC_IDS {
        TopicKey::Id(reader.topic_id("a topic id")?)
    } else {
        TopicKey::Name(reader.string("a topic name")?.into())
    })
}

fn parse_topics(reader: &mut Reader<'_>, version: i16) -> Result<Vec<Topic>, Malformed> {
    let partition_bytes_min = match version {
        ..5 => 16,
        5..9 => 24,
        9..VERSION_FLEXIBLE => 28,
        VERSION_FLEXIBLE.. => 33,
    };
    let (mut topics, mut left) = (Vec::new(), PARTITIONS_MAX);
    for _ in 0..reader.count(topic_bytes_min(version), "the topics")? {
        let topic = parse_topic(reader, version)?;
        let count = reader.count(partition_bytes_min, "the partitions")?;
        left = left.checked_sub(count).ok_or_else(|| reader.invalid_length("the number of partitions"))?;
        let mut partitions = Vec::with_capacity(count);
        for _ in 0..count {
            partitions.push(parse_partition(reader, version)?);
        }
        reader.skip_tagged_fields("a topic")?;
        if !partitions.is_empty() {
            topics.push(Topic { topic, partitions });
        }
    }
    Ok(topics)
}

fn parse_partition(reader: &mut Reader<'_>, version: i16) -> Result<Partition, Malformed> {
    let mut partition = Partition {
        index: reader.int32("a partition index")?,
        current_leader_epoch: if version >= 9 { reader.int32("a leader epoch")? } else { -1 },
        fetch_offset: reader.int64("a fetch offset")?,
        last_fetched_epoch: if version >= 12 { reader.int32("a last fetched epoch")? } else { -1 },
        log_start_offset: if version >= 5 { reader.int64("a log start offset")? } else { -1 },
        max_bytes: reader.int32("a partition's maximum of bytes")?,
        replica_directory_id: uuid::Uuid::nil(),
        high_watermark: i64::MAX,
    };
    reader.tagged_fields("a partition", |tag, field| {
        match tag {
            0 if version >= 17 => partition.replica_directory_id = field.topic_id("a directory id")?.0,
            1 if version >= 18 => partition.high_watermark = field.int64("a high watermark")?,
            _ => field.skip_rest(),
        }
        Ok(())
    })?;
    Ok(partition)
}

fn parse_forgotten(reader: &mut Reader<'_>, version: i16) -> Result<Vec<ForgottenTopic>, Malformed> {
    let (mut topics, mut left) = (Vec::new(), PARTITIONS_MAX);
    for _ in 0..reader.count(topic_bytes_min(version), "the forgotten topics")? {
        let topic = parse_topic(reader, version)?;
        let count = reader.count(4, "the forgotten partitions")?;
        left = left.checked_sub(count).ok_or_else(|| reader.invalid_length("the number of forgotten partitions"))?;
        let mut partitions = Vec::with_capacity(count);
        for _ in 0..count {
            partitions.push(reader.int32("a forgotten partition")?);
        }
        reader.skip_tagged_fields("a forgotten topic")?;
        if !partitions.is_empty() {
            topics.push(ForgottenTopic { topic, partitions });
        }
    }
    Ok(topics)
}

/// The response without its topics.
#[derive(Clone, Copy, Debug)]
pub struct Head {
    /// The correlation id of the request.
    pub correlation_id: i32,
    /// The version of the request.
    pub version: i16,
    /// How long the client is throttled.
    pub throttle_ms: i32,
    /// The error code of the whole response; from version 7 on.
    pub error_code: i16,
    /// The fetch session, or 0; from version 7 on.
    pub session_id: i32,
    /// The number of topics that follow.
    pub topic_count: usize,
}

/// The response for one partition. Fields that the version lacks are not encoded.
#[derive(Clone, Copy, Debug)]
pub struct PartitionResponse<'a> {
    /// The partition index.
    pub index: i32,
    /// Kafka's error code.
    pub error_code: i16,
    /// The high watermark, or −1.
    pub high_watermark: i64,
    /// The last stable offset, or −1.
    pub last_stable_offset: i64,
    /// The log start offset, or −1; from version 5 on.
    pub log_start_offset: i64,
    /// The epoch and end offset at which the client's log diverges from this one; from version 12 on.
    pub diverging_epoch: Option<(i32, i64)>,
    /// The current leader; from version 12 on.
    pub current_leader: Option<CurrentLeader>,
    /// The producer id and first offset of aborted transactions among the records. As in Kafka, `None` for `read_uncommitted`.
    pub aborted_transactions: Option<&'a [(i64, i64)]>,
    /// The follower from which the consumer should read, or −1; from version 11 on.
    pub preferred_read_replica: i32,
}

impl PartitionResponse<'_> {
    /// The response for a partition that could not be read.
    pub fn error(index: i32, error_code: i16) -> PartitionResponse<'static> {
        PartitionResponse {
            index,
            error_code,
            high_watermark: -1,
            last_stable_offset: -1,
            log_start_offset: -1,
            diverging_epoch: None,
            current_leader: None,
            aborted_transactions: None,
            preferred_read_replica: -1,
        }
    }
}

/// Writes a response without its records. After each [`ResponseWriter::partition`], the caller either appends the records to
/// [`ResponseWriter::out`], or notes the current end of that buffer and sends them there from a file.
#[derive(Debug)]
pub struct ResponseWriter<'a> {
    writer: Writer<'a>,
    version: i16,
    start: usize,
    topics_left: usize,
    topic_open: bool,
    partitions_left: usize,
    /// The tagged fields of the last partition, which follow its records.
    trailer: Option<Trailer>,
}

#[derive(Clone, Copy, Debug)]
struct Trailer {
    diverging_epoch: Option<(i32, i64)>,
    current_leader: Option<CurrentLeader>,
}

impl<'a> ResponseWriter<'a> {
    /// Begins a frame at the end of `out`.
    pub fn new(out: &'a mut Vec<u8>, head: &Head) -> ResponseWriter<'a> {
        let start = out.len();
        let mut writer = Writer::begin_frame(out, head.correlation_id, Format::new(head.version, VERSION_FLEXIBLE));
        writer.int32(head.throttle_ms);
        if head.version >= 7 {
            writer.int16(head.error_code);
            writer.int32(head.session_id);
        }
        writer.length(head.topic_count);
        ResponseWriter {
            writer,
            version: head.version,
            start,
            topics_left: head.topic_count,
            topic_open: false,
            partitions_left: 0,
            trailer: None,
        }
    }

    /// Begins a topic: a name up to version 12, an id from version 13 on.
    ///
    /// # Panics
    /// If the previous topic lacks partitions, or all topics were written.
    pub fn topic(&mut self, topic: TopicRef<'_>, partition_count: usize) {
        self.end_topic();
        self.topics_left = self.topics_left.checked_sub(1).expect("no more topics than announced are written");
        debug_assert_eq!(matches!(topic, TopicRef::Id(_)), self.version >= VERSION_TOPIC_IDS);
        self.writer.topic(topic);
        self.writer.length(partition_count);
        self.topic_open = true;
        self.partitions_left = partition_count;
    }

    /// Writes the response for a partition up to its records, which have `records_bytes`.
    ///
    /// # Panics
    /// If all partitions of the topic were written.
    pub fn partition(&mut self, answer: &PartitionResponse<'_>, records_bytes: usize) {
        self.end_partition();
        self.partitions_left =
            self.partitions_left.checked_sub(1).expect("no more partitions than announced are written");
        let writer = &mut self.writer;
        writer.int32(answer.index);
        writer.int16(answer.error_code);
        writer.int64(answer.high_watermark);
        writer.int64(answer.last_stable_offset);
        if self.version >= 5 {
            writer.int64(answer.log_start_offset);
        }
        writer.nullable_length(answer.aborted_transactions.map(<[_]>::len));
        for (producer_id, first_offset) in answer.aborted_transactions.unwrap_or_default() {
            writer.int64(*producer_id);
            writer.int64(*first_offset);
            writer.no_tagged_fields();
        }
        if self.version >= 11 {
            writer.int32(answer.preferred_read_replica);
        }
        writer.length(records_bytes);
        let PartitionResponse { diverging_epoch, current_leader, .. } = *answer;
        self.trailer = Some(Trailer { diverging_epoch, current_leader });
    }

    /// The buffer. Records may be appended after [`ResponseWriter::partition`].
    pub fn out(&mut self) -> &mut Vec<u8> {
        self.writer.out()
    }

    /// Ends the frame. `outside_bytes` of its records are not in the buffer. `node_endpoints` are the endpoints of the leaders that the
    /// response names; from version 16 on.
    ///
    /// # Panics
    /// If topics or partitions are missing, or the frame has 2 GiB or more. The caller limits responses to less.
    pub fn finish(mut self, outside_bytes: usize, node_endpoints: &[NodeEndpoint<'_>]) {
        self.end_topic();
        assert_eq!(self.topics_left, 0, "all announced topics are written");
        self.writer.node_endpoints(if self.version >= 16 { node_endpoints } else { &[] });
        end_frame(self.writer.out(), self.start, outside_bytes);
    }

    fn end_topic(&mut self) {
        self.end_partition();
        assert_eq!(self.partitions_left, 0, "all announced partitions are written");
        if std::mem::take(&mut self.topic_open) {
            self.writer.no_tagged_fields();
        }
    }

    fn end_partition(&mut self) {
        let Some(trailer) = self.trailer.take() else {
            return;
        };
        if self.version < VERSION_FLEXIBLE {
            return;
        }
        let count = u32::from(trailer.diverging_epoch.is_some()) + u32::from(trailer.current_leader.is_some());
        self.writer.tagged_fields(count);
        if let Some((epoch, end_offset)) = trailer.diverging_epoch {
            self.writer.unsigned_varint(0);
            self.writer.unsigned_varint(13);
            self.writer.int32(epoch);
            self.writer.int64(end_offset);
            self.writer.no_tagged_fields();
        }
        if let Some(leader) = trailer.current_leader {
            self.writer.current_leader(1, leader);
        }
    }
}

#[cfg(test)]
mod tests;
