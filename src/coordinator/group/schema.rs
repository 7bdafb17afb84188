//! The records of `__consumer_offsets`, byte by byte as Kafka writes them.
//!
//! The table has a row for each type of key. Each kind of group defines the values of its records in its own `record.rs`. Records of
//! unknown types are skipped.
//!
//! Source: `group-coordinator/src/main/resources/common/message/*.json`, `GroupCoordinatorRecordHelpers`.

use super::classic::StoredGroup;
use super::consumer::record::ConsumerGroupRecord;
use super::share::record::{ShareGroupRecord, UntaggedHash};
use super::streams::record::StreamsGroupRecord;
use crate::metadata::ClusterImage;
use crate::runtime::record_table::{Versions, record_table};
use crate::runtime::shard::LogRecord;
use crate::types::{GroupId, LeaderEpoch, Offset, PartitionIndex, TimestampMs, TopicId, TopicName};
use crate::wire::codec::{DecodeError, Field, Reader, WithTags, Writer};
use bytes::BufMut;

/// A record of `__consumer_offsets`. Without a value it is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub enum Record {
    Offset {
        group: GroupId,
        topic: TopicName,
        partition: PartitionIndex,
        committed: Option<CommittedOffset>,
    },
    /// A classic group.
    Group {
        group: GroupId,
        stored: Option<StoredGroup>,
    },
    /// A part of a consumer group.
    Consumer {
        group: GroupId,
        record: ConsumerGroupRecord,
    },
    /// A part of a share group.
    Share {
        group: GroupId,
        record: ShareGroupRecord,
    },
    /// A part of a streams group.
    Streams {
        group: GroupId,
        record: StreamsGroupRecord,
    },
}

/// A committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CommittedOffset {
    /// The offset of the next record that the group will read.
    pub offset: Offset,
    /// The leader epoch of the last record that the group has read, if the client sent it.
    pub leader_epoch: Option<LeaderEpoch>,
    /// The client's metadata.
    pub metadata: Box<str>,
    /// When it was committed.
    pub committed_at: TimestampMs,
    /// When the offset expires, if the client set a retention time (OffsetCommit up to version 4).
    pub expires_at: Option<TimestampMs>,
    /// The offset was beyond the log end when it was committed, so it is no sign of lost records. The coordinator sets this. It is stored
    /// in a tagged field that Kafka ignores.
    pub was_beyond_end: bool,
    /// The partition's leader epoch at the commit; one less on a single broker, so it can be −1. The coordinator sets this too, and
    /// stores it in the same way.
    pub committed_in: Option<LeaderEpoch>,
    /// The topic for which it was committed. Earlier versions of Klamm and of Kafka did not store it.
    pub topic_id: Option<TopicId>,
}

impl CommittedOffset {
    /// Whether it applies to the topic that has this name now.
    pub(super) fn is_current(&self, topic: &TopicName, image: &ClusterImage) -> bool {
        image.topic(topic.as_str()).is_some_and(|topic| self.topic_id.is_none_or(|id| id == topic.id))
    }

    /// Whether it belongs to the same topic as another offset with the same key.
    pub(super) fn has_topic_of(&self, other: &CommittedOffset) -> bool {
        self.topic_id.zip(other.topic_id).is_none_or(|(own, other)| own == other)
    }

    /// The same commit at the end of a log that has lost records. The epoch of the last record is not known then.
    pub(super) fn lowered_to(&self, log_end: Offset) -> CommittedOffset {
        CommittedOffset { offset: log_end, leader_epoch: None, was_beyond_end: false, ..self.clone() }
    }
}

/// The versions of offsets and of classic groups.
const VERSIONS: Versions = Versions { newest: 4, flexible_since: 4 };

record_table! {
    impl LogRecord for Record {
        1 or 0: key(group, topic, partition), value(committed, VERSIONS, written in offset_version(committed.as_ref()))
            => Record::Offset { group, topic, partition, committed };
        2: key(group), value(stored, VERSIONS, written in 3) => Record::Group { group, stored };

        3: key(group), value(value) => Record::Consumer { group, record: ConsumerGroupRecord::Group(value) };
        4: key(group), value(exists) => Record::Consumer { group, record: ConsumerGroupRecord::Topics(exists) };
        5: key(group, id), value(value) => Record::Consumer { group, record: ConsumerGroupRecord::Member(id, value) };
        6: key(group), value(value) => Record::Consumer { group, record: ConsumerGroupRecord::TargetEpoch(value) };
        7: key(group, id), value(value as WithTags)
            => Record::Consumer { group, record: ConsumerGroupRecord::Target(id, value) };
        8: key(group, id), value(value) => Record::Consumer { group, record: ConsumerGroupRecord::Current(id, value) };
        16: key(group, expression), value(value)
            => Record::Consumer { group, record: ConsumerGroupRecord::Expression(expression, value) };

        10: key(group, id), value(value) => Record::Share { group, record: ShareGroupRecord::Member(id, value) };
        11: key(group), value(value as UntaggedHash) => Record::Share { group, record: ShareGroupRecord::Group(value) };
        12: key(group), value(value) => Record::Share { group, record: ShareGroupRecord::TargetEpoch(value) };
        13: key(group, id), value(value as WithTags)
            => Record::Share { group, record: ShareGroupRecord::Target(id, value) };
        14: key(group, id), value(value) => Record::Share { group, record: ShareGroupRecord::Current(id, value) };
        15: key(group), value(value) => Record::Share { group, record: ShareGroupRecord::States(value) };

        17: key(group), value(value) => Record::Streams { group, record: StreamsGroupRecord::Group(value) };
        19: key(group, id), value(value) => Record::Streams { group, record: StreamsGroupRecord::Member(id, value) };
        20: key(group), value(value) => Record::Streams { group, record: StreamsGroupRecord::TargetEpoch(value) };
        21: key(group, id), value(value as WithTags)
            => Record::Streams { group, record: StreamsGroupRecord::Target(id, value) };
        22: key(group, id), value(value) => Record::Streams { group, record: StreamsGroupRecord::Current(id, value) };
        23: key(group), value(value) => Record::Streams { group, record: StreamsGroupRecord::Topology(value) };
    }
}

/// The only version of an offset that has an expiry time. It has no tagged fields, so the topic id follows its last field, where Kafka
/// stops reading.
const VERSION_EXPIRY: i16 = 1;
const VERSION_LEADER_EPOCH: i16 = 3;
const TOPIC_ID_TAG: u32 = 0;
const BEYOND_END_TAG: u32 = 10_000;
const COMMITTED_IN_TAG: u32 = 10_001;
// Release bc0de13f wrote the tag 10,002, so no other field may have it.

impl Field for CommittedOffset {
    fn read(reader: &mut Reader<'_>) -> Result<CommittedOffset, DecodeError> {
        let version = reader.version();
        let topic_id = |reader: &mut Reader<'_>| reader.topic_id("an offset").ok().filter(|id| *id != TopicId::NONE);
        let mut committed = CommittedOffset {
            offset: reader.read()?,
            leader_epoch: if version >= VERSION_LEADER_EPOCH { reader.read()? } else { None },
            metadata: reader.read()?,
            committed_at: reader.read()?,
            expires_at: if version == VERSION_EXPIRY { reader.read()? } else { None },
            topic_id: if version == VERSION_EXPIRY { topic_id(reader) } else { None },
            was_beyond_end: false,
            committed_in: None,
        };
        if committed.topic_id.is_some() {
            let epoch = reader.read().ok().map(LeaderEpoch);
            committed.was_beyond_end = reader.read().unwrap_or(false);
            committed.committed_in = epoch.filter(|epoch| *epoch != LeaderEpoch::NONE || !committed.was_beyond_end);
        }
        // As other values, an offset is valid without tagged fields.
        let count = reader.tagged_field_count("an offset").unwrap_or(0);
        for (tag, mut content) in (0..count).map_while(|_| reader.tagged_field("an offset").ok()) {
            if tag == TOPIC_ID_TAG {
                committed.topic_id = topic_id(&mut content);
            }
            if tag == COMMITTED_IN_TAG {
                committed.committed_in = Some(LeaderEpoch(content.read()?));
            }
            committed.was_beyond_end |= tag == BEYOND_END_TAG;
        }
        Ok(committed)
    }

    fn write(&self, writer: &mut Writer<'_, impl BufMut>) {
        writer.write(&self.offset);
        if writer.version() >= VERSION_LEADER_EPOCH {
            writer.write(&self.leader_epoch);
        }
        writer.write(&self.metadata);
        writer.write(&self.committed_at);
        if writer.version() == VERSION_EXPIRY {
            writer.write(&self.expires_at);
            // This version has no tagged fields, but Kafka ignores what follows it.
            if let Some(id) = &self.topic_id {
                writer.write(id);
                if self.committed_in.is_some() || self.was_beyond_end {
                    writer.write(&self.committed_in);
                    writer.write(&self.was_beyond_end);
                }
            }
            return;
        }
        writer.tagged_fields(
            u32::from(self.topic_id.is_some())
                + u32::from(self.was_beyond_end)
                + u32::from(self.committed_in.is_some()),
        );
        if let Some(id) = self.topic_id {
            writer.raw_tagged_field(TOPIC_ID_TAG, id.0.as_bytes());
        }
        if self.was_beyond_end {
            writer.raw_tagged_field(BEYOND_END_TAG, &[]);
        }
        if let Some(epoch) = self.committed_in {
            writer.raw_tagged_field(COMMITTED_IN_TAG, &epoch.0.to_be_bytes());
        }
    }
}

impl Record {
    /// Wraps the records of a consumer group.
    pub(super) fn for_consumer_group(
        id: &GroupId,
        records: impl IntoIterator<Item = ConsumerGroupRecord>,
    ) -> Vec<Record> {
        records.into_iter().map(|record| Record::Consumer { group: id.clone(), record }).collect()
    }

    /// Wraps the records of a share group.
    pub(super) fn for_share_group(id: &GroupId, records: impl IntoIterator<Item = ShareGroupRecord>) -> Vec<Record> {
        records.into_iter().map(|record| Record::Share { group: id.clone(), record }).collect()
    }

    /// Wraps the records of a streams group.
    pub(super) fn for_streams_group(
        id: &GroupId,
        records: impl IntoIterator<Item = StreamsGroupRecord>,
    ) -> Vec<Record> {
        records.into_iter().map(|record| Record::Streams { group: id.clone(), record }).collect()
    }
}

/// Only version 1 has an expiry time, and only version 4 has tagged fields.
fn offset_version(committed: Option<&CommittedOffset>) -> i16 {
    match committed {
        Some(committed) if committed.expires_at.is_some() => VERSION_EXPIRY,
        Some(committed) if committed.was_beyond_end || committed.topic_id.is_some() => 4,
        Some(_) | None => 3,
    }
}

#[cfg(test)]
mod tests;
