use super::*;
use crate::group::classic::StoredMember;
use crate::group::modern::{GroupMetadata, TargetMetadata};
use crate::group::share::record::{PartitionStates, ShareAssignment, ShareSubscription};
use crate::runtime::golden::Golden;
use crate::types::{Generation, MemberEpoch, TopicId};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

fn committed(expires_at: Option<TimestampMs>) -> CommittedOffset {
    let leader_epoch = expires_at.is_none().then_some(LeaderEpoch(2));
    CommittedOffset {
        offset: Offset(7),
        leader_epoch,
        metadata: "m".into(),
        committed_at: TimestampMs(9),
        expires_at,
        was_beyond_end: false,
        committed_in: None,
        topic_id: None,
    }
}

fn with_id(committed: CommittedOffset) -> CommittedOffset {
    CommittedOffset { topic_id: Some(TopicId(uuid::Uuid::from_bytes([5; 16]))), ..committed }
}

fn offset_record(committed: Option<CommittedOffset>) -> Record {
    let topic = TopicName::new("topic").unwrap();
    Record::Offset { group: "group".into(), topic, partition: PartitionIndex(3), committed }
}

#[test]
fn records_survive_a_round_trip() {
    let member = |instance: Option<&str>| StoredMember {
        id: "m".into(),
        instance_id: instance.map(Arc::from),
        client_id: "c".into(),
        client_host: "/127.0.0.1".into(),
        rebalance_timeout: Duration::from_secs(60),
        session_timeout: Duration::from_secs(10),
        subscription: Bytes::from_static(b"wants"),
        assignment: Bytes::from_static(b"gets"),
    };
    let stored = StoredGroup {
        protocol_type: Some("consumer".into()),
        generation: Generation(4),
        protocol: Some("range".into()),
        leader: Some("m".into()),
        state_since: TimestampMs(11),
        members: vec![member(None), member(Some("one"))],
    };
    let group = |stored| Record::Group { group: "group".into(), stored };
    for record in [
        offset_record(Some(committed(None))),
        offset_record(Some(committed(Some(TimestampMs(99))))),
        offset_record(Some(with_id(committed(Some(TimestampMs(99)))))),
        offset_record(Some(CommittedOffset { was_beyond_end: true, ..with_id(committed(None)) })),
        offset_record(Some(CommittedOffset { committed_in: Some(LeaderEpoch(6)), ..with_id(committed(None)) })),
        offset_record(Some(CommittedOffset { committed_in: Some(LeaderEpoch(-1)), ..with_id(committed(None)) })),
        offset_record(Some(CommittedOffset {
            committed_in: Some(LeaderEpoch(-1)),
            ..with_id(committed(Some(TimestampMs(99))))
        })),
        offset_record(Some(CommittedOffset {
            committed_in: Some(LeaderEpoch(6)),
            ..with_id(committed(Some(TimestampMs(99))))
        })),
        offset_record(Some(CommittedOffset { was_beyond_end: true, ..with_id(committed(Some(TimestampMs(99)))) })),
        offset_record(None),
        group(Some(stored)),
        group(None),
    ] {
        assert_eq!(Record::read(&record.key(), record.value().as_deref()), Ok(Some(record)));
    }
}

#[test]
fn all_known_versions_of_values_are_read() {
    let key = offset_record(None).key();
    let read = |value: &[u8]| match Record::read(&key, Some(value)) {
        Ok(Some(Record::Offset { committed, .. })) => committed.unwrap(),
        other => panic!("{other:?}"),
    };
    let fixed = [&7i64.to_be_bytes()[..], &[0, 1, b'm'], &9i64.to_be_bytes()].concat();
    let plain = CommittedOffset { leader_epoch: None, ..committed(None) };
    assert_eq!(read(&[&[0, 0], &fixed[..]].concat()), plain);
    assert_eq!(read(&[&[0, 2], &fixed[..]].concat()), plain);
    // A flexible version with a topic id in a tagged field.
    let flexible =
        [&[0, 4], &7i64.to_be_bytes()[..], &2i32.to_be_bytes(), &[2, b'm'], &9i64.to_be_bytes(), &[1, 0, 16], &[5; 16]];
    assert_eq!(read(&flexible.concat()), with_id(committed(None)));
    assert_eq!(offset_record(Some(with_id(committed(None)))).value(), Some(flexible.concat()));
    assert!(Record::read(&key, Some(&[0, 5])).is_err());
}

#[test]
fn an_offset_beyond_the_log_end_has_an_empty_tagged_field() {
    let committed = Some(CommittedOffset { was_beyond_end: true, ..committed(None) });
    let topic = TopicName::new("t").unwrap();
    let record = Record::Offset { group: "g".into(), topic, partition: PartitionIndex(0), committed };
    let value = record.value().unwrap();
    assert!(value.starts_with(&[0, 4]) && value.ends_with(&[1, 0x90, 0x4e, 0]), "{value:?}");
    assert_eq!(Record::read(&record.key(), Some(&value)), Ok(Some(record)));
}

#[test]
fn records_of_unknown_group_types_are_skipped() {
    assert_eq!(Record::read(&[0, 9, 0, 1, b'g'], Some(&[0, 0, 1])), Ok(None));
}

#[test]
fn truncated_records_are_refused() {
    for record in [offset_record(Some(committed(None))), Record::Group { group: "g".into(), stored: None }] {
        let key = record.key();
        let value = record.value().unwrap_or_default();
        for length in 0..key.len() {
            assert!(Record::read(&key[..length], None).is_err());
        }
        for length in 0..value.len() {
            assert!(Record::read(&key, Some(&value[..length])).is_err());
        }
    }
}

#[test]
fn offsets_have_their_golden_bytes() {
    let mut golden = Golden::new(Record::read);
    let key = "0001 000567726f7570 0005746f706963 00000003";
    let record = |committed| offset_record(Some(committed));
    let without_epoch = CommittedOffset { leader_epoch: None, ..committed(None) };
    golden.assert_written(offset_record(None), key, "");
    golden.assert_written(record(committed(None)), key, "0003 0000000000000007 00000002 00016d 0000000000000009");
    golden.assert_written(record(without_epoch.clone()), key, "0003 0000000000000007 ffffffff 00016d 0000000000000009");
    let expiring = record(committed(Some(TimestampMs(99))));
    golden.assert_written(expiring, key, "0001 0000000000000007 00016d 0000000000000009 0000000000000063");
    golden.assert_read(offset_record(None), "0000 000567726f7570 0005746f706963 00000003", "");
    golden.assert_read(record(without_epoch), key, "0001 0000000000000007 00016d 0000000000000009 ffffffffffffffff");
    golden.assert_read(record(committed(None)), key, "0004 0000000000000007 00000002 026d 0000000000000009 00");
    assert_eq!(golden.checksum, 356_793_969);
}

#[test]
fn classic_groups_have_their_golden_bytes() {
    let mut golden = Golden::new(Record::read);
    let key = "0002 000167";
    let record = |stored| Record::Group { group: "g".into(), stored: Some(stored) };
    let member = StoredMember {
        id: "m".into(),
        instance_id: Some("i".into()),
        client_id: "c".into(),
        client_host: "h".into(),
        rebalance_timeout: Duration::from_millis(6),
        session_timeout: Duration::from_millis(5),
        subscription: Bytes::from_static(&[1]),
        assignment: Bytes::from_static(&[2]),
    };
    let group = StoredGroup {
        protocol_type: Some("t".into()),
        generation: Generation(4),
        protocol: Some("p".into()),
        leader: Some("m".into()),
        state_since: TimestampMs(11),
        members: vec![member.clone()],
    };
    let head = "000174 00000004 000170 00016d";
    let value = format!(
        "0003 {head} 000000000000000b 00000001 00016d 000169 000163 000168 00000006 00000005 0000000101 0000000102"
    );
    golden.assert_written(record(group.clone()), key, &value);
    let empty = StoredGroup { protocol_type: None, protocol: None, leader: None, members: Vec::new(), ..group.clone() };
    golden.assert_written(record(empty), key, "0003 0000 00000004 ffff ffff 000000000000000b 00000000");
    golden.assert_written(Record::Group { group: "g".into(), stored: None }, key, "");

    let value =
        "0004 0274 00000004 0270 026d 000000000000000b 02 026d 0269 0263 0268 00000006 00000005 0201 0202 01070109 00";
    golden.assert_read(record(group.clone()), key, value);
    let member = StoredMember { instance_id: None, rebalance_timeout: member.session_timeout, ..member };
    let oldest = StoredGroup { state_since: TimestampMs::NONE, members: vec![member], ..group };
    golden.assert_read(
        record(oldest),
        key,
        &format!("0000 {head} 00000001 00016d 000163 000168 00000005 0000000101 0000000102"),
    );
    assert_eq!(golden.checksum, 4_134_435_323);
}

#[test]
fn share_groups_have_their_golden_bytes() {
    let mut golden = Golden::new(Record::read);
    let mut assert_written = |record, key: &str, value: &str| {
        golden.assert_written(Record::Share { group: "g".into(), record }, key, value);
    };
    let epoch = MemberEpoch(5);
    let topic = TopicId(uuid::Uuid::from_u128(7));
    let id = "00000000000000000000000000000007";
    let indexes = BTreeSet::from([PartitionIndex(0), PartitionIndex(3)]);
    let partitions = Arc::new(BTreeMap::from([(topic, indexes.clone())]));

    let topics = ["a".into(), "b".into()].into();
    let subscription = ShareSubscription {
        rack: Some("r".into()),
        client_id: "c".into(),
        client_host: "h".into(),
        topics,
        older_topics: None,
    };
    let with_older_topics = ShareSubscription { older_topics: Some([topic].into()), ..subscription.clone() };
    let member = ShareGroupRecord::Member("m".into(), Some(Arc::new(with_older_topics)));
    assert_written(member, "000a 000167 00016d", &format!("0000 0272 0263 0268 03 0261 0262 01 904e 10 {id}"));
    let member = ShareGroupRecord::Member("m".into(), Some(Arc::new(subscription)));
    assert_written(member, "000a 000167 00016d", "0000 0272 0263 0268 03 0261 0262 00");
    assert_written(ShareGroupRecord::Member("m".into(), None), "000a 000167 00016d", "");
    let group = ShareGroupRecord::Group(Some(GroupMetadata { epoch, topics_hash: 9 }));
    assert_written(group, "000b 000167", "0000 00000005 0000000000000009 00");
    let target_epoch = ShareGroupRecord::TargetEpoch(Some(TargetMetadata { epoch, made_at: TimestampMs(8) }));
    assert_written(target_epoch, "000c 000167", "0000 00000005 01 00 08 0000000000000008");
    let target_epoch = ShareGroupRecord::TargetEpoch(Some(TargetMetadata { epoch, made_at: TimestampMs(0) }));
    assert_written(target_epoch, "000c 000167", "0000 00000005 00");
    let target = ShareGroupRecord::Target("m".into(), Some(partitions.clone()));
    assert_written(target, "000d 000167 00016d", &format!("0000 02 {id} 03 00000000 00000003 00 00"));
    let current =
        ShareGroupRecord::Current("m".into(), Some(ShareAssignment { epoch, previous: MemberEpoch(4), partitions }));
    assert_written(
        current,
        "000e 000167 00016d",
        &format!("0000 00000005 00000004 00 02 {id} 03 00000000 00000003 00 00"),
    );
    let states = PartitionStates {
        initializing: [(topic, ("a".into(), BTreeSet::new()))].into(),
        initialized: [(topic, ("b".into(), indexes))].into(),
        deleting: [(topic, "c".into())].into(),
    };
    let value = format!("0000 02 {id} 0261 01 00 02 {id} 0262 03 00000000 00000003 00 02 {id} 0263 00 00");
    assert_written(ShareGroupRecord::States(Some(states)), "000f 000167", &value);
    assert_eq!(golden.checksum, 2_530_223_147);
}
