use super::*;
use crate::group::schema::Record;
use crate::group::streams::tests::tasks;
use crate::runtime::golden::Golden;
use crate::runtime::shard::LogRecord;
use std::time::Duration;

fn in_group(record: StreamsGroupRecord) -> Record {
    Record::Streams { group: "g".into(), record }
}

fn pair() -> BTreeMap<Arc<str>, Arc<str>> {
    [("k".into(), "v".into())].into()
}

/// The values are those that `MessageUtil.toVersionPrefixedBytes` of Kafka 4.4 returns.
#[test]
fn records_have_the_same_bytes_as_in_kafka() {
    let mut golden = Golden::new(Record::read);
    let id = || MemberId::from("m");
    let group = StreamsGroupMetadata {
        epoch: MemberEpoch(5),
        topics_hash: 7,
        ready_topology_epoch: 0,
        assignment_configs: pair(),
        stored_description_epoch: 3,
        ..StreamsGroupMetadata::default()
    };
    let value = "000000000005000000000000000703000400000000010602026b027600020400000003";
    golden.assert_written(in_group(StreamsGroupRecord::Group(Some(group))), "0011000167", value);

    let member = MemberMetadata {
        instance: Some("i".into()),
        rack: None,
        client_id: "c".into(),
        client_host: "/h".into(),
        rebalance_timeout: Duration::from_millis(7),
        topology_epoch: 2,
        process: "p".into(),
        endpoint: Some(UserEndpoint { host: "e".into(), port: 65_000 }),
        tags: pair(),
    };
    let value = "00000269000263032f6800000007000000020270010265fde80002026b02760000";
    golden.assert_written(in_group(StreamsGroupRecord::Member(id(), Some(member.into()))), "001300016700016d", value);

    let assigned = tasks("0_0 0_3", "1_2");
    let target = || in_group(StreamsGroupRecord::Target(id(), Some(assigned.clone().into())));
    let key = "001500016700016d";
    golden.assert_written(target(), key, "0000020230030000000000000003000202310200000002000100");
    let with_warm_up_task = "0000020230030000000000000003000102023102000000020000";
    golden.assert_read(target(), key, with_warm_up_task);

    let revoking = tasks("1_2", "");
    let since = assigned.active.iter().chain(&revoking.active).cloned().zip([2, 5, 3].map(MemberEpoch)).collect();
    let (epoch, previous) = (MemberEpoch(5), MemberEpoch(4));
    let current = CurrentAssignment { epoch, previous, state: MemberState::Revoking, assigned, revoking, since };
    let value = "00000000000500000004020202300300000000000000030100090300000002000000050202310200000002000102023102000000020100\
                 050200000003010100";
    golden.assert_written(in_group(StreamsGroupRecord::Current(id(), Some(current))), "001600016700016d", value);

    let subtopology = Subtopology {
        id: "0".into(),
        sources: vec!["a".into()],
        source_expressions: Vec::new(),
        changelogs: vec![InternalTopic { name: "c".into(), partitions: 0, replication_factor: -1, configs: pair() }],
        repartition_sinks: vec!["s".into()],
        repartition_sources: vec![InternalTopic { name: "r".into(), partitions: 4, ..InternalTopic::default() }],
        copartition_groups: vec![CopartitionGroup {
            sources: vec![0],
            repartition_sources: vec![0],
            ..Default::default()
        }],
    };
    let topology = Topology { epoch: 2, subtopologies: vec![subtopology] };
    let value =
        "0000000000020202300202610102026300000000ffff02026b0276000002027302027200000004000001000202000001020000000000";
    golden.assert_written(in_group(StreamsGroupRecord::Topology(Some(topology.into()))), "0017000167", value);
    golden.assert_written(in_group(StreamsGroupRecord::TargetEpoch(None)), "0014000167", "");
}
