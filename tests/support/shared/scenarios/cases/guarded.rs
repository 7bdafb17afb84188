//! Responses of brokers with an authorizer to clients with limited permissions.
//!
//! The steps of each run come from an address that only this run uses, and its ACLs are for this address. Clients from 127.0.0.1
//! are super users. The names of topics, groups and transactional ids say what the ACLs allow.

use kafka_protocol::messages::add_partitions_to_txn_request::{AddPartitionsToTxnTopic, AddPartitionsToTxnTransaction};
use kafka_protocol::messages::alter_configs_request as full;
use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_partitions_request::CreatePartitionsTopic;
use kafka_protocol::messages::create_topics_request::CreatableTopic;
use kafka_protocol::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use kafka_protocol::messages::delete_topics_request::DeleteTopicState;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_producers_request;
use kafka_protocol::messages::describe_topic_partitions_request::TopicRequest;
use kafka_protocol::messages::incremental_alter_configs_request as incremental;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::offset_delete_request::{OffsetDeleteRequestPartition, OffsetDeleteRequestTopic};
use kafka_protocol::messages::offset_for_leader_epoch_request::{OffsetForLeaderPartition, OffsetForLeaderTopic};
use kafka_protocol::messages::*;
use kafka_protocol::messages::{
    DeleteGroupsRequest, DescribeLogDirsRequest, OffsetCommitRequest, OffsetFetchRequest, TxnOffsetCommitRequest,
    WriteTxnMarkersRequest,
    offset_commit_request::{OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    offset_fetch_request::{OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics},
    txn_offset_commit_request::{TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic},
    write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic},
};
use kafka_protocol::protocol::Request;
use std::fmt::Debug;

use crate::scenarios::scenario::Run;
use crate::support::acls::{ALL, ALLOW, CLUSTER, DENY, DESCRIBE, Grant, LITERAL, PREFIXED, operation};
use crate::support::batch::{Batch, TRANSACTIONAL};
use crate::support::requests::{Topic, fetch_request, init_producer_request, produce_request, text};
use crate::support::transactions::init;

/// 14 November 2023.
const TIME: i64 = 1_700_000_000_000;
/// Existing resources and the permissions for them: none, describe only, all, and all except the denied ones.
pub const EXISTING: [&str; 4] = ["hidden", "seen", "open", "barred"];
/// Resources that do not exist, with the same permissions.
const MISSING: [&str; 3] = ["hidden-missing", "seen-missing", "open-missing"];
/// The operations that are denied for "barred". Everything is allowed otherwise, which leaves describe.
const DENIED: [i8; 7] = [
    operation::READ,
    operation::WRITE,
    operation::CREATE,
    operation::DELETE,
    operation::ALTER,
    operation::DESCRIBE_CONFIGS,
    operation::ALTER_CONFIGS,
];

/// Creates the topics of a run, and ACLs for all resources with their names.
pub fn create_topics_and_acls(run: &mut Run) -> Vec<Topic> {
    let mut topics: Vec<Topic> = EXISTING.iter().map(|name| run.topic(name, 1, &[("retention.ms", "-1")])).collect();
    topics.extend(MISSING.iter().map(|name| run.missing(name)));
    let mut grants = Vec::new();
    for kind in [2, 3, 5] {
        let mut grant = |name: &str, pattern, operation, permission| {
            grants.push(Grant { kind, name: run.name(name).to_string(), pattern, operation, permission });
        };
        grant("seen", PREFIXED, DESCRIBE, ALLOW);
        grant("open", PREFIXED, ALL, ALLOW);
        grant("barred", LITERAL, ALL, ALLOW);
        DENIED.iter().for_each(|operation| grant("barred", LITERAL, *operation, DENY));
    }
    run.grant(&grants);
    topics
}

/// Sends a request without a permission for the cluster, and again with it. The request must change nothing.
pub fn on_cluster<R: Request>(run: &mut Run, operation: i8, request: &R)
where
    R::Response: Debug + Clone,
{
    on_cluster_sorted(run, operation, request, |_| {});
}

/// Like [`on_cluster`], for responses without a defined order.
fn on_cluster_sorted<R: Request>(run: &mut Run, operation: i8, request: &R, sort: fn(&mut R::Response))
where
    R::Response: Debug + Clone,
{
    run.step_of("without a permission", request, sort);
    run.grant(&[Grant { kind: CLUSTER, name: "kafka-cluster".into(), pattern: LITERAL, operation, permission: ALLOW }]);
    run.step_of("with it", request, sort);
}

fn batch() -> Batch {
    Batch::at(&["a"], TIME)
}

pub fn produce(run: &mut Run) {
    for topic in create_topics_and_acls(run) {
        let step = run.short(&topic.name);
        run.step(&step, &produce_request(run.version(), &topic, &[(0, batch().build())]));
    }
    let topic = run.created("open");
    for id in ["hidden", "seen"] {
        let batch = batch().with_attributes(TRANSACTIONAL).by(1, 0, 0).build();
        let request = produce_request(run.version(), &topic, &[(0, batch)]);
        let id = TransactionalId(run.name(id).0);
        run.step(
            &format!("by a transactional id that is {}", run.short(&id)),
            &request.with_transactional_id(Some(id)),
        );
    }
}

pub fn fetch(run: &mut Run) {
    for topic in create_topics_and_acls(run) {
        let step = run.short(&topic.name);
        run.step(&step, &fetch_request(run.version(), &topic, &[(0, 0)]));
    }
}

pub fn list_offsets(run: &mut Run) {
    let topics = create_topics_and_acls(run).into_iter().map(|topic| {
        let partition = ListOffsetsPartition::default().with_partition_index(0).with_timestamp(-1);
        ListOffsetsTopic::default().with_name(topic.name).with_partitions(vec![partition])
    });
    let topics: Vec<_> = topics.collect();
    let request = ListOffsetsRequest::default().with_replica_id(BrokerId(-1)).with_topics(topics);
    run.step_of("all", &request, |response| response.topics.sort_by(|one, next| one.name.cmp(&next.name)));
}

pub fn metadata(run: &mut Run) {
    let topics = create_topics_and_acls(run);
    let version = run.version();
    let named = |topic: &Topic| MetadataRequestTopic::default().with_name(Some(topic.name.clone()));
    let of = |topics: Vec<MetadataRequestTopic>| {
        let request = MetadataRequest::default().with_topics(Some(topics)).with_allow_auto_topic_creation(version < 4);
        if version >= 8 { request.with_include_topic_authorized_operations(true) } else { request }
    };
    // Before version 4, each Metadata request creates missing topics.
    let count = if version < 4 { EXISTING.len() } else { topics.len() };
    run.step("by name", &of(topics[..count].iter().map(named).collect()));
    if version >= 12 {
        let by_id = |topic: &Topic| MetadataRequestTopic::default().with_name(None).with_topic_id(topic.id);
        run.step_of("by id", &of(topics.iter().map(by_id).collect()), |response| {
            response.topics.sort_by_key(|found| topics.iter().position(|topic| topic.id == found.topic_id));
        });
    }
    let all = if version == 0 { Some(vec![]) } else { None };
    let ours = run.name("").to_string();
    run.step_of("all topics", &of(vec![]).with_topics(all), |response| {
        response.topics.retain(|topic| topic.name.as_ref().is_some_and(|name| name.starts_with(&ours)));
    });
    if version >= 4 {
        let missing = [&topics[4], &topics[5]];
        let creating = of(missing.map(named).into()).with_allow_auto_topic_creation(true);
        run.step("to be created", &creating);
    }
    if (8..=10).contains(&version) {
        on_cluster(run, DESCRIBE, &of(vec![]).with_include_cluster_authorized_operations(true));
    }
}

pub fn describe_topic_partitions(run: &mut Run) {
    let topics =
        create_topics_and_acls(run).into_iter().map(|topic| TopicRequest::default().with_name(topic.name)).collect();
    let request = DescribeTopicPartitionsRequest::default().with_topics(topics).with_response_partition_limit(2000);
    run.step_of("all", &request, |response| response.topics.sort_by(|one, next| one.name.cmp(&next.name)));
}

pub fn create_topics(run: &mut Run) {
    create_topics_and_acls(run);
    let topic = |run: &Run, name: &str| {
        CreatableTopic::default().with_name(run.name(name)).with_num_partitions(1).with_replication_factor(1)
    };
    let of = |topics: Vec<CreatableTopic>| CreateTopicsRequest::default().with_topics(topics).with_timeout_ms(15000);
    let short = |response: &mut CreateTopicsResponse| {
        let configs = response.topics.iter_mut().filter_map(|topic| topic.configs.as_mut());
        configs.for_each(|configs| configs.retain(|config| config.name.as_str() == "retention.ms"));
    };
    let names = ["hidden", "seen", "open", "barred", "hidden-missing", "seen-missing", "open-missing"];
    run.step_of("all", &of(names.map(|name| topic(run, name)).into()), short);
    run.grant(&[Grant {
        kind: CLUSTER,
        name: "kafka-cluster".into(),
        pattern: LITERAL,
        operation: operation::CREATE,
        permission: ALLOW,
    }]);
    run.step_of("with a permission for the cluster", &of(vec![topic(run, "hidden"), topic(run, "hidden-new")]), short);
}

pub fn delete_topics(run: &mut Run) {
    let topics = create_topics_and_acls(run);
    let request = DeleteTopicsRequest::default().with_timeout_ms(15000);
    if run.version() < 6 {
        let names = topics.into_iter().map(|topic| topic.name).collect();
        run.step("by name", &request.with_topic_names(names));
        return;
    }
    let by_id = |topic: &Topic| DeleteTopicState::default().with_name(None).with_topic_id(topic.id);
    let some: Vec<_> = topics.iter().filter(|topic| !topic.name.ends_with("open")).map(by_id).collect();
    run.step_of("by id", &request.clone().with_topics(some), |response| {
        response.responses.sort_by_key(|found| topics.iter().position(|topic| topic.id == found.topic_id));
    });
    let by_name = |topic: &Topic| DeleteTopicState::default().with_name(Some(topic.name.clone()));
    run.step("by name", &request.with_topics(topics.iter().map(by_name).collect()));
}

pub fn create_partitions(run: &mut Run) {
    let topic = |topic: Topic| CreatePartitionsTopic::default().with_name(topic.name).with_count(2);
    let topics: Vec<_> = create_topics_and_acls(run).into_iter().map(topic).collect();
    run.step("all", &CreatePartitionsRequest::default().with_topics(topics).with_timeout_ms(15000));
}

pub fn delete_records(run: &mut Run) {
    let partition = DeleteRecordsPartition::default().with_partition_index(0).with_offset(0);
    let topic =
        |topic: Topic| DeleteRecordsTopic::default().with_name(topic.name).with_partitions(vec![partition.clone()]);
    let topics: Vec<_> = create_topics_and_acls(run).into_iter().map(topic).collect();
    let request = DeleteRecordsRequest::default().with_topics(topics).with_timeout_ms(15000);
    run.step_of("all", &request, |response| response.topics.sort_by(|one, next| one.name.cmp(&next.name)));
}

pub fn offset_for_leader_epoch(run: &mut Run) {
    let partition = OffsetForLeaderPartition::default().with_partition(0).with_leader_epoch(0);
    let topic =
        |topic: Topic| OffsetForLeaderTopic::default().with_topic(topic.name).with_partitions(vec![partition.clone()]);
    let topics: Vec<_> = create_topics_and_acls(run).into_iter().map(topic).collect();
    let request = OffsetForLeaderEpochRequest::default().with_topics(topics);
    let request = if run.version() >= 3 { request.with_replica_id(BrokerId(-1)) } else { request };
    on_cluster_sorted(run, operation::CLUSTER_ACTION, &request, |response| {
        response.topics.sort_by(|one, next| one.topic.cmp(&next.topic));
    });
}

const TOPIC: i8 = 2;
const BROKER: i8 = 4;

pub fn describe_configs(run: &mut Run) {
    let resource = |kind, name: &str| {
        let keys = Some(vec![text(if kind == TOPIC { "retention.ms" } else { "num.partitions" })]);
        DescribeConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configuration_keys(keys)
    };
    let mut resources: Vec<_> = create_topics_and_acls(run).iter().map(|topic| resource(TOPIC, &topic.name)).collect();
    resources.push(resource(BROKER, "1"));
    let request = DescribeConfigsRequest::default().with_resources(resources);
    on_cluster_sorted(run, operation::DESCRIBE_CONFIGS, &request, |response| {
        response.results.sort_by(|one, next| one.resource_name.cmp(&next.resource_name));
    });
}

pub fn alter_configs(run: &mut Run) {
    let config = full::AlterableConfig::default().with_name(text("retention.ms")).with_value(Some(text("1000")));
    let resource = |kind, name: &str, configs| {
        full::AlterConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configs(configs)
    };
    let mut resources: Vec<_> =
        create_topics_and_acls(run).iter().map(|topic| resource(TOPIC, &topic.name, vec![config.clone()])).collect();
    resources.push(resource(BROKER, "1", vec![]));
    run.step("all", &AlterConfigsRequest::default().with_resources(resources).with_validate_only(true));
}

pub fn incremental_alter_configs(run: &mut Run) {
    let config = incremental::AlterableConfig::default().with_name(text("retention.ms")).with_value(Some(text("1000")));
    let resource = |kind, name: &str, configs| {
        incremental::AlterConfigsResource::default()
            .with_resource_type(kind)
            .with_resource_name(text(name))
            .with_configs(configs)
    };
    let mut resources: Vec<_> =
        create_topics_and_acls(run).iter().map(|topic| resource(TOPIC, &topic.name, vec![config.clone()])).collect();
    resources.push(resource(BROKER, "1", vec![]));
    run.step("all", &IncrementalAlterConfigsRequest::default().with_resources(resources).with_validate_only(true));
}

pub fn describe_producers(run: &mut Run) {
    let topic = |topic: Topic| {
        describe_producers_request::TopicRequest::default().with_name(topic.name).with_partition_indexes(vec![0])
    };
    let topics: Vec<_> = create_topics_and_acls(run).into_iter().map(topic).collect();
    run.step("all", &DescribeProducersRequest::default().with_topics(topics));
}

/// Returns groups with the names of the existing topics. "open" has committed offsets.
fn groups(run: &mut Run, topics: &[Topic]) -> Vec<GroupId> {
    let groups: Vec<GroupId> = EXISTING.iter().map(|name| GroupId(run.name(name).0)).collect();
    for group in &groups {
        run.wait_for_group_coordinator(group);
        let topics: Vec<_> = topics[..EXISTING.len()].iter().map(committed).collect();
        let commit = OffsetCommitRequest::default()
            .with_group_id(group.clone())
            .with_generation_id_or_member_epoch(-1)
            .with_topics(topics);
        let answer = run.call(&commit, 6);
        assert!(answer.topics.iter().all(|topic| topic.partitions[0].error_code == 0), "{answer:?}");
    }
    groups
}

fn committed(topic: &Topic) -> OffsetCommitRequestTopic {
    let partition = OffsetCommitRequestPartition::default().with_partition_index(0).with_committed_offset(5);
    OffsetCommitRequestTopic::default()
        .with_name(topic.name.clone())
        .with_topic_id(topic.id)
        .with_partitions(vec![partition])
}

pub fn offset_commit(run: &mut Run) {
    let topics = create_topics_and_acls(run);
    for group in groups(run, &topics) {
        let request = OffsetCommitRequest::default()
            .with_group_id(group.clone())
            .with_generation_id_or_member_epoch(-1)
            .with_topics(topics.iter().map(committed).collect());
        run.step(&run.short(&group), &request);
    }
}

pub fn offset_fetch(run: &mut Run) {
    let topics = create_topics_and_acls(run);
    let groups = groups(run, &topics);
    if run.version() < 8 {
        for group in &groups {
            let topic = |topic: &Topic| {
                OffsetFetchRequestTopic::default().with_name(topic.name.clone()).with_partition_indexes(vec![0])
            };
            let request = OffsetFetchRequest::default().with_group_id(group.clone());
            let some = request.clone().with_topics(Some(topics.iter().map(topic).collect()));
            run.step(&run.short(group), &some);
            if run.version() >= 2 {
                run.step(&format!("{}, all", run.short(group)), &request.with_topics(None));
            }
        }
        return;
    }
    let topic = |topic: &Topic| {
        OffsetFetchRequestTopics::default()
            .with_name(topic.name.clone())
            .with_topic_id(topic.id)
            .with_partition_indexes(vec![0])
    };
    let some: Vec<_> = topics.iter().map(topic).collect();
    for (step, topics) in [("some", Some(some)), ("all", None)] {
        let group = |group: &GroupId| {
            OffsetFetchRequestGroup::default().with_group_id(group.clone()).with_topics(topics.clone())
        };
        run.step(step, &OffsetFetchRequest::default().with_groups(groups.iter().map(group).collect()));
    }
}

pub fn offset_delete(run: &mut Run) {
    let topics = create_topics_and_acls(run);
    for group in groups(run, &topics) {
        let topic = |topic: &Topic| {
            let partition = OffsetDeleteRequestPartition::default().with_partition_index(0);
            OffsetDeleteRequestTopic::default().with_name(topic.name.clone()).with_partitions(vec![partition])
        };
        let request = OffsetDeleteRequest::default().with_group_id(group.clone());
        run.step(&run.short(&group), &request.with_topics(topics.iter().map(topic).collect()));
    }
}

pub fn describe_groups(run: &mut Run) {
    let topics = create_topics_and_acls(run);
    let groups = groups(run, &topics);
    let request = DescribeGroupsRequest::default().with_groups(groups);
    run.step("all", &if run.version() >= 3 { request.with_include_authorized_operations(true) } else { request });
}

pub fn list_groups(run: &mut Run) {
    let topics = create_topics_and_acls(run);
    groups(run, &topics);
    let ours = run.name("").to_string();
    run.step_of("the visible ones", &ListGroupsRequest::default(), |response| {
        assert!(response.groups.iter().all(|group| group.group_id.starts_with(&ours)), "{response:?}");
    });
}

pub fn delete_groups(run: &mut Run) {
    let topics = create_topics_and_acls(run);
    let groups = groups(run, &topics);
    run.step("all", &DeleteGroupsRequest::default().with_groups_names(groups));
}

pub fn find_coordinator_of(run: &mut Run) {
    create_topics_and_acls(run);
    let several = run.version() >= 4;
    for name in EXISTING {
        let group = GroupId(run.name(name).0);
        run.wait_for_group_coordinator(&group);
        for kind in [0, 1] {
            // Version 0 only supports groups.
            if kind == 1 && run.version() < 1 {
                continue;
            }
            if kind == 1 {
                run.wait_for_transaction_coordinator(&group.0);
            }
            let request = match several {
                true => FindCoordinatorRequest::default().with_coordinator_keys(vec![group.0.clone()]),
                false => FindCoordinatorRequest::default().with_key(group.0.clone()),
            };
            run.step(&format!("{name}, type {kind}"), &request.with_key_type(kind));
        }
    }
}

/// The member ids are unknown: the broker checks the permissions before it looks for the member.
pub fn join_group(run: &mut Run) {
    create_topics_and_acls(run);
    for name in EXISTING {
        let group = GroupId(run.name(name).0);
        run.wait_for_group_coordinator(&group);
        let request = JoinGroupRequest::default()
            .with_group_id(group)
            .with_member_id(text("nobody"))
            .with_session_timeout_ms(30_000)
            .with_protocol_type(text("consumer"))
            .with_protocols(vec![
                join_group_request::JoinGroupRequestProtocol::default()
                    .with_name(text("range"))
                    .with_metadata("m".into()),
            ]);
        run.step(name, &if run.version() >= 1 { request.with_rebalance_timeout_ms(60_000) } else { request });
    }
}

pub fn sync_group(run: &mut Run) {
    create_topics_and_acls(run);
    for name in EXISTING {
        let group = GroupId(run.name(name).0);
        run.wait_for_group_coordinator(&group);
        let request = SyncGroupRequest::default().with_group_id(group).with_member_id(text("nobody"));
        let request = request.with_generation_id(1);
        run.step(
            name,
            &match run.version() {
                5.. => request.with_protocol_type(Some(text("consumer"))).with_protocol_name(Some(text("range"))),
                _ => request,
            },
        );
    }
}

pub fn heartbeat(run: &mut Run) {
    create_topics_and_acls(run);
    for name in EXISTING {
        let group = GroupId(run.name(name).0);
        run.wait_for_group_coordinator(&group);
        run.step(name, &HeartbeatRequest::default().with_group_id(group).with_member_id(text("nobody")));
    }
}

fn consumer(group: &GroupId, topic: &TopicName) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest::default()
        .with_group_id(group.clone())
        .with_member_id(text("a"))
        .with_rebalance_timeout_ms(60_000)
        .with_subscribed_topic_names(Some(vec![topic.clone()]))
        .with_topic_partitions(Some(vec![]))
}

pub fn consumer_group_heartbeat(run: &mut Run) {
    let topics = create_topics_and_acls(run);
    for name in EXISTING {
        let group = GroupId(run.name(name).0);
        run.wait_for_group_coordinator(&group);
        run.step(name, &consumer(&group, &topics[2].name));
    }
    let group = GroupId(run.name("open-of-topics").0);
    run.wait_for_group_coordinator(&group);
    for topic in &topics {
        let name = run.short(&topic.name);
        run.step(&format!("topic {name}"), &consumer(&group, &topic.name));
    }
}

pub fn consumer_group_describe(run: &mut Run) {
    let topics = create_topics_and_acls(run);
    let mut groups = Vec::new();
    for name in EXISTING {
        let group = GroupId(run.name(name).0);
        run.wait_for_group_coordinator(&group);
        run.call(&consumer(&group, &topics[2].name), 1);
        groups.push(group);
    }
    let of_hidden = GroupId(run.name("open-of-hidden").0);
    run.wait_for_group_coordinator(&of_hidden);
    run.call(&consumer(&of_hidden, &topics[0].name), 1);
    groups.push(of_hidden);
    let request = ConsumerGroupDescribeRequest::default().with_group_ids(groups);
    run.step("all", &request.with_include_authorized_operations(true));
}

pub fn leave_group(run: &mut Run) {
    create_topics_and_acls(run);
    for name in EXISTING {
        let group = GroupId(run.name(name).0);
        run.wait_for_group_coordinator(&group);
        let request = LeaveGroupRequest::default().with_group_id(group);
        let member = leave_group_request::MemberIdentity::default().with_member_id(text("nobody"));
        run.step(
            name,
            &match run.version() {
                3.. => request.with_members(vec![member]),
                _ => request.with_member_id(text("nobody")),
            },
        );
    }
}

pub fn init_producer_id(run: &mut Run) {
    // The first request may fail, because Apache Kafka has no producer ids yet.
    run.call_until(&init_producer_request(), 4, |answer| answer.error_code == 0);
    run.step("idempotent, without permission to write", &init_producer_request());
    create_topics_and_acls(run);
    run.step_of("idempotent, with permission to write to a topic", &init_producer_request(), |response| {
        response.producer_id = ProducerId(0);
    });
    for name in ["hidden", "seen", "barred"] {
        run.step(name, &init(&TransactionalId(run.name(name).0), 60_000));
    }
}

/// An unknown producer id.
const UNKNOWN_PRODUCER: ProducerId = ProducerId(1 << 40);

pub fn add_partitions_to_txn(run: &mut Run) {
    let topics = create_topics_and_acls(run);
    let topics: Vec<_> = topics
        .iter()
        .map(|topic| AddPartitionsToTxnTopic::default().with_name(topic.name.clone()).with_partitions(vec![0]))
        .collect();
    for name in EXISTING {
        let id = TransactionalId(run.name(name).0);
        run.wait_for_transaction_coordinator(&id.0);
        let request = AddPartitionsToTxnRequest::default();
        let request = match run.version() {
            4.. => {
                let asked = AddPartitionsToTxnTransaction::default()
                    .with_transactional_id(id)
                    .with_producer_id(UNKNOWN_PRODUCER);
                request.with_transactions(vec![asked.with_topics(topics.clone())])
            }
            _ => request
                .with_v3_and_below_transactional_id(id)
                .with_v3_and_below_producer_id(UNKNOWN_PRODUCER)
                .with_v3_and_below_topics(topics.clone()),
        };
        run.step(name, &request);
    }
}

pub fn add_offsets_to_txn(run: &mut Run) {
    create_topics_and_acls(run);
    for (id, group) in [("hidden", "open"), ("seen", "open"), ("barred", "open"), ("open", "hidden"), ("open", "seen")]
    {
        let (name, group) = (TransactionalId(run.name(id).0), run.name(group));
        run.wait_for_transaction_coordinator(&name.0);
        let request = AddOffsetsToTxnRequest::default().with_transactional_id(name).with_producer_id(UNKNOWN_PRODUCER);
        run.step(&format!("{id}, {}", run.short(&group)), &request.with_group_id(GroupId(group.0)));
    }
}

pub fn end_txn(run: &mut Run) {
    create_topics_and_acls(run);
    for name in EXISTING {
        let id = TransactionalId(run.name(name).0);
        run.wait_for_transaction_coordinator(&id.0);
        run.step(name, &EndTxnRequest::default().with_transactional_id(id).with_producer_id(UNKNOWN_PRODUCER));
    }
}

pub fn txn_offset_commit(run: &mut Run) {
    let topics = create_topics_and_acls(run);
    let unseen = topics.iter().filter(|topic| !topic.name.ends_with("open"));
    let topic = |topic: &Topic| {
        let partition = TxnOffsetCommitRequestPartition::default().with_partition_index(0).with_committed_offset(5);
        TxnOffsetCommitRequestTopic::default()
            .with_name(topic.name.clone())
            .with_topic_id(topic.id)
            .with_partitions(vec![partition])
    };
    let topics: Vec<_> = unseen.map(topic).collect();
    for (id, group) in [("hidden", "open"), ("open", "hidden"), ("open", "open")] {
        let (name, group) = (TransactionalId(run.name(id).0), run.name(group));
        run.wait_for_group_coordinator(&GroupId(group.0.clone()));
        let request = TxnOffsetCommitRequest::default().with_transactional_id(name).with_producer_id(UNKNOWN_PRODUCER);
        let request = request.with_topics(topics.clone()).with_group_id(GroupId(group.0.clone()));
        run.step(&format!("{id}, {}", run.short(&group)), &request);
    }
}

pub fn describe_transactions(run: &mut Run) {
    create_topics_and_acls(run);
    let names: Vec<_> = EXISTING.iter().map(|name| TransactionalId(run.name(name).0)).collect();
    names.iter().for_each(|name| run.wait_for_transaction_coordinator(&name.0));
    run.step("all", &DescribeTransactionsRequest::default().with_transactional_ids(names));
}

pub fn list_transactions(run: &mut Run) {
    create_topics_and_acls(run);
    for name in EXISTING {
        let name = TransactionalId(run.name(name).0);
        run.wait_for_transaction_coordinator(&name.0);
        run.call_until(&init(&name, 60_000), 4, |answer| answer.error_code == 0);
    }
    run.step("the visible ones", &ListTransactionsRequest::default());
}

pub fn write_txn_markers(run: &mut Run) {
    let topic = run.topic("plain", 1, &[]);
    let topic = WritableTxnMarkerTopic::default().with_name(topic.name).with_partition_indexes(vec![0]);
    let marker = WritableTxnMarker::default().with_producer_id(UNKNOWN_PRODUCER).with_topics(vec![topic]);
    run.step("without a permission", &WriteTxnMarkersRequest::default().with_markers(vec![marker]));
}

pub fn describe_cluster(run: &mut Run) {
    on_cluster(run, DESCRIBE, &DescribeClusterRequest::default().with_include_cluster_authorized_operations(true));
}

pub fn describe_quorum(run: &mut Run) {
    use describe_quorum_request::{PartitionData, TopicData};
    let topic = TopicData::default().with_topic_name(TopicName(text("__cluster_metadata")));
    let topic = topic.with_partitions(vec![PartitionData::default()]);
    run.step("without a permission", &DescribeQuorumRequest::default().with_topics(vec![topic]));
}

pub fn describe_log_dirs(run: &mut Run) {
    on_cluster(run, DESCRIBE, &DescribeLogDirsRequest::default().with_topics(Some(vec![])));
}

pub fn alter_replica_log_dirs(run: &mut Run) {
    use alter_replica_log_dirs_request::{AlterReplicaLogDir, AlterReplicaLogDirTopic};
    let topic = AlterReplicaLogDirTopic::default().with_name(run.name("missing")).with_partitions(vec![0]);
    let directory = AlterReplicaLogDir::default().with_path(text("/elsewhere")).with_topics(vec![topic]);
    on_cluster(run, operation::ALTER, &AlterReplicaLogDirsRequest::default().with_dirs(vec![directory]));
}

pub fn elect_leaders(run: &mut Run) {
    let topic = elect_leaders_request::TopicPartitions::default().with_topic(run.name("missing"));
    let topics = Some(vec![topic.with_partitions(vec![0])]);
    on_cluster(
        run,
        operation::ALTER,
        &ElectLeadersRequest::default().with_topic_partitions(topics).with_timeout_ms(15000),
    );
}

pub fn alter_reassignments(run: &mut Run) {
    use alter_partition_reassignments_request::{ReassignablePartition, ReassignableTopic};
    let partition = ReassignablePartition::default().with_replicas(Some(vec![BrokerId(1)]));
    let topic = ReassignableTopic::default().with_name(run.name("missing")).with_partitions(vec![partition]);
    let request = AlterPartitionReassignmentsRequest::default().with_topics(vec![topic]).with_timeout_ms(15000);
    on_cluster(run, operation::ALTER, &request);
}

pub fn list_reassignments(run: &mut Run) {
    on_cluster(run, DESCRIBE, &ListPartitionReassignmentsRequest::default().with_topics(None).with_timeout_ms(15000));
}

pub fn list_config_resources(run: &mut Run) {
    run.step("without a permission", &ListConfigResourcesRequest::default());
}

pub fn unregister_broker(run: &mut Run) {
    on_cluster(run, operation::ALTER, &UnregisterBrokerRequest::default().with_broker_id(BrokerId(7)));
}

pub fn unregister_controller(run: &mut Run) {
    let request = kafka_protocol::messages::UnregisterControllerRequest::default().with_controller_id(7);
    on_cluster(run, operation::ALTER, &request);
}

/// The client of the steps has an address in 127.1.0.0/16.
pub fn address_ranges(run: &mut Run) {
    let rule = |name: &TopicName, host: &str| {
        AclCreation::default()
            .with_resource_type(2)
            .with_resource_name(name.0.clone())
            .with_resource_pattern_type(3)
            .with_principal(text("User:*"))
            .with_host(text(host))
            .with_operation(operation::READ)
            .with_permission_type(3)
    };
    let hosts = ["127.1.0.0/16", "127.1.0.7/15", "127.2.0.0/16", "0.0.0.0/0", "::/0", "127.1.0.0/33", "host/8", ""];
    let names: Vec<_> = (0..hosts.len()).map(|number| run.name(&number.to_string())).collect();
    let rules = names.iter().zip(hosts).map(|(name, host)| rule(name, host)).collect();
    let mut created = run.call(&CreateAclsRequest::default().with_creations(rules), run.version());
    created.results.iter_mut().for_each(|result| result.error_message = None);
    run.record("rules for ranges", &created);
    run.wait_for_changes();
    let seen = run.call_restricted(&crate::support::requests::metadata_request(&Vec::from_iter(&names)), 12).topics;
    let code =
        |name: &TopicName| seen.iter().find(|topic| topic.name.as_ref() == Some(name)).map(|topic| topic.error_code);
    let mut results = created;
    results
        .results
        .iter_mut()
        .zip(&names)
        .for_each(|(result, name)| result.error_code = code(name).expect("each topic has a result"));
    run.record("the errors of their topics", &results);
}

pub fn add_raft_voter(run: &mut Run) {
    on_cluster(run, operation::ALTER, &kafka_protocol::messages::AddRaftVoterRequest::default().with_cluster_id(None));
}

pub fn remove_raft_voter(run: &mut Run) {
    on_cluster(
        run,
        operation::ALTER,
        &kafka_protocol::messages::RemoveRaftVoterRequest::default().with_cluster_id(None),
    );
}

pub fn update_features(run: &mut Run) {
    on_cluster(run, operation::ALTER, &UpdateFeaturesRequest::default().with_timeout_ms(15000));
}

pub fn describe_quotas(run: &mut Run) {
    let component = describe_client_quotas_request::ComponentData::default().with_entity_type(text("user"));
    let component = component.with_match(Some(text("nobody")));
    on_cluster(
        run,
        operation::DESCRIBE_CONFIGS,
        &DescribeClientQuotasRequest::default().with_components(vec![component]),
    );
}

pub fn alter_quotas(run: &mut Run) {
    use alter_client_quotas_request::{EntityData, EntryData, OpData};
    let entity = EntityData::default().with_entity_type(text("user")).with_entity_name(Some(text("nobody")));
    let quota = OpData::default().with_key(text("producer_byte_rate")).with_value(1024.0);
    let entry = EntryData::default().with_entity(vec![entity]).with_ops(vec![quota]);
    let request = AlterClientQuotasRequest::default().with_entries(vec![entry]).with_validate_only(true);
    on_cluster(run, operation::ALTER_CONFIGS, &request);
}

pub fn describe_scram(run: &mut Run) {
    // Apache Kafka never responds to a request for all users without a permission.
    let user = describe_user_scram_credentials_request::UserName::default().with_name(text("nobody"));
    on_cluster(run, DESCRIBE, &DescribeUserScramCredentialsRequest::default().with_users(Some(vec![user])));
}

pub fn alter_scram(run: &mut Run) {
    let deletion = alter_user_scram_credentials_request::ScramCredentialDeletion::default();
    let deletion = deletion.with_name(text("nobody")).with_mechanism(1);
    on_cluster(run, operation::ALTER, &AlterUserScramCredentialsRequest::default().with_deletions(vec![deletion]));
}

fn filter(kind: i8, name: Option<&str>, pattern: i8) -> delete_acls_request::DeleteAclsFilter {
    delete_acls_request::DeleteAclsFilter::default()
        .with_resource_type_filter(kind)
        .with_resource_name_filter(name.map(text))
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_pattern_type_filter(pattern)
        .with_operation(1)
        .with_permission_type(1)
}

pub fn describe_acls(run: &mut Run) {
    let of = |kind: i8, name: Option<&str>, pattern: i8| {
        DescribeAclsRequest::default()
            .with_resource_type_filter(kind)
            .with_resource_name_filter(name.map(text))
            .with_principal_filter(None)
            .with_host_filter(None)
            .with_pattern_type_filter(pattern)
            .with_operation(1)
            .with_permission_type(1)
    };
    run.step("without a permission", &of(1, None, 1));
    create_topics_and_acls(run);
    run.grant(&[Grant {
        kind: CLUSTER,
        name: "kafka-cluster".into(),
        pattern: LITERAL,
        operation: DESCRIBE,
        permission: ALLOW,
    }]);
    let (open, barred) = (run.name("open"), run.name("barred"));
    let longer = run.name("open-missing");
    for (step, filter) in [
        ("of a name", of(2, Some(&barred), 1)),
        ("of a literal name", of(2, Some(&open), LITERAL)),
        ("of a prefix", of(2, Some(&open), PREFIXED)),
        ("that match a name", of(2, Some(&longer), 2)),
        ("of all kinds, of a name", of(1, Some(&barred), LITERAL)),
        ("of another kind", of(6, None, 1)),
        ("of an operation", of(2, Some(&barred), 1).with_operation(operation::READ)),
        ("that allow", of(2, Some(&barred), 1).with_permission_type(ALLOW)),
        ("of a principal", of(2, Some(&barred), 1).with_principal_filter(Some(text("User:ANONYMOUS")))),
        ("of another principal", of(2, Some(&barred), 1).with_principal_filter(Some(text("User:*")))),
        ("of another host", of(2, Some(&barred), 1).with_host_filter(Some(text("*")))),
        ("of an unknown kind", of(100, None, 1)),
        ("of an unknown operation", of(2, None, 1).with_operation(100)),
    ] {
        run.step(step, &filter);
    }
}

pub fn create_acls(run: &mut Run) {
    let acl = |name: &str| {
        create_acls_request::AclCreation::default()
            .with_resource_type(2)
            .with_resource_name(text(name))
            .with_resource_pattern_type(LITERAL)
            .with_principal(text("User:nobody"))
            .with_host(text("*"))
            .with_operation(operation::READ)
            .with_permission_type(ALLOW)
    };
    let name = run.name("t").to_string();
    let of = |acls: Vec<create_acls_request::AclCreation>| CreateAclsRequest::default().with_creations(acls);
    run.step("without a permission", &of(vec![acl(&name), acl(&name)]));
    run.grant(&[Grant {
        kind: CLUSTER,
        name: "kafka-cluster".into(),
        pattern: LITERAL,
        operation: operation::ALTER,
        permission: ALLOW,
    }]);
    run.step("one twice", &of(vec![acl(&name), acl(&name)]));
    run.step("again", &of(vec![acl(&name)]));
    run.step("none", &of(vec![]));
    for (step, bad) in [
        ("no name", acl("")),
        ("another cluster", acl("cluster").with_resource_type(CLUSTER)),
        ("any kind", acl(&name).with_resource_type(1)),
        ("an unknown kind", acl(&name).with_resource_type(100)),
        ("any pattern", acl(&name).with_resource_pattern_type(1)),
        ("a pattern that matches", acl(&name).with_resource_pattern_type(2)),
        ("an unknown pattern", acl(&name).with_resource_pattern_type(100)),
        ("any operation", acl(&name).with_operation(1)),
        ("an unknown operation", acl(&name).with_operation(100)),
        ("any permission", acl(&name).with_permission_type(1)),
        ("an unknown permission", acl(&name).with_permission_type(100)),
        ("a principal without a type", acl(&name).with_principal(text("nobody"))),
        ("no principal", acl(&name).with_principal(text(""))),
        ("no host", acl(&name).with_host(text(""))),
        ("an operation that topics do not have", acl(&name).with_operation(operation::CLUSTER_ACTION)),
    ] {
        run.step(step, &of(vec![acl(&name), bad]));
    }
    run.wait_for_changes();
    let all = DescribeAclsRequest::default().with_resource_type_filter(1).with_resource_name_filter(Some(text(&name)));
    let all = all.with_pattern_type_filter(1).with_operation(1).with_permission_type(1);
    let all = all.with_principal_filter(None).with_host_filter(None);
    run.read("afterwards", &all, 3);
}

pub fn delete_acls(run: &mut Run) {
    create_topics_and_acls(run);
    let of = |filters: Vec<delete_acls_request::DeleteAclsFilter>| DeleteAclsRequest::default().with_filters(filters);
    let (open, barred, seen) = (run.name("open"), run.name("barred"), run.name("seen-missing"));
    run.step("without a permission", &of(vec![filter(2, Some(&open), 1), filter(2, Some(&barred), 1)]));
    run.grant(&[Grant {
        kind: CLUSTER,
        name: "kafka-cluster".into(),
        pattern: LITERAL,
        operation: operation::ALTER,
        permission: ALLOW,
    }]);
    let allowing = filter(2, Some(&barred), 1).with_permission_type(ALLOW);
    run.step("by two filters that match the same ACL", &of(vec![filter(2, Some(&barred), LITERAL), allowing]));
    run.step("again", &of(vec![filter(2, Some(&barred), LITERAL)]));
    let host = filter(3, Some(&seen), 2).with_operation(DESCRIBE);
    run.step("that match a name", &of(vec![host]));
    run.step("none", &of(vec![]));
    let unknown = filter(2, None, 1).with_operation(100);
    run.step("with unknown values", &of(vec![filter(100, None, 1), unknown, filter(2, Some(&open), 100)]));
}
