//! What one change costs the broker beside many others, and beside few.

use crate::broker::{Broker, Cost};
use crate::client::{Client, text, topic_name};
use crate::monitoring::register;
use crate::{Bench, Comparison, Result, check};
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::delete_acls_request::DeleteAclsFilter;
use kafka_protocol::messages::{
    ConsumerGroupHeartbeatRequest, CreateAclsRequest, DeleteAclsRequest, DeleteTopicsRequest, GroupId,
};
use std::sync::atomic::{AtomicUsize, Ordering};

const FEW: usize = 10;
const CHANGES: usize = 200;
/// Everybody may do everything, unless a resource has ACLs. So each request is checked against them.
pub const AUTHORIZER: [&str; 2] = [
    "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
    "allow.everyone.if.no.acl.found=true",
];
/// The codes of a topic, a literal name, Read, and Allow.
const ACL_CODES: [i8; 4] = [2, 3, 3, 3];

/// Makes one change with a new name.
type Change = fn(&Broker, &mut Client, &str) -> Result<()>;
/// Creates items with these names.
type Fill = fn(&Broker, Vec<String>) -> Result<()>;

pub fn beside_many(bench: &mut Bench) -> Result<()> {
    let kinds: [(&str, Fill, Change); 3] = [
        ("topics created and deleted", |broker, names| broker.connect()?.create_topics(names, 1), change_topic),
        ("ACLs created and deleted", |broker, names| create_acls(&mut broker.connect()?, &names), change_acl),
        (
            "schemas registered",
            |broker, names| names.iter().try_for_each(|name| register(broker, name)),
            |broker, _, name| register(broker, name),
        ),
    ];
    let many = bench.scaled(10_000);
    for (what, fill, change) in kinds {
        let (full, empty) = (Broker::start(bench, &AUTHORIZER)?, Broker::start(bench, &AUTHORIZER)?);
        fill(&full, (0..many).map(|number| format!("other-{number}")).collect())?;
        fill(&empty, (0..FEW).map(|number| format!("other-{number}")).collect())?;
        for (clients, who) in [(1, "one client"), (4, "four clients")] {
            let feature = format!("{CHANGES} {what} by {who}, beside {many}");
            let comparison = Comparison { feature: &feature, floor: &format!("beside {FEW}"), aim: 2.0 };
            bench.compare(&comparison, || changes(&full, clients, change), || changes(&empty, clients, change))?;
        }
    }
    Ok(())
}

/// Members with different subscriptions, each of which has a tenth of the topics.
pub fn joins(bench: &mut Bench) -> Result<()> {
    let (few, many) = (bench.scaled(100), 10 * bench.scaled(100));
    let start = |topics: usize| {
        let broker = Broker::start(bench, &[])?;
        broker.connect()?.create_topics((0..topics).map(|number| format!("t{}-{number}", number % 10)), 1)?;
        broker.connect()?.await_coordinator().map(|()| broker)
    };
    let (small, large) = (start(few)?, start(many)?);
    for (has_patterns, how) in [(false, "names"), (true, "patterns")] {
        let feature = format!("100 of the joins of {many} members with {how}, for {many} topics");
        let comparison = Comparison { feature: &feature, floor: &format!("with {few} of each"), aim: 20.0 };
        bench.compare(&comparison, || join_all(&large, many, has_patterns), || join_all(&small, few, has_patterns))?;
    }
    Ok(())
}

fn changes(broker: &Broker, clients: usize, change: Change) -> Result<Cost> {
    let work = || {
        let mut client = broker.connect()?;
        (0..CHANGES / clients).try_for_each(|_| change(broker, &mut client, &new_name()))
    };
    broker.measure_alone(|| {
        std::thread::scope(|scope| {
            let threads = Vec::from_iter((0..clients).map(|_| scope.spawn(work)));
            threads.into_iter().try_for_each(|thread| thread.join().expect("a client does not panic"))
        })
    })
}

fn new_name() -> String {
    static NEXT: AtomicUsize = AtomicUsize::new(0);
    format!("new-{}", NEXT.fetch_add(1, Ordering::Relaxed))
}

fn change_topic(_: &Broker, client: &mut Client, name: &str) -> Result<()> {
    client.create_topics([name.to_owned()], 2)?;
    let request = DeleteTopicsRequest::default().with_topic_names(vec![topic_name(name)]).with_timeout_ms(60_000);
    check("DeleteTopics", client.call(&request, 5)?.responses[0].error_code, 0)
}

pub fn create_acls(client: &mut Client, topics: &[String]) -> Result<()> {
    let [resource, pattern, operation, permission] = ACL_CODES;
    let creation = |topic: &String| {
        AclCreation::default()
            .with_resource_type(resource)
            .with_resource_name(text(topic))
            .with_resource_pattern_type(pattern)
            .with_principal(text(&format!("User:reader-of-{topic}")))
            .with_host(text("*"))
            .with_operation(operation)
            .with_permission_type(permission)
    };
    for some in topics.chunks(1000) {
        let response =
            client.call(&CreateAclsRequest::default().with_creations(some.iter().map(creation).collect()), 3)?;
        response.results.iter().try_for_each(|result| check("CreateAcls", result.error_code, 0))?;
    }
    Ok(())
}

fn change_acl(_: &Broker, client: &mut Client, topic: &str) -> Result<()> {
    create_acls(client, &[topic.to_owned()])?;
    let [resource, pattern, operation, permission] = ACL_CODES;
    let filter = DeleteAclsFilter::default()
        .with_resource_type_filter(resource)
        .with_resource_name_filter(Some(text(topic)))
        .with_pattern_type_filter(pattern)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(operation)
        .with_permission_type(permission);
    let response = client.call(&DeleteAclsRequest::default().with_filters(vec![filter]), 3)?;
    check("DeleteAcls", response.filter_results[0].matching_acls.len(), 1)
}

/// The cost of 100 joins, while a new group grows to as many members as there are topics.
fn join_all(broker: &Broker, members: usize, has_patterns: bool) -> Result<Cost> {
    let (mut client, group) = (broker.connect()?, GroupId(text(&new_name())));
    let join = |member: usize| {
        let request = ConsumerGroupHeartbeatRequest::default()
            .with_group_id(group.clone())
            .with_member_id(text(&format!("member-{member}")))
            .with_rebalance_timeout_ms(300_000)
            .with_topic_partitions(Some(Vec::new()));
        let (digit, own) = (member % 10, format!("t{}-{}", (member + 1) % 10, (member + 1) % members));
        let request = if has_patterns {
            request.with_subscribed_topic_regex(Some(text(&format!("t{digit}-.*|{own}"))))
        } else {
            let names = (digit..members).step_by(10).map(|number| format!("t{digit}-{number}")).chain([own]);
            request.with_subscribed_topic_names(Some(names.map(|name| topic_name(&name)).collect()))
        };
        check("ConsumerGroupHeartbeat", client.call(&request, 1)?.error_code, 0)
    };
    let cost = broker.measure_alone(|| (0..members).try_for_each(join))?;
    Ok(Cost { cpu: cost.cpu * 100 / u32::try_from(members)?, ..cost })
}
