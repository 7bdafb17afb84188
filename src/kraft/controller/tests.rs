mod limits;

use super::topic::{TopicRules, decide_creation, decide_deletion};
use super::*;
use crate::config::DynamicSettings;
use crate::metadata::records::{FeatureLevelRecord, TopicRecord};
use crate::metadata::{
    CLUSTER_FEATURES, ELR_VERSION, Endpoint, Feature, PartitionRegistration, RECORD_SELECTION, SecurityProtocol,
    SupportedFeature, Topic,
};
use crate::quorum::{Quorum, QuorumConfig};
use crate::runtime::Disk;
use crate::types::{BrokerId, ClusterId, LeaderEpoch, PartitionEpoch, ProducerId, TimestampMs, TopicName};
use std::collections::BTreeSet;
use uuid::Uuid;

const DEFAULTS: Defaults = Defaults { partitions: 3, replication_factor: 1, ignores_case: false };

fn registration(id: i32, incarnation: u128) -> BrokerRegistration {
    let endpoint = Endpoint {
        name: "PLAINTEXT".into(),
        host: "localhost".into(),
        port: 9092,
        protocol: SecurityProtocol::Plaintext,
    };
    BrokerRegistration {
        id: BrokerId(id),
        incarnation: Uuid::from_u128(incarnation),
        endpoints: vec![endpoint],
        rack: None,
        log_dirs: vec![Uuid::from_u128(1000 + id as u128)],
        features: CLUSTER_FEATURES.iter().chain([&RECORD_SELECTION]).map(SupportedFeature::from).collect(),
    }
}

fn image(brokers: i32) -> ClusterImage {
    let mut image = ClusterImage::new(ClusterId("cluster".into()));
    for id in 1..=brokers {
        let (records, _) = broker::decide_registration(&image, &registration(id, 1));
        image.apply(TimestampMs(7), &records).unwrap();
    }
    image
}

fn fence(image: &mut ClusterImage, id: i32) {
    image.brokers.get_mut(&BrokerId(id)).unwrap().fenced = true;
}

fn no_foo(configs: &BTreeMap<String, String>) -> Result<(), String> {
    if configs.contains_key("foo") { Err("Unknown topic config name: foo".into()) } else { Ok(()) }
}

fn topic(name: &str) -> NewTopic {
    NewTopic { name: name.into(), ..NewTopic::default() }
}

fn assigned(name: &str, assignments: &[(i32, &[i32])]) -> NewTopic {
    let assignments = assignments.iter().map(|(index, brokers)| (*index, brokers.to_vec())).collect();
    NewTopic { assignments, ..topic(name) }
}

fn decide(image: &ClusterImage, topics: &[NewTopic]) -> Decision<Created> {
    let rules = TopicRules { defaults: DEFAULTS, config_check: &no_foo, now: TimestampMs(7) };
    let mut number = 0;
    decide_creation(image, topics, &rules, &mut MutationQuota::unlimited(), || {
        number += 1;
        TopicId(Uuid::from_u128(number))
    })
}

fn refusal(image: &ClusterImage, new: NewTopic) -> TopicError {
    let (records, mut reply) = decide(image, &[new]);
    assert_eq!(records, []);
    reply.remove(0).1.unwrap_err()
}

fn replicas(topic: &Topic) -> Vec<Vec<i32>> {
    let ids = |partition: &PartitionRegistration| partition.replicas.iter().map(|id| id.0).collect();
    topic.partitions.iter().map(ids).collect()
}

#[test]
fn a_created_topic_is_the_same_in_the_reply_and_the_image() {
    let mut image = image(1);
    let configs = vec![("retention.ms".into(), Some("1".into()))];
    let (records, reply) = decide(&image, &[NewTopic { partitions: Some(2), configs, ..topic("a") }, topic("b")]);
    image.apply(TimestampMs(7), &records).unwrap();
    for (name, created) in reply {
        assert_eq!(image.topic(&name).unwrap(), &created.unwrap());
    }
    let a = image.topic("a").unwrap();
    assert_eq!((a.created_at, a.configs["retention.ms"].as_str()), (TimestampMs(7), "1"));
    assert_eq!(replicas(a), [[1], [1]]);
    assert_eq!((a.partitions[0].leader, &*a.partitions[0].isr), (Some(BrokerId(1)), &[BrokerId(1)][..]));
    assert_eq!((a.partitions[0].leader_epoch, a.partitions[0].partition_epoch), (LeaderEpoch(0), PartitionEpoch(0)));
    assert_eq!(image.topic("b").unwrap().partitions.len(), 3);
}

#[test]
fn the_topics_of_a_request_succeed_or_fail_independently() {
    let (records, reply) =
        decide(&image(1), &[topic("a/b"), topic("ok"), NewTopic { partitions: Some(0), ..topic("c") }]);
    assert_eq!(reply.iter().map(|(_, result)| result.is_ok()).collect::<Vec<_>>(), [false, true, false]);
    assert_eq!(records.len(), 4);
}

#[test]
fn invalid_names_are_rejected_with_kafkas_errors() {
    let mut image = image(1);
    let (records, _) = decide(&image, &[topic("a.b")]);
    image.apply(TimestampMs(7), &records).unwrap();
    let invalid = |text: &str| TopicError::InvalidTopic(text.into());
    assert_eq!(refusal(&image, topic("")), invalid("Topic name is invalid: the empty string is not allowed"));
    assert!(matches!(refusal(&image, topic("a/b")), TopicError::InvalidTopic(_)));
    assert_eq!(refusal(&image, topic("a_b")), invalid("Topic 'a_b' collides with existing topic: a.b"));
    let exists = TopicError::TopicAlreadyExists("Topic 'a.b' already exists.".into());
    assert_eq!(refusal(&image, topic("a.b")), exists);
    let prohibited = "Creation of internal topic __cluster_metadata is prohibited.";
    assert_eq!(refusal(&image, topic("__cluster_metadata")), TopicError::InvalidRequest(prohibited.into()));
}

#[test]
fn of_colliding_names_in_a_request_only_the_first_is_accepted() {
    let (_, reply) = decide(&image(1), &[topic("x.y"), topic("x_y")]);
    assert!(reply[0].1.is_ok());
    assert!(matches!(reply[1].1, Err(TopicError::InvalidTopic(_))));
}

#[test]
fn names_that_differ_in_case_collide_only_if_the_file_system_ignores_it() {
    let mut image = image(1);
    let (records, _) = decide(&image, &[topic("Orders")]);
    image.apply(TimestampMs(7), &records).unwrap();
    let accepted = |ignores_case| {
        let rules =
            TopicRules { defaults: Defaults { ignores_case, ..DEFAULTS }, config_check: &no_foo, now: TimestampMs(7) };
        let topics = [topic("orders"), topic("a"), topic("A")];
        let (_, reply) = decide_creation(&image, &topics, &rules, &mut MutationQuota::unlimited(), TopicId::random);
        reply.iter().map(|(_, result)| result.is_ok()).collect::<Vec<_>>()
    };
    assert_eq!([accepted(false), accepted(true)], [[true, true, true], [false, true, false]]);
}

#[test]
fn names_that_differ_in_case_collide_if_the_file_system_of_any_broker_ignores_it() {
    let mut image = image(2);
    image.brokers.get_mut(&BrokerId(2)).unwrap().features.push(SupportedFeature::from(&crate::metadata::IGNORES_CASE));
    let names = ["a", "A", "__CLUSTER_METADATA", "__Transaction_state", "__consumer_offsets"];
    let (_, reply) = decide(&image, &names.map(topic));
    assert_eq!(reply.iter().map(|(_, result)| result.is_ok()).collect::<Vec<_>>(), [true, false, false, false, true]);
}

#[test]
fn a_duplicate_name_has_one_error_and_is_not_created() {
    let (records, reply) = decide(&image(1), &[topic("a"), topic("b"), topic("a")]);
    assert_eq!(reply.len(), 2);
    assert_eq!(reply[0], ("a".into(), Err(TopicError::InvalidRequest("Duplicate topic name.".into()))));
    assert!(reply[1].1.is_ok());
    assert_eq!(records.len(), 4);
}

#[test]
fn invalid_counts_are_rejected_with_kafkas_errors() {
    let image = image(2);
    for count in [0, -2, i32::MIN] {
        let text = "Number of partitions was set to an invalid non-positive value.";
        let refused = refusal(&image, NewTopic { partitions: Some(count), ..topic("a") });
        assert_eq!(refused, TopicError::InvalidPartitions(text.into()));
    }
    for factor in [0, -2, i16::MIN] {
        let text = "Replication factor must be larger than 0, or -1 to use the default value.";
        let refused = refusal(&image, NewTopic { replication_factor: Some(factor), ..topic("a") });
        assert_eq!(refused, TopicError::InvalidReplicationFactor(text.into()));
    }
    let refused = refusal(&image, NewTopic { replication_factor: Some(3), ..topic("a") });
    assert!(matches!(refused, TopicError::InvalidReplicationFactor(_)), "{refused}");
}

#[test]
fn a_request_for_too_many_partitions_is_rejected_as_a_whole() {
    let many = |name, count| NewTopic { partitions: Some(count), ..topic(name) };
    let (records, reply) = decide(&image(1), &[many("a", 5000), many("b", 5000)]);
    assert_eq!((records.len(), reply.len()), (10_002, 2));
    for topics in [[many("a", 5000), many("b", 5001)], [many("a", i32::MAX), many("b", i32::MAX)]] {
        let (records, reply) = decide(&image(1), &topics);
        assert_eq!(records, []);
        assert!(reply.iter().all(|(_, result)| matches!(result, Err(TopicError::PolicyViolation(_)))));
    }
}

#[test]
fn invalid_assignments_are_rejected_with_kafkas_errors() {
    let mut image = image(3);
    fence(&mut image, 3);
    let counts = NewTopic { partitions: Some(1), ..assigned("a", &[(0, &[1])]) };
    let text = "A manual partition assignment was specified, but numPartitions was not set to -1.";
    assert_eq!(refusal(&image, counts), TopicError::InvalidRequest(text.into()));
    let counts = NewTopic { replication_factor: Some(1), ..assigned("a", &[(0, &[1])]) };
    let text = "A manual partition assignment was specified, but replication factor was not set to -1.";
    assert_eq!(refusal(&image, counts), TopicError::InvalidRequest(text.into()));
    type Case<'a> = (&'a [(i32, &'a [i32])], &'a str);
    let cases: &[Case<'_>] = &[
        (&[(0, &[1]), (0, &[2])], "Found multiple manual partition assignments for partition 0"),
        (&[(0, &[])], "The manual partition assignment includes an empty replica list."),
        (&[(0, &[9])], "The manual partition assignment includes broker 9, but no such broker is registered."),
        (&[(0, &[1, 1])], "The manual partition assignment includes the broker 1 more than once."),
        (
            &[(0, &[1, 2]), (1, &[1])],
            "The manual partition assignment includes a partition with 1 replica(s), but this is not consistent with \
             previous partitions, which have 2 replica(s).",
        ),
        (&[(0, &[1]), (2, &[1])], "partitions should be a consecutive 0-based integer sequence"),
        (&[(-1, &[1]), (0, &[1])], "partitions should be a consecutive 0-based integer sequence"),
        (
            &[(0, &[3])],
            "All brokers specified in the manual partition assignment for partition 0 are fenced or in controlled \
             shutdown.",
        ),
    ];
    for (assignments, text) in cases {
        let refused = refusal(&image, assigned("a", assignments));
        assert_eq!(refused, TopicError::InvalidReplicaAssignment((*text).into()));
    }
}

#[test]
fn the_first_unfenced_broker_of_an_assignment_is_the_leader() {
    let mut image = image(3);
    fence(&mut image, 3);
    let (_, reply) = decide(&image, &[assigned("a", &[(1, &[3, 2]), (0, &[2, 1])])]);
    let created = reply[0].1.as_ref().unwrap();
    assert_eq!(replicas(created), [[2, 1], [3, 2]]);
    assert_eq!(created.partitions[1].leader, Some(BrokerId(2)));
    assert_eq!(&*created.partitions[1].isr, &[BrokerId(2)]);
}

#[test]
fn settings_are_checked_and_null_values_are_rejected() {
    let with = |configs: &[(&str, Option<&str>)]| {
        let configs = configs.iter().map(|(name, value)| ((*name).into(), value.map(Into::into))).collect();
        NewTopic { configs, ..topic("a") }
    };
    let text = "Null value not supported for topic configs: x,y";
    let refused = refusal(&image(1), with(&[("x", None), ("z", Some("1")), ("y", None)]));
    assert_eq!(refused, TopicError::InvalidConfig(text.into()));
    let refused = refusal(&image(1), with(&[("foo", Some("1"))]));
    assert_eq!(refused, TopicError::InvalidConfig("Unknown topic config name: foo".into()));
}

#[test]
fn replicas_rotate_over_the_brokers_without_duplicates() {
    for brokers in 1..=6 {
        for factor in 1..=brokers {
            let new = NewTopic { partitions: Some(brokers * 4), replication_factor: Some(factor as i16), ..topic("a") };
            let (_, reply) = decide(&image(brokers), &[new]);
            let placed = replicas(reply[0].1.as_ref().unwrap());
            for id in 1..=brokers {
                assert_eq!(placed.iter().filter(|replicas| replicas[0] == id).count(), 4);
                let kept = placed.iter().filter(|replicas| replicas.contains(&id)).count();
                assert_eq!(kept, 4 * factor as usize, "broker {id} of {brokers}, factor {factor}");
            }
        }
    }
}

#[test]
fn replicas_are_spread_over_racks_and_leaders_take_turns() {
    let mut image = image(7);
    let rack = |id: i32| ["a", "b", "c"][id as usize % 3];
    for broker in image.brokers.values_mut() {
        broker.rack = Some(rack(broker.id.0).into());
    }
    image.brokers.get_mut(&BrokerId(7)).unwrap().in_controlled_shutdown = true;
    for factor in 1..=3 {
        let new = NewTopic { partitions: Some(6), replication_factor: Some(factor), ..topic("a") };
        let (_, reply) = decide(&image, &[new]);
        let placed = replicas(reply[0].1.as_ref().unwrap());
        for partition in &placed {
            let racks: BTreeSet<_> = partition.iter().map(|id| rack(*id)).collect();
            assert_eq!((racks.len(), partition.contains(&7)), (factor as usize, false), "{placed:?}");
        }
        for name in ["a", "b", "c"] {
            assert_eq!(placed.iter().filter(|partition| rack(partition[0]) == name).count(), 2, "{placed:?}");
        }
    }
    let new = NewTopic { partitions: Some(1), replication_factor: Some(6), ..topic("a") };
    assert_eq!(
        replicas(decide(&image, &[new]).1[0].1.as_ref().unwrap())[0].len(),
        6,
        "racks may have several replicas"
    );
}

#[test]
fn a_fenced_broker_is_only_used_if_necessary_and_never_leads() {
    let mut image = image(3);
    fence(&mut image, 2);
    let with = |factor| NewTopic { partitions: Some(6), replication_factor: Some(factor), ..topic("a") };
    let (_, reply) = decide(&image, &[with(2)]);
    assert!(replicas(reply[0].1.as_ref().unwrap()).iter().all(|replicas| !replicas.contains(&2)));
    let (_, reply) = decide(&image, &[with(3)]);
    for partition in &reply[0].1.as_ref().unwrap().partitions {
        assert!(partition.replicas.contains(&BrokerId(2)) && !partition.isr.contains(&BrokerId(2)));
    }
    fence(&mut image, 1);
    fence(&mut image, 3);
    let text = "Unable to replicate the partition 2 time(s): All brokers are currently fenced.";
    assert_eq!(refusal(&image, with(2)), TopicError::InvalidReplicationFactor(text.into()));
}

#[test]
fn a_rack_of_fenced_brokers_is_used_only_if_replicas_would_otherwise_share_a_rack() {
    let mut image = image(4);
    for (broker, rack) in image.brokers.values_mut().zip(["a", "b", "c", "c"]) {
        broker.rack = Some(rack.into());
    }
    fence(&mut image, 1);
    for (factor, with_fenced) in [(2, 0), (3, 6)] {
        let new = NewTopic { partitions: Some(6), replication_factor: Some(factor), ..topic("a") };
        let placed = replicas(decide(&image, &[new]).1[0].1.as_ref().unwrap());
        assert_eq!(placed.iter().filter(|replicas| replicas.contains(&1)).count(), with_fenced, "{placed:?}");
        assert!(placed.iter().all(|replicas| replicas.contains(&2) && replicas[0] != 1), "{placed:?}");
    }
}

#[test]
fn topics_are_deleted_by_name_and_by_id() {
    let mut image = image(1);
    let (records, reply) = decide(&image, &["a", "b", "c", "d"].map(topic));
    image.apply(TimestampMs(7), &records).unwrap();
    let ids: Vec<_> = reply.iter().map(|(_, result)| result.as_ref().unwrap().id).collect();
    let name = |name: &str| TopicToDelete::Name(name.into());
    let id = TopicToDelete::Id;
    let request = [name("a"), id(ids[1]), id(ids[3]), name("b"), name("c"), name("c"), name("none"), id(TopicId::NONE)];
    let (records, reply) = decide_deletion(&image, &request, &mut MutationQuota::unlimited());
    let results: Vec<_> = reply.into_iter().map(|(_, result)| result).collect();
    let name_of = |result: &Result<DeletedTopic, TopicError>| result.as_ref().unwrap().name.to_string();
    assert_eq!((name_of(&results[0]), name_of(&results[1])), ("a".into(), "d".into()));
    assert_eq!(results[2], Err(TopicError::NamedTwice(ids[1])));
    assert_eq!(results[3], Err(TopicError::InvalidRequest("Duplicate topic name.".into())));
    assert!(matches!(results[4], Err(TopicError::UnknownTopic(_))));
    assert!(matches!(results[5], Err(TopicError::UnknownTopicId(_))));
    assert_eq!(results.len(), 6, "a topic named in both ways has one result");
    image.apply(TimestampMs(7), &records).unwrap();
    assert_eq!(image.topics().map(|topic| topic.name.as_str()).collect::<Vec<_>>(), ["b", "c"]);
}

#[test]
fn producer_ids_do_not_overflow() {
    let mut image = image(1);
    let (records, block) = broker::decide_producer_ids(&image, BrokerId(1)).unwrap();
    assert_eq!(block, 0..1000);
    image.apply(TimestampMs(7), &records).unwrap();
    assert_eq!(broker::decide_producer_ids(&image, BrokerId(1)).unwrap().1, 1000..2000);
    image.next_producer_id = ProducerId(i64::MAX - 999);
    assert_eq!(broker::decide_producer_ids(&image, BrokerId(1)).unwrap_err(), Error::ProducerIdsExhausted);
}

#[test]
fn an_unchanged_registration_writes_no_record() {
    let image = image(1);
    let (records, epoch) = broker::decide_registration(&image, &registration(1, 1));
    assert_eq!((records.len(), epoch), (0, BrokerEpoch(0)));
    assert_eq!(broker::decide_registration(&image, &registration(1, 2)).0.len(), 1);
}

fn config_rules() -> ConfigRules {
    let list_default = |name: &str, _: &DynamicSettings| (name == "list").then(|| "a,b".to_owned());
    let broker = |_, _: &DynamicSettings, _: &DynamicSettings| Ok(());
    ConfigRules {
        tiering: Arc::new(|_, _| Ok(())),
        local: BrokerId(1),
        topic: Arc::new(no_foo),
        group: Arc::new(no_foo),
        dead_letter_topic: Arc::new(|_, _, _| Ok(())),
        list_default: Arc::new(list_default),
        broker: Arc::new(broker),
    }
}

async fn controller(path: &std::path::Path) -> (Controller, Quorum) {
    let (node_id, cluster_id) = (BrokerId(1), ClusterId("cluster".into()));
    let config = QuorumConfig { node_id, cluster_id, directory_id: Uuid::from_u128(1), disk: Disk::system() };
    let quorum = Quorum::open(path, config).await.unwrap();
    let clock = Clock::manual(TimestampMs(7));
    (Controller::new(quorum.clone(), clock, DEFAULTS, config_rules()), quorum)
}

#[tokio::test]
async fn committed_commands_survive_a_restart() {
    let folder = tempfile::tempdir().unwrap();
    let (controller, quorum) = controller(folder.path()).await;
    let registered = controller.register_broker(registration(1, 1)).await.unwrap();
    assert_eq!(quorum.image().brokers[&BrokerId(1)].epoch, registered.reply);
    assert_eq!(registered.end, Offset(registered.reply.0 + 1));
    let again = controller.register_broker(registration(1, 1)).await.unwrap();
    assert_eq!(again, registered);

    let validated =
        controller.create_topics(vec![topic("a")], Mode::Validate, &mut MutationQuota::unlimited()).await.unwrap();
    assert_eq!(validated.reply[0].1.as_ref().unwrap().partitions.len(), 3);
    assert!(quorum.image().topic("a").is_none());
    let created = controller
        .create_topics(vec![topic("a"), topic("b")], Mode::Apply, &mut MutationQuota::unlimited())
        .await
        .unwrap();
    assert_eq!(quorum.image().position.offset, created.end);
    assert_eq!(quorum.image().topic("a"), created.reply[0].1.as_ref().ok());

    assert_eq!(controller.allocate_producer_ids(BrokerId(1)).await.unwrap(), 0..1000);
    controller.bump_leader_epochs(BrokerId(1)).await.unwrap();
    assert_eq!(quorum.image().topic("a").unwrap().partitions[2].leader_epoch, LeaderEpoch(1));
    controller.delete_topics(vec![TopicToDelete::Name("b".into())], &mut MutationQuota::unlimited()).await.unwrap();
    let before = quorum.image();
    assert_eq!(before.topics().len(), 1);
    drop(controller);
    quorum.shutdown().await;

    let (controller, quorum) = self::controller(folder.path()).await;
    let mut expected = ClusterImage::clone(&before);
    expected.position = quorum.image().position;
    assert_eq!(*quorum.image(), expected);
    assert_eq!(controller.allocate_producer_ids(BrokerId(1)).await.unwrap(), 1000..2000);
    let registered = controller.register_broker(registration(1, 2)).await.unwrap();
    assert!(registered.reply > before.brokers[&BrokerId(1)].epoch);
}

#[tokio::test]
async fn concurrent_commands_all_succeed_and_outdated_ones_are_decided_again() {
    let folder = tempfile::tempdir().unwrap();
    let (controller, quorum) = controller(folder.path()).await;
    controller.register_broker(registration(1, 1)).await.unwrap();
    let creations = (0..20).map(|n| {
        let topics = vec![NewTopic { partitions: Some(1), ..topic(&format!("t{n}")) }];
        let controller = &controller;
        async move { controller.create_topics(topics, Mode::Apply, &mut MutationQuota::unlimited()).await }
    });
    // Bypasses the controller's lock, so that its decisions become outdated.
    let intruder = async {
        for number in 0..20 {
            let name = TopicName::new(&format!("intruder{number}")).unwrap();
            let records = vec![TopicRecord { name, topic_id: TopicId::random() }.into()];
            let change = |decided_on| Change { decided_on, time: TimestampMs(0), records: records.clone() };
            while quorum.propose(change(quorum.image().position.offset)).await.is_err() {}
        }
    };
    let (created, ()) = tokio::join!(futures_util::future::join_all(creations), intruder);
    assert!(created.into_iter().all(|decided| decided.unwrap().reply[0].1.is_ok()));
    assert_eq!(quorum.image().topics().len(), 40);
}

#[tokio::test]
async fn a_cancelled_command_does_not_block_the_controller() {
    let folder = tempfile::tempdir().unwrap();
    let (controller, quorum) = controller(folder.path()).await;
    controller.register_broker(registration(1, 1)).await.unwrap();
    for number in 0..50 {
        let mut quota = MutationQuota::unlimited();
        let given_up = controller.create_topics(vec![topic(&format!("given-up{number}"))], Mode::Apply, &mut quota);
        let mut given_up = Box::pin(given_up);
        // A single poll sends the proposal, and rarely gets the response. Then the command is cancelled.
        let _ = futures_util::poll!(&mut given_up);
        drop(given_up);
        let created = controller
            .create_topics(vec![topic(&format!("kept{number}"))], Mode::Apply, &mut MutationQuota::unlimited())
            .await
            .unwrap();
        assert!(created.reply[0].1.is_ok());
    }
    let kept = quorum.image().topics().filter(|topic| topic.name.as_str().starts_with("kept")).count();
    assert_eq!(kept, 50);
}

const FEATURES: &[Feature] = &[
    Feature { name: "metadata.version", levels: 7..=29, initial: 29 },
    Feature { name: "transaction.version", levels: 0..=2, initial: 0 },
];

/// An image with a broker that supports these features.
fn image_with(features: &[Feature]) -> ClusterImage {
    let mut image = image(1);
    let broker = image.brokers.get_mut(&BrokerId(1)).unwrap();
    broker.features = features.iter().map(SupportedFeature::from).collect();
    image
}

fn update(name: &str, level: i16, direction: Option<Direction>) -> FeatureUpdate {
    FeatureUpdate { name: name.into(), level, direction }
}

fn updated(image: &ClusterImage, updates: &[FeatureUpdate]) -> Result<Vec<(String, i16)>, String> {
    let rules = features::FeatureRules {
        controller: BrokerId(1),
        controllers: &[],
        supported: FEATURES,
        min_insync_replicas: 1,
    };
    let (records, reply) = features::decide_updates(image, updates, &rules);
    let levels = records.into_iter().map(|record| match record {
        MetadataRecord::FeatureLevel(record) => (record.name, record.feature_level),
        other => panic!("{other:?}"),
    });
    let levels: Vec<_> = levels.collect();
    assert!(reply.is_ok() || levels.is_empty(), "all or nothing");
    reply.map(|()| levels).map_err(|e| e.to_string())
}

#[test]
fn kip_584_levels_stay_in_range_and_decrease_only_on_request() {
    let mut image = image_with(FEATURES);
    let (up, down) = (Some(Direction::Upgrade), Some(Direction::Downgrade));
    let levels = |levels: &[(&str, i16)]| {
        Ok(levels.iter().map(|(name, level)| ((*name).to_owned(), *level)).collect::<Vec<_>>())
    };
    let (records, ()) = features::decide_initial_levels(&image, FEATURES).unwrap();
    image.apply(TimestampMs(7), &records).unwrap();
    assert_eq!(image.features.clone().into_iter().collect::<Vec<_>>(), [("metadata.version".into(), 29)]);
    assert_eq!(features::decide_initial_levels(&image, FEATURES).unwrap().0, [], "once");

    assert_eq!(updated(&image, &[]), levels(&[]));
    assert_eq!(updated(&image, &[update("metadata.version", 29, up)]), levels(&[]));
    assert_eq!(updated(&image, &[update("metadata.version", 28, down)]), levels(&[("metadata.version", 28)]));
    let both = [update("transaction.version", 2, up), update("metadata.version", 7, down)];
    assert_eq!(updated(&image, &both), levels(&[("transaction.version", 2), ("metadata.version", 7)]));
    let twice = [update("metadata.version", 99, up), update("metadata.version", 29, up)];
    assert_eq!(updated(&image, &twice), levels(&[]), "the last level counts");
    image
        .apply(TimestampMs(7), &[FeatureLevelRecord { name: "transaction.version".into(), feature_level: 2 }.into()])
        .unwrap();
    let gone = [update("transaction.version", 0, down)];
    assert_eq!(updated(&image, &gone), levels(&[("transaction.version", 0)]));
    // Known but unsupported features are at level 0 already.
    assert_eq!(updated(&image, &[update("group.version", 0, up)]), levels(&[]));
}

#[test]
fn kip_966_all_brokers_get_the_same_min_insync_replicas_when_eligible_leader_replicas_are_enabled() {
    const ELR: &[Feature] = &[Feature { name: ELR_VERSION, levels: 0..=1, initial: 0 }];
    let mut image = image_with(ELR);
    image.broker_configs.insert(BrokerId(1), [("min.insync.replicas".into(), "3".into())].into());
    let rules =
        features::FeatureRules { controller: BrokerId(1), controllers: &[], supported: ELR, min_insync_replicas: 2 };
    let upgrade = update(ELR_VERSION, 1, Some(Direction::Upgrade));
    let (records, reply) = features::decide_updates(&image, &[upgrade], &rules);
    assert_eq!(reply, Ok(()));
    image.apply(TimestampMs(7), &records).unwrap();
    assert_eq!(image.default_broker_configs.get("min.insync.replicas").map(String::as_str), Some("2"));
    assert!(!image.broker_configs.values().any(|configs| configs.contains_key("min.insync.replicas")));

    let change = |of: ConfiguredResource, operation: ConfigOperation| ConfigChanges {
        of,
        operations: vec![("min.insync.replicas".into(), operation)],
        others: OtherOverrides::Keep,
    };
    let of_one = change(ConfiguredResource::Broker(BrokerId(1)), ConfigOperation::Set(Some("2".into())));
    let removal = change(ConfiguredResource::Brokers, ConfigOperation::Delete);
    let (records, refused) = configs::decide_changes(&image, &[of_one, removal], &config_rules());
    let text = |refused: &Result<(), TopicError>| refused.as_ref().unwrap_err().to_string();
    assert_eq!(text(&refused[0]), "Broker-level min.insync.replicas cannot be altered while ELR is enabled.");
    assert_eq!(text(&refused[1]), "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.");
    assert!(records.is_empty());
}

#[test]
fn kip_584_a_rejected_update_has_kafkas_message_and_changes_nothing() {
    let mut image = image_with(FEATURES);
    image
        .apply(TimestampMs(7), &[FeatureLevelRecord { name: "metadata.version".into(), feature_level: 29 }.into()])
        .unwrap();
    let (up, down) = (Some(Direction::Upgrade), Some(Direction::Downgrade));
    let flag = "Can't downgrade the version of this feature without setting the upgrade type to either safe or unsafe \
                downgrade.";
    for (refused, reason) in [
        (update("nope", 1, up), "Local controller 1 does not support this feature."),
        (update("nope", 0, down), "Feature nope not found."),
        (update("group.version", 1, up), "Local controller 1 does not support this feature."),
        (update("metadata.version", 30, up), "Local controller 1 only supports versions 7-29"),
        (update("metadata.version", 0, down), "Local controller 1 only supports versions 7-29"),
        (update("metadata.version", -1, down), "A feature version cannot be less than 0."),
        (update("metadata.version", -1, None), "The controller does not support the given upgrade type."),
        (update("metadata.version", 28, up), flag),
    ] {
        let expected = format!(
            "The update failed for all features since the following feature had an error: Invalid update version {} for \
             feature {}. {reason}",
            refused.level, refused.name
        );
        let good = update("transaction.version", 1, up);
        assert_eq!(updated(&image, &[good, refused]), Err(expected));
    }
}

#[test]
fn kip_584_all_brokers_must_support_a_level_and_no_metadata_may_be_lost() {
    let supported = [Feature { name: "transaction.version", levels: 0..=1, initial: 0 }];
    let mut image = image_with(&supported);
    let (up, down) = (Some(Direction::Upgrade), Some(Direction::Downgrade));
    assert!(updated(&image, &[update("transaction.version", 1, up)]).is_ok());
    let too_high = updated(&image, &[update("transaction.version", 2, up)]).unwrap_err();
    assert!(too_high.ends_with("Broker 1 only supports versions 0-1"), "{too_high}");
    let unknown = updated(&image, &[update("metadata.version", 29, up)]).unwrap_err();
    assert!(unknown.ends_with("Broker 1 does not support this feature."), "{unknown}");

    image = image_with(CLUSTER_FEATURES);
    image.features.insert("metadata.version".into(), 30);
    let lossy = updated(&image, &[update("metadata.version", 29, down)]).unwrap_err();
    assert!(lossy.contains("might delete metadata information"), "{lossy}");
}

#[test]
fn a_feature_level_of_a_newer_version_is_an_error() {
    for (name, level) in [("metadata.version", 34), ("transaction.version", 3), ("new.version", 1)] {
        let mut image = image(1);
        image.apply(TimestampMs(7), &[FeatureLevelRecord { name: name.into(), feature_level: level }.into()]).unwrap();
        let refused = features::decide_initial_levels(&image, FEATURES).unwrap_err();
        assert!(matches!(&refused, Error::UnsupportedFeature { name: found, .. } if found == name), "{refused}");
    }
}

#[test]
fn settings_of_a_broker_and_the_defaults_are_checked_together() {
    let image = ClusterImage::new(ClusterId("cluster".into()));
    let set = |of, name: &str| ConfigChanges {
        of,
        operations: vec![(name.into(), ConfigOperation::Set(Some("1".into())))],
        others: OtherOverrides::Keep,
    };
    let mut rules = config_rules();
    rules.broker = Arc::new(|_, _: &DynamicSettings, after: &DynamicSettings| {
        let both = after.defaults.contains_key("a") && after.own.contains_key("b");
        if both { Err(DynamicConfigError::InvalidRequest("not both".into())) } else { Ok(()) }
    });
    let changes = [set(ConfiguredResource::Brokers, "a"), set(ConfiguredResource::Broker(BrokerId(1)), "b")];
    let (records, reply) = configs::decide_changes(&image, &changes, &rules);
    assert!(reply[0].is_ok() && reply[1].is_err(), "{reply:?}");
    assert_eq!(records.len(), 1);
}
