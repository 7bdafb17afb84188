//! Decodes the subscription and the assignment of a member of a classic consumer group.
//!
//! Invariant: no allocation follows an announced count. The bytes come from other members, and the guard does not look into them.
//!
//! Source: `ConsumerProtocolAssignment`. Its later versions add fields only at the end.

use super::codec::{DecodeError, Dialect, Format, Reader};
use crate::types::{PartitionIndex, TopicName, TopicPartition};
use bytes::Buf;

/// The partitions in an assignment. Empty if the group is not one of consumers.
pub fn assigned_partitions(assignment: &[u8]) -> Vec<TopicPartition> {
    read(assignment).unwrap_or_default()
}

/// The topics of a consumer's subscription. All versions begin with the version, the number of topics, and their names, each after its
/// length (`ConsumerProtocolSubscription.json`). `None` if it is malformed.
pub fn subscription_topics(mut metadata: &[u8]) -> Option<Vec<String>> {
    metadata.try_get_i16().ok().filter(|version| *version >= 0)?;
    let mut topics = Vec::new();
    for _ in 0..metadata.try_get_i32().ok()? {
        let length = usize::try_from(metadata.try_get_i16().ok()?).ok()?;
        let (name, rest) = metadata.split_at_checked(length)?;
        topics.push(String::from_utf8(name.to_vec()).ok()?);
        metadata = rest;
    }
    Some(topics)
}

fn read(assignment: &[u8]) -> Result<Vec<TopicPartition>, DecodeError> {
    let mut reader = Reader::with_dialect(assignment, Format::CLASSIC, Dialect::Coordinator);
    reader.int16("the version")?;
    let mut partitions = Vec::new();
    for (topic, indexes) in reader.read::<Vec<(TopicName, Vec<PartitionIndex>)>>()? {
        partitions.extend(indexes.into_iter().map(|partition| TopicPartition { topic: topic.clone(), partition }));
    }
    Ok(partitions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_assignment_is_read_and_anything_else_is_none() {
        let mut written = vec![0, 1, 0, 0, 0, 1, 0, 2, b'a', b'b', 0, 0, 0, 2, 0, 0, 0, 0, 0, 0, 0, 7];
        written.extend([0xff; 4]);
        let names: Vec<String> = assigned_partitions(&written).iter().map(ToString::to_string).collect();
        assert_eq!(names, ["ab-0", "ab-7"]);
        (0..written.len() - 4).for_each(|length| assert_eq!(assigned_partitions(&written[..length]), [], "{length}"));
        assert_eq!(assigned_partitions(&[0x7f; 99]), []);
    }
}
