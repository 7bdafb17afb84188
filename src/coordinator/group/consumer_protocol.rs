//! The subscriptions and assignments of classic consumers, which the group protocol carries as bytes.
//!
//! Invariant: no input panics or allocates more than its own size.
//!
//! Source: `ConsumerProtocolSubscription.json`, `ConsumerProtocolAssignment.json`.

use super::modern::Partitions;
use crate::metadata::ClusterImage;
use crate::runtime::record_table::reader;
use crate::types::PartitionIndex;
use crate::wire::codec::{DecodeError, Format, Writer};
use bytes::Bytes;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The newest version of both messages.
const VERSION_MAX: i16 = 3;
const VERSION_OWNED: i16 = 1;
const VERSION_GENERATION: i16 = 2;
const VERSION_RACK: i16 = 3;

/// Partitions by topic name.
pub type PartitionsByName = Vec<(Arc<str>, Vec<i32>)>;

/// The subscription of a classic consumer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClassicSubscription {
    pub topics: BTreeSet<Arc<str>>,
    pub owned: PartitionsByName,
    pub rack: Option<Arc<str>>,
}

pub(super) fn read_subscription(metadata: &[u8]) -> Result<ClassicSubscription, DecodeError> {
    let mut reader = reader(metadata);
    let version = reader.int16("the version")?;
    if version < 0 {
        return Err(DecodeError::Negative("the version"));
    }
    let mut read = ClassicSubscription { topics: reader.read()?, ..ClassicSubscription::default() };
    reader.nullable_bytes("the user data")?;
    if version >= VERSION_OWNED {
        read.owned = reader.read()?;
    }
    if version >= VERSION_GENERATION {
        reader.int32("the generation")?;
    }
    if version >= VERSION_RACK {
        read.rack = reader.nullable_string("the rack")?.filter(|rack| !rack.is_empty()).map(Arc::from);
    }
    Ok(read)
}

/// Reads the partitions of an assignment, and whether the assignor has added user data.
pub(super) fn read_assignment(assignment: &[u8]) -> Result<(PartitionsByName, bool), DecodeError> {
    if assignment.is_empty() {
        return Ok((Vec::new(), false));
    }
    let mut reader = reader(assignment);
    reader.int16("the version")?;
    let partitions = reader.read()?;
    let user_data = reader.nullable_bytes("the user data")?;
    Ok((partitions, user_data.is_some_and(|data| !data.is_empty())))
}

/// The partitions of those topics that exist.
pub(super) fn partitions_by_id(named: &PartitionsByName, image: &ClusterImage) -> Partitions {
    let mut partitions = Partitions::new();
    for (name, indexes) in named.iter().filter(|(_, indexes)| !indexes.is_empty()) {
        if let Some(topic) = image.topic(name) {
            partitions.entry(topic.id).or_default().extend(indexes.iter().copied().map(PartitionIndex));
        }
    }
    partitions
}

/// Writes an assignment in the version of a client's subscription.
pub(super) fn assignment<'a>(subscription: &[u8], topics: impl ExactSizeIterator<Item = (&'a str, Vec<i32>)>) -> Bytes {
    let version = reader(subscription).int16("the version").unwrap_or(0).clamp(0, VERSION_MAX);
    let mut bytes = Vec::new();
    let mut writer = Writer::new(&mut bytes, Format::CLASSIC);
    writer.int16(version);
    writer.length(topics.len());
    for (topic, partitions) in topics {
        writer.whole_string(topic);
        writer.write(&partitions);
    }
    writer.write(&None::<Bytes>);
    bytes.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use klamm_test_kit::golden::{damage_checksum, hex};

    #[test]
    fn a_subscription_is_read_from_its_golden_bytes() {
        let bytes = hex("0003 00000001 000174 0000000109 00000001 000174 00000001 00000007 00000004 000172");
        let read = read_subscription(&bytes).unwrap();
        assert_eq!(read.topics, BTreeSet::from([Arc::from("t")]));
        assert_eq!(read.owned, [(Arc::from("t"), vec![7])]);
        assert_eq!(read.rack.as_deref(), Some("r"));
        let describe = |bytes: &[u8]| {
            format!("{:?}", read_subscription(bytes).ok().map(|read| (read.topics, read.owned, read.rack)))
        };
        assert_eq!(damage_checksum(&bytes, describe), 945_279_755);
    }

    #[test]
    fn an_assignment_has_its_golden_bytes() {
        let bytes = assignment(&[0, 9], [("t", vec![7])].into_iter());
        assert_eq!(bytes, hex("0003 00000001 000174 00000001 00000007 ffffffff"));
        assert_eq!(read_assignment(&bytes), Ok((vec![(Arc::from("t"), vec![7])], false)));
        let describe = |bytes: &[u8]| {
            let names: Vec<String> = crate::wire::assigned_partitions(bytes).iter().map(ToString::to_string).collect();
            format!("{:?} {names:?}", read_assignment(bytes).ok())
        };
        assert_eq!(damage_checksum(&bytes, describe), 2_210_187_939);
    }
}
