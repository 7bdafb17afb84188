//! The commands and pages that show a cluster: a small one and a large one, three nodes, and a distant broker.

use crate::broker::{Broker, Site};
use crate::changes::{AUTHORIZER, create_acls};
use crate::client::{Client, text, topic_name};
use crate::floors::Data::{self, *};
use crate::floors::{self, WIDE};
use crate::{Bench, Comparison, Result, check};
use kafka_protocol::messages::alter_client_quotas_request::{EntityData, EntryData, OpData};
use kafka_protocol::messages::offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic};
use kafka_protocol::messages::{AlterClientQuotasRequest, GroupId, OffsetCommitRequest};
use std::time::Duration;

const AIM: f64 = 3.0;
const LAG: &[Data] = &[AllGroups, Members, Commits, AllTopics, Offsets];
const OF_GROUP: &[Data] = &[WideGroup, Members, Commits, WideTopic, Offsets];

/// Each with the data that it prints.
const COMMANDS: [(&str, &[Data]); 18] = [
    ("topic list", &[AllTopics, Offsets]),
    ("topic describe wide", &[WideTopic, Offsets, Settings]),
    ("topic trim wide --before end --dry-run", &[WideTopic, Offsets]),
    ("config show topic wide", &[Brokers, Settings]),
    ("group list", &[Brokers, AllGroups]),
    ("group describe wide", OF_GROUP),
    ("group export wide", &[Brokers, WideGroup, Commits]),
    ("group seek wide --to end --dry-run", OF_GROUP),
    ("lag", LAG),
    ("acl list", &[Brokers, Acls]),
    ("quota list", &[Brokers, Quotas]),
    ("user list", &[Brokers, Users]),
    ("txn list", &[Brokers, Transactions]),
    ("txn hanging", &[AllTopics, Producers, Transactions]),
    ("cluster nodes", &[AllTopics]),
    ("cluster health", &[AllTopics, Sizes, AllGroups, Members, Commits, Offsets]),
    ("cluster capacity", &[AllTopics, Sizes]),
    ("cluster rebalance --dry-run", &[AllTopics, Sizes]),
];

const PAGES: [(&str, &[Data]); 9] = [
    ("/", &[AllTopics, Sizes, AllGroups, Members, Commits, Offsets]),
    ("/topics", &[AllTopics, Sizes, Offsets]),
    ("/topics/wide", &[WideTopic, Sizes, Offsets, AllGroups, Commits]),
    ("/groups", LAG),
    ("/group?id=wide", OF_GROUP),
    ("/acls", &[Acls]),
    ("/quotas", &[Quotas]),
    ("/cluster", &[AllTopics, Sizes]),
    ("/capacity", &[AllTopics, Sizes]),
];

pub fn on_one_node(bench: &mut Bench) -> Result<()> {
    measure(bench, Site::OneNode, bench.scaled(10), "")?;
    measure(bench, Site::OneNode, bench.scaled(2000), "")
}

pub fn on_three_nodes(bench: &mut Bench) -> Result<()> {
    measure(bench, Site::ThreeNodes, bench.scaled(1000), " on three nodes")
}

pub fn from_afar(bench: &mut Bench) -> Result<()> {
    measure(bench, Site::Distant, bench.scaled(1000), ", time from 20 ms away")
}

/// The cluster has `count` topics, groups, ACLs and quotas, and a topic with a quarter as many partitions.
fn measure(bench: &mut Bench, site: Site, count: usize, place: &str) -> Result<()> {
    let broker = Broker::start_at(bench, site, &AUTHORIZER)?;
    fill(&broker, count)?;
    let time: fn(&crate::Cost) -> Duration = if site == Site::Distant { |cost| cost.elapsed } else { |cost| cost.cpu };
    for (command, data) in COMMANDS {
        let (arguments, feature) = (Vec::from_iter(command.split(' ')), format!("`{command}`, {count} of each{place}"));
        let floor = || broker.measure(|| broker.command(&["--version"]).and_then(|()| floors::read(&broker, data)));
        let comparison = Comparison { feature: &feature, floor: "a start and the requests", aim: AIM };
        bench
            .compare_by(time, &comparison, || Ok(broker.run(&arguments)?.0), floor)
            .map_err(|error| format!("{command}: {error}"))?;
    }
    // A page is one request from any distance.
    for (path, data) in PAGES.into_iter().filter(|_| site != Site::Distant) {
        let (url, feature) =
            (format!("{}{path}", broker.console), format!("the page `{path}`, {count} of each{place}"));
        let page = || broker.measure(|| check("the page is JSON", broker.get(&url)?.first(), Some(&b'{')));
        let floor = || broker.measure(|| floors::read(&broker, data));
        bench.compare(&Comparison { feature: &feature, floor: "the requests alone", aim: AIM }, page, floor)?;
    }
    Ok(())
}

fn fill(broker: &Broker, count: usize) -> Result<()> {
    let (mut clients, names) =
        (broker.connect_to_all()?, Vec::from_iter((0..count).map(|number| format!("item-{number}"))));
    let partitions = i32::try_from(count.div_ceil(4))?;
    clients[0].create_topics(names.clone(), 1)?;
    clients[0].create_topics([WIDE.to_owned()], partitions)?;
    clients[0].await_coordinator()?;
    create_acls(&mut clients[0], &Vec::from_iter(names.iter().map(|name| format!("other-{name}"))))?;
    let quota = |name: &String| {
        let entity = EntityData::default().with_entity_type(text("user")).with_entity_name(Some(text(name)));
        EntryData::default()
            .with_entity(vec![entity])
            .with_ops(vec![OpData::default().with_key(text("producer_byte_rate")).with_value(1e6)])
    };
    let altered =
        clients[0].call(&AlterClientQuotasRequest::default().with_entries(names.iter().map(quota).collect()), 1)?;
    altered.entries.iter().try_for_each(|entry| check("AlterClientQuotas", entry.error_code, 0))?;
    let mut groups = Vec::from_iter(names.iter().map(|name| (name.as_str(), 1)).chain([(WIDE, partitions)]));
    // Each node takes those that it coordinates, as soon as it has loaded them.
    for _ in 0..100 {
        for client in &mut clients {
            groups = commit(client, groups)?;
        }
        if groups.is_empty() {
            return Ok(());
        }
        std::thread::sleep(Duration::from_millis(100));
    }
    Err("no coordinator takes the commits".into())
}

/// Each group commits in the topic of its name, with so many partitions. Returns those that have failed.
fn commit<'a>(client: &mut Client, groups: Vec<(&'a str, i32)>) -> Result<Vec<(&'a str, i32)>> {
    let request = |(name, partitions): &(&str, i32)| {
        let partitions =
            (0..*partitions).map(|index| OffsetCommitRequestPartition::default().with_partition_index(index));
        let topic =
            OffsetCommitRequestTopic::default().with_name(topic_name(name)).with_partitions(partitions.collect());
        OffsetCommitRequest::default()
            .with_group_id(GroupId(text(name)))
            .with_generation_id_or_member_epoch(-1)
            .with_topics(vec![topic])
    };
    let responses = client.call_all(&Vec::from_iter(groups.iter().map(request)), 8)?;
    let failed =
        groups.into_iter().zip(responses).filter(|(_, response)| response.topics[0].partitions[0].error_code != 0);
    Ok(failed.map(|(group, _)| group).collect())
}
