//! The commands that monitoring runs against production. Each floor is the fewest requests for the same data, without any output.

use crate::broker::{Broker, count_lines};
use crate::client::{Client, EARLIEST, LATEST, text, topic_name};
use crate::{Bench, Comparison, Result, check, records};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::offset_fetch_request::OffsetFetchRequestGroup;
use kafka_protocol::messages::{
    DescribeGroupsRequest, GroupId, ListGroupsRequest, MetadataRequest, OffsetCommitRequest, OffsetFetchRequest,
};

const PARTITIONS: i32 = 12;
const AIM: f64 = 3.0;

/// Groups that are behind at different offsets of one topic, and that also read an empty one.
pub fn lag(bench: &mut Bench) -> Result<()> {
    let (groups, topics, records) = (bench.scaled(2000), bench.scaled(5000), bench.scaled(500_000));
    let broker = Broker::start(bench, &[])?;
    let mut client = broker.connect()?;
    client.create_topics(["orders".into()], PARTITIONS)?;
    client.create_topics((0..topics).map(|number| format!("empty-{number}")), 1)?;
    records::write_orders(&broker, records)?;
    broker.run(&["produce", "orders", "-J", "records.jsonl"])?;
    client.await_coordinator()?;
    for group in 0..groups {
        commit(&mut client, group, (group * records / groups / PARTITIONS as usize / 2) as i64, group % topics)?;
    }
    for (arguments, form) in [(&["lag"][..], "lag"), (&["lag", "--seconds"], "lag --seconds")] {
        let feature = format!("`{form}`, {groups} groups");
        let run = || broker.run(arguments).and_then(|(cost, lines)| check(form, lines, 1 + groups).map(|()| cost));
        let comparison = Comparison { feature: &feature, floor: "the requests alone", aim: AIM };
        bench.compare(&comparison, run, || broker.measure(|| read_lag(&mut client, groups)))?;
    }
    Ok(())
}

pub fn lists(bench: &mut Bench) -> Result<()> {
    let (subjects, topics) = (bench.scaled(20_000), bench.scaled(10_000));
    let broker = Broker::start(bench, &[])?;
    (0..subjects).try_for_each(|number| register(&broker, &format!("subject-{number}")))?;
    let feature = format!("`schema list`, {subjects} subjects");
    let run = || {
        let (cost, lines) = broker.run(&["schema", "list", "--registry", &broker.registry])?;
        check("schema list", lines, 1 + subjects).map(|()| cost)
    };
    let get = || {
        let all: Vec<serde_json::Value> =
            serde_json::from_slice(&broker.get(&format!("{}/schemas", broker.registry))?)?;
        check("GET /schemas", all.len(), subjects)
    };
    bench.compare(&Comparison { feature: &feature, floor: "`GET /schemas`", aim: AIM }, run, || broker.measure(get))?;

    let mut client = broker.connect()?;
    client.create_topics((0..topics).map(|number| format!("old-{number}")), 1)?;
    let feature = format!("`topic delete --regex --dry-run`, {topics} topics");
    let run = || {
        let cost = broker.run(&["topic", "delete", "--regex", "old-.*", "--dry-run"])?.0;
        let lines = count_lines(&std::fs::read(broker.file("errors"))?);
        check("topic delete names all topics", lines > topics, true).map(|()| cost)
    };
    let mut count_records = || {
        let all = client.call(&MetadataRequest::default().with_topics(None), 12)?.topics;
        let records = client.sum_of_offsets(&all, LATEST)? - client.sum_of_offsets(&all, EARLIEST)?;
        check("the registry's topic has the only records", records >= subjects as i64, true)
    };
    let comparison = Comparison { feature: &feature, floor: "the requests alone", aim: AIM };
    bench.compare(&comparison, run, || broker.measure(&mut count_records))
}

/// Registers a schema that no other subject has.
pub fn register(broker: &Broker, subject: &str) -> Result<()> {
    let fields =
        serde_json::json!([{"name": "id", "type": "long"}, {"name": "note", "type": "string", "default": subject}]);
    broker.register(subject, "AVRO", &format!(r#"{{"type": "record", "name": "Order", "fields": {fields}}}"#))
}

fn commit(client: &mut Client, group: usize, offset: i64, empty_topic: usize) -> Result<()> {
    let topic = |name: &str, partitions: i32, offset: i64| {
        let partition =
            |index| OffsetCommitRequestPartition::default().with_partition_index(index).with_committed_offset(offset);
        OffsetCommitRequestTopic::default()
            .with_name(topic_name(name))
            .with_partitions((0..partitions).map(partition).collect())
    };
    let request = OffsetCommitRequest::default()
        .with_group_id(GroupId(text(&format!("group-{group}"))))
        .with_generation_id_or_member_epoch(-1)
        .with_topics(vec![topic("orders", PARTITIONS, offset), topic(&format!("empty-{empty_topic}"), 1, 0)]);
    check("OffsetCommit", client.call(&request, 8)?.topics[0].partitions[0].error_code, 0)
}

/// The members, the commits, and the ends of the topics that have commits.
fn read_lag(client: &mut Client, count: usize) -> Result<()> {
    let ids =
        Vec::from_iter(client.call(&ListGroupsRequest::default(), 5)?.groups.into_iter().map(|group| group.group_id));
    check(
        "DescribeGroups",
        client.call(&DescribeGroupsRequest::default().with_groups(ids.clone()), 5)?.groups.len(),
        count,
    )?;
    let groups = ids.into_iter().map(|id| OffsetFetchRequestGroup::default().with_group_id(id).with_topics(None));
    let commits = client.call(&OffsetFetchRequest::default().with_groups(groups.collect()), 8)?.groups;
    let names =
        std::collections::BTreeSet::from_iter(commits.iter().flat_map(|group| &group.topics).map(|topic| &topic.name));
    let names = names.into_iter().map(|name| MetadataRequestTopic::default().with_name(Some(name.clone())));
    let topics = client.call(&MetadataRequest::default().with_topics(Some(names.collect())), 12)?.topics;
    check("the topics have records", client.sum_of_offsets(&topics, LATEST)? > 0, true)
}
