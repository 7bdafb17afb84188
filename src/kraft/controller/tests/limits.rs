//! Requests that would harm other nodes.

use super::*;
use crate::metadata::records::RegisterControllerRecord;
use crate::metadata::{Operation, PatternType, Permission, ResourceType};

fn change(of: ConfiguredResource, name: &str, operation: ConfigOperation) -> ConfigChanges {
    ConfigChanges { of, operations: vec![(name.into(), operation)], others: OtherOverrides::Keep }
}

fn sized(name: &str, partitions: i32) -> NewTopic {
    NewTopic { partitions: Some(partitions), ..topic(name) }
}

async fn create(controller: &Controller, topics: Vec<NewTopic>, mode: Mode) -> Result<(), Error> {
    let created = controller.create_topics(topics, mode, &mut MutationQuota::unlimited()).await?;
    assert!(created.reply.iter().all(|(_, result)| result.is_ok()));
    Ok(())
}

#[test]
fn no_value_of_a_setting_grows_beyond_32767_bytes() {
    let mut image = image(1);
    image.apply(TimestampMs(7), &decide(&image, &[topic("a")]).0).unwrap();
    let append = |bytes| {
        let operation = ConfigOperation::Append(Some("x".repeat(bytes)));
        let changes = [change(ConfiguredResource::Topic("a".into()), "list", operation)];
        let (records, mut reply) = configs::decide_changes(&image, &changes, &config_rules());
        reply.remove(0).map(|()| records.len())
    };
    // The default is `a,b`.
    assert_eq!(append(32_767 - 4), Ok(1));
    assert!(matches!(append(32_768 - 4), Err(TopicError::InvalidConfig(_))));
    let configs = vec![("list".into(), Some("x".repeat(32_768)))];
    assert!(matches!(refusal(&image, NewTopic { configs, ..topic("b") }), TopicError::InvalidConfig(_)));
}

#[test]
fn a_stored_value_that_is_too_long_does_not_block_other_changes() {
    let mut image = image(1);
    image.default_broker_configs.insert("long".into(), "x".repeat(40_000));
    for (name, operation) in [("other", ConfigOperation::Set(Some("1".into()))), ("long", ConfigOperation::Delete)] {
        let changes = [change(ConfiguredResource::Brokers, name, operation)];
        assert_eq!(configs::decide_changes(&image, &changes, &config_rules()).1, [Ok(())]);
    }
}

#[tokio::test]
async fn only_a_single_broker_creates_a_topic_with_more_than_10000_records() {
    let folder = tempfile::tempdir().unwrap();
    let (controller, _) = controller(folder.path()).await;
    controller.register_broker(registration(1, 1)).await.unwrap();
    assert_eq!(create(&controller, vec![sized("alone", 10_000)], Mode::Validate).await, Ok(()));
    controller.register_broker(registration(2, 1)).await.unwrap();
    for mode in [Mode::Validate, Mode::Apply] {
        assert_eq!(create(&controller, vec![sized("a", 10_000)], mode).await, Err(Error::RequestTooLarge));
        assert_eq!(create(&controller, vec![sized("a", 9_999)], mode).await, Ok(()));
    }
}

#[tokio::test]
async fn requests_for_too_many_or_too_large_records_change_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let (controller, _) = controller(folder.path()).await;
    controller.register_broker(registration(1, 1)).await.unwrap();
    create(&controller, vec![topic("a"), topic("b"), topic("c")], Mode::Apply).await.unwrap();
    let before = controller.image().position;

    let grown = ["a", "b", "c"].map(|name| NewPartitions {
        topic: name.into(),
        count: 6_000,
        assignments: None,
        is_from_mirror: false,
    });
    let grown = controller.create_partitions(grown.into(), Mode::Apply, &mut MutationQuota::unlimited()).await;
    assert_eq!(grown.err(), Some(Error::RequestTooLarge));

    let acl = |number: i32| Acl {
        resource_type: ResourceType::Topic,
        resource_name: number.to_string(),
        pattern_type: PatternType::Literal,
        principal: "User:a".into(),
        host: "*".into(),
        operation: Operation::Read,
        permission: Permission::Allow,
    };
    let acls: Vec<Acl> = (0..10_001).map(acl).collect();
    assert_eq!(controller.create_acls(&acls).await.err(), Some(Error::RequestTooLarge));

    for (count, bytes) in [(10_001, 1), (300, 30_000)] {
        let set = |number: i32| {
            change(ConfiguredResource::Group(number.to_string()), "a", ConfigOperation::Set(Some("x".repeat(bytes))))
        };
        let changed = controller.alter_configs((0..count).map(set).collect(), Mode::Apply, None).await;
        assert_eq!(changed.err(), Some(Error::RequestTooLarge));
    }
    assert_eq!(controller.image().position, before);
}

#[test]
fn kip_584_all_controllers_of_the_quorum_must_support_a_level() {
    let mut image = image_with(FEATURES);
    for (id, max_level) in [(2, 2), (3, 1)] {
        let record = RegisterControllerRecord {
            controller_id: BrokerId(id),
            incarnation_id: Uuid::nil(),
            zk_migration_ready: false,
            endpoints: Vec::new(),
            features: vec![SupportedFeature { name: "transaction.version".into(), min_level: 0, max_level }],
        };
        image.apply(TimestampMs(7), &[record.into()]).unwrap();
    }
    let upgrade = |members: &[i32]| {
        let controllers: &Vec<BrokerId> = &members.iter().copied().map(BrokerId).collect();
        let rules = features::FeatureRules {
            controller: BrokerId(1),
            controllers,
            supported: FEATURES,
            min_insync_replicas: 1,
        };
        let updates = [update("transaction.version", 2, Some(Direction::Upgrade))];
        features::decide_updates(&image, &updates, &rules).1.map_err(|error| error.to_string())
    };
    assert_eq!(upgrade(&[1, 2]), Ok(()), "controller 3 has left the quorum");
    assert!(upgrade(&[1, 2, 3]).unwrap_err().ends_with("Controller 3 only supports versions 0-1"));
    assert!(upgrade(&[1, 4]).unwrap_err().contains("controller 4 has not registered"));
}
