use super::records::{
    AccessControlEntryRecord, ClientQuotaRecord, ConfigRecord, FeatureLevelRecord, MetadataRecord, NewLeader,
    PartitionChangeRecord, ProducerIdsRecord, RegisterBrokerRecord, RemoveAccessControlEntryRecord, RemoveTopicRecord,
    TopicRecord, resource_type,
};
use super::*;
use crate::types::{BrokerEpoch, BrokerId, ClusterId, LeaderEpoch, PartitionIndex, ProducerId};
use crate::types::{TimestampMs, TopicId, TopicName};
use uuid::Uuid;

const NOW: TimestampMs = TimestampMs(7);

fn image() -> ClusterImage {
    ClusterImage::new(ClusterId("cluster".into()))
}

fn id(number: u128) -> TopicId {
    TopicId(Uuid::from_u128(number))
}

fn topic(name: &str, number: u128) -> MetadataRecord {
    TopicRecord { name: TopicName::new(name).unwrap(), topic_id: id(number) }.into()
}

fn registration(leader: i32) -> PartitionRegistration {
    let replicas = [BrokerId(1), BrokerId(2)].into();
    PartitionRegistration { replicas, ..PartitionRegistration::on(BrokerId(leader)) }
}

fn partition(number: u128, index: i32) -> MetadataRecord {
    registration(1).to_record(id(number), PartitionIndex(index)).into()
}

fn config(resource_type: i8, of: &str, name: &str, value: Option<&str>) -> MetadataRecord {
    let (resource_name, name, value) = (of.into(), name.into(), value.map(Into::into));
    ConfigRecord { resource_type, resource_name, name, value }.into()
}

fn feature(name: &str, feature_level: i16) -> MetadataRecord {
    FeatureLevelRecord { name: name.into(), feature_level }.into()
}

fn acl(name: &str) -> Acl {
    Acl {
        resource_type: ResourceType::Topic,
        resource_name: name.into(),
        pattern_type: PatternType::Prefixed,
        principal: "User:u".into(),
        host: "*".into(),
        operation: Operation::Read,
        permission: Permission::Allow,
    }
}

fn create_acl(number: u128, name: &str) -> MetadataRecord {
    AccessControlEntryRecord { id: Uuid::from_u128(number), acl: acl(name) }.into()
}

fn broker(number: i32) -> MetadataRecord {
    MetadataRecord::RegisterBroker(RegisterBrokerRecord {
        broker_id: BrokerId(number),
        is_migrating_zk_broker: false,
        incarnation_id: Uuid::from_u128(99),
        broker_epoch: BrokerEpoch(5),
        endpoints: vec![Endpoint {
            name: "PLAINTEXT".into(),
            host: "localhost".into(),
            port: 9092,
            protocol: SecurityProtocol::Plaintext,
        }],
        features: vec![SupportedFeature { name: "group.version".into(), min_level: 0, max_level: 1 }],
        rack: Some("r".into()),
        fenced: false,
        in_controlled_shutdown: false,
        log_dirs: vec![Uuid::from_u128(8)],
        cordoned_log_dirs: None,
    })
}

fn replay_of_nothing() -> Replay {
    Replay::new(ClusterId("cluster".into()))
}

fn applied(records: &[MetadataRecord]) -> ClusterImage {
    let mut image = image();
    image.apply(NOW, records).unwrap();
    image
}

#[test]
fn a_topic_is_found_by_name_and_by_id_and_in_order_of_names() {
    let image = applied(&[topic("b", 2), topic("a", 1), partition(2, 0), partition(2, 1)]);
    assert_eq!(image.topic("b").unwrap().partitions.len(), 2);
    assert_eq!(image.topic_by_id(id(2)), image.topic("b"));
    assert_eq!(image.topic("b").unwrap().partition(PartitionIndex(1)).unwrap().leader, Some(BrokerId(1)));
    assert_eq!(image.topic("b").unwrap().partition(PartitionIndex(2)), None);
    assert_eq!(image.topic("b").unwrap().replication_factor(), 2);
    assert_eq!(image.topics().map(|topic| topic.name.as_str()).collect::<Vec<_>>(), ["a", "b"]);
    assert_eq!(image.topic_by_id(id(3)), None);
}

#[test]
fn a_published_image_does_not_change_and_shares_unchanged_parts() {
    let before = applied(&[topic("a", 1), partition(1, 0), topic("b", 2), partition(2, 0)]);
    let mut after = before.clone();
    after.apply(NOW, &[partition(1, 1), config(resource_type::TOPIC, "a", "retention.ms", Some("1"))]).unwrap();
    assert_eq!(before.topic("a").unwrap().partitions.len(), 1);
    assert_eq!(after.topic("a").unwrap().partitions.len(), 2);
    assert!(std::sync::Arc::ptr_eq(before.topic("b").unwrap(), after.topic("b").unwrap()));
}

#[test]
fn a_deleted_topic_frees_its_name_id_and_collision_key() {
    let mut image = applied(&[topic("a.b", 1), partition(1, 0)]);
    let other = TopicName::new("a_b").unwrap();
    assert_eq!(image.colliding_topic(&other).map(TopicName::as_str), Some("a.b"));
    assert_eq!(image.colliding_topic(&TopicName::new("a.b").unwrap()), None);
    image.apply(NOW, &[RemoveTopicRecord { topic_id: id(1) }.into()]).unwrap();
    assert_eq!(image.colliding_topic(&other), None);
    assert_eq!(image.topics().len(), 0);
    image.apply(NOW, &[topic("a_b", 1)]).unwrap();
    assert!(image.topic("a_b").is_some());
}

#[test]
fn settings_of_all_kinds_are_set_and_removed() {
    let set = |value: Option<&str>| {
        [
            config(resource_type::TOPIC, "a", "x", value),
            config(resource_type::BROKER, "1", "y", value),
            config(resource_type::BROKER, "", "z", value),
            config(resource_type::CLIENT_METRICS, "sub", "metrics", value),
            config(resource_type::GROUP, "g", "w", value),
        ]
    };
    let mut image = applied(&[topic("a", 1)]);
    image.apply(NOW, &set(Some("1"))).unwrap();
    assert_eq!(image.group_configs["g"]["w"], "1");
    assert_eq!(image.client_metrics["sub"]["metrics"], "1");
    assert_eq!(image.topic("a").unwrap().configs["x"], "1");
    assert_eq!(image.broker_configs[&BrokerId(1)]["y"], "1");
    assert_eq!(image.default_broker_configs["z"], "1");
    image.apply(NOW, &set(None)).unwrap();
    assert!(image.topic("a").unwrap().configs.is_empty());
    assert!(image.broker_configs.is_empty() && image.default_broker_configs.is_empty());
    assert!(image.client_metrics.is_empty(), "a subscription without settings is removed");
    assert!(image.group_configs.is_empty());
    for unknown in [config(resource_type::TOPIC, "gone", "x", Some("1")), config(99, "a", "x", Some("1"))] {
        assert!(matches!(image.apply_record(NOW, &unknown), Ok(Effect::Ignored(_))));
    }
}

#[test]
fn a_feature_has_its_last_level_and_stays_disabled_at_level_0() {
    let mut image = applied(&[feature("a", 1), feature("b", 2), feature("a", 3)]);
    assert_eq!((image.features["a"], image.features["b"]), (3, 2));
    image.apply(NOW, &[feature("a", 0)]).unwrap();
    assert_eq!((image.features["a"], image.features["b"]), (0, 2));
}

#[test]
fn each_change_of_a_partition_begins_a_partition_epoch_and_each_election_a_leader_epoch() {
    let mut image = applied(&[topic("a", 1), partition(1, 0)]);
    let change = PartitionChangeRecord::new(id(1), PartitionIndex(0));
    let both = vec![BrokerId(1), BrokerId(2)];
    let epochs = |image: &ClusterImage| {
        let partition = &image.topic("a").unwrap().partitions[0];
        (partition.leader_epoch.0, partition.partition_epoch.0)
    };
    image.apply(NOW, &[PartitionChangeRecord { isr: Some(both), ..change.clone() }.into()]).unwrap();
    assert_eq!(epochs(&image), (0, 1));
    let leader = NewLeader::Elected(Some(BrokerId(2)));
    image.apply(NOW, &[PartitionChangeRecord { leader, ..change.clone() }.into()]).unwrap();
    assert_eq!(epochs(&image), (1, 2));
    let last = PartitionRegistration { leader_epoch: LeaderEpoch(i32::MAX), ..registration(1) };
    image.apply(NOW, &[last.to_record(id(1), PartitionIndex(0)).into()]).unwrap();
    let refused = image.apply(NOW, &[PartitionChangeRecord { leader, ..change }.into()]);
    assert!(matches!(refused, Err(Inconsistent::Counter(_))));
}

#[test]
fn a_record_that_contradicts_the_image_is_rejected() {
    let producer_ids = |next| {
        let (broker_id, broker_epoch) = (BrokerId(1), BrokerEpoch(0));
        ProducerIdsRecord { broker_id, broker_epoch, next_producer_id: ProducerId(next) }.into()
    };
    let base = [topic("a.b", 1), partition(1, 0), producer_ids(1000)];
    let refused = |record: MetadataRecord| applied(&base).apply(NOW, &[record]).unwrap_err();
    assert!(matches!(refused(topic("a.b", 2)), Inconsistent::TopicExists(_)));
    assert!(matches!(refused(topic("c", 1)), Inconsistent::TopicExists(_)));
    assert!(matches!(refused(topic("a_b", 2)), Inconsistent::TopicCollides(..)));
    assert!(matches!(refused(partition(1, 2)), Inconsistent::PartitionGap(..)));
    assert!(matches!(refused(partition(1, -1)), Inconsistent::PartitionGap(..)));
    assert!(matches!(refused(partition(2, 0)), Inconsistent::UnknownTopic(_)));
    let change = |index| PartitionChangeRecord::new(id(1), PartitionIndex(index)).into();
    assert!(matches!(refused(change(1)), Inconsistent::PartitionGap(..)));
    assert!(matches!(refused(change(-1)), Inconsistent::PartitionGap(..)));
    assert!(matches!(refused(RemoveTopicRecord { topic_id: id(2) }.into()), Inconsistent::UnknownTopic(_)));
    assert!(matches!(refused(producer_ids(999)), Inconsistent::Counter(_)));
    let foreign_leader = PartitionRegistration { leader: Some(BrokerId(2)), ..registration(1) };
    let foreign_leader = foreign_leader.to_record(id(1), PartitionIndex(0)).into();
    assert!(matches!(refused(foreign_leader), Inconsistent::PartitionReplicas(..)));
}

#[test]
fn an_image_is_restored_from_its_snapshot() {
    let user = QuotaEntity { user: Some(EntityName::Named("u".into())), ..QuotaEntity::default() };
    let quota = |key: &str, value: f64| {
        ClientQuotaRecord { entity: user.clone().into_parts(), key: key.into(), value: Some(QuotaValue(value)) }.into()
    };
    let mut original = applied(&[
        broker(1),
        broker(2),
        topic("a.b", 1),
        partition(1, 0),
        partition(1, 1),
        topic("empty", 2),
        config(resource_type::TOPIC, "a.b", "x", Some("1")),
        config(resource_type::BROKER, "1", "y", Some("2")),
        config(resource_type::BROKER, "", "z", Some("3")),
        config(resource_type::CLIENT_METRICS, "sub", "metrics", Some("*")),
        config(resource_type::GROUP, "g", "w", Some("4")),
        feature("metadata.version", 30),
        create_acl(1, "a"),
        create_acl(2, "b"),
        RemoveAccessControlEntryRecord { id: Uuid::from_u128(1) }.into(),
        quota("producer_byte_rate", 0.1 + 0.2),
        quota("consumer_byte_rate", 1e300),
    ]);
    original.next_producer_id = ProducerId(3000);
    original.apply(TimestampMs(9), &[topic("later", 3)]).unwrap();
    assert_eq!(original.acls.iter().map(|acl| acl.resource_name.as_str()).collect::<Vec<_>>(), ["b"]);
    let mut snapshot = SnapshotWriter::new(LeaderEpoch(3), NOW, &replay_of_nothing().quorum_records());
    snapshot.add(original.metadata_version(), original.records());
    let mut replay = replay_of_nothing();
    replay.snapshot(original.position, &snapshot.finish()).unwrap();
    assert_eq!(*replay.image(), original);
    assert_eq!(replay.image().topic("later").unwrap().created_at, TimestampMs(9));
}

#[test]
fn an_entity_without_quotas_is_removed() {
    let anybody = QuotaEntity { client_id: Some(EntityName::Default), ..QuotaEntity::default() };
    let quota = |value: Option<f64>| {
        let (entity, key) = (anybody.clone().into_parts(), "request_percentage".into());
        ClientQuotaRecord { entity, key, value: value.map(QuotaValue) }.into()
    };
    let mut image = applied(&[quota(Some(5.0))]);
    assert_eq!(image.client_quotas[&anybody]["request_percentage"], QuotaValue(5.0));
    image.apply(NOW, &[quota(None)]).unwrap();
    assert!(image.client_quotas.is_empty());
}
