use super::*;
use crate::group::schema::Record;
use crate::runtime::golden::Golden;
use crate::runtime::shard::LogRecord;
use uuid::Uuid;

const TOPIC: TopicId = TopicId(Uuid::from_u64_pair(1, 2));

fn in_group(record: ConsumerGroupRecord) -> Record {
    Record::Consumer { group: "g".into(), record }
}

fn names(names: &[&str]) -> BTreeSet<Arc<str>> {
    names.iter().map(|name| Arc::from(*name)).collect()
}

fn assigned(partitions: &[(i32, i32)]) -> Assigned {
    let since = partitions.iter().map(|(index, epoch)| (PartitionIndex(*index), MemberEpoch(*epoch)));
    Assigned::from([(TOPIC, since.collect())])
}

fn subscription() -> Subscription {
    Subscription {
        instance: Some("i".into()),
        rack: None,
        client_id: "c".into(),
        client_host: "/h".into(),
        subscribed: SubscribedTopics { topics: Arc::new(names(&["a", "b"])), expression: None },
        rebalance_timeout: Duration::from_millis(7),
        assignor: Some("range".into()),
        classic: None,
    }
}

fn classic() -> Subscription {
    let protocol = Protocol { name: "range".into(), metadata: Bytes::from_static(&[1, 2]) };
    let classic = ClassicMember { session_timeout: Duration::from_millis(3), protocols: vec![protocol] };
    let subscribed = SubscribedTopics { topics: Arc::new(names(&["a"])), expression: Some("x.*".into()) };
    Subscription { instance: None, subscribed, assignor: None, classic: Some(classic), ..subscription() }
}

/// Bytes that `MessageUtil.toVersionPrefixedBytes` of Kafka 4.3 returns for the same values.
#[test]
fn values_have_the_same_bytes_as_in_kafka() {
    let epoch = MemberEpoch(5);
    let member = MemberId::from("m");
    let target = Partitions::from([(TOPIC, [PartitionIndex(0), PartitionIndex(3)].into())]);
    let current = CurrentAssignment {
        epoch,
        previous: MemberEpoch(4),
        state: MemberState::Revoking,
        assigned: assigned(&[(0, 4), (3, 5)]),
        revoking: assigned(&[(1, 4)]),
    };
    let resolved = ResolvedExpression { topics: names(&["a"]), version: 6, at: TimestampMs(7) };
    let cases = [
        (
            ConsumerGroupRecord::Group(Some(GroupMetadata { epoch, topics_hash: 9 })),
            "0000000000050100080000000000000009",
        ),
        (ConsumerGroupRecord::Group(Some(GroupMetadata { epoch, topics_hash: 0 })), "00000000000500"),
        (
            ConsumerGroupRecord::Member(member.clone(), Some(Arc::new(subscription()))),
            "00000269000263032f68030261026200000000070672616e676500",
        ),
        (
            ConsumerGroupRecord::Member(member.clone(), Some(Arc::new(classic()))),
            "000000000263032f6802026104782e2a00000007000100110100000003020672616e67650301020000",
        ),
        (
            ConsumerGroupRecord::TargetEpoch(Some(TargetMetadata { epoch, made_at: TimestampMs(8) })),
            "0000000000050100080000000000000008",
        ),
        (
            ConsumerGroupRecord::Target(member.clone(), Some(Arc::new(target))),
            "000002000000000000000100000000000000020300000000000000030000",
        ),
        (
            ConsumerGroupRecord::Current(member, Some(current)),
            "0000000000050000000401020000000000000001000000000000000203000000000000000301000903000000040000000502000000000000000100000000000000020200000001010005020000000400",
        ),
        (ConsumerGroupRecord::Expression("x.*".into(), Some(resolved)), "00000202610000000000000006000000000000000700"),
    ];
    let keys = [
        "0003 000167",
        "0003 000167",
        "0005 000167 00016d",
        "0005 000167 00016d",
        "0006 000167",
        "0007 000167 00016d",
        "0008 000167 00016d",
        "0010 000167 0003782e2a",
    ];
    let mut golden = Golden::new(Record::read);
    for ((record, expected), key) in cases.into_iter().zip(keys) {
        let record = in_group(record);
        golden.assert_written(record.clone(), key, expected);
        let value = record.value().unwrap();
        let read = |value| Record::read(&record.key(), value);
        assert!(matches!(read(None), Ok(Some(Record::Consumer { record, .. })) if record.is_tombstone()));
        for length in 0..value.len() {
            assert!(read(Some(&value[..length])).is_err(), "{length} bytes of {record:?}");
        }
    }
    golden.assert_written(in_group(ConsumerGroupRecord::Topics(true)), "0004 000167", "0000 01 00");
    golden.assert_written(in_group(ConsumerGroupRecord::Topics(false)), "0004 000167", "");
    assert_eq!(golden.checksum, 264_886_227);
}

#[test]
fn values_of_older_versions_are_read() {
    let key = |name: &[u8]| [&[0, 8, 0, 1, b'g', 0, 1], name].concat();
    // Kafka 4.1 does not store the epochs in which partitions were assigned.
    let value = "000000000005000000040002000000000000000100000000000000020200000001000100";
    let bytes: Vec<u8> =
        (0..value.len()).step_by(2).map(|at| u8::from_str_radix(&value[at..at + 2], 16).unwrap()).collect();
    let Ok(Some(Record::Consumer { record: ConsumerGroupRecord::Current(_, Some(current)), .. })) =
        Record::read(&key(b"m"), Some(&bytes))
    else {
        panic!("it is read")
    };
    assert_eq!((current.assigned, current.revoking), (assigned(&[(1, 5)]), Assigned::new()));
    assert_eq!(Record::read(&[0, 4, 0, 1, b'g'], Some(&[0, 0])), Ok(Some(in_group(ConsumerGroupRecord::Topics(true)))));
}

/// Kafka 4.4 writes an empty expression, and a tagged field that says there is no classic member.
#[test]
fn an_empty_expression_written_by_kafka_means_none() {
    let value = b"\0\0\0\0\x02c\x03/h\x03\x02a\x02b\x01\0\0\0\x07\0\x01\0\x01\0";
    let key = in_group(ConsumerGroupRecord::Member("m".into(), None)).key();
    let read = Record::read(&key, Some(value));
    let expected = Subscription { instance: None, assignor: None, ..subscription() };
    assert_eq!(read, Ok(Some(in_group(ConsumerGroupRecord::Member("m".into(), Some(Arc::new(expected)))))));
}
