//! The subscriptions and assignments of classic consumers, which the group protocol carries as bytes.
//!
//! | message | fields |
//! |---|---|
//! | subscription | version (2), topics (4, then each), user data; from version 1 owned partitions: topics, each with partitions (4, then 4 each); from 2 generation (4); from 3 rack |
//! | assignment | version (2), topics, each with partitions, user data |
//!
//! Invariant: no input panics or allocates more than its own size.
//!
//! Source: `ConsumerProtocolSubscription.json`, `ConsumerProtocolAssignment.json`.

use super::fields::{Fields, MalformedRecord, length, put_text};
use bytes::{Buf, BufMut, Bytes};
use std::collections::BTreeSet;
use std::sync::Arc;

/// The newest version of both messages.
const VERSION_MAX: i16 = 3;
const VERSION_OWNED: i16 = 1;
const VERSION_GENERATION: i16 = 2;
const VERSION_RACK: i16 = 3;

/// Partitions by topic name.
pub(super) type PartitionsByName = Vec<(Arc<str>, Vec<i32>)>;

/// The subscription of a classic consumer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct ClassicSubscription {
    pub(super) topics: BTreeSet<Arc<str>>,
    pub(super) owned: PartitionsByName,
    pub(super) rack: Option<Arc<str>>,
}

pub(super) fn read_subscription(mut metadata: &[u8]) -> Result<ClassicSubscription, MalformedRecord> {
    let version = metadata.try_get_i16()?;
    if version < 0 {
        return Err(MalformedRecord("a subscription has an unknown version"));
    }
    let mut fields = Fields { bytes: metadata, is_flexible: false };
    let mut read = ClassicSubscription::default();
    for _ in 0..fields.count()? {
        read.topics.insert(fields.text()?.into());
    }
    fields.sized()?;
    if version >= VERSION_OWNED {
        read.owned = read_partitions(&mut fields)?;
    }
    if version >= VERSION_GENERATION {
        fields.bytes.try_get_i32()?;
    }
    if version >= VERSION_RACK {
        read.rack = fields.nullable_text()?.filter(|rack| !rack.is_empty()).map(Arc::from);
    }
    Ok(read)
}

fn read_partitions(fields: &mut Fields<'_>) -> Result<PartitionsByName, MalformedRecord> {
    let mut partitions = Vec::new();
    for _ in 0..fields.count()? {
        partitions.push((fields.text()?.into(), fields.numbers()?));
    }
    Ok(partitions)
}

/// Reads the partitions of an assignment, and whether the assignor has added user data.
pub(super) fn read_assignment(mut assignment: &[u8]) -> Result<(PartitionsByName, bool), MalformedRecord> {
    if assignment.is_empty() {
        return Ok((Vec::new(), false));
    }
    assignment.try_get_i16()?;
    let mut fields = Fields { bytes: assignment, is_flexible: false };
    let partitions = read_partitions(&mut fields)?;
    Ok((partitions, !fields.sized()?.is_empty()))
}

/// Writes an assignment in the version of a client's subscription.
pub(super) fn assignment<'a>(
    mut subscription: &[u8],
    topics: impl ExactSizeIterator<Item = (&'a str, Vec<i32>)>,
) -> Bytes {
    let version = subscription.try_get_i16().unwrap_or(0).clamp(0, VERSION_MAX);
    let mut bytes = version.to_be_bytes().to_vec();
    bytes.put_i32(length(topics.len()));
    for (topic, partitions) in topics {
        put_text(&mut bytes, topic);
        bytes.put_i32(length(partitions.len()));
        partitions.into_iter().for_each(|index| bytes.put_i32(index));
    }
    bytes.put_i32(-1);
    bytes.into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::golden::{damage_checksum, hex};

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
